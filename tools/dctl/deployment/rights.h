/* The roles of deployed services in the access rules.
 *
 *     draft.app.NAME    what lies under the service's name, and its key `rights`
 *     draft.env.NAME    finding and calling the services of an environment
 *     draft.unisolated  all rights, for projects without `isolate`; only dctl setup creates it
 *
 * Invariants: no other role is changed. Rights are granted before a deployment starts, and revoked only
 * when no deployment runs that has them. Roles are bound to the service's certificate if it has one of
 * ours, because whatever it calls learns its token.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOYMENT_RIGHTS_H
#define DCTL_DEPLOYMENT_RIGHTS_H

#include "deployment.h"

enum { DEPLOY_RIGHTS_MAX = 64 };

/* Validates one item of `rights`. CHASSIS_INVALID_ARGUMENT. */
int deploy_check_right(struct dctl *d, const char *text, struct chassis_error *err);

/* These two call the present client, as an operator. While the rules are off, a change that Blueprint
 * refuses is no error. */

/* Adds what the deployment needs. `by_token`: the service has no certificate app-NAME. */
int deploy_grant_rights(struct dctl *d, const deploy_deployment *deployment, bool by_token,
                        struct chassis_error *err);
/* Gives the service exactly the rights of the deployments that run. `states` are those of all its
 * machines. */
int deploy_settle_rights(struct dctl *d, const char *service, const deploy_state *const *states,
                         size_t n_states, struct chassis_error *err);

#endif
