/* The state of one service on one machine, and its transitions. It is pure.
 *
 *     prepared ──begin──▶ trial ──commit──▶ good ──▶ kept
 *                           └────abandon
 *
 * Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_STATE_H
#define DCTL_APPS_STATE_H

#include "deployment/deployment.h"

enum {
    APP_STATE_FORMAT = 1,
    APP_RELEASES_KEPT = 3, /* with that of `good` */
    APP_DEPLOYMENTS_KEPT = 10,
};

deploy_state *app_state_new(struct dctl *d, const char *service);
/* A line of JSON, and a line with its SHA-256. Spaces after the JSON fill up `bytes_min`. */
const char *app_state_encode(struct dctl *d, const deploy_state *state, size_t bytes_min);
/* The most bytes that the encoding of this state needs after any number of rollbacks. */
size_t app_state_room(struct dctl *d, const deploy_state *state);
/* CHASSIS_CORRUPT, or CHASSIS_BAD_VERSION for a later format. */
int app_state_decode(struct dctl *d, const char *text, deploy_state **ret_state,
                     struct chassis_error *err);
/* The same checks for a state that has come in a report. */
int app_state_validate(struct dctl *d, const deploy_state *state, struct chassis_error *err);

/* Good, trial, prepared and the kept ones, as far as they exist. The list ends with NULL. */
deploy_instance **app_state_instances(struct dctl *d, const deploy_state *state);
/* The good or kept one that has this number, or repeats it. NULL if there is none. */
deploy_instance *app_state_find(const deploy_state *state, uint64_t number);
/* CHASSIS_ABORTED for a number below the last, or one that another deployment has here. */
int app_state_admit(struct dctl *d, const deploy_state *state, const deploy_deployment *deployment,
                    struct chassis_error *err);

/* Makes a copy of `instance` the trial, and gives it a port. */
void app_state_begin(struct dctl *d, deploy_state *state, const deploy_instance *instance);
/* The trial becomes good. Without a trial the service is removed. */
void app_state_commit(struct dctl *d, deploy_state *state);
/* Drops a kept deployment, so that no rollback returns to it. */
void app_state_forget(deploy_state *state, uint64_t number);
/* Sets the result of the number. It keeps the count of interruptions, and adds to it. */
deploy_result *app_state_conclude(struct dctl *d, deploy_state *state, uint64_t number,
                                  deploy_outcome outcome, const char *summary);

#endif
