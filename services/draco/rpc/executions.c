#include "draco/rpc/executions.h"

#include "base/utf8.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/node/node.h"
#include "draco/rpc/convert.h"
#include "draco/rpc/job.h"

/* --- the answer --- */

static void undone(struct draco_op *undo)
{
    draco_op_end(undo->data);
}

/* A Create that fails leaves nothing behind: its client has no id to clean up with. */
static void undo_create(struct draco_op *op, const struct chassis_error *err)
{
    struct draco_op *undo = draco_op_own(op->draco, op->arena, undone, op);
    op->error = *err;
    if (draco_op_version_2(op)) {
        draco_op_propose(undo, &draco_delete_layout, &(struct draco_delete){op->id.text}, undone);
    } else {
        draco_op_end(op);
    }
}

static void filled(void *data, const struct chassis_error *err)
{
    struct draco_op *op = data;
    if (err != NULL && op->unseen && op->execution.now.status == DRACO_PENDING) {
        undo_create(op, err);
    } else if (err != NULL) {
        draco_op_fail(op, err->code, "%s", err->text);
    } else {
        draco_op_answer(op, op->answer);
    }
}

static void fill(struct draco_op *op)
{
    EXT(Execution) *m = op->answer = draco_execution_message(op);
    struct draco_objects_home home = draco_home(op);
    m->token = op->job;
    draco_objects_fill_execution(op->arena, m, &home, filled, op);
}

/* The store may be behind what a command has answered. */
static int read_newer(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct draco_execution e;
    struct chassis_arena scratch;
    chassis_arena_init(&scratch, NULL, 0, 0);
    int r = draco_caller_check(txn, op->caller, err);
    r = r == 0 ? replica_store_get(txn, &draco_executions, draco_id_key(&op->id), &scratch, &e, err)
               : r;
    chassis_arena_fini(&scratch);
    if (r == 0 && e.revision > op->execution.revision &&
        (op->wait_ms == 0 || draco_has_ended(e.now.status))) {
        return draco_read_execution(txn, &op->id, op->arena, &op->execution, err);
    }
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

static void changed(void *data)
{
    struct draco_op *op = data;
    if (draco_op_read(op, read_newer, NULL) &&
        (op->wait_ms == 0 || draco_has_ended(op->execution.now.status))) {
        draco_op_stop_waiting(op);
        fill(op);
    }
}

static void waited(struct draco_op *op)
{
    op->wait_ms = 0;
    changed(op);
}

static void wait_for_end(struct draco_op *op)
{
    draco_op_wait(op, op->wait_ms, waited);
    draco_changes_add(&op->draco->changes, &op->waiter, draco_id_key(&op->id), changed, op);
    changed(op);
}

static void answer(struct draco_op *op)
{
    if (!op->loaded && !draco_op_read(op, draco_op_load, answer)) {
        return;
    }
    uint32_t status = op->execution.now.status;
    if (op->with_token && status == DRACO_DIRECT) {
        draco_job_prepare(op, fill);
    } else if (op->wait_ms == 0 || draco_has_ended(status)) {
        fill(op);
    } else {
        draco_op_to_loop(op, wait_for_end);
    }
}

/* After Create and Continue. */
static void answer_started(struct draco_op *op)
{
    const struct draco_execution *e = &op->execution;
    if (e->now.status == DRACO_PENDING || e->policy.direct) {
        op->wait_ms = 0; /* the client has to act first */
    } else if (op->wait_ms == 0 && e->policy.model == DRACO_MODEL_HTTP_SYNC) {
        op->wait_ms = DRACO_WAIT_MAX_MS;
    }
    op->with_token = true;
    answer(op);
}

/* --- create --- */

static void created(struct draco_op *op)
{
    struct draco_id id = draco_id_of(&op->execution.now);
    op->repeated = memcmp(id.key, op->id.key, sizeof id.key) != 0;
    op->has_request = op->unseen = !op->repeated;
    answer_started(op);
}

/* The chassis repeats calls that have a request id. So that counts as an idempotency key. */
static struct chassis_view idempotency_key(struct draco_op *op, const EXT(Request) *m)
{
    return chassis_view_str(m->idempotency_key[0] != '\0'
                                ? m->idempotency_key
                                : chassis_call_metadata(op->call, "draft-request-id"));
}

void draco_executions_create(struct draco_op *op, const EXT(Request) *m)
{
    if (!draco_op_within(op, "wait_ms", m->wait_ms, DRACO_WAIT_MAX_MS) ||
        !draco_op_within(op, "properties", m->n_properties, DRACO_LIST_MAX) ||
        !draco_op_json(op, "request_data", m->request_data)) {
        return;
    }
    draco_key_new(chassis_wall_ns(op->draco->leader.clock), op->id.key);
    op->wait_ms = m->wait_ms;
    op->request = (struct draco_request){
        .node = chassis_view_str(draco_objects_node()),
        .idempotency_key = idempotency_key(op, m),
        .properties = draco_pairs_record(op->arena, m->properties, m->n_properties),
        .request_data = chassis_view_str(m->request_data),
        .input_digest = chassis_view_str(draco_op_version_2(op) ? m->input_digest : ""),
    };
    struct draco_create command = {
        .key = draco_id_key(&op->id),
        .tenant = op->caller->tenant,
        .user = op->caller->user,
        .extension_id = chassis_view_str(m->extension_id),
        .extension_version_id = chassis_view_str(m->extension_version_id),
        .profile_name = chassis_view_str(m->profile_name),
        .priority = chassis_view_str(m->priority),
        .validate_only = m->validate_only,
        .request = op->request,
    };
    draco_op_propose(op, &draco_create_layout, &command, created);
}

/* --- get --- */

static void get(struct draco_op *op)
{
    if (draco_op_read(op, draco_op_load_whole, NULL)) {
        answer(op);
    }
}

void draco_executions_get(struct draco_op *op, const EXT(ExecutionId) *m)
{
    op->wait_ms = m->wait_ms;
    if (draco_op_within(op, "wait_ms", m->wait_ms, DRACO_WAIT_MAX_MS) &&
        draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, get);
    }
}

/* --- continue --- */

static void continued(struct draco_op *op)
{
    const struct draco_execution *e = &op->execution;
    if (e->now.status != DRACO_PENDING) {
        answer_started(op);
        return;
    }
    size_t n;
    EXT(Object) **missing =
        draco_objects_message(op, op->definition.inputs, e->policy.required & ~e->inputs, &n);
    struct chassis_buf names = {0};
    for (size_t i = 0; i < n; i++) {
        chassis_buf_printf(&names, "%s'%s'", i != 0 ? ", " : "", missing[i]->name);
    }
    draco_op_fail(op, CHASSIS_INVALID_ARGUMENT,
                  "[E114]: required objects are missing: %.*s; upload them and continue again",
                  CHASSIS_VIEW_ARG(chassis_buf_view(&names)));
    chassis_buf_fini(&names);
}

static void checked(void *data, const struct chassis_error *err)
{
    struct draco_op *op = data;
    if (err != NULL) {
        draco_op_fail(op, err->code, "%s", err->text);
    } else {
        draco_op_propose(op, &draco_continue_layout,
                         &(struct draco_continue){op->id.text, op->objects}, continued);
    }
}

static int read_pending(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    const EXT(ContinueRequest) *m = op->message;
    int r = draco_op_load_whole(txn, op, err);
    op->repeated = r == 0 && draco_op_once(op) && op->execution.now.status != DRACO_PENDING;
    r = r == 0 && !op->repeated ? draco_check_pending(&op->execution, err) : r;
    return r == 0 ? draco_object_set(op->definition.inputs, m->provided_objects,
                                     m->n_provided_objects, &op->objects, err)
                  : r;
}

/* Those of earlier calls are checked again, because they could be written since.
 * Only consensus can tell whether a call with a request id is late or a repetition. */
static void check_inputs(struct draco_op *op)
{
    if (draco_op_read(op, read_pending, NULL)) {
        draco_op_check_objects(op, 0, op->repeated ? 0 : op->objects | op->execution.inputs,
                               checked);
    }
}

void draco_executions_continue(struct draco_op *op, const EXT(ContinueRequest) *m)
{
    op->message = m;
    if (draco_op_within(op, "provided_objects", m->n_provided_objects, DRACO_LIST_MAX) &&
        draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, check_inputs);
    }
}

/* --- cancel, retry --- */

void draco_executions_cancel(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_propose(op, &draco_cancel_layout, &(struct draco_cancel){op->id.text}, answer);
    }
}

void draco_executions_retry(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_once(op);
        draco_op_propose(op, &draco_retry_layout, &(struct draco_retry){op->id.text}, answer);
    }
}

/* --- delete --- */

static void files_removed(void *data, const struct chassis_error *err)
{
    struct draco_op *op = data;
    EXT(DeleteResponse) *m = EXT_NEW(op->arena, delete_response);
    if (err != NULL) {
        m->warnings = chassis_arena_alloc(op->arena, sizeof(char *));
        m->warnings[m->n_warnings++] = chassis_arena_strdup(op->arena, err->text);
        chassis_utf8_show(m->warnings[0], strlen(err->text) + 1);
    }
    draco_op_answer(op, m);
}

static void deleted(struct draco_op *op)
{
    struct draco_objects_home home = draco_home(op);
    struct draco_objects_all all = {
        .execution_id = draco_string(op->arena, op->id.text),
        .provider = draco_string(op->arena, op->definition.provider),
        .attempt = op->execution.now.attempt,
    };
    all.inputs = draco_objects_message(op, op->definition.inputs, UINT64_MAX, &all.n_inputs);
    all.outputs = draco_objects_message(op, op->definition.outputs, UINT64_MAX, &all.n_outputs);
    draco_objects_remove(&all, &home, files_removed, op);
}

/* A repetition finds nothing to read. */
static int read_doomed(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    int r = draco_op_load_whole(txn, data, err);
    return draco_op_once(data) && r == CHASSIS_NOT_FOUND ? 0 : r;
}

static void propose_delete(struct draco_op *op)
{
    if (draco_op_read(op, read_doomed, NULL)) {
        draco_op_propose(op, &draco_delete_layout, &(struct draco_delete){op->id.text}, deleted);
    }
}

void draco_executions_delete(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, propose_delete);
    }
}
