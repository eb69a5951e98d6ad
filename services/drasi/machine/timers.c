/* The engine's clock, its timers, and the command `tick`. */
#include "drasi/machine/read.h"
#include "drasi/machine/state.h"
#include "os/timekeeper.h"

enum { COMMAND_TIMERS = 10000, SET_TIMERS = 1000 };

struct timer {
    struct chassis_view key;
    int64_t due_ms;
    uint64_t build; /* 0: `rest` names a temporary query, which expires */
    struct chassis_view rest;
};

static struct timer timer_of(struct chassis_view key)
{
    struct chassis_reader in = chassis_reader(key);
    struct timer timer = {.key = key, .due_ms = (int64_t)drs_key_read_number(&in)};
    timer.build = drs_key_read_number(&in);
    timer.rest = chassis_view(in.next, chassis_reader_left(&in));
    return timer;
}

/* INT64_MAX if there is no timer. */
static int64_t first_moment_ms(struct drs_machine *m)
{
    struct replica_key key;
    return replica_change_seek(m->change, &drs_table_due, chassis_view(NULL, 0), &key)
               ? timer_of(replica_key_view(&key)).due_ms
               : INT64_MAX;
}

/* Takes the first timers of the moment out of the table. Returns their number. */
static size_t take_timers(struct drs_machine *m, int64_t moment_ms, struct timer *timers,
                          size_t most)
{
    struct replica_key start;
    struct chassis_view prefix = drs_key_begin(&start, (uint64_t)moment_ms);
    struct drs_range range = drs_range(m->change, &drs_table_due, prefix, prefix);
    size_t n = 0;
    for (; n < most && drs_scan_within(&range.scan, prefix); replica_scan_next(&range.scan)) {
        timers[n++] = timer_of(chassis_arena_copy(&m->graph.arena, range.scan.key));
    }
    drs_range_end(&range);
    for (size_t i = 0; i < n; i++) {
        replica_change_del(m->change, &drs_table_due, timers[i].key);
    }
    return n;
}

/* One change set of timers. Returns their number. */
static size_t run_moment(struct drs_machine *m, int64_t moment_ms, size_t most)
{
    struct drs_part *build = m->parts; /* timers and parts are both in order of numbers */
    m->meta.clock_ms = drs_later(m->meta.clock_ms, moment_ms);
    drs_set_begin(m);
    struct timer *timers = DRS_NEW(&m->graph.arena, struct timer, most);
    size_t n = take_timers(m, moment_ms, timers, most);
    for (const struct timer *timer = timers; timer < timers + n; timer++) {
        struct drs_resource query;
        while (build != NULL && build->number < timer->build) {
            build = build->next;
        }
        if (timer->build == 0 && drs_stored_resource(m, DRS_KIND_QUERY, timer->rest, &query)) {
            drs_remove_resource(m, &query);
        } else if (build != NULL && build->number == timer->build &&
                   build->stored.type == DRS_PART_BUILD) {
            drs_wakes_add(&build->wakes, timer->rest, &m->graph.arena);
            drs_select_build(m, build);
        }
    }
    drs_set_end(m);
    if (m->hooks.timers_ran != NULL) {
        m->hooks.timers_ran(m->hooks.data, (m->wall_ms - moment_ms) * (int64_t)CHASSIS_NS_PER_MS,
                            n);
    }
    return n;
}

/* A timer cannot be taken back, so the clock waits before a jump that is in doubt. */
int64_t drs_clock_at(int64_t clock_ms, int64_t time_ms, bool in_doubt)
{
    bool jumps = time_ms - clock_ms > CHASSIS_TIME_JUMP_NS / (int64_t)CHASSIS_NS_PER_MS;
    return in_doubt && jumps && clock_ms != 0 ? clock_ms : drs_later(clock_ms, time_ms);
}

bool drs_clock_is_ahead(int64_t clock_ms, int64_t time_ms, bool in_doubt)
{
    return !in_doubt && clock_ms - time_ms > CHASSIS_TIME_AGREE_NS / (int64_t)CHASSIS_NS_PER_MS;
}

/* Rows and timers that depend on the clock are wrong if it was ahead. */
static void correct_clock(struct drs_machine *m)
{
    const struct replica_change *change = m->change;
    int64_t time_ms = change->time_ns / (int64_t)CHASSIS_NS_PER_MS;
    if (!change->time_returns ||
        !drs_clock_is_ahead(m->meta.clock_ms, time_ms, change->time_in_doubt)) {
        return;
    }
    m->meta.clock_ms = m->wall_ms = m->time_ms = time_ms;
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        drs_build_correct_time(m, p);
    }
}

void drs_clock_advance(struct drs_machine *m)
{
    size_t left = COMMAND_TIMERS;
    for (int64_t moment_ms; (moment_ms = first_moment_ms(m)) <= m->wall_ms;) {
        if (left == 0 || m->steps > DRS_COMMAND_STEPS) {
            return; /* the clock stands at the last timer that ran */
        }
        left -= run_moment(m, moment_ms, left < SET_TIMERS ? left : SET_TIMERS);
    }
    m->meta.clock_ms = m->wall_ms;
}

int drs_do_tick(struct drs_machine *m, const struct drs_tick *command)
{
    struct drs_meta *meta = &m->meta;
    meta->store_size = command->store_size;
    if (command->events > meta->compared_events) {
        bool same =
            command->events == meta->sample_events && command->checksum == meta->sample_checksum;
        if (!same && m->hooks.diverged != NULL) {
            m->hooks.diverged(m->hooks.data, command->events);
        }
        meta->compared_events = command->events;
        meta->sample_events = meta->sample_checksum = 0;
    }
    correct_clock(m);
    drs_clock_advance(m);
    return 0;
}
