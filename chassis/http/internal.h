/* What the files of this module share; only the test kit includes it too.
 *
 * An exchange is one HTTP request and its answer. states.h has its states.
 * A server stream answers while its call runs. The connection and the call each hold a reference to
 * the exchange.
 */
#ifndef CHASSIS_HTTP_INTERNAL_H
#define CHASSIS_HTTP_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <chassis/log.h>
#include <chassis/metrics.h>

#include "auth/auth.h"
#include "base/assert.h"
#include "base/list.h"
#include "http/protocols/codec.h"
#include "http/protocols/connect.h"
#include "http/protocols/grpc.h"
#include "http/http.h"
#include "http/pairs.h"
#include "http/escapes.h"
#include "http/source.h"
#include "http/spares.h"
#include "http/states.h"
#include "net/listener.h"
#include "os/os.h"
#include "proto/message.h"
#include "rpc/server.h"
#include "rpc/slow_clients.h"
#include "rpc/transport.h"

enum {
    HTTP_THREADS_MAX = 64,
    HTTP_REFUSED_MAX = 32, /* connections over the limit that are being told so */
};

/* HTTP_ABORT breaks the connection or the stream off. */
enum http_result { HTTP_ABORT, HTTP_CONTINUE };
#define HTTP_SIZE_UNKNOWN UINT64_MAX
enum { HTTP_READ_END = -1, HTTP_READ_FAILED = -2 }; /* of http_rpc_read */

/* The loop that owns some exchanges. */
struct http_home {
    struct chassis_executor *executor;
    struct chassis_list exchanges;
    struct chassis_list bodies;  /* exchanges with `body_reserved`, by `body_came_ns` */
    struct chassis_timer stalls; /* of those bodies; cancel it before the home is freed */
    int64_t date_s;
    char date[64]; /* of that second */
    struct http_spares spare_exchanges, spare_bufs;
};

enum http_port { HTTP_PUBLIC_PORT, HTTP_ADMIN_PORT, HTTP_GRPC_PORT, HTTP_PEER_PORT, HTTP_PORTS };

struct http_listener {
    struct net_listener net;
    struct chassis_http *http;
    enum http_port kind;
    bool open, admin, tls, grpc_only;
    atomic_bool quiesced, leaving;
    uint16_t port;
    size_t http2_max; /* connections of HTTP/2 */
    atomic_size_t n_http2, n_http2_refused;
    /* Connections of HTTP/1.1 with a socket or a stream. They do not count as admitted by `net`. */
    atomic_uint n_lasting;
    unsigned lasting_max;
};

/* The client of a connection. */
struct http_peer {
    char address[64]; /* as gRPC writes it: "ipv4:127.0.0.1:50312" */
    bool loopback, is_stranger;
    bool admitted; /* else its requests are refused: there are too many connections */
    enum net_certificate certificate;
    struct chassis_auth_caller caller; /* "" without a valid certificate or pre-shared key */
};

struct http_rest;  /* rest.c */
struct http_route; /* route.c */
struct http1_server;
struct http2_server;
struct http2_stream;
struct http1_connection;
struct http_upgrade;

/* Constant after the start, but for the listeners' counters and what is marked. */
struct chassis_http {
    struct chassis_http_options options; /* defaults filled in */
    struct chassis_logger *log;
    const struct chassis_type_registry *types;
    struct chassis_type_registry *own_types; /* or NULL */
    struct http_embedded_file *embedded;     /* one per file */
    struct http_route **routes;              /* one per route, in the order of precedence */
    pthread_mutex_t routes_mutex;            /* see http_route_enter */
    struct http_rest *rests;                 /* one per REST binding */
    size_t n_rests;
    struct net_acceptor acceptor; /* its loop's */
    struct http_listener listeners[HTTP_PORTS];
    struct http1_server *http1;
    struct http2_server *http2; /* NULL = HTTP/1.1 only */
    struct chassis_server_front front;
    _Atomic uint64_t warn_again_ns; /* of too many connections */
    struct chassis_gauge *connections;
    struct chassis_counter *requests[6]; /* by status class */
    int64_t started_s;
    bool asks_certificates;
    uint64_t give_up_ns; /* of the thread that stops the module; 0 = it is not quiesced */
};

/* How a REST answer separates the messages of a stream. */
enum http_frames {
    HTTP_FRAMES_NONE, /* it is no such answer */
    HTTP_FRAMES_LINES,
    HTTP_FRAMES_EVENTS,
};

/* Which requests of a page of another site are refused. Only a socket is guarded for a safe method. */
enum http_guard {
    HTTP_GUARD_BY_SCOPE, /* those with a cookie or password, if the method or route has a scope */
    HTTP_GUARD_ALWAYS,
    HTTP_GUARD_SOCKET,
    HTTP_GUARD_NEVER,
};

struct http_parameter {
    const char *name, *value; /* decoded; `value` is NULL if there is no '=' */
};

/* An answer, while it is put together and sent. */
struct http_response {
    unsigned status;
    struct chassis_buf headers; /* http/pairs.h */
    struct chassis_view body;   /* in `owned`, or constant */
    struct chassis_buf owned;
    bool in_pieces; /* the body comes from http_rpc_read instead */
    uint64_t bytes; /* of all pieces, or HTTP_SIZE_UNKNOWN */
    uint64_t read_bytes;
};

typedef void (*http_header_fn)(void *data, const char *name, const char *value);

/* What differs between HTTP/1.1 and HTTP/2. Only while the exchange is attached, and at its home. */
struct http_wire {
    bool duplex; /* the answer may begin before the request has ended */
    const char *(*header)(const struct http_exchange *x, const char *name);
    /* Returns their number. `visit` may be NULL. */
    size_t (*each_header)(const struct http_exchange *x, http_header_fn visit, void *data);
    enum http_result (*respond)(struct http_exchange *x); /* sends `response` */
    void (*resume)(struct http_exchange *x);              /* the call has news */
    void (*abort)(struct http_exchange *x);
};

struct http_exchange {
    struct chassis_list link;
    struct chassis_http *http;
    struct http_listener *listener;
    struct http_home *home;
    const struct http_wire *wire;
    /* All fields from here to `refs` belong to the home. The first four are set while the exchange
     * is attached to its connection. */
    struct http1_connection *connection; /* of HTTP/1.1 */
    struct http2_stream *stream;         /* of HTTP/2 */
    const struct http_peer *from;
    const char *target; /* not decoded */
    enum http_phase phase;
    char *method, *path;
    char *authority; /* of a target that is a whole URL; "" = none */
    bool old;        /* HTTP/1.0 */
    bool last;       /* close the connection after this exchange */
    bool has_body;
    bool has_long_names; /* so its block is larger than a spare one */
    struct http_response response;
    uint64_t began_ns;
    struct chassis_buf body;
    size_t body_max;
    size_t body_reserved;  /* bytes taken from the memory limit of all calls */
    uint64_t body_came_ns; /* when the last piece arrived */
    struct chassis_list body_link;
    struct chassis_timer deadline;
    uint32_t bytes_per_s_min; /* of a body that a route gets in pieces; else 0 */
    bool lasts;               /* its route has no deadline */
    bool in_root_folder; /* its route is a folder at "/", so a 404 is that of an unknown path */
    bool is_counted_as_lasting;      /* in its listener's `n_lasting` */
    bool input_ended, output_failed; /* of an upgraded connection */
    enum http_guard guard;
    /* Answers instead of the 404 of a folder that stands in for another route; or NULL. */
    enum http_result (*refuse)(struct http_exchange *x);
    /* Gives the call the whole request of a route or of REST. */
    int (*deliver)(struct http_exchange *x, struct chassis_error *err);
    const struct chassis_server_method *rpc; /* NULL = a page or file */
    const struct http_route *route;          /* NULL for an RPC */
    const struct http_rest *rest;            /* the binding of a REST call; or NULL */
    const struct http_upgrade *upgrade;      /* of a route that switches protocols; or NULL */
    void *upgrade_state;
    enum http_frames frames;
    struct chassis_http_request request; /* of a route */
    struct chassis_buf parameters;       /* of its path; http/pairs.h */
    /* The handler of a route sets these four before it answers. */
    struct http_source *source; /* may be NULL */
    struct http_form *form;     /* may be NULL */
    void (*free_form)(struct http_form *form);
    unsigned error_status;  /* if the call fails; 0 = that of its code */
    atomic_bool is_private; /* its route has a scope, or its call has set a signed cookie */
    bool wants_html;        /* by its header Accept; known only if the service has an error page */
    bool has_error_page;    /* the body of its failure is that page */
    struct chassis_buf error_location; /* of that page, if it is a redirect */
    struct http_parameter *query;
    size_t n_query;
    struct connect_request connect;
    struct chassis_call *call; /* NULL before its start and after its release */
    struct chassis_pair *headers;
    size_t n_headers;
    struct chassis_transport_peer peer;
    bool in_begin;   /* the home runs the call, and looks at its news afterwards */
    bool in_release; /* the home releases the call, and needs no news if that frees it */
    bool has_room;   /* http_rpc_offer_room has something to tell */

    atomic_uint refs;
    struct chassis_task news; /* holds a ref while it is posted */
    atomic_bool news_posted;

    pthread_mutex_t mutex; /* guards what follows */
    enum http_call_state call_state;
    enum http_headers_state headers_state;
    enum http_output_state output;
    struct chassis_buf out;    /* unary: the body. stream: envelopes not yet written */
    struct chassis_buf answer; /* the one message, from `encode` to `end` */
    bool answer_compressed;
    size_t out_begin;                /* bytes of `out` already written */
    struct chassis_buf out_headers;  /* key NUL value NUL … */
    struct chassis_buf body_headers; /* the same, of a route's body that an error may replace */
    struct chassis_buf
        out_trailers;      /* the same, after a body in pieces; constant once it has ended */
    unsigned status;       /* of the answer; 0 = none yet */
    bool wants_piece;      /* ops->read was called */
    uint64_t answer_bytes; /* of a route's answer in pieces, or HTTP_SIZE_UNKNOWN */
    bool refused_send;     /* notify the call when there is room */
    int code;              /* the call's final status */
};

/* Under the lock, or through http_is_now. */
static inline bool http_ended(const struct http_exchange *x)
{
    return x->call_state >= HTTP_CALL_ENDED;
}
static inline bool http_is_cut(const struct http_exchange *x)
{
    return x->output != HTTP_OUTPUT_OPEN;
}
static inline bool http_is_over(const struct http_exchange *x)
{
    return http_ended(x) || http_is_cut(x);
}
/* A route's answer comes in pieces. */
static inline bool http_begun(const struct http_exchange *x)
{
    return x->route != NULL && x->headers_state == HTTP_HEADERS_DUE;
}
/* The same for every kind of answer. A REST stream that fails at once gets a whole one. */
static inline bool http_in_pieces(const struct http_exchange *x)
{
    return x->connect.stream || http_begun(x) ||
           (x->frames != HTTP_FRAMES_NONE && x->headers_state == HTTP_HEADERS_DUE);
}
static inline bool http_wants_piece(const struct http_exchange *x)
{
    return x->wants_piece;
}
/* Under the lock. */
static inline void http_cut(struct http_exchange *x)
{
    if (!http_is_cut(x)) {
        http_move_output(x, HTTP_OUTPUT_CUT);
    }
}

static inline bool http_has_method(const struct http_exchange *x, const char *method)
{
    return x->method[0] == method[0] && strcmp(x->method, method) == 0;
}
static inline const char *http_header(const struct http_exchange *x, const char *name)
{
    return x->wire->header(x, name);
}
static inline void http_add_header(struct http_exchange *x, const char *name, const char *value)
{
    http_pairs_add(&x->response.headers, name, value);
}
static inline void http_timer_arm(struct http_exchange *x, uint64_t due_ns)
{
    uint64_t now_ns = chassis_os_monotonic_ns();
    chassis_post_after(x->home->executor, &x->deadline, due_ns > now_ns ? due_ns - now_ns : 0);
}
static inline void http_timer_cancel(struct http_exchange *x)
{
    if (x->deadline.slot != 0) {
        chassis_cancel(x->home->executor, &x->deadline);
    }
}
static inline struct http_codec http_codec_of(const struct http_exchange *x)
{
    /* Generated clients may send newer fields. A person with curl wants an error for a typo. */
    return (struct http_codec){x->rpc, x->http->types, x->connect.json, x->connect.connect};
}

/* moves.c: asks `is` under the lock. */
bool http_is_now(struct http_exchange *x, bool (*is)(const struct http_exchange *x));

/* home.c */
void http_home_init(struct http_home *home, struct chassis_loop *loop);
void http_home_fini(struct http_home *home); /* after its last exchange */
void http_peer_identify(const struct chassis_http *http, struct http_peer *peer,
                        const struct net_arrival *arrival);
const char *http_date(struct http_home *home); /* now, as a header has it */
/* Asks `holds` on the loop until it says yes or the time has come. */
void http_wait_until(struct chassis_loop *loop, int (*holds)(void *data), void *data,
                     uint64_t until_ns);

/* exchange.c. `url` is the decoded target without its query. */
struct http_exchange *http_exchange_new(struct http_listener *l, struct http_home *home,
                                        const struct http_wire *wire, const char *method,
                                        const char *url);
void http_exchange_detach(struct http_exchange *x); /* answered, or the client is gone */
/* Notifies the home of an event. For a move of the call, call it under the exchange's lock. The
 * home may see that move by itself and release the exchange, so the task must take its reference
 * first. */
void http_wake(struct http_exchange *x);
void http_exchange_unref(struct http_exchange *x);
void http_report_cut(const struct http_exchange *x, enum rpc_cut_reason reason);
/* Logs, at most once in ten seconds, that a request gets 429. Any thread. */
void http_report_full_memory(const struct http_exchange *x);
bool http_is_get(const struct http_exchange *x); /* or HEAD */
/* The path as it was sent. A target that is a whole URL loses its scheme and host. */
struct chassis_view http_sent_path(const struct http_exchange *x);
/* The host that the request names, or NULL. */
const char *http_host(const struct http_exchange *x);
bool http_expects_continue(const struct http_exchange *x);
/* From now on the call, if any, accounts for the body's memory. */
void http_body_unreserve(struct http_exchange *x);
/* chassis_request_is_local of this request. */
bool http_is_local(const struct http_exchange *x);
bool http_is_proxied(const struct http_exchange *x);
/* Moves the connection to its listener's `n_lasting` until the detach. False if that is at its limit. */
bool http_count_as_lasting(struct http_exchange *x);
/* Reports an event to the exchange's call, which need not be a route's. */
void http_route_tell(struct http_exchange *x, void (*event)(struct chassis_call *call));
/* Around the code of a route. */
pthread_mutex_t *http_route_enter(const struct http_exchange *x);
void http_route_leave(pthread_mutex_t *entered);
void http_forget_wish(struct http_exchange *x); /* for a piece, before that is delivered */

/* answer.c */
void http_set_body(struct http_exchange *x, struct chassis_buf *body); /* takes it */
/* Queue a whole answer; takes the body. */
enum http_result http_answer(struct http_exchange *x, unsigned status, const char *content_type,
                             struct chassis_buf *body);
enum http_result http_answer_text(struct http_exchange *x, unsigned status, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
enum http_result http_answer_error(struct http_exchange *x, int code, unsigned status,
                                   const char *text);
/* Answers a client error, with a header and a text that say what is expected. */
enum http_result http_answer_hint(struct http_exchange *x, unsigned status, const char *header,
                                  const char *value, const char *format, ...) CHASSIS_PRINTF(5, 6);
enum http_result http_wrong_method(struct http_exchange *x, const char *allowed);
enum http_result http_send_answer(struct http_exchange *x); /* that was queued */
/* Adds the common headers and sends `response`, now or after the body is read. */
enum http_result http_queue(struct http_exchange *x, unsigned status);

/* body.c */
enum http_result http_body_add(struct http_exchange *x, const char *data, size_t len);
/* Drops the first `*begin` bytes, which are used. A large buffer that is mostly empty is given back,
 * because the limits of memory count only the rest. */
void http_compact(struct chassis_buf *buf, size_t *begin);

/* Bodies that a route gets in pieces. */
#define HTTP_UPLOAD_TOO_LARGE "the request body is larger than this route's limit"
enum { HTTP_PIECE_BYTES = 64 * 1024 };

/* query.c */
enum { HTTP_PARAMETERS_MAX = 1000 };
bool http_query_read(struct http_exchange *x); /* false: too many parameters */
const char *http_query(const struct http_exchange *x, const char *name);

/* transcode.c: calls */
enum http_result http_rpc_accept(struct http_exchange *x); /* the head is here */
enum http_result http_unsupported_type(struct http_exchange *x, const char *types,
                                       const char *first);
/* Refuses a wrong time limit, and a body that is too long for the method. */
enum http_result http_rpc_check_limits(struct http_exchange *x);
/* Refuse a body whose Content-Length is over the limit. */
enum http_result http_check_length(struct http_exchange *x, size_t limit);
enum http_result http_rpc_begin(struct http_exchange *x); /* the body is here */
void http_call_new(struct http_exchange *x, uint64_t deadline_ns);
/* Starts the new call at the head. The wire delivers its input. */
enum http_result http_rpc_open(struct http_exchange *x, uint64_t deadline_ns);
/* One message of the request, with the flags of its envelope. */
int http_rpc_deliver(struct http_exchange *x, uint8_t flags, struct chassis_view data,
                     struct chassis_error *err);
/* Answers with an error, unless the call has ended, and cancels it. `status` is for a route. */
void http_rpc_cut(struct http_exchange *x, int code, unsigned status, const char *text);
/* Fails a slow request with 408. `bytes` of its body came in `upload_timeout_ms` of waiting. */
void http_enforce_body_rate(struct http_exchange *x, uint64_t bytes);
/* Sets how the request is compressed. False: that is unknown, and `*ret_result` is the answer. */
bool http_rpc_take_coding(struct http_exchange *x, const char *name, enum http_result *ret_result);
void http_add_call_headers(struct http_exchange *x); /* with the lock */
/* The next piece of the answer, or HTTP_READ_END or HTTP_READ_FAILED. 0 = none yet. After
 * HTTP_READ_FAILED the wire must end in a way that the client cannot take for a complete answer. */
ssize_t http_rpc_read(struct http_exchange *x, char *room, size_t max);
ssize_t http_read_queued(struct http_exchange *x, char *room, size_t max); /* without the source */
/* A wire calls this when it is resumed, so that reading runs no handler. */
void http_rpc_offer_room(struct http_exchange *x);
enum http_result http_rpc_resumed(struct http_exchange *x);

/* transport.c: the transport's operations */
extern const struct chassis_transport_ops http_ops_json, http_ops_connect, http_ops_route,
    http_ops_rest, http_ops_web;
void http_copy_request(struct http_exchange *x);
/* Appends a stream's final envelope. */
void http_end_stream(const struct http_exchange *x, const struct chassis_outcome *outcome,
                     struct chassis_buf *out);

/* Under the lock: copies the response headers once, at the first message or the end. */
void http_snapshot_headers(struct http_exchange *x);
void http_wake_unless_here(struct http_exchange *x);

/* compress.c, on the handler's thread */
struct chassis_pair *http_find_answer_header(struct chassis_call *call, const char *name);
/* Whether to compress a route's answer. Sets Vary, and adapts the ETag. */
bool http_choose_gzip(struct chassis_call *call, unsigned status);
struct http_source *http_gzip_source_new(void);

/* route.c */
/* As a route's `method`, it promises that the handler sends no pieces. Its calls are then unary, so short
 * ones run on the connection's thread (os/short_tasks.h). */
extern const char http_unary_get[];
/* As the `handle` of a route with `piece`, it marks a form route. It is never called. */
void http_form_mark(struct chassis_call *call, const struct chassis_http_request *request);
int http_routes_init(struct chassis_http *http, struct chassis_error *err);
void http_routes_fini(struct chassis_http *http);
bool http_has_root_route(const struct chassis_http *http);
enum http_match {
    HTTP_MATCH_NONE,
    HTTP_MATCH_PATH, /* the method is wrong, or the request for a socket is no handshake */
    HTTP_MATCH_WHOLE,
};
/* Gives the exchange its route, if one matches as a whole. */
enum http_match http_route_match(struct http_exchange *x);
/* Gives the exchange the folder with the longest matching path. False if there is none. */
bool http_route_select_folder(struct http_exchange *x);
enum http_result http_route_accept(struct http_exchange *x); /* the head, after a selection */
/* Says what a GET of a socket's path lacks. False for any other request. */
bool http_route_refuse_handshake(struct http_exchange *x, enum http_result *ret_result);
/* Whether this OPTIONS request is no preflight and has a route. */
bool http_route_takes_options(const struct http_exchange *x);
/* Appends the methods of the routes with this path ("GET, POST"), if any. */
void http_route_methods(const struct http_exchange *x, struct chassis_buf *out);
/* The length of the path, up to a parameter, of the route that would take the request; 0 = none. */
size_t http_route_reach(const struct http_exchange *x);
const char *http_route_path(const struct chassis_call *call); /* the very pointer of its route */
/* Whether the answer can begin with this status. If not, the call has ended or will end with INTERNAL. */
bool http_route_may_answer(struct chassis_call *call, unsigned status);
struct http_route_answer {
    unsigned status;
    struct chassis_buf headers; /* http/pairs.h; they describe the body, so an error lacks them */
    bool in_pieces;
    uint64_t bytes;             /* of all pieces, or HTTP_SIZE_UNKNOWN */
    struct http_source *source; /* of the pieces; NULL = the handler sends them */
};
/* Takes the headers and the source. It does not wake the home. */
void http_route_set_answer(struct chassis_call *call, struct http_route_answer *answer);

/* rest.c; as those of routes */
int http_rest_init(struct chassis_http *http, struct chassis_error *err);
enum http_match http_rest_match(struct http_exchange *x);
enum http_result http_rest_accept(struct http_exchange *x);
bool http_rest_takes_options(const struct http_exchange *x);
void http_rest_methods(const struct http_exchange *x, struct chassis_buf *out);

/* openapi.c */
enum http_result http_openapi_page(struct http_exchange *x);

/* origin.c */
/* Answers 403 if `guard` refuses the request's page. False if the request may go on. */
bool http_refuse_foreign_page(struct http_exchange *x, enum http_result *ret_result);
void http_warn_of_null_origin(const struct chassis_http *http);

/* cors.c */
/* Whether a request from this machine names a host that is not this machine (DNS rebinding). */
bool http_foreign_host(const struct http_exchange *x);
bool http_origin_allowed(const struct chassis_http_options *o, const char *origin);
void http_cors_headers(struct http_exchange *x);

/* pages.c, admin.c: false when the path is none of theirs */
bool http_is_page(const char *path);
bool http_page(struct http_exchange *x, enum http_result *ret_result);
/* /livez and /readyz for a caller without the required certificate, such as a kubelet: only the
 * status. False for any other request. */
bool http_probe_page(struct http_exchange *x, enum http_result *ret_result);
bool http_front_page(struct http_exchange *x, enum http_result *ret_result); /* public listener */
bool http_admin_page(struct http_exchange *x, enum http_result *ret_result);

/* files/embedded.c; as those of routes */
struct chassis_http_file_server {
    void (*init)(struct chassis_http *http);
    bool (*accept)(struct http_exchange *x, enum http_result *ret_result);
    void (*fini)(struct chassis_http *http);
};

/* dispatch.c. A wire calls the first three in this order. */
/* `fault`, unless it is NULL, is answered with `status`. */
enum http_result http_exchange_head(struct http_exchange *x, const char *fault, unsigned status);
enum http_result http_exchange_body(struct http_exchange *x, const char *data, size_t len);
enum http_result http_exchange_whole(struct http_exchange *x);

/* Checks that do not depend on the request. Returns an HTTP status, or 0 to accept. */
unsigned http_refusal(struct http_listener *l, const struct http_peer *from, const char **ret_why);

#endif
