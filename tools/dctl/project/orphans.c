/* Stops the processes that dctl run leaves behind, above all if it is killed: see supervisor_internal.h.
 *
 * A forked process reads from a pipe which process groups start and end. When the pipe closes, it stops
 * those that are left. PR_SET_PDEATHSIG would not do, because it reaches no child of a script.
 */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "supervisor_internal.h"

enum { PAUSE_MS = 50, FORGET_MS = 1000, END_MS = 100 };
/* All instances, those that a changed project has removed, and a build. */
enum { GROUPS_MAX = 2 * DCTL_SERVICES_MAX * DCTL_INSTANCES_MAX + 1 };

struct groups {
    pid_t ids[GROUPS_MAX];
    size_t n;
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

static void note_group(struct groups *g, pid_t id)
{
    if (id > 0 && g->n < GROUPS_MAX) {
        g->ids[g->n++] = id;
    }
    for (size_t i = 0; id < 0 && i < g->n; i++) {
        if (g->ids[i] == -id) {
            g->ids[i] = g->ids[--g->n];
        }
    }
}

/* A message is the id of a group to stop at the end, its negative for one to forget, or 0 for an orderly
 * end of dctl. Returns whether that has come. */
static bool follow_groups(int from, struct groups *g)
{
    pid_t id = -1;
    while (id != 0) {
        if (poll(&(struct pollfd){.fd = from, .events = POLLIN}, 1, FORGET_MS) <= 0) {
            signal_groups(g, 0);
        } else if (read(from, &id, sizeof id) == sizeof id) {
            note_group(g, id);
            signal_groups(g, 0);
        } else {
            return false;
        }
    }
    return true;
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

void orphans_note(struct orphans *o, const struct chassis_child *child, bool runs)
{
    pid_t id = runs ? chassis_child_pid(child) : -chassis_child_pid(child);
    (void)!write(o->pipe, &id, sizeof id); /* it fails only if somebody has killed the reader */
}

void orphans_stop(struct orphans *o)
{
    (void)!write(o->pipe, &(pid_t){0}, sizeof(pid_t));
    close(o->pipe);
    for (unsigned ms = 0; ms < END_MS && waitpid(o->pid, NULL, WNOHANG) == 0; ms++) {
        usleep(1000); /* it ends at once, unless something is left */
    }
}
