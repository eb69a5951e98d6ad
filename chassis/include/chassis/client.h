/* Calling other services.
 *
 *     catalog = chassis_target(c, "catalog");                   // before chassis_run
 *
 *     catalog_Product *tea;
 *     CHASSIS_TRY(catalog_get_sync(catalog, catalog_GetRequest(.sku = "tea"), NULL, NULL, &tea, err));
 *
 * A client addresses one service, by fixed addresses ("127.0.0.1:2221,127.0.0.1:2222") or by a
 * registered name ("draft:///echo"). It prefers the endpoints that answer quickly, leaves out those
 * that fail, and retries within a budget: docs/guide/calling.md. Every unary call has a deadline.
 *
 * A blocking call and a reader inherit deadline, cancellation, priority and trace from
 * chassis_current(). A call or stream with callbacks inherits the trace only, unless it names a `parent`.
 *
 * Invariants: `done` runs exactly once per call; a method that is not idempotent is retried only if
 * it was never sent or carries a request id.
 * Threads: any; callbacks run on the executor given in the options, else on a completion-queue
 * thread, where they must not block. The _sync forms block: only on workers and in tools.
 * Ownership: requests are encoded before the function returns; a response lives during the callback.
 */
#ifndef CHASSIS_CLIENT_H
#define CHASSIS_CLIENT_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/call.h>
#include <chassis/error.h>
#include <chassis/executor.h>
#include <chassis/service.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_client;
struct chassis_client_stream;

struct chassis_tls_files {
    const char *ca, *certificate, *key; /* PEM, read again when they change; NULL = none */
    const char *server_name;            /* to expect in the server's certificate; NULL = the host */
};

struct chassis_resolver; /* rpc/client/resolver.h; the registry module implements it */

/* Code of your own around every call and stream that a client makes. Interceptors begin in their
 * order and end in the reverse order. Neither function may block. Each may be NULL. */
struct chassis_outgoing; /* the call; valid inside the two functions */
struct chassis_client_interceptor {
    const char *name;
    /* On the caller's thread, once for all attempts. Non-zero fails the call with `err`. */
    int (*begin)(struct chassis_outgoing *call, void *data, struct chassis_error *err);
    /* Once for each call that this interceptor began, before the caller learns of its end. */
    void (*end)(struct chassis_outgoing *call, int code, uint64_t duration_ns, void *data);
    void *data;
};
const char *chassis_outgoing_path(const struct chassis_outgoing *call);
const char *chassis_outgoing_target(const struct chassis_outgoing *call);
/* Only in `begin`. Both are copied. */
void chassis_outgoing_add_metadata(struct chassis_outgoing *call, const char *key,
                                   struct chassis_view value);
struct chassis;
/* For the clients of chassis_target and chassis_client, except "blueprint". Copied; the name is borrowed. */
void chassis_with_client_interceptor(struct chassis *c,
                                     const struct chassis_client_interceptor *interceptor);

struct chassis_client_options {
    const char *target;
    const struct chassis_tls_files *tls; /* NULL = plaintext, except for https:// */
    struct chassis_resolver *resolver;   /* needed for draft:///; runtime fills it in */
    struct chassis_executor *executor;   /* where callbacks run; NULL = completion-queue thread */
    uint64_t timeout_ms;                 /* default deadline; 0 = 10,000 */
    uint32_t attempts_max;               /* 0 = 3 */
    size_t response_bytes_max;           /* 0 = 4 MiB */
    const char *token;                   /* sent as "authorization: Bearer …"; NULL = none */
    /* Instead of `token`: appends the current token, if any. Any thread; must not block. */
    void (*token_now)(void *data, struct chassis_buf *out);
    void *token_data;
    const char *cluster_secret_file; /* prove operator rights with it; NULL = do not */
    /* While calls are open, a connection that was silent for this long is pinged. Without an answer
     * in 5 s its calls end with CHASSIS_UNAVAILABLE. 0 = CHASSIS_KEEPALIVE_MS for registered
     * instances that run the chassis, and 330,000 for other programs and for addresses: other gRPC
     * servers close a connection that pings more often than every 5 minutes. */
    uint32_t keepalive_ms;
    /* Without `tls`: PEM file of the authorities for https:// endpoints; NULL = the system's. */
    const char *ca;
    const char *target_key; /* the setting that `target` comes from, for errors; may be NULL */
    /* Further attempts, in percent of the calls. 0 = 10 and 5; negative = none. */
    int retries_percent, hedges_percent;
    const struct chassis_client_interceptor *interceptors; /* copied */
    size_t n_interceptors;
};
enum { CHASSIS_KEEPALIVE_MS = 30000 }; /* for servers made with the chassis */
/* A client with options of its own. The caller frees it with chassis_client_free. */
int chassis_client_new(const struct chassis_client_options *options,
                       struct chassis_client **ret_client, struct chassis_error *err);
/* Calls under way end with CHASSIS_CANCELLED first. NULL is fine. */
void chassis_client_free(struct chassis_client *client);

/* A request header. */
struct chassis_metadata {
    const char *key, *value;
};
struct chassis_call_options {
    uint64_t timeout_ms; /* 0 = the client's */
    /* Deadline, cancellation, priority and trace are taken from it; may be NULL. */
    const struct chassis_call *parent;
    bool idempotent; /* may be retried after it was sent */
    const struct chassis_metadata *metadata;
    size_t n_metadata;
    /* Streams: delay `closed` until the opener has half-closed or cancelled. One thread may then
     * send while callbacks run on another. When the stream ends, `writable` runs and sends return
     * CHASSIS_CANCELLED. Half-close or cancel before freeing the client, which waits only 5 s and
     * then frees the stream. Always on for server streams. */
    bool closed_after_half_close;
    /* More request headers: keys may repeat, those that end in "-bin" take any bytes. */
    const struct chassis_pair *headers;
    size_t n_headers;
    uint64_t *ret_id; /* unary calls: what chassis_client_cancel takes, set before any callback */
    /* Streams: receives the response headers once, before any message, even if none follows. It
     * runs like the stream's handlers. The headers live as long as the stream. */
    void (*on_headers)(struct chassis_client_stream *stream, const struct chassis_pair *headers,
                       size_t n, void *data);
    bool detached; /* nothing is taken from chassis_current() */
};

struct chassis_reply {
    int code;            /* 0 or a chassis status */
    const char *text;    /* the status message; "" if none */
    const void *message; /* protobuf-c struct, NULL on failure or when called with raw bytes */
    struct chassis_view encoded; /* the message as it came */
    struct chassis_view details; /* google.rpc.Status bytes, if the server sent any */
    const char *endpoint;        /* the address that answered */
    const char *(*trailer)(const struct chassis_reply *reply, const char *key); /* NULL if absent */
    bool not_run; /* no server ran any of it: may be sent again, idempotent or not */
    /* All headers and trailers in order, including repeated ones. "-bin" values are raw bytes. They
     * live as long as the reply. */
    const struct chassis_pair *(*all_headers)(const struct chassis_reply *reply, size_t *ret_n);
    const struct chassis_pair *(*all_trailers)(const struct chassis_reply *reply, size_t *ret_n);
};
/* Receives the result of a call. `reply` is valid until the callback returns. */
typedef void (*chassis_reply_cb)(const struct chassis_reply *reply, void *data);

/* `request` is a protobuf-c struct of method->request. This form is for the loop; a worker calls the
 * generated …_sync. If `client` is NULL or not open, `done` runs before this returns. */
void chassis_client_call(struct chassis_client *client, const struct chassis_method *method,
                         const void *request, const struct chassis_call_options *options,
                         chassis_reply_cb done, void *data);
/* Blocks. The response is decoded into `arena`. */
int chassis_client_call_sync(struct chassis_client *client, const struct chassis_method *method,
                             const void *request, const struct chassis_call_options *options,
                             struct chassis_arena *arena, void **ret_response,
                             struct chassis_error *err);
/* Any method by path with encoded messages: for tools and proxies. */
void chassis_client_call_bytes(struct chassis_client *client, const char *path,
                               struct chassis_view request,
                               const struct chassis_call_options *options, chassis_reply_cb done,
                               void *data);

/* End a unary call early; `done` still follows. Nothing happens if it is over. */
void chassis_client_cancel(struct chassis_client *client, uint64_t id);

/* Reads a stream from a server in a loop. Generated code wraps the first two functions:
 *
 *     struct chassis_stream_reader *from = catalog_list_read(catalog, google_Empty(), NULL);
 *     for (const catalog_Product *p; (p = catalog_list_next(from)) != NULL;) {
 *         CHASSIS_TRY(store(p, err));
 *     }
 *     return chassis_stream_reader_end(from, err);
 *
 * A reader blocks, so it is for workers and tools, one thread at a time. It holds about 128 KiB beside
 * the largest message, and the server waits while the loop is busy. A worker that has read for 10 ms no
 * longer counts among service.workers_max. A reader that chassis_current() has opened ends with that
 * call at the latest, unless it is `detached`. Any other must be ended before its client is freed. */
struct chassis_stream_reader;
/* Never NULL: chassis_stream_reader_end reports a failure to open. There is no deadline of its own
 * unless the options have one. Their `on_headers` is not used. */
struct chassis_stream_reader *chassis_stream_read(struct chassis_client *client,
                                                  const struct chassis_method *method,
                                                  const void *request,
                                                  const struct chassis_call_options *options);
/* Waits for the next message of `method`, which lives until the next call with this reader. NULL: the
 * stream is over, or has failed. A call whose reader has failed cannot succeed before
 * chassis_stream_reader_end has reported that. */
const void *chassis_stream_reader_next(struct chassis_stream_reader *reader,
                                       const struct chassis_method *method);
/* Memory that lives as long as the present message, such as for the result of a query. The answer arena
 * would grow with the stream. */
struct chassis_arena *chassis_stream_reader_arena(struct chassis_stream_reader *reader);
/* Frees the reader, and returns the stream's status. A stream that was not read to its end is
 * cancelled, which is no failure. */
int chassis_stream_reader_end(struct chassis_stream_reader *reader, struct chassis_error *err);

/* Streams of the three kinds, with callbacks. A server stream takes its request by send_last.
 * A worker reads a server stream with chassis_stream_read instead. */
struct chassis_stream_handlers {
    /* `message` is NULL for a stream opened by path. Runs one at a time, in order. */
    void (*message)(struct chassis_client_stream *stream, const void *message,
                    struct chassis_view encoded, void *data);
    /* A refused send may be tried again. May be NULL. */
    void (*writable)(struct chassis_client_stream *stream, void *data);
    /* The last callback; the stream is gone when it returns. */
    void (*closed)(struct chassis_client_stream *stream, const struct chassis_reply *status,
                   void *data);
};
/* options->timeout_ms 0 means no deadline for a stream. */
int chassis_stream_open(struct chassis_client *client, const struct chassis_method *method,
                        const struct chassis_call_options *options,
                        const struct chassis_stream_handlers *handlers, void *data,
                        struct chassis_client_stream **ret_stream, struct chassis_error *err);
int chassis_stream_open_path(struct chassis_client *client, const char *path,
                             const struct chassis_call_options *options,
                             const struct chassis_stream_handlers *handlers, void *data,
                             struct chassis_client_stream **ret_stream, struct chassis_error *err);
/* 0, CHASSIS_CANCELLED, or CHASSIS_RESOURCE_EXHAUSTED (queue full: wait for writable). */
int chassis_stream_send(struct chassis_client_stream *stream, const void *message);
int chassis_stream_send_bytes(struct chassis_client_stream *stream, struct chassis_view encoded);
void chassis_stream_half_close(struct chassis_client_stream *stream);
/* Sends and half-closes in one step, so that a callback may cancel as soon as an answer comes. It
 * ignores the queue's limit. `closed` tells of a failure. */
void chassis_stream_send_last(struct chassis_client_stream *stream, const void *message);
/* `closed` still follows. */
void chassis_stream_cancel(struct chassis_client_stream *stream);

#ifdef __cplusplus
}
#endif

#endif
