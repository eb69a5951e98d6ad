/* Get, Cancel, Retry, Promote and Delete. Create, Continue and Report have files of their own. */
#include "draco/rpc/executions.h"

#include "base/utf8.h"
#include "draco/rpc/answer.h"
#include "draco/rpc/convert.h"

/* --- get --- */

static void get(struct draco_op *op)
{
    if (draco_op_read(op, draco_op_load_whole, NULL)) {
        draco_answer(op, *(const struct draco_answer *)op->state);
    }
}

void draco_executions_get(struct draco_op *op, const EXT(ExecutionId) *m)
{
    struct draco_answer *answer = draco_op_begin(op, sizeof *answer);
    answer->wait_ms = m->wait_ms;
    op->without_signatures = m->without_signatures;
    if (draco_op_within(op, "wait_ms", m->wait_ms, DRACO_WAIT_MAX_MS) &&
        draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, get);
    }
}

/* --- cancel, retry, promote --- */

static void changed(struct draco_op *op)
{
    draco_answer(op, (struct draco_answer){0});
}

void draco_executions_cancel(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_propose(op, &draco_cancel_layout, &(struct draco_cancel){op->id.text}, changed);
    }
}

void draco_executions_retry(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_propose_once(op, &draco_retry_layout, &(struct draco_retry){op->id.text}, changed);
    }
}

void draco_executions_promote(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_propose_once(op, &draco_promote_layout, &(struct draco_promote){op->id.text},
                              changed);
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
    return draco_op_request_id(data).len != 0 && r == CHASSIS_NOT_FOUND ? 0 : r;
}

static void propose_delete(struct draco_op *op)
{
    if (draco_op_read(op, read_doomed, NULL)) {
        draco_op_propose_once(op, &draco_delete_layout, &(struct draco_delete){op->id.text},
                              deleted);
    }
}

void draco_executions_delete(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, propose_delete);
    }
}
