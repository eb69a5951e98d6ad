/* Implements log.h on a client library whose calls block. A plugin supplies struct cat_backend_ops.
 *
 * Three threads keep the loop free. The storer stores events, in order. The checker asks whether
 * the streams are well. The manager reads and does the rest.
 * The library's own threads may call cat_remote_stored and cat_remote_failed.
 *
 * Invariants: every event given to `store` gets one answer. Appends complete in order. The loop
 * never waits for the network, except when close joins the threads.
 * Threads: as marked. Ownership: a backend's streams are closed before it is disconnected. */
#ifndef CAT_ENGINES_REMOTE_H
#define CAT_ENGINES_REMOTE_H

#include "catalyst/engines/plugin.h"

enum {
    CAT_REMOTE_NAME_MAX = 256,
    CAT_REMOTE_CLAIM_MAX = 128,
    CAT_REMOTE_CHECK_MS = 3000,        /* for the answer to a check */
    CAT_REMOTE_PENDING_MAX = 64 << 20, /* bytes of events not yet answered, per stream */
};

struct cat_backend;        /* a connection */
struct cat_backend_stream; /* one stream there */
struct cat_stored;         /* an event that awaits its answer */

struct cat_backend_ops {
    const char *name; /* "nats" */
    /* The manager's thread. All may block. A handle that the library gave up is made anew. */
    int (*connect)(const struct cat_engine_plugin_options *options, /* outlive the backend */
                   struct cat_backend **ret_backend, struct chassis_error *err);
    void (*disconnect)(struct cat_backend *backend);
    /* Opens or creates a stream. Times and bytes of the state may be 0 if they are unknown.
     * Returns CHASSIS_DEADLINE_EXCEEDED, whatever the code in `err`, if it can reach no
     * server. The requests that wait behind it then fail at once. */
    int (*open)(struct cat_backend *backend, const char *name,
                struct cat_backend_stream **ret_stream, struct cat_log_state *ret_state,
                struct chassis_error *err);
    void (*close)(struct cat_backend_stream *stream);
    int (*destroy)(struct cat_backend_stream *stream, struct chassis_error *err); /* closes too */
    /* `first` and `last`, as the servers say now. */
    int (*bounds)(struct cat_backend_stream *stream, struct cat_log_state *ret_state,
                  struct chassis_error *err);
    /* The same with `bytes` and the times. It may cost more, and fails if they are unknown. */
    int (*measure)(struct cat_backend_stream *stream, struct cat_log_state *ret_state,
                   struct chassis_error *err);
    /* The events `from` … `through`, which are within the bounds, until `each` returns non-zero.
     * A read that begins behind the last event given to `each` is cheap. */
    int (*read)(struct cat_backend_stream *stream, uint64_t from, uint64_t through,
                int (*each)(void *data, const struct cat_log_event *event), void *data,
                struct chassis_error *err);
    int (*at_time)(struct cat_backend_stream *stream, int64_t time_ns, uint64_t *ret_sequence,
                   struct chassis_error *err);
    int (*trim)(struct cat_backend_stream *stream, uint64_t through, struct chassis_error *err);
    /* The manager's thread and the checker's, also at once. `ping`: could the stream take events?
     * CHASSIS_NOT_FOUND: the server has no such stream.
     * A claim is a word that the servers keep with a stream; "" = none. */
    int (*ping)(struct cat_backend_stream *stream, struct chassis_error *err);
    int (*get_claim)(struct cat_backend_stream *stream, char ret_claim[CAT_REMOTE_CLAIM_MAX],
                     struct chassis_error *err);
    int (*set_claim)(struct cat_backend_stream *stream, const char *claim,
                     struct chassis_error *err);
    /* The storer's thread: `prepare`, then `store` for each event, which the library copies.
     * `prepare` returns 1 if the servers will recognize resent events as duplicates, else 0. */
    int (*prepare)(struct cat_backend_stream *stream, const struct cat_append *append,
                   struct chassis_error *err);
    void (*store)(struct cat_backend_stream *stream, const struct cat_append *append, uint32_t i,
                  struct cat_stored *stored);
};

/* The answer for an event, from any thread. `sequence` 0: the servers did not name it. */
void cat_remote_stored(struct cat_stored *stored, uint64_t sequence, bool duplicate);
/* With CHASSIS_TOO_LARGE the event was not stored. With any other status it may have been. */
void cat_remote_failed(struct cat_stored *stored, int status, const char *text);

/* The secret of that name as a C string, if there is a name. Wipe it with cat_remote_wipe. */
int cat_remote_secret(const struct cat_engine_login *login, const char *name,
                      struct chassis_buf *ret_secret, struct chassis_error *err);
void cat_remote_wipe(struct chassis_buf *secret);

int cat_remote_open(const struct cat_backend_ops *ops,
                    const struct cat_engine_plugin_options *options,
                    struct cat_log_engine **ret_engine, struct chassis_error *err);

#endif
