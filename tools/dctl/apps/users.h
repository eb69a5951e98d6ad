/* The users of deployed services. With `isolate` each service has its own; the others share APP_USER.
 *
 * Invariants: systemd gives the data directory to a unit's user when the unit starts. So all units of a
 * service that run at one time have the same user.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_USERS_H
#define DCTL_APPS_USERS_H

#include "deployment/deployment.h"

/* "draft-app-orders". A name that is too long for a user, or has a dot or a capital, ends in a hash. */
const char *app_own_user_name(struct dctl *d, const char *service);
const char *app_user_name(struct dctl *d, const deploy_deployment *deployment);
/* Creates the service's own user and group, unless they exist. They are never removed. */
int app_create_user(struct dctl *d, const char *service, struct chassis_error *err);
/* Gives a file or folder to the user's group. */
int app_share(const char *path, const char *user, struct chassis_error *err);
/* Makes APP_RUN, so that this user can open its files there. */
int app_make_run_folder(struct dctl *d, const char *user, struct chassis_error *err);
/* Writes a file that only root and the user can read. */
int app_write_private(struct dctl *d, const char *path, const char *text, const char *user,
                      struct chassis_error *err);

#endif
