/* The engine's clock, its timers, and the command `tick`. */
#include <sys/param.h>

#include "drasi/machine/watermarks.h"
#include "os/timekeeper.h"

enum { COMMAND_TIMERS = 10000, SET_TIMERS = 1000 };

/* INT64_MAX if there is no timer that is not parked. */
static int64_t first_moment_ms(struct drs_machine *m)
{
    struct replica_key key;
    if (!replica_change_seek(m->change, &drs_table_due, chassis_view(NULL, 0), &key)) {
        return INT64_MAX;
    }
    struct drs_timer first = drs_timer_of(replica_key_view(&key));
    return first.parked ? INT64_MAX : first.due_ms;
}

/* Takes the first timers with this prefix out of the table. Returns their number. */
static size_t take_timers(struct drs_machine *m, struct chassis_view prefix,
                          struct drs_timer *timers, size_t most)
{
    struct drs_range range = drs_range(m->change, &drs_table_due, prefix, prefix);
    size_t n = 0;
    for (; n < most && drs_scan_within(&range.scan, prefix); replica_scan_next(&range.scan)) {
        timers[n++] = drs_timer_of(chassis_arena_copy(&m->graph.arena, range.scan.key));
    }
    drs_range_end(&range);
    for (size_t i = 0; i < n; i++) {
        replica_change_del(m->change, &drs_table_due, timers[i].key);
    }
    return n;
}

/* Timers and parts are both in order of numbers, so the search goes on at `*from`. */
static struct drs_part *build_of(const struct drs_timer *timer, struct drs_part **from)
{
    while (*from != NULL && (*from)->number < timer->build) {
        *from = (*from)->next;
    }
    struct drs_part *p = *from;
    return p != NULL && p->number == timer->build && p->stored.type == DRS_PART_BUILD ? p : NULL;
}

/* A parked timer can run without a new watermark when the longest wait or a grace period is over. */
static void note_parked(struct drs_machine *m, struct drs_part *build, int64_t due_ms)
{
    int64_t ms = MIN(due_ms + build->wait_max_ms, drs_build_watermarks(m, build)->grace_end_ms);
    m->meta.unpark_ms = m->meta.unpark_ms != 0 ? MIN(m->meta.unpark_ms, ms) : ms;
}

/* One change set of the timers of a moment: the parked ones of a build, or for NULL the others. */
static void run_moment(struct drs_machine *m, int64_t moment_ms, const struct drs_part *parked)
{
    struct replica_key key;
    struct drs_part *from = m->parts;
    size_t most = MIN(COMMAND_TIMERS - m->timers, SET_TIMERS), n_parked = 0;
    key.len = 0;
    if (parked != NULL) {
        drs_key_parked(&key, parked->number);
    }
    m->meta.clock_ms = drs_later(m->meta.clock_ms, moment_ms);
    drs_set_begin(m);
    m->set = (struct drs_set_time){DRS_SET_OF_TIMERS, .time_ms = moment_ms};
    m->time_ms = drs_has_watermarks(m) ? moment_ms : m->time_ms;
    struct drs_timer *timers = DRS_NEW(&m->graph.arena, struct drs_timer, most);
    size_t n = take_timers(m, drs_key_number(&key, (uint64_t)moment_ms), timers, most);
    for (const struct drs_timer *timer = timers; timer < timers + n; timer++) {
        struct drs_resource query;
        struct drs_part *build = build_of(timer, &from);
        m->agenda_stale |= timer->build == 0; /* the wait of a bootstrap may be over */
        if (timer->build == 0 && drs_stored_resource(m, DRS_KIND_QUERY, timer->rest, &query)) {
            drs_remove_resource(m, &query);
        } else if (build != NULL && drs_build_watermarks(m, build)->timers_ms < moment_ms) {
            drs_park_timer(m->change, *timer);
            note_parked(m, build, moment_ms);
            drs_watermarks_request(m, build);
            n_parked++;
        } else if (build != NULL) {
            drs_wakes_add(&build->wakes, timer->rest, &m->graph.arena);
            drs_select_build(m, build);
        }
    }
    drs_set_end(m);
    m->timers += n;
    if (m->hooks.timers_ran != NULL) {
        m->hooks.timers_ran(m->hooks.data, (m->wall_ms - moment_ms) * (int64_t)CHASSIS_NS_PER_MS,
                            n - n_parked);
    }
}

/* Adds the build to the list if its first parked timer can run. The list is in order of timers. */
static void queue_parked(struct drs_machine *m, struct drs_part *build, struct drs_part **list)
{
    struct replica_key prefix, key;
    if (build->stored.type != DRS_PART_BUILD ||
        !drs_first_key(m->change, &drs_table_due, drs_key_parked(&prefix, build->number), &key)) {
        return;
    }
    build->parked_ms = drs_timer_of(replica_key_view(&key)).due_ms;
    if (build->parked_ms > drs_build_watermarks(m, build)->timers_ms) {
        note_parked(m, build, build->parked_ms);
        return;
    }
    while (*list != NULL &&
           ((*list)->parked_ms < build->parked_ms ||
            ((*list)->parked_ms == build->parked_ms && (*list)->number < build->number))) {
        list = &(*list)->next_parked;
    }
    build->next_parked = *list;
    *list = build;
}

static struct drs_part *list_parked(struct drs_machine *m)
{
    struct drs_part *list = NULL, *from = m->parts;
    struct replica_key next, key;
    bool any = m->meta.unpark_ms != 0;
    m->meta.unpark_ms = 0;
    for (struct drs_timer timer = {0};
         any && replica_change_seek(m->change, &drs_table_due,
                                    drs_key_parked(&next, timer.build + 1), &key);) {
        timer = drs_timer_of(replica_key_view(&key));
        struct drs_part *build = build_of(&timer, &from);
        if (build != NULL) {
            queue_parked(m, build, &list);
        }
    }
    return list;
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

/* Rows and timers that depend on the clock are wrong if it was ahead, or dated changes ahead. */
static void correct_clock(struct drs_machine *m)
{
    const struct replica_change *change = m->change;
    int64_t time_ms = change->time_ns / (int64_t)CHASSIS_NS_PER_MS;
    int64_t reached_ms = MAX(m->meta.clock_ms, m->meta.dated_ms);
    if (!change->time_returns || !drs_clock_is_ahead(reached_ms, time_ms, change->time_in_doubt)) {
        return;
    }
    m->meta.clock_ms = m->wall_ms = m->present_ms = m->time_ms = time_ms;
    m->meta.dated_ms = 0;
    drs_watermarks_correct(m);
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        drs_build_correct_time(m, p);
    }
}

void drs_clock_advance(struct drs_machine *m)
{
    int64_t moment_ms = first_moment_ms(m);
    if (drs_has_watermarks(m)) {
        drs_watermarks_prepare(m, moment_ms);
    }
    struct drs_part *parked = list_parked(m);
    for (; parked != NULL || moment_ms <= m->wall_ms; moment_ms = first_moment_ms(m)) {
        if (m->timers == COMMAND_TIMERS || m->steps > DRS_COMMAND_STEPS) {
            m->meta.unpark_ms = parked != NULL ? parked->parked_ms : m->meta.unpark_ms;
            return; /* the clock stands at the last timer that ran */
        }
        if (parked == NULL || moment_ms < parked->parked_ms) {
            run_moment(m, moment_ms, NULL);
            continue;
        }
        struct drs_part *build = parked;
        parked = build->next_parked;
        run_moment(m, build->parked_ms, build);
        queue_parked(m, build, &parked);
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
    if (command->resumed) {
        drs_watermarks_resume(m);
    }
    drs_clock_advance(m);
    return 0;
}
