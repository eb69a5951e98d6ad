#include "run.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/view.h"
#include "files.h"
#include "os/os.h"
#include "stop.h"

enum { FILE_MAX = 1 << 20, RUN_MS = 300000, COMPLAINT_MAX = 400 };

/* The last bytes of a file, at most `max`, without white space at the end. */
static char *tail_of(struct dctl *d, int fd, size_t max)
{
    off_t size = lseek(fd, 0, SEEK_END);
    size_t len = size <= 0 ? 0 : (uint64_t)size < max ? (size_t)size : max;
    char *text = chassis_arena_zalloc(&d->arena, len + 1);
    ssize_t n = pread(fd, text, len, size - (off_t)len);
    while (n > 0 && text[n - 1] == '\n') {
        text[--n] = '\0';
    }
    return text;
}

/* The status of waitpid, or -1 if the program had to be killed. */
static int wait_for(pid_t pid, uint64_t limit_ms)
{
    int status = 0;
    uint64_t end_ns = chassis_os_monotonic_ns() + limit_ms * CHASSIS_NS_PER_MS;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (chassis_os_monotonic_ns() > end_ns || dctl_stop_asked()) {
            kill(pid, SIGKILL);
            waitpid(pid, NULL, 0);
            return -1;
        }
        poll(NULL, 0, 10);
    }
    return status;
}

/* ssh ends its lines with CR LF. */
static const char *complaint_of(struct dctl *d, int fd)
{
    char *text = tail_of(d, fd, COMPLAINT_MAX), *to = text;
    for (const char *from = text; *from != '\0'; from++) {
        if (*from != '\r' || (from[1] != '\n' && from[1] != '\0')) {
            *to++ = *from;
        }
    }
    *to = '\0';
    return text;
}

static int run_with(struct dctl *d, struct host_run *run, const int fds[3],
                    struct chassis_error *err)
{
    pid_t pid;
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    for (int i = 0; i < 3; i++) {
        posix_spawn_file_actions_adddup2(&actions, i != 0 && run->shown ? STDERR_FILENO : fds[i],
                                         i);
    }
    fflush(d->err);
    int rc = posix_spawnp(&pid, run->argv[0], &actions, NULL, (char *const *)(uintptr_t)run->argv,
                          run->environment != NULL ? run->environment : environ);
    posix_spawn_file_actions_destroy(&actions);
    if (rc != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "cannot run '%s': %s",
                                 run->argv[0], strerror(rc));
    }
    int status = wait_for(pid, run->limit_ms != 0 ? run->limit_ms : RUN_MS);
    run->printed = tail_of(d, fds[1], FILE_MAX);
    if (status == 0) {
        return 0;
    }
    const char *complaint = complaint_of(d, fds[2]);
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "'%s' %s%s%s", run->argv[0],
                             status < 0 ? "did not end in time" : "failed",
                             complaint[0] != '\0' ? ": " : "", complaint);
}

/* Files in memory stand for pipes, which a daemon that the program starts would keep open. */
int host_run(struct dctl *d, struct host_run *run, struct chassis_error *err)
{
    int fds[3], rc = 0;
    for (int i = 0; i < 3; i++) {
        fds[i] = memfd_create("dctl", MFD_CLOEXEC);
        rc = fds[i] < 0 ? -errno : rc;
    }
    rc = rc != 0 ? rc : host_write_all(fds[0], chassis_view_str(run->input));
    rc = rc != 0 ? chassis_error_code(err, rc, "run '%s'", run->argv[0])
                 : run_with(d, run, fds, err);
    for (int i = 0; i < 3; i++) {
        if (fds[i] >= 0) {
            close(fds[i]);
        }
    }
    return rc;
}
