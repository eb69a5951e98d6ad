/* dctl setup: from empty machines to an environment. docs/reference/machines.md has the steps.
 *
 * Invariants: nothing changes before every machine has passed its check. The machines, draft.yaml and
 * the authority's file are the only state, so an interrupted command is run again.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_SETUP_H
#define DCTL_SETUP_H

#include "cli/project.h"
#include "deploy/environment.h"
#include "machine/machine.h"
#include "upgrade/rolling.h"

struct setup_machine {
    struct deploy_machine at;
    bool listed; /* among the hosts of the environment */
    bool named;  /* on the command line */
    enum machine_past past;
    const char *facts; /* what step.sh has found, for setup_fact */
};

struct setup {
    struct dctl *d;
    const char *file; /* draft.yaml */
    struct dctl_project project;
    struct deploy_environment environment; /* its `file` is NULL if draft.yaml lacks it */
    struct setup_machine *machines;
    size_t n_machines;
    struct setup_machine *first;    /* a member of the platform, or else its founder */
    struct rolling_package *folder; /* NULL = the packages come from apt's sources */
    bool restores; /* `first` gets its data from a backup, and the machines replace the hosts */
    const char *variables; /* of step.sh, as assignments */
};

extern const struct dctl_command dctl_setup_commands[];

/* --- machines.c --- */

/* Sets a variable for all later steps. */
void setup_set(struct setup *s, const char *variable, const char *value);
/* Runs a function of step.sh. `ret_printed` may be NULL. */
int setup_step(struct setup *s, const struct setup_machine *m, const char *function,
               const char **ret_printed, struct chassis_error *err);
/* Empty if the machine has not reported it. */
char *setup_fact(struct setup *s, const struct setup_machine *m, const char *name);
/* The package of the folder that the machine needs under this name; NULL if there is none. */
const struct rolling_package *setup_package(struct setup *s, const struct setup_machine *m,
                                            const char *name);
/* Gives each machine its facts, name and address, and sets `first`. Reports all that are unfit. */
int setup_check(struct setup *s, struct chassis_error *err);

/* --- project.c --- */

/* Reads draft.yaml, and sets the variables that say which packages it needs. */
int setup_read_project(struct setup *s, const char *environment, struct chassis_error *err);
/* The path of ENVIRONMENT-ca.pem. That file also shows that the environment has had a platform. */
const char *setup_authority_file(struct setup *s);
/* The text of draft.yaml with the environment and all its hosts. NULL if it has them already. */
int setup_edit_project(struct setup *s, const char **ret_text, struct chassis_error *err);

/* --- rehost.c --- */

/* The text of draft.yaml with the machines as the only hosts, and with the services on `first`. */
int setup_rehost_project(struct setup *s, const char **ret_text, struct chassis_error *err);

/* --- restore.c --- */

/* Checks the options of a restore, and its files. Returns as a command. */
int setup_check_restore(struct dctl *d, int n_hosts, char **hosts, struct chassis_error *err);
/* Runs dctl machine restore on `first`, which has its packages. */
int setup_restore(struct setup *s, struct chassis_error *err);
/* Starts the services that an earlier run has restored, and waits until they are ready. */
int setup_resume_restored(struct setup *s, struct chassis_error *err);

#endif
