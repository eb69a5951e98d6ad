/* A deployed service whose files come from a backup.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_RESTORED_H
#define DCTL_APPS_RESTORED_H

#include "apps.h"

/* Empty files beside the state. The first keeps the service from starting. With the second it ignores
 * raft.members, which names the machines from before the restore. */
#define APP_RESTORING   "restoring"
#define APP_NEW_CLUSTER "new-cluster"
/* In the data directory of a replicated service, until it is restored from that. */
#define APP_CHECKPOINT "restore.draft"

/* APP_FOLDERS/SERVICE/NAME */
const char *app_path(struct dctl *d, const char *service, const char *name);
/* NULL unless it is deployed here. */
const deploy_instance *app_good_instance(struct dctl *d, const char *service);
/* Whether its configuration names a certificate, in place of the one that the machine gets for it. */
bool app_has_own_certificate(struct dctl *d, const deploy_instance *instance);
/* Fails while APP_RESTORING exists. */
int app_check_restored(struct dctl *d, const char *service, struct chassis_error *err);
/* Unpacks the release, so that a command can run in it before the service starts. */
int app_prepare_restored(struct dctl *d, const deploy_deployment *p, struct chassis_error *err);
/* Unpacks the release, gets a new certificate, and starts the service. It needs app_lock, and can be repeated. */
int app_start_restored(struct dctl *d, const char *service, struct chassis_error *err);
/* Forgets earlier crashes, which app_await_restored would count. Call it before app_resume. */
void app_forget_crashes(struct dctl *d, const char *service);
/* Waits until it is ready. */
int app_await_restored(struct dctl *d, const char *service, struct chassis_error *err);

#endif
