/* The machines of a platform, and commands on them by ssh.
 *
 * Invariants: Ctrl-C does not reach ssh, so a step on a machine is not cut off.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_DEPLOY_SSH_H
#define DCTL_DEPLOY_SSH_H

#include "host/ssh.h"

struct deploy_machine {
    const char *name, *host;
    const char *destination; /* [USER@]HOST or ssh://[USER@]HOST[:PORT] */
};

/* The members of Blueprint at d->target, by name. `user` may be NULL. */
int deploy_machines(struct dctl *d, const char *user, struct deploy_machine **ret_machines,
                    size_t *ret_n, struct chassis_error *err);

/* host_ssh to the machine. Progress is shown, and an error begins with the machine's name. */
int deploy_ssh(struct dctl *d, const struct deploy_machine *machine, struct host_ssh *run,
               struct chassis_error *err);

/* From now on the first SIGINT or SIGTERM only sets a flag. The second ends the program. */
void deploy_catch_interrupt(void);
bool deploy_interrupted(void);

#endif
