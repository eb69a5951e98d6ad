/* With --env, dctl machine backup, notify and restore run on the environment's machines, by ssh.
 *
 * Invariants: settings travel as standard input, and never on a command line.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_SETUP_FORWARD_H
#define DCTL_SETUP_FORWARD_H

#include "deployment/ssh.h"

/* Whether the present command is one of these, and has --env. */
bool forward_is_needed(const struct dctl *d);
/* Returns as a command. */
int forward_command(struct dctl *d, int argc, char **argv, struct chassis_error *err);

/* Appends those of the options "a,b" to a command line that were given. Returns 0 or the exit code. */
int forward_options(struct dctl *d, const char *names, const char **line);
/* host_ssh for a command that may take hours. Its messages are shown at once, with the machine's name. */
int forward_run(struct dctl *d, const struct deploy_machine *machine, struct host_ssh *ssh);

#endif
