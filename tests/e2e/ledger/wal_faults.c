/* For LD_PRELOAD: one of SQLite's writes and syncs fails.
 *
 * Each of them takes the last byte off the file $WAL_FAULTS, and acts on it:
 *
 *     e   fails with EIO
 *     h   hangs until the file is deleted
 *     s   fails with ENOSPC
 *     p   the power fails: what was not synced is cut off the log, and the process is killed
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

static off_t unsynced = -1; /* the offset of the first write since the last sync */

static const char *faults_path(void)
{
    const char *path = getenv("WAL_FAULTS");
    return path != NULL ? path : "";
}

static char next_action(void)
{
    int fd = open(faults_path(), O_RDWR | O_CLOEXEC);
    char action = '\0';
    if (fd < 0) {
        return action;
    }
    off_t last = lseek(fd, -1, SEEK_END);
    if (last >= 0 && (read(fd, &action, 1) != 1 || ftruncate(fd, last) != 0)) {
        abort();
    }
    close(fd);
    return action;
}

static bool fails(int fd)
{
    char action = next_action();
    while (action == 'h' && access(faults_path(), F_OK) == 0) {
        poll(NULL, 0, 10);
    }
    if (action == 'p') {
        if (unsynced >= 0 && ftruncate(fd, unsynced) != 0) {
            abort();
        }
        raise(SIGKILL);
    }
    errno = action == 's' ? ENOSPC : EIO;
    return action == 'e' || action == 's';
}

EXPORTED ssize_t pwrite64(int fd, const void *data, size_t len, off64_t offset)
{
    if (fails(fd)) {
        return -1;
    }
    unsynced = unsynced < 0 ? offset : unsynced;
    return lseek(fd, offset, SEEK_SET) < 0 ? -1 : write(fd, data, len);
}

EXPORTED int fdatasync(int fd)
{
    if (fails(fd)) {
        return -1;
    }
    unsynced = -1;
    return (int)syscall(SYS_fdatasync, fd);
}
