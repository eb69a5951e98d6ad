#include "draco/node/leader.h"

#include "base/bytes.h"
#include "consensus/clocks.h"
#include "draco/executions/times.h"

enum {
    PERIOD_MS = 200,
    SOON_MS = 20, /* the shortest rest before a rate allows further starts */
    STALL_MS = 1000,
    OUTAGE_MS = 3000,
    LEASES_PER_MS = 100, /* many leases are looked at less often */
    WATCH_MS = 60000,    /* published events stay so long for watchers */
    ADVANCE_MS = 1000,
};

/* A leader that is frozen hears no heartbeat. So that time does not count against leases. */
static uint64_t now_ms(struct draco_leader *l)
{
    uint64_t passed_ms = chassis_now_ns(l->replica->loop) / CHASSIS_NS_PER_MS - l->read_ms;
    l->read_ms += passed_ms;
    l->stalled = l->stalled || passed_ms >= OUTAGE_MS;
    l->awake_ms += passed_ms < STALL_MS ? passed_ms : STALL_MS;
    return l->awake_ms;
}

static uint64_t cluster_ms(const struct draco_leader *l)
{
    return (uint64_t)chassis_consensus_time_ns(l->replica->consensus) / CHASSIS_NS_PER_MS;
}

uint64_t draco_leader_time_ms(const struct draco_leader *l, const struct draco_totals *totals)
{
    uint64_t time_ms = cluster_ms(l);
    return time_ms > totals->time_ms ? time_ms : totals->time_ms;
}

bool draco_leader_in_doubt(const struct draco_leader *l)
{
    struct chassis_time time = chassis_consensus_time(l->replica->consensus);
    return chassis_time_in_doubt(&time);
}

static void rest(struct draco_leader *l, uint64_t ms)
{
    l->busy = false;
    if (l->leading) {
        chassis_post_after(l->replica->loop, &l->timer, ms * CHASSIS_NS_PER_MS);
    }
}

struct plan {
    struct draco_leader *leader;
    bool current; /* a barrier has passed */
    struct chassis_arena arena;
    struct draco_totals totals;
    struct draco_tick tick;
    bool due, wants_barrier;
    uint64_t rest_ms;
};

/* Old rows go in batches: when a tick is full, or when the oldest is twice as old as needed.
 * A row from a time that was ahead counts as old. */
static int plan_compaction(struct chassis_txn *txn, struct plan *p, uint64_t time_ms,
                           struct chassis_error *err)
{
    struct replica *replica = p->leader->replica;
    struct chassis_consensus_status status;
    chassis_consensus_status(replica->consensus, &status);
    bool has_room =
        status.room_everywhere == CHASSIS_ROOM_ENOUGH && status.disk_room == CHASSIS_ROOM_ENOUGH;
    uint64_t keep_ms = has_room ? WATCH_MS : PERIOD_MS;
    struct replica_scan s = replica_scan_begin(txn, &draco_log, chassis_view(NULL, 0));
    struct draco_event event;
    int r = 0;
    for (unsigned n = 1; s.more && n <= DRACO_TICK_ROWS; replica_scan_next(&s), n++) {
        r = replica_store_decode(s.table, s.key, s.value, NULL, &event, err);
        if (r != 0) {
            break;
        }
        uint64_t revision = replica_position_of(s.key).revision;
        uint64_t age_ms = event.now.updated_ms > time_ms ? event.now.updated_ms - time_ms
                                                         : time_ms - event.now.updated_ms;
        bool old = revision <= replica->retain && age_ms >= keep_ms;
        if (!old && p->totals.events - event.number < DRACO_EVENTS_MAX) {
            break;
        }
        p->tick.compact = revision;
        p->due = p->due || n == DRACO_TICK_ROWS || (old && age_ms >= 2 * keep_ms);
    }
    return replica_scan_end(&s, r, err);
}

/* A tick corrects a stored time that was wrong. Beside earlier builds it cannot, but moves that time
 * on at half speed. So pauses and deadlines still end, and the true time catches up. */
static void plan_advance(struct plan *p)
{
    struct draco_leader *l = p->leader;
    uint64_t time_ms = cluster_ms(l);
    if (now_ms(l) < l->advance_ms) {
        return;
    }
    bool ahead = time_ms + ADVANCE_MS < p->totals.time_ms;
    if (ahead || draco_time_was_wrong(p->totals.time_ms, time_ms)) {
        l->advance_ms = now_ms(l) + ADVANCE_MS;
        p->tick.time_ms = ahead ? p->totals.time_ms + ADVANCE_MS / 2 : 0;
        p->due = true;
    }
}

/* A tick ends the period of a rate, and counts the executions of an earlier cluster version. */
static int plan_usage(struct chassis_txn *txn, struct plan *p, uint64_t time_ms,
                      struct chassis_error *err)
{
    uint64_t end_ms = 0;
    if (chassis_consensus_version(p->leader->replica->consensus) < DRACO_VERSION_4) {
        return 0;
    }
    int r =
        draco_read_first_time(txn, chassis_view(&(uint8_t){DRACO_TIME_PERIOD}, 1), &end_ms, err);
    p->due = p->due || !p->totals.all_counted || (end_ms != 0 && end_ms <= time_ms);
    if (end_ms > time_ms && end_ms - time_ms < PERIOD_MS) { /* a late tick would lower the rate */
        p->rest_ms = end_ms - time_ms > SOON_MS ? end_ms - time_ms : SOON_MS;
    }
    return r;
}

static int plan(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct plan *p = data;
    struct draco_leader *l = p->leader;
    uint64_t leases = chassis_txn_count(txn, draco_leases.number);
    int r = draco_read_totals(txn, &p->totals, err);
    p->wants_barrier =
        !p->current && now_ms(l) >= l->sweep_ms && leases + l->heartbeats.attempts.n != 0;
    if (r != 0 || p->wants_barrier) {
        return r;
    }
    if (p->current) {
        r = draco_heartbeats_sweep(&l->heartbeats, txn, l->barrier_ms, now_ms(l), &p->arena,
                                   &p->tick.silent, err);
        l->sweep_ms = p->tick.silent.n == DRACO_TICK_ROWS
                          ? 0
                          : now_ms(l) + PERIOD_MS / 2 + leases / LEASES_PER_MS;
    }
    uint64_t time_ms = draco_leader_time_ms(l, &p->totals);
    struct replica_key timer;
    r = r == 0 ? draco_read_due_timer(txn, time_ms, draco_leader_in_doubt(l), &timer, err) : r;
    p->due = p->tick.silent.n != 0 || r == 0;
    r = r == CHASSIS_NOT_FOUND ? 0 : r;
    r = r == 0 ? plan_usage(txn, p, time_ms, err) : r;
    plan_advance(p);
    return r == 0 ? plan_compaction(txn, p, time_ms, err) : r;
}

/* More may be due, so the next look follows soon. Only `lead` has a result. */
static void proposed(struct chassis_proposal *p)
{
    struct draco_leader *l = chassis_container_of(p, struct draco_leader, proposal);
    struct replica_counter epoch;
    if (l->leading && p->status == 0 &&
        record_decode(&replica_counter_layout, chassis_buf_view(&p->result), NULL, &epoch, NULL) ==
            0) {
        draco_heartbeats_reset(&l->heartbeats, epoch.value);
        (void)now_ms(l); /* else a slow disk would begin one epoch after another */
        l->stalled = false;
    }
    chassis_buf_fini(&p->result);
    rest(l, p->status == 0 ? 5 : PERIOD_MS);
}

/* A deposed leader's command would expire leases by old heartbeats, or end its successor's epoch. */
static void propose(struct draco_leader *l, const struct record_layout *layout, const void *command)
{
    replica_propose_as_leader(l->replica->consensus, &l->proposal, layout, command,
                              l->replica->loop, proposed);
}

static void begin_epoch(struct draco_leader *l)
{
    struct chassis_consensus_status status;
    chassis_consensus_status(l->replica->consensus, &status);
    draco_heartbeats_reset(&l->heartbeats, 0);
    propose(l, &draco_lead_layout,
            &(struct draco_lead){{status.cluster_id, sizeof status.cluster_id}});
}

static void passed(struct chassis_read *barrier);

static void look(struct draco_leader *l, bool current)
{
    struct plan p = {
        .leader = l, .current = current, .tick.epoch = l->heartbeats.epoch, .rest_ms = PERIOD_MS};
    chassis_arena_init(&p.arena, NULL, 0, 0);
    l->busy = true;
    bool read = replica_store_read(l->replica->consensus, plan, &p, NULL) == 0;
    if (p.tick.epoch == 0 || p.totals.epoch > p.tick.epoch || l->stalled) {
        begin_epoch(l);
    } else if (read && p.wants_barrier) {
        l->barrier_ms = now_ms(l);
        l->barrier = (struct chassis_read){.executor = l->replica->loop, .done = passed};
        chassis_consensus_read(l->replica->consensus, &l->barrier);
    } else if (read && p.due) {
        propose(l, &draco_tick_layout, &p.tick);
    } else {
        rest(l, p.rest_ms);
    }
    chassis_arena_fini(&p.arena);
}

static void passed(struct chassis_read *barrier)
{
    struct draco_leader *l = chassis_container_of(barrier, struct draco_leader, barrier);
    if (l->leading && barrier->status == 0) {
        look(l, true);
    } else {
        rest(l, PERIOD_MS);
    }
}

static void on_timer(struct chassis_timer *timer)
{
    look(chassis_container_of(timer, struct draco_leader, timer), false);
}

void draco_leader_init(struct draco_leader *l, struct replica *replica)
{
    *l = (struct draco_leader){.replica = replica, .timer.run = on_timer};
    draco_heartbeats_init(&l->heartbeats);
}

void draco_leader_set(struct draco_leader *l, bool leading)
{
    if (l->leading) {
        chassis_cancel(l->replica->loop, &l->timer);
    }
    l->leading = leading;
    draco_heartbeats_reset(&l->heartbeats, 0);
    if (!l->busy) {
        rest(l, 0);
    }
}

/* --- questions --- */

struct listing {
    struct draco_leader *leader;
    struct chassis_arena *arena;
    struct draco_roster roster;
};

static int list(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct listing *l = data;
    draco_heartbeats_expire(&l->leader->heartbeats, now_ms(l->leader));
    return draco_heartbeats_roster(&l->leader->heartbeats, txn, now_ms(l->leader), l->arena,
                                   &l->roster, err);
}

int draco_leader_answer(struct draco_leader *l, struct chassis_view question,
                        struct chassis_buf *ret_answer)
{
    struct chassis_consensus *consensus = l->replica->consensus;
    struct chassis_arena arena;
    struct draco_beat beat;
    int r;
    if (l->heartbeats.epoch == 0) {
        return CHASSIS_NOT_LEADER;
    }
    chassis_arena_init(&arena, NULL, 0, 0);
    if (record_id(question) == draco_roster_layout.id) {
        struct listing listing = {.leader = l, .arena = &arena};
        r = replica_store_read(consensus, list, &listing, NULL);
        r = r == 0
                ? replica_encode(consensus, &draco_roster_layout, &listing.roster, ret_answer, NULL)
                : r;
    } else if ((r = record_decode(&draco_beat_layout, question, &arena, &beat, NULL)) == 0) {
        struct draco_heard heard = draco_heartbeats_hear(&l->heartbeats, &beat, now_ms(l), &arena);
        r = replica_encode(consensus, &draco_heard_layout, &heard, ret_answer, NULL);
    }
    chassis_arena_fini(&arena);
    return r;
}

void draco_leader_ask(struct replica *replica, struct chassis_ask *ask,
                      const struct record_layout *layout, const void *question,
                      void (*done)(struct chassis_ask *ask))
{
    *ask = (struct chassis_ask){.executor = replica->loop, .done = done};
    record_encode(layout, chassis_consensus_version(replica->consensus), question, &ask->question);
    chassis_consensus_ask_leader(replica->consensus, ask);
}
