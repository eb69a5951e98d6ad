/* What a queue of calls refuses in overload: the algorithm alone, with the time passed in.
 *
 * A call is judged twice. When it is taken, by its wait: CoDel (Nichols, Jacobson 2012) in Maurer's
 * form for servers ("Fail at Scale", 2015). When it arrives, by its rank: DAGOR (Zhou et al. 2018).
 * What the first refuses teaches the second how much to refuse.
 *
 *     calm ──calls wait──▶ standing ──for 5 × limit──▶ late calls are refused ──▶ share > 0
 *       ▲────the queue is short────╯                                                 │
 *       ╰──────────────────────── the share has fallen to 0 ◀────────────────────────╯
 *
 * Threads: any, without a lock. These are estimates, so a lost update does no harm. While a queue is
 * calm, only its mean is written.
 */
#ifndef CHASSIS_RPC_OVERLOAD_QUEUE_H
#define CHASSIS_RPC_OVERLOAD_QUEUE_H

#include <stdatomic.h>

#include "rpc/rank.h"

struct overload_queue { /* zeroed, with `wait_ns` set */
    uint64_t wait_ns;   /* the least limit; not 0 */
    atomic_uint_fast64_t mean_ns;
    atomic_uint_fast64_t standing_ns, taken_ns; /* since when calls wait; the last look */
    atomic_uint share;                          /* refused on arrival, of RPC_RANKS */
    atomic_uint least_rank[RPC_PRIORITIES];     /* that is admitted */
    /* Since the share was last adapted. */
    atomic_uint_fast64_t adapted_ns;
    atomic_uint arrived[RPC_PRIORITIES], refused, taken, late, quick;
};

static inline bool overload_is_calm(const struct overload_queue *q)
{
    return atomic_load_explicit(&q->standing_ns, memory_order_relaxed) == 0 &&
           atomic_load_explicit(&q->share, memory_order_relaxed) == 0;
}

/* A call arrives; not needed while the queue is calm. Without `crowded` it would not wait, and is
 * admitted whatever its rank. */
bool overload_admits(struct overload_queue *q, uint64_t now_ns, enum chassis_priority priority,
                     uint32_t rank, bool crowded);

/* `crowded` for a wait that is estimated. Less than one duration means that the only other call is the
 * one at work: without this one, nothing would follow it. */
bool overload_is_crowded(const struct overload_queue *q, uint64_t will_wait_ns);

struct overload_call {
    uint64_t now_ns;
    uint64_t waited_ns;
    uint64_t queue_ns;   /* how long the queue is; as a rule `waited_ns` */
    uint64_t allowed_ns; /* by the caller, in all; UINT64_MAX = no limit */
    uint64_t needed_ns;  /* by nine of ten calls of its method; 0 = unknown */
    unsigned behind;     /* other calls that wait */
    enum chassis_priority priority;
    bool can_grow; /* a thread will be added if calls go on waiting */
};
enum overload_verdict { OVERLOAD_RUN, OVERLOAD_WAITED, OVERLOAD_HOPELESS };

enum overload_verdict overload_take(struct overload_queue *q, const struct overload_call *call);
uint64_t overload_limit_ns(const struct overload_queue *q, uint64_t allowed_ns);
/* A handler took so long, without the waits that it reported. */
void overload_ran(struct overload_queue *q, uint64_t duration_ns);

/* What is known of one method. Zeroed at first. */
struct overload_method {
    atomic_uint_fast64_t short_ns; /* nine of ten calls take longer */
    atomic_uint runs;              /* stops counting once `short_ns` is usable */
    /* Means over its recent calls: the reported wait, and in 256ths the calls that were under way. */
    atomic_uint_fast64_t waited_ns, under_way;
};
void overload_method_ran(struct overload_method *m, uint64_t duration_ns);
uint64_t overload_method_needs_ns(const struct overload_method *m); /* 0 = unknown */
/* A call began as one of `under_way`, and has reported `waited_ns` in a queue of the service. */
void overload_method_waited(struct overload_method *m, uint64_t waited_ns, unsigned under_way);
/* What a call that begins now would report. A report comes only after the wait, and a limit that
 * followed reports would swing. The number under way is known at once, and the wait grows with it. */
uint64_t overload_method_will_wait_ns(const struct overload_method *m, unsigned under_way);

#endif
