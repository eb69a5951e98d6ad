/* Every other table follows from the executions. */
#include "base/assert.h"
#include "base/bytes.h"
#include "draco/executions/attempts.h"
#include "draco/executions/limits.h"
#include "draco/executions/schedules.h"
#include "draco/executions/usage.h"
#include "rig.h"
#include "draco/catalog/catalog.h"

struct audit {
    struct chassis_txn *txn;
    struct chassis_arena arena;
    uint64_t rows[REPLICA_TABLES_MAX]; /* that an execution accounts for */
    uint64_t statuses[DRACO_DIRECT + 1], priorities[DRACO_HIGH + 1], limited, delayed;
    uint64_t hooks_indexed;
    bool all_counted;
};

static bool has(struct audit *a, const struct replica_table *table, struct chassis_view key,
                void *ret)
{
    union record_any unused;
    bool found =
        replica_store_get(a->txn, table, key, &a->arena, ret != NULL ? ret : &unused, NULL) == 0;
    a->rows[table->number] += found;
    return found;
}

static void audit_stage(struct audit *a, const struct draco_execution *e, const struct draco_id *id)
{
    struct replica_key key = {{DRACO_TIME_QUEUED}, 1};
    replica_key_append(&key, id->extension.data, id->extension.len);
    replica_key_append_be64(&key, e->queued_ms);
    replica_key_append(&key, id->key, sizeof id->key);
    CHASSIS_ASSERT(e->stage == draco_stage_of(e) ||
                   (e->stage == DRACO_STAGE_NONE && !a->all_counted));
    CHASSIS_ASSERT(has(a, &draco_times, replica_key_view(&key), NULL) ==
                   (e->stage == DRACO_STAGE_QUEUED));
    CHASSIS_ASSERT(!e->delayed || e->resume_ms != 0);
    CHASSIS_ASSERT(!e->held || e->now.status == DRACO_QUEUED);
}

/* Each count is that of the scope's executions in this stage. */
static void audit_usage(struct audit *a, struct chassis_view scope, const struct draco_usage *u)
{
    uint64_t n[DRACO_STAGE_DEAD + 1] = {0}, stopping = 0;
    struct replica_scan s = replica_scan_begin(a->txn, &draco_executions, chassis_view(NULL, 0));
    for (struct draco_execution e; s.more; replica_scan_next(&s)) {
        CHASSIS_ASSERT(replica_store_decode(s.table, s.key, s.value, &a->arena, &e, NULL) == 0);
        struct draco_id id = draco_id_of(&e.now);
        n[e.stage] += chassis_view_eq(scope.data[0] == DRACO_OF_TENANT ? id.tenant : id.extension,
                                      chassis_view(scope.data + 1, scope.len - 1));
    }
    replica_scan_end(&s, 0, NULL);
    s = replica_scan_begin(a->txn, &draco_leases, chassis_view(NULL, 0));
    for (struct draco_lease l; s.more; replica_scan_next(&s)) {
        CHASSIS_ASSERT(replica_store_decode(s.table, s.key, s.value, &a->arena, &l, NULL) == 0);
        stopping += s.key.len != DRACO_KEY_LEN &&
                    chassis_view_eq(scope.data[0] == DRACO_OF_TENANT ? l.tenant : l.extension_id,
                                    chassis_view(scope.data + 1, scope.len - 1));
    }
    replica_scan_end(&s, 0, NULL);
    CHASSIS_ASSERT(u->stopping == stopping);
    CHASSIS_ASSERT(u->pending == n[DRACO_STAGE_PENDING] && u->delayed == n[DRACO_STAGE_DELAYED] &&
                   u->queued == n[DRACO_STAGE_QUEUED] && u->running == n[DRACO_STAGE_RUNNING] &&
                   u->dead == n[DRACO_STAGE_DEAD]);
}

/* A row of an attempt or of a log belongs to one of the newest attempts of an execution. */
static void audit_attempt(struct audit *a, struct chassis_view key)
{
    struct draco_execution e;
    uint32_t attempt = chassis_get_be32(key.data + DRACO_KEY_LEN);
    CHASSIS_ASSERT(replica_store_get(a->txn, &draco_executions,
                                     chassis_view(key.data, DRACO_KEY_LEN), &a->arena, &e,
                                     NULL) == 0);
    CHASSIS_ASSERT(attempt <= e.now.attempt && e.now.attempt - attempt < DRACO_ATTEMPTS_KEPT);
}

static void audit_schedule(struct audit *a, struct chassis_view own, const struct draco_schedule *s)
{
    struct replica_key key = {{DRACO_TIME_SCHEDULE}, 1};
    replica_key_append_be64(&key, s->next_ms);
    replica_key_append(&key, own.data, own.len);
    CHASSIS_ASSERT(has(a, &draco_times, replica_key_view(&key), NULL) == (s->next_ms != 0));
}

/* Whether the index of a schedule's active executions and leases has this one. */
static bool is_active(struct audit *a, struct chassis_view tenant, struct chassis_view schedule,
                      struct chassis_view own)
{
    struct replica_key name, key = {{DRACO_TIME_ACTIVE}, 1};
    draco_name_key(&name, tenant, schedule);
    replica_key_append(&key, name.data, name.len);
    replica_key_append(&key, "", 1);
    replica_key_append(&key, own.data, own.len);
    return has(a, &draco_times, replica_key_view(&key), NULL);
}

static void audit_lease(struct audit *a, struct chassis_view key, const struct draco_lease *lease)
{
    if (key.len != DRACO_KEY_LEN) { /* its attempt is being stopped */
        a->rows[draco_leases.number]++;
        a->limited += lease->profile.len != 0;
        CHASSIS_ASSERT(is_active(a, lease->tenant, lease->schedule, key) ==
                       (lease->schedule.len != 0));
    }
}

static void audit_hook(struct audit *a, struct chassis_view row)
{
    struct replica_key key = {{DRACO_TIME_HOOK}, 1};
    replica_key_append(&key, row.data + 8, row.len - 8);
    a->hooks_indexed += has(a, &draco_times, replica_key_view(&key), NULL);
}

static void audit_table(struct audit *a, const struct replica_table *table)
{
    struct replica_scan s = replica_scan_begin(a->txn, table, chassis_view(NULL, 0));
    for (union record_any row; s.more; replica_scan_next(&s)) {
        CHASSIS_ASSERT(replica_store_decode(table, s.key, s.value, &a->arena, &row, NULL) == 0);
        if (table == &draco_scope_usage) {
            audit_usage(a, s.key, (const void *)&row);
        } else if (table == &draco_schedules) {
            audit_schedule(a, s.key, (const void *)&row);
        } else if (table == &draco_times) {
            a->rows[table->number] += s.key.data[0] == DRACO_TIME_PERIOD;
        } else if (table == &draco_leases) {
            audit_lease(a, s.key, (const void *)&row);
        } else if (table == &draco_hooks) {
            audit_hook(a, s.key);
        } else {
            audit_attempt(a, s.key);
        }
    }
    replica_scan_end(&s, 0, NULL);
}

static void audit_one(struct audit *a, const struct draco_execution *e)
{
    struct draco_id id = draco_id_of(&e->now);
    struct chassis_view own = draco_id_key(&id);
    bool queued = e->now.status == DRACO_QUEUED, processing = e->now.status == DRACO_PROCESSING;
    struct draco_request request;
    struct draco_lease lease;
    struct replica_key key;
    CHASSIS_ASSERT(has(a, &draco_requests, own, &request));
    CHASSIS_ASSERT(has(a, &draco_definitions,
                       draco_definition_key(&key, id.version, e->policy.definition), NULL));
    CHASSIS_ASSERT(has(a, &draco_timers, draco_timer_key(&key, e->timer_ms, own), NULL));
    CHASSIS_ASSERT(has(a, &draco_tenants, draco_name_key(&key, id.tenant, own), NULL));
    CHASSIS_ASSERT(has(a, &draco_idempotency,
                       draco_name_key(&key, id.tenant, request.idempotency_key),
                       NULL) == (request.idempotency_key.len != 0));
    CHASSIS_ASSERT(has(a, &draco_queue, draco_queue_key(&key, &id, e), NULL) ==
                   (queued && e->resume_ms == 0));
    CHASSIS_ASSERT(has(a, &draco_dead, own, NULL) == e->now.dead);
    CHASSIS_ASSERT(!has(a, &draco_leases, own, &lease) ||
                   (processing && lease.attempt == e->now.attempt));
    CHASSIS_ASSERT(!is_active(a, id.tenant, e->now.schedule, own) ||
                   !draco_has_ended(e->now.status));
    a->statuses[e->now.status]++;
    audit_stage(a, e, &id);
    a->delayed += e->delayed;
    a->priorities[e->now.priority] += queued && !e->delayed;
    a->limited += processing && e->policy.max_running != 0;
}

static uint64_t unexplained(struct audit *a, const struct replica_table *table)
{
    return chassis_txn_count(a->txn, table->number) - a->rows[table->number];
}

void rig_audit(struct chassis_txn *txn)
{
    struct audit a = {.txn = txn};
    struct draco_totals t;
    uint64_t counted = 0;
    chassis_arena_init(&a.arena, NULL, 0, 0);
    CHASSIS_ASSERT(draco_read_totals(txn, &t, NULL) == 0);
    a.all_counted = t.all_counted;
    struct replica_scan s = replica_scan_begin(txn, &draco_executions, chassis_view(NULL, 0));
    for (struct draco_execution e; s.more; replica_scan_next(&s)) {
        CHASSIS_ASSERT(has(&a, s.table, s.key, &e));
        audit_one(&a, &e);
    }
    replica_scan_end(&s, 0, NULL);
    audit_table(&a, &draco_leases);
    s = replica_scan_begin(txn, &draco_counts, chassis_view(NULL, 0));
    for (struct replica_counter count; s.more; replica_scan_next(&s)) {
        CHASSIS_ASSERT(has(&a, s.table, s.key, &count) && count.value != 0);
        counted += count.value;
    }
    replica_scan_end(&s, 0, NULL);
    CHASSIS_ASSERT(counted == a.statuses[DRACO_QUEUED] - a.delayed + a.limited &&
                   t.delayed == a.delayed);
    CHASSIS_ASSERT(t.pending == a.statuses[DRACO_PENDING] &&
                   t.running == a.statuses[DRACO_PROCESSING]);
    CHASSIS_ASSERT(t.low == a.priorities[DRACO_LOW] && t.normal == a.priorities[DRACO_NORMAL] &&
                   t.high == a.priorities[DRACO_HIGH]);
    CHASSIS_ASSERT(unexplained(&a, &draco_queue) + unexplained(&a, &draco_leases) +
                       unexplained(&a, &draco_dead) + unexplained(&a, &draco_tenants) +
                       unexplained(&a, &draco_idempotency) ==
                   0);
    CHASSIS_ASSERT(unexplained(&a, &draco_requests) ==
                   unexplained(&a, &draco_timers)); /* kept for events */
    audit_table(&a, &draco_scope_usage);
    audit_table(&a, &draco_schedules);
    audit_table(&a, &draco_times);
    audit_table(&a, &draco_attempts);
    audit_table(&a, &draco_log_pages);
    audit_table(&a, &draco_hooks);
    CHASSIS_ASSERT(unexplained(&a, &draco_times) == 0 && t.hooks_indexed == a.hooks_indexed);
    chassis_arena_fini(&a.arena);
}
