/* gRPC between the services and the other programs of an environment.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOY_GRPC_H
#define DCTL_DEPLOY_GRPC_H

#include "keys.h"

struct deploy_rollout;

/* Reads the keys `protocol` and `local_routes`. */
int deploy_read_grpc(const struct deploy_reading *r, const struct chassis_yaml_node *service,
                     deploy_program *program);
/* Gives each service on the chassis the names of the programs that serve gRPC. */
void deploy_mark_plain_targets(struct dctl *d, struct deploy_environment *e);
/* After a deployment that is done: deletes the local routes that only earlier ones had, and warns if
 * Fuse cannot serve the present ones. Problems are printed. */
void deploy_review_local_routes(struct deploy_rollout *r);

#endif
