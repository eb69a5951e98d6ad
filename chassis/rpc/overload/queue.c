#include "rpc/overload/queue.h"

#include <sys/param.h>

#define GET(member)        atomic_load_explicit(&(member), memory_order_relaxed)
#define SET(member, value) atomic_store_explicit(&(member), value, memory_order_relaxed)
#define COUNT(member)      atomic_fetch_add_explicit(&(member), 1, memory_order_relaxed)
#define RESET(member)      atomic_exchange_explicit(&(member), 0, memory_order_relaxed)

enum {
    DURATIONS = 20,  /* the limit is at least so many mean durations */
    LIMITS = 5,      /* a queue stands for so many limits before it refuses */
    TAKES = 10,      /* and for so many calls: a process that was stopped is not overloaded */
    BEHIND_MIN = 8,  /* fewer calls wait for a processor, not for each other */
    WINDOW_MS = 100, /* between two adaptations */
    STALE_MS = 2000, /* a share that has seen no calls for so long is forgotten */
    DURATION_MAX_MS = 1000, /* of one sample: a stream may last for hours */
    RUNS_MIN = 20,
    POINT = RPC_RANKS / 100,
};

/* ---- on arrival ---- */

static unsigned next_share(struct overload_queue *q)
{
    uint64_t share = GET(q->share), taken = RESET(q->taken), late = RESET(q->late);
    uint64_t quick = RESET(q->quick), refused = RESET(q->refused);
    if (late * 100 > taken) { /* half of the way to admitting only what was run */
        share += (RPC_RANKS - share) * MIN(late, taken) / MAX(taken, 1) / 2;
        return (unsigned)MIN(share, RPC_RANKS - POINT / 10);
    }
    if (quick * 2 > taken) { /* there was room: no more than was in fact refused */
        share = MIN(share, refused * RPC_RANKS / MAX(refused + taken, 1));
    }
    return share > POINT ? (unsigned)share - POINT : 0;
}

/* Refuses all low calls before the first normal one, by the mix of the last window. */
static void set_ranks(struct overload_queue *q, uint64_t share)
{
    static const enum chassis_priority order[] = {CHASSIS_PRIORITY_LOW, CHASSIS_PRIORITY_NORMAL,
                                                  CHASSIS_PRIORITY_HIGH};
    uint64_t arrived[RPC_PRIORITIES], to_refuse = 0;
    for (unsigned i = 0; i < RPC_PRIORITIES; i++) {
        arrived[i] = RESET(q->arrived[order[i]]);
        to_refuse += arrived[i] * share;
    }
    for (unsigned i = 0; i < RPC_PRIORITIES; i++) {
        bool all = to_refuse > arrived[i] * RPC_RANKS;
        uint64_t least = all ? RPC_RANKS : to_refuse / MAX(arrived[i], 1);
        SET(q->least_rank[order[i]], (unsigned)least);
        to_refuse = all ? to_refuse - arrived[i] * RPC_RANKS : 0;
    }
}

static void adapt(struct overload_queue *q, uint64_t now_ns)
{
    uint64_t before = GET(q->adapted_ns), age_ns = now_ns > before ? now_ns - before : 0;
    bool stale = age_ns >= STALE_MS * CHASSIS_NS_PER_MS;
    bool due = stale || (age_ns >= WINDOW_MS * CHASSIS_NS_PER_MS && GET(q->taken) >= TAKES);
    if (!due || !atomic_compare_exchange_strong(&q->adapted_ns, &before, now_ns)) {
        return;
    }
    unsigned share = next_share(q);
    SET(q->share, stale ? 0 : share);
    set_ranks(q, stale ? 0 : share);
}

bool overload_admits(struct overload_queue *q, uint64_t now_ns, enum chassis_priority priority,
                     uint32_t rank, bool crowded)
{
    adapt(q, now_ns);
    COUNT(q->arrived[priority]);
    if (crowded && rank < GET(q->least_rank[priority])) {
        COUNT(q->refused);
        return false;
    }
    return true;
}

bool overload_is_crowded(const struct overload_queue *q, uint64_t will_wait_ns)
{
    return will_wait_ns > MAX(q->wait_ns / 4, GET(q->mean_ns));
}

/* ---- when a call is taken ---- */

/* Half of the time that the caller allows beyond the work itself. */
static uint64_t callers_limit_ns(uint64_t mean_ns, uint64_t allowed_ns)
{
    return (allowed_ns - MIN(mean_ns, allowed_ns / 4 * 3)) / 2;
}

uint64_t overload_limit_ns(const struct overload_queue *q, uint64_t allowed_ns)
{
    uint64_t mean_ns = GET(q->mean_ns);
    return MIN(MAX(q->wait_ns, DURATIONS * mean_ns), callers_limit_ns(mean_ns, allowed_ns));
}

/* Whether the queue has stood for `interval_ns`. */
static bool stand(struct overload_queue *q, uint64_t now_ns, uint64_t interval_ns)
{
    uint64_t standing_ns = GET(q->standing_ns), last_ns = GET(q->taken_ns);
    uint64_t step_ns = standing_ns != 0 && now_ns > last_ns ? now_ns - last_ns : 1;
    standing_ns += MIN(step_ns, interval_ns / TAKES);
    SET(q->standing_ns, standing_ns);
    SET(q->taken_ns, now_ns);
    return standing_ns >= interval_ns;
}

static enum overload_verdict judge(struct overload_queue *q, const struct overload_call *call)
{
    uint64_t mean_ns = GET(q->mean_ns), limit_ns = overload_limit_ns(q, call->allowed_ns);
    bool urgent = call->waited_ns > callers_limit_ns(mean_ns, call->allowed_ns);
    uint64_t interval_ns = LIMITS * (urgent ? q->wait_ns : MAX(limit_ns, q->wait_ns));
    bool overloaded = stand(q, call->now_ns, interval_ns) || GET(q->share) != 0;
    if (!overloaded || call->can_grow || mean_ns == 0) {
        return OVERLOAD_RUN;
    }
    /* The others are refused at the limit, so the queue gets no longer and high calls pass. */
    limit_ns += call->priority == CHASSIS_PRIORITY_HIGH ? limit_ns / 2 : 0;
    if (call->waited_ns > limit_ns && (call->behind >= BEHIND_MIN || urgent)) {
        return OVERLOAD_WAITED;
    }
    bool hopeless = call->waited_ns + call->needed_ns > call->allowed_ns;
    return hopeless ? OVERLOAD_HOPELESS : OVERLOAD_RUN;
}

enum overload_verdict overload_take(struct overload_queue *q, const struct overload_call *call)
{
    bool stands = call->behind != 0 && call->queue_ns > q->wait_ns / 4;
    if (!stands && overload_is_calm(q)) {
        return OVERLOAD_RUN;
    }
    adapt(q, call->now_ns);
    COUNT(q->taken);
    if (!stands) {
        COUNT(q->quick);
        SET(q->standing_ns, 0);
        return OVERLOAD_RUN;
    }
    enum overload_verdict verdict = judge(q, call);
    if (verdict == OVERLOAD_WAITED) {
        COUNT(q->late);
    }
    return verdict;
}

/* ---- durations ---- */

static uint64_t moved(uint64_t mean, uint64_t sample, uint64_t weight)
{
    return mean == 0 ? sample : (mean * (weight - 1) + sample) / weight;
}

void overload_ran(struct overload_queue *q, uint64_t duration_ns)
{
    duration_ns = MIN(duration_ns, DURATION_MAX_MS * CHASSIS_NS_PER_MS);
    SET(q->mean_ns, moved(GET(q->mean_ns), duration_ns + 1, 32));
}

/* A quantile without samples (Ma et al., "Frugal Streaming", 2013): steps of 1 up and 9 down balance
 * where one of ten is below. */
void overload_method_ran(struct overload_method *m, uint64_t duration_ns)
{
    uint64_t short_ns = GET(m->short_ns), step = short_ns / 128;
    unsigned runs = GET(m->runs);
    if (runs < RUNS_MIN) {
        SET(m->runs, runs + 1);
        SET(m->short_ns, runs == 0 ? duration_ns : MIN(short_ns, duration_ns));
    } else {
        SET(m->short_ns, duration_ns < short_ns ? short_ns - 9 * step : short_ns + step + 1);
    }
}

uint64_t overload_method_needs_ns(const struct overload_method *m)
{
    return GET(m->runs) >= RUNS_MIN ? GET(m->short_ns) : 0;
}

void overload_method_waited(struct overload_method *m, uint64_t waited_ns, unsigned under_way)
{
    waited_ns = MIN(waited_ns, 3600 * CHASSIS_NS_PER_S);
    SET(m->waited_ns, moved(GET(m->waited_ns), waited_ns + 1, 16));
    SET(m->under_way, moved(GET(m->under_way), 256 * (uint64_t)MAX(under_way, 1), 16));
}

uint64_t overload_method_will_wait_ns(const struct overload_method *m, unsigned under_way)
{
    uint64_t then = GET(m->under_way);
    return then != 0 ? GET(m->waited_ns) * 256 / then * under_way : 0;
}
