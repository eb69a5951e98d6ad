/* What a deployment or a rollback has to do, from the machines' states and the history. It is pure.
 *
 * Invariants: the machines' states are the truth. A new number exceeds those of all machines that
 * have answered, and those of the history.
 * Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOY_PLAN_H
#define DCTL_DEPLOY_PLAN_H

#include "deployment/history.h"
#include "deployment/ssh.h"

enum deploy_action { DEPLOY_NOTHING, DEPLOY_SWITCH, DEPLOY_REMOVE };

/* A machine that should run the service, or has run it. */
struct deploy_target {
    struct deploy_machine machine;
    bool wanted;
    bool restarts;             /* also if it runs the deployment */
    deploy_report *report;     /* NULL = it is skipped */
    enum deploy_action action; /* set by deploy_plan */
};

struct deploy_targets {
    struct deploy_target *items;
    size_t n;
};

struct deploy_plan {
    uint64_t number;
    deploy_record *continued; /* the record that has this number already; NULL = it is new */
    size_t n_wanted, n_actions;
    bool settled; /* there is nothing to do, and the history says so */
};

/* It has failed or was withdrawn, so no machine runs it. */
bool deploy_has_ended_badly(const deploy_record *record);
/* Whether the history shows that the machine may still run the service. */
bool deploy_history_names(const struct deploy_history *history, const char *machine);
/* The environment from which the service was deployed. NULL if no machine runs it. */
const char *deploy_history_environment(const struct deploy_history *history);
/* The first machine on which a trial is held; NULL if there is none. */
const struct deploy_target *deploy_find_canary(const struct deploy_targets *targets);
/* CHASSIS_FAILED_PRECONDITION while the canary of another deployment runs. */
int deploy_plan(struct dctl *d, const deploy_deployment *deployment, struct deploy_targets *targets,
                const struct deploy_history *history, struct deploy_plan *ret_plan,
                struct chassis_error *err);
/* The deployment to which a rollback returns, with `restores` set and without a number. `to` 0 is
 * the one before the newest. CHASSIS_NOT_FOUND if no machine has it. */
int deploy_plan_rollback(struct dctl *d, const struct deploy_targets *targets,
                         const struct deploy_history *history, uint64_t to,
                         deploy_deployment **ret_deployment, struct chassis_error *err);
/* The deployment that all wanted machines run, without a number. Marks them for a restart.
 * CHASSIS_FAILED_PRECONDITION if a rollout of it would do more than that. */
int deploy_plan_restart(struct dctl *d, struct deploy_targets *targets,
                        deploy_deployment **ret_deployment, struct chassis_error *err);
/* Whether the machine keeps running the deployment, and another release may have migrated its data since: one
 * that was rolled back, or that has failed. The deployment's own migration would refuse those data. */
bool deploy_is_behind_its_data(struct dctl *d, const deploy_deployment *deployment,
                               const struct deploy_target *target,
                               const struct deploy_history *history);
/* "all machines run deployment 7", "n1 runs deployment 8, n2 runs deployment 7". */
const char *deploy_describe_machines(struct dctl *d, const struct deploy_targets *targets);

#endif
