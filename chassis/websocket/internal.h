/* What the files of this module share.
 *
 * Threads: see the groups of `struct websocket`. The lock of the topics is taken before an exchange's.
 * Ownership: a socket is freed with its call. Its buffers, timers and topics go with its connection.
 */
#ifndef CHASSIS_WEBSOCKET_INTERNAL_H
#define CHASSIS_WEBSOCKET_INTERNAL_H

#include <chassis/websocket.h>

#include "http/upgrade.h"
#include "websocket/frames.h"

enum { WS_WRITE_BYTES = 64 << 10 }; /* of one step */

struct ws_route {
    struct http_upgrade upgrade;
    struct chassis_websocket_route options; /* defaults filled in */
};

/* A frame as it is written. The subscribers of a topic share one. */
struct ws_frame {
    atomic_uint refs;
    size_t len;
    size_t charged_bytes; /* what each queue counts against the memory of all calls */
    uint8_t bytes[];
};

struct ws_queue {
    struct chassis_buf frames; /* pointers, from the byte `begin` on; freed when empty */
    size_t begin;
    size_t offset; /* in the first frame */
    size_t bytes, charged_bytes;
    uint64_t full_ns; /* when a publisher first found it full since the last write; 0 = not */
};

/*   OPEN --> DRAINING --> CLOSE_SENT --the client's Close, or time--> FINISHED
 *
 * A state may be skipped. */
enum ws_state {
    WS_OPEN,
    WS_DRAINING, /* the service stops, and the handler has a moment to answer */
    WS_CLOSE_SENT,
    WS_FINISHED, /* nothing more is read; the connection closes when the queue is written */
};

/*   UNOPENED --> RUNNING <--> IDLE --the call has ended--> DONE;   UNOPENED --> DONE */
enum ws_handlers { WS_UNOPENED, WS_RUNNING, WS_IDLE, WS_DONE };

struct ws_keepalive {
    bool heard;              /* since the last check */
    unsigned misses;         /* checks in a row at which a ping was overdue */
    uint64_t ping_end;       /* position in the output of the oldest unanswered ping; 0 = none */
    uint64_t known_read;     /* that of the last answered one */
    uint64_t written_before; /* at the last check */
    uint64_t moved_ns;       /* the last check that saw the output advance */
};

struct websocket {
    /* Constant once the call has started. */
    struct http_exchange *x;
    struct chassis_call *call;
    const struct chassis_websocket_route *route;
    const char *protocol; /* that the answer names, or NULL */

    /* The home's. */
    enum ws_state state;
    struct ws_reader reader;
    struct ws_event waiting; /* a message or the end, which the call has not asked for yet */
    atomic_bool awaits_call; /* so its asking must wake the home */
    size_t reserved_bytes;   /* of the memory of all calls, for these two */
    size_t reserved_before;  /* when `stall` was armed */
    uint64_t written;
    struct ws_keepalive keepalive;
    struct chassis_timer timer, stall;
    struct chassis_timer give_up; /* after a failed write */
    bool awaits_last_handler;     /* the input has ended without a Close frame */

    /* The home writes these before a delivery, and its handler reads them. */
    bool is_binary;
    const char *fault; /* why the chassis has failed the connection, or NULL */

    /* Under the exchange's lock. */
    struct ws_queue queue;
    unsigned close_code; /* 0 until a Close frame is queued or the connection is gone */
    bool overflowed;     /* it was too slow for a topic */
    bool is_lost;        /* a write has failed; only the home sets it */
    bool must_drain;
    bool ended; /* the call */
    enum ws_handlers handlers;
    struct chassis_task closed;

    /* Under the lock of the topics. */
    struct chassis_list subscriptions;
    struct websocket *next_cut; /* set once, by the publisher that closes it */
};

/* queue.c. Any thread. */
struct websocket *ws_of_call(const struct chassis_call *call);
struct ws_frame *ws_frame_new(enum ws_kind kind, struct chassis_view data, size_t n_queues);
void ws_frame_unref(struct ws_frame *frame);
int ws_validate_message(struct chassis_websocket_message message);
/* Has the handshake answered with 101, unless that is decided. False if the socket is closing. */
bool ws_accept(struct websocket *ws);
/* 0, CHASSIS_CANCELLED or CHASSIS_RESOURCE_EXHAUSTED. */
int ws_queue_message(struct websocket *ws, struct ws_frame *frame, bool is_published);
/* These two pass a full queue, and do nothing once the socket is closing. */
void ws_queue_control(struct websocket *ws, enum ws_kind kind, struct chassis_view data);
void ws_queue_close(struct websocket *ws, unsigned code, const char *reason);
/* At the home: moves up to WS_WRITE_BYTES to `out`. True if a refused sender may try again. */
bool ws_dequeue(struct websocket *ws, struct chassis_buf *out);
void ws_queue_fini(struct websocket *ws);

/* topics.c */
void ws_unsubscribe_all(struct websocket *ws); /* after ws_queue_fini */

/* handshake.c */
enum http_result ws_check_handshake(struct http_exchange *x);
/* Chooses the subprotocol, and passes on a token that came in their list. */
void ws_negotiate(struct websocket *ws);
void ws_add_handshake_headers(struct http_exchange *x);

/* socket.c: the entries of `struct http_upgrade` */
void ws_attach(struct http_exchange *x);
enum http_upgrade_wait ws_step(struct http_exchange *x, struct chassis_view *in,
                               struct chassis_buf *out);
void ws_detach(struct http_exchange *x);

/* handlers.c: the handlers of the HTTP route, which run the author's */
void ws_handle_open(struct chassis_call *call, const struct chassis_http_request *request);
void ws_handle_message(struct chassis_call *call, struct chassis_view data);
void ws_handle_end(struct chassis_call *call);
/* The call has ended: `closed` follows as soon as no other handler runs. */
void ws_end_handlers(struct websocket *ws);

#endif
