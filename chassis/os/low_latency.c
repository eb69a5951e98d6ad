/* Scheduling of threads that others wait for. */
#include <linux/sched.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "os/os.h"

/* The argument of sched_setattr(2). The kernel's header for it clashes with <pthread.h>. */
struct scheduling {
    uint32_t size, sched_policy;
    uint64_t sched_flags;
    int32_t sched_nice;
    uint32_t sched_priority;
    uint64_t sched_runtime, sched_deadline, sched_period;
};

enum { SLICE_NS = 100 * 1000 };

/* Linux reads the slice from sched_runtime since 6.12. New threads and processes do not inherit
 * it. They would also lose a negative nice value, so a thread that has one, or another policy,
 * is left alone. */
void chassis_os_low_latency(void)
{
    struct scheduling attr = {.size = sizeof attr};
    if (syscall(SYS_sched_getattr, 0, &attr, sizeof attr, 0) == 0 &&
        attr.sched_policy == SCHED_NORMAL && attr.sched_nice >= 0) {
        attr.sched_flags |= SCHED_FLAG_RESET_ON_FORK;
        attr.sched_runtime = SLICE_NS;
        (void)syscall(SYS_sched_setattr, 0, &attr, 0);
    }
}
