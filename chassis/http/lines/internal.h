/* What the files of this folder share. README.md has the design. */
#ifndef CHASSIS_HTTP_LINES_INTERNAL_H
#define CHASSIS_HTTP_LINES_INTERNAL_H

#include <nghttp2/nghttp2.h>
#include <pthread.h>

#include "base/list.h"
#include "http/lines/reply.h"
#include "http/protocols/session_memory.h"
#include "net/connection.h"
#include "os/timers.h"
#include "rpc/client/lines.h"

enum { LINE_HEADERS_MAX = 32 }; /* of a request, besides those that every request has */

/* All up to `lock` is constant. */
struct rpc_line_pool {
    char *authority, *user_agent;
    char *host;      /* that the server's certificate must name */
    char *unix_path; /* NULL for TCP */
    size_t response_bytes_max;
    uint32_t keepalive_ms;
    void (*on_loss)(void *data);
    void *data;

    struct chassis_timer timer; /* on the clients' queue; it alone uses the next two */
    struct net_tls_context tls; /* its `files` are NULL for plaintext */
    struct http_line *dialing;  /* may be NULL */

    pthread_mutex_t lock;  /* guards the rest */
    atomic_bool has_offer; /* this and the next may be read without the lock */
    atomic_uint n_offers;  /* that were forgotten */
    union net_address address;
    struct http_line *idle; /* the latest first, so that the others can expire */
    unsigned n_lines;       /* idle or borrowed */
    unsigned misses;        /* callers that have found no line since `misses_ns` */
    uint64_t misses_ns;
    bool wants_line;                   /* the timer is to dial one, or is doing that */
    uint64_t pause_until_ns, timer_ns; /* of dialing; UINT64_MAX = the timer is not started */
};

/*   DIALING ──the server has acknowledged our settings──▶ OPEN ──GOAWAY──▶ LEAVING;   any ──▶ BROKEN   */
enum line_state { LINE_DIALING, LINE_OPEN, LINE_LEAVING, LINE_BROKEN };

/* It belongs to the thread that has its set, or to its pool. */
struct http_line {
    struct http_line *next;
    struct rpc_line_pool *pool;
    enum line_state state;
    struct net_connection net;
    nghttp2_session *session;
    struct http2_session_memory memory;
    struct chassis_buf scratch; /* what was just read, or the frames to write */
    int wake_fd;                /* a cancellation ends the reader's wait by it */
    struct chassis_list calls, ended;
    unsigned n_calls;     /* of the first list */
    bool is_verified;     /* the server's certificate, if there is TLS */
    bool has_more_frames; /* the last flush has left some */
    bool is_awaited;      /* nothing has come since a caller borrowed it */
    unsigned offer;       /* the pool's `n_offers` when it was dialed; it ends with that offer */
    uint64_t heard_ns, used_ns;
    uint64_t pinged_ns; /* 0 = no ping is unanswered */
};

struct rpc_transport_call {
    struct rpc_line_pool *pool;
    struct chassis_list link;
    struct rpc_line_request request;
    int32_t stream_id;   /* 0 until it is sent */
    size_t framed_bytes; /* of the message with its envelope */
    uint64_t last_frame; /* `net.sent` when the request's end was framed; UINT64_MAX before */
    bool is_over, unsent;
    struct line_reply reply;

    struct http_line
        *line; /* NULL once it is reported. This and the rest: under the pool's lock. */
    int cancel_code;
    const char *cancel_text;
};

/* line.c */
/* The result may be broken. */
struct http_line *line_dial(struct rpc_line_pool *pool, const union net_address *address);
/* The same over a connected socket, which it then owns. */
struct http_line *line_new(struct rpc_line_pool *pool, int fd);
void line_free(struct http_line *line);
bool line_takes_call(const struct http_line *line);
void line_add_call(struct http_line *line, struct rpc_transport_call *call);
void line_submit(struct rpc_transport_call *call);
/* Ends the call with this status, unless it is over. */
void line_reset_call(struct rpc_transport_call *call, int code, const char *text);
/* These two do not block. A call that ends moves to the line's list `ended`. */
void line_flush(struct http_line *line);
void line_receive(struct http_line *line);
/* Pings a silent server, or gives it up, from the time that the first function returns. */
uint64_t line_get_silence_limit(const struct http_line *line);
void line_watch_silence(struct http_line *line);

/* pool.c: those of struct rpc_lines, and */
struct rpc_line_pool *line_pool_new(const struct rpc_line_pool_options *options);
void line_pool_free(struct rpc_line_pool *pool);
void line_pool_accept_offer(struct rpc_line_pool *pool, const struct host_port *address);
void line_pool_forget_offer(struct rpc_line_pool *pool);
bool line_pool_has_offer(const struct rpc_line_pool *pool);
/* NULL if none is idle. Another may then be dialed, for later callers. */
struct http_line *line_pool_borrow(struct rpc_line_pool *pool);
void line_pool_give_back(struct http_line *line); /* it has no calls */

#endif
