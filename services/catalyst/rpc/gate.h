/* Where a call runs in a cluster. Every node takes every call of Catalyst.
 *
 *     the gate is open          it runs here; all but a publish first wait for a read barrier
 *     another node leads        it is relayed there (relay.h), unless it was relayed already
 *     neither                   it waits for one of the two, at most CAT_LEADER_WAIT_MS
 *
 * Invariants: after cat_gate_dismiss and the tasks that it posts, no call begins on the loop.
 * Threads: the loop, but cat_gate_new on the thread that boots.
 * Ownership: the gate outlives all calls.
 */
#ifndef CAT_RPC_GATE_H
#define CAT_RPC_GATE_H

#include "catalyst/rpc/rpc.h"

struct cat_gate;

/* Before the server is made. It sees the methods whose data are `service` or `devices`. */
struct cat_gate *cat_gate_new(struct chassis *c, struct cat_service *service, const void *devices);
/* In a runner's start, when `service` has its loop and streams. */
void cat_gate_start(struct cat_gate *gate);
/* After the last call. */
void cat_gate_stop(struct cat_gate *gate);
void cat_gate_free(struct cat_gate *gate); /* NULL is fine */

void cat_gate_open(struct cat_gate *gate);
/* Holds new calls, and asks those that run to end as in a drain. Posts `idle` when they have. */
void cat_gate_close(struct cat_gate *gate, struct chassis_task *idle);
/* Likewise, but calls that have not begun are refused, and the others are forgotten. */
void cat_gate_dismiss(struct cat_gate *gate);

#endif
