/* The table of nftables that closes the ports of deployed programs to all but the members.
 *
 * Invariants: a closed port has the file APP_RUN/STEM.port from before its unit starts until it has
 * stopped. The table is derived from these files and from the stored addresses of the members, so a
 * boot needs neither Blueprint nor DNS. It is replaced in one transaction, and names no other port.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_APPS_FIREWALL_H
#define DCTL_APPS_FIREWALL_H

#include "deployment/deployment.h"
#include "host/words.h"

/* Sets `closed_ports` of an instance that is being prepared. `good` may be NULL. Refuses a
 * deployment with `isolate` whose port cannot be closed. */
int app_firewall_prepare(struct dctl *d, deploy_instance *instance, const deploy_instance *good,
                         bool by_deployer, struct chassis_error *err);
/* Refuses a trial whose port can no longer be closed. Its predecessor must then not be stopped,
 * because it could not start again. */
int app_firewall_check(struct dctl *d, const deploy_instance *trial, struct chassis_error *err);
/* Closes the instance's port before its start. After an error it must not start. A trial that
 * starts with an open port gets `firewall_problems`. */
int app_firewall_close_port(struct dctl *d, deploy_instance *instance, bool is_trial,
                            struct chassis_error *err);
/* Why the last start of the service's good deployment was refused; "" = it was not. */
char *app_firewall_read_refusal(struct dctl *d, const char *service);
/* Opens the port of a unit that has stopped. Problems are printed. */
void app_firewall_release_port(struct dctl *d, const char *stem);
/* The command `machine firewall`. */
int app_firewall_refresh(struct dctl *d, int argc, char **argv, struct chassis_error *err);

/* --- firewall_members.c --- */

/* The stored IP addresses of the members. */
struct host_words app_members_read(struct dctl *d);
/* Asks Blueprint for the members, and stores their addresses. After an error the former ones stay. */
int app_members_update(struct dctl *d, struct chassis_error *err);

#endif
