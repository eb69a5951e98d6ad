/* Asks systemd.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_HOST_SYSTEMD_H
#define DCTL_HOST_SYSTEMD_H

#include "dctl.h"

/* `unit` may be NULL. */
int host_systemctl(struct dctl *d, const char *verb, const char *unit, struct chassis_error *err);
/* Does not wait for it. */
int host_unit_start(struct dctl *d, const char *unit, struct chassis_error *err);
/* Waits longer than a service may drain. */
int host_unit_stop(struct dctl *d, const char *unit, struct chassis_error *err);
/* Its properties "A,B", for host_unit_property. NULL after an error. */
const char *host_unit_show(struct dctl *d, const char *unit, const char *properties,
                           struct chassis_error *err);
/* Empty if it is missing. */
const char *host_unit_property(struct dctl *d, const char *shown, const char *name);
/* With its drop-ins. Empty if there is none. */
const char *host_unit_text(struct dctl *d, const char *unit);
/* Freezes the unit's processes for at most `limit_s`, also if dctl is killed. Returns the name of a
 * unit whose stop thaws them sooner, or NULL after an error. It needs cgroup v2. */
const char *host_unit_freeze(struct dctl *d, const char *unit, unsigned limit_s,
                             struct chassis_error *err);

#endif
