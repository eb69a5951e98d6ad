/* Real threads of which one runs at a time, in seeded order and virtual time.
 *
 * A thread runs until it waits or pauses. Then the seed picks the next one. If all of them wait, the
 * clock jumps to the earliest deadline. The wrappers of wrap.h bring every wait of the program here.
 *
 * Invariants: only threads_wait and threads_pause let another thread run.
 * Threads: the one that runs. Before threads_start, and on threads that a shared library has
 * started, threads_active is false and nothing else may be called.
 */
#ifndef CHASSIS_TESTING_KIT_THREADS_H
#define CHASSIS_TESTING_KIT_THREADS_H

#include <pthread.h>

#include <chassis/buf.h>

#include "base/prng.h"

#define THREADS_NEVER UINT64_MAX
enum { THREADS_PATIENCE_S = 600 }; /* of virtual time, for a wait of the first thread */

/* Makes the caller the first thread. `stuck` runs when it has waited too long, and must not return. */
void threads_start(uint64_t seed, void (*stuck)(void));
bool threads_active(void);
struct chassis_prng *threads_prng(void);
uint64_t threads_now_ns(void); /* monotonic; each look takes a moment */
int64_t threads_wall_ns(void);
void threads_set_wall(int64_t wall_ns);
/* Grows while the first thread gets on. May be read in a signal handler. */
unsigned threads_progress(void);

/* Waits for a threads_wake of `object`. False: `until_ns` came first. */
bool threads_wait(const void *object, uint64_t until_ns);
/* The same for a lock, which the code at `place` wants. */
void threads_wait_for_lock(const void *lock, const void *place);
void threads_sleep(uint64_t ns);
void threads_wake(const void *object);
void threads_wake_one(const void *object);
/* The seed decides whether other threads run now. */
void threads_pause(void);
bool threads_any_pauses(void);
/* Between `true` and `false` this thread does not pause. */
void threads_hold(bool hold);

int threads_create(pthread_t *ret_handle, const pthread_attr_t *attributes, void *(*run)(void *),
                   void *data);
void threads_await_end(pthread_t handle);
/* Appends a line for each thread that waits for a lock. */
void threads_describe(struct chassis_buf *out);

#endif
