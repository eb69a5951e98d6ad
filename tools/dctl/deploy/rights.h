/* The key `rights`, and the deployer's part in a service's roles (deployment/rights.h). */
#ifndef DCTL_DEPLOY_RIGHTS_H
#define DCTL_DEPLOY_RIGHTS_H

#include "keys.h"
#include "plan.h"

/* Reads the rights of all services, after their other keys. */
int deploy_read_rights(const struct deploy_reading *r, const struct chassis_yaml_node *services);
/* After a rollout: revokes what no machine needs any more. Problems are printed. */
void deploy_review_rights(struct dctl *d, const char *blueprints,
                          const deploy_deployment *deployment,
                          const struct deploy_targets *targets);

#endif
