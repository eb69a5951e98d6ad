/* Taking a machine's members out of the clusters, for dctl machine remove and add --replace.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena. */
#ifndef DCTL_MACHINE_MEMBERS_H
#define DCTL_MACHINE_MEMBERS_H

#include "machine.h"

/* Waits for leaders, and names the services that are not registered. */
int members_survey(struct dctl *d, struct machine_survey *s, struct chassis_error *err);
/* Names the services that the survey has not found. The registry forgets one that has been down for
 * long, as if it had never been installed. */
void members_warn_of_absent(struct dctl *d, const struct machine_survey *s);
/* Whether any cluster has a member of this name. */
bool members_have(const struct machine_survey *s, const char *name);
/* The host of that machine; NULL if it is no member. */
const char *members_host(struct dctl *d, const struct machine_survey *s, const char *name);
/* One member. The survey is renewed. */
int members_remove(struct dctl *d, struct machine_survey *s, enum machine_service service,
                   const machine_member *member, struct chassis_error *err);
/* The route to that machine's Draco. */
int members_delete_route(struct dctl *d, const struct machine_survey *s, const char *name,
                         struct chassis_error *err);
/* All its members, its route, its certificates and its registrations. */
int members_remove_machine(struct dctl *d, struct machine_survey *s, const char *name,
                           struct chassis_error *err);
/* Waits for the members to settle, and prints them. `gone` may be NULL. Returns as a command. */
int members_finish(struct dctl *d, struct machine_survey *s, const char *gone);

int machine_cmd_remove(struct dctl *d, int argc, char **argv, struct chassis_error *err);
/* Refuses to remove a machine with a service's data. For one that is down it only names the loss,
 * because a restore needs the removal first. */
int members_check_data(struct dctl *d, const struct machine_survey *s, const char *name,
                       struct chassis_error *err);

#endif
