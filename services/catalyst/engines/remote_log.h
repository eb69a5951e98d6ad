/* What remote.c and remote_append.c share. Threads: the loop, unless marked. */
#ifndef CAT_ENGINES_REMOTE_LOG_H
#define CAT_ENGINES_REMOTE_LOG_H

#include "base/list.h"
#include "catalyst/engines/remote.h"

struct engine {
    struct cat_log_engine engine;
    const struct cat_backend_ops *ops;
    struct chassis_executor *loop, *storer, *manager;
    struct chassis_logger *log;
    char *url;
    struct cat_backend *backend; /* made by the manager when the first stream is opened */
    _Atomic uint64_t n_started;  /* jobs */
    uint64_t timed_out;          /* the manager's: `n_started` at the last timeout */
    unsigned n_logs;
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
    bool closing, destroy;
};

int cat_remote_append(struct cat_log *base, struct cat_append *append, struct chassis_error *err);
/* Closes the stream if a close was requested and no work is pending. */
void cat_remote_release(struct remote_log *log);

#endif
