/* Connections to NATS, and storing events in JetStream.
 * Threads: the manager and the storer have a connection each, so that each can replace its own. A
 * third one is for checks and claims, under a lock.
 */
#ifndef CAT_ENGINES_NATS_STORE_H
#define CAT_ENGINES_NATS_STORE_H

#include <nats/nats.h>
#include <pthread.h>
#include <semaphore.h>

#include "catalyst/engines/remote.h"

enum {
    CURSORS = 4,    /* readers at different positions of one stream */
    WAITING = 4096, /* buckets */
    ANSWER_MS = 5000,
};

struct connection {
    struct cat_backend *backend;
    natsConnection *nats; /* NULL = to be made */
    jsCtx *js;
    sem_t closed;             /* the library has called back for the last time */
    struct chassis_error err; /* of the last attempt; it holds until `next_attempt_ms` */
    int64_t next_attempt_ms;
};

struct cat_backend {
    const struct cat_engine_plugin_options *options; /* `url`: one, or several with commas */
    struct connection managing, storing, checking;
    pthread_mutex_t checking_lock;
    struct ended *ended;      /* the manager's */
    uint64_t next_end_ns;     /* no attempt to end them begins earlier */
    int64_t stalled_until_ms; /* the storer's: events are refused at once until then */
    pthread_mutex_t lock;     /* of `waiting` */
    struct waiting *waiting[WAITING];
};

struct cursor {
    natsSubscription *subscription; /* NULL = unused */
    uint64_t next;
    uint64_t used;
};

struct cat_backend_stream {
    struct cat_backend *backend;
    char name[CAT_REMOTE_NAME_MAX], subject[CAT_REMOTE_NAME_MAX];
    struct cursor cursors[CURSORS];
    uint64_t uses;
    uint64_t window_ms,
        asked_ms; /* the storer's: JetStream's duplicate window, actual and last requested */
};

/* Connects if there is no connection, or if the library has closed it for good. */
int cat_nats_ready(struct connection *connection, struct chassis_error *err);
void cat_nats_close(struct connection *connection);
int cat_nats_failed(natsStatus status, struct chassis_error *err, const char *what,
                    const char *name);
/* `text` as it stands between the quotes of JSON. If it is NULL, the result is. */
const char *cat_nats_escape(const char *text, struct chassis_buf *out);
/* Fails if a replica has answered for a stream without a leader: it may lack the newest events. */
int cat_nats_check_leader(const jsStreamInfo *info, struct chassis_error *err);

/* nats_api.c. Sets one member of a stream's configuration to a JSON value, and keeps all others. */
int cat_nats_configure(struct connection *connection, const char *stream, const char *name,
                       const char *value, struct chassis_error *err);
/* The manager's thread. True if the stream's leader says that it has no event from `sequence` on. */
bool cat_nats_ends_before(struct cat_backend_stream *stream, uint64_t sequence);

/* nats_claim.c: `ping`, `get_claim` and `set_claim` of struct cat_backend_ops. */
int cat_nats_ping(struct cat_backend_stream *stream, struct chassis_error *err);
int cat_nats_get_claim(struct cat_backend_stream *stream, char ret_claim[CAT_REMOTE_CLAIM_MAX],
                       struct chassis_error *err);
int cat_nats_set_claim(struct cat_backend_stream *stream, const char *claim,
                       struct chassis_error *err);

/* `prepare` and `store` of struct cat_backend_ops. */
int cat_nats_prepare(struct cat_backend_stream *stream, const struct cat_append *append,
                     struct chassis_error *err);
void cat_nats_store(struct cat_backend_stream *stream, const struct cat_append *append, uint32_t i,
                    struct cat_stored *stored);

#endif
