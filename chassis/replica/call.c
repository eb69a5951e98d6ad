/* Unary calls that write and read. */
#include "auth/auth.h"
#include "base/assert.h"
#include "replica/internal.h"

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

static void written(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    if (err != NULL) {
        chassis_call_fail_error(step->call, err);
    } else {
        chassis_container_of(step, struct job, step)->reply(step->call, result);
    }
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
    job->step.done = written;
    replica_step_write(r, &job->step, layout, command);
}

static int run_read(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct job *job = data;
    return job->read(job->step.call, txn, err);
}

static void passed(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct job *job = chassis_container_of(step, struct job, step);
    struct replica *r = chassis_call_data(step->call);
    struct chassis_error unread = {0};
    if (err != NULL) {
        chassis_call_fail_error(step->call, err);
    } else if (job->then != NULL) {
        job->then(step->call);
    } else if (replica_store_read(r->consensus, run_read, job, &unread) != 0) {
        chassis_call_fail_error(step->call, &unread);
    }
}

static void start(struct chassis_call *call, bool stale, void (*then)(struct chassis_call *call),
                  replica_read_fn read)
{
    struct replica *r = replica_of(call);
    if (r == NULL) {
        return;
    }
    struct job *job = job_new(call);
    if (job == NULL) {
        return;
    }
    job->then = then;
    job->read = read;
    job->step.done = passed;
    if (stale) {
        passed(&job->step, NULL, NULL);
    } else {
        replica_step_barrier(r, &job->step);
    }
}

void replica_barrier(struct chassis_call *call, void (*then)(struct chassis_call *call))
{
    start(call, false, then, NULL);
}

void replica_read(struct chassis_call *call, bool stale, replica_read_fn read)
{
    start(call, stale, NULL, read);
}
