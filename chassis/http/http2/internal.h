/* What the files of the server of HTTP/2 share.
 *
 * Invariants: nghttp2's callbacks only note what came and schedule the stream. Calls are made and
 * told of events in the stream's step. Streams and connections are freed only by server.c's run.
 * Threads: the loop, unless a field says otherwise.
 */
#ifndef CHASSIS_HTTP_HTTP2_INTERNAL_H
#define CHASSIS_HTTP_HTTP2_INTERNAL_H

#include <nghttp2/nghttp2.h>

#include "http/http2/http2.h"
#include "http/protocols/gzip.h"
#include "http/protocols/session_memory.h"

enum {
    HTTP2_READ_BYTES = 64 << 10,      /* from one connection in one iteration */
    HTTP2_WIDE_WINDOW = 1 << 20,      /* of a stream that is known to send much */
    HTTP2_HEAD_BYTES_MAX = 256 << 10, /* a longer list of headers costs the connection */
    HTTP2_FRAME_HEAD_BYTES = 9,
    HTTP2_ANSWER_FIELDS_MAX = 160,
    HTTP2_SMALL_BYTES = 2 << 10, /* a stream may hold this much beyond the quota */
};

struct http2_server {
    struct chassis_http *http;
    /* The first is on the service's loop, the others on their own. The acceptor's loop sets them. */
    struct http2 *_Atomic threads[1 + HTTP_THREADS_MAX];
    atomic_size_t permitted_bytes, n_waiting; /* of all threads */
};

/* One thread's part of the server. */
struct http2 {
    struct http2_server *all;
    struct chassis_http *http;
    struct chassis_server *server;
    const struct chassis_server_options *limits;
    size_t head_bytes_max;
    struct chassis_loop *loop;

    struct http_home home;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *option;
    struct http2_session_memory session_memory;
    struct chassis_list connections;
    atomic_uint n_open;            /* of those, and the ones that are posted; any thread */
    struct chassis_list unread;    /* connections */
    struct chassis_list due;       /* streams that wait for a step */
    struct chassis_list due_later; /* for a step after the writes */
    struct chassis_list unflushed; /* connections */
    struct http2_stream *stepping;
    struct chassis_task run,
        resume; /* `resume` is posted when the time of an iteration is used up */
    bool paused;
    uint64_t until_ns; /* of the steps of this iteration */
    struct chassis_list pool;
    size_t n_pooled;
    struct chassis_buf in, out; /* a connection keeps bytes only while its socket is full */

    /* input.c */
    atomic_size_t held_bytes; /* only this thread writes it */
    size_t permitted_bytes, n_waiting;
    struct chassis_list waiting, permitted;
    struct chassis_timer permits;
    bool progress;     /* a permit has led to a message since the timer's last run */
    bool turn_changed; /* another stream may be the next to get a permit */
};

/*   OPEN --GOAWAY for no stream--> NOTIFIED --ping answered, GOAWAY--> LEAVING
 *   any of these --nothing is left to do, FIN--> LINGERING;   any --> CLOSED   */
enum http2_connection_state {
    HTTP2_OPEN,
    HTTP2_NOTIFIED,
    HTTP2_LEAVING,
    HTTP2_LINGERING, /* the client's bytes are discarded: a reset could destroy answers */
    HTTP2_CLOSED,
};

struct http2_budget {
    int64_t frames;
    uint64_t raised_ns;
};

/* The name of the fields that stand for a value which nghttp2 would not take. */
#define HTTP2_TOO_LONG "draft-too-long"

/* What the next byte of a block of headers belongs to. */
enum http2_block_state {
    HTTP2_BLOCK_NONE, /* the block is not followed */
    HTTP2_BLOCK_FIELD,
    HTTP2_BLOCK_INDEX,
    HTTP2_BLOCK_LENGTH,
    HTTP2_BLOCK_LONG_LENGTH,
    HTTP2_BLOCK_STRING,
    HTTP2_BLOCK_SHORTENED,
    HTTP2_BLOCK_FILLER,
};

struct http2_block {
    enum http2_block_state state;
    unsigned strings, shift; /* that the field has left; of the next byte of a length */
    uint32_t left, excess;   /* bytes of the string; those that were taken from it */
    bool huffman;
};

struct http2_scanner {
    uint32_t last_id; /* the highest of a stream that has begun */
    size_t left;      /* bytes before the next frame */
    size_t head_len;
    uint8_t head[HTTP2_FRAME_HEAD_BYTES];
    struct http2_block block;
};

struct http2_connection {
    struct chassis_list link, unread, unflushed;
    struct http2 *h2;
    struct http_peer peer;          /* constant, so any thread may read it */
    struct http_listener *listener; /* likewise */
    struct net_connection net;
    struct chassis_buf early; /* until the first read: what came with the end of the handshake */
    struct chassis_task open;
    enum http2_connection_state state;
    nghttp2_session *session;
    struct chassis_list streams; /* also closed ones whose calls still run */
    size_t n_streams;
    struct chassis_timer timer;
    bool timer_fired;                  /* the time limits are checked after the next read */
    size_t permitted_bytes, n_waiting; /* its part of the server's */
    size_t held_head_bytes;            /* of its streams */
    size_t decoded_bytes;              /* of headers, in the present read */
    bool carries_grpc;                 /* it is kept while it answers pings */
    bool on_unix_socket;               /* nghttp2 does not check its messages */
    bool from_chassis;                 /* by its first call */
    bool from_grpc_core;               /* by its settings, so it is no proxy of HTTP */
    bool is_line;                      /* by its settings, too */
    unsigned n_answers;                /* of unary calls; some of them offer lines */
    bool ignores_goaway;               /* so its FIN is not awaited either */
    bool greeted;                      /* the client's SETTINGS have come */
    uint64_t heard_ns, wrote_ns;       /* the last progress in each direction */
    uint64_t unanswered_ns;            /* the first read since the last write; 0 = none */
    uint64_t acknowledged;             /* by the client's machine, at the last check of a limit */
    uint64_t before_ping;              /* bytes that were written before the unanswered ping */
    uint64_t known_read;               /* bytes before the last ping that was answered */
    unsigned n_pings;                  /* of keepalive, unanswered */
    uint64_t used_ns;                  /* the end of the last stream */
    uint64_t ping_ns;                  /* 0 = none is unanswered */
    bool limits_unacknowledged;        /* the kernel does, while the client's window is open */
    uint64_t window_end;               /* of TCP, at the last check */
    struct chassis_timer window_timer;
    struct chassis_reader_state reader;
    struct http2_scanner scanner;
    struct http2_budget budget;
};

/*   HEAD --> OPEN --answered or reset by us--> OVER;   any --> CLOSED   */
enum http2_stream_state {
    HTTP2_STREAM_HEAD,
    HTTP2_STREAM_OPEN,
    HTTP2_STREAM_OVER,
    HTTP2_STREAM_CLOSED, /* nghttp2 has forgotten it */
};

enum http2_role { HTTP2_NO_ROLE, HTTP2_GRPC, HTTP2_EXCHANGE, HTTP2_REFUSED };

enum http2_permit {
    HTTP2_NO_PERMIT,
    HTTP2_WAITING,
    HTTP2_PERMITTED,
    HTTP2_DENIED, /* it has waited or stalled for too long */
};

/*   CERTAIN --a proxy's empty last frame--> DOUBTFUL --ping--> ASKED --its answer--> CERTAIN   */
enum http2_end { HTTP2_END_CERTAIN, HTTP2_END_DOUBTFUL, HTTP2_END_ASKED };

/* Headers that are found without a search. Handlers of gRPC see none of them. */
enum http2_known {
    HTTP2_METHOD,
    HTTP2_PATH,
    HTTP2_AUTHORITY,
    HTTP2_SCHEME,
    HTTP2_CONTENT_TYPE,
    HTTP2_TE,
    HTTP2_TIMEOUT,
    HTTP2_ENCODING,
    HTTP2_ACCEPT_ENCODING,
    HTTP2_OTHER,
};

/* In the stream's `text`: name NUL value NUL. */
struct http2_field {
    uint32_t name_at, name_len, value_at, value_len;
    enum http2_known known;
};

/*   NONE --> RUNNING --ops->end--> ENDED --ops->freed--> FREED   */
enum http2_call_state { HTTP2_CALL_NONE, HTTP2_CALL_RUNNING, HTTP2_CALL_ENDED, HTTP2_CALL_FREED };

/* A call of gRPC. */
struct http2_grpc {
    struct http_codec codec;
    bool compressed, names_codings;
    uint64_t deadline_ns;
    struct chassis_timer deadline;
    struct chassis_call *call; /* NULL before its start and after its release */
    size_t request_bytes;      /* of the only message, once it is delivered */
    bool input_done, cancelled, responded;
    bool had_a_write; /* since its status was set */
    bool expired;     /* `deadline` has fired */
    atomic_bool wants_message;
    struct chassis_task wake;

    /* guarded by the stream's lock */
    enum http2_call_state call_state;
    bool has_head;           /* `head` is complete; never, if the status is the whole answer */
    bool has_status;         /* `tail` is complete, and nothing more is queued. Empty = OK */
    enum http_format format; /* of compressed answers */
    bool refused_send, dropped;
    bool woken;       /* `wake` is posted */
    size_t out_begin; /* bytes of `out` that are sent */
};

struct http2_stream {
    /* These outlive the stream: the object goes back to the pool. */
    struct chassis_list link; /* in the connection, or the pool */
    pthread_mutex_t lock;
    struct chassis_buf text, in;
    struct chassis_buf head, out, tail, answer; /* of gRPC; `answer` from `encode` to `end` */
    struct http2_field *fields;
    size_t fields_cap;

    struct http2 *h2; /* zeroed from here on for reuse */
    struct http2_connection *connection;
    int32_t id;
    enum http2_stream_state state;
    enum http2_role role;
    struct chassis_list due;
    size_t n_fields, head_bytes, trailer_bytes;
    uint32_t known[HTTP2_OTHER]; /* where their values are in `text`; 0 = absent */
    bool ends_with_head, input_ended, discards;
    bool forwarded; /* by a proxy */
    bool has_length;
    enum http2_end end; /* of the input */
    bool deferred;      /* nghttp2 waits for more of the answer */

    size_t in_begin; /* bytes of `in` that are used */
    size_t credited; /* of the others, those that the window no longer counts */
    size_t held_bytes, held_head_bytes, page_bytes;
    bool wide;
    enum http2_permit permit;
    struct chassis_list permit_link;
    size_t permit_bytes;
    unsigned permit_ticks;
    uint64_t permit_mark;

    struct chassis_timer upload_timer; /* with a slow client */
    struct chassis_timer last_reset;   /* after an early answer of gRPC */
    uint64_t received, sent, received_mark, sent_mark;
    bool was_held_back; /* by us, in this period of `upload_timer` */
    uint64_t
        stalled_ns; /* since when the answer is known to wait at `sent_mark`; 0 = it does not */

    struct http_exchange *exchange; /* NULL once it is detached */
    bool continued;                 /* "100 Continue" is sent, or not wanted */
    struct http2_grpc grpc;
};

/* The headers of an answer. Constants are not copied. */
struct http2_head {
    size_t n;
    nghttp2_nv fields[HTTP2_ANSWER_FIELDS_MAX];
};

/* The request's first header of this kind, or NULL. */
static inline const char *http2_known(const struct http2_stream *s, enum http2_known which)
{
    return s->known[which] != 0 ? (const char *)s->text.data + s->known[which] : NULL;
}
static inline struct chassis_view http2_field_name(const struct http2_stream *s, size_t i)
{
    return chassis_view(s->text.data + s->fields[i].name_at, s->fields[i].name_len);
}
static inline struct chassis_view http2_field_value(const struct http2_stream *s, size_t i)
{
    return chassis_view(s->text.data + s->fields[i].value_at, s->fields[i].value_len);
}
static inline struct chassis_view http2_input(const struct http2_stream *s)
{
    return chassis_view(s->in.len != 0 ? s->in.data + s->in_begin : NULL, s->in.len - s->in_begin);
}
static inline void http2_arm(struct http2 *h2, struct chassis_timer *timer, uint64_t ms)
{
    chassis_post_after(h2->home.executor, timer, ms * CHASSIS_NS_PER_MS);
}

/* server.c */
void http2_schedule(struct http2_stream *s);
void http2_schedule_again(struct http2_stream *s);        /* in its own step, which leaves work */
void http2_schedule_after_writes(struct http2_stream *s); /* in its own step */
void http2_schedule_read(struct http2_connection *c);
void http2_schedule_flush(struct http2_connection *c);
bool http2_is_out_of_time(const struct http2 *h2);

/* connection.c */
void http2_connection_open(struct chassis_task *task);
void http2_connection_read(struct http2_connection *c);
void http2_connection_flush(struct http2_connection *c); /* frees it when nothing is left */
void http2_connection_carries_grpc(struct http2_connection *c);
bool http2_connection_is_delivering(const struct http2_connection *c);
void http2_connection_leave(struct http2_connection *c);    /* open streams go on */
void http2_connection_notified(struct http2_connection *c); /* a GOAWAY has left */
void http2_connection_pong(struct http2_connection *c, const uint8_t data[8]);
void http2_connection_close(struct http2_connection *c);

/* budget.c; false = it is overspent */
void http2_budget_init(struct http2_budget *b, uint64_t now_ns);
void http2_budget_renew(struct http2_budget *b, uint64_t now_ns);
void http2_budget_earn(struct http2_budget *b, size_t frames);
bool http2_budget_spend(struct http2_budget *b, size_t frames);

/* scan.c */
void http2_scanner_init(struct http2_scanner *s);
/* Gets all bytes of the client, and may change them. Returns the number of frames without data. */
size_t http2_scan(struct http2_scanner *s, uint8_t *bytes, size_t len);

/* frames.c */
void http2_frames_init(struct http2 *h2);

/* stream.c */
struct http2_stream *http2_stream_new(struct http2_connection *c, int32_t id);
struct http2_field *http2_stream_new_field(struct http2_stream *s);
void http2_stream_add_field(struct http2_stream *s, struct chassis_view name,
                            struct chassis_view value);
void http2_stream_step(struct http2_stream *s); /* frees it when nothing is left */
void http2_stream_reset(struct http2_stream *s, uint32_t code);
void http2_stream_stop(struct http2_stream *s, enum http2_stream_state state); /* OVER or CLOSED */
void http2_pool_free(struct http2 *h2);
#define HTTP2_ADD_CONSTANT(head, name, value)                                                      \
    http2_head_add_constant(head, chassis_view_str(name), chassis_view_str(value))
void http2_head_add_constant(struct http2_head *head, struct chassis_view name,
                             struct chassis_view value);
void http2_head_add(struct http2_head *head, const char *name, const char *value);
/* Leaves out what HTTP/2 forbids or has its own word for. */
void http2_head_add_pairs(struct http2_head *head, const struct chassis_buf *pairs, bool grpc);
/* `read` NULL: there is no body. `lasting`: it may take many frames. */
void http2_respond(struct http2_stream *s, struct http2_head *head,
                   nghttp2_data_source_read_callback read, bool lasting);
void http2_resume(struct http2_stream *s);

/* input.c */
enum http2_next { HTTP2_WAIT, HTTP2_MESSAGE, HTTP2_END, HTTP2_REFUSE };
struct http2_message {
    uint8_t flags;
    struct chassis_view data;
};
void http2_input_add(struct http2_stream *s, struct chassis_view data);
/* The next message in its envelope. It stays until it is taken. */
enum http2_next http2_input_next(struct http2_stream *s, const struct chassis_server_method *rpc,
                                 struct http2_message *ret_message, struct chassis_error *err);
/* Whether the client has ended the request in order. If that is still open, a step follows. */
bool http2_input_is_whole(struct http2_stream *s);
void http2_input_pong(struct http2_connection *c, const uint8_t data[8]);
/* Before a message is delivered: the call accounts for it from then on. */
void http2_input_end_permit(struct http2_stream *s);
void http2_input_offer_permit(struct http2 *h2); /* after a step that left `turn_changed` */
void http2_input_take(struct http2_stream *s, size_t len);
void http2_input_widen(struct http2_stream *s);
void http2_input_discard(struct http2_stream *s); /* and all that follows */
void http2_input_release(struct http2_stream *s); /* when the stream is freed */
/* Counts the stream's memory. Resets it and returns false if it has grown beyond the quota. */
bool http2_input_count(struct http2_stream *s);

/* grpc_request.c */
bool http2_grpc_begin(struct http2_stream *s); /* false: the request is not one of gRPC */
bool http2_grpc_step(struct http2_stream *s);  /* true: nothing is left of the call */
/* Ends the call for its client, and cancels it. */
void http2_grpc_cut(struct http2_stream *s, int code, const char *text);

/* grpc_answer.c */
extern const struct chassis_transport_ops http2_grpc_ops;
/* Unless the stream has one. `call` may be NULL. Under the lock. */
void http2_grpc_set_status(struct http2_stream *s, struct chassis_call *call,
                           const struct chassis_outcome *outcome);
void http2_grpc_respond(struct http2_stream *s); /* once there is a head or a status */
void http2_grpc_on_wake(struct chassis_task *task);

/* offer.c */
bool http2_offers_lines(struct http2_stream *s); /* in the head of this answer */
/* On a line, cuts each value into pieces of HTTP_LINE_VALUE_BYTES. */
void http2_split_long_values(const struct http2_stream *s, struct http2_head *head);
/* False if they are those of a line, and the port has no room for one. */
bool http2_note_settings(struct http2_connection *c, const nghttp2_settings *settings);

/* exchange.c */
void http2_exchange_begin(struct http2_stream *s);
void http2_exchange_step(struct http2_stream *s);

#endif
