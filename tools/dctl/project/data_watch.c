/* Notices that a service's data directory goes away while it runs: see supervisor_internal.h.
 *
 * The directory is held open, so that a new one at its path cannot get the same inode.
 */
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "supervisor_internal.h"

bool data_watch_is_lost(struct data_watch *w, const char *path)
{
    struct stat held, now;
    if (!w->is_open) {
        w->fd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
        w->is_open = w->fd >= 0;
        return false;
    }
    if (stat(path, &now) != 0) {
        return errno == ENOENT || errno == ENOTDIR; /* other errors prove nothing */
    }
    return fstat(w->fd, &held) == 0 && (held.st_dev != now.st_dev || held.st_ino != now.st_ino);
}

void data_watch_close(struct data_watch *w)
{
    if (w->is_open) {
        close(w->fd);
    }
    w->is_open = false;
}
