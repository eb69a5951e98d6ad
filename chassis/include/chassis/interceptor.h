/* Interceptors: code of your own around every call of a service, such as a check of rights.
 *
 * They see the calls of your methods and HTTP routes, by every transport. They do not see health
 * checks, reflection, or the calls between the nodes of a cluster.
 * Invariants: they begin in the order in which they were added, and end in the reverse order.
 * Threads: `begin` on the thread that received the call, also after a later decision. `end` on the
 * thread that ends the call. Neither may block. chassis_current() is the call in both.
 */
#ifndef CHASSIS_INTERCEPTOR_H
#define CHASSIS_INTERCEPTOR_H

#include <stdint.h>

#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;
struct chassis_call;

struct chassis_interceptor {
    const char *name;
    /* After the built-in checks, and before the method's code. 0 = go on. CHASSIS_BUSY = the decision
     * comes with chassis_call_decide. Anything else refuses the call with `err`. May be NULL. */
    int (*begin)(struct chassis_call *call, void *data, struct chassis_error *err);
    /* Once for each call that this interceptor began, also if it refused it. May be NULL. */
    void (*end)(struct chassis_call *call, int code, uint64_t duration_ns, void *data);
    void *data;
};
/* Copied; the name is borrowed. */
void chassis_with_interceptor(struct chassis *c, const struct chassis_interceptor *interceptor);
/* Exactly once after CHASSIS_BUSY, from any thread, also for a call that was cancelled meanwhile.
 * The call lives until then. `err` NULL = go on. */
void chassis_call_decide(struct chassis_call *call, const struct chassis_error *err);

#ifdef __cplusplus
}
#endif

#endif
