/* Starts threads that leave the process' signals to others, and that can report their own crash.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BASE_THREADS_H
#define CHASSIS_BASE_THREADS_H

#include <pthread.h>
#include <signal.h>

/* The signals by which a thread crashes. If it blocks one, Linux runs no handler for it. */
#define CHASSIS_FATAL_SIGNALS SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGSYS, SIGABRT

/* As pthread_create. The thread blocks all signals but the fatal ones and SIGPROF, and has a signal
 * stack. */
int chassis_thread_create(pthread_t *ret_thread, const pthread_attr_t *attributes,
                          void *(*run)(void *data), void *data);

/* Gives the calling thread a stack for signal handlers, so that they run after a stack overflow.
 * NULL if it has one already, or if there is no memory. */
void *chassis_signal_stack_open(void);
/* On the same thread. NULL is fine. */
void chassis_signal_stack_close(void *stack);

#endif
