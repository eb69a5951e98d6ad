/* Preloaded into dctl on the board. Before the PAUSE_COUNT-th rename or fdatasync of a path that matches
 * the pattern PAUSE_AT, it says "END 0" and waits for the power to be cut. */
#define _GNU_SOURCE
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

static void pause_at(const char *path)
{
    static long seen;
    const char *pattern = getenv("PAUSE_AT"), *count = getenv("PAUSE_COUNT");
    if (pattern != NULL && count != NULL && fnmatch(pattern, path, 0) == 0 &&
        ++seen == strtol(count, NULL, 10)) {
        dprintf(STDOUT_FILENO, "paused at %s\nEND 0\n", path);
        for (;;) {
            pause();
        }
    }
}

int rename(const char *from, const char *to)
{
    pause_at(to);
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

int renameat2(int from_folder, const char *from, int to_folder, const char *to, unsigned flags)
{
    pause_at(to);
    return (int)syscall(SYS_renameat2, from_folder, from, to_folder, to, flags);
}

int fdatasync(int fd)
{
    char link[64], path[4096] = "";
    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof path - 1) > 0) {
        pause_at(path);
    }
    return (int)syscall(SYS_fdatasync, fd);
}
