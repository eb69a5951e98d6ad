/* Clients and agents, and what must hold for them. Agents are late, lose answers and die. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "world.h"

enum flavour { CREATE, TAKE, END, SET_UP, LIMITS };

static uint64_t total_runs, total_uncounted, total_dead, total_events;

void world_expect(struct world *w, bool holds, const char *what, uint64_t number)
{
    if (!holds && !w->wrong && !w->workload.quiet) {
        fprintf(stderr, "%s %llu\n", what, (unsigned long long)number);
    }
    w->wrong = w->wrong || !holds;
}

static uint32_t dice(struct world *w, uint32_t n)
{
    return (uint32_t)chassis_prng_below(w->prng, n);
}

/* --- heartbeats --- */

static void begin_work(struct job *job)
{
    job->world->known[job->number].runs += !job->started;
    job->started = true;
    job->number = job->dies ? 0 : job->number;
}

static struct draco_beat beat_of(const struct job *job, struct draco_attempt *room)
{
    *room = (struct draco_attempt){rig_key(job->number), RIG_TEXT(RIG_EXTENSION), job->attempt};
    return (struct draco_beat){RIG_TEXT("box"), true, {room, 1}};
}

static int confirm(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct job *job = data;
    struct draco_attempt room;
    struct draco_beat beat = beat_of(job, &room);
    struct draco_heard heard;
    bool holds = false;
    int r =
        record_decode(&draco_heard_layout, chassis_buf_view(&job->ask.answer), NULL, &heard, err);
    r = r == 0 ? draco_heard_holds(txn, &beat, &heard, 0, &holds, err) : r;
    if (holds) {
        begin_work(job);
        job->beat_tick = job->world->ticks + 3 * TICKS_PER_S;
    } else if (r == 0) {
        job->number = 0;
    }
    return r;
}

static void passed(struct chassis_read *barrier)
{
    struct job *job = chassis_container_of(barrier, struct job, barrier);
    if (barrier->status == 0 && job->at->replica.started) {
        replica_store_read(job->at->replica.consensus, confirm, job, NULL);
    }
    chassis_buf_fini(&job->ask.answer);
    job->at = NULL;
}

static void answered(struct chassis_ask *ask)
{
    struct job *job = chassis_container_of(ask, struct job, ask);
    job->barrier = (struct chassis_read){
        .executor = job->at->replica.loop, .done = passed, .status = ask->status};
    if (ask->status == 0 && job->at->replica.started) {
        chassis_consensus_read(job->at->replica.consensus, &job->barrier);
    } else {
        passed(&job->barrier);
    }
}

/* The broker is away from the tenth second until everything heals. */
static void tick(struct sim_workload *workload, struct chassis_prng *prng)
{
    struct world *w = world_of(workload);
    w->away = ++w->ticks > 10 * TICKS_PER_S && !workload->healed;
    for (struct job *job = w->jobs; job < w->jobs + JOBS && !workload->stopping; job++) {
        if (job->number == 0 || job->at != NULL || job->beat_tick > w->ticks) {
            continue;
        }
        struct draco_attempt room;
        struct draco_beat beat = beat_of(job, &room);
        job->at = w->instances[dice(w, SIM_NODES_MAX)];
        if (job->at != NULL) {
            draco_leader_ask(&job->at->replica, &job->ask, &draco_beat_layout, &beat, answered);
        }
    }
}

/* --- commands --- */

static struct chassis_view id_of(uint32_t number)
{
    static char id[DRACO_ID_MAX];
    snprintf(id, sizeof id,
             RIG_EXTENSION
             "_aaaaaaaa-0000-4000-8000-000000000000_%s_%08x-0000-0000-0000-000000000000",
             world_tenant(number), number);
    return chassis_view_str(id);
}

static struct job *finished_job(struct world *w)
{
    for (struct job *job = w->jobs; job < w->jobs + JOBS; job++) {
        if (job->number != 0 && job->started && job->at == NULL && dice(w, 4) == 0) {
            return job;
        }
    }
    return NULL;
}

/* Any client acts as the leader that finds the schedule due, so several do at once. */
static struct rig_order order_of(struct world *w, uint32_t number)
{
    static const char *const profiles[] = {"once", "once", "default", "limited"};
    struct rig_order order = {.profile = profiles[dice(w, 4)], .tenant = world_tenant(number)};
    order.serial = strcmp(order.tenant, "acme") == 0 ? world_due_serial(w) : 0;
    order.schedule = order.serial != 0 ? "s" : NULL;
    order.delay_s = order.serial == 0 && dice(w, 6) == 0 ? 1 + dice(w, 5) : 0;
    return order;
}

static void next(struct sim_workload *workload, struct chassis_prng *prng, struct sim_op *op,
                 struct chassis_buf *out)
{
    struct world *w = world_of(workload);
    w->prng = prng;
    struct job *job = finished_job(w);
    op->kind = SIM_OTHER;
    op->flavour = END;
    if (w->stage != READY) {
        op->flavour = SET_UP;
        op->key = w->stage;
        world_set_up(w, out);
    } else if (job != NULL) {
        op->key = job->number;
        job->number = 0;
        record_encode(
            &draco_report_layout, DRACO_VERSION_4,
            &(struct draco_report){id_of(op->key), job->attempt,
                                   .status = dice(w, 4) == 0 ? DRACO_QUEUED : DRACO_SUCCEEDED,
                                   .log = RIG_TEXT("a line\n"), .log_at = 1},
            out);
    } else if (dice(w, 2) == 0 && w->created < EXECUTIONS_MAX) {
        op->flavour = CREATE;
        op->key = ++w->created;
        rig_create_command(op->key, order_of(w, op->key), out);
    } else if (dice(w, 20) == 0) {
        op->flavour = LIMITS;
        world_change_limits(w, out);
    } else if (dice(w, 20) == 0) {
        op->key = w->created - dice(w, w->created < 20 ? w->created + 1 : 20);
        w->known[op->key].promoted = true;
        record_encode(&draco_promote_layout, DRACO_VERSION_4,
                      &(struct draco_promote){id_of(op->key)}, out);
    } else if (dice(w, 10) == 0) {
        op->key = dice(w, w->created + 1);
        record_encode(&draco_cancel_layout, 1, &(struct draco_cancel){id_of(op->key)}, out);
    } else {
        op->flavour = TAKE;
        rig_take_command(3, 7, out);
    }
}

/* A third of the first heartbeats come at about the moment in which the leader gives up. */
static void hand_out(struct world *w, const struct draco_grant *grant)
{
    uint32_t number = rig_number(grant->key);
    uint64_t bit = grant->attempt < 64 ? UINT64_C(1) << grant->attempt : 0;
    struct job *job = &w->jobs[dice(w, JOBS)];
    world_expect(w, (w->known[number].granted & bit) == 0,
                 "two agents got one attempt of execution", number);
    w->known[number].granted |= bit;
    if (job->number != 0 || job->at != NULL) {
        return; /* the answer is lost */
    }
    *job = (struct job){w, number, grant->attempt, .dies = dice(w, 5) == 0};
    job->beat_tick = w->ticks + (dice(w, 3) == 0 ? 5 * TICKS_PER_S + dice(w, 8) : 0);
    if (w->injected == START_UNCONFIRMED) {
        begin_work(job);
    }
}

static bool wrote(struct sim_workload *workload, struct sim_op *op, int status,
                  struct chassis_view result)
{
    struct world *w = world_of(workload);
    struct chassis_arena arena;
    struct draco_execution e;
    struct draco_taken taken;
    if (status != 0) {
        return false;
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    if (op->flavour == SET_UP) {
        w->stage += op->key == w->stage;
    } else if (op->flavour == TAKE) {
        CHASSIS_ASSERT(record_decode(&draco_taken_layout, result, &arena, &taken, NULL) == 0);
        for (size_t i = 0; i < taken.grants.n; i++) {
            hand_out(w, (const struct draco_grant *)taken.grants.items + i);
        }
    } else if (op->flavour != LIMITS) {
        CHASSIS_ASSERT(record_decode(&draco_execution_layout, result, &arena, &e, NULL) == 0);
        w->known[op->key].acknowledged = true;
        if (draco_has_ended(e.now.status)) {
            w->known[op->key].ended = e.now.status;
        }
    }
    chassis_arena_fini(&arena);
    return true;
}

/* --- the end --- */

static bool wrong(struct sim_workload *w)
{
    return world_of(w)->wrong;
}

/* The attempts of all agents are lost, and the broker has every event. */
static bool settled(struct sim_workload *w, struct chassis_store *store, unsigned node)
{
    struct chassis_txn *txn;
    struct draco_totals totals;
    CHASSIS_ASSERT(chassis_store_begin(store, false, &txn, NULL) == 0);
    draco_read_totals(txn, &totals, NULL);
    chassis_txn_abort(txn);
    return totals.running == 0 && totals.events == world_of(w)->events;
}

/* A dead letter whose attempt passed its deadline. Not one that timed out in the queue. */
static bool is_overdue(const struct draco_execution *e)
{
    return e->now.dead && e->now.status == DRACO_TIMED_OUT &&
           chassis_view_eq(e->now.message, chassis_view_str("the attempt has passed its deadline"));
}

/* `spent` leaves out the attempt that ends an execution, unless that was lost or given back. */
static uint32_t counted_attempts(const struct draco_execution *e)
{
    return e->spent + ((draco_has_ended(e->now.status) && !e->now.dead) || is_overdue(e));
}

static bool check(struct sim_workload *workload, struct chassis_store *store, unsigned node)
{
    struct world *w = world_of(workload);
    struct chassis_txn *txn;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    CHASSIS_ASSERT(chassis_store_begin(store, false, &txn, NULL) == 0);
    rig_audit(txn);
    if (node == 0) {
        world_check_times(w, txn);
    }
    for (uint32_t n = 1; n <= w->created && node == 0; n++) {
        const struct known *k = &w->known[n];
        struct draco_execution e = {0};
        draco_read(txn, &draco_executions, rig_key(n), &arena, &e, NULL);
        uint32_t counted = counted_attempts(&e);
        world_expect(w, !k->acknowledged || e.now.status != 0, "lost: execution", n);
        world_expect(w, k->ended == 0 || k->ended == e.now.status,
                     "another end than acknowledged: execution", n);
        world_expect(w, k->runs <= counted && k->runs <= e.policy.attempts,
                     "ran more often than counted: execution", n);
        world_expect(w, !is_overdue(&e) || counted == e.policy.attempts,
                     "a deadline that was not the last attempt's ended execution", n);
        total_runs += k->runs;
        total_uncounted += e.now.attempt > counted;
        total_dead += e.now.dead;
    }
    chassis_txn_abort(txn);
    chassis_arena_fini(&arena);
    return !w->wrong;
}

static struct sim_workload *world_new(unsigned injected)
{
    struct world *w = chassis_base_zalloc(sizeof *w);
    w->injected = injected;
    w->workload =
        (struct sim_workload){"draco",        .tick = tick,       .next = next,  .wrote = wrote,
                              .wrong = wrong, .settled = settled, .check = check};
    world_with_instances(w);
    return &w->workload;
}

static void world_free(struct sim_workload *w)
{
    total_events += world_of(w)->events;
    free(w);
}

static void summary(void)
{
    printf("  %llu runs, %llu executions with an attempt that did not count, %llu dead letters, "
           "%llu events\n",
           (unsigned long long)total_runs, (unsigned long long)total_uncounted,
           (unsigned long long)total_dead, (unsigned long long)total_events);
    world_print_totals();
}

int main(int argc, char **argv)
{
    static const struct sim_injected injected[] = {
        {"starting before the first heartbeat", .workload = START_UNCONFIRMED},
        {"dropping events that are not published", .workload = COMPACT_UNPUBLISHED},
        {"acknowledging before the sync", .consensus = CHASSIS_INJECTED_ACK_BEFORE_SYNC},
        {"a leader takes its own clock", .consensus = CHASSIS_INJECTED_OWN_CLOCK},
    };
    static const struct sim_program program = {
        "draco", world_new, world_free, injected, sizeof injected / sizeof *injected, summary};
    return sim_program_main(&program, argc, argv);
}
