#include "draco/rpc/op.h"

#include "auth/auth.h"
#include "base/utf8.h"
#include "draco/node/node.h"
#include "draco/rpc/convert.h"
#include "rpc/span.h"

enum { CONSENSUS_MS = 10000 };

struct draco_op *draco_op_own(struct draco *draco, struct chassis_arena *arena, draco_step done,
                              void *data)
{
    struct draco_op *op = chassis_arena_zalloc(arena, sizeof *op);
    op->draco = draco;
    op->base_url = draco_base_url(draco);
    op->step.executor = draco->replica.loop;
    op->step.timeout_ms = CONSENSUS_MS;
    op->step.arena = arena;
    op->arena = arena;
    op->done = done;
    op->data = data;
    return op;
}

struct draco_op *draco_op_new(struct chassis_call *call, const struct draco_caller *caller,
                              draco_step done)
{
    struct draco_op *op = draco_op_own(draco_of(chassis_call_data(call)),
                                       chassis_call_answer_arena(call), done, NULL);
    op->call = op->step.call = call;
    op->caller = caller;
    op->step.executor = replica_call_executor(&op->draco->replica, call);
    return op;
}

static void reply(struct draco_op *op)
{
    if (op->error.code == 0) {
        chassis_call_reply(op->call, op->answer);
        return;
    }
    struct chassis_error err = op->error; /* the operation goes with the call */
    chassis_call_fail_error(op->call, &err);
}

struct draco_op *draco_op_rpc(struct chassis_call *call, unsigned roles)
{
    const struct draco_caller *caller = roles != 0 ? draco_authorize(call, roles) : NULL;
    return roles == 0 || caller != NULL ? draco_op_new(call, caller, reply) : NULL;
}

void *draco_op_begin(struct draco_op *op, size_t state_bytes)
{
    op->state = chassis_arena_zalloc(op->arena, state_bytes);
    return op->state;
}

void draco_op_end(struct draco_op *op)
{
    draco_op_stop_waiting(op);
    op->done(op);
}

void draco_op_answer(struct draco_op *op, void *answer)
{
    op->error.code = 0;
    op->answer = answer;
    draco_op_end(op);
}

void draco_op_fail(struct draco_op *op, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    chassis_error_setv(&op->error, code, format, args);
    va_end(args);
    draco_op_end(op);
}

bool draco_op_goes_on(struct draco_op *op)
{
    bool stopped = op->draco->stopped;
    if (stopped) {
        draco_op_fail(op, CHASSIS_SHUTTING_DOWN, "this instance is shutting down");
    }
    return !stopped;
}

bool draco_op_within(struct draco_op *op, const char *field, size_t value, size_t max)
{
    if (value > max) {
        draco_op_fail(op, CHASSIS_INVALID_ARGUMENT, "'%s' passes its limit of %zu with %zu", field,
                      max, value);
    }
    return value <= max;
}

bool draco_op_target(struct draco_op *op, const char *execution_id)
{
    struct chassis_view text = chassis_view_str(execution_id);
    if (draco_id_parse(text, &op->id) && chassis_utf8_valid(text) &&
        (op->caller == NULL || draco_caller_sees(op->caller, op->id.tenant))) {
        return true;
    }
    draco_no_execution(text, &op->error);
    draco_op_end(op);
    return false;
}

/* False if the step has failed or the instance has stopped. The operation has ended then. */
static bool succeeded(struct draco_op *op, const struct chassis_error *err)
{
    if (err != NULL) {
        op->error = *draco_step_error(&op->step, err);
        draco_op_end(op);
        return false;
    }
    return draco_op_goes_on(op);
}

/* --- reading --- */

static void passed(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct draco_op *op = chassis_container_of(step, struct draco_op, step);
    op->fresh = true;
    if (succeeded(op, err)) {
        op->next(op);
    }
}

void draco_op_barrier(struct draco_op *op, draco_step next)
{
    if (draco_op_goes_on(op)) {
        op->next = next;
        op->step.done = passed;
        replica_step_barrier(&op->draco->replica, &op->step);
    }
}

bool draco_op_read(struct draco_op *op,
                   int (*read)(struct chassis_txn *txn, void *data, struct chassis_error *err),
                   draco_step again)
{
    if (!draco_op_goes_on(op)) {
        return false;
    }
    if (replica_store_read(op->draco->replica.consensus, read, op, &op->error) == 0) {
        return true;
    }
    if (op->fresh || again == NULL) {
        draco_op_end(op);
    } else {
        draco_op_barrier(op, again);
    }
    return false;
}

static int read_others(struct draco_op *op, struct chassis_txn *txn, struct chassis_error *err)
{
    struct chassis_buf all = {0};
    struct replica_scan s = replica_scan_begin(txn, &draco_instances, chassis_view(NULL, 0));
    int r = 0;
    for (; r == 0 && s.more; replica_scan_next(&s)) {
        struct replica_text address;
        r = replica_store_decode(s.table, s.key, s.value, NULL, &address, err);
        if (r == 0 && !chassis_view_is(s.key, draco_objects_node()) &&
            draco_objects_is_member(s.key)) {
            chassis_buf_printf(&all, "%.*s ", CHASSIS_VIEW_ARG(address.text));
        }
    }
    op->others = draco_string(op->arena, chassis_buf_view(&all));
    chassis_buf_fini(&all);
    return replica_scan_end(&s, r, err);
}

int draco_op_load(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    struct replica_text address = {0};
    struct replica_key key;
    op->id = draco_id_of(&op->execution.now);
    draco_definition_key(&key, op->id.version, op->execution.policy.definition);
    int r = draco_read(txn, &draco_definitions, replica_key_view(&key), op->arena, &op->definition,
                       err);
    if (r == 0 && op->loaded == DRACO_LOADED_NOTHING) {
        r = draco_read(txn, &draco_requests, draco_id_key(&op->id), op->arena, &op->request, err);
    }
    if (r != 0) {
        return r == CHASSIS_NOT_FOUND ? draco_no_execution(op->id.text, err) : r;
    }
    op->loaded = DRACO_LOADED_ALL;
    if (op->definition.inputs.n + op->definition.outputs.n == 0) {
        return 0;
    }
    op->everywhere =
        op->definition.store.len != 0 || draco_objects_are_everywhere(txn, op->request.node);
    if (op->everywhere || draco_objects_are_shared()) {
        return read_others(op, txn, err);
    }
    r = replica_store_get(txn, &draco_instances, op->request.node, NULL, &address, err);
    op->address = draco_string(op->arena, address.text);
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

int draco_op_load_whole(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    int r = draco_read_execution(txn, &op->id, op->arena, &op->execution, err);
    return r == 0 ? draco_op_load(txn, op, err) : r;
}

/* --- writing --- */

const struct chassis_error *draco_step_error(const struct replica_step *step,
                                             const struct chassis_error *err)
{
    static const struct chassis_error lost = {
        .code = CHASSIS_OUTCOME_UNKNOWN, .text = "the change was made, but its answer is lost"};
    return step->result_lost ? &lost : err;
}

static void read_instead(struct replica_step *step, const void *result,
                         const struct chassis_error *err)
{
    struct draco_op *op = chassis_container_of(step, struct draco_op, step);
    op->fresh = true;
    if (succeeded(op, err) && draco_op_read(op, draco_op_load_whole, NULL)) {
        op->next(op);
    }
}

static void proposed(struct replica_step *step, const void *result, const struct chassis_error *err)
{
    struct draco_op *op = chassis_container_of(step, struct draco_op, step);
    if (step->result_lost && step->request_id.len != 0) { /* a repetition */
        if (draco_op_goes_on(op)) {
            step->done = read_instead;
            replica_step_barrier(&op->draco->replica, step);
        }
        return;
    }
    if (result != NULL) {
        op->execution = *(const struct draco_execution *)result;
    }
    op->fresh = false;
    if (succeeded(op, err)) {
        op->next(op);
    }
}

static void propose(struct draco_op *op, struct chassis_view request_id,
                    const struct record_layout *layout, const void *command, draco_step next)
{
    if (draco_op_goes_on(op)) {
        op->next = next;
        op->step.done = proposed;
        op->step.request_id = request_id;
        replica_step_write(&op->draco->replica, &op->step, layout, command);
    }
}

void draco_op_propose(struct draco_op *op, const struct record_layout *layout, const void *command,
                      draco_step next)
{
    propose(op, chassis_view(NULL, 0), layout, command, next);
}

/* A request id counts for one command only. That names the execution, which the caller may see.
 * So no tenant gets the answer of another. */
void draco_op_propose_once(struct draco_op *op, const struct record_layout *layout,
                           const void *command, draco_step next)
{
    struct chassis_view id = draco_op_request_id(op);
    if (id.len != 0 && !op->draco->stopped) {
        uint8_t *mac = chassis_arena_alloc(op->arena, CHASSIS_AUTH_MAC_LEN);
        struct chassis_buf encoded = {0};
        /* If this fails, so does the step. */
        (void)replica_encode(op->draco->replica.consensus, layout, command, &encoded, NULL);
        chassis_auth_mac(chassis_buf_view(&encoded), id, mac);
        chassis_buf_fini(&encoded);
        id = chassis_view(mac, CHASSIS_AUTH_MAC_LEN);
    }
    propose(op, id, layout, command, next);
}

struct chassis_view draco_op_request_id(const struct draco_op *op)
{
    return chassis_view_str(op->call != NULL ? chassis_call_metadata(op->call, "draft-request-id")
                                             : "");
}

bool draco_op_version_2(const struct draco_op *op)
{
    return chassis_consensus_version(op->draco->replica.consensus) >= DRACO_VERSION_2;
}

bool draco_op_version_4(const struct draco_op *op)
{
    return chassis_consensus_version(op->draco->replica.consensus) >= DRACO_VERSION_4;
}

/* --- waiting --- */

static void arrived(struct chassis_task *task)
{
    struct draco_op *op = chassis_container_of(task, struct draco_op, task);
    op->next(op);
}

void draco_op_to_loop(struct draco_op *op, draco_step next)
{
    op->step.executor = op->draco->replica.loop;
    op->next = next;
    op->task = (struct chassis_task){.run = arrived};
    chassis_post(op->step.executor, &op->task);
}

void draco_op_stop_waiting(struct draco_op *op)
{
    if (op->after_wait != NULL) {
        op->after_wait = NULL;
        chassis_cancel(op->draco->replica.loop, &op->timer);
    }
    draco_changes_remove(&op->draco->changes, &op->waiter);
}

static void waited(struct chassis_timer *timer)
{
    struct draco_op *op = chassis_container_of(timer, struct draco_op, timer);
    draco_step next = op->after_wait;
    draco_op_stop_waiting(op);
    next(op);
}

/* It is in the call's own arena, which a reference keeps beyond the end. */
struct interruption {
    struct chassis_task task;
    struct chassis_call *call;
    struct chassis_executor *loop;
    struct draco_op *op;
    bool posted; /* atomic */
};

static void interrupt(struct chassis_task *task)
{
    struct interruption *i = chassis_container_of(task, struct interruption, task);
    if (!chassis_call_ended(i->call)) {
        i->op->interrupted = true;
        if (i->op->after_wait != NULL) {
            chassis_post_after(i->loop, &i->op->timer, 0);
        }
    }
    chassis_call_unref(i->call);
}

/* Any thread. */
static void on_interrupt(struct chassis_call *call, void *data)
{
    struct interruption *i = data;
    if (!__atomic_exchange_n(&i->posted, true, __ATOMIC_SEQ_CST)) {
        chassis_call_ref(call);
        chassis_post(i->loop, &i->task);
    }
}

static void allow_interruption(struct draco_op *op)
{
    struct interruption *i = chassis_arena_alloc(chassis_call_arena(op->call), sizeof *i);
    op->interrupted = i == NULL;
    if (i != NULL) {
        *i = (struct interruption){{.run = interrupt}, op->call, op->step.executor, op, false};
        chassis_call_on_cancel(op->call, on_interrupt, i);
        chassis_call_on_drain(op->call, on_interrupt, i);
    }
}

void draco_op_wait(struct draco_op *op, uint32_t wait_ms, draco_step next)
{
    if (op->call != NULL && op->timer.run == NULL) {
        allow_interruption(op);
        rpc_span_long_poll(op->call);
    }
    op->after_wait = next;
    op->timer.run = waited;
    uint64_t wait_ns = op->interrupted ? 0 : wait_ms * CHASSIS_NS_PER_MS;
    chassis_post_after(op->step.executor, &op->timer, replica_call_patience_ns(op->call, wait_ns));
}
