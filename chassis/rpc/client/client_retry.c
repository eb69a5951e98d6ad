/* Whether a unary call is sent again after a failed attempt, and when. */
#include "rpc/client/client_call.h"

#include "base/fault.h"
#include "os/os.h"

enum { LOST_MAX = 2 };

/* A client that leaves slow nodes may spend its last attempt on one that is down. It then gets one
 * more, which waits for a slow node. */
static unsigned attempts_allowed(const struct rpc_unary *u, const struct rpc_result *r)
{
    const struct chassis_client *c = u->main.op.client;
    bool after_slow = u->attempt_ns >= u->out.started_ns + CHASSIS_NS_PER_S;
    bool down = r->never_run && r->code == CHASSIS_UNAVAILABLE &&
                chassis_os_monotonic_ns() < u->attempt_ns + CHASSIS_NS_PER_S;
    return u->excused + c->attempts_max +
           (c->attempt_ms != 0 && c->balancer.n > 1 && after_slow && down);
}

/* Whether another attempt could do better, and is safe. */
static bool is_worth_a_retry(const struct rpc_unary *u, const struct rpc_result *r, bool other)
{
    if (u->retry_forbidden || u->attempts >= attempts_allowed(u, r)) {
        return false;
    }
    if (r->verdict == RPC_EXCUSED) { /* overload: one other instance, or when it says */
        return r->never_run && (r->pushback == RPC_PUSHBACK_WAIT || (other && u->refusals == 1));
    }
    return r->code == CHASSIS_UNAVAILABLE && (r->never_run || u->repeatable != RPC_ONLY_UNSENT);
}

/* Whether a retry only moves the call to another instance, and so adds no load. An instance that leaves
 * or is unreachable goes out of use, so free retries end when none is left. Under the client's lock. */
static bool is_free(const struct rpc_unary *u, const struct rpc_result *r, uint64_t now_ns)
{
    const struct chassis_client *c = u->main.op.client;
    bool allows_retries = c->retries.call_milli != 0;
    return allows_retries && r->never_run && r->code == CHASSIS_UNAVAILABLE &&
           rpc_balancer_has_other(&c->balancer, u->avoid, now_ns);
}

/* The timer starts under the lock, so that a cancellation can expire it. */
bool rpc_lane_schedule_retry(struct rpc_lane *lane, const struct rpc_result *result)
{
    struct rpc_unary *u = lane->u;
    struct chassis_client *client = u->main.op.client;
    uint64_t now_ns = chassis_os_monotonic_ns();
    pthread_mutex_lock(&client->lock);
    bool other = client->balancer.n > 1;
    uint64_t delay_ns =
        rpc_retry_delay_ns(u->attempts + 1, chassis_prng_unit(&client->balancer.prng));
    if (result->pushback == RPC_PUSHBACK_WAIT) {
        delay_ns = result->pushback_ms * CHASSIS_NS_PER_MS;
    } else if (other && u->attempts == 1) {
        delay_ns = 0; /* the first retry goes to another endpoint: nothing to wait for */
    } else if (result->code == CHASSIS_UNAVAILABLE && CHASSIS_FAULT("rpc.client.retry.late")) {
        delay_ns = 3600 * CHASSIS_NS_PER_S;
    }
    bool wanted = is_worth_a_retry(u, result, other) && u->main.op.ending == 0 &&
                  now_ns + delay_ns < u->out.deadline_ns;
    bool paid = wanted && (lane->given_up || lane->op.moved || is_free(u, result, now_ns) ||
                           rpc_budget_take(&client->retries, now_ns));
    if (paid) {
        rpc_timer_start(&u->main.op.timer, now_ns + delay_ns);
    }
    pthread_mutex_unlock(&client->lock);
    if (wanted && !paid) {
        rpc_target_count_failed_fast(client->metrics, RPC_NO_BUDGET);
    }
    return paid;
}

bool rpc_unary_return_to_window(struct rpc_unary *u, uint64_t delay_ms)
{
    if (u->window == NULL || u->retry_forbidden ||
        !rpc_window_take_back(u->window, &u->task, delay_ms)) {
        return false;
    }
    u->excused = u->attempts;
    u->refusals = 0;
    u->failed = u->throttled = false;
    u->is_returned = true;
    pthread_mutex_lock(&u->main.op.client->lock); /* a cancellation expires the timer */
    rpc_timer_start(&u->main.op.timer, u->main.op.ending != 0 ? 0 : UINT64_MAX);
    pthread_mutex_unlock(&u->main.op.client->lock);
    return true;
}

/* A request that crashes its handler would otherwise end one instance after the other. */
void rpc_lane_count_lost_connection(struct rpc_lane *lane, const struct rpc_result *result)
{
    struct rpc_unary *u = lane->u;
    bool lost = result->verdict == RPC_UNREACHABLE && !result->never_run && !result->broken_off &&
                !lane->given_up && !lane->op.moved;
    if (!lost || ++u->lost != LOST_MAX) {
        return;
    }
    char trace_id[33];
    chassis_trace_id_text(&u->out.trace, trace_id);
    u->retry_forbidden = true;
    chassis_log_warn(
        u->main.op.client->log,
        "a call has lost two connections and is not sent again: it may crash its server",
        chassis_f_str("target", u->main.op.client->name), chassis_f_str("method", u->out.path),
        chassis_f_str("trace_id", trace_id));
}
