/* Agents: their calls, and the work that Draco does in their place.
 *
 * Threads and ownership: see executions/op.h.
 */
#ifndef DRACO_RPC_AGENTS_H
#define DRACO_RPC_AGENTS_H

#include "draco/rpc/op.h"

enum { DRACO_RENEW_MS = 1000 };

struct chassis_service draco_agent_service(struct replica *replica);

/* The answers are those of the RPCs. */
void draco_agents_take(struct draco_op *op, const EXT(TakeRequest) *request);
void draco_agents_beat(struct draco_op *op, const EXT(BeatRequest) *request);
void draco_agents_list(struct draco_op *op);
/* False unless `name` is fit for an agent. The operation has ended then. */
bool draco_agents_named(struct draco_op *op, const char *name);
/* A heartbeat for the attempts of these operations, whose answer nobody needs. */
void draco_agents_renew(struct draco *draco, const char *agent, struct draco_op *const *jobs,
                        size_t n);

/* Draco as the agent of http-json extensions. */
void draco_gateway_start(struct draco *draco);
/* Not on the loop. Waits for its attempts, at most for service.drain_grace. */
void draco_gateway_drain(struct chassis *c);
void draco_gateway_stop(void);
/* The leader calls the hooks that follow attempts. */
void draco_after_start(struct draco *draco);
void draco_after_stop(void);

#endif
