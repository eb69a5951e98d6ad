/* The course of a unary call: throttling, attempts, the hedge, the answer. */
#include "rpc/client/client_call.h"

#include <stdlib.h>

#include "base/assert.h"
#include "os/os.h"
#include "proto/check.h"
#include "proto/message.h"

static struct chassis_client *client_of(const struct rpc_unary *u)
{
    return u->main.op.client;
}

static bool is_running(const struct rpc_lane *lane)
{
    return lane != NULL && lane->attempt.choice.endpoint != NULL;
}

/* ---- the end ---- */

static void unary_unref(struct rpc_unary *u)
{
    if (atomic_fetch_sub(&u->refs, 1) != 1) {
        return;
    }
    struct chassis_client *client = client_of(u);
    rpc_client_leave(&u->main.op);
    rpc_received_clear(&u->main.received);
    if (u->hedge != NULL) {
        rpc_received_clear(&u->hedge->received);
    }
    rpc_outgoing_fini(&u->out);
    rpc_payload_unref(u->request);
    chassis_arena_fini(&u->arena);
    free(u);
    rpc_client_unref(client);
}

static void call_back(struct chassis_task *task)
{
    struct rpc_unary *u = chassis_container_of(task, struct rpc_unary, task);
    if (u->done != NULL) {
        u->done(&u->decided->received.reply, u->data);
    }
    unary_unref(u);
}

/* Counts the end of a blocking call. `reader` is NULL on the queue. */
static void wake_caller(struct rpc_wait_group *group, struct rpc_reader *reader, bool has_company)
{
    struct rpc_queue *queue = rpc_client_env_queue();
    if (reader == NULL) {
        queue->more_may_end = has_company;
    }
    if (atomic_fetch_sub(&group->pending, 1) != 1) {
        return;
    }
    if (group->fiber != NULL) {
        os_fiber_wake(group->fiber);
    } else {
        os_unpark(&group->parker, reader != NULL ? &reader->wakeups : &queue->callers);
    }
}

static void finish(struct rpc_lane *lane, int code, const char *text)
{
    struct rpc_unary *u = lane->u;
    struct chassis_executor *executor = client_of(u)->executor;
    u->decided = lane;
    lane->received.reply.code = code;
    lane->received.reply.text = text;
    if (code != 0) {
        rpc_log_failure(&u->out, &lane->received.reply);
    }
    rpc_outgoing_end(&u->out, code, lane->received.reply.details);
    if (u->window != NULL) {
        rpc_window_note_end(u->window, !lane->received.reply.not_run);
    }
    if (u->waiter != NULL) {
        wake_caller(u->waiter, lane->reader, u->has_company);
    } else if (executor != NULL) {
        u->task.run = call_back;
        chassis_post(executor, &u->task);
    } else {
        os_wake_all(&rpc_client_env_queue()->callers); /* they do not wait for the user's code */
        call_back(&u->task);
    }
}

static void succeed(struct rpc_lane *lane)
{
    struct rpc_unary *u = lane->u;
    struct chassis_reply *reply = &lane->received.reply;
    if (!lane->received.transport->message(lane->received.call,
                                           &reply->encoded)) { /* the code that gRPC specifies */
        finish(lane, CHASSIS_UNIMPLEMENTED, "the server sent status OK without a message");
        return;
    }
    if (u->response_type != NULL) {
        ProtobufCMessage *message;
        int rc = chassis_message_decode(chassis_message_descriptor(u->response_type),
                                        reply->encoded, rpc_client_decode_limits(client_of(u)),
                                        &u->arena, &message, &u->error);
        if (rc != 0) {
            chassis_error_wrap(&u->error, "response of '%s'", u->out.path);
            finish(lane, CHASSIS_INTERNAL, u->error.text);
            return;
        }
        reply->message = message;
    }
    finish(lane, 0, "");
}

/* Defers the failure: the callback must not run inside the function that starts the call. */
static void fail_later(struct rpc_unary *u)
{
    u->failed = true;
    rpc_timer_start(&u->main.op.timer, 0);
}

/* ---- after an attempt ---- */

/* The lane decides the call. Returns why that was ended here, if it was. */
static int decide(struct rpc_lane *lane, struct rpc_lane *other, const struct rpc_result *result)
{
    struct rpc_unary *u = lane->u;
    struct chassis_client *client = client_of(u);
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&client->lock);
    int ending = lane->op.ending;
    if (is_running(other)) {
        atomic_fetch_add(&u->refs, 1);
        rpc_client_op_end(&other->op, CHASSIS_CANCELLED);
    }
    if (result->verdict != RPC_CANCELLED) {
        bool refused = result->verdict == RPC_EXCUSED && result->never_run;
        rpc_throttle_count(&client->throttles[u->out.priority], refused, now_ns);
    }
    if (u->out.method->hedge != NULL && result->verdict == RPC_SERVED) {
        rpc_hedge_count(u->out.method->hedge, now_ns - u->out.started_ns);
    }
    pthread_mutex_unlock(&client->lock);
    return ending;
}

static void on_attempt_over(struct rpc_lane *lane)
{
    struct rpc_unary *u = lane->u;
    struct rpc_lane *other = lane == &u->main ? u->hedge : &u->main;
    struct chassis_reply *reply = &lane->received.reply;
    const struct rpc_endpoint *endpoint = lane->attempt.choice.endpoint;
    bool ended_here = rpc_client_op_over(&lane->op, false) != 0;
    struct rpc_result result = rpc_received_result(&lane->received, ended_here);
    result.never_run = result.never_run && !lane->op.moved; /* it may have been on its way */
    if (u->decided != NULL) {
        rpc_attempt_end(&u->out, &lane->attempt, &result);
        unary_unref(u);
        return;
    }
    const char *address = chassis_arena_strdup(&u->arena, endpoint->address);
    const char *advice = rpc_client_advice(client_of(u), endpoint, &result, &u->arena);
    reply->endpoint = address != NULL ? address : "";
    u->never_run += result.never_run && !lane->given_up;
    reply->not_run = u->never_run == u->attempts;
    u->retry_forbidden = u->retry_forbidden || result.pushback == RPC_PUSHBACK_NEVER;
    u->avoid = endpoint;
    u->refusals += result.verdict == RPC_EXCUSED && result.never_run;
    rpc_attempt_end(&u->out, &lane->attempt, &result);
    if (result.verdict != RPC_SERVED && !ended_here) {
        rpc_lane_count_lost_connection(lane, &result);
        if (is_running(other)) {
            return; /* that one may do better */
        }
        bool refused = result.verdict == RPC_EXCUSED && reply->not_run;
        if (rpc_lane_schedule_retry(lane, &result) ||
            (refused && rpc_unary_return_to_window(u, result.pushback_ms))) {
            rpc_received_clear(&u->main.received);
            return;
        }
    }
    int ending = decide(lane, other, &result);
    if (result.code == 0) {
        succeed(lane);
    } else if (result.code == CHASSIS_UNAVAILABLE && ending == CHASSIS_CANCELLED) {
        finish(lane, CHASSIS_CANCELLED, "the call was cancelled"); /* in place of a retry */
    } else {
        rpc_received_keep_status(&lane->received);
        rpc_received_advise(&lane->received, advice);
        finish(lane, result.code,
               result.broken_off ? "the server broke the call off: it may be shutting down"
                                 : reply->text);
    }
}

/* ---- beginning an attempt ---- */

/* The lane has its endpoint. Under the client's lock. */
static void lane_open(struct rpc_lane *lane, enum rpc_attempt_kind kind, struct rpc_reader *reader,
                      uint64_t due_ns)
{
    struct rpc_unary *u = lane->u;
    lane->attempt.kind = kind;
    lane->attempt.before = u->attempts++;
    lane->given_up = false;
    const struct chassis_client *client = client_of(u);
    bool has_other =
        kind == RPC_HEDGE || (client->balancer.n > 1 && u->attempts < client->attempts_max);
    rpc_lane_open(lane, reader, due_ns, has_other);
}

/* When the main lane's timer is due, and why. Under the client's lock. */
static uint64_t set_alarm(struct rpc_unary *u, uint64_t now_ns)
{
    const struct chassis_client *c = client_of(u);
    struct rpc_method *method = u->out.method;
    uint64_t after_ns = UINT64_MAX;
    if (c->balancer.n > 1 && u->repeatable != RPC_ONLY_UNSENT &&
        u->attempts + 1 < c->attempts_max) {
        if (c->attempt_ms != 0) {
            after_ns = c->attempt_ms * CHASSIS_NS_PER_MS;
        } else if (u->repeatable == RPC_NO_SIDE_EFFECTS && u->attempts == 0 &&
                   rpc_client_way(c) == RPC_BY_COST && c->hedges.call_milli != 0) {
            method->hedge =
                method->hedge != NULL ? method->hedge : chassis_base_zalloc(sizeof *method->hedge);
            after_ns = rpc_hedge_delay_ns(method->hedge);
        }
    }
    bool early = after_ns < u->out.deadline_ns - now_ns;
    u->main.alarm = !early ? ALARM_NONE : c->attempt_ms != 0 ? ALARM_SILENT : ALARM_HEDGE;
    return early ? now_ns + after_ns : u->out.deadline_ns;
}

/* Under the client's lock. */
static int attempt_check(struct rpc_unary *u, uint64_t now_ns)
{
    struct chassis_client *client = client_of(u);
    struct rpc_throttle *throttle = &client->throttles[u->out.priority];
    if (client->closed) {
        return chassis_error_set(&u->error, CHASSIS_CANCELLED, "the client was closed");
    }
    if (u->main.op.ending != 0) {
        return chassis_error_set(&u->error, CHASSIS_CANCELLED, "the call was cancelled");
    }
    if (client->resolved && u->out.deadline_ns <= now_ns) {
        return chassis_error_set(&u->error, CHASSIS_DEADLINE_EXCEEDED, "Deadline Exceeded");
    }
    /* By the trace's rank, as servers do, so that the calls of one request share their fate. */
    u->throttled = u->attempts == 0 && rpc_throttle_sees_overload(throttle, now_ns) &&
                   rpc_client_way(client) == RPC_BY_COST &&
                   !rpc_throttle_admits(
                       throttle, (double)rpc_trace_rank(u->out.trace.trace_id) / RPC_RANKS, now_ns);
    if (u->throttled) {
        return chassis_error_set(&u->error, CHASSIS_RESOURCE_EXHAUSTED,
                                 "'%s' is overloaded: %.0f %% of the calls are not sent now",
                                 client->name, 100 * rpc_throttle_share(throttle, now_ns));
    }
    return 0;
}

bool rpc_unary_open_attempt(struct rpc_unary *u, const struct rpc_batch *batch)
{
    u->is_returned = false;
    if (u->failed) {
        fail_later(u);
        return false;
    }
    struct chassis_client *client = client_of(u);
    struct rpc_lane *lane = &u->main;
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&client->lock);
    if (u->out.method == NULL) {
        u->out.method = rpc_client_method(client, u->out.path);
    }
    int rc = attempt_check(u, now_ns);
    if (rc == 0 && !rpc_lane_follow_batch(lane, batch, now_ns)) {
        rc = rpc_client_pick(client, rpc_client_way(client), u->avoid, now_ns,
                             &lane->attempt.choice, &u->error);
    }
    if (rc == 0) {
        rc = rpc_lane_find_room(lane, &u->error);
    }
    if (rc == 0) {
        u->attempt_ns = now_ns;
        lane_open(lane, u->attempts == 0 ? RPC_FIRST_ATTEMPT : RPC_RETRY,
                  batch != NULL ? batch->reader : NULL, set_alarm(u, now_ns));
    }
    bool wait = rc == CHASSIS_BUSY;
    if (wait) {
        rc = rpc_client_wait_resolved(client, &lane->op, u->out.deadline_ns, &u->error);
    }
    pthread_mutex_unlock(&client->lock);
    if (rc != 0) {
        fail_later(u);
    } else if (!wait) {
        rpc_attempt_begin(&u->out, &lane->attempt, &u->out.headers);
    }
    return rc == 0 && !wait;
}

static void send_attempt(struct rpc_unary *u)
{
    if (rpc_unary_open_attempt(u, NULL)) {
        rpc_lane_send(&u->main);
    }
}

/* ---- timers ---- */

/* Ends the call without waiting for its attempts, which finish like the loser of a hedge. The reply
 * is that of a new, empty lane, because the transport may still write to the stuck one. */
static void leave_attempts(struct rpc_lane *stuck)
{
    struct rpc_unary *u = stuck->u;
    struct rpc_lane *empty = chassis_arena_zalloc(&u->arena, sizeof *empty);
    const char *address = chassis_arena_strdup(&u->arena, stuck->attempt.choice.endpoint->address);
    rpc_lane_init(empty, u, NULL);
    empty->received.reply.endpoint = address != NULL ? address : "";
    atomic_fetch_add(&u->refs, 1);
    int code = decide(stuck, stuck == &u->main ? u->hedge : &u->main,
                      &(struct rpc_result){.verdict = RPC_CANCELLED});
    finish(empty, code, rpc_ending_text(code));
}

/* True if the timer was that of an attempt which has been ended, but is not over. */
static bool wind_up_rang(struct rpc_lane *lane)
{
    enum rpc_wind_up state = rpc_client_op_check_wind_up(&lane->op, atomic_load(&lane->parts) != 0);
    if (state == RPC_STUCK) {
        rpc_lane_count_stuck(lane, true);
    }
    if (state == RPC_STUCK && lane->u->decided == NULL) {
        leave_attempts(lane);
    }
    return state != RPC_NOT_ENDING;
}

static void on_hedge_timer(struct chassis_timer *timer)
{
    struct rpc_lane *lane = chassis_container_of(timer, struct rpc_lane, op.timer);
    if (!wind_up_rang(lane) && !rpc_client_op_connect_due(&lane->op)) {
        rpc_client_op_due(&lane->op);
    }
}

/* False: no hedge is to be sent. Under the client's lock. */
static bool hedge_open(struct rpc_unary *u, uint64_t now_ns)
{
    struct chassis_client *client = client_of(u);
    const struct rpc_endpoint *slow = u->main.attempt.choice.endpoint;
    /* An attempt that has not been handed to the transport is slow because of this process. */
    if (atomic_load(&u->main.parts) == 0 ||
        rpc_throttle_sees_overload(&client->throttles[u->out.priority], now_ns) ||
        !rpc_balancer_has_other(&client->balancer, slow, now_ns) ||
        !rpc_budget_take(&client->hedges, now_ns)) {
        return false;
    }
    struct rpc_lane *lane = u->hedge = chassis_arena_zalloc(&u->arena, sizeof *lane);
    rpc_lane_init(lane, u, on_attempt_over);
    lane->op.client = client;
    lane->op.timer.run = on_hedge_timer;
    u->main.op.beside = &lane->op;
    rpc_client_pick(client, RPC_BY_COST, slow, now_ns, &lane->attempt.choice, NULL);
    lane_open(lane, RPC_HEDGE, NULL, u->out.deadline_ns);
    return true;
}

/* Without budget for a retry the attempt goes on. Under the client's lock. */
static void give_up(struct rpc_lane *lane, uint64_t now_ns)
{
    rpc_ejection_silent(&lane->attempt.choice.endpoint->ejection, now_ns);
    lane->given_up =
        rpc_client_op_may_reset(&lane->op) && rpc_budget_take(&lane->op.client->retries, now_ns);
    if (lane->given_up) {
        lane->op.transport->cancel(lane->op.call, CHASSIS_UNAVAILABLE,
                                   "the server does not answer");
    }
}

/* True if the timer was the alarm of a running attempt. */
static bool alarm_rang(struct rpc_unary *u)
{
    struct chassis_client *client = client_of(u);
    struct rpc_lane *lane = &u->main;
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&client->lock);
    bool running = lane->op.call != NULL && lane->op.ending == 0;
    enum lane_alarm alarm = running ? lane->alarm : ALARM_NONE;
    lane->alarm = ALARM_NONE;
    if (alarm != ALARM_NONE) {
        rpc_client_op_set_due(&lane->op, u->out.deadline_ns);
    }
    if (alarm == ALARM_SILENT) {
        give_up(lane, now_ns);
    }
    bool hedged = alarm == ALARM_HEDGE && hedge_open(u, now_ns);
    pthread_mutex_unlock(&client->lock);
    if (hedged) {
        u->hedge_headers = rpc_headers_copy(&u->out.headers, &u->arena);
        rpc_attempt_begin(&u->out, &u->hedge->attempt, &u->hedge_headers);
        rpc_lane_send(u->hedge);
    }
    return alarm != ALARM_NONE;
}

/* An alarm, the deadline, the end of a wait for a retry or the resolver, or a deferred failure. */
static void on_timer(struct chassis_timer *timer)
{
    struct rpc_unary *u = chassis_container_of(timer, struct rpc_unary, main.op.timer);
    if (u->is_returned) {
        rpc_window_end_pause(u->window);
        return;
    }
    if (u->throttled && rpc_unary_return_to_window(u, 0)) {
        return;
    }
    if (u->throttled) {
        u->main.received.reply.not_run = true;
        rpc_target_count_failed_fast(client_of(u)->metrics, RPC_THROTTLED);
    }
    if (u->failed) {
        finish(&u->main, u->error.code, u->error.text);
    } else if (!wind_up_rang(&u->main) && !rpc_client_op_connect_due(&u->main.op) &&
               !alarm_rang(u) && !rpc_client_op_due(&u->main.op)) {
        send_attempt(u);
    }
}

/* ---- the beginning ---- */

static enum rpc_repeatable repeatable(const struct rpc_unary *u,
                                      const struct chassis_method *method,
                                      const struct chassis_call_options *options)
{
    enum chassis_idempotency level =
        method != NULL ? method->idempotency : CHASSIS_IDEMPOTENCY_UNKNOWN;
    if (level == CHASSIS_NO_SIDE_EFFECTS) {
        return RPC_NO_SIDE_EFFECTS;
    }
    return level == CHASSIS_IDEMPOTENT || (options != NULL && options->idempotent) ||
                   u->out.has_request_id
               ? RPC_IDEMPOTENT
               : RPC_ONLY_UNSENT;
}

int rpc_request_check(const void *message, struct dead_stack dead, const char *path,
                      struct chassis_error *err)
{
    int rc = message_check_outgoing(message, dead, err);
    if (rc == 0) {
        return 0;
    }
    err->code =
        rc == CHASSIS_MALFORMED ? CHASSIS_INVALID_ARGUMENT : rc; /* as a server refuses such text */
    return chassis_error_wrap(err, "request of '%s'", path);
}

int rpc_request_check_headers(const struct chassis_call_options *options, struct dead_stack dead,
                              struct chassis_error *err)
{
    static const char what[] = "a request's header";
    for (size_t i = 0; options != NULL && i < options->n_metadata; i++) {
        CHASSIS_TRY(message_check_pointer(&options->metadata[i], dead, what, err));
        CHASSIS_TRY(message_check_pointer(options->metadata[i].value, dead, what, err));
    }
    for (size_t i = 0; options != NULL && i < options->n_headers; i++) {
        CHASSIS_TRY(message_check_pointer(&options->headers[i], dead, what, err));
        CHASSIS_TRY(message_check_bytes(options->headers[i].value, dead, what, err));
    }
    return 0;
}

struct rpc_unary *rpc_unary_start(struct chassis_client *client, const struct rpc_request *r,
                                  const struct chassis_call_options *options, chassis_reply_cb done,
                                  void *data)
{
    enum { FIRST_BYTES = 1536 }; /* for the path and the usual headers */
    struct rpc_unary *u = memset(chassis_base_alloc(sizeof *u + FIRST_BYTES), 0, sizeof *u);
    atomic_init(&u->refs, 1);
    u->response_type = r->method != NULL && r->waiter == NULL ? r->method->response : NULL;
    u->waiter = r->waiter;
    u->done = done;
    u->data = data;
    chassis_arena_init(&u->arena, u->first, FIRST_BYTES, 64UL << 20);
    rpc_lane_init(&u->main, u, on_attempt_over);
    u->main.op.of_fiber = r->waiter != NULL && os_is_on_fiber();
    rpc_client_enter(client, &u->main.op, on_timer);
    if (options != NULL && options->ret_id != NULL) {
        *options->ret_id = u->main.op.id;
    }
    u->out.op = &u->main.op;
    u->out.arena = &u->arena;
    u->out.path = chassis_arena_strdup(&u->arena, r->path);
    u->out.form = r->waiter != NULL ? RPC_BLOCKING : RPC_WITH_CALLBACK;
    int rc = rpc_request_check_headers(options, r->dead, &u->error);
    if (rc == 0) {
        rc = rpc_outgoing_begin(&u->out, options, &u->error);
    } else { /* a call that fails has begun too */
        (void)rpc_outgoing_begin(&u->out, NULL, &(struct chassis_error){0});
    }
    if (rc == 0) {
        rc = r->message != NULL ? rpc_request_check(r->message, r->dead, r->path, &u->error)
                                : message_check_bytes(r->encoded, r->dead, "a request", &u->error);
    }
    u->request = rc == 0 ? rpc_payload_new(r->message, r->encoded) : NULL;
    u->repeatable = repeatable(u, r->method, options);
    u->failed = rc != 0;
    if (u->waiter == NULL) {
        send_attempt(u);
    }
    return u;
}

/* The thread that has made the call also frees it. The queue would do that while this thread makes
 * its next call, and the two would contend for the locks of the connection and the heap. */
void rpc_unary_collect(struct rpc_unary *u)
{
    call_back(&u->task);
}

/* Who takes larger responses than the default also takes more fields and levels. */
const struct chassis_decode_limits *rpc_client_decode_limits(const struct chassis_client *client)
{
    static const struct chassis_decode_limits wide = {.depth_max = 128, .fields_max = 2000000};
    return client->response_bytes_max > 4UL << 20 ? &wide : NULL;
}
