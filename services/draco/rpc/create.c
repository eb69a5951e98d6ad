/* Create: check the request → propose → answer (answer.h), or undo if there can be no answer. */
#include "draco/node/node.h"
#include "draco/rpc/answer.h"
#include "draco/rpc/convert.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/rpc/executions.h"
#include "draco/rpc/request.h"

struct create {
    const EXT(Request) *request;
    struct chassis_view schedule;
    uint64_t serial;
};

static void propose(struct draco_op *op);
static void created(struct draco_op *op);
static void undo(struct draco_op *op);
static void undone(struct draco_op *deletion);

void draco_executions_create(struct draco_op *op, const EXT(Request) *m)
{
    draco_executions_create_for(op, m, chassis_view(NULL, 0), 0);
}

void draco_executions_create_for(struct draco_op *op, const EXT(Request) *m,
                                 struct chassis_view schedule, uint64_t serial)
{
    struct create *c = draco_op_begin(op, sizeof *c);
    *c = (struct create){m, schedule, serial};
    op->without_signatures = m->without_signatures;
    if (draco_op_within(op, "wait_ms", m->wait_ms, DRACO_WAIT_MAX_MS) &&
        draco_op_within(op, "properties", m->n_properties, DRACO_LIST_MAX) &&
        draco_op_json(op, "request_data", m->request_data)) {
        propose(op);
    }
}

/* The command checks the request against the catalog.
 * The chassis repeats calls that have a request id. So that counts as an idempotency key. */
static void propose(struct draco_op *op)
{
    const struct create *c = op->state;
    const EXT(Request) *m = c->request;
    draco_key_new(chassis_consensus_time_ns(op->draco->replica.consensus), op->id.key);
    op->request = (struct draco_request){
        .node = chassis_view_str(draco_objects_node()),
        .idempotency_key = m->idempotency_key[0] != '\0' ? chassis_view_str(m->idempotency_key)
                                                         : draco_op_request_id(op),
        .properties = draco_pairs_record(op->arena, m->properties, m->n_properties),
        .request_data = chassis_view_str(m->request_data),
        .input_digest = chassis_view_str(draco_op_version_2(op) ? m->input_digest : ""),
    };
    if (!draco_request_take_policy(op, m, &op->request.retry_policy) ||
        !draco_request_take_start(op, m, &op->request)) {
        return;
    }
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
        .store_rules = draco_objects_rules(op->arena, op->caller->tenant),
        .schedule = c->schedule,
        .schedule_serial = c->serial,
    };
    draco_op_propose(op, &draco_create_layout, &command, created);
}

/* An execution with another key was created by an earlier call with the same idempotency key. */
static void created(struct draco_op *op)
{
    const struct create *c = op->state;
    struct draco_id id = draco_id_of(&op->execution.now);
    struct draco_answer answer = {.wait_ms = c->request->wait_ms, .after = DRACO_AFTER_REPETITION};
    if (c->serial != 0) {
        draco_op_answer(op, NULL);
        return;
    }
    if (memcmp(id.key, op->id.key, sizeof id.key) == 0) {
        op->loaded = DRACO_LOADED_REQUEST;
        answer.after = DRACO_AFTER_START;
        answer.failed = undo;
    }
    draco_answer(op, answer);
}

/* A Create that fails leaves nothing behind: its client has no id to clean up with. */
static void undo(struct draco_op *op)
{
    if (op->execution.now.status == DRACO_PENDING && draco_op_version_2(op)) {
        draco_op_propose(draco_op_own(op->draco, op->arena, undone, op), &draco_delete_layout,
                         &(struct draco_delete){op->id.text}, undone);
    } else {
        draco_op_end(op);
    }
}

static void undone(struct draco_op *deletion)
{
    draco_op_end(deletion->data);
}
