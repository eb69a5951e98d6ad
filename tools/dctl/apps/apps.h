/* The deployed services of this machine. docs/internals/deploying.md explains the steps.
 *
 * Invariants: the file `state` of a service is the truth, and a commit is one synced rename of it.
 * Units are derived from it and live in /run, so a trial does not survive a reboot. No step needs
 * Blueprint, a network or a writable /etc, except to get a certificate, new rights or a new user.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_APPS_H
#define DCTL_APPS_APPS_H

#include "deployment/deployment.h"

#define APP_STORE    "/var/lib/draft" /* has blobs/sha256/DIGEST, as a release's layout */
#define APP_BLOBS    APP_STORE "/blobs/sha256"
#define APP_RELEASES APP_STORE "/releases"
#define APP_FOLDERS  APP_STORE "/apps" /* NAME/state, data, secrets, tls */
#define APP_RUN      "/run/draft/apps"
#define APP_USER     "draft-app"

/* Begins the name in a service's certificate, so that it cannot be that of an operator. */
#define APP_HOLDER_PREFIX "app-"

#define FOLLOWER_FOLDER APP_STORE "/updates"
#define FOLLOWER_SOURCE FOLLOWER_FOLDER "/source" /* it exists while the machine follows updates */

/* --- store.c --- */

/* Makes the folders, and waits for another step on this machine. Close the result. The steps below
 * need it. */
int app_lock(struct dctl *d, struct chassis_error *err);
/* Whether APP_BLOBS has the blob, intact. A damaged one is removed. */
bool app_has_blob(struct dctl *d, const deploy_blob *blob);
/* CHASSIS_NO_SPACE unless the missing blobs and the unpacked release fit. */
int app_check_room(struct dctl *d, const deploy_deployment *deployment, struct chassis_error *err);
/* Removes the releases and blobs that no state names. */
void app_collect_garbage(struct dctl *d);

/* --- state_file.c --- */

/* A service that was never deployed here has an empty state. CHASSIS_CORRUPT. */
int app_state_read(struct dctl *d, const char *service, deploy_state **ret_state,
                   struct chassis_error *err);
/* Renames a damaged state to state.damaged, so that the service can be deployed again. */
int app_state_set_aside(struct dctl *d, const char *service, struct chassis_error *err);
/* Their names, sorted. The list ends with NULL. */
const char *const *app_services(struct dctl *d);

/* --- prepare.c --- */

/* Verifies and unpacks the blobs, looks for the secrets and checks the configuration. Nothing that
 * runs changes. A number below the machine's last is CHASSIS_ABORTED. Without `isolate`, a program's
 * ports begin to be closed only `by_deployer`, because somebody then reads of it. */
int app_prepare(struct dctl *d, const deploy_deployment *deployment, bool by_deployer,
                struct chassis_error *err);
/* Makes the migration of the prepared deployment, if it has one, a part of its trial. Only the trial
 * knows whether the old instance must stop before it. */
int app_request_migration(struct dctl *d, const deploy_deployment *deployment,
                          struct chassis_error *err);

/* --- trial.c --- */

enum app_mode {
    APP_SWITCH, /* start, watch, and commit or undo */
    APP_CANARY, /* start, watch, and leave both running or undo */
    APP_START,  /* only start, for the first members of a cluster, which wait for each other */
};

/* Tries the prepared deployment. Returns 0 if the trial came to an end; `outcome` and `summary` of
 * the state's `result` say which. The same number may be tried again. */
int app_try(struct dctl *d, const deploy_deployment *deployment, enum app_mode mode,
            deploy_state **ret_state, struct chassis_error *err);
/* app_prepare, app_request_migration and app_try. */
int app_apply(struct dctl *d, const deploy_deployment *deployment, deploy_state **ret_state,
              struct chassis_error *err);
/* Ends the trial of this number, or returns to what it has replaced. */
int app_undo(struct dctl *d, const char *service, uint64_t number, deploy_state **ret_state,
             struct chassis_error *err);
/* Stops the service until app_resume, or the next boot. */
int app_suspend(struct dctl *d, const char *service, struct chassis_error *err);
/* Stops the service for good. Its data stay. */
int app_remove(struct dctl *d, const char *service, uint64_t number, deploy_state **ret_state,
               struct chassis_error *err);
/* The same without a deployment, for a service that the platform runs on other machines. It says
 * so if the service was deployed here. */
int app_give_up(struct dctl *d, const char *service, struct chassis_error *err);
/* Ends a canary, or returns to the deployment `to` under a new number. 0 = the previous one. */
int app_rollback(struct dctl *d, const char *service, uint64_t to, deploy_state **ret_state,
                 struct chassis_error *err);
/* Notes an interrupted trial in the state, and makes the units match it. */
int app_resume(struct dctl *d, const char *service, deploy_state **ret_state,
               struct chassis_error *err);

/* --- systemd.c --- */

/* Whether its process runs, or is starting. */
bool app_unit_is_up(struct dctl *d, const deploy_instance *instance);
/* Whether it has a unit that may start. After app_resume, the good deployment lacks one only if its
 * release cannot be repaired. */
bool app_unit_exists(struct dctl *d, const deploy_instance *instance);

/* --- commands.c --- */

/* The result as a line after `subject`, and its details. */
void app_result_print(FILE *to, const char *subject, const deploy_result *result);
/* All bytes of standard input. Wipe them with chassis_secret_wipe. */
int app_secret_read(struct chassis_buf *value, struct chassis_error *err);

/* --- damage.c --- */

/* Verifies each service's state and good release, and has Blueprint's records of damage say what it
 * finds. It repairs nothing. Problems are printed. */
void app_report_damage(struct dctl *d, const char *machine);

/* --- certificate.c --- */

/* Why the service could not use TLS at the present time of this machine's clock; NULL = it could, or
 * it has no TLS. The text stays the same while the clock runs. */
const char *app_clock_problem(struct dctl *d, const deploy_deployment *deployment);
/* Renews the services' certificates that are due, or with `force` all. */
int app_renew_certificates(struct dctl *d, bool force, struct chassis_error *err);
/* For a rotation, which signs by itself. The file need not exist. */
struct machine_tls;
const char *app_certificate_file(struct dctl *d, const char *service);
int app_certificate_install(struct dctl *d, const char *service, const struct machine_tls *tls,
                            struct chassis_error *err);

#endif
