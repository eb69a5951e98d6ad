#include "drasi/machine/delays.h"

#include <sys/param.h>

#include "drasi/machine/parts.h"

struct reading {
    struct chassis_txn *txn;
    int64_t now_ms;
    struct chassis_arena *arena;
    struct chassis_error *err;
};

static int read_watermark(const struct reading *r, struct chassis_view name, int64_t *ret_ms)
{
    struct drs_resource source;
    struct drs_source_progress progress;
    if (drs_read_resource(r->txn, DRS_KIND_SOURCE, name, r->arena, &source, r->err) != 0 ||
        drs_read_source(r->txn, source.number, r->arena, &progress, r->err) != 0) {
        return r->err->code;
    }
    *ret_ms = drs_source_watermark_ms(&progress, r->now_ms);
    return 0;
}

/* The first parked timer of this build or a later one. Its build is 0 if there is none. */
static int read_parked(const struct reading *r, uint64_t build, struct drs_timer *ret_timer)
{
    struct replica_key key;
    struct replica_scan s = replica_scan_begin(r->txn, &drs_table_due, drs_key_parked(&key, build));
    *ret_timer = s.more ? drs_timer_of(s.key) : (struct drs_timer){0};
    return replica_scan_end(&s, 0, r->err);
}

static void add_delay(struct drs_delays *delays, struct drs_delay delay,
                      struct chassis_arena *arena)
{
    for (size_t i = 0; i < delays->n; i++) {
        if (chassis_view_eq(delays->items[i].source, delay.source)) {
            delays->items[i].seconds = MAX(delays->items[i].seconds, delay.seconds);
            return;
        }
    }
    delays->items = drs_grow(arena, delays->items, delays->n, sizeof delay);
    delays->items[delays->n++] = delay;
}

static int add_delays(const struct reading *r, struct drs_timer timer, uint64_t only,
                      struct drs_delays *delays)
{
    struct replica_key key;
    struct drs_stored_part build;
    struct drs_resource query = {0};
    int rc = replica_store_get(r->txn, &drs_table_parts, drs_key_begin(&key, timer.build), NULL,
                               &build, r->err);
    if (rc != 0 || build.type != DRS_PART_BUILD || (only != 0 && build.owner != only)) {
        return rc != CHASSIS_NOT_FOUND ? rc : 0;
    }
    rc = drs_read_resource(r->txn, DRS_KIND_QUERY, build.name, r->arena, &query, r->err);
    const struct drs_subscription *subscriptions = query.spec.subscriptions.items;
    for (size_t i = 0; rc == 0 && i < query.spec.subscriptions.n; i++) {
        struct drs_delay delay = {subscriptions[i].source, MAX(r->now_ms - timer.due_ms, 0) / 1000};
        int64_t watermark_ms = 0;
        rc = read_watermark(r, delay.source, &watermark_ms);
        if (watermark_ms < timer.due_ms) {
            add_delay(delays, delay, r->arena);
        }
    }
    return rc;
}

int drs_read_delays(struct chassis_txn *txn, uint64_t query, int64_t now_ms,
                    struct chassis_arena *arena, struct drs_delays *ret_delays,
                    struct chassis_error *err)
{
    const struct reading r = {txn, now_ms, arena, err};
    struct drs_delays delays = {0};
    struct drs_timer timer = {0};
    do {
        if (read_parked(&r, timer.build + 1, &timer) != 0 ||
            (timer.build != 0 && add_delays(&r, timer, query, &delays) != 0)) {
            return err->code;
        }
    } while (timer.build != 0);
    *ret_delays = delays;
    return 0;
}

/* Lowers `ms` to what the oldest build of the query has sent. */
static int limit_by_build(const struct reading *r, uint64_t query, int64_t *ms)
{
    struct replica_scan s = replica_scan_begin(r->txn, &drs_table_parts, chassis_view(NULL, 0));
    struct drs_stored_part part = {0};
    uint64_t build = 0;
    int rc = 0;
    for (; rc == 0 && build == 0 && s.more; replica_scan_next(&s)) {
        struct chassis_reader key = chassis_reader(s.key);
        rc = replica_store_decode(s.table, s.key, s.value, NULL, &part, r->err);
        build = part.type == DRS_PART_BUILD && part.owner == query ? drs_key_read_number(&key) : 0;
    }
    struct drs_timer timer;
    if (replica_scan_end(&s, rc, r->err) != 0 || read_parked(r, build, &timer) != 0) {
        return r->err->code;
    }
    if (build == 0 || part.phase != DRS_PHASE_READY || part.held_rows != 0) {
        *ms = 0;
    } else if (timer.build == build) {
        *ms = MIN(*ms, timer.due_ms - 1);
    }
    return 0;
}

int drs_read_query_watermark(struct chassis_txn *txn, const struct drs_resource *query,
                             int64_t now_ms, struct chassis_arena *arena, int64_t *ret_ms,
                             struct chassis_error *err)
{
    const struct reading r = {txn, now_ms, arena, err};
    const struct drs_subscription *subscriptions = query->spec.subscriptions.items;
    struct drs_agenda agenda;
    if (drs_read_agenda(txn, &agenda, err) != 0) {
        return err->code;
    }
    int64_t ms = agenda.clock_ms; /* earlier timers have run or are parked */
    if (agenda.tick_ms > now_ms) {
        ms = MAX(ms, now_ms);
    }
    if (limit_by_build(&r, query->number, &ms) != 0) {
        return err->code;
    }
    for (size_t i = 0; ms != 0 && i < query->spec.subscriptions.n; i++) {
        int64_t source_ms = 0;
        if (read_watermark(&r, subscriptions[i].source, &source_ms) != 0) {
            return err->code;
        }
        ms = MIN(ms, source_ms);
    }
    *ret_ms = ms;
    return 0;
}

int drs_read_query_outage(struct chassis_txn *txn, const struct drs_resource *query,
                          struct chassis_arena *arena, struct drs_outage *ret_outage,
                          struct chassis_error *err)
{
    const struct drs_subscription *subscriptions = query->spec.subscriptions.items;
    struct drs_outage last = {0};
    for (size_t i = 0; i < query->spec.subscriptions.n; i++) {
        struct drs_resource source;
        struct drs_source_progress progress;
        CHASSIS_TRY(
            drs_read_resource(txn, DRS_KIND_SOURCE, subscriptions[i].source, arena, &source, err));
        CHASSIS_TRY(drs_read_source(txn, source.number, arena, &progress, err));
        last = progress.outage.grace_end_ms > last.grace_end_ms ? progress.outage : last;
    }
    *ret_outage = last;
    return 0;
}
