/* The file of one time zone. Only offsets are taken, not their abbreviations. */
#include "zones/tzdata.h"

enum { HOUR_S = 3600, OFFSET_MAX_S = 18 * HOUR_S, TYPE_BYTES = 6, COUNT_MAX = 10000 };

/* --- the footer, such as CET-1CEST,M3.5.0,M10.5.0/3 --- */

static bool sees(const struct chassis_reader *in, const char *these)
{
    return !in->bad && in->next != in->end && *in->next != 0 && strchr(these, *in->next) != NULL;
}

static bool take(struct chassis_reader *in, const char *these)
{
    bool seen = sees(in, these);
    in->next += seen;
    return seen;
}

static int32_t read_number(struct chassis_reader *in, int32_t min, int32_t max)
{
    int32_t n = 0;
    in->bad |= !sees(in, "0123456789");
    while (n <= max && sees(in, "0123456789")) {
        n = n * 10 + (*in->next++ - '0');
    }
    in->bad |= n < min || n > max;
    return n;
}

static int32_t read_seconds(struct chassis_reader *in, int32_t hours_max)
{
    bool negative = !take(in, "+") && take(in, "-");
    int32_t seconds = read_number(in, 0, hours_max) * HOUR_S;
    for (int32_t unit_s = 60; unit_s > 0 && take(in, ":"); unit_s /= 60) {
        seconds += read_number(in, 0, 59) * unit_s;
    }
    return negative ? -seconds : seconds;
}

static void skip_abbreviation(struct chassis_reader *in)
{
    const char *ends = take(in, "<") ? ">" : "+-0123456789,\n";
    while (!in->bad && !sees(in, ends)) {
        chassis_read_byte(in);
    }
    take(in, ">");
}

static struct chassis_yearly_change read_change(struct chassis_reader *in, int32_t offset_s)
{
    struct chassis_yearly_change y = {.offset_s = offset_s};
    in->bad |= !take(in, ",");
    if (take(in, "M")) {
        y.month = read_number(in, 1, 12);
        in->bad |= !take(in, ".");
        y.week = read_number(in, 1, 5);
        in->bad |= !take(in, ".");
        y.day = read_number(in, 0, 6);
    } else {
        y.week = take(in, "J");
        y.day = read_number(in, y.week, 365) - y.week;
    }
    y.time_s = take(in, "/") ? read_seconds(in, 167) : 2 * HOUR_S;
    return y;
}

/* Its offsets count to the west. */
static void read_footer(struct chassis_reader *in, struct chassis_zone *zone)
{
    in->bad |= !take(in, "\n");
    if (take(in, "\n")) {
        return;
    }
    skip_abbreviation(in);
    int32_t standard_s = -read_seconds(in, 17);
    zone->has_yearly = !sees(in, "\n");
    if (zone->has_yearly) {
        skip_abbreviation(in);
        int32_t summer_s = sees(in, ",") ? standard_s + HOUR_S : -read_seconds(in, 17);
        zone->yearly[0] = read_change(in, summer_s);
        zone->yearly[1] = read_change(in, standard_s);
    }
    in->bad |= !take(in, "\n");
}

/* --- the data --- */

struct block {
    struct chassis_view times, indexes, types;
};

static struct block read_block(struct chassis_reader *in, size_t time_bytes)
{
    enum { UT_FLAGS, STANDARD_FLAGS, LEAPS, TIMES, TYPES, CHARACTERS, COUNTS, COUNTS_AT = 20 };
    struct chassis_view header = chassis_read_bytes(in, COUNTS_AT + 4 * COUNTS);
    size_t counts[COUNTS] = {0};
    for (size_t i = 0; !in->bad && i < COUNTS; i++) {
        counts[i] = chassis_get_be32(header.data + COUNTS_AT + 4 * i);
        in->bad |= counts[i] > COUNT_MAX;
    }
    in->bad = in->bad || memcmp(header.data, "TZif", 4) != 0 || header.data[4] < '2' ||
              counts[LEAPS] != 0 || counts[TYPES] == 0;
    struct block block;
    block.times = chassis_read_bytes(in, counts[TIMES] * time_bytes);
    block.indexes = chassis_read_bytes(in, counts[TIMES]);
    block.types = chassis_read_bytes(in, counts[TYPES] * TYPE_BYTES);
    chassis_read_bytes(in, counts[CHARACTERS] + counts[STANDARD_FLAGS] + counts[UT_FLAGS]);
    return block;
}

static bool offset_of_type(struct block block, size_t type, int32_t *ret_offset_s)
{
    if ((type + 1) * TYPE_BYTES > block.types.len) {
        return false;
    }
    *ret_offset_s = (int32_t)chassis_get_be32(block.types.data + type * TYPE_BYTES);
    return *ret_offset_s >= -OFFSET_MAX_S && *ret_offset_s <= OFFSET_MAX_S;
}

/* Of those that keep the offset only the last one counts: the yearly changes begin there. */
static bool put_transitions(struct block block, struct chassis_buf *out)
{
    struct chassis_transition last = {CHASSIS_ZONE_BEGIN_S, 0}, next;
    if (!offset_of_type(block, 0, &last.offset_s)) {
        return false;
    }
    chassis_transition_encode(last, out);
    for (size_t i = 0; i < block.indexes.len; i++) {
        next.at_s = (int64_t)chassis_get_be64(block.times.data + 8 * i);
        next.at_s = next.at_s > CHASSIS_ZONE_BEGIN_S ? next.at_s : CHASSIS_ZONE_BEGIN_S;
        if (!offset_of_type(block, block.indexes.data[i], &next.offset_s) ||
            next.at_s < last.at_s || next.at_s >= -CHASSIS_ZONE_BEGIN_S) {
            return false;
        }
        if (next.offset_s != last.offset_s || i + 1 == block.indexes.len) {
            chassis_transition_encode(next, out);
        }
        last = next;
    }
    return true;
}

/* Many systems spell the yearly changes out until 2037. */
static void drop_predictable(struct chassis_zone *zone)
{
    enum { UNDER_A_YEAR_S = 350 * 24 * HOUR_S }; /* so no two other changes lie between */
    for (size_t n = zone->transitions.len / CHASSIS_TRANSITION_BYTES; zone->has_yearly && n > 1;
         n--) {
        struct chassis_transition last = chassis_zone_transition(zone, n - 1),
                                  before = chassis_zone_transition(zone, n - 2);
        struct chassis_zone shorter = *zone;
        shorter.transitions.len -= CHASSIS_TRANSITION_BYTES;
        if (last.at_s - before.at_s >= UNDER_A_YEAR_S || last.offset_s == before.offset_s ||
            chassis_zone_offset(&shorter, last.at_s - 1) != before.offset_s ||
            chassis_zone_offset(&shorter, last.at_s) != last.offset_s) {
            return;
        }
        *zone = shorter;
    }
}

bool chassis_tzif_parse(struct chassis_view file, struct chassis_arena *arena,
                        struct chassis_zone *ret_zone)
{
    struct chassis_reader in = chassis_reader(file);
    struct chassis_buf transitions = {0};
    struct chassis_zone zone = {0};
    read_block(&in, 4); /* for readers of version 1 */
    struct block block = read_block(&in, 8);
    read_footer(&in, &zone);
    if (in.bad || !put_transitions(block, &transitions)) {
        chassis_buf_fini(&transitions);
        return false;
    }
    zone.transitions = chassis_arena_take(arena, &transitions);
    drop_predictable(&zone);
    *ret_zone = zone;
    return true;
}
