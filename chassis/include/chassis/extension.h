/* A service as an agent of Draco: it runs the executions of an extension.
 *
 *     chassis_with_extension(c, &(struct chassis_extension){.name = "pdf", .run = convert});
 *
 * The chassis takes a job, downloads its inputs, sends heartbeats, calls `run`, uploads the outputs
 * and reports. It finds Draco at draco.address, and shows the agent token in draco.token-file.
 * A service that drains takes no more jobs. Jobs still running after the grace time are stopped and
 * given back. So is a job that fails while the service drains.
 *
 * Invariants: `run` is called at most once for an attempt, after Draco confirmed the lease.
 * Threads: `run` is called on threads of the agent's own and may block. chassis_job_progress,
 * chassis_job_log and chassis_job_stopped may be called from any thread, the others from one at a time.
 * Ownership: a job, its texts and its files are valid until `run` returns.
 */
#ifndef CHASSIS_EXTENSION_H
#define CHASSIS_EXTENSION_H

#include <stdbool.h>

#include <chassis/error.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis;
struct chassis_job;

struct chassis_extension {
    const char *name; /* in the catalog, or the extension's id */
    /* 0                            Succeeded, or ValidationSucceeded
     * CHASSIS_INVALID_ARGUMENT     ValidationFailed
     * CHASSIS_CANCELLED            the work was interrupted: try again soon
     * of CHASSIS_CLASS_RETRY       try again later
     * any other error              Failed */
    int (*run)(struct chassis_job *job, void *data);
    void *data;
    unsigned concurrency; /* jobs at the same time, up to 1,024; 0 = 1 */
    /* Take only jobs of these. Each list ends with NULL; NULL = all. */
    const char *const *versions; /* "1.4", "2.*" or an id */
    const char *const *profiles;
};
/* Copied; its texts are borrowed. Call it once for each extension. */
void chassis_with_extension(struct chassis *c, const struct chassis_extension *extension);

/* The path of an input. NULL = the client did not provide it. */
const char *chassis_job_input(const struct chassis_job *job, const char *name);
/* The path to write an output to. NULL = the version has no such output. */
const char *chassis_job_output(const struct chassis_job *job, const char *name);
/* An empty directory for the work. */
const char *chassis_job_directory(const struct chassis_job *job);
/* The request data as JSON; "null" without any. */
const char *chassis_job_request(const struct chassis_job *job);
/* The whole job as JSON, with properties, executor and settings, and without keys or accessors. */
const char *chassis_job_json(struct chassis_job *job);
const char *chassis_job_execution_id(const struct chassis_job *job);
unsigned chassis_job_attempt(const struct chassis_job *job); /* from 1 */
/* The client only asks whether the request is valid. */
bool chassis_job_validate_only(const struct chassis_job *job);

/* Sets the result data: JSON of up to 256 KiB. Copied. */
void chassis_job_result(struct chassis_job *job, const char *json);
/* Does not block. Of many reports in a short time the last one is sent. `message` may be NULL. */
void chassis_job_progress(struct chassis_job *job, double percent, const char *message);
/* Adds a line of up to 4 KiB to the attempt's log in Draco, which keeps the last 64 KiB. Does not block. */
void chassis_job_log(struct chassis_job *job, const char *format, ...) CHASSIS_PRINTF(2, 3);
/* Tells the client why, and returns `code`: return chassis_job_fail(job, code, "no page %d", n); */
int chassis_job_fail(struct chassis_job *job, int code, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
/* The work has not begun, and this machine is at fault: a program is missing, say. Return its code.
 * The job goes to another agent and loses no attempt. This agent pauses. */
int chassis_job_decline(struct chassis_job *job, const char *format, ...) CHASSIS_PRINTF(2, 3);
/* The execution was canceled, the lease has ended, or the agent stops. Return an error soon. */
bool chassis_job_stopped(const struct chassis_job *job);

#ifdef __cplusplus
}
#endif

#endif
