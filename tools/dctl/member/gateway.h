/* Reaches a platform through one of its machines, by ssh, with root's context there.
 *
 * Threads: the main thread, before the first client. Ownership: texts live in dctl->arena.
 */
#ifndef DCTL_MEMBER_GATEWAY_H
#define DCTL_MEMBER_GATEWAY_H

#include "cli/context.h"

/* Sets d->context. All later calls of this process go through that machine. */
int machine_gateway_open(struct dctl *d, const char *destination, struct chassis_error *err);
/* Asks the machine whether the platform still accepts its context. CHASSIS_PERMISSION_DENIED if that
 * is revoked, CHASSIS_UNAVAILABLE if ssh fails. A platform that is down is no error. */
int machine_gateway_check(struct dctl *d, const char *destination, struct chassis_error *err);
/* That of machine_gateway_open; NULL without one. */
const char *machine_gateway_destination(void);
/* Whether the present client has a copy in memory of that context. Nothing can renew the copy. */
bool machine_gateway_is_in_use(void);

#endif
