/* A job as a command: environment, output, exit code, and the end of its processes.
 *
 * Threads: dctl_agent_command_run blocks the job's thread. The process is watched on `loop`.
 */
#ifndef DCTL_AGENT_COMMAND_H
#define DCTL_AGENT_COMMAND_H

#include "dctl.h"
#include "extension/agent.h"
#include "loop/loop.h"

struct dctl_agent_command {
    struct dctl *d;
    struct chassis_loop *loop;
    char **argv; /* the first is an absolute path */
};
/* For struct chassis_extension, with the command as its data. */
int dctl_agent_command_run(struct chassis_job *job, void *command);

#endif
