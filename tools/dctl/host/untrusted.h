/* Opens what a service's user can write. Code that runs as root reads such files only through
 * host_open_untrusted, so that a service cannot make it read another file, or wait.
 *
 * Threads: the main thread. Ownership: texts live in dctl->arena.
 */
#ifndef DCTL_HOST_UNTRUSTED_H
#define DCTL_HOST_UNTRUSTED_H

#include <sys/stat.h>

#include "dctl.h"

/* Opens `path` for reading as openat does, and returns the descriptor or -errno. `type` is S_IFREG,
 * S_IFDIR or S_IFSOCK; a socket is opened with O_PATH. `ret_stat` may be NULL. It refuses with
 *
 *   -ELOOP   another user's symbolic link in any part of the path, unless only root can write the
 *            folders above it
 *   -EMLINK  a hard link in a user's folder to a file of somebody else
 *   -EINVAL  a file of another type, such as a FIFO */
int host_open_untrusted(int folder, const char *path, mode_t type, struct stat *ret_stat,
                        struct chassis_error *err);
/* Reads a text of at most 4 KiB from a file that belongs to `owner`. NULL after an error. */
const char *host_read_untrusted(struct dctl *d, const char *path, uid_t owner,
                                struct chassis_error *err);
/* Opens a file for a reader that takes only paths, and returns its path in /proc. The file stays
 * open until the process ends. NULL after an error. */
const char *host_pin_untrusted(struct dctl *d, const char *path, struct chassis_error *err);

/* For a program that must open a file by its real path, as sqlite3 does to find the journal. A watch
 * tells afterwards whether that path has led through the same folders all the time. The program itself
 * must refuse a link as the last name. */
struct host_path_watch {
    const char *path; /* absolute, without links */
    int fd;           /* of inotify; -1 = the kernel gives none, and nothing is noticed */
    int newest;       /* the highest watch descriptor, or -errno */
};
struct host_path_watch host_watch_path(const char *path);
/* Ends the watch. Fails if one of the folders was moved or replaced. */
int host_unwatch_path(struct host_path_watch watch, struct chassis_error *err);

#endif
