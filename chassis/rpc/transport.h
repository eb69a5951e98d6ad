/* How a transport (those in http/, or the test kit) serves a call.
 *
 * The call object knows handlers, decoding, interceptors, limits and life; a transport knows
 * frames. A transport finds the method by path, makes a call, starts it, delivers what the client
 * sends and writes what the operations below are given:
 *
 *     m = chassis_server_find(server, path)          NULL: answer UNIMPLEMENTED yourself
 *     call = chassis_call_new(server, m, &ops, own, deadline_ns)
 *     chassis_call_start(call)                       interceptors; may end the call at once
 *     chassis_call_deliver(call, bytes) or chassis_call_deliver_message(call, decoded)
 *     chassis_call_deliver_end(call)                 the client sent its last message
 *     …  ops->send, ops->end come from the handler's thread, at any time after start
 *     chassis_call_release(call)                     after ops->end was called and all is written
 *
 * Invariants:
 *  - `end` is called exactly once; `send` never after it; `read` only when no message is being
 *    handled: deliver at most one message (or the end) for each `read`;
 *  - `read` is not called for unary and server-stream methods: deliver their one message after
 * start;
 *  - deliver functions do nothing once the call has ended; cancel and writable as well;
 *  - the call lives until the transport has released it and no handler step is running; then `freed`
 *    runs: the transport's own state must live until then;
 *  - a method whose request type is NULL takes raw bytes: its handler is given a chassis_view; one
 *    with the option `encoded` is given NULL and finds the bytes with chassis_call_encoded.
 * Threads: deliver, deliver_end, cancel, writable and release from the transport's threads, not two
 * of them for one call at the same time. Operations come from any thread, but never two of them for
 * one call at the same time, except `send`, `queued` and `drop`, which may come beside others.
 * Ownership: what is delivered as bytes is copied, decoded or done with before the function returns;
 * a decoded message must live in chassis_call_arena() or until the call is released.
 */
#ifndef CHASSIS_RPC_TRANSPORT_H
#define CHASSIS_RPC_TRANSPORT_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/call.h>

#include "base/dead_stack.h"

/* Trailer of a call that was refused before anything ran: it may be sent again, idempotent or not. */
#define CHASSIS_NOT_RUN_TRAILER "draft-not-run"
/* With this value it says only that the server is shutting down: the stream may have run. */
#define CHASSIS_TRAILER_LEAVING "leaving"

/* gRPC's clients make up CANCELLED and UNAVAILABLE themselves too, without metadata. A handler's
 * status of these two codes gets this trailer if it has no other. See rpc_received_result. */
#define CHASSIS_OWN_STATUS_TRAILER "draft-own-status"

/* The timeout of the route by which a proxy sent the call, in milliseconds. The name is Envoy's. It
 * shortens the deadline of a unary call. A stream may go on once its answer has begun. */
#define CHASSIS_ROUTE_TIMEOUT_HEADER "x-envoy-expected-rq-timeout-ms"

/* Tells a proxy that the method streams. See services/fuse/haproxy/pools.h. */
#define CHASSIS_STREAM_HEADER "draft-stream"

struct chassis_server;
struct chassis_server_options;
struct chassis_server_method; /* a method as registered; see rpc/server.h */

/* What the connection proves. Strings must live as long as the call (use its arena). */
struct chassis_transport_peer {
    const char *address; /* "ipv4:127.0.0.1:50312" */
    const char *name;    /* verified client certificate: SAN, else CN; NULL or "" without */
    bool encrypted;
    bool is_stranger; /* being on this machine gives its user no rights */
};

/* Whether a request comes from this machine and through no proxy. Used for access and origin
 * checks. `address` is as above. `has_header` looks up a request header by its lower-case name. */
bool chassis_request_is_local(const char *address,
                              bool (*has_header)(const void *request, const char *name),
                              const void *request);
/* Whether a request has one of the headers that proxies add. */
bool rpc_request_is_proxied(bool (*has_header)(const void *request, const char *name),
                            const void *request);

struct chassis_status_detail {
    const char *type_url; /* "type.googleapis.com/…" */
    struct chassis_view value;
};

/* How a call ends. Lives until release. */
struct chassis_outcome {
    int code;         /* 0 or a chassis status; chassis_status_to_grpc() for the wire */
    const char *text; /* "" on success */
    /* The one answer of a unary or client-stream method: `message` is a protobuf-c struct that is
     * valid during `end` only; if it is NULL, `encoded` is (also borrowed). */
    bool has_answer;
    const void *message;
    struct dead_stack dead; /* where `message` must not point */
    struct chassis_view encoded;
    const struct chassis_pair *trailers;
    size_t n_trailers;
    const struct chassis_status_detail *details;
    size_t n_details;
    struct chassis_view status_bin; /* google.rpc.Status, encoded; empty without details */
};

/* The HTTP request of a call, for its span. */
struct chassis_transport_http {
    const char *method, *route;
    unsigned status;
};

struct chassis_transport_ops {
    const char *name; /* "grpc", "json", "connect" */
    /* A request header by its lower-case name; false if absent. Valid until `freed`. */
    bool (*header)(struct chassis_call *call, const char *key, struct chassis_view *ret_value);
    /* The request header at index `at`; false past the last. */
    bool (*header_at)(const struct chassis_call *call, size_t at, struct chassis_view *ret_key,
                      struct chassis_view *ret_value);
    void (*peer)(struct chassis_call *call, struct chassis_transport_peer *ret_peer);
    /* Client and bidi streams: deliver the next message or the end. */
    void (*read)(struct chassis_call *call);
    bool read_after_open; /* no reading ahead of the handler `open`, which may refuse the input */
    bool encode_checks;   /* `encode` does the work of chassis_message_check too */
    bool short_messages;  /* the handler of a stream's message may count as short, as a unary one */
    /* One message of a stream; `message` (protobuf-c) or, if NULL, `encoded`. Results as those of
     * chassis_call_send. Response headers are in chassis_call_headers() at the first. */
    int (*send)(struct chassis_call *call, const void *message, struct chassis_view encoded);
    size_t (*queued)(const struct chassis_call *call); /* bytes waiting */
    void (*send_headers)(struct chassis_call *call);   /* of a stream, now */
    /* Just before `end`, if the outcome has an answer: encodes it for `end`. Optional. */
    int (*encode)(struct chassis_call *call, const struct chassis_outcome *outcome,
                  struct chassis_error *err);
    void (*end)(struct chassis_call *call, const struct chassis_outcome *outcome);
    /* Returns the cheapest executor for the call's work, or NULL for any. Optional. */
    struct chassis_executor *(*executor)(const struct chassis_call *call);
    /* Whether a method that may stream still owes the head of its answer, as a unary one. Optional. */
    bool (*is_unary)(const struct chassis_call *call);
    /* Discards the queued data and sends nothing more. Any thread. */
    void (*drop)(struct chassis_call *call);
    /* The method's timeout_ms has passed: tells the client, and cancels the call. On the loop.
     * NULL: the transport minds the deadline that it gives to chassis_call_new by itself. */
    void (*expire)(struct chassis_call *call);
    /* The call object is gone (after release): free what is the transport's own. May be NULL. */
    void (*freed)(void *transport);
    /* Just before `end` with `code`, if the call has a span. NULL for gRPC. */
    void (*describe)(struct chassis_call *call, int code, struct chassis_transport_http *ret_http);
};

/* NULL if nothing is registered for "/package.Service/Method". */
const struct chassis_server_method *chassis_server_find(const struct chassis_server *server,
                                                        struct chassis_view path);

/* `deadline_ns`: on the clock of chassis_os_monotonic_ns(); UINT64_MAX = none. */
struct chassis_call *chassis_call_new(struct chassis_server *server,
                                      const struct chassis_server_method *method,
                                      const struct chassis_transport_ops *ops, void *transport,
                                      uint64_t deadline_ns);
/* The `transport` of chassis_call_new: ops find their own state with it. */
void *chassis_call_transport(const struct chassis_call *call);
/* Run the interceptors (trace, limits, deadline, authentication, access), then `open` of streams.
 */
void chassis_call_start(struct chassis_call *call);
void chassis_call_deliver(struct chassis_call *call, struct chassis_view encoded);
/* The same with a message that is decoded already (JSON); NULL = what was sent is not a message:
 * the transport ends such a call with chassis_call_reject. */
void chassis_call_deliver_message(struct chassis_call *call, const void *message, size_t bytes);
void chassis_call_deliver_end(struct chassis_call *call);
/* The request is unusable (bad JSON, too large): ends the call if it has not ended. */
void chassis_call_reject(struct chassis_call *call, const struct chassis_error *err);
/* The client cancelled or is gone, or the deadline passed. The handler still ends the call. */
void chassis_call_cancel(struct chassis_call *call);
/* The queue fell below half after a send was refused. */
void chassis_call_writable(struct chassis_call *call);
/* Nothing of the transport touches the call any more. */
void chassis_call_release(struct chassis_call *call);

/* Before the start: the size of the request's headers as HTTP/2 counts it, for the server's limit. */
void chassis_call_set_metadata_bytes(struct chassis_call *call, size_t bytes);
/* Whether the client is known to understand CHASSIS_NOT_RUN_TRAILER, with no proxy in between. */
bool chassis_call_is_from_chassis(struct chassis_call *call);
/* Whether the handler has asked for compressed answers. */
bool chassis_call_compresses(const struct chassis_call *call);
/* Whether a gRPC answer names its trace. `outcome` is NULL while the call has not ended. */
bool chassis_call_names_trace(const struct chassis_call *call,
                              const struct chassis_outcome *outcome, char ret_id[33]);
/* Response headers set so far. */
const struct chassis_pair *chassis_call_headers(const struct chassis_call *call, size_t *ret_n);
/* Send queue limit in bytes; lower while memory for calls is short. */
size_t chassis_call_queue_max(const struct chassis_call *call);
/* Counts a message of the answer. Not from two threads at once. */
void chassis_call_count_out(struct chassis_call *call, size_t bytes);
/* Reports the bytes that wait to be sent. Call it after every change. */
void chassis_call_unsent(struct chassis_call *call, size_t bytes);
/* The client has read from an answer whose memory is freed only as a whole. */
void chassis_call_progress(struct chassis_call *call);
/* What the unary calls of one connection share: their answers take turns. It begins zeroed. */
struct chassis_reader_state {
    _Atomic size_t unsent;
    _Atomic uint64_t moved_ns;
};
/* Before the start. `reader` is borrowed until `freed`. */
void chassis_call_set_reader(struct chassis_call *call, struct chassis_reader_state *reader);
/* Reserves memory for a request that is still being received, from the limit that all calls and
 * transports share. False: it does not fit, and nothing was reserved. */
bool chassis_server_reserve(struct chassis_server *server, size_t bytes);
void chassis_server_unreserve(struct chassis_server *server, size_t bytes);

/* A transport with lasting connections, which the server's drain has to close. */
struct chassis_server_front {
    struct chassis_server_front *next;
    /* Cancels the calls that are left and closes all connections, within `wait_ms`. */
    void (*close)(struct chassis_server_front *front, uint64_t wait_ms);
    bool exposed; /* it listens beyond loopback */
};
/* On the thread that starts and drains the server. The front is borrowed until it is removed. */
void chassis_server_add_front(struct chassis_server *server, struct chassis_server_front *front);
void chassis_server_remove_front(struct chassis_server *server, struct chassis_server_front *front);
/* The server's options, with their defaults. */
const struct chassis_server_options *chassis_server_limits(const struct chassis_server *server);

#endif
