#include "run.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/view.h"
#include "files.h"
#include "os/os.h"
#include "stop.h"
#include "transfer.h"

enum {
    PRINTED_MAX = 64 << 20,
    POLL_MS = 200,
    RUN_MS = 300000,
    PROGRESS_BYTES = 256 << 10, /* more than keep-alives amount to */
    EXIT_MS = 10000,
    COMPLAINT_MAX = 400
};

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

struct progress {
    uint64_t bytes, time_ns;
};

/* The position in the input counts too, because a script may leave the work to a child. */
static bool is_idle(pid_t pid, int input, uint64_t idle_ms, struct progress *last)
{
    char path[32], in[24], out[24];
    snprintf(path, sizeof path, "/proc/%d/io", (int)pid);
    FILE *f = idle_ms != 0 ? fopen(path, "re") : NULL;
    if (f == NULL) {
        return false;
    }
    uint64_t now_ns = chassis_os_monotonic_ns(), bytes = (uint64_t)lseek(input, 0, SEEK_CUR);
    if (fscanf(f, "rchar: %23s wchar: %23s", in, out) == 2) {
        bytes += strtoull(in, NULL, 10) + strtoull(out, NULL, 10);
    }
    fclose(f);
    if (bytes >= last->bytes + PROGRESS_BYTES) {
        *last = (struct progress){bytes, now_ns};
    }
    return (now_ns - last->time_ns) / CHASSIS_NS_PER_MS > idle_ms;
}

static int await_exit_code(const struct host_run *run, uint64_t idle_ms, pid_t pid,
                           const int fds[3])
{
    uint64_t limit_ms = run->limit_ms != 0 ? run->limit_ms : RUN_MS;
    uint64_t end_ns = chassis_os_monotonic_ns() + limit_ms * CHASSIS_NS_PER_MS;
    struct pollfd ended = {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN};
    struct progress progress = {.time_ns = chassis_os_monotonic_ns()};
    int status = 0;
    bool runs;
    do {
        poll(&ended, 1, ended.fd >= 0 ? POLL_MS : 10); /* an old kernel has no such descriptor */
        runs = waitpid(pid, &status, WNOHANG) == 0;
        if (run->watch != NULL) {
            run->watch(run->arg, fds);
        }
    } while (runs && chassis_os_monotonic_ns() < end_ns && !dctl_stop_asked() &&
             !is_idle(pid, fds[0], idle_ms, &progress));
    if (ended.fd >= 0) {
        close(ended.fd);
    }
    if (runs) {
        kill(pid, SIGKILL);
        waitpid(pid, NULL, 0);
        return HOST_TIMED_OUT;
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static int spawn(struct dctl *d, const struct host_run *run, const int fds[3], pid_t *ret_pid,
                 struct chassis_error *err)
{
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGINT);
    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &blocked);
    posix_spawnattr_setflags(&attributes, run->shielded ? POSIX_SPAWN_SETSIGMASK : 0);
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    for (int i = 0; i < 3; i++) {
        posix_spawn_file_actions_adddup2(&actions, i != 0 && run->shown ? STDERR_FILENO : fds[i],
                                         i);
    }
    fflush(d->err);
    int rc = posix_spawnp(ret_pid, run->argv[0], &actions, &attributes,
                          (char *const *)(uintptr_t)run->argv,
                          run->environment != NULL ? run->environment : environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    if (rc != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "cannot run '%s': %s",
                                 run->argv[0], strerror(rc));
    }
    return 0;
}

static int run_with(struct dctl *d, struct host_run *run, uint64_t idle_ms, const int fds[3],
                    struct chassis_error *err)
{
    pid_t pid;
    CHASSIS_TRY(spawn(d, run, fds, &pid, err));
    run->exit_code = await_exit_code(run, idle_ms, pid, fds);
    run->printed = tail_of(d, fds[1], PRINTED_MAX);
    if (run->exit_code == 0) {
        return 0;
    }
    const char *complaint = tail_of(d, fds[2], COMPLAINT_MAX);
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "'%s' %s%s%s", run->argv[0],
                             run->exit_code == HOST_TIMED_OUT ? "did not end in time" : "failed",
                             complaint[0] != '\0' ? ": " : "", complaint);
}

/* Files in memory stand for pipes, which a daemon that the program starts would keep open. */
static int open_files(const struct host_run *run, int fds[3], struct chassis_error *err)
{
    for (int i = 0; i < 3; i++) {
        const char *file = i == 0 ? run->input_file : NULL;
        fds[i] =
            file != NULL ? open(file, O_RDONLY | O_CLOEXEC) : memfd_create("dctl", MFD_CLOEXEC);
        if (fds[i] < 0) {
            return chassis_error_code(err, -errno, "open '%s'",
                                      file != NULL ? file : "a file in memory");
        }
    }
    int rc = host_write_all(fds[0], run->input_len != 0 ? chassis_view(run->input, run->input_len)
                                                        : chassis_view_str(run->input));
    return rc == 0 ? 0 : chassis_error_code(err, rc, "run '%s'", run->argv[0]);
}

static void close_files(const int *fds, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (fds[i] >= 0) {
            close(fds[i]);
        }
    }
}

int host_run(struct dctl *d, struct host_run *run, struct chassis_error *err)
{
    return host_run_transfer(d, run, 0, err);
}

int host_run_transfer(struct dctl *d, struct host_run *run, uint64_t idle_ms,
                      struct chassis_error *err)
{
    int fds[3] = {-1, -1, -1};
    run->printed = "";
    run->exit_code = HOST_NOT_STARTED;
    int rc = open_files(run, fds, err);
    if (rc == 0) {
        rc = run_with(d, run, idle_ms, fds, err);
    }
    close_files(fds, 3);
    return rc;
}

int host_pipe_open(struct dctl *d, const char *const *argv, bool attached,
                   struct host_pipe *ret_pipe, struct chassis_error *err)
{
    const struct host_run run = {.argv = argv};
    int fds[3] = {-1, -1, -1}, ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return chassis_error_code(err, -errno, "run '%s'", argv[0]);
    }
    int rc = open_files(&run, fds, err);
    if (rc == 0) {
        const int given[] = {attached ? STDIN_FILENO : fds[0], ends[1],
                             attached ? STDERR_FILENO : fds[2]};
        rc = spawn(d, &run, given, &ret_pipe->pid, err);
    }
    close_files((int[]){fds[0], fds[1], ends[1]}, 3);
    if (rc != 0) {
        close_files((int[]){ends[0], fds[2]}, 2);
        return rc;
    }
    ret_pipe->output = ends[0];
    ret_pipe->errors = fds[2];
    return 0;
}

int host_pipe_close(struct dctl *d, struct host_pipe *pipe, const char **ret_complaint)
{
    close(pipe->output);
    int exit_code = await_exit_code(&(struct host_run){.limit_ms = EXIT_MS}, 0, pipe->pid,
                                    (int[]){-1, -1, pipe->errors});
    *ret_complaint = tail_of(d, pipe->errors, COMPLAINT_MAX);
    close(pipe->errors);
    return exit_code;
}

void host_pipe_kill(struct host_pipe *pipe)
{
    kill(pipe->pid, SIGKILL);
    waitpid(pipe->pid, NULL, 0);
    close_files((int[]){pipe->output, pipe->errors}, 2);
}
