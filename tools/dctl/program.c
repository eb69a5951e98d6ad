/* The program around dctl_main. */
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "dctl.h"

/* Makes the standard descriptors open and blocking.
 *
 * A closed one would be given to a connection, and output would seem to succeed. Opened the wrong way
 * round, it is taken and every use of it fails. A non-blocking one would fail whenever the other end
 * is slow. libuv and Go make the descriptors of their children blocking too. */
static void prepare_standard_descriptors(void)
{
    for (int fd = STDIN_FILENO; fd <= STDERR_FILENO; fd++) {
        int flags = fcntl(fd, F_GETFL);
        if (flags < 0) {
            (void)!open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY);
        } else if ((flags & O_NONBLOCK) != 0) {
            (void)fcntl(fd, F_SETFL, flags & ~O_NONBLOCK);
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
