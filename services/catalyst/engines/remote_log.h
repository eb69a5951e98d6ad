/* What remote.c, remote_append.c and remote_check.c share. Threads: the loop, unless marked. */
#ifndef CAT_ENGINES_REMOTE_LOG_H
#define CAT_ENGINES_REMOTE_LOG_H

#include "base/list.h"
#include "catalyst/engines/remote.h"

struct engine {
    struct cat_log_engine engine;
    const struct cat_backend_ops *ops;
    struct chassis_executor *loop, *storer, *manager, *checker;
    struct chassis_logger *log;
    char *url;
    struct cat_engine_plugin_options options;
    char claim[CAT_REMOTE_CLAIM_MAX]; /* "OWNER/RUN", new with each start; "" = none */
    struct cat_backend *backend;      /* made by the manager when the first stream is opened */
    _Atomic uint64_t n_started;       /* jobs */
    uint64_t timed_out;               /* the manager's: `n_started` at the last timeout */
    uint64_t next_measure_ns;         /* no stream is measured earlier */
    unsigned n_logs;
    struct chassis_list to_check; /* the open logs, next one first */
    unsigned n_to_check;
    struct chassis_timer check_timer;
    bool checking;
    void (*closed)(void *data);
    void *closed_data;
};

struct remote_log {
    struct cat_log log;
    struct engine *engine;
    struct cat_backend_stream *stream;
    struct cat_log_state state;
    struct chassis_list appends; /* in their order */
    unsigned n_jobs;             /* with the storer or the manager */
    bool unsure;                 /* an append failed: the server may have more than `state` says */
    bool estimated;              /* `state.bytes` is a guess since a trim */
    bool closing, destroy;
    char name[CAT_REMOTE_NAME_MAX];
    struct chassis_list check_link;
    const char *problem;              /* as reported last */
    char found[CAT_REMOTE_CLAIM_MAX]; /* the claim that was there when it was opened; constant */
    bool found_known;
    _Atomic bool claim_unread; /* the last try to read the claim failed */
    /* Another Catalyst has claimed the stream. `owner` is written once, before `taken`. */
    char owner[CAT_REMOTE_CLAIM_MAX];
    _Atomic bool taken;
};

static inline bool cat_remote_is_outage(int status)
{
    return status == CHASSIS_UNAVAILABLE || status == CHASSIS_DEADLINE_EXCEEDED;
}

int cat_remote_append(struct cat_log *base, struct cat_append *append, struct chassis_error *err);
/* Closes the stream if a close was requested and no work is pending. */
void cat_remote_release(struct remote_log *log);
/* Asks the servers for the size of a trimmed stream, unless they were asked too recently. */
void cat_remote_measure(struct remote_log *log);

/* remote_check.c */
void cat_remote_checks_init(struct engine *engine);
/* The manager's thread, when the stream has been opened: claims it, or sets `taken`. */
void cat_remote_claim(struct remote_log *log);
/* The manager's thread: asks the servers. 0 if events may be removed, CHASSIS_FAILED_PRECONDITION
 * if the stream is another's, CHASSIS_UNAVAILABLE if its claim cannot be read. */
int cat_remote_may_remove(struct remote_log *log, struct chassis_error *err);
/* Why a stream that is `taken` cannot be used. Any thread. */
int cat_remote_taken(const struct remote_log *log, int code, struct chassis_error *err);
void cat_remote_check_start(struct remote_log *log);
void cat_remote_check_stop(struct remote_log *log);

#endif
