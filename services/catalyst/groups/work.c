/* A group's work in a loop iteration: timeouts, dead-lettering, redelivery and new events. */
#include <stdlib.h>
#include <sys/param.h>

#include "catalyst/groups/internal.h"

static bool sooner(const void *a, const void *b)
{
    return ((const struct cat_group *)a)->due_ns < ((const struct cat_group *)b)->due_ns;
}
const struct chassis_heap_kind cat_groups_by_due = {sooner, offsetof(struct cat_group, at_due)};

void cat_group_touch(struct cat_group *g)
{
    struct cat_groups *all = g->all;
    if (g->touched || g->state == CAT_GROUP_GONE) {
        return;
    }
    g->touched = true;
    chassis_list_append(&all->touched, &g->touched_link);
    chassis_defer(all->options.loop, &all->iteration);
}

/* Redeliveries use the credit first. New events get only the remainder, and do not overtake
 * suspects. If members have filters, the credit that is left may be another's, so new events wait
 * for all redeliveries. */
static bool may_deliver(const struct cat_group *g)
{
    uint64_t again = (uint64_t)g->consumer.n_fetching + g->consumer.ready.n;
    return g->credit > again && (g->n_selective == 0 || again == 0) &&
           g->consumer.n_suspects == 0 && cat_state_may_deliver(&g->consumer) &&
           !cat_group_awaits_members(g);
}

static bool is_leased(const struct cat_group *g, uint32_t key)
{
    return g->leases != NULL && key != 0 && g->consumer.rules.ordered &&
           cat_leases_cover(g->leases, key);
}

/* True if another event fits both the group's limit and that of all groups. */
static bool may_take(const struct cat_group *g)
{
    const struct cat_groups *all = g->all;
    return cat_state_may_take(&g->consumer) &&
           (g->consumer.n_entries < CAT_ENTRIES_EACH || all->entries < all->options.entries_max);
}

/* The same for an event that must wait, perhaps for days. So a group with many of these leaves half
 * of the shared limit to other groups. */
static bool may_hold(const struct cat_group *g)
{
    const struct cat_groups *all = g->all;
    bool many = g->consumer.n_held >= CAT_STATE_BEHIND_MIN;
    uint32_t most = many ? all->options.entries_max / 2 : all->options.entries_max;
    return cat_state_may_hold(&g->consumer) &&
           (g->consumer.n_entries < CAT_ENTRIES_EACH || all->entries < most);
}

static void count_entries(struct cat_group *g)
{
    g->all->entries = g->all->entries - g->counted + g->consumer.n_entries;
    g->counted = g->consumer.n_entries;
}

/* ---- the reader ---- */

uint32_t cat_group_event_key(const struct cat_group *g, const struct cat_event *event)
{
    if (!g->config.ordered_by_key) {
        return 0;
    }
    struct chassis_view key = event->partitionkey.len != 0 ? event->partitionkey : event->subject;
    return key.len != 0 ? cat_state_key(key) : 0;
}

/* The time until an event is due, or until its hold is judged again; 0 = it need not wait. */
static uint64_t wait_of(const struct cat_group *g, const struct cat_log_event *stored,
                        const struct cat_event *event, bool was_due)
{
    struct cat_clock *clock = cat_broker_clock(g->all->options.broker);
    int64_t hold_ns = cat_clock_hold_ns(clock, event, was_due);
    if (hold_ns != 0) {
        cat_broker_report_hold(g->all->options.broker);
        return (uint64_t)hold_ns;
    }
    int64_t due_ns = was_due ? 0 : cat_clock_due(clock, stored, event);
    int64_t now_ns = cat_clock_now(clock);
    return due_ns > now_ns ? (uint64_t)(due_ns - now_ns) : 0;
}

/* Notes which clock an entry waits for. */
static void note_clock(const struct cat_group *g, struct cat_entry *e,
                       const struct cat_event *event)
{
    const struct cat_clock *clock = cat_broker_clock(g->all->options.broker);
    bool absolute = event->has_notbefore || cat_clock_hold_ns(clock, event, false) != 0;
    e->by_wall_clock = cat_clock_is_by_wall(clock, event);
    e->by_centre = absolute && cat_clock_is_by_centre(clock, event);
}

/* True for a dead letter that was published again for another group. */
static bool for_another(const struct cat_group *g, const struct cat_event *event)
{
    struct cat_value target;
    return cat_event_attribute(event, chassis_view_str("deadreplay"), &target) &&
           target.type == CAT_STRING && !chassis_view_eq(target.text, g->config.name);
}

static int reader_event(void *data, struct chassis_view stream, const struct cat_log_event *stored,
                        const struct cat_event *event)
{
    struct cat_group *g = data;
    struct cat_event parsed;
    const uint16_t looks = CAT_MARK_DELAYED | CAT_MARK_COPY | CAT_MARK_UNKNOWN;
    if (event == NULL && (stored->marks & looks) != 0 &&
        cat_event_parse(stored->bytes, &parsed, NULL) == 0) {
        event = &parsed;
    }
    if (stored->sequence < g->consumer.next ||
        (event != NULL && event->attribute_count != 0 && for_another(g, event))) {
        return 0;
    }
    struct cat_member *member;
    enum cat_choice choice = cat_group_choose(g, stored, event, &member);
    if (choice == CAT_UNWANTED) {
        return 0;
    }
    uint64_t now = cat_groups_now(g->all);
    uint32_t key = event != NULL ? cat_group_event_key(g, event) : 0;
    uint64_t wait_ns = event != NULL ? wait_of(g, stored, event, false) : 0;
    uint64_t due = wait_ns != 0 ? now + wait_ns : 0;
    bool leased = is_leased(g, key);
    bool waits =
        due > now || leased || cat_state_key_busy(&g->consumer, key) || choice == CAT_UNCLAIMED;
    if (waits ? !may_hold(g) : !may_take(g) || !may_deliver(g) || choice == CAT_NO_CREDIT) {
        g->reader_waits = true;
        g->reader_holds = waits;
        return 1;
    }
    struct cat_entry *e = cat_state_take(&g->consumer, stored->sequence, key, due, now);
    if (wait_ns != 0) {
        note_clock(g, e, event);
    }
    count_entries(g);
    if (e->state == CAT_ENTRY_READY && leased) {
        cat_state_lease(&g->consumer, e);
    } else if (e->state == CAT_ENTRY_READY && choice == CAT_UNCLAIMED) {
        cat_group_set_aside(g, e);
    } else if (e->state == CAT_ENTRY_READY) {
        cat_group_deliver(member, e, stored);
    }
    cat_group_dirty(g);
    cat_group_touch(g);
    return 0;
}

static void reader_pause(void *data, uint64_t next)
{
    struct cat_group *g = data;
    if (next > g->consumer.next) {
        cat_state_pass(&g->consumer, next);
        g->passed = true;
    }
    cat_group_flush(g);
}

static void reader_gap(void *data, struct chassis_view stream, uint64_t from, uint64_t to)
{
    struct cat_group *g = data;
    if (to > g->consumer.next) {
        uint64_t lost = to - (from > g->consumer.next ? from : g->consumer.next);
        chassis_log_warn(g->all->options.log, "the stream removed events before the group got them",
                         chassis_f_view("stream", g->config.stream),
                         chassis_f_view("group", g->config.name), chassis_f_u64("from", to - lost),
                         chassis_f_u64("first kept", to));
        cat_group_measure(g, CAT_MEASURE_LOST, lost);
        g->lost += lost;
        g->lost_ms = cat_groups_wall_ms(g->all);
        cat_state_pass(&g->consumer, to);
        cat_group_dirty(g);
        cat_group_notify_gap(g, to - lost, to);
    }
}

static void reader_ended(void *data, int status, const struct chassis_error *err)
{
    struct cat_group *g = data;
    cat_group_detach(g);
    cat_group_end_members(g, status, err);
}

static const struct cat_reader_ops reader_ops = {reader_event, reader_pause, reader_gap,
                                                 reader_ended};

int cat_group_attend(struct cat_group *g, struct chassis_error *err)
{
    if (g->reader != NULL || g->n_members == 0) {
        return 0;
    }
    bool compiled = g->filter != NULL || g->config.filter.len == 0;
    int rc = compiled ? 0 : g->all->options.filter(g->config.filter, &g->filter, err);
    if (rc != 0) {
        return rc;
    }
    struct cat_reader_options options = {
        .stream = g->config.stream,
        .start = {.kind = CAT_START_SEQUENCE, .sequence = g->consumer.next},
        .filter = g->filter,
        .delayed_at_once = true,
        .unparsed = g->filter == NULL && !g->config.ordered_by_key,
        .ops = &reader_ops,
        .data = g,
    };
    g->reader_waits = true;
    return cat_reader_open(g->all->options.broker, &options, &g->reader, err);
}

void cat_group_detach(struct cat_group *g)
{
    cat_reader_close(g->reader);
    g->reader = NULL;
    g->reader_waits = false;
    g->reader_holds = false;
}

/* ---- redelivery ---- */

struct cat_fetching {
    struct cat_work work;
    struct cat_fetch fetch;
    uint64_t generation;
    bool stalled; /* an event could not be delivered, so those behind it stay too */
    uint32_t n;
    uint64_t sequences[CAT_FETCH_MAX];
};

/* The entry of `sequence`, if it still waits for this fetch. */
static struct cat_entry *fetching_entry(const struct cat_fetching *f, uint64_t sequence)
{
    struct cat_group *g = f->work.group;
    if (g->state != CAT_GROUP_LIVE || g->generation != f->generation) {
        return NULL;
    }
    struct cat_entry *e = cat_state_find(&g->consumer, sequence);
    return e != NULL && e->state == CAT_ENTRY_FETCHING ? e : NULL;
}

static bool expired(const struct cat_group *g, const struct cat_log_event *stored)
{
    struct cat_event event;
    struct cat_clock *clock = cat_broker_clock(g->all->options.broker);
    return (stored->marks & (CAT_MARK_EXPIRES | CAT_MARK_UNKNOWN)) != 0 &&
           cat_event_parse(stored->bytes, &event, NULL) == 0 && event.has_expirytime &&
           cat_clock_expiry(clock, &event) <= cat_clock_settled(clock);
}

/* The times of an event from the centre are judged at each delivery, because a saved wait is only as
 * right as the site's clock. True if the entry waits again. */
static bool waits_for_centre(struct cat_group *g, struct cat_entry *e,
                             const struct cat_log_event *stored)
{
    struct cat_event event;
    if ((stored->marks & (CAT_MARK_EXPIRES | CAT_MARK_DELAYED | CAT_MARK_UNKNOWN)) == 0 ||
        cat_event_parse(stored->bytes, &event, NULL) != 0 ||
        !(event.has_expirytime || event.has_notbefore) || !cat_event_is_forwarded(&event)) {
        return false;
    }
    uint64_t wait_ns = wait_of(g, stored, &event, e->attempts != 0);
    if (wait_ns == 0) {
        return false;
    }
    cat_state_fetch_failed(&g->consumer, e, cat_groups_now(g->all), wait_ns);
    note_clock(g, e, &event);
    return true;
}

static void fetched(struct cat_fetch *fetch, const struct cat_log_event *stored)
{
    struct cat_fetching *f = chassis_container_of(fetch, struct cat_fetching, fetch);
    struct cat_group *g = f->work.group;
    struct cat_entry *e = fetching_entry(f, stored->sequence);
    if (e == NULL || waits_for_centre(g, e, stored)) {
        return;
    }
    struct cat_member *member;
    enum cat_choice choice = f->stalled || g->n_members == 0
                                 ? CAT_NO_CREDIT
                                 : cat_group_choose(g, stored, NULL, &member);
    if (expired(g, stored) || (choice == CAT_UNWANTED && e->attempts == 0)) {
        cat_state_done(&g->consumer, e, cat_groups_now(g->all));
    } else if (is_leased(g, e->key.hash)) {
        cat_state_lease(&g->consumer, e);
    } else if (choice == CAT_CHOSEN) {
        cat_group_deliver(member, e, stored);
    } else if (choice == CAT_NO_CREDIT) {
        cat_state_fetch_failed(&g->consumer, e, cat_groups_now(g->all), 0);
        g->stalled = g->stalled || !f->stalled;
        f->stalled = true;
    } else {
        cat_group_set_aside(g, e);
    }
}

/* Handles the events that the fetch did not return: not reached, unreadable or removed. */
static void not_fetched(struct cat_fetching *f, int status, uint64_t next,
                        const struct chassis_error *err)
{
    struct cat_group *g = f->work.group;
    uint64_t now = cat_groups_now(g->all);
    bool failed = status != 0 && status != CHASSIS_NOT_FOUND;
    uint32_t lost = 0;
    uint64_t lost_from = 0, lost_to = 0;
    for (uint32_t i = 0; i < f->n; i++) {
        struct cat_entry *e = fetching_entry(f, f->sequences[i]);
        if (e == NULL) {
            continue;
        }
        if (failed) {
            cat_state_fetch_failed(&g->consumer, e, now, CAT_RETRY_MS * CHASSIS_NS_PER_MS);
        } else if (status == 0 && next != 0 && f->sequences[i] >= next) {
            cat_state_fetch_failed(&g->consumer, e, now, 0);
        } else {
            cat_state_done(&g->consumer, e, now);
            lost_from = lost++ == 0 ? f->sequences[i] : lost_from;
            lost_to = f->sequences[i] + 1;
        }
    }
    if (failed && !g->fetch_fails) {
        chassis_log_warn(g->all->options.log, "cannot read events for redelivery",
                         chassis_f_view("stream", g->config.stream),
                         chassis_f_view("group", g->config.name),
                         chassis_f_str("error", chassis_error_text(err)));
    } else if (lost != 0) {
        chassis_log_warn(g->all->options.log,
                         "the stream removed events before they were delivered again",
                         chassis_f_view("stream", g->config.stream),
                         chassis_f_view("group", g->config.name), chassis_f_u64("events", lost));
        cat_group_measure(g, CAT_MEASURE_LOST, lost);
        g->lost += lost;
        g->lost_ms = cat_groups_wall_ms(g->all);
        cat_group_notify_gap(g, lost_from, lost_to);
    }
    g->fetch_fails = failed;
}

static void fetch_done(struct cat_fetch *fetch, int status, uint64_t next,
                       const struct chassis_error *err)
{
    struct cat_fetching *f = chassis_container_of(fetch, struct cat_fetching, fetch);
    struct cat_group *g = f->work.group;
    struct cat_groups *all = g->all;
    g->fetching = NULL;
    not_fetched(f, status, next, err);
    if (g->state == CAT_GROUP_LIVE) {
        cat_group_dirty(g);
        cat_group_touch(g);
    }
    cat_work_end(&f->work, all);
    free(f);
}

static void fetching_abandon(struct cat_work *work)
{
    free(chassis_container_of(work, struct cat_fetching, work));
}

/* Fetches the events of READY entries, as far as the credit allows. */
static void redeliver(struct cat_group *g)
{
    if (g->fetching != NULL || g->consumer.ready.n == 0 || g->credit == 0 || g->stalled ||
        !cat_state_may_deliver(&g->consumer) || cat_group_awaits_members(g)) {
        return;
    }
    struct cat_fetching *f = chassis_base_zalloc(sizeof *f);
    uint64_t most = g->consumer.n_suspects != 0 ? g->able.n : g->credit;
    do {
        f->sequences[f->n++] = cat_state_fetch(&g->consumer)->sequence;
    } while (f->n < CAT_FETCH_MAX && g->consumer.ready.n != 0 && g->consumer.n_fetching < most &&
             cat_state_may_deliver(&g->consumer));
    f->generation = g->generation;
    f->fetch = (struct cat_fetch){
        .stream = g->config.stream,
        .sequences = f->sequences,
        .n_sequences = f->n,
        .events_max = f->n,
        .bytes_max = CAT_FETCH_BYTES,
        .event = fetched,
        .done = fetch_done,
    };
    g->fetching = f;
    cat_work_begin(&f->work, g->all, g, fetching_abandon);
    cat_fetch(g->all->options.broker, &f->fetch);
}

/* ---- the iteration ---- */

static void arm(struct cat_groups *all)
{
    const struct cat_group *first = chassis_heap_top(&all->due);
    uint64_t due = first != NULL && !all->closing ? first->due_ns : 0;
    if (due == all->due_armed_ns) {
        return;
    }
    all->due_armed_ns = due;
    if (due == 0) {
        chassis_cancel(all->options.loop, &all->due_timer);
        return;
    }
    uint64_t now = cat_groups_now(all);
    chassis_post_after(all->options.loop, &all->due_timer, due > now ? due - now : 0);
}

/* Answers that came in time are still unread after a stall of this process. */
static void allow_for_stall(struct cat_groups *all)
{
    enum { STALL_MS = 250, GRACE_MS = 1000 };
    uint64_t now = cat_groups_now(all);
    if (all->due_armed_ns > all->grace_ns &&
        now > all->due_armed_ns + STALL_MS * CHASSIS_NS_PER_MS) {
        all->grace_ns = now + GRACE_MS * CHASSIS_NS_PER_MS;
    }
}

static void schedule(struct cat_group *g)
{
    uint64_t due = cat_state_due(&g->consumer);
    due = g->leases != NULL ? MIN(due, g->leases->due_ns) : due;
    chassis_heap_remove(&g->all->due, &cat_groups_by_due, g);
    due = MAX(due,
              MAX(g->all->grace_ns, cat_groups_now(g->all))); /* the past would look like a stall */
    g->due_ns = due != 0 ? due : 1;
    if (due != UINT64_MAX) {
        chassis_heap_put(&g->all->due, &cat_groups_by_due, g);
    }
}

static void group_iteration(struct cat_group *g)
{
    if (g->state != CAT_GROUP_LIVE || g->all->closing) {
        return;
    }
    bool may_expire = cat_groups_now(g->all) >= g->all->grace_ns;
    if (may_expire && cat_state_due(&g->consumer) <= cat_groups_now(g->all)) {
        if (cat_state_expire(&g->consumer, cat_groups_now(g->all)) != 0) {
            cat_group_reload(g);
        }
        cat_group_dirty(g);
    }
    if (may_expire && g->leases != NULL) {
        cat_leases_expire(g);
    }
    count_entries(g);
    cat_group_store_dead(g);
    redeliver(g);
    bool room = g->reader_holds ? may_hold(g) : may_deliver(g) && may_take(g);
    if (g->reader_waits && g->reader != NULL && room) {
        g->reader_waits = false;
        g->reader_holds = false;
        cat_reader_wake(g->reader);
    }
    cat_group_flush(g);
    if (g->state != CAT_GROUP_LIVE) {
        return; /* a callback removed it */
    }
    if (g->n_members == 0 && g->fetching == NULL && g->dead_lettering == NULL) {
        cat_state_shrink(&g->consumer);
    }
    schedule(g);
}

void cat_groups_iteration(struct chassis_task *task)
{
    struct cat_groups *all = chassis_container_of(task, struct cat_groups, iteration);
    struct chassis_list now;
    chassis_list_init(&now);
    allow_for_stall(all);
    all->in_iteration = true;
    while (!chassis_list_empty(&all->touched)) { /* later touches wait for the next iteration */
        struct chassis_list *link = all->touched.next;
        chassis_list_remove(link);
        chassis_list_append(&now, link);
    }
    while (!chassis_list_empty(&now)) {
        struct cat_group *g = chassis_list_entry(now.next, struct cat_group, touched_link);
        chassis_list_remove(&g->touched_link);
        g->touched = false;
        cat_group_ref(g);
        group_iteration(g);
        cat_group_unref(g);
    }
    cat_groups_free_left(all);
    arm(all);
    all->in_iteration = false;
    if (all->closing && all->under_way == 0) {
        cat_groups_closed(all);
    }
}

void cat_groups_follow_wall_clock(struct cat_groups *all)
{
    int64_t set_ns = cat_clock_set(cat_broker_clock(all->options.broker));
    int64_t by_ns = set_ns - all->set_ns;
    all->set_ns = set_ns;
    for (size_t i = 0; by_ns != 0 && !all->closing && i < all->n; i++) {
        cat_state_clock_set(&all->sorted[i]->consumer, by_ns);
        cat_group_dirty(all->sorted[i]);
        cat_group_touch(all->sorted[i]);
    }
}

void cat_groups_centre_time_changed(void *groups)
{
    struct cat_groups *all = groups;
    for (size_t i = 0; !all->closing && i < all->n; i++) {
        if (cat_state_centre_time_changed(&all->sorted[i]->consumer)) {
            cat_group_touch(all->sorted[i]);
        }
    }
}

void cat_groups_due(struct chassis_timer *timer)
{
    struct cat_groups *all = chassis_container_of(timer, struct cat_groups, due_timer);
    uint64_t now = cat_groups_now(all);
    allow_for_stall(all);
    all->due_armed_ns = 0;
    for (struct cat_group *g; (g = chassis_heap_top(&all->due)) != NULL && g->due_ns <= now;) {
        chassis_heap_remove(&all->due, &cat_groups_by_due, g);
        cat_group_touch(g);
    }
    arm(all);
}
