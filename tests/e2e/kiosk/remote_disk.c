/* Preloaded, it makes every file system look like NFS. Calls for the file NAME hang while NAME.frozen
 * exists, and write a byte to that. Reads fail while NAME.broken exists. */
#undef _FORTIFY_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

static bool touch_mark(int fd, const char *suffix)
{
    char link[40], path[PATH_MAX];
    int before = errno;
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, sizeof path - 10);
    bool exists = len > 0 && snprintf(path + len, 10, "%s", suffix) > 0 && truncate(path, 1) == 0;
    errno = before;
    return exists;
}

static void await_thaw(int fd)
{
    while (touch_mark(fd, ".frozen")) {
        poll(NULL, 0, 50);
    }
}

EXPORTED int fstatfs(int fd, struct statfs *buf)
{
    *buf = (struct statfs){.f_type = NFS_SUPER_MAGIC};
    return 0;
}

EXPORTED int fstat(int fd, struct stat *buf)
{
    await_thaw(fd);
    return fstatat(fd, "", buf, AT_EMPTY_PATH);
}

EXPORTED ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    await_thaw(fd);
    if (touch_mark(fd, ".broken")) {
        errno = EIO;
        return -1;
    }
    return preadv(fd, &(struct iovec){buf, nbytes}, 1, offset);
}

EXPORTED int close(int fd)
{
    await_thaw(fd);
    return (int)syscall(SYS_close, fd);
}
