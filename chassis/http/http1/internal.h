/* What the files of the server of HTTP/1.1 share.
 *
 * Invariants: events only note what has happened and schedule the connection. Its steps do the rest.
 * Threads: a connection belongs to the loop of its `struct http1`.
 */
#ifndef CHASSIS_HTTP_HTTP1_INTERNAL_H
#define CHASSIS_HTTP_HTTP1_INTERNAL_H

#include "http/http1/http1.h"
#include "http/http1/request.h"

#define HTTP1_CONTINUE "HTTP/1.1 100 Continue\r\n\r\n"
#define HTTP1_VERSION  "HTTP/1.1 "

/* One thread's part of the server. */
struct http1 {
    struct http1_server *server;
    struct chassis_loop *loop;
    struct http_home home;
    struct chassis_list connections, due;
    atomic_uint n_connections; /* with those that are posted; any thread */
    struct chassis_task run;
    struct chassis_buf in, out; /* for one read, and for one write */
    struct chassis_timer give_up;
    bool gave_up;
};

struct http1_server {
    struct chassis_http *http;
    struct http1 *threads[HTTP_THREADS_MAX]; /* the acceptor's loop adds them */
    unsigned n_threads;
    atomic_uint n_connections[HTTP_PORTS];
    _Atomic uint64_t give_up_ns; /* 0 = it is not quiesced */
};

/*   HEAD --> BODY or UPLOAD --> CALL --> ANSWER --> SENT --> HEAD or LINGERING;   any --> OVER
 *                                 +----> UPGRADED --^
 *
 * ANSWER may follow any state before it. */
enum http1_state {
    HTTP1_HEAD,
    HTTP1_BODY,
    HTTP1_UPLOAD, /* the call has begun, and gets the body in pieces */
    HTTP1_CALL,
    HTTP1_ANSWER,
    HTTP1_UPGRADED, /* the bytes belong to another protocol (http/upgrade.h) */
    HTTP1_SENT,
    HTTP1_LINGERING, /* the client's bytes are discarded: a reset could destroy the answer */
    HTTP1_OVER,
};

/* What a connection waits for after a step. Each has its time limit; that of a call is its deadline. */
enum http1_wait {
    HTTP1_FOR_NOTHING, /* another step follows */
    HTTP1_FOR_HEAD,
    HTTP1_FOR_BODY,
    HTTP1_FOR_PIECE,
    HTTP1_FOR_CALL,
    HTTP1_FOR_ROOM,
    HTTP1_FOR_CLOSE,
};

/* The client's sending side. */
enum http1_input {
    HTTP1_INPUT_OPEN,
    HTTP1_INPUT_ENDING, /* it is closed, but the socket still has bytes */
    HTTP1_INPUT_ENDED,
};

/* One request and its answer. Zeroed for the next. */
struct http1_turn {
    struct http1_lines lines;
    struct http1_request *request; /* NULL before the head, if that is malformed, or upgraded */
    struct http_exchange *exchange;
    bool continued; /* "100 Continue" is sent, or not wanted */
    bool probed;    /* whether the client, which has closed its side, still reads */
    bool head_sent, chunked;
    bool ends_by_close;  /* the body has neither a length nor chunks */
    bool queues_deeply;  /* the socket's limit of unsent bytes is lifted */
    uint64_t left_bytes; /* of the answer's body, or HTTP_SIZE_UNKNOWN */

    bool uploads;                       /* the call has yet to get the end of the body */
    uint64_t uploaded, uploaded_before; /* bytes: now, and when this period began */
    uint64_t waited_ns;                 /* for pieces, in this period */
};

struct http1_connection {
    struct chassis_list link, due;
    struct http1 *h1;
    struct http_listener *listener;
    struct net_connection net;
    struct net_surplus surplus;
    struct http_peer peer;
    struct chassis_task open;
    enum http1_state state;
    enum http1_input input;
    bool probed;           /* in any turn */
    bool reads_fast;       /* as last seen during a file */
    struct chassis_buf in; /* what is not used yet, from `in_begin` on; freed when empty */
    size_t in_begin;
    enum http1_wait wait;
    uint64_t since_ns, until_ns; /* of that wait, and its next check */
    struct chassis_timer timer;  /* it is never put off, so it may fire early */
    struct http1_turn turn;
};

static inline size_t http1_unread(const struct http1_connection *c)
{
    return c->in.len - c->in_begin;
}
/* Whether the end of a large answer waits in the socket for the client to read. After a close, the
 * kernel would give it up within minutes. */
static inline bool http1_is_delivering(const struct http1_connection *c)
{
    return c->net.sent > HTTP_PIECE_BYTES && c->net.sent > net_connection_window(&c->net).end;
}
/* The listener of the gRPC port admits everybody, as the limit is not for gRPC. */
static inline void http1_admit(struct http1_connection *c)
{
    struct http_listener *l = c->listener;
    unsigned max = l->http->options.connections_max + l->n_lasting;
    if (!l->grpc_only || c->h1->server->n_connections[l->kind] <= max) {
        net_listener_admit(&l->net, &c->peer.admitted);
    }
}
static inline void http1_schedule(struct http1_connection *c)
{
    if (chassis_list_empty(&c->due)) {
        chassis_list_append(&c->h1->due, &c->due);
        chassis_defer(c->h1->home.executor, &c->h1->run);
    }
}

/* moves.c: asserts that the move is one of the picture. OVER is final. Returns HTTP1_FOR_NOTHING. */
enum http1_wait http1_move(struct http1_connection *c, enum http1_state to);

/* response.c */
void http1_add_upgrade_head(struct http_exchange *x, struct chassis_buf *out);
enum http1_wait http1_write_answer(struct http1_connection *c); /* one write */

/* exchange.c */
enum http1_wait http1_step(struct http1_connection *c);
void http1_end_turn(struct http1_connection *c);

/* connection.c */
void http1_connection_open(struct chassis_task *task);
void http1_connection_run(struct http1_connection *c); /* may free it */
void http1_connection_free(struct http1_connection *c);

#endif
