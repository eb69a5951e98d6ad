/* Limits, pauses, delays and a schedule, and what must hold for them. */
#include <stdio.h>

#include "draco/executions/attempts.h"
#include "draco/executions/limits.h"
#include "draco/executions/schedules.h"
#include "world.h"

enum { ZETA_RUNNING = 2, EVERY_MS = 2000 };

static uint64_t total_held, total_delayed, total_scheduled;

const char *world_tenant(uint32_t number)
{
    return number % 4 == 0 ? "zeta" : "acme";
}

void world_set_up(struct world *w, struct chassis_buf *out)
{
    static const struct draco_set_limits limits = {
        DRACO_OF_TENANT, RIG_TEXT("zeta"), DRACO_SET_MAX_RUNNING, {.max_running = ZETA_RUNNING}};
    static const struct draco_put_schedule schedule = {{RIG_TEXT("s"), RIG_TEXT("acme"),
                                                        .when.every_ms = EVERY_MS,
                                                        .extension_id = RIG_TEXT(RIG_EXTENSION)},
                                                       true};
    if (w->stage == UNPUBLISHED) {
        rig_catalog(UINT32_MAX, out);
    } else if (w->stage == UNLIMITED) {
        record_encode(&draco_set_limits_layout, DRACO_VERSION_4, &limits, out);
    } else {
        record_encode(&draco_put_schedule_layout, DRACO_VERSION_4, &schedule, out);
    }
}

void world_change_limits(struct world *w, struct chassis_buf *out)
{
    bool of_all = chassis_prng_below(w->prng, 2) == 0;
    struct draco_set_limits c = {
        of_all ? DRACO_OF_TENANT : DRACO_OF_EXTENSION,
        chassis_view_str(of_all ? DRACO_EACH_TENANT : RIG_EXTENSION),
        DRACO_SET_PAUSED | DRACO_SET_RATE,
        {.paused = chassis_prng_below(w->prng, 8) == 0},
    };
    if (chassis_prng_below(w->prng, 3) == 0) {
        c.limits.rate = (struct draco_allowance){4, 1};
    }
    record_encode(&draco_set_limits_layout, DRACO_VERSION_4, &c, out);
}

static int read_serial(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct draco_totals totals;
    struct draco_schedule s;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (draco_read_totals(txn, &totals, NULL) == 0 &&
        draco_read_schedule(txn, chassis_view_str("acme"), chassis_view_str("s"), &arena, &s,
                            NULL) == 0 &&
        s.next_ms <= totals.time_ms) {
        *(uint64_t *)data = s.serial;
    }
    chassis_arena_fini(&arena);
    return 0;
}

uint64_t world_due_serial(struct world *w)
{
    struct instance *at = w->instances[chassis_prng_below(w->prng, SIM_NODES_MAX)];
    uint64_t serial = 0;
    if (at != NULL) {
        (void)replica_store_read(at->replica.consensus, read_serial, &serial, NULL);
    }
    return serial;
}

void world_check_limits(struct world *w, struct chassis_txn *txn)
{
    struct draco_scope zeta;
    if (draco_read_scope(txn, DRACO_OF_TENANT, chassis_view_str("zeta"), &zeta, NULL) == 0) {
        world_expect(w, zeta.usage.running <= ZETA_RUNNING,
                     "more attempts of a tenant than its limit:", zeta.usage.running);
    }
}

static void check_delay(struct world *w, struct chassis_txn *txn, uint32_t n,
                        const struct draco_execution *e, struct chassis_arena *arena)
{
    struct draco_request request = {0};
    struct draco_past_attempt first;
    draco_read(txn, &draco_requests, rig_key(n), arena, &request, NULL);
    if (request.delay_s != 0 && !w->known[n].promoted && !w->workload.time_went_back &&
        draco_read_attempt(txn, e, 1, arena, &first, NULL) == 0) {
        world_expect(w, first.began_ms >= e->created_ms + UINT64_C(1000) * request.delay_s,
                     "began during its delay: execution", n);
        total_delayed++;
    }
}

void world_check_times(struct world *w, struct chassis_txn *txn)
{
    static uint64_t periods[EXECUTIONS_MAX]; /* in which the schedule has created an execution */
    struct draco_schedule s = {0};
    struct chassis_arena arena;
    uint64_t runs = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    for (uint32_t n = 1; n <= w->created; n++) {
        struct draco_execution e;
        if (draco_read(txn, &draco_executions, rig_key(n), &arena, &e, NULL) != 0) {
            continue;
        }
        check_delay(w, txn, n, &e, &arena);
        total_held += e.held;
        for (uint64_t i = 0; e.now.schedule.len != 0 && !w->workload.time_went_back && i < runs;
             i++) {
            world_expect(w, periods[i] != e.created_ms / EVERY_MS,
                         "a time of the schedule counted twice: execution", n);
        }
        if (e.now.schedule.len != 0) {
            periods[runs++] = e.created_ms / EVERY_MS;
        }
    }
    draco_read_schedule(txn, chassis_view_str("acme"), chassis_view_str("s"), &arena, &s, NULL);
    world_expect(w, s.runs == runs, "the schedule has miscounted its executions:", runs);
    total_scheduled += runs;
    chassis_arena_fini(&arena);
}

void world_print_totals(void)
{
    printf(
        "  %llu executions of the schedule, %llu began after a delay, %llu were held at the end\n",
        (unsigned long long)total_scheduled, (unsigned long long)total_delayed,
        (unsigned long long)total_held);
}
