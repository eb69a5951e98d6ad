/* Parks threads so that one system call can wake many, and lets a writer wait for their results.
 *
 *     parked ──unpark──▶ waking ──it gets a processor──▶ running ──park──▶ parked
 *
 * While threads are waking, more calls or answers are about to come. A thread that would write one now
 * lingers instead, and then writes them all. A lone request finds no waking thread, and never lingers.
 *
 * Threads: any.
 */
#ifndef CHASSIS_OS_PARK_H
#define CHASSIS_OS_PARK_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { OS_PARK_FUTEXES = 8 };

enum os_park_reason { OS_PARK_FOR_TASK = 1, OS_PARK_FOR_ANSWER = 2, OS_PARK_FOR_ANY = 3 };

/* Is unparked once, before or while its thread waits. It may be gone right after that. */
struct os_parker {
    atomic_uint state;
    unsigned slot; /* chooses the futex and its bit */
    enum os_park_reason reason;
};

/* Threads that are unparked and still asleep. Zero is none. */
struct os_wakeups {
    unsigned n;
    uint32_t bits[OS_PARK_FUTEXES];
};

/* On the thread that will park. */
void os_parker_init(struct os_parker *parker, enum os_park_reason reason);
/* Sleeps until it is unparked. False at `until_ns` (UINT64_MAX = never); it may then park again. */
bool os_park(struct os_parker *parker, uint64_t until_ns);
/* Makes no system call, so a lock may be held. os_wake_all must follow. */
void os_unpark(struct os_parker *parker, struct os_wakeups *wakeups);
void os_wake_all(struct os_wakeups *wakeups);

unsigned os_count_waking(enum os_park_reason reason);
/* Sleeps until the waking threads have run and parked again, but for 1 ms at most. */
void os_linger(void);
/* Counts as parking for those who linger. Call it before any other wait for a task or an answer. */
void os_end_lingering_if_last(void);

#endif
