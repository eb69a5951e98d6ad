#include "ssh.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/view.h"
#include "member/member.h"
#include "os/os.h"
#include "progress.h"

enum {
    LIMIT_MS = 30 * 60 * 1000,
    POLL_MS = 200,
    PRINTED_MAX = 64 << 20,
    COMPLAINT_MAX = 440,
    SSH_FAILED = 255,
};

static volatile sig_atomic_t interrupted;

static void on_signal(int number)
{
    static const char note[] = "\ndctl: finishing the present step; interrupt again to leave now\n";
    interrupted = 1;
    (void)!write(STDERR_FILENO, note, sizeof note - 1);
}

void deploy_catch_interrupt(void)
{
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND | SA_RESTART};
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    signal(SIGPIPE, SIG_IGN); /* Ctrl-C also ends the reader of `dctl deploy | tee` */
}

bool deploy_interrupted(void)
{
    return interrupted != 0;
}

/* ssh passes parts of it to the shell of a ProxyCommand. */
bool deploy_is_destination(const char *text)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.@:/[]%";
    return text[0] != '\0' && text[0] != '-' && text[strspn(text, letters)] == '\0';
}

static int by_name(const void *a, const void *b)
{
    return strverscmp(((const struct deploy_machine *)a)->name,
                      ((const struct deploy_machine *)b)->name);
}

int deploy_machines(struct dctl *d, const char *user, struct deploy_machine **ret_machines,
                    size_t *ret_n, struct chassis_error *err)
{
    const char *blueprints = d->target;
    machine_cluster *cluster;
    if (machine_status(d, blueprints, &cluster, err) != 0 ||
        dctl_client_at(d, blueprints, err) != 0) {
        return chassis_error_wrap(err, "ask Blueprint for its machines");
    }
    struct deploy_machine *all =
        chassis_arena_alloc(&d->arena, (cluster->n_nodes + 1) * sizeof *all);
    size_t n = 0;
    for (size_t i = 0; i < cluster->n_nodes; i++) {
        const machine_member *m = cluster->nodes[i];
        const char *host = machine_host_of(d, m->peer_address);
        if (m->removing || m->unstarted) {
            continue;
        }
        if (!deploy_is_destination(host) || !deploy_is_destination(m->name)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "Blueprint's member '%.80s' at '%.80s' is no machine: run "
                                     "dctl machine init",
                                     m->name, m->peer_address);
        }
        all[n++] = (struct deploy_machine){
            m->name, host, user != NULL ? MACHINE_TEXT(d, "%s@%s", user, host) : host};
    }
    qsort(all, n, sizeof *all, by_name);
    *ret_machines = all;
    *ret_n = n;
    return 0;
}

/* Files in memory stand for pipes, which a ControlPersist master of ssh would keep open. */
struct session {
    struct dctl *d;
    const struct deploy_machine *machine;
    struct deploy_ssh *run;
    int fds[3];
    off_t read_to; /* of standard error */
    struct chassis_buf line, complaint;
};

static int open_files(struct session *s, struct chassis_error *err)
{
    const struct deploy_ssh *run = s->run;
    for (int i = 0; i < 3; i++) {
        s->fds[i] = i == 0 && run->input_file != NULL ? open(run->input_file, O_RDONLY | O_CLOEXEC)
                                                      : memfd_create("ssh", MFD_CLOEXEC);
        if (s->fds[i] < 0) {
            return chassis_error_code(err, -errno, "open '%s'",
                                      run->input_file != NULL ? run->input_file : "ssh's input");
        }
    }
    if (run->input.len != 0 &&
        pwrite(s->fds[0], run->input.data, run->input.len, 0) != (ssize_t)run->input.len) {
        return chassis_error_code(err, -ENOMEM, "write ssh's input");
    }
    return 0;
}

static int spawn(struct session *s, pid_t *ret_pid, struct chassis_error *err)
{
    const char *line =
        MACHINE_TEXT(s->d, "$(test \"$(id -u)\" = 0 || echo sudo -n) %s", s->run->command);
    const char *argv[] = {"ssh",
                          "-T",
                          "-oConnectTimeout=15",
                          "-oServerAliveInterval=5",
                          "-oServerAliveCountMax=4",
                          "--",
                          s->machine->destination,
                          line,
                          NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGINT);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setsigmask(&attributes, &blocked);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    posix_spawn_file_actions_init(&actions);
    for (int i = 0; i < 3; i++) {
        posix_spawn_file_actions_adddup2(&actions, s->fds[i], i);
    }
    int rc = posix_spawnp(ret_pid, "ssh", &actions, &attributes, (char *const *)(uintptr_t)argv,
                          environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return rc == 0 ? 0
                   : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "cannot run 'ssh': %s",
                                       strerror(rc));
}

static void take_line(struct session *s)
{
    static const char indent[] = DEPLOY_PROGRESS_INDENT, own[] = "dctl: ";
    const char *text = s->line.len != 0 ? (const char *)s->line.data : "";
    if (strncmp(text, indent, strlen(indent)) == 0) {
        char shown[256];
        snprintf(shown, sizeof shown, "%s: %s", s->machine->name, text + strlen(indent));
        deploy_progress_relay(s->d, shown);
    } else if (strncmp(text, own, strlen(own)) == 0) { /* a banner may have come before */
        chassis_buf_clear(&s->complaint);
        chassis_buf_append_str(&s->complaint, text + strlen(own));
    } else if (text[0] != '\0') {
        chassis_buf_printf(&s->complaint, "%s%s", s->complaint.len != 0 ? "\n" : "", text);
    }
    if (s->complaint.len > 2 * COMPLAINT_MAX) {
        chassis_buf_consume(&s->complaint, s->complaint.len - COMPLAINT_MAX);
    }
    chassis_buf_clear(&s->line);
}

static void read_errors(struct session *s)
{
    char piece[4096];
    for (ssize_t n; (n = pread(s->fds[2], piece, sizeof piece, s->read_to)) > 0; s->read_to += n) {
        for (ssize_t i = 0; i < n; i++) {
            if (piece[i] == '\n') {
                take_line(s);
            } else if (piece[i] != '\r' && s->line.len < COMPLAINT_MAX) {
                chassis_buf_append_byte(&s->line, (uint8_t)piece[i]);
            }
        }
    }
}

/* ssh shares the offset of the file that it reads. */
static void show_sending(struct session *s)
{
    struct stat st;
    if (s->run->input_file != NULL && fstat(s->fds[0], &st) == 0) {
        deploy_progress(s->d, "%s: sending, %.1f of %.1f MB", s->machine->name,
                        (double)lseek(s->fds[0], 0, SEEK_CUR) / 1e6, (double)st.st_size / 1e6);
    }
}

/* The status of waitpid, or -1 if ssh had to be killed. */
static int follow(struct session *s, pid_t pid)
{
    uint64_t limit_ms = s->run->limit_ms != 0 ? s->run->limit_ms : LIMIT_MS;
    uint64_t end_ns = chassis_os_monotonic_ns() + limit_ms * CHASSIS_NS_PER_MS;
    struct pollfd ended = {.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN};
    int status = 0;
    while (waitpid(pid, &status, WNOHANG) == 0) {
        if (chassis_os_monotonic_ns() > end_ns) {
            kill(pid, SIGKILL);
            waitpid(pid, NULL, 0);
            status = -1;
            break;
        }
        read_errors(s);
        show_sending(s);
        poll(&ended, 1, POLL_MS); /* an old kernel has no such descriptor, and only pauses */
    }
    if (ended.fd >= 0) {
        close(ended.fd);
    }
    read_errors(s);
    take_line(s);
    deploy_progress_end(s->d);
    return status;
}

static int run_session(struct session *s, struct chassis_error *err)
{
    pid_t pid = 0;
    if (open_files(s, err) != 0 || spawn(s, &pid, err) != 0) {
        return dctl_code_of(err);
    }
    int status = follow(s, pid);
    off_t size = lseek(s->fds[1], 0, SEEK_END);
    size_t len = size <= 0 || size > PRINTED_MAX ? 0 : (size_t)size;
    char *printed = chassis_arena_zalloc(&s->d->arena, len + 1);
    s->run->printed = pread(s->fds[1], printed, len, 0) >= 0 ? printed : "";
    if (status == 0) {
        return 0;
    }
    bool lost = status < 0 || !WIFEXITED(status) || WEXITSTATUS(status) == SSH_FAILED;
    if (lost) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s: ssh to %s %s%s%.*s",
                                 s->machine->name, s->machine->destination,
                                 status < 0 ? "did not end in time" : "failed",
                                 s->complaint.len != 0 ? ": " : "", CHASSIS_VIEW_ARG(s->complaint));
    }
    if (s->complaint.len == 0) {
        chassis_buf_printf(&s->complaint, "`%s` ended with %d", s->run->command,
                           WEXITSTATUS(status));
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s: %.*s", s->machine->name,
                             CHASSIS_VIEW_ARG(s->complaint));
}

int deploy_ssh(struct dctl *d, const struct deploy_machine *machine, struct deploy_ssh *run,
               struct chassis_error *err)
{
    struct session s = {.d = d, .machine = machine, .run = run, .fds = {-1, -1, -1}};
    run->printed = "";
    int rc = run_session(&s, err);
    for (int i = 0; i < 3; i++) {
        if (s.fds[i] >= 0) {
            close(s.fds[i]);
        }
    }
    chassis_buf_fini(&s.line);
    chassis_buf_fini(&s.complaint);
    return rc;
}
