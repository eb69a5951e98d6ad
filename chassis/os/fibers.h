/* Fibers: functions with stacks of their own, which give their thread back while they wait.
 *
 *     start ──▶ running ──yield──▶ waiting ──wake──▶ ready ──resume──▶ running ──return──▶ spare
 *
 * Invariants: a fiber never changes its thread. Its stack is as large as a thread's, above a guard.
 * Threads: `wake` on any, the rest on the thread that has the fibers.
 */
#ifndef CHASSIS_OS_FIBERS_H
#define CHASSIS_OS_FIBERS_H

#include <poll.h>
#include <stdbool.h>
#include <stddef.h>

/* Of one thread. With 32 bits, 64 stacks on each of a few threads would take most addresses. */
enum { OS_FIBERS_MAX = sizeof(void *) > 4 ? 64 : 16 };

struct os_fiber;

/* The work that fibers wait for. Their thread does it for all of them together. */
struct os_fiber_io {
    void (*send)(void); /* begins what they have asked for */
    /* poll() for up to two descriptors, which meanwhile goes on with that work. */
    void (*poll)(struct pollfd *fds, size_t n, int ms);
    bool (*is_busy)(void); /* some may outlast its fiber, such as a cancelled call */
};

/* ---- for a thread that can have fibers ---- */

void os_fibers_open(void);
void os_fibers_close(void); /* it first runs all to their ends */
bool os_fibers_are_open(void);
/* Whether some have not returned, or have left work. The thread must then wait by os_fibers_poll. */
bool os_fibers_exist(void);
bool os_fibers_are_ready(void);
/* Returns when `fd` is readable, which is the result, when a fiber is ready, or after `ms`. */
bool os_fibers_poll(int fd, int ms);
void os_fibers_resume(void); /* those that are ready */
void os_fibers_send(void);   /* after some have run */

/* Runs the function until it yields or returns. False if there is no room for another fiber. */
bool os_fiber_start(void (*run)(void *data), void *data);

/* ---- for code that may be on a fiber ---- */

bool os_is_on_fiber(void);
/* Says that the code takes what another fiber could block on. Its fiber, if any, yields no more. */
void os_fiber_pin(void);
void os_fiber_unpin(void); /* undoes one pin, if the code knows when it gives that back */
/* The running fiber. NULL if there is none, or if it may not yield now. */
struct os_fiber *os_fiber_get_yielding(void);
/* The caller puts its thread-local state aside. Another fiber may see and change all of it. */
void os_fiber_yield(const struct os_fiber_io *io);
void os_fiber_wake(struct os_fiber *fiber); /* once for each yield */

#endif
