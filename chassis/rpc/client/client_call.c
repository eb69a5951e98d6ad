/* Unary calls: attempts, retries, the answer. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/fault.h"
#include "os/future.h"
#include "os/os.h"
#include "proto/check.h"
#include "proto/message.h"
#include "rpc/blocking.h"
#include "rpc/child.h"
#include "rpc/client/client_impl.h"
#include "rpc/transport.h"

struct unary {
    struct rpc_client_op op;
    struct rpc_tag send_tag, tag; /* the attempt's two batches */
    atomic_uint parts;            /* batches under way */
    grpc_call *call;
    struct chassis_task task;            /* the callback, on the caller's executor */
    const struct chassis_method *method; /* NULL: raw bytes */
    char *path;
    grpc_slice request;
    struct rpc_headers headers;
    uint64_t deadline_ns;
    unsigned attempts;
    bool idempotent, failed; /* failed: with `error`, before anything could be started */
    bool direct;             /* direct: the callback runs on the queue whatever the executor */
    bool timed, given_up;    /* the attempt has its own timeout; it expired */
    chassis_reply_cb done;
    void *data;
    struct chassis_arena arena;

    struct rpc_endpoint *endpoint, *avoid; /* avoid: only compared */
    struct rpc_received received;
    grpc_byte_buffer *response;
    struct rpc_bytes bytes;
    struct chassis_error error;
};

static void attempt(struct unary *u);

/* ---- the end ---- */

static void attempt_fini(struct unary *u)
{
    rpc_received_clear(&u->received);
    grpc_byte_buffer_destroy(u->response);
    u->response = NULL;
    rpc_channel_call_free(u->call);
    u->call = NULL;
}

static void unary_free(struct unary *u)
{
    struct chassis_client *client = u->op.client;
    rpc_bytes_fini(&u->bytes);
    attempt_fini(u);
    rpc_metadata_fini(u->headers.items, u->headers.n);
    grpc_slice_unref(u->request);
    chassis_arena_fini(&u->arena);
    free(u->path);
    rpc_client_leave(&u->op);
    free(u);
    rpc_client_unref(client);
}

static void call_back(struct unary *u)
{
    u->done(&u->received.reply, u->data);
    unary_free(u);
}

static void task_run(struct chassis_task *task)
{
    call_back(chassis_container_of(task, struct unary, task));
}

/* On the queue's thread. */
static void finish(struct unary *u, int code, const char *text)
{
    u->received.reply.code = code;
    u->received.reply.text = text;
    if (u->op.client->executor != NULL && !u->direct) {
        u->task.run = task_run;
        chassis_post(u->op.client->executor, &u->task);
    } else {
        call_back(u);
    }
}

/* Defers the failure: the callback must not run inside the function that starts the call. */
static void fail_later(struct unary *u)
{
    u->failed = true;
    rpc_timer_start(&u->op.timer, 0);
}

/* True if the timer was the attempt's own. Without budget for a retry the attempt goes on. */
static bool attempt_timed_out(struct unary *u)
{
    struct chassis_client *client = u->op.client;
    pthread_mutex_lock(&client->lock);
    bool due = u->timed && u->op.call != NULL && u->op.ending == GRPC_STATUS_OK;
    u->timed = false;
    if (due) {
        rpc_endpoint_silent(u->endpoint);
        rpc_timer_start(&u->op.timer, u->deadline_ns);
        u->given_up = rpc_client_op_may_reset(&u->op) &&
                      rpc_budget_take(&client->budget, chassis_os_monotonic_ns());
        if (u->given_up) {
            rpc_channel_cancel(u->call, GRPC_STATUS_UNAVAILABLE, "the server does not answer");
        }
    }
    pthread_mutex_unlock(&client->lock);
    return due;
}

/* The attempt timed out, a wait for a retry or the resolver ended, or a failure was deferred. */
static void on_timer(struct chassis_timer *timer)
{
    struct unary *u = chassis_container_of(timer, struct unary, op.timer);
    if (u->failed) {
        finish(u, u->error.code, u->error.text);
    } else if (!attempt_timed_out(u) && !rpc_client_op_due(&u->op)) {
        rpc_client_headers_renew(u->op.client, u->path, u->deadline_ns, &u->headers);
        attempt(u);
    }
}

/* ---- attempts ---- */

/* Starts the timer under the lock, so that a cancellation can expire it. */
static void attempt_after(struct unary *u, uint64_t delay_ns)
{
    struct chassis_client *client = u->op.client;
    pthread_mutex_lock(&client->lock);
    bool ending = u->op.ending != GRPC_STATUS_OK;
    rpc_timer_start(&u->op.timer, ending ? 0 : chassis_os_monotonic_ns() + delay_ns);
    pthread_mutex_unlock(&client->lock);
}

static void succeed(struct unary *u)
{
    rpc_bytes_init(&u->bytes, u->response);
    u->received.reply.encoded = u->bytes.view;
    if (u->response == NULL) { /* the code that gRPC specifies */
        finish(u, CHASSIS_UNIMPLEMENTED, "the server sent status OK without a message");
        return;
    }
    if (u->method != NULL && u->method->response != NULL) {
        ProtobufCMessage *message;
        int rc = chassis_message_decode(chassis_message_descriptor(u->method->response),
                                        u->bytes.view, rpc_client_decode_limits(u->op.client),
                                        &u->arena, &message, &u->error);
        if (rc != 0) {
            chassis_error_wrap(&u->error, "response of '%s'", u->path);
            finish(u, CHASSIS_INTERNAL, u->error.text);
            return;
        }
        u->received.reply.message = message;
    }
    finish(u, 0, "");
}

/* Whether, and after how long, to try again. */
static bool retry(struct unary *u, int code, bool never_run, uint64_t *ret_delay_ns)
{
    struct chassis_client *client = u->op.client;
    if (code != CHASSIS_UNAVAILABLE || (!never_run && !u->idempotent) ||
        u->attempts >= client->attempts_max) {
        return false;
    }
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&client->lock);
    bool go =
        u->op.ending == GRPC_STATUS_OK && (u->given_up || rpc_budget_take(&client->budget, now_ns));
    uint64_t delay_ns = rpc_retry_delay_ns(u->attempts + 1, chassis_prng_unit(&client->prng));
    if (CHASSIS_FAULT("rpc.client.retry.late")) {
        delay_ns = 3600 * CHASSIS_NS_PER_S;
    }
    bool other = client->n_endpoints > 1;
    pthread_mutex_unlock(&client->lock);
    if (other && u->attempts == 1) {
        delay_ns = 0; /* the first retry goes to another endpoint: nothing to wait for */
    }
    *ret_delay_ns = delay_ns;
    return go && (u->deadline_ns == UINT64_MAX || now_ns + delay_ns < u->deadline_ns);
}

/* GRPC_STATUS_OK unless it was cancelled here or its deadline has passed. */
static grpc_status_code ended_here(struct unary *u)
{
    pthread_mutex_lock(&u->op.client->lock);
    grpc_status_code ending = u->op.ending;
    pthread_mutex_unlock(&u->op.client->lock);
    return ending;
}

/* Both parts are complete. */
static void attempt_over(struct unary *u)
{
    grpc_status_code here = ended_here(u);
    rpc_client_op_over(&u->op, false);
    struct rpc_result result = rpc_received_result(&u->received, here != GRPC_STATUS_OK);
    int code = result.code;
    uint64_t delay_ns;
    u->avoid = u->endpoint;
    const char *address = chassis_arena_strdup(&u->arena, u->endpoint->address);
    u->received.reply.endpoint = address != NULL ? address : "";
    u->received.reply.not_run = result.never_run && !u->given_up;
    const char *advice = rpc_client_advice(u->op.client, u->endpoint, &result, &u->arena);
    rpc_client_report(u->op.client, u->endpoint, &result);
    u->endpoint = NULL;
    if (code == 0) {
        succeed(u);
        return;
    }
    if (retry(u, code, result.never_run, &delay_ns)) {
        attempt_fini(u);
        attempt_after(u, delay_ns);
        return;
    }
    /* In place of a retry. The cancellation may have come after `here` was read. */
    if (code == CHASSIS_UNAVAILABLE && ended_here(u) == GRPC_STATUS_CANCELLED) {
        finish(u, CHASSIS_CANCELLED, "the call was cancelled");
        return;
    }
    rpc_received_keep_status(&u->received);
    rpc_received_advise(&u->received, advice);
    finish(u, code,
           result.broken_off ? "the server broke the call off: it may be shutting down"
                             : u->received.reply.text);
}

static void on_sent(struct rpc_tag *tag, bool ok)
{
    struct unary *u = chassis_container_of(tag, struct unary, send_tag);
    u->received.unsent = !ok;
    rpc_client_op_sent(&u->op);
    if (atomic_fetch_sub(&u->parts, 1) == 1) {
        attempt_over(u);
    }
}

static void on_received(struct rpc_tag *tag, bool ok)
{
    struct unary *u = chassis_container_of(tag, struct unary, tag);
    if (atomic_fetch_sub(&u->parts, 1) == 1) {
        attempt_over(u);
    }
}

/* Two batches, so that we learn when the headers were sent. That is usually at once. */
static void attempt_batches(struct unary *u)
{
    bool ok;
    grpc_byte_buffer *message = grpc_raw_byte_buffer_create(&u->request, 1);
    const grpc_op send[] = {
        {.op = GRPC_OP_SEND_INITIAL_METADATA,
         .data.send_initial_metadata = {.count = u->headers.n, .metadata = u->headers.items}},
        {.op = GRPC_OP_SEND_MESSAGE, .data.send_message = {message}},
        {.op = GRPC_OP_SEND_CLOSE_FROM_CLIENT},
    };
    atomic_store(&u->parts, 2);
    rpc_tag_set(&u->send_tag, on_sent);
    if (rpc_channel_batch_now(u->call, send, 3, &u->send_tag, &ok)) {
        u->received.unsent = !ok;
        rpc_client_op_sent(&u->op);
        atomic_fetch_sub(&u->parts, 1);
    }
    const grpc_op receive[] = {
        {.op = GRPC_OP_RECV_INITIAL_METADATA, .data.recv_initial_metadata = {&u->received.initial}},
        {.op = GRPC_OP_RECV_MESSAGE, .data.recv_message = {&u->response}},
        rpc_received_status_op(&u->received),
    };
    grpc_call *call = u->call;
    rpc_tag_set(&u->tag, on_received); /* hands `u` over */
    rpc_channel_batch(call, receive, 3, &u->tag);
    grpc_byte_buffer_destroy(message);
}

/* Under the client's lock. */
static int attempt_check(struct unary *u)
{
    if (u->op.cancelled) {
        return chassis_error_set(&u->error, CHASSIS_CANCELLED, "the client was closed");
    }
    if (u->op.ending != GRPC_STATUS_OK) {
        return chassis_error_set(&u->error, CHASSIS_CANCELLED, "the call was cancelled");
    }
    if (u->op.client->resolved && u->deadline_ns <= chassis_os_monotonic_ns()) {
        return chassis_error_set(&u->error, CHASSIS_DEADLINE_EXCEEDED, "Deadline Exceeded");
    }
    return 0;
}

/* Under the client's lock. */
static uint64_t attempt_deadline(struct unary *u)
{
    const struct chassis_client *c = u->op.client;
    uint64_t ns = UINT64_MAX;
    if (c->attempt_ms != 0 && u->idempotent && c->n_endpoints > 1 &&
        u->attempts < c->attempts_max) {
        ns = chassis_os_monotonic_ns() + c->attempt_ms * CHASSIS_NS_PER_MS;
    }
    u->timed = ns < u->deadline_ns;
    u->given_up = false;
    return u->timed ? ns : u->deadline_ns;
}

/* Picks an endpoint and starts the attempt. A failure to start is reported through the queue. */
static void attempt(struct unary *u)
{
    struct chassis_client *client = u->op.client;
    pthread_mutex_lock(&client->lock);
    int rc = attempt_check(u);
    rc = rc != 0 ? rc : rpc_client_pick(client, u->avoid, &u->endpoint, &u->error);
    if (rc == 0) {
        u->attempts++;
        u->call = rpc_client_op_call(&u->op, u->endpoint->channel, u->path, attempt_deadline(u));
    }
    bool wait = rc == CHASSIS_BUSY;
    if (wait) {
        rc = rpc_client_wait_resolved(client, &u->op, u->deadline_ns, &u->error);
    }
    pthread_mutex_unlock(&client->lock);
    if (rc != 0) {
        fail_later(u);
    } else if (!wait) {
        attempt_batches(u);
    }
}

/* The request is `message`, or `encoded` if that is NULL. */
static void unary_start(struct chassis_client *client, const struct chassis_method *method,
                        const char *path, const void *message, struct chassis_view encoded,
                        const struct chassis_call_options *options, bool direct,
                        chassis_reply_cb done, void *data)
{
    struct unary *u = chassis_base_zalloc(sizeof *u);
    u->method = method;
    u->path = chassis_base_strdup(path);
    u->direct = direct;
    u->done = done;
    u->data = data;
    u->deadline_ns = rpc_client_deadline(client, options, false);
    u->idempotent = (options != NULL && options->idempotent) ||
                    (method != NULL && method->idempotency != CHASSIS_IDEMPOTENCY_UNKNOWN) ||
                    rpc_has_header(options, "draft-request-id");
    rpc_received_init(&u->received, &u->arena);
    u->bytes.slice = grpc_empty_slice();
    chassis_arena_init(&u->arena, NULL, 0, 64UL << 20);
    bool open = rpc_client_enter(client, &u->op, on_timer);
    if (options != NULL && options->ret_id != NULL) {
        *options->ret_id = u->op.id;
    }
    int rc = rpc_client_headers(client, path, options, u->deadline_ns, &u->arena, &u->headers,
                                &u->error);
    if (rc == 0 && message != NULL && chassis_message_check(message, &u->error) != 0) {
        u->error.code = CHASSIS_INVALID_ARGUMENT; /* as the server would answer */
        rc = chassis_error_wrap(&u->error, "request of '%s'", path);
    }
    u->request = rc == 0 ? rpc_slice_of(message, encoded) : grpc_empty_slice();
    if (!open) {
        rc = chassis_error_set(&u->error, CHASSIS_CANCELLED, "the client is closed");
    }
    if (rc != 0) {
        fail_later(u);
        return;
    }
    attempt(u);
}

void chassis_client_call(struct chassis_client *client, const struct chassis_method *method,
                         const void *request, const struct chassis_call_options *options,
                         chassis_reply_cb done, void *data)
{
    unary_start(client, method, method->path, request, chassis_view(NULL, 0), options, false, done,
                data);
}

void chassis_client_call_bytes(struct chassis_client *client, const char *path,
                               struct chassis_view request,
                               const struct chassis_call_options *options, chassis_reply_cb done,
                               void *data)
{
    unary_start(client, NULL, path, NULL, request, options, false, done, data);
}

/* Who takes larger responses than the default also takes more fields and levels. */
const struct chassis_decode_limits *rpc_client_decode_limits(const struct chassis_client *client)
{
    static const struct chassis_decode_limits wide = {.depth_max = 128, .fields_max = 2000000};
    return client->response_bytes_max > 4UL << 20 ? &wide : NULL;
}

/* ---- blocking ---- */

struct waiter {
    struct chassis_future *ended;
    const struct chassis_method *method;
    const struct chassis_decode_limits *limits;
    struct chassis_arena *arena;
    void *response;
    int code;
    struct chassis_error *err;
    struct chassis_call *parent;
};

/* The waiting thread's arena is used here: it does nothing else meanwhile. */
static void sync_done(const struct chassis_reply *reply, void *data)
{
    struct waiter *w = data;
    int code = reply->code;
    if (code != 0) {
        rpc_call_child_failed(w->parent, code, reply->details);
        chassis_error_set(w->err, code, "%s",
                          reply->text[0] != '\0' ? reply->text : chassis_status_text(code));
    } else {
        ProtobufCMessage *message = NULL;
        code = chassis_message_decode(chassis_message_descriptor(w->method->response),
                                      reply->encoded, w->limits, w->arena, &message, w->err);
        w->response = message;
    }
    w->code = code;
    chassis_future_done(w->ended);
}

void rpc_client_set_resolving_loop(struct chassis_client *client, struct chassis_executor *loop)
{
    client->resolving_loop = loop;
}

/* The queue brings every answer. The loop finds the endpoints of a name. */
static bool would_wait_for_itself(struct chassis_client *client)
{
    pthread_mutex_lock(&client->lock);
    struct chassis_executor *loop = client->resolved ? NULL : client->resolving_loop;
    pthread_mutex_unlock(&client->lock);
    return rpc_client_on_queue() || (loop != NULL && chassis_is_current(loop));
}

int chassis_client_call_sync(struct chassis_client *client, const struct chassis_method *method,
                             const void *request, const struct chassis_call_options *options,
                             struct chassis_arena *arena, void **ret_response,
                             struct chassis_error *err)
{
    struct waiter w = {
        .method = method, .limits = rpc_client_decode_limits(client), .arena = arena, .err = err};
    struct chassis_call_options o = options != NULL ? *options : (struct chassis_call_options){0};
    if (would_wait_for_itself(client)) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "call of '%s' " RPC_CANNOT_BLOCK,
                                 method->path);
    }
    w.parent = (struct chassis_call *)(uintptr_t)o.parent;
    w.ended = chassis_future_new();
    /* The raw form: the answer is decoded once, into the caller's arena. */
    o.idempotent = o.idempotent || method->idempotency != CHASSIS_IDEMPOTENCY_UNKNOWN;
    unary_start(client, NULL, method->path, request, chassis_view(NULL, 0), &o, true, sync_done,
                &w);
    chassis_future_wait(w.ended);
    if (w.code == 0 && ret_response != NULL) {
        *ret_response = w.response;
    }
    return w.code;
}
