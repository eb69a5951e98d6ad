/* A machine's part in the roles of its services (deployment/rights.h). It calls its own Blueprint, and
 * leaves the present client alone. Without a platform it does nothing. */
#ifndef DCTL_APPS_ROLES_H
#define DCTL_APPS_ROLES_H

#include "deployment/deployment.h"

/* Before the deployment starts in place of `good`, which may be NULL. It fails only if Blueprint refuses
 * the rights of a new deployment: an unreachable one is a warning, and so is anything in a rollback. */
int app_grant_rights(struct dctl *d, const deploy_deployment *deployment,
                     const deploy_instance *good, struct chassis_error *err);
/* For a machine that follows updates, and so has no deployer. Problems are printed. */
void app_settle_rights(struct dctl *d, const char *service);

#endif
