/* Unary calls that write and read. */
#include <sys/param.h>

#include "auth/auth.h"
#include "base/assert.h"
#include "os/os.h"
#include "replica/internal.h"
#include "replica/request_digest.h"
#include "rpc/deliver.h"
#include "rpc/memory.h"

enum { REQUEST_ID_MAX = 64 };

static struct replica *serving;

void replica_set_serving(struct replica *replica)
{
    serving = replica;
}

struct replica *replica_of(struct chassis_call *call)
{
    if (chassis_call_data(call) != serving) {
        chassis_call_fail(call, CHASSIS_INTERNAL,
                          "register this service with the replica as its data");
        return NULL;
    }
    return serving;
}

/* In the call's arena, so it is gone when the call ends. */
struct job {
    uint8_t scoped_id[CHASSIS_AUTH_MAC_LEN];
    struct replica_step step;
    void (*reply)(struct chassis_call *call, const void *result);
    void (*then)(struct chassis_call *call);
    replica_read_fn read;
    struct chassis_task task;
    struct job *next; /* in its group of quick reads */
};

static struct job *job_new(struct chassis_call *call)
{
    struct job *job = chassis_arena_zalloc(chassis_call_arena(call), sizeof *job);
    if (job == NULL) {
        chassis_call_fail(call, CHASSIS_RESOURCE_EXHAUSTED, "the call's memory limit is reached");
        return NULL;
    }
    job->step.call = call;
    return job;
}

/* The service's function may go on after its answer. The reference makes a drain wait for its
 * return, as for that of a handler. */
static void written(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct chassis_call *call = step->call;
    chassis_call_ref(call);
    if (err != NULL) {
        chassis_call_fail_error(call, err);
    } else {
        chassis_container_of(step, struct job, step)->reply(call, result);
    }
    chassis_call_unref(call);
}

void replica_write(struct chassis_call *call, const struct record_layout *layout,
                   const void *command,
                   void (*reply)(struct chassis_call *call, const void *result))
{
    replica_write_scoped(call, NULL, layout, command, reply);
}

void replica_write_scoped(struct chassis_call *call, const char *scope,
                          const struct record_layout *layout, const void *command,
                          void (*reply)(struct chassis_call *call, const void *result))
{
    struct replica *r = replica_of(call);
    if (r == NULL) {
        return;
    }
    const struct replica_command *c = replica_schema_command(r->schema, layout->id);
    CHASSIS_ASSERT(c != NULL);
    struct job *job = job_new(call);
    if (job == NULL) {
        return;
    }
    struct chassis_view id =
        chassis_view_str(c->idempotent ? NULL : chassis_call_metadata(call, "draft-request-id"));
    if (id.len > REQUEST_ID_MAX) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT,
                          "draft-request-id has %zu bytes, the limit is %d", id.len,
                          REQUEST_ID_MAX);
        return;
    }
    if (scope != NULL && id.len != 0) {
        chassis_auth_mac(chassis_view_str(scope), id, job->scoped_id);
        id = chassis_view(job->scoped_id, sizeof job->scoped_id);
    }
    job->reply = reply;
    job->step.request_id = id;
    job->step.request_digest = id.len != 0 ? replica_digest_call(call, layout->id) : 0;
    job->step.done = written;
    replica_step_write(r, &job->step, layout, command);
}

static int run_read(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct job *job = data;
    return job->read(job->step.call, txn, err);
}

static void run_passed(struct chassis_task *task);

/* Many reads pass one barrier, so their handlers have all begun before the first answer exists. */
static bool waits_for_memory(struct job *job, struct replica *r)
{
    struct chassis_call *call = job->step.call;
    struct chassis_executor *executor = job->step.executor;
    if (executor == NULL) {
        executor = rpc_on_loop(call) ? chassis_loop(r->chassis) : chassis_workers(r->chassis);
    }
    job->task.run = run_passed;
    return rpc_memory_postpone(call, executor, &job->task);
}

static void passed(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct job *job = chassis_container_of(step, struct job, step);
    struct chassis_call *call = step->call;
    struct replica *r = chassis_call_data(call);
    struct chassis_error unread = {0};
    if (err == NULL && waits_for_memory(job, r)) {
        return;
    }
    chassis_call_ref(call); /* as in `written` */
    if (err != NULL) {
        chassis_call_fail_error(call, err);
    } else if (job->then != NULL) {
        job->then(call);
    } else if (replica_store_read(r->consensus, run_read, job, &unread) != 0) {
        chassis_call_fail_error(call, &unread);
    }
    chassis_call_unref(call);
}

/* NULL: the call has failed. */
static struct job *read_job_new(struct chassis_call *call, replica_read_fn read)
{
    struct job *job = replica_of(call) != NULL ? job_new(call) : NULL;
    if (job != NULL) {
        job->read = read;
        job->step.done = passed;
    }
    return job;
}

static void start(struct job *job, bool stale)
{
    if (stale) {
        passed(&job->step, NULL, NULL);
    } else {
        replica_step_barrier(serving, &job->step);
    }
}

void replica_barrier(struct chassis_call *call, void (*then)(struct chassis_call *call))
{
    struct job *job = read_job_new(call, NULL);
    if (job != NULL) {
        job->then = then;
        start(job, false);
    }
}

void replica_read(struct chassis_call *call, bool stale, replica_read_fn read)
{
    struct job *job = read_job_new(call, read);
    if (job != NULL) {
        start(job, stale);
    }
}

/* --- quick reads: those of one iteration share the barrier of the first --- */

/* The newest group whose barrier has not begun. */
static struct {
    pthread_mutex_t lock;
    struct job *first, *last;
    uint64_t patience_ns; /* of the first */
} group = {.lock = PTHREAD_MUTEX_INITIALIZER};

static void run_passed(struct chassis_task *task)
{
    passed(&chassis_container_of(task, struct job, task)->step, NULL, NULL);
}

/* The reads become tasks of their own, so that their answers leave together. */
static void group_passed(struct replica_step *step, const void *result,
                         const struct chassis_error *err)
{
    struct job *first = chassis_container_of(step, struct job, step);
    for (struct job *job = first->next, *next; job != NULL; job = next) {
        next = job->next;
        if (err != NULL) {
            chassis_call_fail_error(job->step.call, err);
        } else {
            job->task.run = run_passed;
            chassis_post(step->executor, &job->task);
        }
    }
    passed(step, NULL, err); /* last: `err` is part of the step */
}

/* The barrier begins after all the reads of its group have arrived. */
static void group_start(struct chassis_task *task)
{
    struct job *first = chassis_container_of(task, struct job, task);
    pthread_mutex_lock(&group.lock);
    group.first = group.first != first ? group.first : NULL;
    pthread_mutex_unlock(&group.lock);
    first->step.done = group_passed;
    start(first, false);
}

/* A read joins if that changes its timeout very little. */
static void group_join(struct job *job)
{
    uint64_t ns = replica_call_patience_ns(job->step.call, UINT64_MAX);
    pthread_mutex_lock(&group.lock);
    uint64_t apart_ns = MAX(ns, group.patience_ns) - MIN(ns, group.patience_ns);
    if (group.first != NULL && group.first->step.executor == job->step.executor &&
        apart_ns <= MIN(ns, CHASSIS_NS_PER_S) / 32) {
        group.last->next = job;
    } else {
        group.first = job;
        group.patience_ns = ns;
        job->task.run = group_start;
        chassis_defer(job->step.executor, &job->task);
    }
    group.last = job;
    pthread_mutex_unlock(&group.lock);
}

void replica_read_quick(struct chassis_call *call, bool stale, replica_read_fn read)
{
    struct job *job = read_job_new(call, read);
    if (job == NULL) {
        return;
    }
    job->step.executor = rpc_on_loop(call) ? NULL : chassis_call_executor(call);
    if (!stale && chassis_os_can_defer(job->step.executor)) {
        group_join(job);
    } else {
        start(job, stale);
    }
}
