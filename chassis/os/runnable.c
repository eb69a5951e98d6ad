#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "os/runnable.h"

bool chassis_os_thread_is_runnable(pid_t thread)
{
    char path[48], text[64] = "";
    snprintf(path, sizeof path, "/proc/self/task/%d/stat", (int)thread);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    ssize_t n = read(fd, text, sizeof text - 1); /* "4711 (worker) R …" */
    close(fd);
    const char *end = n > 0 ? strrchr(text, ')') : NULL;
    return end != NULL && strncmp(end, ") R", 3) == 0;
}
