#include "zones/zone.h"

#include "base/calendar.h"

enum { OFFSET_BITS = 24, OFFSET_BIAS = 1 << (OFFSET_BITS - 1), YEARLY_BYTES = 2 * 5 * 4 };
enum { DAY_S = 24 * 60 * 60 };

static bool is_letter(uint8_t c)
{
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

bool chassis_zone_is_name(struct chassis_view text)
{
    bool fits = text.len != 0 && text.len <= CHASSIS_ZONE_NAME_MAX && is_letter(text.data[0]);
    for (size_t i = 1; fits && i < text.len; i++) {
        uint8_t c = text.data[i];
        fits = is_letter(c) || (c != 0 && strchr("0123456789/_+-", c) != NULL);
    }
    return fits;
}

/* --- the table --- */

static struct chassis_reader reader_at(struct chassis_view table, uint64_t position)
{
    struct chassis_reader in = chassis_reader(table);
    chassis_read_bytes(&in, position <= table.len ? (size_t)position : SIZE_MAX);
    return in;
}

static bool read_rules(struct chassis_reader in, struct chassis_zone *zone)
{
    zone->transitions = chassis_read_block(&in);
    struct chassis_view yearly = chassis_read_block(&in);
    struct chassis_reader fields = chassis_reader(yearly);
    zone->has_yearly = yearly.len == YEARLY_BYTES;
    for (size_t i = 0; zone->has_yearly && i < 2; i++) {
        struct chassis_yearly_change *y = &zone->yearly[i];
        y->month = (int32_t)(chassis_read_le32(&fields) % 13);
        y->week = (int32_t)chassis_read_le32(&fields);
        y->day = (int32_t)chassis_read_le32(&fields);
        y->time_s = (int32_t)chassis_read_le32(&fields);
        y->offset_s = (int32_t)chassis_read_le32(&fields);
    }
    return !in.bad && zone->transitions.len >= CHASSIS_TRANSITION_BYTES;
}

bool chassis_zone_find(struct chassis_view table, struct chassis_view name,
                       struct chassis_zone *ret_zone)
{
    uint64_t low = 0, high = table.len >= 4 ? chassis_get_le32(table.data) : 0;
    while (low < high) {
        uint64_t middle = (low + high) / 2;
        struct chassis_reader index = reader_at(table, 4 + 4 * middle);
        struct chassis_reader entry = reader_at(table, chassis_read_le32(&index));
        struct chassis_view found = chassis_read_block(&entry);
        if (index.bad || entry.bad || found.len == 0 || found.data[--found.len] != 0) {
            return false;
        }
        int order = chassis_view_cmp(found, name);
        if (order == 0) {
            struct chassis_zone zone = {.name = (const char *)found.data};
            if (!read_rules(reader_at(table, chassis_read_le32(&entry)), &zone)) {
                return false;
            }
            *ret_zone = zone;
            return true;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    return false;
}

struct chassis_transition chassis_zone_transition(const struct chassis_zone *zone, size_t index)
{
    uint64_t bits = chassis_get_le64(zone->transitions.data + index * CHASSIS_TRANSITION_BYTES);
    return (struct chassis_transition){(int64_t)(bits >> OFFSET_BITS) + CHASSIS_ZONE_BEGIN_S,
                                       (int32_t)(bits % (1U << OFFSET_BITS)) - OFFSET_BIAS};
}

void chassis_transition_encode(struct chassis_transition transition, struct chassis_buf *out)
{
    chassis_buf_append_le64(out, (uint64_t)(transition.at_s - CHASSIS_ZONE_BEGIN_S) << OFFSET_BITS |
                                     (uint32_t)(transition.offset_s + OFFSET_BIAS));
}

static void put_rules(const struct chassis_zone *zone, struct chassis_buf *out)
{
    chassis_buf_append_block(out, zone->transitions);
    chassis_buf_append_varint(out, zone->has_yearly ? YEARLY_BYTES : 0);
    for (size_t i = 0; zone->has_yearly && i < 2; i++) {
        const struct chassis_yearly_change *y = &zone->yearly[i];
        const int32_t fields[] = {y->month, y->week, y->day, y->time_s, y->offset_s};
        for (size_t k = 0; k < sizeof fields / sizeof fields[0]; k++) {
            chassis_buf_append_le32(out, (uint32_t)fields[k]);
        }
    }
}

static bool same_rules(const struct chassis_zone *a, const struct chassis_zone *b)
{
    return chassis_view_eq(a->transitions, b->transitions) && a->has_yearly == b->has_yearly &&
           (!a->has_yearly || memcmp(a->yearly, b->yearly, sizeof a->yearly) == 0);
}

void chassis_zone_table_encode(const struct chassis_zone *zones, size_t count,
                               struct chassis_buf *out)
{
    struct chassis_buf rules = {0}; /* the position of each zone's */
    size_t start = out->len;
    for (size_t i = 0; i <= count; i++) {
        chassis_buf_append_le32(out, (uint32_t)count);
    }
    for (size_t i = 0; i < count; i++) {
        size_t first = 0;
        while (first < i && !same_rules(&zones[first], &zones[i])) {
            first++;
        }
        uint32_t position =
            first < i ? chassis_get_le32(rules.data + 4 * first) : (uint32_t)(out->len - start);
        chassis_buf_append_le32(&rules, position);
        if (first == i) {
            put_rules(&zones[i], out);
        }
        chassis_put_le32(out->data + start + 4 + 4 * i, (uint32_t)(out->len - start));
        chassis_buf_append_block(out, chassis_view(zones[i].name, strlen(zones[i].name) + 1));
        chassis_buf_append_le32(out, position);
    }
    chassis_buf_fini(&rules);
}

/* --- offsets --- */

/* In days since 1970. */
static int64_t day_of_change(const struct chassis_yearly_change *y, int64_t year)
{
    enum { MARCH_FIRST = 31 + 28, THURSDAY = 4 /* the first day of 1970 */ };
    if (y->month == 0) {
        return y->week != 0 && y->day >= MARCH_FIRST
                   ? days_from_civil(year, 3, 1) + y->day - MARCH_FIRST
                   : days_from_civil(year, 1, 1) + y->day;
    }
    int64_t first = days_from_civil(year, y->month, 1);
    int64_t days = y->month == 12 ? 31 : days_from_civil(year, y->month + 1, 1) - first;
    int64_t later = ((y->day - (first + THURSDAY)) % 7 + 7) % 7 + ((int64_t)y->week - 1) * 7;
    return first + later - (later >= days ? 7 : 0);
}

int32_t chassis_zone_offset(const struct chassis_zone *zone, int64_t at_s)
{
    size_t count = zone->transitions.len / CHASSIS_TRANSITION_BYTES, low = 0;
    for (size_t high = count; high - low > 1;) {
        size_t middle = (low + high) / 2;
        *(chassis_zone_transition(zone, middle).at_s <= at_s ? &low : &high) = middle;
    }
    struct chassis_transition last = chassis_zone_transition(zone, low);
    if (low + 1 < count || !zone->has_yearly) {
        return last.offset_s;
    }
    int64_t year, month, day;
    civil_from_days(at_s / DAY_S - (at_s % DAY_S < 0), &year, &month, &day);
    for (int64_t y = year - 1; y <= year + 1; y++) {
        for (size_t i = 0; i < 2; i++) {
            const struct chassis_yearly_change *change = &zone->yearly[i];
            int64_t change_s =
                day_of_change(change, y) * DAY_S + change->time_s - zone->yearly[1 - i].offset_s;
            if (change_s >= last.at_s && change_s <= at_s) {
                last = (struct chassis_transition){change_s, change->offset_s};
            }
        }
    }
    return last.offset_s;
}

int64_t chassis_zone_instant(const struct chassis_zone *zone, int64_t wall_s,
                             int64_t preferred_offset_s)
{
    int64_t before_s = chassis_zone_offset(zone, wall_s - DAY_S);
    const int64_t offsets_s[] = {preferred_offset_s, before_s,
                                 chassis_zone_offset(zone, wall_s - before_s)};
    for (size_t i = 0; i < sizeof offsets_s / sizeof offsets_s[0]; i++) {
        if (chassis_zone_offset(zone, wall_s - offsets_s[i]) == offsets_s[i]) {
            return wall_s - offsets_s[i];
        }
    }
    return wall_s - before_s;
}
