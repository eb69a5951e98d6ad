#include "agent_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "agent_session.h"
#include "extension/agent.h"

static pid_t *groups; /* shared with the guard */
static pid_t guard;
static int ends[2]; /* of a pipe that nobody writes to */

/* After a fork among threads: only system calls. */
static void watch(void)
{
    sigset_t all;
    char byte;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, NULL);
    /* A signal for the agent's group or name must not hit it. */
    setsid();
    prctl(PR_SET_NAME, "agent-guard");
    dup2(ends[0], STDIN_FILENO);
    closefrom(STDOUT_FILENO);
    bool ended = read(STDIN_FILENO, &byte, 1) == 0;
    for (size_t i = 0; ended && i < CHASSIS_AGENT_JOBS_MAX; i++) {
        if (groups[i] > 1) {
            struct dctl_sessions sessions = {1, {groups[i]}};
            dctl_sessions_add_descendants(&sessions);
            dctl_sessions_kill(&sessions, SIGKILL);
        }
    }
    _exit(0);
}

int dctl_guard_start(struct chassis_error *err)
{
    groups = mmap(NULL, CHASSIS_AGENT_JOBS_MAX * sizeof *groups, PROT_READ | PROT_WRITE,
                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    guard = groups != MAP_FAILED && pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (guard < 0) {
        return chassis_error_code(err, -errno, "start the guard of the commands");
    }
    if (guard == 0) {
        watch();
    }
    close(ends[0]);
    return 0;
}

void dctl_guard_replace(pid_t before, pid_t after)
{
    for (size_t i = 0; i < CHASSIS_AGENT_JOBS_MAX; i++) {
        if (groups[i] == before) {
            groups[i] = after;
            return;
        }
    }
}

void dctl_guard_stop(void)
{
    close(ends[1]);
    waitpid(guard, NULL, 0);
}
