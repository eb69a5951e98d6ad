/* An agent: takes jobs of one extension from Draco, keeps their leases and has threads run them.
 *
 * Invariants: at most `concurrency` jobs are held. A job starts only after a heartbeat confirmed it.
 * Threads: called on `executor`, and calls back there. The client's callbacks must run there too.
 * Ownership: what the options point to is borrowed until `closed`. The agent frees itself.
 */
#ifndef CHASSIS_EXTENSION_AGENT_H
#define CHASSIS_EXTENSION_AGENT_H

#include <chassis/client.h>
#include <chassis/extension.h>

#include "extension/share.h"

enum { CHASSIS_AGENT_JOBS_MAX = 1024, CHASSIS_JOB_RESULT_MAX = 256 << 10 };

struct chassis_agent_options {
    struct chassis_extension extension;
    struct chassis_executor *executor;
    struct chassis_client *client;
    struct chassis_tls_files tls; /* for objects */
    struct chassis_shares shares;
    const char *name;  /* NULL = HOST-PID-EXTENSION */
    char **priorities; /* none = all */
    size_t n_priorities;
    /* Draco refuses to hand out jobs, and the agent asks no more. NULL = log it and ask again. */
    void (*refused)(const struct chassis_error *why, void *extension_data);
};
struct chassis_agent;
int chassis_agent_open(const struct chassis_agent_options *options,
                       struct chassis_agent **ret_agent, struct chassis_error *err);
/* Takes no more jobs. Those that still run after `grace_ms` are stopped and given back. Until `closed`
 * it may be called again, with another grace time. */
void chassis_agent_close(struct chassis_agent *agent, uint64_t grace_ms, void (*closed)(void *data),
                         void *data);
/* False while it pauses because this machine could not begin a job. */
bool chassis_agent_is_well(const struct chassis_agent *agent);
/* Why Draco refuses to give it jobs, such as a bad credential or an unknown extension. Else NULL. */
const char *chassis_agent_refusal(const struct chassis_agent *agent);

/* The names of a job's inputs or outputs, from 0. NULL behind the last. */
const char *chassis_job_object_name(const struct chassis_job *job, bool output, size_t index);
/* The message of the execution if the work succeeds. `text` must outlive the job. */
void chassis_job_warn(struct chassis_job *job, const char *text);

#endif
