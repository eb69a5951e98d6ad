/* The parts of the supervisor. Owner of everything: the loop. */
#ifndef DCTL_SUPERVISOR_INTERNAL_H
#define DCTL_SUPERVISOR_INTERNAL_H

#include "loop/loop.h"
#include "cli/project.h"
#include "stamp.h"
#include "supervisor.h"

struct supervisor;

/* Who speaks in the merged output. */
struct voice {
    struct supervisor *s;
    const char *name;
    unsigned colour;
};

enum instance_state {
    INSTANCE_WAITING,
    INSTANCE_STARTING, /* a step with `once` stays so while it runs */
    INSTANCE_HEALTHY,
    INSTANCE_STOPPING,
    INSTANCE_PAUSING, /* before a restart */
    INSTANCE_ENDED,   /* for good, or until it changes */
};

enum instance_fate {
    FATE_KEEP,
    FATE_REPLACE, /* its program or configuration has changed */
    FATE_REMOVE,  /* the project no longer has it */
};

/* One process of a service, through all its restarts. */
struct instance {
    struct instance *next; /* in the order of the project, then the removed ones */
    struct supervisor *s;
    struct voice voice;
    const struct dctl_service *service;
    unsigned number;             /* from 1 */
    uint64_t fingerprint;        /* of program and configuration */
    struct chassis_child *child; /* NULL while it does not run */
    struct dctl_service started; /* `service` as it was when the process started */
    struct health_probe probe;
    struct chassis_buf readiness; /* the body of /readyz, from the probe before a complaint */
    char probe_address[32];       /* from the port file */
    struct chassis_timer timer;   /* the next probe, or the end of a pause or of the grace */
    bool is_without_data; /* it has ended because its data have gone, and is not started again */
    enum instance_state state;
    enum instance_fate fate;
    bool was_healthy; /* at least once, and has not failed for good: its dependents may start */
    bool probing, failed;
    bool complains;    /* if the present probe fails */
    unsigned restarts; /* in a row */
    uint64_t started_ns, complained_ns;
    struct {
        unsigned rpc, http, admin;
    } ports; /* from the port file */
};

enum builder_state {
    BUILDER_DONE,
    BUILDER_BUSY,   /* programs may be half written: nothing starts */
    BUILDER_BROKEN, /* a build or the project's file has failed: nothing is replaced */
};

/* Runs the builds, at the start and after changes. A round is: read the project, run each build
 * whose files have changed, hand the result to the supervisor. */
struct builder {
    struct voice voice;
    enum builder_state state;
    const struct dctl_project *project; /* the newest one that could be read */
    struct chassis_child *child;
    struct chassis_timer timer; /* the next look at the files, or the end of the grace */
    uint64_t stamp;             /* of all watched files at the last look */
    uint64_t file_stamp;        /* of the project's file when it was read */
    uint64_t changed_ns;        /* when a look last found a change; 0 = none is pending */
    uint64_t started_ns;        /* of the present build */
    unsigned at;                /* its index: the project's, then those of the services */
    struct {
        uint64_t stamp; /* of its files when it began */
        bool succeeded;
    } builds[1 + DCTL_SERVICES_MAX];
    unsigned disturbed; /* rounds in a row during which watched files changed */
    struct dctl_checksums checksums;
};

/* The process that stops the children if dctl is killed. */
struct orphans {
    pid_t pid;
    int pipe;
};

struct supervisor {
    struct dctl *d;
    const struct dctl_supervisor_options *options;
    struct chassis_loop *loop;
    struct chassis_executor *executor;
    struct health_prober *prober;
    const struct dctl_project *project; /* what runs; NULL before the first build is done */
    unsigned n_projects;                /* applied so far */
    struct instance *instances;
    struct instance *in_turn; /* being replaced: the other healthy ones wait. NULL = none */
    struct builder builder;
    struct orphans orphans;
    int name_width;
    bool announced, draining;
    uint64_t signal_ns;           /* of the first signal; 0 = none */
    struct chassis_future *ended; /* the main thread waits for it */
    bool done;                    /* `ended` is completed */
};

static inline uint64_t supervisor_ms_since(const struct supervisor *s, uint64_t start_ns)
{
    return (chassis_now_ns(s->executor) - start_ns) / CHASSIS_NS_PER_MS;
}

/* supervisor.c */
/* Does what can be done now. Call it after each change of a state. */
void supervisor_step(struct supervisor *s);
/* From now on this project is to run. `fingerprints` has one for each service. */
void supervisor_apply(struct supervisor *s, const struct dctl_project *project,
                      const uint64_t *fingerprints);
void supervisor_drain(struct supervisor *s);
/* The environment of dctl, with the platform's programs in PATH. `own` wins. */
const char *const *supervisor_environment(const struct supervisor *s, struct chassis_arena *arena,
                                          const char *const *own);

/* instance.c */
void instance_start(struct instance *in);
void instance_stop(struct instance *in); /* one that has a process */

/* builder.c */
void builder_start(struct supervisor *s);
void builder_stop(struct builder *b); /* a build under way still has to end */

/* orphans.c */
/* Call it with the stop signals blocked. `ready_file` may be NULL. */
int orphans_start(struct orphans *o, const char *ready_file, struct chassis_error *err);
/* As chassis_child_spawn, in a process group that does not outlive dctl. `environment` is not NULL. */
int orphans_spawn(struct supervisor *s, struct chassis_child_options options,
                  struct chassis_child **ret_child, struct chassis_error *err);
/* What the child has left running may stay. */
void orphans_forget(struct orphans *o, const struct chassis_child *child);
/* When no child is left. What their groups still have is killed after the grace time. */
void orphans_stop(struct orphans *o);

/* supervisor_output.c */
void voice_init(struct voice *voice, struct supervisor *s, const char *name, unsigned colour);
/* One line of a program's output, or of dctl's own about it. */
void voice_print(const struct voice *voice, bool ours, struct chassis_view text);
void voice_say(const struct voice *voice, const char *format, ...) CHASSIS_PRINTF(2, 3);

#endif
