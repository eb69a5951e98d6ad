/* For LD_PRELOAD: a machine that is unwell while certain files exist. Their names begin with $AILING.
 *
 *     .disk     syncs hang
 *     .busy     syncs keep the processor a little busy and do not end
 *     .stalls   writes to standard error hang
 *     .full     they fail for lack of space
 *     .later    time(2) is 100 days ahead
 *     .spawned  the process is killed as soon as libuv has started a child
 *
 * No name server is asked for these names:
 *
 *     again.test    fails for now
 *     slow.test     is 127.0.0.1 after 5.5 s, as with a first name server that is down
 *     silent.test   makes the file .lookup and hangs
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#define EXPORTED __attribute__((visibility("default")))

static bool file(const char *ending, int flags)
{
    char path[1024];
    snprintf(path, sizeof path, "%s%s", getenv("AILING"), ending);
    int fd = open(path, flags | O_CLOEXEC, 0600);
    return fd >= 0 && close(fd) == 0;
}

static int synced(long call, int fd)
{
    while (file(".disk", O_RDONLY)) {
        poll(NULL, 0, 50);
    }
    while (file(".busy", O_RDONLY)) {
        for (clock_t begin = clock(); clock() - begin < CLOCKS_PER_SEC / 1000;) {
        }
        poll(NULL, 0, 20);
    }
    return (int)syscall(call, fd);
}

EXPORTED int fsync(int fd)
{
    return synced(SYS_fsync, fd);
}

EXPORTED int fdatasync(int fd)
{
    return synced(SYS_fdatasync, fd);
}

EXPORTED ssize_t write(int fd, const void *data, size_t len)
{
    while (fd == STDERR_FILENO && file(".stalls", O_RDONLY)) {
        poll(NULL, 0, 50);
    }
    if (fd == STDERR_FILENO && file(".full", O_RDONLY)) {
        errno = ENOSPC;
        return -1;
    }
    return syscall(SYS_write, fd, data, len);
}

int uv_spawn(void *loop, void *process, const void *options);
EXPORTED int uv_spawn(void *loop, void *process, const void *options)
{
    int (*next)(void *, void *, const void *);
    *(void **)&next = dlsym(RTLD_NEXT, "uv_spawn");
    int rc = next(loop, process, options);
    if (file(".spawned", O_RDONLY)) {
        raise(SIGKILL);
    }
    return rc;
}

EXPORTED time_t time(time_t *ret)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    now.tv_sec += file(".later", O_RDONLY) ? 100 * 86400 : 0;
    if (ret != NULL) {
        *ret = now.tv_sec;
    }
    return now.tv_sec;
}

EXPORTED int getaddrinfo(const char *name, const char *service, const struct addrinfo *hints,
                         struct addrinfo **ret)
{
    __typeof__(getaddrinfo) *real;
    void *symbol = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &symbol, sizeof symbol);
    if (hints != NULL && (hints->ai_flags & AI_NUMERICHOST) != 0) { /* asks no name server */
        return real(name, service, hints, ret);
    }
    if (name != NULL && strcmp(name, "silent.test") == 0) {
        file(".lookup", O_WRONLY | O_CREAT);
        poll(NULL, 0, 600000);
        return EAI_AGAIN;
    }
    if (name != NULL && strcmp(name, "again.test") == 0) {
        return EAI_AGAIN;
    }
    if (name != NULL && strcmp(name, "slow.test") == 0) {
        poll(NULL, 0, 5500);
        name = "127.0.0.1";
    }
    return real(name, service, hints, ret);
}
