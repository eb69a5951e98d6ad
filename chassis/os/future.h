/* Waiting for another thread. Not for hot paths: everything here allocates.
 *
 * A future carries one result to one waiting thread. It is completed once and waited for once, in
 * either order. The later of the two frees it, so the waiter may give up early.
 * Threads: any. Timeouts run on the monotonic clock.
 */
#ifndef CHASSIS_OS_FUTURE_H
#define CHASSIS_OS_FUTURE_H

#include <stdatomic.h>

#include <chassis/buf.h>
#include <chassis/error.h>
#include <chassis/executor.h>

struct chassis_future *chassis_future_new(void);
/* Both have the form of a callback whose data is the future. `done` completes it with 0. */
void chassis_future_complete(int status, const char *text, void *future);
void chassis_future_done(void *future);
void chassis_future_wait(struct chassis_future *future);
/* The result, or CHASSIS_DEADLINE_EXCEEDED with `timeout_text`. UINT64_MAX = no timeout. */
int chassis_future_wait_for(struct chassis_future *future, uint64_t timeout_ms,
                            const char *timeout_text, struct chassis_error *err);

/* Bytes that go with the result. Write them before the future is completed. */
struct chassis_buf *chassis_future_bytes(struct chassis_future *future);
/* The result, or CHASSIS_CANCELLED with `stop_text` within 100 ms after `stop` became true.
 * `ret_bytes` may be NULL. */
int chassis_future_wait_unless(struct chassis_future *future, const atomic_bool *stop,
                               const char *stop_text, struct chassis_buf *ret_bytes,
                               struct chassis_error *err);

/* Runs `fn` on the executor, in order with its other tasks. */
void chassis_os_post_call(struct chassis_executor *executor, void (*fn)(void *data), void *data);
/* The same, and waits for it. Not from the executor itself. */
void chassis_os_call(struct chassis_executor *executor, void (*fn)(void *data), void *data);

#endif
