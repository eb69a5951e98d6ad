/* The machines of a platform, and commands on them by ssh.
 *
 * Invariants: a command consists of constants and validated names. All else travels as input.
 * Ctrl-C does not reach ssh, so a step on a machine is not cut off.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOY_SSH_H
#define DCTL_DEPLOY_SSH_H

#include "dctl.h"

struct deploy_machine {
    const char *name, *host;
    const char *destination; /* [USER@]HOST or ssh://[USER@]HOST[:PORT] */
};

/* Whether ssh can take the text as a destination or a user without harm. */
bool deploy_is_destination(const char *text);
/* The members of Blueprint at d->target, by name. `user` may be NULL. */
int deploy_machines(struct dctl *d, const char *user, struct deploy_machine **ret_machines,
                    size_t *ret_n, struct chassis_error *err);

struct deploy_ssh {
    const char *command;       /* runs as root, or by sudo -n */
    struct chassis_view input; /* its standard input, */
    const char *input_file;    /* or this file, whose progress is shown */
    uint64_t limit_ms;         /* 0 = 30 minutes */
    const char *printed;       /* set: its standard output, also if it has failed */
};
/* Progress lines of the command are shown. CHASSIS_UNAVAILABLE if ssh itself fails or the time is
 * up, so that the outcome is unknown. CHASSIS_FAILED_PRECONDITION with the command's complaint. */
int deploy_ssh(struct dctl *d, const struct deploy_machine *machine, struct deploy_ssh *run,
               struct chassis_error *err);

/* From now on the first SIGINT or SIGTERM only sets a flag. The second ends the program. */
void deploy_catch_interrupt(void);
bool deploy_interrupted(void);

#endif
