/* How the chassis' own parts learn that a call was cancelled. on_cancel stays the author's.
 *
 *     watch.cancelled = wake_me;
 *     if (chassis_call_watch_cancel(call, &watch)) {
 *         … wait, at most for chassis_call_time_left_ns(call) …
 *         chassis_call_unwatch_cancel(call, &watch);
 *     }
 *
 * A watcher minds the deadline itself: it need not be told when that passes.
 * Threads: any. Ownership: the watch is the caller's memory. The caller keeps the call alive until it
 * has unwatched: it is the handler, or has a reference.
 */
#ifndef CHASSIS_RPC_CANCEL_H
#define CHASSIS_RPC_CANCEL_H

#include <chassis/call.h>

struct chassis_cancel_watch {
    /* At most once, on the thread that cancels, without a lock of the call. It must not block. */
    void (*cancelled)(struct chassis_cancel_watch *watch);
    /* Private. */
    struct chassis_cancel_watch *next, **at;
};

/* False: the call is cancelled already, and nothing is watched. */
bool chassis_call_watch_cancel(struct chassis_call *call, struct chassis_cancel_watch *watch);
/* Afterwards `cancelled` runs on no other thread, and will not begin. So hold no lock that it takes.
 * Also fine inside `cancelled`, after it, and for a zeroed watch. */
void chassis_call_unwatch_cancel(struct chassis_call *call, struct chassis_cancel_watch *watch);

#endif
