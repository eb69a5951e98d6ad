#include "rpc/client/balancer.h"

#include <sys/param.h>

#include "base/backoff.h"

enum {
    /* Times the highest latency. Otherwise what fails quickly would look fast. */
    FAILED_FACTOR = 10,
    EXCUSED_FACTOR = 3,
};
enum { GROUP_MS = 20 };

/* ---- choosing ---- */

/* The first endpoint from `start` on that is in use and is neither of the two. `b->n` = none.
 * It is a spare only if there is no regular one. */
static size_t next_in_use(const struct rpc_balancer *b, size_t start,
                          const struct rpc_endpoint *one, const struct rpc_endpoint *other,
                          uint64_t now_ns)
{
    size_t spare = b->n;
    for (size_t i = 0; i < b->n; i++) {
        size_t at = (start + i) % b->n;
        const struct rpc_endpoint *e = b->endpoints[at];
        if (e == one || e == other || rpc_ejection_is_out(&e->ejection, now_ns)) {
            continue;
        }
        if (e->standing == RPC_REGULAR) {
            return at;
        }
        spare = e->standing == RPC_SPARE && spare == b->n ? at : spare;
    }
    return spare;
}

/* What the target names goes before an address that has never answered. */
static unsigned remoteness(const struct rpc_endpoint *e)
{
    return e->standing != RPC_SHUNNED ? 0 : e->learned ? 2 : 1;
}

static bool is_better_resort(const struct rpc_endpoint *e, const struct rpc_endpoint *than,
                             const struct rpc_endpoint *avoid)
{
    if (remoteness(e) != remoteness(than)) {
        return remoteness(e) < remoteness(than);
    }
    return than == avoid || (e != avoid && rpc_ejection_absent_until_ns(&e->ejection) <
                                               rpc_ejection_absent_until_ns(&than->ejection));
}

/* The one that has been there, or will be there again, the soonest. */
static struct rpc_endpoint *last_resort(const struct rpc_balancer *b,
                                        const struct rpc_endpoint *avoid)
{
    struct rpc_endpoint *best = b->endpoints[b->turn % b->n];
    for (size_t i = 1; i < b->n; i++) {
        struct rpc_endpoint *e = b->endpoints[(b->turn + i) % b->n];
        best = is_better_resort(e, best, avoid) ? e : best;
    }
    return best;
}

/* An idle endpoint that keeps losing its turn gets a call, to see whether it is still slow. */
static bool is_due_for_a_look(struct rpc_endpoint *e)
{
    if (++e->turns_lost <= backoff_ceiling(2, 128, e->looks) || e->cost.under_way != 0) {
        return false;
    }
    e->looks++;
    e->cost.doubted = true;
    return true;
}

static struct rpc_endpoint *cheaper(struct rpc_balancer *b, size_t first_at,
                                    const struct rpc_endpoint *avoid, uint64_t now_ns)
{
    struct rpc_endpoint *first = b->endpoints[first_at];
    size_t start = first_at + 1 + (b->n > 2 ? (size_t)chassis_prng_below(&b->prng, b->n - 1) : 0);
    size_t at = next_in_use(b, start, first, avoid, now_ns);
    struct rpc_endpoint *second = at != b->n ? b->endpoints[at] : NULL;
    if (second != NULL && second->standing == first->standing &&
        second->ejection.breaker == RPC_BREAKER_CLOSED &&
        rpc_cost_is_lower(&second->cost, &first->cost, now_ns)) {
        return is_due_for_a_look(first) ? first : second;
    }
    first->looks = 0;
    return first;
}

struct rpc_choice rpc_balancer_choose(struct rpc_balancer *b, enum rpc_way way,
                                      const struct rpc_endpoint *avoid, uint64_t now_ns)
{
    size_t at = next_in_use(b, b->turn, avoid, NULL, now_ns);
    struct rpc_endpoint *e = at != b->n ? b->endpoints[at] : last_resort(b, avoid);
    if (at != b->n) {
        b->turn = at + 1;
        if (way == RPC_BY_COST && e->ejection.breaker == RPC_BREAKER_OPEN) {
            way = RPC_ON_TRIAL;
            rpc_breaker_move(&e->ejection, RPC_BREAKER_TRIAL);
        } else if (way == RPC_BY_COST && b->n > 1) {
            e = cheaper(b, at, avoid, now_ns);
        }
    }
    if (way != RPC_IN_TURN) {
        e->turns_lost = 0;
        e->cost.under_way++;
    }
    return (struct rpc_choice){e, way, now_ns};
}

/* Even a server that works on one call at a time gets through such a group in about GROUP_MS. */
bool rpc_balancer_follow(const struct rpc_choice *before, size_t n_before, uint64_t now_ns,
                         struct rpc_choice *ret_choice)
{
    struct rpc_endpoint *e = before->endpoint;
    double group_ns = (double)(n_before + 1) * rpc_cost_pace_ns(&e->cost);
    if (before->way != RPC_BY_COST || group_ns <= 0 || group_ns > GROUP_MS * 1e6 ||
        e->ejection.breaker != RPC_BREAKER_CLOSED || rpc_ejection_is_out(&e->ejection, now_ns)) {
        return false;
    }
    e->cost.under_way++;
    *ret_choice = (struct rpc_choice){e, RPC_BY_COST, now_ns};
    return true;
}

bool rpc_balancer_has_other(const struct rpc_balancer *b, const struct rpc_endpoint *than,
                            uint64_t now_ns)
{
    return next_in_use(b, 0, than, NULL, now_ns) != b->n;
}

/* ---- learning ---- */

static bool is_failure(enum rpc_verdict verdict)
{
    return verdict == RPC_FAILED || verdict == RPC_UNAVAILABLE || verdict == RPC_LATE;
}

static bool is_answer(enum rpc_verdict verdict)
{
    return verdict == RPC_SERVED || verdict == RPC_EXCUSED;
}

static void learn_presence(struct rpc_balancer *b, const struct rpc_choice *choice,
                           enum rpc_verdict verdict, uint64_t now_ns)
{
    struct rpc_ejection *e = &choice->endpoint->ejection;
    /* In turn there is no breaker, and a node that cannot serve is avoided in this way. */
    bool missed =
        verdict == RPC_UNREACHABLE || (verdict == RPC_UNAVAILABLE && choice->way == RPC_IN_TURN);
    if (verdict == RPC_LEAVING) {
        rpc_ejection_leaving(e, now_ns);
    } else if (missed && b->n > 1) {
        rpc_ejection_missed(e, chassis_prng_unit(&b->prng), now_ns);
    } else if (!missed && verdict != RPC_CANCELLED && verdict != RPC_LATE) {
        rpc_ejection_reached(e);
    }
}

static uint64_t highest_latency_ns(const struct rpc_balancer *b)
{
    uint64_t ns = RPC_LATENCY_MIN_NS;
    for (size_t i = 0; i < b->n; i++) {
        ns = MAX(ns, b->endpoints[i]->cost.last_ns);
    }
    return ns;
}

static void learn_cost(struct rpc_balancer *b, const struct rpc_choice *choice,
                       enum rpc_verdict verdict, uint64_t now_ns)
{
    struct rpc_cost *cost = &choice->endpoint->cost;
    uint64_t ns = now_ns - MIN(now_ns, choice->at_ns);
    cost->under_way--;
    if (verdict == RPC_SERVED) {
        cost->doubted = cost->doubted || choice->way == RPC_ON_TRIAL;
        rpc_cost_measure(cost, ns, now_ns);
    } else if (verdict == RPC_EXCUSED || is_failure(verdict)) {
        uint64_t penalty_ns =
            highest_latency_ns(b) * (verdict == RPC_EXCUSED ? EXCUSED_FACTOR : FAILED_FACTOR);
        rpc_cost_raise(cost, MAX(ns, penalty_ns), now_ns);
    } else if (verdict == RPC_CANCELLED && ns > cost->last_ns) { /* it takes at least that long */
        rpc_cost_measure(cost, ns, now_ns);
    }
}

/* Ejection helps only if enough endpoints remain, and they do better. */
static bool can_do_without(const struct rpc_balancer *b, const struct rpc_endpoint *failing,
                           uint64_t now_ns)
{
    size_t open = 1;
    uint64_t calls = 0, bad = 0;
    for (size_t i = 0; i < b->n; i++) {
        struct rpc_ejection *e = &b->endpoints[i]->ejection;
        if (b->endpoints[i] != failing) {
            rpc_tally_age(&e->tally, now_ns);
            open += e->breaker != RPC_BREAKER_CLOSED;
            calls += e->tally.calls;
            bad += e->tally.bad;
        }
    }
    return open * 2 <= b->n && bad * 2 <= calls;
}

static void learn_breaker(struct rpc_balancer *b, const struct rpc_choice *choice,
                          enum rpc_verdict verdict, uint64_t now_ns)
{
    struct rpc_ejection *e = &choice->endpoint->ejection;
    bool failed = is_failure(verdict);
    if (choice->way == RPC_ON_TRIAL && !failed) {
        rpc_breaker_move(e, is_answer(verdict) ? RPC_BREAKER_CLOSED : RPC_BREAKER_OPEN);
    } else if (choice->way == RPC_ON_TRIAL ||
               (e->breaker == RPC_BREAKER_CLOSED && (failed || is_answer(verdict)) &&
                rpc_breaker_count(e, failed, now_ns) &&
                can_do_without(b, choice->endpoint, now_ns))) {
        rpc_breaker_open(e, now_ns);
    }
}

void rpc_balancer_learn(struct rpc_balancer *b, const struct rpc_choice *choice,
                        enum rpc_verdict verdict, uint64_t now_ns)
{
    learn_presence(b, choice, verdict, now_ns);
    if (choice->way != RPC_IN_TURN) {
        learn_cost(b, choice, verdict, now_ns);
        learn_breaker(b, choice, verdict, now_ns);
    }
}
