/* Whether the handler of a method is short, judged by its recent runs.
 *
 * A long run on the thread that receives calls delays others. Their number and their wait both grow
 * with its duration, so the method has to make up for it with the square of that in short runs.
 *
 * Threads: any, without a lock; a lost update does no harm. Short runs of a short method write nothing.
 */
#ifndef CHASSIS_RPC_BREVITY_H
#define CHASSIS_RPC_BREVITY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum {
    RPC_SHORT_NS = 500000, /* has room for one statement on a database nearby */
    RPC_SHORT_RUNS_AT_FIRST = 32,
    RPC_SHORT_RUNS_MAX = 90000, /* after a run of 75 ms or more */
};

struct rpc_brevity {
    atomic_uint runs_owed;        /* RPC_SHORT_RUNS_AT_FIRST at first */
    atomic_bool waits;            /* its latest long run has slept, and not only computed */
    atomic_uint thread_runs_owed; /* before it gets a fiber again */
    atomic_uint fiber_penalty;    /* what the latest long run on a fiber has cost; it decays */
};

static inline bool rpc_is_short(const struct rpc_brevity *b)
{
    return atomic_load_explicit(&b->runs_owed, memory_order_relaxed) == 0;
}

static inline unsigned rpc_count_runs_owed(uint64_t duration_ns)
{
    double times = 2.0 * (double)duration_ns / RPC_SHORT_NS, square = times * times;
    return square < RPC_SHORT_RUNS_MAX ? (unsigned)square : RPC_SHORT_RUNS_MAX;
}

static inline void rpc_brevity_note(struct rpc_brevity *b, uint64_t duration_ns)
{
    unsigned owed = atomic_load_explicit(&b->runs_owed, memory_order_relaxed);
    if (duration_ns <= RPC_SHORT_NS) {
        if (owed != 0) { /* not a store, which could undo the news of a long run */
            atomic_compare_exchange_strong(&b->runs_owed, &owed, owed - 1);
        }
        return;
    }
    unsigned runs = rpc_count_runs_owed(duration_ns);
    if (runs > owed) {
        atomic_store_explicit(&b->runs_owed, runs, memory_order_relaxed);
    }
}

/* Whether the next run may be on a fiber. If not, it counts that run. */
static inline bool rpc_brevity_take_fiber(struct rpc_brevity *b)
{
    unsigned owed = atomic_load_explicit(&b->thread_runs_owed, memory_order_relaxed);
    if (owed != 0) {
        atomic_compare_exchange_strong(&b->thread_runs_owed, &owed, owed - 1);
    }
    return owed == 0;
}

/* Notes how long a fiber has kept its thread. Only a fiber shows whether a method waits in other ways
 * than for its calls. So each try that fails costs twice as much as the one before. */
static inline void rpc_brevity_note_fiber(struct rpc_brevity *b, uint64_t duration_ns)
{
    unsigned penalty = atomic_load_explicit(&b->fiber_penalty, memory_order_relaxed);
    if (atomic_load_explicit(&b->thread_runs_owed, memory_order_relaxed) != 0) {
        return; /* the fibers of one try count once */
    }
    if (duration_ns > RPC_SHORT_NS) {
        unsigned runs = rpc_count_runs_owed(duration_ns);
        penalty = penalty < RPC_SHORT_RUNS_MAX / 2 ? 2 * penalty : RPC_SHORT_RUNS_MAX;
        penalty = penalty < runs ? runs : penalty;
        atomic_store_explicit(&b->fiber_penalty, penalty, memory_order_relaxed);
        atomic_store_explicit(&b->thread_runs_owed, penalty, memory_order_relaxed);
    } else if (penalty != 0) {
        atomic_store_explicit(&b->fiber_penalty, penalty - penalty / 64 - 1, memory_order_relaxed);
    }
}

#endif
