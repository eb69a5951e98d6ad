/* A job, shared by the agent's executor and the thread that works on it. */
#ifndef CHASSIS_EXTENSION_INTERNAL_H
#define CHASSIS_EXTENSION_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include <chassis/log.h>

#include "base/list.h"
#include "extension/agent.h"
#include "extension/proto.h"
#include "os/work.h"

struct job_object {
    char *name;
    const char *accessor, *path;
    uint64_t bytes_max;
};
struct job_objects {
    struct job_object *items;
    size_t n;
};

struct chassis_job {
    const struct chassis_agent_options *options;
    struct chassis_call_options call;
    EXT(Job) *message;
    uint64_t deadline_ns;         /* monotonic; UINT64_MAX = unknown */
    struct chassis_call *context; /* chassis_current() of the work; NULL before it runs */
    atomic_bool draining;         /* the agent was told to stop */
    atomic_bool stopped;          /* lost, or the agent's grace time is over */
    atomic_bool overdue;          /* its deadline has passed while Draco was unreachable */
    atomic_bool lost;             /* Draco no longer counts on this attempt */
    atomic_bool abandoned;        /* lost, or the extra time for uploads is over too */

    /* The executor's. */
    struct chassis_agent *agent;
    struct chassis_list link;
    struct chassis_work work;
    EXT(Attempt) attempt;
    enum { JOB_TAKEN, JOB_CONFIRMING, JOB_RUNNING } state;
    uint64_t leased_ns;

    /* The working thread's. */
    struct chassis_arena arena;
    char *root, *directory;
    struct job_objects inputs, outputs;
    struct chassis_buf result, json;
    struct chassis_error error;
    const char *warning;                                        /* NULL = none */
    enum { WORK_BEGUN, WORK_NOT_BEGUN, WORK_DECLINED } outcome; /* declined: this agent's fault */

    pthread_mutex_t lock; /* guards what follows */
    enum { PROGRESS_NONE, PROGRESS_NEW, PROGRESS_SENT } progress;
    double percent;
    char progress_text[CHASSIS_ERROR_TEXT_MAX];
    struct chassis_buf log; /* its last bytes */
    uint64_t log_end, log_sent,
        log_stored; /* offsets: all, in the last round, known to be in Draco */
};

/* job.c, with the lock held: adds what Draco may not have of the log. The report borrows it. */
void job_add_log(struct chassis_job *job, EXT(ReportRequest) *report);

/* work.c: all of a job, from the download to the report. It blocks. */
void job_work(void *data);
/* A report that names the attempt. A negative `percent` is left out. */
EXT(ReportRequest) job_report(const struct chassis_job *job, double percent);

static inline bool extension_transient(int code)
{
    enum chassis_error_class c = chassis_status_class(code);
    return c == CHASSIS_CLASS_RETRY || c == CHASSIS_CLASS_REDIRECT;
}

#endif
