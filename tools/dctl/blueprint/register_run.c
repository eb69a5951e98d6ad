/* Runs a program that knows nothing of Draft, and keeps it registered.
 *
 * The program has a process group of its own. So a Ctrl-C reaches only dctl, which leaves the
 * registry before it passes the signal on. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <poll.h>
#include <unistd.h>

#include "base/array.h"
#include "base/host_port.h"
#include "base/view.h"
#include "host/files.h"
#include "os/os.h"
#include "probe/probe.h"
#include "registration.h"

enum { START_POLL_MS = 100, PROBE_MS = 2000, AGAIN_MS = 1000, SLOW_START_MS = 10000 };
/* A signal waits for the call under way, and then for the call that leaves. Both must fit into the
 * 10 s that container runtimes allow for a stop. */
enum { CALL_MS = 3000 };
enum { SETTLE_MS = 1000, SHORT_DRAIN_MS = 5000, KILL_MS = 10000 }; /* with --drain */
enum stage { STARTING, RUNNING, LEAVING };
enum probing { PROBE_NONE, PROBE_UNDER_WAY, PROBE_DONE };

struct run {
    struct dctl *d;
    struct dctl_registration *registration;
    pid_t child;
    int signals; /* a pipe with their numbers */
    enum stage stage;
    bool has_route;
    uint64_t report_at_ms, complain_at_ms;
    struct chassis_buf status; /* as in its file */
    int problem;               /* the last that was told */
    struct health_prober *prober;
    struct health_probe probe;
    _Atomic enum probing probing;
};

static const int caught[] = {SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1, SIGUSR2, SIGCHLD, SIGURG};
static int signal_pipe[2];
/* A deployment sends SIGURG before a stop during which no other instance serves. It bypasses the
 * pipe, because it may be handled after the SIGTERM that follows it. */
static atomic_bool drains_briefly;

static void on_signal(int number)
{
    int saved = errno;
    uint8_t byte = (uint8_t)number;
    if (number == SIGURG) {
        drains_briefly = true;
    } else {
        (void)!write(signal_pipe[1], &byte, 1);
    }
    errno = saved;
}

static void handle_signals(void (*handler)(int))
{
    struct sigaction action = {.sa_handler = handler, .sa_flags = SA_RESTART};
    for (size_t i = 0; i < ARRAY_LEN(caught); i++) {
        sigaction(caught[i], &action, NULL);
    }
}

static uint64_t now_ms(void)
{
    return chassis_os_monotonic_ns() / CHASSIS_NS_PER_MS;
}

/* It must not outlive dctl: it would go on without a registration, and hold its port. */
static _Noreturn void become(char **argv, pid_t parent, int failure)
{
    sigset_t none;
    sigemptyset(&none);
    handle_signals(SIG_DFL);
    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, &none, NULL);
    if (setpgid(0, 0) == 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent) {
        execvp(argv[0], argv);
    }
    int code = errno;
    (void)!write(failure, &code, sizeof code);
    _exit(127);
}

static int spawn(struct run *run, char **argv, struct chassis_error *err)
{
    int failure[2], code = 0;
    pid_t parent = getpid();
    if (pipe2(failure, O_CLOEXEC) != 0) {
        return chassis_error_code(err, -errno, "start '%s'", argv[0]);
    }
    run->child = fork();
    if (run->child == 0) {
        become(argv, parent, failure[1]);
    }
    code = run->child < 0 ? errno : 0;
    close(failure[1]);
    if (run->child > 0 && read(failure[0], &code, sizeof code) > 0) {
        waitpid(run->child, NULL, 0);
    }
    close(failure[0]);
    return code == 0 ? 0 : chassis_error_code(err, -code, "start '%s'", argv[0]);
}

static void on_probed(struct health_probe *probe)
{
    chassis_container_of(probe, struct run, probe)->probing = PROBE_DONE;
}

/* Starts a probe or takes its result. It does not wait: reports and signals go on while the program
 * hangs. An address with a host name cannot be probed, and counts as ready. */
static bool is_ready(struct run *run)
{
    const struct dctl_registration *r = run->registration;
    if (r->grpc[0] == '\0' && r->http[0] == '\0') {
        return true;
    }
    struct chassis_view address =
        health_check_address(&r->ready, chassis_view_str(r->grpc), chassis_view_str(r->http));
    if (dctl_flag(run->d, "ready-at")) {
        address = chassis_view_str(dctl_string(run->d, "ready-at"));
    }
    struct host_port at;
    if (host_port_split(address, &at) && !at.bracketed && strcmp(at.host, "localhost") != 0 &&
        at.host[strspn(at.host, "0123456789.")] != '\0') {
        return true;
    }
    if (run->probing == PROBE_NONE) {
        run->probing = PROBE_UNDER_WAY;
        run->probe = (struct health_probe){
            .check = r->ready,
            .address = (const char *)address.data,
            .timeout_ms = (uint32_t)dctl_duration_ms(run->d, "check-timeout", PROBE_MS),
            .done = on_probed};
        health_probe_start(run->prober, &run->probe);
    }
    if (run->probing != PROBE_DONE) {
        return false;
    }
    run->probing = PROBE_NONE;
    if (run->probe.problem[0] != '\0' && now_ms() >= run->complain_at_ms) {
        run->complain_at_ms = UINT64_MAX;
        dctl_printf(run->d->err, "dctl: %s: gets no requests yet: %s at %s: %s\n", r->name,
                    r->ready.text, run->probe.address, run->probe.problem);
    }
    return run->probe.problem[0] == '\0';
}

static void write_status(struct run *run, const char *text)
{
    const char *file = dctl_string(run->d, "status-file");
    struct chassis_error err = {0};
    if (file == NULL || chassis_view_is(chassis_buf_view(&run->status), text)) {
        return;
    }
    chassis_buf_clear(&run->status);
    chassis_buf_append_str(&run->status, text);
    if (host_replace(file, chassis_view_str(text), &err) != 0) {
        dctl_fail(run->d, &err);
    }
}

static void report(struct run *run)
{
    struct dctl_registration *r = run->registration;
    struct chassis_error err = {0};
    int rc = dctl_registration_report(run->d, r, run->stage == RUNNING, &err);
    if (rc == 0 && !run->has_route) {
        rc = dctl_registration_route(run->d, r, false, &err);
        run->has_route = rc == 0;
    }
    if (rc != run->problem) {
        dctl_printf(run->d->err, "dctl: %s: %s%s\n", r->name,
                    rc != 0 ? chassis_error_text(&err) : "registered",
                    rc != 0 ? "; trying again" : "");
    }
    const char *stage = run->stage == RUNNING ? "registered" : "starting";
    write_status(run, rc != 0 ? chassis_error_text(&err) : stage);
    run->problem = rc;
    run->report_at_ms =
        now_ms() + (rc != 0 && r->interval_ms > AGAIN_MS ? AGAIN_MS : r->interval_ms);
}

static void leave(struct run *run, bool await)
{
    struct chassis_error err = {0};
    run->stage = LEAVING;
    write_status(run, "stopping");
    if (dctl_registration_leave(run->d, run->registration, await, &err) != 0) {
        dctl_printf(run->d->err, "dctl: %s: stays registered until it expires: %s\n",
                    run->registration->name, chassis_error_text(&err));
    }
}

/* Whether a table of proc_net(5) has an established connection to this port of ours. */
static bool has_connection(const char *table, unsigned port)
{
    char line[256], local[5], state[3];
    bool found = false;
    FILE *f = fopen(table, "re");
    if (f == NULL) {
        return false;
    }
    while (!found && fgets(line, sizeof line, f) != NULL) {
        found = sscanf(line, "%*s %*[0-9A-F]:%4s %*s %2s", local, state) == 2 &&
                strtoul(local, NULL, 16) == port && strcmp(state, "01") == 0;
    }
    fclose(f);
    return found;
}

/* Many programs die at once of SIGTERM, so their requests must have ended before it. A proxy closes its
 * idle connections to an instance that has left. Those of other machines may learn of that late. */
static void drain(const struct run *run)
{
    const struct dctl_registration *r = run->registration;
    uint64_t began_ms = now_ms(), drain_ms = dctl_duration_ms(run->d, "drain", 0);
    struct host_port at;
    bool listens = host_port_parse(r->http[0] != '\0' ? r->http : r->grpc, &at);
    while (listens &&
           now_ms() - began_ms < (drains_briefly ? MIN(drain_ms, SHORT_DRAIN_MS) : drain_ms) &&
           (now_ms() - began_ms < SETTLE_MS || has_connection("/proc/net/tcp", at.port) ||
            has_connection("/proc/net/tcp6", at.port))) {
        poll(NULL, 0, START_POLL_MS);
    }
}

/* For the whole process group: npm or a shell may end before the server that it has started. */
static int await_group(const struct run *run)
{
    int status = 0;
    const struct dctl_registration *r = run->registration;
    bool is_worker = r->http[0] == '\0' && r->grpc[0] == '\0'; /* it drains after the signal */
    uint64_t drain_ms = is_worker ? dctl_duration_ms(run->d, "drain", 0) : 0;
    uint64_t grace_ms = drain_ms > KILL_MS ? drain_ms : KILL_MS, end_ms = now_ms() + grace_ms;
    while (kill(-run->child, 0) == 0 && now_ms() < end_ms) {
        poll(NULL, 0, START_POLL_MS);
        waitpid(run->child, &status, WNOHANG);
    }
    if (kill(-run->child, SIGKILL) == 0) {
        dctl_printf(run->d->err,
                    "dctl: %s: did not end within %d s of the signal, and was killed\n", r->name,
                    (int)(grace_ms / 1000));
        waitpid(run->child, NULL, 0);
        return W_EXITCODE(0, SIGKILL);
    }
    return status;
}

/* Returns the next signal, or 0 when something else is due. */
static int await_signal(const struct run *run)
{
    uint64_t now = now_ms(), left = run->report_at_ms > now ? run->report_at_ms - now : 0;
    int ms = run->stage == LEAVING ? AGAIN_MS : run->stage == STARTING ? START_POLL_MS : (int)left;
    uint8_t number = 0;
    struct pollfd fd = {.fd = run->signals, .events = POLLIN};
    (void)poll(&fd, 1, ms);
    return read(run->signals, &number, 1) == 1 ? number : 0;
}

static int supervise(struct run *run)
{
    int status = 0;
    while (waitpid(run->child, &status, WNOHANG) == 0) {
        int number = await_signal(run);
        if (number == SIGTERM || number == SIGINT || number == SIGQUIT) {
            leave(run, true);
            drain(run);
            kill(-run->child, number);
            kill(-run->child, SIGCONT); /* it is stopped if it has read from the terminal */
            if (dctl_flag(run->d, "drain")) {
                return await_group(run);
            }
        } else if (number != 0 && number != SIGCHLD) {
            kill(run->child, number);
        } else if (number == 0 && run->stage == STARTING && is_ready(run)) {
            run->stage = RUNNING;
            report(run);
        } else if (number == 0 && run->stage != LEAVING && now_ms() >= run->report_at_ms) {
            report(run);
        }
    }
    return status;
}

/* Mistakes end the command before the program starts. A platform that is down does not. */
static int try_first(struct run *run, struct chassis_error *err)
{
    int rc = dctl_registration_report(run->d, run->registration, false, err);
    if (rc == 0) {
        rc = dctl_registration_route(run->d, run->registration, true, err);
    }
    if (rc == CHASSIS_INVALID_ARGUMENT || rc == CHASSIS_PERMISSION_DENIED ||
        rc == CHASSIS_UNIMPLEMENTED) {
        return rc;
    }
    chassis_error_clear(err);
    return 0;
}

/* NULL if the program has ended well, or somebody has asked it to. */
static const char *describe_failure(struct dctl *d, int status)
{
    if (WIFEXITED(status)) {
        return status != 0 ? chassis_arena_printf(&d->arena, "exit code %d", WEXITSTATUS(status))
                           : NULL;
    }
    if (WTERMSIG(status) == SIGTERM || WTERMSIG(status) == SIGINT) {
        return NULL;
    }
    const char *name = sigabbrev_np(WTERMSIG(status));
    return chassis_arena_printf(&d->arena, "SIG%s", name != NULL ? name : "RT");
}

int dctl_registration_run(struct dctl *d, struct dctl_registration *r, char **argv,
                          struct chassis_error *err)
{
    struct run run = {.d = d, .registration = r, .complain_at_ms = now_ms() + SLOW_START_MS};
    if (pipe2(signal_pipe, O_CLOEXEC | O_NONBLOCK) != 0) {
        return chassis_error_code(err, -errno, "make a pipe");
    }
    run.signals = signal_pipe[0];
    int rc = try_first(&run, err);
    rc = rc == 0 ? health_prober_open(&run.prober, err) : rc;
    d->timeout_ms = CALL_MS;
    handle_signals(on_signal);
    rc = rc == 0 ? spawn(&run, argv, err) : rc;
    int status = rc == 0 ? supervise(&run) : 0;
    r->failure = run.stage != LEAVING ? describe_failure(d, status) : NULL;
    if (r->failure != NULL) {
        dctl_printf(d->err, "dctl: %s: ended with %s\n", r->name, r->failure);
    }
    leave(&run, false);
    chassis_buf_fini(&run.status);
    health_prober_close(run.prober);
    handle_signals(SIG_DFL);
    close(signal_pipe[0]);
    close(signal_pipe[1]);
    if (WIFSIGNALED(status) && (WTERMSIG(status) == SIGTERM || WTERMSIG(status) == SIGINT)) {
        raise(WTERMSIG(status)); /* shells and systemd tell that from a failure */
    }
    return rc != 0 ? rc : WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}
