/* The rate of each caller: GCRA (ITU-T I.371), a token bucket without timers. A caller may make a
 * second's calls at once.
 *
 * The table has a fixed size. When it is full, it forgets those who are furthest below their rate.
 * Threads: any.
 */
#ifndef CHASSIS_RPC_OVERLOAD_RATE_H
#define CHASSIS_RPC_OVERLOAD_RATE_H

#include <stdint.h>

#include <chassis/buf.h>

struct overload_rate;

struct overload_rate *overload_rate_new(uint32_t calls_per_s); /* not 0 */
void overload_rate_free(struct overload_rate *rate);           /* NULL is fine */
/* 0: the call is admitted and counted. Else the time after which the next one would be. */
uint64_t overload_rate_wait_ns(struct overload_rate *rate, struct chassis_view caller,
                               uint64_t now_ns);

#endif
