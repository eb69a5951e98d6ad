/* The settings of backups and notifications, which all machines of a platform should share.
 *
 * They hold passwords and commands that root runs. So they never pass through Blueprint, whose user
 * is not root. They travel by ssh, and in invitations.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_SETTINGS_H
#define DCTL_MACHINE_SETTINGS_H

#include "config/yaml.h"
#include "machine.h"

/* dctl machine backup --settings or --stop-copying. Returns as a command. */
int settings_change_backups(struct dctl *d, struct chassis_error *err);
/* Reads a member's settings, and returns them as lines of the invitation for `new`. It warns if no
 * member can be asked. `ssh` is the destination of `new`, or NULL. */
const char *settings_fetch(struct dctl *d, const machine_cluster *blueprint,
                           const struct machine *new, const char *ssh);
/* Stores the settings of an invitation. Without `replaces`, only those that this machine lacks. */
int settings_install(struct dctl *d, const struct chassis_yaml_node *invitation, bool replaces,
                     struct chassis_error *err);

#endif
