/* The executors' binary heap of timers, earliest first. Ties keep the order of arming.
 *
 * Invariants: an armed timer is in exactly one heap, at slot - 1. Slot 0 means not armed.
 * Threads: one owner. Ownership: timers are the caller's memory. */
#ifndef CHASSIS_OS_TIMERS_H
#define CHASSIS_OS_TIMERS_H

#include <chassis/executor.h>

struct chassis_timers {
    struct chassis_timer **heap;
    uint32_t n, cap;
    uint64_t next_sequence;
};

void chassis_timers_fini(struct chassis_timers *timers); /* disarms all timers */
/* Adds a delay without overflow. The result stays below UINT64_MAX, which means "no timer". */
static inline uint64_t chassis_timers_add_delay(uint64_t now_ns, uint64_t delay_ns)
{
    return delay_ns < UINT64_MAX - 1 - now_ns ? now_ns + delay_ns : UINT64_MAX - 1;
}
/* Arm, or re-arm, for the absolute time `due_ns`. */
void chassis_timers_arm(struct chassis_timers *timers, struct chassis_timer *timer,
                        uint64_t due_ns);
/* A timer that is not armed is left alone. */
void chassis_timers_cancel(struct chassis_timers *timers, struct chassis_timer *timer);
/* The earliest timer, NULL if there is none. */
static inline struct chassis_timer *chassis_timers_first(const struct chassis_timers *timers)
{
    return timers->n != 0 ? timers->heap[0] : NULL;
}
/* Take the earliest timer out if it is due at `now_ns`. */
struct chassis_timer *chassis_timers_take_due(struct chassis_timers *timers, uint64_t now_ns);

#endif
