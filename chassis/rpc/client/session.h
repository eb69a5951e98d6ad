/* A session: a stream to a service that is opened again for ever.
 *
 *     start ──▶ attempt: `connect` ──▶ calls, if any ──▶ stream ──▶ `message` …
 *                  ▲                        │ session_fail  │ it ends, or session_fail
 *                  └── back-off ◀── `lost` ◀┴───────────────┘
 *
 * The owner writes one attempt. The session repeats it, with exponential back-off and full jitter.
 * An attempt may also consist of calls only, or stay idle until there is something to send.
 *
 * Invariants: at most one call and one stream are under way. When an attempt ends, both are
 * cancelled and none of their callbacks comes any more. A cancelled call may still run at the server.
 * Threads: `executor`, which must also be the client's. Callbacks may call every function here.
 * Ownership: the caller's memory. It may be freed right after session_stop, also inside a callback.
 * Stop the session before its client is freed.
 */
#ifndef CHASSIS_RPC_SESSION_H
#define CHASSIS_RPC_SESSION_H

#include <chassis/client.h>
#include <chassis/log.h>

#include "base/backoff.h"

struct session_ops {
    void (*connect)(void *data); /* an attempt begins */
    void (*message)(void *data, const void *message);
    void (*writable)(void *data); /* a refused send may be repeated; may be NULL */
    /* An attempt has failed, and the next one is scheduled. `code` is never 0. May be NULL. */
    void (*lost)(void *data, int code, const char *text);
};

struct session {
    /* Set by the owner; the rest is zero at first. */
    struct chassis_client *client; /* may be changed for the next call or stream */
    struct chassis_executor *executor;
    const struct session_ops *ops;
    void *data;
    struct backoff backoff;
    struct chassis_logger *log;   /* an outage is logged once for each status code; NULL = never */
    enum chassis_log_level level; /* of that record */
    const char *what;             /* names the session there */
    unsigned token_attempts;      /* so many may be made before the registration brings a token */

    /* Read by the owner. */
    struct chassis_client_stream *stream; /* to send on; NULL = none */
    uint64_t generation;                  /* counts the streams */
    uint64_t pause_ns;                    /* before the scheduled attempt */

    /* Private. */
    struct session_handle *call_handle, *stream_handle;
    struct chassis_timer timer, silence;
    uint64_t second_half_ns; /* of the silence; 0 = it has begun */
    struct chassis_prng prng;
    int logged_code;
};

/* Begins an attempt before it returns. A session may be started again at any time. */
void session_start(struct session *s);
/* Ends the attempt or the pause. No callback follows. A session that never started is left alone. */
void session_stop(struct session *s);

/* A unary call of this attempt. `done` gets the session's data and decides what a failure means. */
void session_call(struct session *s, const struct chassis_method *method, const void *request,
                  const struct chassis_call_options *options, chassis_reply_cb done);
/* Opens the stream and sends `first` unless it is NULL. False: `lost` has been called. */
bool session_open(struct session *s, const struct chassis_method *method, const void *first);
/* The stream's next message is due within `ms`. Else the attempt fails, and the client avoids that
 * endpoint for a while. An earlier expectation stands. */
void session_expect(struct session *s, uint64_t ms);
/* The service has done useful work: the outage is over, and the back-off begins anew. */
void session_succeeded(struct session *s);
/* Ends the attempt and calls `lost` before it returns. Code 0: the server ended the stream. */
void session_fail(struct session *s, int code, const char *text);
/* Ends the attempt without a failure. The next one begins after `pause_ns`. */
void session_pause(struct session *s, uint64_t pause_ns);

/* In `lost`: this failure is expected at a start, so it was not logged. */
static inline bool session_awaits_token(const struct session *s, int code)
{
    return code == CHASSIS_UNAUTHENTICATED && s->backoff.attempts <= s->token_attempts;
}

static inline bool session_is_paused(const struct session *s)
{
    return s->timer.due_ns != 0;
}

static inline bool session_is_calling(const struct session *s)
{
    return s->call_handle != NULL;
}

#endif
