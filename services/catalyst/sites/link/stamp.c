#include "catalyst/sites/link/stamp.h"

#include "base/view.h"
#include "catalyst/broker/clock.h"
#include "catalyst/event/build.h"
#include "catalyst/event/fields.h"
#include "catalyst/sites/link/links.h"

#define SET_S        (CHASSIS_TIME_SET_NS / CHASSIS_TIME_S_NS)
#define SHIFT_MAX_MS (INT64_C(500) * 365 * 86400 * 1000)

enum { TIMES = 3, DIGITS_MAX = 20 };

struct wrong_times {
    unsigned n;
    struct {
        const char *name;
        bool removed;
        struct cat_timestamp at; /* corrected */
    } list[TIMES];
};

static struct cat_timestamp shifted(struct cat_timestamp at, int64_t by_ms)
{
    /* One second is borrowed, so that the remainder is not negative. */
    int64_t nanos = at.nanos + (by_ms % 1000 + 1000) * (int64_t)CHASSIS_NS_PER_MS;
    at.seconds += by_ms / 1000 - 1 + nanos / CHASSIS_TIME_S_NS;
    at.nanos = (int32_t)(nanos % CHASSIS_TIME_S_NS);
    return at;
}

/* A peer may send any number. One that is out of range corrects nothing. */
static int64_t lag_ms_of(int64_t lag, int64_t unit_ms)
{
    return lag >= -SHIFT_MAX_MS / unit_ms && lag <= SHIFT_MAX_MS / unit_ms ? lag * unit_ms : 0;
}

static void note_time(struct wrong_times *times, const char *name, struct cat_timestamp at,
                      const struct cat_correction *c, int64_t lag_ms)
{
    bool unset = at.seconds < SET_S;
    bool removed = unset && (c->timeless || c->shift_ms > (uint64_t)SHIFT_MAX_MS);
    int64_t by_ms = unset && !removed ? (int64_t)c->shift_ms : lag_ms;
    if (removed || by_ms != 0) {
        times->list[times->n].name = name;
        times->list[times->n].removed = removed;
        times->list[times->n++].at = shifted(at, by_ms);
    }
}

static struct wrong_times wrong_times_of(const struct cat_event *e, const struct cat_correction *c)
{
    struct wrong_times times = {0};
    if (e->has_time) {
        note_time(&times, "time", e->time, c, lag_ms_of(c->time_lag_ms, 1));
    }
    if (e->has_expirytime) {
        note_time(&times, "expirytime", e->expirytime, c, lag_ms_of(c->lag_s, 1000));
    }
    if (e->has_notbefore) {
        note_time(&times, "notbefore", e->notbefore, c, lag_ms_of(c->lag_s, 1000));
    }
    return times;
}

int64_t cat_stamp_expiry_ns(const struct cat_event *event, const struct cat_correction *c)
{
    struct wrong_times times = {0};
    if (!event->has_expirytime) {
        return INT64_MAX;
    }
    note_time(&times, "expirytime", event->expirytime, c, lag_ms_of(c->lag_s, 1000));
    if (times.n == 0) {
        return cat_timestamp_ns(event->expirytime);
    }
    return times.list[0].removed ? INT64_MAX : cat_timestamp_ns(times.list[0].at);
}

bool cat_stamp_has_unset_time(const struct cat_event *event)
{
    return wrong_times_of(event, &(struct cat_correction){.timeless = true}).n != 0;
}

static bool is_replaced(struct chassis_view name, const struct cat_stamp *stamp,
                        const struct wrong_times *times)
{
    for (unsigned i = 0; i < times->n; i++) {
        if (chassis_view_is(name, times->list[i].name)) {
            return true;
        }
    }
    return chassis_view_is(name, CAT_SITEFROM) ||
           (stamp->from_site &&
            (chassis_view_is(name, CAT_SITE) || chassis_view_is(name, CAT_SITE_CLASS)));
}

static bool drops(struct chassis_view entry, const struct cat_stamp *stamp,
                  const struct wrong_times *times)
{
    struct chassis_reader reader = chassis_reader(entry);
    struct wire_field field;
    while (wire_read(&reader, &field)) {
        if (field.number == CAT_ENTRY_KEY && is_replaced(field.bytes, stamp, times)) {
            return true;
        }
    }
    return false;
}

static char *put_decimal(char *end, uint64_t number)
{
    do {
        *--end = (char)('0' + number % 10);
        number /= 10;
    } while (number != 0);
    return end;
}

static void append_origin(const struct cat_stamp *stamp, struct chassis_buf *out)
{
    char text[CAT_LINK_NAME_MAX + 2 * (1 + DIGITS_MAX)], *end = text + sizeof text;
    struct chassis_view peer = chassis_view_str(stamp->peer);
    char *at = put_decimal(end, stamp->origin.epoch);
    *--at = '@';
    at = put_decimal(at, stamp->origin.sequence);
    *--at = '/';
    at = memcpy(at - peer.len, peer.data, peer.len);
    struct cat_value value = cat_value_string(chassis_view(at, (size_t)(end - at)));
    cat_build_attribute(out, chassis_view_str(CAT_SITEFROM), &value);
    if (stamp->from_site) {
        value = cat_value_string(peer);
        cat_build_attribute(out, chassis_view_str(CAT_SITE), &value);
    }
}

static void append_corrected(const struct wrong_times *times, struct chassis_buf *out)
{
    for (unsigned i = 0; i < times->n; i++) {
        struct cat_timestamp at = times->list[i].at;
        if (times->list[i].removed) {
            continue;
        }
        struct cat_value value = cat_value_timestamp(at.seconds, at.nanos);
        cat_build_attribute(out, chassis_view_str(times->list[i].name), &value);
    }
}

bool cat_stamp_event(struct chassis_view event, const struct cat_stamp *stamp,
                     struct chassis_buf *out)
{
    struct wrong_times times = {0};
    const struct cat_correction *c = &stamp->correction;
    if (c->shift_ms != 0 || c->timeless || c->lag_s != 0 || c->time_lag_ms != 0) {
        struct cat_event parsed;
        if (cat_event_parse(event, &parsed, NULL) != 0) {
            return false;
        }
        times = wrong_times_of(&parsed, c);
    }
    struct chassis_reader reader = chassis_reader(event);
    struct wire_field field;
    const uint8_t *kept = reader.next; /* the fields from here on are copied together */
    for (const uint8_t *at = kept; wire_read(&reader, &field); at = reader.next) {
        if (field.number == CAT_FIELD_ATTRIBUTES && drops(field.bytes, stamp, &times)) {
            chassis_buf_append(out, kept, (size_t)(at - kept));
            kept = reader.next;
        }
    }
    chassis_buf_append(out, kept, (size_t)(reader.next - kept));
    append_corrected(&times, out);
    append_origin(stamp, out);
    return !reader.bad;
}

bool cat_stamp_read(const struct cat_event *event, struct chassis_view *ret_peer,
                    struct cat_link_mark *ret_origin)
{
    struct cat_value value;
    if (!cat_event_attribute(event, chassis_view_str(CAT_SITEFROM), &value) ||
        value.type != CAT_STRING || value.text.len == 0) {
        return false;
    }
    const uint8_t *begin = value.text.data, *end = begin + value.text.len;
    const uint8_t *slash = memchr(begin, '/', value.text.len);
    const uint8_t *at = slash != NULL ? memchr(slash, '@', (size_t)(end - slash)) : NULL;
    if (at == NULL) {
        return false;
    }
    *ret_peer = chassis_view(begin, (size_t)(slash - begin));
    return chassis_view_decimal(chassis_view(slash + 1, (size_t)(at - slash - 1)), UINT64_MAX,
                                &ret_origin->sequence) &&
           chassis_view_decimal(chassis_view(at + 1, (size_t)(end - at - 1)), UINT64_MAX,
                                &ret_origin->epoch);
}
