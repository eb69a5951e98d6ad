/* A call being served: the same object whether it came by gRPC, JSON or Connect.
 *
 *     static int speak(struct chassis_call *call, const echo_SpeakRequest *req,
 *                      echo_SpeakResponse *res, struct chassis_error *err)
 *     {
 *         res->output = chassis_arena_printf(chassis_call_answer_arena(call), "%s!", req->input);
 *         return 0;
 *     }
 *
 * Such a function ends its call by returning. Only a handler that answers later ends the call itself,
 * by reply, finish or fail. See docs/guide/handlers.md.
 *
 * Invariants:
 *  - A call is ended exactly once, now or later: reply, finish or fail. A second end from its running
 *    handler is logged and ignored, and fails a test. From anywhere else it ends the process.
 *  - Until then the call and its memory live, even when the client is gone. Afterwards they live only
 *    for a handler that is still running, and for whoever has a reference.
 *  - The request of a unary call or server stream lives until the call ends. A message of a stream from
 *    the client lives until its handler returns.
 *  - Messages of one call are handled one at a time and in order.
 *  - What is sent is encoded or copied before the function returns.
 *
 * Threads: the option `runs_on` of the method decides (<chassis/service.h>).
 *
 * CHASSIS_ON_WORKER and CHASSIS_ON_QUEUE
 *  - on_cancel and on_writable run on the thread that received the call. They must not block.
 *  - So does on_drain with HTTP/2. With HTTP/1.1 it runs on the loop.
 *  - Any thread may use and end the call, but only one at a time. chassis_call_cancelled and
 *    chassis_call_send are always safe.
 *
 * CHASSIS_ON_LOOP
 *  - Handlers and all callbacks run on the loop, one at a time.
 *  - Only the loop ends the call. Other threads may send, and ask for the end with chassis_call_abort.
 *  - Once its handler has run, the chassis never ends a unary call. It can be passed to work that
 *    completes later.
 *  - The chassis ends a stream when it is cancelled, when a message is rejected, and at a drain.
 *    Messages that were read before are handled first. Release what the stream uses in on_end.
 *  - chassis_call_hold puts that off while work for the stream is pending.
 */
#ifndef CHASSIS_CALL_H
#define CHASSIS_CALL_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/arena.h>
#include <chassis/error.h>
#include <chassis/executor.h>
#include <chassis/log.h>
#include <chassis/service.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_call;

/* A header or trailer. */
struct chassis_pair {
    const char *key;
    struct chassis_view value;
};

/* The caller. Strings are empty, never NULL. */
struct chassis_peer {
    const char *address; /* "ipv4:127.0.0.1:50312" */
    const char *name;    /* from the client certificate (SAN, else CN); empty without mTLS */
    bool loopback;       /* the request was made on this machine and came by no proxy */
    bool encrypted;
    enum chassis_access access; /* the highest class the caller has proved */
    const char *process;        /* pid of the signed token, empty without one */
    const char *actor;          /* what audit records show: name, process or address */
};

/* In overload, low calls are refused first and high ones last. The header is `draft-priority`. */
enum chassis_priority {
    CHASSIS_PRIORITY_NORMAL,
    CHASSIS_PRIORITY_LOW,
    CHASSIS_PRIORITY_HIGH, /* not for callers of class public */
};

/* The call that this thread handles, or NULL. An event handler, a schedule's run, background work, a
 * job and a runner's `prepare` and `ready` have one, too. The chassis ends those. They have no
 * request and no metadata, and their peer is empty. */
struct chassis_call *chassis_current(void);

/* The description of the method that was called. */
const struct chassis_method *chassis_call_method(const struct chassis_call *call);
/* The `data` the service was registered with. */
void *chassis_call_data(const struct chassis_call *call);
/* The request, or the message being handled. NULL for methods with `encoded`. */
const void *chassis_call_request(const struct chassis_call *call);
/* What the handler keeps for this call. With the option `state_bytes` it is there from the start. */
void chassis_call_set_state(struct chassis_call *call, void *state);
void *chassis_call_state(const struct chassis_call *call);
/* Memory that lives as long as the call, bounded by the server's per-call limit. Only for the
 * thread that is handling the call. Most code wants chassis_call_answer_arena. */
struct chassis_arena *chassis_call_arena(struct chassis_call *call);
/* Memory to build the answer in. It has no limit, so allocations never fail: the handler bounds the
 * size of its answer. It is freed when the call ends. */
struct chassis_arena *chassis_call_answer_arena(struct chassis_call *call);
/* The cheapest executor to answer from: the event loop that reads the call's connection. Its tasks
 * must not block. Callbacks and CHASSIS_ON_QUEUE handlers run there too, so state that only they
 * use needs no lock. It supports post and defer. A deferred task runs after the messages already
 * received. NULL: any thread will do. */
struct chassis_executor *chassis_call_executor(const struct chassis_call *call);
/* For methods with `encoded`: the protobuf bytes of the request or current message, also if it came
 * as JSON. In a unary call or server stream they live until the call ends. In a stream from the
 * client they live until the message handler returns. */
struct chassis_view chassis_call_encoded(const struct chassis_call *call);
/* Carries method, trace and span id in every record. */
struct chassis_logger *chassis_call_logger(struct chassis_call *call);
const struct chassis_peer *chassis_call_peer(const struct chassis_call *call);
/* A claim of the caller's access token, such as "sub" or "address.country". One that is no text
 * comes as JSON. NULL if it is absent, or if neither a valid token of service.identity.issuer nor the
 * authenticator has named the caller. */
const char *chassis_call_claim(struct chassis_call *call, const char *name);
/* What the method option `scope` checks at the start of a call. For HTTP routes, and for streams that
 * may outlast their token. CHASSIS_UNAUTHENTICATED, CHASSIS_PERMISSION_DENIED, CHASSIS_UNAVAILABLE. */
int chassis_call_check_scope(struct chassis_call *call, const char *scope,
                             struct chassis_error *err);
/* Nanoseconds until the deadline; 0 when it has passed, UINT64_MAX when there is none. */
uint64_t chassis_call_time_left_ns(const struct chassis_call *call);
enum chassis_priority chassis_call_priority(const struct chassis_call *call);
/* Reports that the call has waited in a queue of the service, as for a connection of a pool. That time
 * counts as waiting, not as work: when it grows too long, further calls are refused. Any thread, before
 * the call ends. NULL is fine. */
void chassis_call_waited(struct chassis_call *call, uint64_t waited_ns);
/* A request header by its lower-case name, NULL if absent. */
const char *chassis_call_metadata(const struct chassis_call *call, const char *key);
/* All request headers in order, including repeated ones. "-bin" values are raw bytes. */
const struct chassis_pair *chassis_call_all_metadata(struct chassis_call *call, size_t *ret_n);
/* 32 hexadecimal digits (W3C trace context), never empty. */
const char *chassis_call_trace_id(const struct chassis_call *call);
/* The full traceparent header for a call made on behalf of this one. */
const char *chassis_call_traceparent(const struct chassis_call *call);

/* The client cancelled, is gone, or the deadline passed. The handler still has to end the call.
 * Without on_cancel the chassis ends two kinds itself: a stream on the loop, and a stream that waits
 * for the client's next message. */
bool chassis_call_cancelled(const struct chassis_call *call);
/* `cb` runs once when that happens, never after the end. If it has happened, `cb` runs at once; on the
 * loop, after the caller has returned. */
void chassis_call_on_cancel(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                            void *data);
/* `cb` runs once when the service drains, also if that has begun. It should end the call soon.
 * CHASSIS_SHUTTING_DOWN then makes the client of a stream go on at another node. Without `cb` a stream
 * on the loop is ended with that status, and any other call has the grace time. */
void chassis_call_on_drain(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                           void *data);

/* `cb` runs once, inside the function that ends the call, also when the chassis ends it. It must not
 * block. The call's state and arena are still there. `prepare` may set it to free what it made. */
void chassis_call_on_end(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                         void *data);
/* A reference keeps the call and its arena valid after the call has ended. */
void chassis_call_ref(struct chassis_call *call);
void chassis_call_unref(struct chassis_call *call);
bool chassis_call_ended(const struct chassis_call *call);
/* As chassis_call_fail_error, but does nothing if the call has ended. Use it to end a stream from
 * outside its handler. The caller needs a reference, or a lock that on_end takes. */
void chassis_call_abort(struct chassis_call *call, const struct chassis_error *err);

/* Response headers (before the first message) and trailers. Keys are sent in lower case; "-bin" takes
 * bytes. A content-type counts only for a unary success by REST, or that of an HTTP route.
 * One that cannot be sent, as with a line break, turns a success into CHASSIS_INTERNAL.
 * docs/reference/http.md has the rules for each protocol. */
void chassis_call_set_header(struct chassis_call *call, const char *key, struct chassis_view value);
void chassis_call_set_trailer(struct chassis_call *call, const char *key,
                              struct chassis_view value);
/* Streams: the headers leave now, not with the first message. */
void chassis_call_send_headers(struct chassis_call *call);
/* Before the first message: gRPC clients that can read it get the answers compressed. */
void chassis_call_compress(struct chassis_call *call);
/* Attach a message (protobuf-c struct) as google.protobuf.Any to a later fail: status details. */
void chassis_call_add_detail(struct chassis_call *call, const void *message);
/* The same with an Any that exists, such as one of another service's error. */
void chassis_call_add_detail_any(struct chassis_call *call, const char *type_url,
                                 struct chassis_view value);

void chassis_call_pass_on_(struct chassis_call *call, int status);
/* Returns `status`. Unless that is 0, a failure of `call` also gets the details of the outgoing call
 * that has failed last with this status:
 *     CHASSIS_TRY(chassis_call_pass_on(call, billing_charge_sync(billing, charge, NULL, NULL, NULL, err)));
 * Details can show more than a text does, so a function passes them on only in this way. */
static inline int chassis_call_pass_on(struct chassis_call *call, int status)
{
    if (status != 0) {
        chassis_call_pass_on_(call, status);
    }
    return status;
}

/* Unary and client stream: send the one answer and end the call. Generated code wraps this.
 * A function of `struct …_functions` returns 0 instead. */
void chassis_call_reply(struct chassis_call *call, const void *message);
/* The same with the message already encoded. */
void chassis_call_reply_bytes(struct chassis_call *call, struct chassis_view encoded);

/* Server and bidi streams: send one message. Returns 0, CHASSIS_CANCELLED (the call is over for the
 * client) or CHASSIS_RESOURCE_EXHAUSTED (the send queue, 1 MiB by default, is full; nothing was
 * queued). An empty queue accepts a message of any size.
 * On a worker this waits for room, until the deadline or until the client has read nothing for
 * service.limits.send_timeout. It never waits on other threads or if on_writable is set: retry from
 * on_writable then. */
int chassis_call_send(struct chassis_call *call, const void *message);
int chassis_call_send_bytes(struct chassis_call *call, struct chassis_view encoded);
/* These do nothing, and remain for programs that call them. All that is sent in one iteration of
 * chassis_call_executor() is written together anyway. */
void chassis_call_cork(struct chassis_call *call);
void chassis_call_uncork(struct chassis_call *call);
/* Bytes waiting to be written to this client. */
size_t chassis_call_queued_bytes(const struct chassis_call *call);
/* `cb` each time the queue falls below half after a send was refused. */
void chassis_call_on_writable(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                              void *data);
/* Streams: end with OK after everything queued was sent. A function returns 0 instead. */
void chassis_call_finish(struct chassis_call *call);
/* End with a status. Text is for people: what, where, what to do. Queued messages are still sent.
 * A function returns chassis_error_set instead. */
void chassis_call_fail(struct chassis_call *call, int code, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
void chassis_call_fail_error(struct chassis_call *call, const struct chassis_error *err);
/* The same for the failure of another service or a database. It passes on the details of the call
 * that failed last, if that had the status of `err`. The failure counts as relayed: callers neither
 * retry it nor avoid this instance. The two functions above do that only if a call or query made for
 * `call` has failed with their status. A function uses chassis_call_pass_on instead. */
void chassis_call_fail_from(struct chassis_call *call, const struct chassis_error *err);
/* Replies with `message` if `code` is 0, and fails with `err` otherwise. For a stream from the server
 * `message` is NULL, and 0 finishes the stream. */
void chassis_call_end(struct chassis_call *call, int code, const void *message,
                      const struct chassis_error *err);

/* Streams: no further message is handled between hold and resume. Call hold inside a handler.
 * On the loop the present message also stays valid, and the chassis does not end the stream.
 * Callbacks still run. A stream that is held may be ended without a resume. */
void chassis_call_hold(struct chassis_call *call);
void chassis_call_resume(struct chassis_call *call);

#ifdef __cplusplus
}
#endif

#endif
