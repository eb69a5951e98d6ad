/* Every other table follows from the executions. */
#include "base/assert.h"
#include "draco/executions/edit.h"
#include "rig.h"
#include "draco/catalog/catalog.h"

struct audit {
    struct chassis_txn *txn;
    struct chassis_arena arena;
    uint64_t rows[REPLICA_TABLES_MAX]; /* that an execution accounts for */
    uint64_t statuses[DRACO_DIRECT + 1], priorities[DRACO_HIGH + 1], limited;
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
    a->statuses[e->now.status]++;
    a->priorities[e->now.priority] += queued;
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
    struct replica_scan s = replica_scan_begin(txn, &draco_executions, chassis_view(NULL, 0));
    for (struct draco_execution e; s.more; replica_scan_next(&s)) {
        CHASSIS_ASSERT(has(&a, s.table, s.key, &e));
        audit_one(&a, &e);
    }
    replica_scan_end(&s, 0, NULL);
    s = replica_scan_begin(txn, &draco_counts, chassis_view(NULL, 0));
    for (struct replica_counter count; s.more; replica_scan_next(&s)) {
        CHASSIS_ASSERT(has(&a, s.table, s.key, &count) && count.value != 0);
        counted += count.value;
    }
    replica_scan_end(&s, 0, NULL);
    CHASSIS_ASSERT(counted == a.statuses[DRACO_QUEUED] + a.limited);
    CHASSIS_ASSERT(draco_read_totals(txn, &t, NULL) == 0);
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
    chassis_arena_fini(&a.arena);
}
