/* Files and folders of this computer.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_HOST_FILES_H
#define DCTL_HOST_FILES_H

#include <sys/types.h>

#include "dctl.h"

/* NULL after an error, which may be ignored by a NULL `err`. */
const char *host_read(struct dctl *d, const char *path, struct chassis_error *err);
/* From the start of the file. 0, or -errno. */
int host_write_all(int fd, struct chassis_view data);
/* Replaces the file atomically. With `for_services` it gets their group. */
int host_write(const char *path, struct chassis_view data, mode_t mode, bool for_services,
               struct chassis_error *err);
/* The same for a file of the user's. A link stays a link, and the file keeps its mode. A new one gets
 * its mode by the umask. */
int host_replace(const char *path, struct chassis_view data, struct chassis_error *err);
/* Makes the folders up to the last slash. The umask applies. */
int host_make_parents(const char *path, mode_t mode, struct chassis_error *err);
int host_sync_folder(const char *path, struct chassis_error *err);
/* With its parents. */
int host_make_folder(struct dctl *d, const char *path, mode_t mode, struct chassis_error *err);
/* The folder, and what root owns in it, go to the services' user. */
int host_give_away(const char *path, struct chassis_error *err);

#endif
