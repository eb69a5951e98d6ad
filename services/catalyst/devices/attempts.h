/* Devices that keep calling and are never accepted. A wrong key fails within TLS, which reports
 * nothing, so each attempt counts until that device is accepted.
 *
 * Threads: any. There is one table in a process, for a few names.
 */
#ifndef CAT_DEVICES_ATTEMPTS_H
#define CAT_DEVICES_ATTEMPTS_H

#include "catalyst/devices/keys.h"

void cat_attempts_add(const char *name);
void cat_attempts_clear(const char *name);
/* A device that has failed three times in a row, the last time within an hour. */
bool cat_attempts_find_refused(char ret_name[CAT_DEVICE_NAME_MAX + 1]);

#endif
