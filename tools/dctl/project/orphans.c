/* Stops the processes that dctl run leaves behind, above all if it is killed: see supervisor_internal.h.
 *
 * A forked process reads from a pipe which process groups start and end. When the pipe closes, it stops
 * those that are left. PR_SET_PDEATHSIG would not do, because it reaches no child of a script.
 * A group's id is known only after its start. So each start is announced with a mark, by which the
 * child can be found in /proc if dctl is killed in between.
 */
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "os/os.h"
#include "supervisor_internal.h"

enum { PAUSE_MS = 50, FORGET_MS = 1000, END_MS = 100, MARK_SIZE = 64 };
/* All instances, those that a changed project has removed, and a build. */
enum { GROUPS_MAX = 2 * DCTL_SERVICES_MAX * DCTL_INSTANCES_MAX + 1 };

struct groups {
    pid_t ids[GROUPS_MAX];
    size_t n;
    char mark[MARK_SIZE]; /* of the start that is under way; "" = none */
};

/* It is shorter than PIPE_BUF, so it comes whole. */
struct message {
    enum { MESSAGE_START, MESSAGE_GROUP, MESSAGE_FORGET, MESSAGE_END } kind;
    pid_t group;          /* of GROUP, where 0 is a failed start, and of FORGET */
    char mark[MARK_SIZE]; /* of START: a variable that only this child has */
};

/* Forgets the groups that are gone, because their ids may be used again. */
static void signal_groups(struct groups *g, int signal)
{
    for (size_t i = g->n; i > 0; i--) {
        if (kill(-g->ids[i - 1], signal) != 0) {
            g->ids[i - 1] = g->ids[--g->n];
        }
    }
}

static void add_group(struct groups *g, pid_t id)
{
    if (id > 0 && g->n < GROUPS_MAX) {
        g->ids[g->n++] = id;
    }
}

static void take_message(struct groups *g, const struct message *m)
{
    if (m->kind == MESSAGE_GROUP) {
        add_group(g, m->group);
    }
    for (size_t i = 0; m->kind == MESSAGE_FORGET && i < g->n; i++) {
        if (g->ids[i] == m->group) {
            g->ids[i] = g->ids[--g->n];
        }
    }
    memcpy(g->mark, m->mark, sizeof g->mark);
}

/* Returns whether dctl has ended in order. */
static bool follow_groups(int from, struct groups *g)
{
    struct message m = {0};
    while (m.kind != MESSAGE_END) {
        if (poll(&(struct pollfd){.fd = from, .events = POLLIN}, 1, FORGET_MS) > 0) {
            if (read(from, &m, sizeof m) != sizeof m) {
                return false;
            }
            take_message(g, &m);
        }
        signal_groups(g, 0);
    }
    return true;
}

static bool has_variable(const char *environment, const char *variable)
{
    FILE *file = fopen(environment, "re");
    char *one = NULL;
    size_t size = 0;
    bool found = false;
    while (file != NULL && !found && getdelim(&one, &size, '\0', file) > 0) {
        found = strcmp(one, variable) == 0;
    }
    free(one);
    if (file != NULL) {
        fclose(file);
    }
    return found;
}

/* Adds the group of the child that has the mark. The child has kept the pipe open until its exec, but
 * /proc shows no variables while an exec is under way, so this looks several times. */
static void add_marked_group(struct groups *g)
{
    for (unsigned ms = 0; g->mark[0] != '\0' && ms < FORGET_MS; ms += PAUSE_MS) {
        glob_t files = {0};
        (void)glob("/proc/[0-9]*/environ", GLOB_NOSORT, NULL, &files);
        for (size_t i = 0; g->mark[0] != '\0' && i < files.gl_pathc; i++) {
            pid_t group = getpgid((pid_t)strtol(files.gl_pathv[i] + strlen("/proc/"), NULL, 10));
            if (group > 0 && has_variable(files.gl_pathv[i], g->mark)) {
                add_group(g, group);
                g->mark[0] = '\0';
            }
        }
        globfree(&files);
        usleep(PAUSE_MS * 1000);
    }
}

/* Also overwrites the command line, which `pkill -f` reads. */
static void rename_process(void)
{
    static const char name[] = "draft-orphans";
    char line[4096];
    int fd = open("/proc/self/cmdline", O_RDONLY);
    ssize_t len = fd >= 0 ? read(fd, line, sizeof line) : 0;
    if (len > 0) {
        memset(program_invocation_name, 0, (size_t)len);
        memcpy(program_invocation_name, name, MIN((size_t)len, sizeof name) - 1);
    }
    (void)prctl(PR_SET_NAME, name);
}

/* It has its own session and name, so that what kills dctl spares it. It holds no other descriptor, so
 * that a reader of dctl's output sees its end. */
static _Noreturn void reap_orphans(int from, const char *ready_file)
{
    struct groups g = {0};
    char file[PATH_MAX];
    snprintf(file, sizeof file, "%s", ready_file != NULL ? ready_file : ""); /* it is in argv */
    (void)setsid();
    rename_process();
    (void)dup2(from, STDIN_FILENO);
    closefrom(STDIN_FILENO + 1);
    if (!follow_groups(STDIN_FILENO, &g)) {
        (void)unlink(file);
        add_marked_group(&g);
        signal_groups(&g, SIGTERM);
    }
    for (unsigned ms = 0; g.n != 0 && ms < DCTL_GRACE_MS; ms += PAUSE_MS) {
        usleep(PAUSE_MS * 1000);
        signal_groups(&g, 0);
    }
    signal_groups(&g, SIGKILL);
    _exit(0);
}

int orphans_start(struct orphans *o, const char *ready_file, struct chassis_error *err)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return chassis_error_code(err, -errno, "make a pipe");
    }
    *o = (struct orphans){.pid = fork(), .pipe = ends[1]};
    if (o->pid == 0) {
        reap_orphans(ends[0], ready_file);
    }
    int rc = o->pid < 0 ? chassis_error_code(err, -errno, "start a process") : 0;
    close(ends[0]);
    if (rc != 0) {
        close(ends[1]);
    }
    return rc;
}

/* It fails only if somebody has killed the reader. */
static void send_message(const struct orphans *o, const struct message *m)
{
    (void)!write(o->pipe, m, sizeof *m);
}

int orphans_spawn(struct supervisor *s, struct chassis_child_options options,
                  struct chassis_child **ret_child, struct chassis_error *err)
{
    struct message start = {.kind = MESSAGE_START};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    snprintf(start.mark, sizeof start.mark, "DCTL_RUN_MARK=%d.%llu", (int)getpid(),
             (unsigned long long)chassis_os_monotonic_ns());
    options.environment = dctl_environment_merge(&arena, options.environment,
                                                 (const char *const[]){start.mark, NULL});
    options.own_group = true;
    send_message(&s->orphans, &start);
    int rc = chassis_child_spawn(s->loop, &options, ret_child, err);
    send_message(&s->orphans,
                 &(struct message){.kind = MESSAGE_GROUP,
                                   .group = rc == 0 ? chassis_child_pid(*ret_child) : 0});
    chassis_arena_fini(&arena);
    return rc;
}

void orphans_forget(struct orphans *o, const struct chassis_child *child)
{
    send_message(o, &(struct message){.kind = MESSAGE_FORGET, .group = chassis_child_pid(child)});
}

void orphans_stop(struct orphans *o)
{
    send_message(o, &(struct message){.kind = MESSAGE_END});
    close(o->pipe);
    for (unsigned ms = 0; ms < END_MS && waitpid(o->pid, NULL, WNOHANG) == 0; ms++) {
        usleep(1000); /* it ends at once, unless something is left */
    }
}
