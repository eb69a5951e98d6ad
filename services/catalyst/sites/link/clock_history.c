/* The error that a site's clock had when an event was stored. The event's times are corrected by it.
 *
 * A stream that goes up is divided into periods. In each, the wall clock has a constant lead over the
 * time since boot, so a reboot or a step of the clock begins a new one. The centre's time gives the
 * error of all periods of the present boot, also of past ones. The row of the periods precedes their
 * events in the journal.
 */
#include "base/hash.h"
#include "base/view.h"
#include "catalyst/broker/catalog.h"
#include "catalyst/broker/codec.h"
#include "catalyst/sites/link/internal.h"

enum {
    PERIODS_MAX = 128,
    STEP_MIN_MS = 5000,
    LAG_MIN_MS = CAT_LAG_MIN_S * 1000,
    NEAR_MS = LAG_MIN_MS / 2,
    KEY_SIZE = CAT_NAME_MAX + 8,
};

#define CAT_PERIOD(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(first, U64, 1, 0) /* sequence; the next period may have the same */                      \
    FIELD(boot, U64, 1, 0)                                                                         \
    FIELD(lead_ms, I64, 1, 0)                                                                      \
    FIELD(was_set, BOOL, 1, 0)    /* the clock showed 2020 or later */                             \
    FIELD(had_centre, BOOL, 1, 0) /* devices got the centre's time */                              \
    FIELD(has_lag, BOOL, 1, 0)                                                                     \
    FIELD(lag_ms, I64, 1, 0) /* behind the right time */
RECORD_DEFINE(cat_period, 0, "a period of a site's clock", CAT_PERIOD);

/* Of the kind of the routes. The key is "clock/" and the stream's name. */
#define CAT_PERIODS_ROW(FIELD, RECORD, LIST, LOCAL)                                                \
    FIELD(number, U32, 1, 0)                                                                       \
    LIST(periods, cat_period, 1, PERIODS_MAX)
RECORD_DEFINE(cat_periods_row, 0, "the history of a site's clock", CAT_PERIODS_ROW);

struct cat_clock_history {
    uint32_t number; /* of the stream */
    uint64_t next;   /* behind the appends in flight; 0 = there was none */
    bool unsaved;
    size_t n;
    struct cat_period periods[PERIODS_MAX];
};

static int64_t ms_of(int64_t ns)
{
    return ns / (int64_t)CHASSIS_NS_PER_MS;
}

/* ---- the row ---- */

static struct chassis_view key_of(const struct cat_copied *stream, char key[KEY_SIZE])
{
    snprintf(key, KEY_SIZE, "clock/%s", stream->named.name);
    return chassis_view_str(key);
}

/* Without a usable row, the error of the stream's earlier events is not known. */
static struct cat_clock_history *load(const struct cat_copied *stream)
{
    struct cat_clock_history *h = chassis_base_zalloc(sizeof *h);
    _Alignas(16) struct cat_period room[PERIODS_MAX];
    struct cat_periods_row row;
    struct chassis_view bytes;
    char key[KEY_SIZE];
    if (cat_catalog_get(cat_broker_catalog(stream->all->o.broker), CAT_ROW_SITE_ROUTES,
                        key_of(stream, key), &bytes) != 0 ||
        cat_row_decode(&cat_periods_row_layout, bytes, room, sizeof room, &row, NULL) != 0) {
        return h;
    }
    h->number = row.number;
    for (const struct cat_period *p = row.periods.items; h->n < row.periods.n; p++) {
        h->periods[h->n++] = *p;
    }
    return h;
}

static void save(struct cat_copied *stream)
{
    struct cat_clock_history *h = stream->clocks;
    struct chassis_buf bytes = {0};
    char key[KEY_SIZE];
    cat_row_encode(&cat_periods_row_layout,
                   &(struct cat_periods_row){h->number, {h->periods, h->n}}, &bytes);
    const struct cat_change change = {CAT_ROW_SITE_ROUTES, key_of(stream, key),
                                      chassis_buf_view(&bytes)};
    h->unsaved = cat_broker_put(stream->all->o.broker, &change, NULL) != 0;
    chassis_buf_fini(&bytes);
}

/* ---- recording ---- */

static struct cat_period present_period(const struct cat_links *all, uint64_t first)
{
    const struct cat_clock *clock = cat_broker_clock(all->o.broker);
    const char *boot_id = all->o.boot_id;
    int64_t wall_ns = clock->wall_ns(clock->wall_data);
    return (struct cat_period){.first = first,
                               .boot = boot_id != NULL ? chassis_fnv1a(boot_id, strlen(boot_id))
                                                       : all->instance,
                               .lead_ms = ms_of(wall_ns - cat_links_since_boot_ns(all)),
                               .was_set = chassis_time_is_set(wall_ns),
                               .had_centre = clock->has_centre};
}

static bool has_stepped(const struct cat_clock_history *h, const struct cat_period *now)
{
    return h->n != 0 && h->periods[h->n - 1].boot == now->boot &&
           llabs(now->lead_ms - h->periods[h->n - 1].lead_ms) >= STEP_MIN_MS;
}

static void add_period(struct cat_clock_history *h, struct cat_period period, uint64_t first_kept)
{
    size_t old = h->n == PERIODS_MAX ? 1 : 0;
    while (old + 1 < h->n && h->periods[old + 1].first <= first_kept) {
        old++;
    }
    h->n -= old;
    memmove(h->periods, h->periods + old, h->n * sizeof period);
    h->periods[h->n++] = period;
    h->unsaved = true;
}

static void set_lags(struct cat_clock_history *h, uint64_t boot, int64_t right_lead_ms)
{
    for (struct cat_period *p = h->periods; p < h->periods + h->n; p++) {
        int64_t lag_ms = right_lead_ms - p->lead_ms;
        if (p->boot == boot && (!p->has_lag || llabs(lag_ms - p->lag_ms) >= STEP_MIN_MS)) {
            p->has_lag = h->unsaved = true;
            p->lag_ms = lag_ms;
        }
    }
}

static void update(struct cat_copied *stream)
{
    const struct cat_links *all = stream->all;
    struct cat_clock_history *h = stream->clocks;
    struct cat_stream_info info;
    if (all->deposed ||
        cat_stream_get(all->o.broker, chassis_view_str(stream->named.name), &info, NULL) != 0) {
        return;
    }
    h->next = h->number == info.number ? h->next : 0;
    const struct cat_period now = present_period(all, MAX(h->next, info.log.last + 1));
    while (h->n != 0 && (h->number != info.number || h->periods[h->n - 1].first > now.first)) {
        h->n--; /* the stream is a new one, or has lost its tail */
        h->unsaved = true;
    }
    h->number = info.number;

    const struct cat_period *last = h->n != 0 ? &h->periods[h->n - 1] : NULL;
    bool stepped = has_stepped(h, &now);
    if (last == NULL || last->boot != now.boot || stepped || last->had_centre != now.had_centre) {
        add_period(h, now, info.log.first);
    }
    if (now.had_centre) {
        set_lags(h, now.boot, ms_of(all->centre_lead_ns));
    } else if (stepped && now.was_set) { /* by a time service, unless the centre says otherwise */
        set_lags(h, now.boot, now.lead_ms);
    }
    if (h->unsaved) {
        save(stream);
    }
}

void cat_clock_history_before_append(void *links, struct chassis_view name, uint64_t first,
                                     uint32_t n)
{
    struct cat_copied *stream = cat_named_find(&((struct cat_links *)links)->streams, name);
    struct cat_clock_history *h = stream != NULL ? stream->clocks : NULL;
    if (h == NULL) {
        return;
    }
    const struct cat_period now = present_period(links, first);
    if (h->next != first || h->unsaved || has_stepped(h, &now)) {
        h->next = first;
        update(stream);
    }
    h->next = first + n;
}

void cat_clock_history_update(struct cat_links *all)
{
    const struct cat_peer *centre = cat_peer_of(all, chassis_view_str(CAT_LINK_CENTRE));
    for (struct cat_flow *f = centre->flows; f != NULL; f = f->next) {
        if (!f->sends) {
            continue;
        }
        if (f->stream->clocks == NULL) {
            f->stream->clocks = load(f->stream);
        }
        update(f->stream);
    }
}

/* ---- correcting ---- */

static int64_t lag_of_deadlines_s(const struct cat_period *p, const struct cat_event *event)
{
    bool has_deadline = event->has_expirytime || event->has_notbefore;
    return has_deadline && p->was_set && llabs(p->lag_ms) >= LAG_MIN_MS ? p->lag_ms / 1000 : 0;
}

/* A clock without a battery goes on from its last time. So with the next lag that is known, a deadline
 * keeps the time that it had left on the board. */
static struct cat_correction without_lag(const struct cat_clock_history *h, size_t next,
                                         const struct cat_event *event)
{
    while (next < h->n && !h->periods[next].has_lag) {
        next++;
    }
    return (struct cat_correction){
        .timeless = cat_stamp_has_unset_time(event),
        .lag_s = next < h->n ? lag_of_deadlines_s(&h->periods[next], event) : 0};
}

/* A publisher on another machine has a clock of its own, which the event's `time` gives away. */
static struct cat_correction for_set_clock(const struct cat_period *p, int64_t stored_ns,
                                           const struct cat_event *event)
{
    struct cat_correction c = {.lag_s = lag_of_deadlines_s(p, event)};
    if (!event->has_time || llabs(p->lag_ms) < LAG_MIN_MS) {
        return c;
    }
    int64_t ahead_ms = ms_of(cat_timestamp_ns(event->time)) - ms_of(stored_ns);
    if (llabs(ahead_ms - p->lag_ms) < NEAR_MS) {
        return (struct cat_correction){0}; /* that clock is right */
    }
    bool by_this_clock = p->lag_ms > 0 ? ahead_ms < NEAR_MS : ahead_ms > p->lag_ms / 2;
    c.time_lag_ms = by_this_clock ? p->lag_ms : 0;
    return c;
}

struct cat_correction cat_clock_history_correction(const struct cat_copied *stream,
                                                   const struct cat_log_event *stored,
                                                   const struct cat_event *event)
{
    const struct cat_clock_history *h = stream->clocks;
    size_t next = h->n;
    while (next != 0 && h->periods[next - 1].first > stored->sequence) {
        next--;
    }
    if (next == 0 || !h->periods[next - 1].has_lag) {
        return without_lag(h, next, event);
    }
    const struct cat_period *p = &h->periods[next - 1];
    if (p->had_centre && (chassis_view_starts_with(event->source, chassis_view_str("/devices/")) ||
                          chassis_view_eq(event->source, chassis_view_str("/mqtt")))) {
        return (struct cat_correction){0};
    }
    if (p->was_set) {
        return for_set_clock(p, stored->time_ns, event);
    }
    return (struct cat_correction){.shift_ms =
                                       cat_stamp_has_unset_time(event) ? (uint64_t)p->lag_ms : 0};
}
