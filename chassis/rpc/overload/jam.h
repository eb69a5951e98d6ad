/* A limit on the handlers of one method, for waits that nobody reports.
 *
 * Handlers that wait for something scarce, such as a connection of their own pool, look like handlers
 * that need more threads. With each thread they take longer, until all miss their deadlines. So once
 * many miss it, only as many run as can finish in half of their time.
 *
 *     open ──a fifth of the calls miss their deadline──▶ jammed
 *       ▲───────nothing was refused for a while────────────┤
 *       ╰──after a pause◀──a call that ran alone was slow──╯   (fewer handlers do not help)
 *
 * Threads: any, without a lock. Apart from `running`, a lost update does no harm.
 */
#ifndef CHASSIS_RPC_OVERLOAD_JAM_H
#define CHASSIS_RPC_OVERLOAD_JAM_H

#include <stdatomic.h>

#include <chassis/call.h>

struct overload_jam { /* zeroed at first */
    atomic_uint running;
    atomic_uint_fast64_t mean_ns, mean_running; /* of recent calls; the second in 256ths */
    atomic_uint_fast64_t best_ns;               /* the shortest of all */
    atomic_uint missed;                         /* of recent calls, in 65536ths */
    atomic_uint_fast64_t since_ns;              /* 0 = open */
    atomic_uint_fast64_t needed_ns;             /* when the limit was last needed */
    atomic_uint_fast64_t pause_until_ns;
};

/* 0: the call is refused. Else the number of handlers with this one, which `end` must follow. */
unsigned overload_jam_begin(struct overload_jam *jam, uint64_t now_ns, uint64_t left_ns,
                            enum chassis_priority priority, bool may_refuse);
/* `running` and `left_ns` are those of its beginning. */
void overload_jam_end(struct overload_jam *jam, uint64_t now_ns, unsigned running, uint64_t left_ns,
                      uint64_t duration_ns);
/* Instead of `end`: the handler was not called after all. */
void overload_jam_skip(struct overload_jam *jam);

#endif
