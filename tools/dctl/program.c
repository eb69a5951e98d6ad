/* The program around dctl_main. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "dctl.h"

/* Replaces a non-blocking pipe or terminal with a blocking one. It is opened again, because its flags
 * are shared with the parent. A pipe whose writers have gone never blocks, and would lose its hang-up. */
static void reopen_as_blocking(int fd, int flags)
{
    struct stat file;
    struct pollfd hangup = {.fd = fd};
    bool is_pipe = fstat(fd, &file) == 0 && S_ISFIFO(file.st_mode);
    bool is_terminal = isatty(fd) && ptsname(fd) == NULL;
    if (!is_pipe && !is_terminal) {
        return;
    }
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    int own = open(path, (flags & O_ACCMODE) | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
    if (own < 0) {
        return;
    }
    if (poll(&hangup, 1, 0) == 0 && fcntl(own, F_SETFL, flags & ~O_NONBLOCK) == 0) {
        (void)dup2(own, fd);
    }
    close(own);
}

/* Makes the standard descriptors open and, where possible, blocking.
 *
 * A closed one would be given to a connection, and output would seem to succeed. Opened the wrong way
 * round, it is taken and every use of it fails. A non-blocking one would fail whenever the other end
 * is slow. */
static void prepare_standard_descriptors(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        int flags = fcntl(fd, F_GETFL);
        if (flags < 0) {
            (void)!open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        } else if ((flags & O_NONBLOCK) != 0) {
            reopen_as_blocking(fd, flags);
        }
    }
}

int main(int argc, char **argv)
{
    prepare_standard_descriptors();
    int exit_code = dctl_main(argc, argv, stdout, stderr);
    /* A network file system may report a failed write only now. */
    if (exit_code == DCTL_OK && fclose(stdout) != 0) {
        fprintf(stderr, "dctl: the output could not be written: %s\n", strerror(errno));
        return DCTL_FAILED;
    }
    return exit_code;
}
