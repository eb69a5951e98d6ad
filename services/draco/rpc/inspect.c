/* Inspect and GetLog: what an execution was asked to do, and what its attempts did. */
#include "base/utf8.h"
#include "draco/catalog/values.h"
#include "draco/executions/attempts.h"
#include "draco/executions/limits.h"
#include "draco/executions/queue.h"
#include "draco/rpc/convert.h"
#include "draco/rpc/convert_catalog.h"
#include "draco/rpc/executions.h"
#include "draco/rpc/request.h"

/* --- Inspect --- */

static EXT(Request) *request_message(struct draco_op *op)
{
    const struct draco_execution *e = &op->execution;
    struct chassis_arena *a = op->arena;
    EXT(Request) *m = draco_record_message(a, &draft__extensions__v1__request__descriptor,
                                           &draco_request_layout, &op->request);
    m->extension_id = draco_string(a, op->id.extension);
    m->extension_version_id = draco_string(a, op->id.version);
    m->profile_name = draco_string(a, e->now.profile);
    m->priority = chassis_arena_strdup(a, draco_priority_name(e->now.priority));
    m->validate_only = e->policy.validate_only;
    m->delay = op->request.delay_s != 0 ? draco_period_text(a, op->request.delay_s) : "";
    m->start_at = draco_time_message(a, op->request.start_ms);
    draco_request_show_policy(a, &op->request.retry_policy, m);
    return m;
}

static EXT(AttemptRecord) *attempt_message(struct chassis_arena *a, uint32_t number,
                                           const struct draco_past_attempt *attempt)
{
    EXT(AttemptRecord) *m = EXT_NEW(a, attempt_record);
    m->attempt = number;
    m->agent = draco_string(a, attempt->agent);
    m->started = draco_time_message(a, attempt->began_ms);
    m->ended = draco_time_message(a, attempt->ended_ms);
    m->status = chassis_arena_strdup(a, draco_status_name(attempt->status));
    m->reason = chassis_arena_strdup(a, draco_reason_name(attempt->reason));
    m->status_message = draco_string(a, attempt->message);
    m->log_bytes = attempt->log_bytes;
    return m;
}

static void add_inputs(struct draco_op *op, EXT(Inspection) *m)
{
    const struct draco_object *inputs = op->definition.inputs.items;
    size_t n = op->definition.inputs.n;
    m->provided_input_objects = chassis_arena_alloc(op->arena, (n + 1) * sizeof(char *));
    for (size_t i = 0; i < n; i++) {
        if ((op->execution.inputs >> i & 1) != 0) {
            m->provided_input_objects[m->n_provided_input_objects++] =
                draco_string(op->arena, inputs[i].name);
        }
    }
}

static uint32_t oldest_kept(const struct draco_execution *e)
{
    return e->now.attempt > DRACO_ATTEMPTS_KEPT ? e->now.attempt - DRACO_ATTEMPTS_KEPT + 1 : 1;
}

/* Those of an earlier cluster version have no rows. */
static int add_attempts(struct draco_op *op, struct chassis_txn *txn, EXT(Inspection) *m,
                        struct chassis_error *err)
{
    m->attempts = chassis_arena_alloc(op->arena, DRACO_ATTEMPTS_KEPT * sizeof(void *));
    for (uint32_t n = oldest_kept(&op->execution); n != 0 && n <= op->execution.now.attempt; n++) {
        struct draco_past_attempt attempt;
        int r = draco_read_attempt(txn, &op->execution, n, op->arena, &attempt, err);
        if (r == 0) {
            m->attempts[m->n_attempts++] = attempt_message(op->arena, n, &attempt);
        } else if (r != CHASSIS_NOT_FOUND) {
            return r;
        }
    }
    return 0;
}

static int add_profile_hold(struct draco_op *op, struct chassis_txn *txn, EXT(Inspection) *m,
                            struct chassis_error *err)
{
    const struct draco_execution *e = &op->execution;
    struct replica_counter running;
    struct replica_key key;
    int r = replica_store_get(txn, &draco_counts,
                              draco_queue_profile(draco_queue_key(&key, &op->id, e)), NULL,
                              &running, err);
    if (r == 0 && running.value >= e->policy.max_running) {
        m->held_by = chassis_arena_printf(
            op->arena, "profile '%.*s' has reached its limit of %u running attempts",
            CHASSIS_VIEW_ARG(e->now.profile), e->policy.max_running);
    }
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}

static int add_hold(struct draco_op *op, struct chassis_txn *txn, EXT(Inspection) *m,
                    struct chassis_error *err)
{
    struct draco_scope extension, tenant;
    struct draco_extension named;
    struct draco_totals totals;
    struct chassis_error why;
    int r = draco_read_totals(txn, &totals, err);
    r = r == 0 ? draco_read_scope(txn, DRACO_OF_EXTENSION, op->id.extension, &extension, err) : r;
    r = r == 0 ? draco_read_scope(txn, DRACO_OF_TENANT, op->id.tenant, &tenant, err) : r;
    r = r == 0 ? draco_catalog_extension(txn, op->id.extension, op->arena, &named, err) : r;
    if (r == 0) {
        extension.name = named.name;
    }
    if (r == 0 && (draco_scope_may_start(&extension, totals.time_ms, &why) != 0 ||
                   draco_scope_may_start(&tenant, totals.time_ms, &why) != 0)) {
        m->held_by = chassis_arena_strdup(op->arena, why.text);
    } else if (r == 0 && op->execution.policy.max_running != 0) {
        return add_profile_hold(op, txn, m, err);
    }
    return r;
}

static int read_inspection(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    EXT(Inspection) *m = op->answer = EXT_NEW(op->arena, inspection);
    int r = draco_op_load_whole(txn, op, err);
    if (r != 0) {
        return r;
    }
    m->request = request_message(op);
    add_inputs(op, m);
    r = add_attempts(op, txn, m, err);
    return r == 0 && op->execution.now.status == DRACO_QUEUED ? add_hold(op, txn, m, err) : r;
}

static void inspect(struct draco_op *op)
{
    if (draco_op_read(op, read_inspection, NULL)) {
        draco_op_answer(op, op->answer);
    }
}

void draco_executions_inspect(struct draco_op *op, const EXT(ExecutionId) *m)
{
    if (draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, inspect);
    }
}

/* --- GetLog --- */

struct log_call {
    const EXT(LogRequest) *request;
};

/* A log is written by the publisher's program, and may show what is not the client's business. */
static int check_reader(struct draco_op *op, struct chassis_txn *txn, struct chassis_error *err)
{
    struct draco_extension extension;
    if (op->execution.policy.share_logs) {
        return 0;
    }
    int r = draco_catalog_extension(txn, op->id.extension, op->arena, &extension, err);
    if (r == 0 && !draco_caller_sees(op->caller, extension.tenant)) {
        r = chassis_error_set(
            err, CHASSIS_PERMISSION_DENIED,
            "the logs belong to tenant '%.*s', whose profile '%.*s' does not have 'shareLogs'",
            CHASSIS_VIEW_ARG(extension.tenant), CHASSIS_VIEW_ARG(op->execution.now.profile));
    }
    return r;
}

/* The text may begin inside a character. Bytes are replaced one for one, so offsets hold. */
static void set_text(struct draco_op *op, EXT(Log) *m, struct chassis_buf *bytes)
{
    size_t skipped = 0;
    while (skipped < bytes->len && (bytes->data[skipped] & 0xc0) == 0x80) {
        skipped++;
    }
    for (size_t at = skipped; at < bytes->len;) {
        size_t n = bytes->data[at] != 0 ? chassis_utf8_len(bytes->data + at, bytes->len - at) : 0;
        bytes->data[at] = n != 0 ? bytes->data[at] : '?';
        at += n != 0 ? n : 1;
    }
    m->offset = m->next_offset - (bytes->len - skipped);
    if (skipped < bytes->len) {
        m->text = chassis_arena_strndup(op->arena, bytes->data + skipped, bytes->len - skipped);
    }
}

static int add_text(struct draco_op *op, struct chassis_txn *txn, uint64_t from, EXT(Log) *m,
                    struct chassis_error *err)
{
    struct draco_past_attempt attempt = {0};
    struct chassis_buf bytes = {0};
    int r = draco_read_attempt(txn, &op->execution, m->attempt, op->arena, &attempt, err);
    if (r != 0 && r != CHASSIS_NOT_FOUND) {
        return r;
    }
    m->complete = r != 0 || attempt.ended_ms != 0;
    m->next_offset = attempt.log_bytes;
    if (attempt.log_bytes > DRACO_LOG_MAX && from < attempt.log_bytes - DRACO_LOG_MAX) {
        from = attempt.log_bytes - DRACO_LOG_MAX;
    }
    r = draco_read_log(txn, &op->id, m->attempt, from, &bytes, err);
    set_text(op, m, &bytes);
    chassis_buf_fini(&bytes);
    return r;
}

static int read_log(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_op *op = data;
    const EXT(LogRequest) *request = ((const struct log_call *)op->state)->request;
    const struct draco_execution *e = &op->execution;
    EXT(Log) *m = op->answer = EXT_NEW(op->arena, log);
    int r = draco_read_execution(txn, &op->id, op->arena, &op->execution, err);
    if (r != 0 || (r = check_reader(op, txn, err)) != 0) {
        return r;
    }
    m->attempt = request->attempt != 0 ? request->attempt : e->now.attempt;
    m->latest_attempt = e->now.attempt;
    m->execution_ended = draco_has_ended(e->now.status);
    if (m->attempt > e->now.attempt) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "there is no attempt %u: the latest is %u",
                                 m->attempt, e->now.attempt);
    }
    if (m->attempt != 0 && m->attempt < oldest_kept(e)) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND,
                                 "attempt %u is gone: the oldest that is kept is %u", m->attempt,
                                 oldest_kept(e));
    }
    return m->attempt != 0 ? add_text(op, txn, request->offset, m, err) : 0;
}

static void get_log(struct draco_op *op)
{
    if (draco_op_read(op, read_log, NULL)) {
        draco_op_answer(op, op->answer);
    }
}

void draco_executions_get_log(struct draco_op *op, const EXT(LogRequest) *m)
{
    struct log_call *call = draco_op_begin(op, sizeof *call);
    call->request = m;
    if (draco_op_target(op, m->execution_id)) {
        draco_op_barrier(op, get_log);
    }
}
