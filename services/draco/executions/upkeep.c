/* The commands that instances propose by themselves. */
#include "base/bytes.h"
#include "draco/executions/attempts.h"
#include "draco/executions/limits.h"
#include "draco/executions/model.h"
#include "draco/executions/owed.h"
#include "draco/executions/stopping.h"
#include "draco/executions/times.h"
#include "draco/executions/usage.h"

enum {
    TICK_BYTES = 4 << 20,    /* of rows that one tick reads */
    REPORT_GRACE_MS = 30000, /* after an outage */
};

static bool has_room(const struct draco_edit *x, uint64_t *bytes)
{
    const struct draco_validation_error *errors = x->e.errors.items;
    for (size_t i = 0; i < x->e.errors.n; i++) {
        *bytes += errors[i].error_data.len + errors[i].error_message.len;
    }
    *bytes += x->e.result_data.len + x->e.policy.job_bytes;
    return *bytes + x->dropped_rows * DRACO_LOG_PAGE_BYTES < TICK_BYTES;
}

static void end_silent(struct draco_edit *x, const struct draco_silent *silent)
{
    struct draco_lease lease;
    if (draco_stopping_end(x, silent->key, silent->attempt) ||
        !replica_change_get(x->change, &draco_leases, silent->key, true, &lease) ||
        lease.attempt != silent->attempt || !draco_edit_open(x, silent->key)) {
        return;
    }
    if (silent->started || lease.reported || lease.epoch != x->totals.epoch) {
        x->reason = DRACO_REASON_AGENT_LOST;
        draco_edit_again(
            x, DRACO_INTERRUPTED, 0,
            chassis_view_str(chassis_arena_printf(
                &x->change->arena, "attempt %u is lost: agent '%.*s' stopped sending heartbeats",
                lease.attempt, CHASSIS_VIEW_ARG(lease.agent))));
    } else {
        x->reason = DRACO_REASON_NOT_STARTED;
        draco_edit_move(x, DRACO_QUEUED, chassis_view_str("the agent sent no first heartbeat"));
    }
    draco_edit_save(x, true);
}

static const char *why_late(uint32_t status)
{
    switch (status) {
    case DRACO_PENDING:
        return "the inputs did not come within 24 hours";
    case DRACO_QUEUED:
        return "no agent took it within 24 hours";
    case DRACO_DIRECT:
        return "the direct job has expired";
    default:
        return "the attempt has passed its deadline";
    }
}

static void extend_to(struct draco_edit *x, uint64_t deadline_ms)
{
    if (deadline_ms > x->e.now.deadline_ms) {
        x->e.now.deadline_ms = deadline_ms;
    }
}

/* The time in the queue counts only from when no limit could keep it there. */
static void allow_for_limits(struct draco_edit *x)
{
    if (x->change->version < DRACO_VERSION_4 || x->e.now.status != DRACO_QUEUED) {
        return;
    }
    const struct draco_scope scopes[] = {
        draco_change_scope(x->change, DRACO_OF_EXTENSION, x->id.extension),
        draco_change_scope(x->change, DRACO_OF_TENANT, x->id.tenant),
        draco_change_scope(x->change, DRACO_OF_TENANT, chassis_view_str(DRACO_EACH_TENANT)),
    };
    for (size_t i = 0; i < sizeof scopes / sizeof *scopes; i++) {
        bool limited = draco_limits_starts(&scopes[i].limits);
        extend_to(x,
                  draco_queue_deadline_ms(limited ? x->totals.time_ms : scopes[i].usage.freed_ms));
    }
    if (x->change->version >= DRACO_VERSION_7 && x->e.policy.max_running != 0) {
        extend_to(x, draco_queue_deadline_ms(x->totals.time_ms));
    }
}

/* Every outage ends with a new epoch. An idle cluster writes nothing, so the length of the outage is
 * unknown: a wait begins again, and an attempt gets time to report. */
static void allow_for_outage(struct draco_edit *x)
{
    uint64_t epoch_ms = x->totals.epoch_ms;
    if (x->change->version < DRACO_VERSION_7 || x->e.since_ms >= epoch_ms) {
        return;
    }
    if (x->e.now.status == DRACO_PROCESSING) {
        extend_to(x, epoch_ms + REPORT_GRACE_MS);
    } else if (x->e.now.status != DRACO_DIRECT) {
        extend_to(x, draco_queue_deadline_ms(epoch_ms));
    }
}

/* False: the execution is late. */
static bool extend_deadline(struct draco_edit *x)
{
    allow_for_limits(x);
    allow_for_outage(x);
    return x->e.now.deadline_ms > x->totals.time_ms;
}

static void time_out(struct draco_edit *x)
{
    struct chassis_view why = chassis_view_str(why_late(x->e.now.status));
    x->reason = x->e.now.status == DRACO_PENDING  ? DRACO_REASON_INPUT_MISSING
                : x->e.now.status == DRACO_QUEUED ? DRACO_REASON_NOT_TAKEN
                                                  : DRACO_REASON_DEADLINE;
    draco_stopping_begin(x);
    if (x->change->version >= DRACO_VERSION_2 && x->e.now.status == DRACO_PROCESSING &&
        !x->e.policy.direct && !draco_edit_is_last(x)) {
        draco_edit_again(x, DRACO_INTERRUPTED, 0, why);
    } else {
        draco_edit_move(x, DRACO_TIMED_OUT, why);
    }
    draco_edit_save(x, true);
}

/* False if none is due. */
static bool run_timer(struct draco_edit *x)
{
    struct replica_key timer;
    struct chassis_error err;
    int r = draco_read_due_timer(x->change->txn, x->totals.time_ms, x->change->time_in_doubt,
                                 &timer, &err);
    if (r == CHASSIS_NOT_FOUND) {
        return false;
    }
    if (r != 0) {
        replica_change_damaged("%s", err.text);
    }
    if (!draco_edit_open(x, chassis_view(timer.data + 8, DRACO_KEY_LEN))) {
        draco_edit_tidy(x, replica_key_view(&timer));
    } else if (draco_has_ended(x->e.now.status)) {
        draco_edit_remove(x);
    } else if (x->e.resume_ms != 0) {
        draco_edit_resume(x);
        draco_edit_save(x, false);
    } else if (extend_deadline(x)) {
        draco_edit_save(x, false);
    } else {
        time_out(x);
    }
    return true;
}

/* Adds executions from before cluster version 4 to the usage, in the order of their keys. */
static void count_old(struct draco_edit *x, uint64_t *bytes)
{
    struct draco_totals *t = &x->totals;
    struct replica_key key;
    if (x->change->version < DRACO_VERSION_4) {
        return;
    }
    for (unsigned i = 0; !t->all_counted && i < DRACO_TICK_ROWS; i++) {
        if (!replica_change_seek(x->change, &draco_executions, t->counted_below, &key) ||
            !draco_edit_open(x, replica_key_view(&key))) {
            t->all_counted = true;
            t->counted_below.len = 0;
            break;
        }
        if (x->e.stage != draco_stage_of(&x->e)) {
            draco_edit_save(x, false);
        }
        replica_key_append(&key, "", 1);
        t->counted_below = chassis_arena_copy(&x->change->arena, replica_key_view(&key));
        if (!has_room(x, bytes)) {
            break;
        }
    }
}

static void compact(struct replica_change *change, uint64_t through)
{
    struct replica_key key;
    uint64_t floor = 0;
    while (replica_change_seek(change, &draco_log, chassis_view(NULL, 0), &key) &&
           chassis_get_be64(key.data) <= through) {
        floor = chassis_get_be64(key.data);
        replica_change_del(change, &draco_log, replica_key_view(&key));
    }
    if (floor != 0) {
        replica_change_set_counter(change, DRACO_COUNTER_FLOOR, floor);
    }
}

static int apply_tick(struct replica_change *change, const void *command)
{
    const struct draco_tick *c = command;
    const struct draco_silent *silent = c->silent.items;
    struct draco_edit x;
    uint64_t bytes = 0;
    draco_edit_begin(&x, change);
    if (c->time_ms > x.totals.time_ms &&
        !(change->time_returns && draco_time_was_wrong(c->time_ms, x.totals.time_ms))) {
        x.totals.time_ms = c->time_ms;
    }
    compact(change, c->compact);
    for (size_t i = 0; c->epoch == x.totals.epoch && i < c->silent.n && has_room(&x, &bytes); i++) {
        end_silent(&x, &silent[i]);
    }
    for (unsigned i = 0; i < DRACO_TICK_ROWS; i++) {
        if (!run_timer(&x) || !has_room(&x, &bytes)) {
            break;
        }
    }
    draco_usage_tick(&x);
    count_old(&x, &bytes);
    draco_edit_end(&x);
    return 0;
}

static int apply_lead(struct replica_change *change, const void *command)
{
    const struct draco_lead *c = command;
    struct draco_edit x;
    draco_edit_begin(&x, change);
    x.totals.epoch++;
    x.totals.epoch_ms = x.totals.time_ms;
    if (!chassis_view_eq(c->cluster_id, x.totals.cluster_id)) {
        x.totals.cluster_id = c->cluster_id;
        x.totals.first_seen_ms = x.totals.time_ms;
    }
    count_old(&x, &(uint64_t){0}); /* so a new cluster needs no tick for it */
    draco_edit_end(&x);
    return replica_change_reply(change, &(struct replica_counter){x.totals.epoch});
}

static int apply_hooked(struct replica_change *change, const void *command)
{
    const struct draco_hooked *c = command;
    struct draco_hook hook;
    struct replica_key key;
    struct draco_edit x;
    if (!replica_change_get(change, &draco_hooks, c->row, false, &hook)) {
        return 0;
    }
    draco_edit_begin(&x, change);
    draco_owed_remove(&x, c->row);
    uint64_t next_ms = x.totals.time_ms + draco_pause_ms(++hook.failures);
    if (c->failed && next_ms < hook.until_ms) {
        struct chassis_view rest = chassis_view(c->row.data + 8, c->row.len - 8);
        draco_owed_add(&x, draco_timer_key(&key, next_ms, rest), &hook);
    }
    draco_edit_end(&x);
    return 0;
}

static int apply_address(struct replica_change *change, const void *command)
{
    const struct draco_address *c = command;
    replica_change_put(change, &draco_instances, c->node, &(struct replica_text){c->address});
    return 0;
}

static enum chassis_frees always(const void *command)
{
    return CHASSIS_FREES_NOW;
}

const struct replica_command draco_upkeep_commands[] = {
    {&draco_tick_layout, apply_tick, .frees = always},
    {&draco_lead_layout, apply_lead, &replica_counter_layout, .frees = always},
    {&draco_hooked_layout, apply_hooked, .frees = always},
    {&draco_address_layout, apply_address, .frees = always},
    {0},
};
