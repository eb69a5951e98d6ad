/* What the commands of this folder share. docs/internals/deploying.md explains the steps.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOY_ROLLOUT_H
#define DCTL_DEPLOY_ROLLOUT_H

#include "cli/connect.h"
#include "environment.h"
#include "plan.h"

/* One command on one environment. */
struct deploy_run {
    struct dctl *d;
    struct deploy_environment environment;
    const char *blueprints; /* "host:port,…" */
    const char *gateway;    /* the destination through which they are reached; NULL = directly */
    struct deploy_machine *machines;
    size_t n_machines;
    struct deploy_lock *lock; /* NULL = nothing may be changed */
    FILE *out;                /* for people: standard error if the result is JSON or YAML */
    struct dctl_node *records;
    bool lacks_guard; /* a proxy does, so the command fails once all services have had their turn */
};

/* One service of it. */
struct deploy_rollout {
    struct deploy_run *run;
    const struct deploy_service *service;
    struct deploy_history history;
    struct deploy_targets targets;
    deploy_deployment *deployment;
    const char *blobs; /* the layout that has the release; NULL = the machines must have it */
    bool canary;
    bool guards_data; /* refuses to leave local data behind */
    bool warned_of_writers;
    const char *const *allowed; /* by --allow-breaking; ends with NULL */
    struct deploy_plan plan;
    deploy_record *record;
};

/* Connects to the platform of the run's environment, and sets its machines. */
int deploy_find_machines(struct deploy_run *run, struct chassis_error *err);
void deploy_say(const struct deploy_run *run, const char *format, ...) CHASSIS_PRINTF(2, 3);

/* For "… was changed": "nothing", or "nothing of orders" if earlier services have had their turn. */
const char *deploy_nothing(const struct deploy_rollout *r);

/* --- remote.c: the steps on the machines --- */

/* Reads the history, and finds the service's machines. Asks none of them. */
int deploy_targets_read(struct deploy_rollout *r, struct chassis_error *err);
/* The same, but it refuses `machines` that the platform does not have. */
int deploy_targets_find(struct deploy_rollout *r, struct chassis_error *err);
bool deploy_is_skipped(const struct dctl *d, const char *machine);
/* Sets the target's report. With `wait`, after a step that is in progress there has ended. */
int deploy_inspect(struct deploy_rollout *r, struct deploy_target *t, bool wait,
                   struct chassis_error *err);
/* Of all targets that are not skipped. */
int deploy_inspect_all(struct deploy_rollout *r, struct chassis_error *err);
/* Sends the blobs that the machine lacks. */
int deploy_send(struct deploy_rollout *r, struct deploy_target *t, uint64_t *ret_bytes,
                struct chassis_error *err);
/* `dctl machine apply --step STEP`. Updates the state in the target's report. A trial that has failed
 * is no error. */
int deploy_step(struct deploy_rollout *r, struct deploy_target *t, const char *step,
                struct chassis_error *err);
/* The same for a step with a result, which is asked for again if the connection breaks. It goes into
 * the record. CHASSIS_UNAVAILABLE if it stays unknown. */
int deploy_turn(struct deploy_rollout *r, struct deploy_target *t, const char *step,
                deploy_result **ret_result, struct chassis_error *err);
/* For a replicated service: waits until its cluster can do without this machine. */
int deploy_await_voters(struct deploy_rollout *r, const struct deploy_target *t,
                        struct chassis_error *err);

/* --- rollout.c --- */

/* Writes the record with this status. */
int deploy_conclude(struct deploy_rollout *r, deploy_status status, struct chassis_error *err);
/* Returns the machines that run the plan's number, last first, and restores the routes. */
int deploy_undo(struct deploy_rollout *r, struct chassis_error *err);
/* Carries out r->plan. Returns as a command. */
int deploy_roll_out(struct deploy_rollout *r, struct chassis_error *err);
/* Prints "orders  OLD -> NEW  (deployment 8)", or that nothing changes. */
void deploy_say_heading(const struct deploy_rollout *r);

/* --- rollback.c --- */

/* Of one service whose targets are inspected. Returns as a command. */
int deploy_roll_back(struct deploy_rollout *r, uint64_t to, struct chassis_error *err);

/* --- routes.c --- */

/* Restores the routes that the service has changed since the record began. Problems are printed. */
void deploy_restore_routes(struct deploy_rollout *r);

/* After a deployment that is done: withdraws the route that has left draft.yaml, and warns of new
 * routes that hide others, are hidden, or lack a certificate. Problems are printed. */
void deploy_review_routes(struct deploy_rollout *r);

const char *deploy_registered_name(const struct deploy_rollout *r);

/* --- route_checks.c --- */

/* Refuses a `route` whose fields Fuse would refuse. Warns of guards that it drops. */
int deploy_validate_route(const struct deploy_rollout *r, struct chassis_error *err);
/* Waits until every Fuse and its proxies have the service's routes, and prints what stays pending.
 * Returns false if a guard is among that, and sets the run's `lacks_guard`. A plan without actions
 * waits only for the guarded routes that have changed since the last deployment began. */
bool deploy_await_routes(const struct deploy_rollout *r);

/* --- firewall.c --- */

/* Says so if the plan closes the ports of a program for the first time. */
void deploy_announce_firewall(const struct deploy_rollout *r);
/* Warns of ports that are not as `open_ports` says. */
void deploy_review_ports(const struct deploy_rollout *r);

/* --- generated_secrets.c --- */

/* Puts the service's `generated_secrets` on the machines that lack them. */
int deploy_provide_secrets(const struct deploy_rollout *r, struct chassis_error *err);
/* Prints a secret of the run's only service. */
int deploy_show_secret(struct deploy_run *run, const char *name, struct chassis_error *err);

/* --- databases.c --- */

/* Refuses a configuration that leads to another database than the one that the machine has used. */
int deploy_check_databases(struct dctl *d, const deploy_deployment *new,
                           const deploy_report *report, struct chassis_error *err);
/* Predicts the kinds of data that a machine would report after preparing the deployment. */
deploy_instance *deploy_predict_data(const struct deploy_rollout *r,
                                     const struct release_contents *contents);

/* --- data.c: SQLite and repositories, which lie on one machine --- */

/* Refuses a plan that would run the service without the data that it has on a machine. With
 * --leave-data, sets the deployment's `leave_data` instead. */
int deploy_check_data_stay(const struct deploy_rollout *r, struct chassis_error *err);
/* With what a machine has prepared: the same, and refuses data that would be split over machines. */
int deploy_check_data(struct deploy_rollout *r, const deploy_instance *prepared,
                      struct chassis_error *err);
/* Warns once if two instances of a program share files, and `overlap` is not set. */
void deploy_warn_of_two_writers(struct deploy_rollout *r);
/* Warns of each database that backups will lack, by a machine's report of the step `prepare`. */
void deploy_warn_of_missing_dumps(const struct deploy_rollout *r, const deploy_report *report);
/* Sets the record's `data_machines`, before the machines change and when all have. */
void deploy_note_data(struct deploy_rollout *r, bool done);
/* The number of machines that report a committed instance of the service. */
size_t deploy_n_running(const struct deploy_rollout *r);

/* --- gateway.c --- */

const char *deploy_destination_of(struct dctl *d, const struct deploy_environment *e,
                                  const struct deploy_host *host);
/* Takes the context from the first of the environment's hosts that answers, and calls through that.
 * With `skips`, the command has the option --skip. */
int deploy_gateway_open(struct deploy_run *run, bool skips, struct chassis_error *err);
/* For --env: sets d->context to that of the environment. The machine `leaving`, which may be NULL, is
 * the last choice as a gateway. */
int deploy_enter_environment(struct dctl *d, const char *name, const char *leaving,
                             struct chassis_error *err);

/* --- commits.c --- */

/* Prints the commits that run and the new one. Warns if the new one would undo somebody's work. */
void deploy_say_commits(const struct deploy_rollout *r);

/* --- secrets.c --- */

/* To the machines of the run's only service. Returns as a command. */
int deploy_send_secret(struct deploy_run *run, const char *name, struct chassis_view value,
                       struct chassis_error *err);
/* After a deployment that is done: its secrets are no longer pending. */
int deploy_forget_secrets(struct deploy_rollout *r, struct chassis_error *err);

/* --- registry.c --- */

/* After an undo. */
void deploy_forget_trials(struct deploy_rollout *r);

/* --- exec.c --- */

/* Returns as a command. `words` ends with NULL. */
int deploy_exec(struct deploy_rollout *r, char **words, struct chassis_error *err);
/* Adds the service's last commands to the run's records. */
int deploy_list_commands(struct deploy_rollout *r, struct chassis_error *err);

/* --- list.c --- */

struct dctl_node *deploy_record_node(struct dctl *d, const deploy_record *record);
/* Adds the history of one service to the run's records, and warns of outdated libraries. */
void deploy_list(struct deploy_rollout *r);

#endif
