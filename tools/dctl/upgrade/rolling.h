/* What dctl machine upgrade and restart share: one machine after the other, and a gate between them.
 * docs/guide/upgrading.md has the procedure.
 *
 * Invariants: dpkg and the plans on the machines are the truth, so an interrupted command is run
 * again. All work on a machine is done by step.sh, and none by that machine's dctl.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_UPGRADE_ROLLING_H
#define DCTL_UPGRADE_ROLLING_H

#include "deployment/history.h"
#include "deployment/ssh.h"
#include "member/member.h"

#define ROLLING_PLAN_FORMAT "1"

/* A Debian package: installed, in a folder, or in a machine's store. */
struct rolling_package {
    const char *name, *version, *architecture;
    const char *file; /* NAME_VERSION_ARCHITECTURE.deb */
    bool configured;  /* installed, and dpkg has finished with it */
    const char *path; /* in a folder */
    const char *digest;
    struct rolling_package *next;
};

struct rolling_machine {
    struct deploy_machine at;
    const char *units; /* the enabled services, "blueprint,fuse"; NULL = none */
    struct rolling_package *installed, *stored;
    const char *planned;              /* the version of an unfinished upgrade; NULL = none */
    struct rolling_package *way_back; /* of that upgrade */
    const char *plan_format;          /* NULL = there is no plan */
    bool due;                         /* it is waiting for its turn */
};

struct rolling {
    struct dctl *d;
    FILE *log; /* where the steps are shown */
    struct rolling_machine *machines;
    size_t n_machines;
    const char *blueprint; /* "host:port,…" */
    struct machine_survey survey;
    const char *command;      /* as others see it on the lock */
    struct deploy_lock *lock; /* NULL while Blueprint has no majority */
    struct deploy_history history;
    deploy_record *record; /* NULL = nothing is recorded */
};

/* --- rolling.c --- */

/* Takes the lock, and reads the history and the machines. With `in_outage` it does without the first
 * two if Blueprint has no majority. Call rolling_close in any case. */
int rolling_open(struct rolling *r, struct dctl *d, bool in_outage, struct chassis_error *err);
void rolling_close(struct rolling *r);
/* Takes the lock and reads the history, after an outage. */
int rolling_lock(struct rolling *r, struct chassis_error *err);
/* Runs a verb of step.sh. `ret_printed` may be NULL. */
int rolling_step(struct rolling *r, const struct rolling_machine *m, const char *verb,
                 const char *input, const char **ret_printed, struct chassis_error *err);
int rolling_send(struct rolling *r, const struct rolling_machine *m, const char *path,
                 struct chassis_error *err);
/* Sends step.sh, and reads the machine's packages, units and plan. */
int rolling_inspect(struct rolling *r, struct rolling_machine *m, struct chassis_error *err);
/* Call it before a machine is changed. Fails after Ctrl-C, or if the lock is lost. */
int rolling_may_go_on(struct rolling *r, struct chassis_error *err);
void rolling_say(struct rolling *r, const char *format, ...) CHASSIS_PRINTF(2, 3);
/* Shows the result of a machine, and adds it to the record. A failure has the last lines that the
 * machine's services have logged. */
void rolling_result(struct rolling *r, const struct rolling_machine *m, deploy_outcome outcome,
                    const char *summary);
void rolling_failure(struct rolling *r, const struct rolling_machine *m,
                     const struct chassis_error *err);
/* Whether the newest record is of an upgrade that has not ended. */
bool rolling_is_unfinished(const struct rolling *r);
/* Writes the record. A failure is only shown, because the machines hold the truth. */
void rolling_record(struct rolling *r, deploy_status status);
/* The record as JSON or YAML, or the sentence. */
int rolling_print(struct rolling *r, const char *sentence);

/* --- gate.c --- */

/* Reads the clusters and the registry again. NULL, or why Blueprint cannot be read. */
const char *rolling_survey(struct rolling *r);
/* Waits until every member votes and is complete, and every proxy is in sync. */
int rolling_await_platform(struct rolling *r, uint64_t limit_ms, struct chassis_error *err);
/* Waits until no cluster would lose its majority without this machine. `services` is "a,b". */
int rolling_await_spare(struct rolling *r, const struct rolling_machine *m, const char *services,
                        struct chassis_error *err);
enum rolling_scope { ROLLING_MACHINE, ROLLING_PLATFORM };
/* After a step: waits until the machine's `services`, or all of the platform, have been healthy for
 * --watch. Fails at once if one of those services ends. */
int rolling_await_back(struct rolling *r, const struct rolling_machine *m, const char *services,
                       enum rolling_scope scope, struct chassis_error *err);
/* The machine that is due next, by the last survey. NULL if none is due. */
struct rolling_machine *rolling_next(struct rolling *r);
/* Moves the machine's leaderships to the due machine that comes last. */
void rolling_hand_over(struct rolling *r, const struct rolling_machine *m);

/* --- packages.c --- */

/* Of NAME_VERSION_ARCHITECTURE.deb. NULL if it is no such name. */
struct rolling_package *rolling_package_parse(struct dctl *d, const char *file);
/* By its name. NULL if the list lacks it. */
const struct rolling_package *rolling_package_find(const struct rolling_package *list,
                                                   const char *name);
/* Draft's packages in a folder. */
int rolling_packages_read(struct dctl *d, const char *folder, struct rolling_package **ret_list,
                          struct chassis_error *err);
/* Gives every machine the packages of the way forward and of the way back, and its plan. A refusal
 * comes before anything is sent. `packages` are of one version; `previous` may be NULL. */
int rolling_stage(struct rolling *r, struct rolling_package *packages,
                  struct rolling_package *previous, struct chassis_error *err);

/* --- backup.c --- */

/* Saves each replicated service into a new folder within --backups, from a node that is due. */
int rolling_back_up(struct rolling *r, struct chassis_error *err);

/* --- restart.c --- */

int rolling_cmd_restart(struct dctl *d, int argc, char **argv, struct chassis_error *err);

#endif
