/* A stream from inside the module: how it runs (client_stream.c) and how it begins (client_open.c).
 *
 * Invariants: one send and one read at a time; a message is handed over only after the
 * handler of the one before returned; `closed` comes after the last message, with nothing under way.
 * Only a stream that was ended here, and is stuck in a full connection, closes before its call is over.
 * It then ends on the queue, without callbacks.
 * Until the call exists (the target is being resolved) SEND_HEADERS and READ_UNDER_WAY stand for its
 * first send and read: messages queue up, and nothing closes. Only stream_states.c changes a state.
 * The client's lock guards `op`, the stream's own lock the rest.
 */
#ifndef CHASSIS_RPC_CLIENT_STREAM_H
#define CHASSIS_RPC_CLIENT_STREAM_H

#include "rpc/client/outgoing.h"

/*   HEADERS ──▶ IDLE ◀──▶ MESSAGE ── it failed ──┐
 *      │          └─────▶ LAST ──────────────────┼──▶ ENDED
 *      └──────────────────────────── it failed ──┘
 */
enum stream_send {
    SEND_HEADERS,
    SEND_IDLE,
    SEND_MESSAGE,
    SEND_LAST, /* the send under way has the half-close */
    SEND_ENDED,
};

/*   UNDER_WAY ──▶ ARRIVED ──▶ HANDLING ──▶ UNDER_WAY …
 *       └── no message came ──▶ ENDED
 */
enum stream_read { READ_UNDER_WAY, READ_ARRIVED, READ_HANDLING, READ_ENDED };

/* What the opener has said:  OPEN ──▶ HALF_CLOSED ──▶ CANCELLED, or OPEN ──▶ CANCELLED */
enum stream_opener { OPENER_OPEN, OPENER_HALF_CLOSED, OPENER_CANCELLED };

/* The callback for the status:  AWAITED ──▶ DUE ──▶ NONE. So for the headers, if they are asked for.
 * `writable` begins with NONE, goes round again and again, and may be due without being awaited. */
enum stream_notice { NOTICE_NONE, NOTICE_AWAITED, NOTICE_DUE };

struct chassis_client_stream {
    struct rpc_client_op op;
    struct rpc_tag send_tag, read_tag, status_tag, headers_tag;
    const struct chassis_method *method; /* NULL: by path */
    struct chassis_stream_handlers handlers;
    void (*report_headers)(struct chassis_client_stream *stream, const struct chassis_pair *headers,
                           size_t n, void *data); /* may be NULL */
    void *data;
    struct rpc_endpoint *own; /* of a stream that the client opens for itself, else NULL */
    struct chassis_outgoing out;
    struct rpc_attempt attempt;
    struct chassis_arena arena, message_arena;
    uint8_t first_block[512]; /* of `arena`; most streams need no more */

    pthread_mutex_t lock;
    struct chassis_task task; /* runs the events that are due, on the executor */
    bool task_posted;
    atomic_bool handed_over;  /* the transport has got its first operations */
    int stuck_code;           /* the status that it was ended with; 0 unless it is stuck */
    atomic_bool closed_early; /* `closed` has run for a stuck stream */
    bool holds;               /* `closed` waits for the opener's half-close or cancel */
    atomic_uint keepers;      /* of the message that is handled: its handler, and rpc_stream_hold */
    enum stream_send send;
    enum stream_read read;
    enum stream_opener opener;
    enum stream_notice status_notice, headers_notice, writable_notice;
    struct chassis_view message;            /* that has arrived */
    struct rpc_payload *queue, **queue_end; /* messages that wait to be sent */
    size_t queue_bytes;
    size_t sending_len; /* of the send under way; counts as queued, too */

    struct rpc_received received; /* it has no call until the target is resolved */
    int local_code;               /* a message that could not be decoded */
    struct chassis_error error;
};

/* Each asserts that the move is allowed. Under the lock. */
void rpc_stream_move_send(struct chassis_client_stream *s, enum stream_send to);
void rpc_stream_move_read(struct chassis_client_stream *s, enum stream_read to);
void rpc_stream_move_opener(struct chassis_client_stream *s, enum stream_opener to);
void rpc_stream_move_notice(enum stream_notice *notice, enum stream_notice to);

static inline bool rpc_stream_is_held(const struct chassis_client_stream *s)
{
    return s->holds && s->opener == OPENER_OPEN;
}

/* A stream of the client itself, to this endpoint. Call it on the queue's thread, where its
 * callbacks run too. It is left out of the client's metrics. */
int rpc_stream_open_own(struct chassis_client *client, struct rpc_endpoint *endpoint,
                        const struct chassis_method *method,
                        const struct chassis_stream_handlers *handlers, void *data,
                        struct chassis_client_stream **ret_stream);
/* Where its callbacks run; NULL = on the queue's thread. */
static inline struct chassis_executor *rpc_stream_executor(const struct chassis_client_stream *s)
{
    return s->own != NULL || s->closed_early ? NULL : s->op.client->executor;
}

/* The transport's tags. They run on the queue's thread. */
void rpc_stream_on_sent(struct rpc_tag *tag, bool ok);
void rpc_stream_on_read(struct rpc_tag *tag, bool ok);
void rpc_stream_on_headers(struct rpc_tag *tag, bool ok);
void rpc_stream_on_status(struct rpc_tag *tag, bool ok);
/* Lets `closed` come without waiting for the transport. On the queue. */
void rpc_stream_note_stuck(struct chassis_client_stream *s, int code);
/* Call with the lock held; releases it. The stream may be freed afterwards. */
void rpc_stream_events_post(struct chassis_client_stream *s);
/* The same, and tells a sender that waits that no send is possible any more. */
void rpc_stream_announce_end(struct chassis_client_stream *s);
/* Under the lock. */
void rpc_stream_drop_queue(struct chassis_client_stream *s);
void rpc_stream_free(struct chassis_client_stream *s);

#endif
