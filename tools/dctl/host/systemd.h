/* Asks systemd.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_HOST_SYSTEMD_H
#define DCTL_HOST_SYSTEMD_H

#include "dctl.h"

/* `unit` may be NULL. */
int host_systemctl(struct dctl *d, const char *verb, const char *unit, struct chassis_error *err);

#endif
