/* Continue: barrier → read the execution → look for the files → propose → answer (answer.h). */
#include "draco/rpc/answer.h"
#include "draco/rpc/convert.h"
#include "draco/rpc/executions.h"

struct continuation {
    const EXT(ContinueRequest) *request;
    uint64_t inputs; /* those that it names */
    bool repeated;   /* it has a request id, and the execution no longer waits for inputs */
};

static void check_inputs(struct draco_op *op);
static int read_pending(struct chassis_txn *txn, void *data, struct chassis_error *err);
static void propose(void *data, const struct chassis_error *err);
static void continued(struct draco_op *op);
static void refuse_for_missing(struct draco_op *op);

void draco_executions_continue(struct draco_op *op, const EXT(ContinueRequest) *m)
{
    struct continuation *c = draco_op_begin(op, sizeof *c);
    c->request = m;
    op->without_signatures = m->without_signatures;
    if (draco_op_within(op, "provided_objects", m->n_provided_objects, DRACO_LIST_MAX) &&
        draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, check_inputs);
    }
}

/* Those of earlier calls are checked again, because they could be written since. */
static void check_inputs(struct draco_op *op)
{
    const struct continuation *c = op->state;
    if (draco_op_read(op, read_pending, NULL)) {
        draco_op_check_objects(op, 0, c->repeated ? 0 : c->inputs | op->execution.inputs, propose);
    }
}

/* Only consensus can tell whether a call with a request id is late or a repetition. */
static int read_pending(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct continuation *c = op->state;
    int r = draco_op_load_whole(txn, op, err);
    c->repeated =
        r == 0 && draco_op_request_id(op).len != 0 && op->execution.now.status != DRACO_PENDING;
    r = r == 0 && !c->repeated ? draco_check_pending(&op->execution, err) : r;
    return r == 0 ? draco_object_set(op->definition.inputs, c->request->provided_objects,
                                     c->request->n_provided_objects, &c->inputs, err)
                  : r;
}

static void propose(void *data, const struct chassis_error *err)
{
    struct draco_op *op = data;
    const struct continuation *c = op->state;
    if (err != NULL) {
        draco_op_fail(op, err->code, "%s", err->text);
    } else {
        draco_op_propose_once(op, &draco_continue_layout,
                              &(struct draco_continue){op->id.text, c->inputs}, continued);
    }
}

static void continued(struct draco_op *op)
{
    const struct continuation *c = op->state;
    if (op->execution.now.status == DRACO_PENDING) {
        refuse_for_missing(op);
    } else {
        draco_answer(op, (struct draco_answer){.after = c->repeated ? DRACO_AFTER_REPETITION
                                                                    : DRACO_AFTER_START});
    }
}

/* The inputs that were provided stay noted. */
static void refuse_for_missing(struct draco_op *op)
{
    const struct draco_execution *e = &op->execution;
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
