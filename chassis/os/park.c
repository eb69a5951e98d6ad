#include "os/park.h"

#include <errno.h>
#include <limits.h>
#include <linux/futex.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/assert.h"
#include "os/os.h"

enum { AWAKE, PARKED, UNPARKED };
enum {
    BITS = 32,
    SLOTS = OS_PARK_FUTEXES * BITS, /* a thread that shares its slot is at worst woken in vain */
    LINGER_NS_PER_THREAD = 100 * 1000,
    LINGER_NS_MAX = 1000 * 1000,
};

static atomic_uint futexes[OS_PARK_FUTEXES]; /* each counts its wake-ups */
static atomic_uint lingering;                /* a futex; odd while threads linger */
/* By reason. Briefly below 0 if a thread runs before it is counted. */
static atomic_int waking[OS_PARK_FOR_ANY];
/* Threads that have woken during this lingering, and have not parked again. Without them, the last one
 * on another processor would come too late, and each batch would split a little more. */
static atomic_int running;
static _Thread_local unsigned running_in; /* the value of `lingering` under which it is counted */

/* Sleeps if the futex still has the value `seen`. False if the time is up. */
static bool wait_on_futex(atomic_uint *futex, unsigned seen, uint32_t bits, uint64_t until_ns)
{
    /* Not a timespec, which has another form on 32-bit systems with a time_t of 64 bits. */
    const long until[] = {(long)(until_ns / CHASSIS_NS_PER_S), (long)(until_ns % CHASSIS_NS_PER_S)};
    long rc = syscall(SYS_futex, futex, FUTEX_WAIT_BITSET_PRIVATE, seen,
                      until_ns == UINT64_MAX ? NULL : until, NULL, bits);
    return rc == 0 || errno != ETIMEDOUT;
}

static void wake_futex(atomic_uint *futex, uint32_t bits)
{
    (void)syscall(SYS_futex, futex, FUTEX_WAKE_BITSET_PRIVATE, INT_MAX, NULL, NULL, bits);
}

/* ---- lingering ---- */

unsigned os_count_waking(enum os_park_reason reason)
{
    int n = reason == OS_PARK_FOR_ANY ? waking[OS_PARK_FOR_TASK] + waking[OS_PARK_FOR_ANSWER]
                                      : waking[reason];
    return (unsigned)MAX(n, 0);
}

static void end_lingering(unsigned seen)
{
    if (seen % 2 == 1 && atomic_compare_exchange_strong(&lingering, &seen, seen + 1)) {
        atomic_store(&running, 0); /* a miscount by a race ends here */
        wake_futex(&lingering, FUTEX_BITSET_MATCH_ANY);
    }
}

static void begin_running(void)
{
    unsigned seen = atomic_load(&lingering);
    if (seen % 2 == 1) {
        running_in = seen;
        atomic_fetch_add(&running, 1);
    }
}

static void end_running(unsigned seen)
{
    if (running_in == seen && seen % 2 == 1) {
        atomic_fetch_sub(&running, 1);
    }
    running_in = 0;
}

/* It announces itself before it counts, so that the last waking thread cannot miss it. */
void os_linger(void)
{
    unsigned seen = atomic_fetch_or(&lingering, 1) | 1;
    end_running(seen);
    uint64_t n = os_count_waking(OS_PARK_FOR_ANY);
    uint64_t ns = MIN((n + 1) * LINGER_NS_PER_THREAD, LINGER_NS_MAX);
    if ((n == 0 && running <= 0) ||
        !wait_on_futex(&lingering, seen, FUTEX_BITSET_MATCH_ANY, chassis_os_monotonic_ns() + ns)) {
        end_lingering(seen);
    }
}

void os_end_lingering_if_last(void)
{
    unsigned seen = atomic_load(&lingering);
    end_running(seen);
    if (seen % 2 == 1 && os_count_waking(OS_PARK_FOR_ANY) == 0 && running <= 0) {
        end_lingering(seen);
    }
}

/* ---- parking ---- */

void os_parker_init(struct os_parker *parker, enum os_park_reason reason)
{
    static atomic_uint threads_seen;
    static _Thread_local unsigned slot = SLOTS;
    CHASSIS_ASSERT(reason != OS_PARK_FOR_ANY);
    if (slot == SLOTS) {
        slot = atomic_fetch_add(&threads_seen, 1) % SLOTS;
    }
    atomic_init(&parker->state, AWAKE);
    parker->slot = slot;
    parker->reason = reason;
}

static bool move_parker(struct os_parker *parker, unsigned from, unsigned to)
{
    bool moved = atomic_compare_exchange_strong(&parker->state, &from, to);
    CHASSIS_ASSERT(moved || from == UNPARKED);
    return moved;
}

/* The futex is read before the state, and is raised after it. So no wake-up is lost between the two. */
bool os_park(struct os_parker *parker, uint64_t until_ns)
{
    atomic_uint *futex = &futexes[parker->slot / BITS];
    os_end_lingering_if_last();
    if (!move_parker(parker, AWAKE, PARKED)) {
        return true;
    }
    for (unsigned seen = *futex; parker->state == PARKED; seen = *futex) {
        if (!wait_on_futex(futex, seen, 1U << parker->slot % BITS, until_ns) &&
            move_parker(parker, PARKED, AWAKE)) {
            return false;
        }
    }
    begin_running();
    atomic_fetch_sub(&waking[parker->reason], 1);
    return true;
}

void os_unpark(struct os_parker *parker, struct os_wakeups *wakeups)
{
    unsigned slot = parker->slot;
    enum os_park_reason reason = parker->reason;
    unsigned before = atomic_exchange(&parker->state, UNPARKED);
    CHASSIS_ASSERT(before != UNPARKED);
    if (before == PARKED) {
        atomic_fetch_add(&waking[reason], 1);
        wakeups->bits[slot / BITS] |= 1U << slot % BITS;
        wakeups->n++;
    }
}

void os_wake_all(struct os_wakeups *wakeups)
{
    if (wakeups->n == 0) {
        return;
    }
    for (unsigned i = 0; i < OS_PARK_FUTEXES; i++) {
        if (wakeups->bits[i] != 0) {
            atomic_fetch_add(&futexes[i], 1);
            wake_futex(&futexes[i], wakeups->bits[i]);
        }
    }
    *wakeups = (struct os_wakeups){0};
}
