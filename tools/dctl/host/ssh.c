#include "ssh.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/view.h"
#include "run.h"
#include "stop.h"

/* The marks set the command's output apart from that of login scripts. The second also confirms
 * success: a login shell or a forced command can exit with 0 without having run anything. */
#define BEGINS   "--dctl-begins--"
#define DONE     "--dctl-done--"
#define AS_ROOT  "sh -c 'test \"$(id -u)\" = 0 || set -- sudo -n \"$@\"; echo " BEGINS "; "
#define WRAPPER  AS_ROOT "\"$@\" && echo " DONE "' sh "
#define ATTACHED AS_ROOT "exec \"$@\"' sh "

enum { LIMIT_MS = 30 * 60 * 1000, LOCAL_MS = 30000, COMPLAINT_MAX = 440, WORDS_MAX = 16 };

struct connection {
    struct connection *next;
    const char *destination;
    const char *folder, *socket; /* NULL = the user's configuration has a ControlPath */
    FILE *watcher;               /* may be NULL */
    bool persists;               /* by that configuration */
};

static struct connection *connections;

/* ssh passes parts of it to the shell of a ProxyCommand. */
bool host_is_destination(const char *text)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.@:/[]%";
    return text[0] != '\0' && text[0] != '-' && text[strspn(text, letters)] == '\0';
}

/* A shell that cleans up when its input ends, so also if a signal ends dctl. Sessions may finish. */
static FILE *start_watcher(struct dctl *d, const struct connection *c)
{
    const char *script = chassis_arena_printf(
        &d->arena,
        "trap '' HUP INT QUIT TERM; exec >/dev/null 2>&1; read -r line; s=%s; "
        "test -S $s && ssh -F /dev/null -O stop -S $s localhost; rm -f $s; rmdir %s",
        c->socket, c->folder);
    return popen(script, "we"); /* NOLINT(cert-env33-c): both paths are from mkdtemp */
}

static const struct connection *connection_to(struct dctl *d, const char *destination)
{
    for (const struct connection *c = connections; c != NULL; c = c->next) {
        if (strcmp(c->destination, destination) == 0) {
            return c;
        }
    }
    struct connection *c = chassis_arena_alloc(&d->arena, sizeof *c);
    *c = (struct connection){.next = connections,
                             .destination = chassis_arena_strdup(&d->arena, destination)};
    connections = c;
    struct host_run config = {.argv = (const char *[]){"ssh", "-G", "--", destination, NULL},
                              .limit_ms = LOCAL_MS};
    if (host_run(d, &config, NULL) == 0 && strstr(config.printed, "\ncontrolpath ") != NULL) {
        c->persists = strstr(config.printed, "\ncontrolpersist no") == NULL;
        return c;
    }
    /* TMPDIR may be too long for a socket. Without a folder, each command logs in by itself. */
    c->folder = mkdtemp(chassis_arena_strdup(&d->arena, "/tmp/dctl-ssh-XXXXXX"));
    if (c->folder != NULL) {
        c->socket = chassis_arena_printf(&d->arena, "%s/socket", c->folder);
        c->watcher = start_watcher(d, c);
    }
    return c;
}

const char *host_ssh_sharing(struct dctl *d, const char *destination)
{
    const struct connection *c = connection_to(d, destination);
    return c->socket != NULL ? chassis_arena_printf(&d->arena, "-oControlPath=%s", c->socket)
                             : "-oControlMaster=no";
}

void host_ssh_close(struct dctl *d)
{
    for (const struct connection *c = connections; c != NULL; c = c->next) {
        if (c->socket == NULL) {
            continue;
        }
        struct host_run stop = {.argv = (const char *[]){"ssh", "-O", "exit", "-S", c->socket, "--",
                                                         c->destination, NULL},
                                .limit_ms = LOCAL_MS};
        if (access(c->socket, F_OK) == 0) {
            (void)host_run(d, &stop, NULL);
            unlink(c->socket);
        }
        rmdir(c->folder);
        if (c->watcher != NULL) {
            pclose(c->watcher);
        }
    }
    connections = NULL;
}

static const char *const *command_line(struct dctl *d, const char *wrapper,
                                       const struct host_ssh *ssh)
{
    const struct connection *c = connection_to(d, ssh->destination);
    const char **argv = chassis_arena_zalloc(&d->arena, WORDS_MAX * sizeof *argv), **word = argv;
    *word++ = "ssh";
    *word++ = "-T";
    *word++ = "-oRemoteCommand=none";
    *word++ = "-oConnectTimeout=15";
    *word++ = "-oServerAliveInterval=5";
    *word++ = "-oServerAliveCountMax=4";
    if (!c->persists) {
        *word++ = "-oControlMaster=auto";
        *word++ = "-oControlPersist=300";
    }
    if (c->socket != NULL) {
        *word++ = chassis_arena_printf(&d->arena, "-oControlPath=%s", c->socket);
    }
    *word++ = "--";
    *word++ = ssh->destination;
    *word = chassis_arena_printf(&d->arena, "%s%s", wrapper, ssh->command);
    return argv;
}

struct session {
    struct host_ssh *ssh;
    off_t read_to; /* of standard error */
    struct chassis_buf line, complaint;
};

static void add_complaint(struct chassis_buf *complaint, const char *line)
{
    static const char own[] = "dctl: ";
    if (strncmp(line, own, strlen(own)) == 0) { /* a banner may have come before */
        chassis_buf_clear(complaint);
        line += strlen(own);
    }
    chassis_buf_printf(complaint, "%s%s", complaint->len != 0 ? "\n" : "", line);
    if (complaint->len > 2 * COMPLAINT_MAX) {
        chassis_buf_consume(complaint, complaint->len - COMPLAINT_MAX);
    }
}

static void end_line(struct session *s)
{
    const char *line = (const char *)s->line.data;
    if (s->line.len != 0 && (s->ssh->take_line == NULL || !s->ssh->take_line(s->ssh->arg, line))) {
        add_complaint(&s->complaint, line);
    }
    chassis_buf_clear(&s->line);
}

static void watch(void *arg, const int fds[3])
{
    struct session *s = arg;
    char piece[4096];
    for (ssize_t n; (n = pread(fds[2], piece, sizeof piece, s->read_to)) > 0; s->read_to += n) {
        for (ssize_t i = 0; i < n; i++) {
            if (piece[i] == '\n') {
                end_line(s);
            } else if (piece[i] != '\r' && s->line.len < 2 * COMPLAINT_MAX) {
                chassis_buf_append_byte(&s->line, (uint8_t)piece[i]);
            }
        }
    }
    struct stat st; /* ssh shares the offset of the file that it reads */
    if (s->ssh->on_sent != NULL && s->ssh->input_file != NULL && fstat(fds[0], &st) == 0) {
        s->ssh->on_sent(s->ssh->arg, (double)lseek(fds[0], 0, SEEK_CUR), (double)st.st_size);
    }
}

/* Sets `printed` to what lies between the marks. True if both are there. */
static bool take_output(struct dctl *d, struct host_ssh *ssh, const char *all)
{
    const char *begins = strstr(all, BEGINS "\n");
    char *text =
        chassis_arena_strdup(&d->arena, begins != NULL ? begins + strlen(BEGINS "\n") : "");
    char *done = NULL;
    for (char *at = strstr(text, DONE); at != NULL; at = strstr(at + 1, DONE)) {
        done = at;
    }
    if (done != NULL) {
        *done = '\0';
    }
    for (size_t n = strlen(text); n != 0 && text[n - 1] == '\n'; n--) {
        text[n - 1] = '\0';
    }
    ssh->printed = text;
    return done != NULL;
}

static int explain(const struct session *s, int exit_code, struct chassis_error *err)
{
    const char *colon = s->complaint.len != 0 ? ": " : "";
    if (exit_code == HOST_TIMED_OUT || exit_code > 128) { /* a signal, or ssh's own 255 */
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "ssh to %s %s%s%.*s",
                                 s->ssh->destination,
                                 exit_code == HOST_TIMED_OUT ? "did not end in time" : "failed",
                                 colon, CHASSIS_VIEW_ARG(s->complaint));
    }
    if (exit_code == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "%s has not confirmed the command; check the user's login shell "
                                 "and sshd's ForceCommand%s%.*s",
                                 s->ssh->destination, colon, CHASSIS_VIEW_ARG(s->complaint));
    }
    if (s->complaint.len == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "`%s` ended with %d",
                                 s->ssh->command, exit_code);
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%.*s",
                             CHASSIS_VIEW_ARG(s->complaint));
}

int host_ssh(struct dctl *d, struct host_ssh *ssh, struct chassis_error *err)
{
    struct session s = {.ssh = ssh};
    struct host_run run = {.argv = command_line(d, WRAPPER, ssh),
                           .input = ssh->input.len != 0 ? (const char *)ssh->input.data : NULL,
                           .input_len = ssh->input.len,
                           .input_file = ssh->input_file,
                           .shielded = ssh->shielded,
                           .limit_ms = ssh->limit_ms != 0 ? ssh->limit_ms : LIMIT_MS,
                           .watch = watch,
                           .arg = &s};
    int rc = host_run(d, &run, err);
    end_line(&s);
    bool confirmed = take_output(d, ssh, run.printed);
    if (run.exit_code != HOST_NOT_STARTED && (rc != 0 || !confirmed)) {
        if (strstr(run.printed, BEGINS) == NULL && run.printed[0] != '\0') {
            /* A forced command may say why it refuses, as that of cloud-init does for root. */
            add_complaint(&s.complaint,
                          chassis_arena_printf(&d->arena, "it printed: %.200s", run.printed));
        }
        rc = explain(&s, run.exit_code, err);
    }
    chassis_buf_fini(&s.line);
    chassis_buf_fini(&s.complaint);
    return rc;
}

int host_ssh_open(struct dctl *d, const char *destination, const char *command,
                  struct host_pipe *ret_pipe, struct chassis_error *err)
{
    return host_pipe_open(
        d,
        command_line(d, WRAPPER,
                     &(struct host_ssh){.destination = destination, .command = command}),
        false, ret_pipe, err);
}

/* Copies what follows the mark. False if a signal has come, or our reader has gone. */
static bool relay(struct dctl *d, int from, bool *begun)
{
    enum { POLL_MS = 200 };
    static const char mark[] = BEGINS "\n";
    char piece[16384], last[sizeof mark] = "";
    while (!dctl_stop_asked()) {
        if (poll(&(struct pollfd){.fd = from, .events = POLLIN}, 1, POLL_MS) <= 0) {
            continue;
        }
        ssize_t n = read(from, piece, *begun ? sizeof piece : 1);
        if (n <= 0) {
            return !dctl_stop_asked();
        }
        if (!*begun) {
            memmove(last, last + 1, strlen(mark) - 1);
            last[strlen(mark) - 1] = piece[0];
            *begun = strcmp(last, mark) == 0;
        } else if (fwrite(piece, 1, (size_t)n, d->out) != (size_t)n || fflush(d->out) != 0) {
            break;
        }
    }
    return false;
}

int host_ssh_attach(struct dctl *d, const struct host_ssh *ssh, struct chassis_error *err)
{
    struct host_pipe pipe;
    const char *complaint;
    bool begun = false;
    CHASSIS_TRY(host_pipe_open(d, command_line(d, ATTACHED, ssh), true, &pipe, err));
    signal(SIGPIPE, SIG_IGN);
    dctl_stop_catch();
    bool whole = relay(d, pipe.output, &begun);
    (void)dctl_stop_release();
    if (!whole) {
        host_pipe_kill(&pipe);
        return 128 + SIGINT;
    }
    int exit_code = host_pipe_close(d, &pipe, &complaint);
    if (!begun || exit_code < 0) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s has not confirmed the command",
                                 ssh->destination);
    }
    return exit_code;
}
