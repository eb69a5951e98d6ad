#include "testing/kit/exchange.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/array.h"
#include "base/view.h"
#include "os/future.h"
#include "proto/message.h"
#include "rpc/client/channel.h"
#include "testing/kit/threads.h"

#define LOST "the test has lost the answer"

static struct {
    struct chassis_list all;
    struct chassis_executor *queue;
    uint64_t latency_max_ns;
} exchanges;

uint64_t exchanges_latency_ns(void)
{
    return chassis_prng_below(threads_prng(), exchanges.latency_max_ns + 1);
}

static void add_message(struct exchange_messages *list, struct chassis_view kept)
{
    list->items = array_grow(list->items, &list->cap, list->n + 1, sizeof *list->items);
    list->items[list->n++] = kept;
}

void exchange_add_pair(struct exchange *ex, struct exchange_pairs *pairs, struct chassis_view key,
                       struct chassis_view value)
{
    pairs->items = array_grow(pairs->items, &pairs->cap, pairs->n + 1, sizeof *pairs->items);
    pairs->items[pairs->n++] = (struct chassis_pair){chassis_arena_text(&ex->arena, key),
                                                     chassis_arena_copy(&ex->arena, value)};
}

static void add_pairs(struct exchange *ex, struct exchange_pairs *to,
                      const struct chassis_pair *pairs, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        exchange_add_pair(ex, to, chassis_view_str(pairs[i].key), pairs[i].value);
    }
}

static void tell_caller(struct exchange *ex)
{
    threads_wake(ex);
    if (ex->changed != NULL) {
        ex->changed(ex);
    }
}

static void end_for_caller(struct exchange *ex, int code, const char *text)
{
    if (!ex->ended) {
        ex->ended = true;
        ex->code = code;
        ex->text = chassis_arena_strdup(&ex->arena, text);
    }
}

void exchange_look(struct exchange *ex)
{
    if (!ex->posted && ex->state != EXCHANGE_OVER) {
        ex->posted = true;
        chassis_post(exchanges.queue, &ex->task);
    }
}

/* ---- the transport ---- */

static bool op_header_at(const struct chassis_call *call, size_t at, struct chassis_view *ret_key,
                         struct chassis_view *ret_value)
{
    const struct exchange *ex = chassis_call_transport(call);
    if (at >= ex->headers.n) {
        return false;
    }
    *ret_key = chassis_view_str(ex->headers.items[at].key);
    *ret_value = ex->headers.items[at].value;
    return true;
}

static bool op_header(struct chassis_call *call, const char *key, struct chassis_view *ret_value)
{
    const struct exchange *ex = chassis_call_transport(call);
    for (size_t i = 0; i < ex->headers.n; i++) {
        if (strcmp(ex->headers.items[i].key, key) == 0) {
            *ret_value = ex->headers.items[i].value;
            return true;
        }
    }
    return false;
}

/* An address for documentation (RFC 5737): a local caller would be an operator. */
static void op_peer(struct chassis_call *call, struct chassis_transport_peer *ret_peer)
{
    const struct exchange *ex = chassis_call_transport(call);
    *ret_peer = (struct chassis_transport_peer){.address = "ipv4:192.0.2.1:1",
                                                .name = ex->certificate,
                                                .encrypted = ex->certificate != NULL};
}

static void op_read(struct chassis_call *call)
{
    struct exchange *ex = chassis_call_transport(call);
    ex->served.reads = true;
    exchange_look(ex);
}

static void take_headers(struct exchange *ex)
{
    if (!ex->has_headers && !ex->ended && !ex->loses_answer) {
        size_t n;
        const struct chassis_pair *pairs = chassis_call_headers(ex->served.call, &n);
        add_pairs(ex, &ex->answer_headers, pairs, n);
        ex->has_headers = true;
    }
}

static void op_send_headers(struct chassis_call *call)
{
    struct exchange *ex = chassis_call_transport(call);
    take_headers(ex);
    tell_caller(ex);
}

static struct chassis_view keep(struct exchange *ex, const void *message,
                                struct chassis_view encoded)
{
    struct chassis_buf bytes = {0};
    if (message == NULL) {
        return chassis_arena_copy(&ex->arena, encoded);
    }
    chassis_message_encode(message, &bytes);
    return chassis_arena_take(&ex->arena, &bytes);
}

static int op_send(struct chassis_call *call, const void *message, struct chassis_view encoded)
{
    struct exchange *ex = chassis_call_transport(call);
    size_t len = message != NULL ? chassis_message_size(message) : encoded.len;
    size_t unread = ex->served.unread_bytes;
    if (ex->ended) {
        return CHASSIS_CANCELLED;
    }
    if (unread != 0 && unread + len > chassis_call_queue_max(call)) {
        ex->served.wants_room = true;
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    take_headers(ex);
    if (!ex->loses_answer) {
        add_message(&ex->answers, keep(ex, message, encoded));
        ex->served.unread_bytes += len;
    }
    chassis_call_count_out(call, len);
    tell_caller(ex);
    return 0;
}

static size_t op_queued(const struct chassis_call *call)
{
    const struct exchange *ex = chassis_call_transport(call);
    return ex->served.unread_bytes;
}

static void op_end(struct chassis_call *call, const struct chassis_outcome *outcome)
{
    struct exchange *ex = chassis_call_transport(call);
    if (outcome->has_answer) {
        ex->served.answer = keep(ex, outcome->message, outcome->encoded);
    }
    ex->served.outcome = outcome;
    ex->state = EXCHANGE_RETURNING;
    ex->due_ns = threads_now_ns() + exchanges_latency_ns();
    exchange_look(ex);
}

static struct chassis_executor *op_executor(const struct chassis_call *call)
{
    return exchanges.queue;
}

static void op_drop(struct chassis_call *call)
{
    exchange_cancel(chassis_call_transport(call), CHASSIS_RESOURCE_EXHAUSTED,
                    "the client does not read, and memory for calls is full");
}

static void op_expire(struct chassis_call *call)
{
    struct exchange *ex = chassis_call_transport(call);
    end_for_caller(ex, CHASSIS_DEADLINE_EXCEEDED, "Deadline Exceeded");
    exchange_look(ex);
}

static const struct chassis_transport_ops ops = {
    .name = "grpc",
    .header = op_header,
    .header_at = op_header_at,
    .peer = op_peer,
    .read = op_read,
    .send = op_send,
    .queued = op_queued,
    .send_headers = op_send_headers,
    .end = op_end,
    .executor = op_executor,
    .drop = op_drop,
    .expire = op_expire,
};

/* ---- on the queue ---- */

static bool client_streams(const struct exchange *ex)
{
    enum chassis_method_kind kind = ex->served.method->method->kind;
    return kind == CHASSIS_CLIENT_STREAM || kind == CHASSIS_BIDI_STREAM;
}

/* A status of a handler has metadata. Without any, the client takes it for one of gRPC. */
static void answer_without_server(struct exchange *ex)
{
    if (ex->loses_answer) {
        end_for_caller(ex, CHASSIS_UNAVAILABLE, LOST);
    } else if (ex->fault == 0) {
        add_message(&ex->answers, ex->canned);
        ex->served.unread_bytes += ex->canned.len;
    }
    exchange_add_pair(ex, &ex->trailers, chassis_view_str("draft-own-status"),
                      chassis_view_str("1"));
    if (ex->fault == CHASSIS_UNAVAILABLE) {
        exchange_add_pair(ex, &ex->trailers, chassis_view_str(CHASSIS_NOT_RUN_TRAILER),
                          chassis_view_str("1"));
    }
    end_for_caller(ex, ex->fault, ex->fault != 0 ? "a fault of the test" : "");
    ex->state = EXCHANGE_OVER;
}

static void arrive(struct exchange *ex)
{
    if (ex->server == NULL) {
        answer_without_server(ex);
        return;
    }
    ex->served.method = chassis_server_find(ex->server, chassis_view_str(ex->path));
    if (!client_streams(ex) && ex->requests.n == 0 && ex->sending == REQUESTS_OPEN) {
        return;
    }
    ex->served.reads = !client_streams(ex);
    ex->served.call = chassis_call_new(ex->server, ex->served.method, &ops, ex, ex->deadline_ns);
    ex->state = EXCHANGE_SERVED;
    chassis_call_start(ex->served.call);
}

static void serve(struct exchange *ex)
{
    struct exchange_server *s = &ex->served;
    if (s->reads && ex->requests.n_read < ex->requests.n) {
        s->reads = false;
        chassis_call_deliver(s->call, ex->requests.items[ex->requests.n_read++]);
    } else if (s->reads && ex->sending == REQUESTS_CLOSED && !ex->ended) {
        s->reads = false;
        ex->sending = REQUESTS_DELIVERED;
        chassis_call_deliver_end(s->call);
    }
    if (ex->ended && !s->cancelled) {
        s->cancelled = true;
        chassis_call_cancel(s->call);
    }
    if (s->wants_room && s->unread_bytes * 2 <= chassis_call_queue_max(s->call)) {
        s->wants_room = false;
        chassis_call_writable(s->call);
    }
}

static void come_back(struct exchange *ex)
{
    const struct chassis_outcome *out = ex->served.outcome;
    if (ex->loses_answer) {
        end_for_caller(ex, CHASSIS_UNAVAILABLE, LOST);
    }
    if (!ex->ended) {
        take_headers(ex);
        add_pairs(ex, &ex->trailers, out->trailers, out->n_trailers);
        exchange_add_pair(ex, &ex->trailers, chassis_view_str("draft-own-status"),
                          chassis_view_str("1"));
        if (out->status_bin.len != 0) {
            exchange_add_pair(ex, &ex->trailers, chassis_view_str("grpc-status-details-bin"),
                              out->status_bin);
        }
        if (out->has_answer) {
            add_message(&ex->answers, ex->served.answer);
            ex->served.unread_bytes += ex->served.answer.len;
        }
        end_for_caller(ex, chassis_status_from_grpc(chassis_status_to_grpc(out->code)), out->text);
    }
    ex->state = EXCHANGE_OVER;
    chassis_call_release(ex->served.call);
}

static void step(struct exchange *ex)
{
    if (ex->deadline_ns <= threads_now_ns()) {
        end_for_caller(ex, CHASSIS_DEADLINE_EXCEEDED, "Deadline Exceeded");
    }
    if (ex->state == EXCHANGE_ON_ITS_WAY && ex->ended) {
        ex->state = EXCHANGE_OVER;
    }
    if (ex->state == EXCHANGE_ON_ITS_WAY && ex->due_ns <= threads_now_ns()) {
        ex->due_ns = THREADS_NEVER;
        arrive(ex);
    } else if (ex->state == EXCHANGE_ON_ITS_WAY && ex->served.method != NULL) {
        arrive(ex); /* it waits for its request */
    }
    if (ex->state == EXCHANGE_SERVED) {
        serve(ex);
    }
    if (ex->state == EXCHANGE_RETURNING && ex->due_ns <= threads_now_ns()) {
        come_back(ex);
    }
    tell_caller(ex);
    uint64_t next_ns = MIN(ex->due_ns, ex->ended ? THREADS_NEVER : ex->deadline_ns);
    if (ex->state != EXCHANGE_OVER && next_ns != THREADS_NEVER) {
        rpc_timer_start(&ex->timer, next_ns);
    } else if (ex->timer.slot != 0) {
        rpc_timer_stop(&ex->timer);
    }
}

static void on_task(struct chassis_task *task)
{
    struct exchange *ex = chassis_container_of(task, struct exchange, task);
    ex->posted = false;
    step(ex);
}

static void on_timer(struct chassis_timer *timer)
{
    exchange_look(chassis_container_of(timer, struct exchange, timer));
}

/* ---- the caller ---- */

struct exchange *exchange_new(const char *name, const char *path)
{
    struct exchange *ex = chassis_base_zalloc(sizeof *ex);
    chassis_arena_init(&ex->arena, NULL, 0, 0);
    ex->name = chassis_arena_strdup(&ex->arena, name);
    ex->path = chassis_arena_strdup(&ex->arena, path);
    ex->deadline_ns = ex->due_ns = THREADS_NEVER;
    ex->task.run = on_task;
    ex->timer.run = on_timer;
    chassis_list_append(&exchanges.all, &ex->link);
    return ex;
}

void exchange_start(struct exchange *ex)
{
    ex->due_ns = threads_now_ns() + ex->delay_ns + exchanges_latency_ns();
    exchange_look(ex);
}

void exchange_send(struct exchange *ex, struct chassis_view message)
{
    add_message(&ex->requests, chassis_arena_copy(&ex->arena, message));
    exchange_look(ex);
}

void exchange_half_close(struct exchange *ex)
{
    if (ex->sending == REQUESTS_OPEN) {
        ex->sending = REQUESTS_CLOSED;
        exchange_look(ex);
    }
}

void exchange_cancel(struct exchange *ex, int code, const char *text)
{
    if (ex->answers.n_read != ex->answers.n) {
        ex->ended = false; /* the caller has not seen the status behind them */
    }
    end_for_caller(ex, code, text);
    ex->answers.n_read = ex->answers.n;
    ex->served.unread_bytes = 0;
    tell_caller(ex);
    exchange_look(ex);
}

bool exchange_read(struct exchange *ex, struct chassis_view *ret_message)
{
    if (ex->answers.n_read == ex->answers.n) {
        return false;
    }
    *ret_message = ex->answers.items[ex->answers.n_read++];
    ex->served.unread_bytes -= ret_message->len;
    return true;
}

/* ---- all of them ---- */

void exchanges_open(uint64_t latency_max_ns)
{
    int rc = rpc_client_env_ref(NULL);
    CHASSIS_ASSERT(rc == 0);
    chassis_list_init(&exchanges.all);
    exchanges.queue = &rpc_client_env_queue()->executor;
    exchanges.latency_max_ns = latency_max_ns;
}

struct chassis_list *exchanges_all(void)
{
    return &exchanges.all;
}

static void do_nothing(void *data)
{
}

void exchanges_close(void)
{
    chassis_os_call(exchanges.queue, do_nothing, NULL);
    rpc_client_env_unref();
    chassis_list_foreach_safe (it, &exchanges.all) {
        struct exchange *ex = chassis_list_entry(it, struct exchange, link);
        free(ex->headers.items);
        free(ex->answer_headers.items);
        free(ex->trailers.items);
        free(ex->requests.items);
        free(ex->answers.items);
        chassis_arena_fini(&ex->arena);
        free(ex);
    }
}
