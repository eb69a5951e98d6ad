/* The answer of a call, from its handler to its transport: messages, and the end. */
#include <stdlib.h>

#include "base/assert.h"
#include "log/mistake.h"
#include "os/backlog.h"
#include "os/blocked.h"
#include "os/os.h"
#include "os/short_tasks.h"
#include "proto/check.h"
#include "rpc/deliver.h"
#include "rpc/server_impl.h"

/* ---- the end ---- */

void (*rpc_second_answer_hook)(const char *path);

/* A running handler has a reference, so its second answer can be ignored. Any other code may be holding
 * a call whose memory serves another request by now. */
static __attribute__((cold)) void report_second_answer(struct chassis_call *call)
{
    const char *path = call->method->method->path;
    if (chassis_current() != call) {
        CHASSIS_PANIC("call of %s ended twice", path);
    }
    if (rpc_second_answer_hook != NULL) {
        rpc_second_answer_hook(path);
    }
    char trace_id[33];
    chassis_trace_id_text(&call->trace, trace_id);
    chassis_log_error(
        chassis_log_module("rpc"),
        "a handler has answered twice, and the second answer is dropped: it may lack a "
        "return",
        chassis_f_str("method", path), chassis_f_str("trace_id", trace_id));
}

static bool call_begin_end(struct chassis_call *call, bool must)
{
    pthread_mutex_lock(&call->lock);
    if (!chassis_call_ended(call)) {
        rpc_call_await_callback(call); /* which may end the call */
    }
    bool first = !atomic_load_explicit(&call->ended, memory_order_relaxed);
    if (first) {
        if (call->loop.started &&
            (call->loop.preparing || !chassis_is_current(call->server->options.loop))) {
            CHASSIS_PANIC("call of %s must be ended on the loop, and not during prepare",
                          call->method->method->path);
        }
        atomic_store_explicit(&call->ended, true, memory_order_release);
        call->on_cancel = NULL;
        call->on_writable = NULL;
        rpc_expiry_stop(call);
        pthread_cond_broadcast(&call->changed);
    }
    pthread_mutex_unlock(&call->lock);
    if (must && !first) {
        report_second_answer(call);
    }
    return first;
}

/* Replaces the outcome of a call whose answer cannot be sent. A lost header spares the handler's error. */
static void fail_if_refused(const struct chassis_call *call, struct chassis_outcome *out)
{
    const struct chassis_error *bad = atomic_load(&call->bad_answer);
    if (bad != NULL && (out->code == 0 || !call->has_lost_header)) {
        *out = (struct chassis_outcome){.code = bad->code, .text = bad->text};
    }
}

static void encode_answer(struct chassis_call *call, struct chassis_outcome *out)
{
    struct chassis_error err;
    chassis_error_clear(&err);
    if (out->has_answer && rpc_memory_refuses_answer(call)) {
        chassis_counter_add(call->server->refused, 1);
        *out = (struct chassis_outcome){
            .code = CHASSIS_UNAVAILABLE,
            .text = "the call has run, but unsent answers fill the memory of this server"};
    }
    const void *unchecked = call->ops->encode_checks ? NULL : out->message;
    if (out->has_answer && rpc_call_check_answer(call, unchecked, out->dead) &&
        call->ops->encode != NULL && call->ops->encode(call, out, &err) != 0) {
        rpc_call_refuse_answer(call, &err);
    }
    fail_if_refused(call, out);
}

/* Fails a call whose handler gave up after a failed send or read, and then ended it as if all was well. */
static void fail_if_incomplete(const struct chassis_call *call, struct chassis_outcome *out)
{
    int code = atomic_load_explicit(&call->send_error, memory_order_relaxed);
    const char *text = "the answer was not sent to its end";
    if (code == 0) {
        code = atomic_load_explicit(&call->children.unheeded, memory_order_relaxed);
        text = "a stream that this call has read was broken off";
    }
    if (code == 0 || out->code != 0 || call->has_lost_header) {
        return;
    }
    if (chassis_os_monotonic_ns() >= call->deadline_ns) {
        code = CHASSIS_DEADLINE_EXCEEDED;
    }
    *out = (struct chassis_outcome){.code = code, .text = text};
}

/* Gives the transport the outcome, with what interceptors and on_end have set meanwhile. */
static void send_end(struct chassis_call *call, struct chassis_outcome *out)
{
    if (out->code == 0) {
        fail_if_refused(call, out);
    }
    out->trailers = call->trailers.items;
    out->n_trailers = call->trailers.n;
    call->ops->end(call, out);
}

/* Afterwards only holders of a reference may use the call. */
static void call_end(struct chassis_call *call)
{
    struct chassis_outcome *out = &call->outcome;
    bool is_ending = chassis_task_is_ending();
    chassis_task_set_ending(false); /* interceptors and on_end may still wait */
    fail_if_incomplete(call, out);
    atomic_store_explicit(&call->is_encoding, true, memory_order_relaxed);
    encode_answer(call, out);
    atomic_store_explicit(&call->is_encoding, false, memory_order_relaxed);
    out->details = call->details;
    out->n_details = call->n_details;
    if (out->code != 0 && call->n_details != 0) {
        out->status_bin = rpc_status_encode(call, chassis_status_to_grpc(out->code), out->text);
    }
    call->hooks->ended(call);
    struct chassis_arena answer = call->answer_arena; /* the transport may free the call */
    if (out->code != 0 && chassis_current() == call) {
        answer =
            (struct chassis_arena){0}; /* a handler that goes on by mistake may still read it */
    } else {
        call->answer_arena = (struct chassis_arena){0};
        rpc_call_forget_lists(call);
    }
    if (call->on_end == NULL) {
        chassis_task_set_ending(is_ending);
        send_end(call, out);
    } else if (rpc_on_loop(call)) { /* on_end may free what the answer points to */
        chassis_call_ref(call);
        send_end(call, out);
        call->trailers.sent = true;
        call->on_end(call, call->on_end_data);
        chassis_call_unref(call);
    } else {
        call->on_end(call, call->on_end_data);
        send_end(call, out);
    }
    chassis_arena_fini(&answer);
}

static void call_fail_text(struct chassis_call *call, int code, const char *text)
{
    if (code == CHASSIS_SHUTTING_DOWN && (call->loop.started || call->drained) &&
        rpc_is_stream(call)) {
        rpc_pairs_set(call, &call->trailers, CHASSIS_NOT_RUN_TRAILER,
                      chassis_view_str(CHASSIS_TRAILER_LEAVING));
    }
    rpc_children_relay(call, code);
    if (call->relayed) {
        rpc_pairs_set(call, &call->trailers, CHASSIS_STATUS_TRAILER,
                      chassis_view_str(chassis_status_name(code)));
    }
    const char *kept = chassis_arena_strdup(&call->arena, text);
    call->outcome.code = code != 0 ? code : CHASSIS_UNKNOWN;
    call->outcome.text = kept != NULL ? kept : chassis_status_text(code);
    call_end(call);
}

void chassis_call_fail(struct chassis_call *call, int code, const char *format, ...)
{
    struct chassis_error err;
    va_list args;
    va_start(args, format);
    chassis_error_setv(&err, code, format, args);
    va_end(args);
    if (call_begin_end(call, true)) {
        call_fail_text(call, code, err.text);
    }
}

void chassis_call_fail_error(struct chassis_call *call, const struct chassis_error *err)
{
    if (call_begin_end(call, true)) {
        call_fail_text(call, err->code, chassis_error_text(err));
    }
}

void chassis_call_pass_on_(struct chassis_call *call, int status)
{
    if (!chassis_call_ended(call)) {
        rpc_children_pass_on(call, status);
    }
}

void chassis_call_fail_from(struct chassis_call *call, const struct chassis_error *err)
{
    chassis_call_pass_on_(call, err->code);
    chassis_call_fail_error(call, err);
}

void rpc_call_fail_once(struct chassis_call *call, const struct chassis_error *err)
{
    if (call_begin_end(call, false)) {
        rpc_rules_add_detail(call, err->code);
        call_fail_text(call, err->code, chassis_error_text(err));
    }
}

void rpc_call_end_once(struct chassis_call *call, int code, const char *text)
{
    if (call_begin_end(call, false)) {
        call->outcome.code = code;
        call->outcome.text = text;
        call_end(call);
    }
}

void chassis_call_on_end(struct chassis_call *call, void (*cb)(struct chassis_call *, void *),
                         void *data)
{
    call->on_end = cb;
    call->on_end_data = data;
}

static void call_answer(struct chassis_call *call, const void *message, struct dead_stack dead,
                        struct chassis_view encoded)
{
    if (!call_begin_end(call, true)) {
        return;
    }
    call->outcome.code = 0;
    call->outcome.text = "";
    call->outcome.has_answer = true;
    call->outcome.message = message;
    call->outcome.dead = dead;
    call->outcome.encoded = encoded;
    call_end(call);
}

/* A message that is passed on may have been absent from the request or from another answer. */
static void refuse_null(struct chassis_call *call, const void *message)
{
    if (message == NULL) {
        rpc_call_refuse_answer(call, &(struct chassis_error){.text = "the message is NULL"});
    }
}

void rpc_call_reply(struct chassis_call *call, const void *message, struct dead_stack dead)
{
    refuse_null(call, message);
    call_answer(call, message, dead, chassis_view(NULL, 0));
}

TAKES_DEAD_STACK void chassis_call_reply(struct chassis_call *call, const void *message)
{
    rpc_call_reply(call, message, DEAD_STACK());
}

static void refuse_dead_bytes(struct chassis_call *call, struct chassis_view bytes,
                              struct dead_stack dead, const char *function)
{
    struct chassis_error why;
    if (message_check_bytes(bytes, dead, function, &why) != 0) {
        rpc_call_refuse_answer(call, &why);
    }
}

TAKES_DEAD_STACK void chassis_call_reply_bytes(struct chassis_call *call,
                                               struct chassis_view encoded)
{
    refuse_dead_bytes(call, encoded, DEAD_STACK(), __func__);
    call_answer(call, NULL, (struct dead_stack){0}, encoded);
}

void chassis_call_finish(struct chassis_call *call)
{
    if (!call_begin_end(call, true)) {
        return;
    }
    call->outcome.code = 0;
    call->outcome.text = "";
    call_end(call);
}

/* ---- sending ---- */

static bool is_over(const struct chassis_call *call)
{
    return atomic_load_explicit(&call->cancelled, memory_order_acquire) ||
           atomic_load_explicit(&call->ended, memory_order_acquire);
}

/* A send may block only on a worker, and only without on_writable. */
static bool may_wait(struct chassis_call *call)
{
    struct chassis_executor *workers = call->server->options.workers;
    pthread_mutex_lock(&call->lock);
    bool alone = call->on_writable == NULL;
    pthread_mutex_unlock(&call->lock);
    return alone && workers != NULL && chassis_is_current(workers);
}

static bool await_room(struct chassis_call *call, unsigned seen, uint64_t until_ns)
{
    until_ns = call->deadline_ns < until_ns ? call->deadline_ns : until_ns;
    pthread_mutex_lock(&call->lock);
    while (call->n_writable == seen && !is_over(call) &&
           chassis_os_cond_wait_until(&call->changed, &call->lock, until_ns)) {
    }
    bool room = call->n_writable != seen;
    pthread_mutex_unlock(&call->lock);
    return room;
}

/* Waits until there is room, the call is over, or the client has read nothing for too long. */
static int wait_writable(struct chassis_call *call, unsigned seen)
{
    if (!chassis_os_pool_replace_worker()) {
        chassis_counter_add(call->server->refused, 1);
        call->server->thread_refused_ns = chassis_os_monotonic_ns();
        if (call->send_error == 0) {
            rpc_report_cut(RPC_CUT_THREADS, call->method->method->path, NULL);
        }
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    size_t queued = chassis_call_queued_bytes(call);
    uint64_t moved_ns = chassis_os_monotonic_ns();
    while (!rpc_reader_is_too_slow(call->server, moved_ns)) {
        bool room = await_room(call, seen, chassis_os_monotonic_ns() + CHASSIS_NS_PER_S);
        if (chassis_call_cancelled(call) || is_over(call)) {
            return CHASSIS_CANCELLED;
        }
        if (room) {
            return 0;
        }
        size_t before = queued;
        queued = chassis_call_queued_bytes(call);
        moved_ns = queued != before ? chassis_os_monotonic_ns() : moved_ns;
    }
    rpc_memory_drop(call, RPC_CUT_READING);
    return CHASSIS_RESOURCE_EXHAUSTED;
}

/* Warns of a stream that takes memory for each message. One that loads all at first is no mistake. */
static void watch_growth(struct chassis_call *call)
{
    enum { GROWTHS_MAX = 1000, GROWN_BYTES_MAX = 8 << 20 };
    size_t used = atomic_load_explicit(&call->growth.seen, memory_order_relaxed);
    if (used == call->growth.used) {
        return;
    }
    call->growth.used = used;
    if (++call->growth.times > GROWTHS_MAX && call->growth.used > GROWN_BYTES_MAX) {
        log_mistake("the answer arena of a stream grows with each message: begin the loop's body "
                    "with CHASSIS_BLOCK_ARENA()",
                    "method", call->method->method->path);
    }
}

static int call_send(struct chassis_call *call, const void *message, struct dead_stack dead,
                     struct chassis_view encoded)
{
    int rc = rpc_call_check_answer(call, message, dead) || is_over(call) ? 0 : CHASSIS_INTERNAL;
    while (rc == 0) {
        if (is_over(call)) {
            rc = CHASSIS_CANCELLED;
            break;
        }
        if (rpc_memory_is_short(call->server)) {
            rpc_memory_drop_slowest(call->server);
        }
        unsigned seen = atomic_load(&call->n_writable);
        rc = call->ops->send(call, message, encoded);
        if (rc != CHASSIS_RESOURCE_EXHAUSTED) {
            break;
        }
        if (!may_wait(call)) {
            return rc;
        }
        rc = wait_writable(call, seen);
    }
    atomic_store_explicit(&call->send_error, rc, memory_order_relaxed);
    return rc;
}

TAKES_DEAD_STACK int chassis_call_send(struct chassis_call *call, const void *message)
{
    refuse_null(call, message);
    if (atomic_load_explicit(&call->thread, memory_order_relaxed) == os_thread_id()) {
        watch_growth(call);
    }
    return call_send(call, message, DEAD_STACK(), chassis_view(NULL, 0));
}

TAKES_DEAD_STACK int chassis_call_send_bytes(struct chassis_call *call, struct chassis_view encoded)
{
    refuse_dead_bytes(call, encoded, DEAD_STACK(), __func__);
    return call_send(call, NULL, (struct dead_stack){0}, encoded);
}

void chassis_call_count_out(struct chassis_call *call, size_t bytes)
{
    uint64_t before = atomic_load_explicit(&call->bytes_out, memory_order_relaxed);
    unsigned messages = atomic_load_explicit(&call->messages_out, memory_order_relaxed);
    atomic_store_explicit(&call->bytes_out, before + bytes, memory_order_relaxed);
    atomic_store_explicit(&call->messages_out, messages + 1, memory_order_relaxed);
}

size_t chassis_call_queued_bytes(const struct chassis_call *call)
{
    return call->ops->queued != NULL ? call->ops->queued(call) : 0;
}
