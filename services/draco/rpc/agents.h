/* The operations of agents: Take, Beat and List.
 *
 * Threads and ownership: see op.h.
 */
#ifndef DRACO_RPC_AGENTS_H
#define DRACO_RPC_AGENTS_H

#include "draco/rpc/op.h"

enum { DRACO_RENEW_MS = 1000 };

/* The answers are those of the RPCs. */
void draco_agents_take(struct draco_op *op, const EXT(TakeRequest) *request);
void draco_agents_beat(struct draco_op *op, const EXT(BeatRequest) *request);
void draco_agents_list(struct draco_op *op);
/* False unless `name` is fit for an agent. The operation has ended then. */
bool draco_agents_named(struct draco_op *op, const char *name);
/* A heartbeat for the attempts of these operations, whose answer nobody needs. */
void draco_agents_renew(struct draco *draco, const char *agent, struct draco_op *const *jobs,
                        size_t n);

#endif
