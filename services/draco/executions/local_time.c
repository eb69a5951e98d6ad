#include "draco/executions/local_time.h"

#include "base/array.h"

enum { DAY_S = 24 * 60 * 60, ALL_HOURS = (1 << 24) - 1 };

/* The first second after `from_s` with another offset. Beyond `until_s` if there is none until then. */
static int64_t next_change_s(const struct chassis_zone *zone, int64_t from_s, int64_t until_s)
{
    static const int64_t steps_s[] = {DAY_S, 3600, 60, 1};
    int32_t offset_s = chassis_zone_offset(zone, from_s);
    for (size_t i = 0; i < ARRAY_LEN(steps_s); i++) {
        while (from_s + steps_s[i] <= until_s &&
               chassis_zone_offset(zone, from_s + steps_s[i]) == offset_s) {
            from_s += steps_s[i];
        }
    }
    return from_s + 1;
}

static bool was_shown_before(const struct chassis_zone *zone, int64_t wall_s, int64_t at_s)
{
    return chassis_zone_instant(zone, wall_s, chassis_zone_offset(zone, at_s - DAY_S)) < at_s;
}

/* Each round looks at a stretch of time with one offset. */
int64_t draco_local_next_ms(const struct when *when, const struct chassis_zone *zone,
                            int64_t after_ms)
{
    bool fixed = when->bits[WHEN_HOUR] != ALL_HOURS;
    for (int64_t from_s = after_ms / 1000;;) {
        int64_t offset_s = chassis_zone_offset(zone, from_s);
        int64_t wall_ms = when_next_ms(when, after_ms + 1000 * offset_s);
        if (wall_ms == INT64_MAX) {
            return wall_ms;
        }
        int64_t wall_s = wall_ms / 1000, at_s = wall_s - offset_s;
        int64_t change_s = next_change_s(zone, from_s, at_s);
        if (change_s <= at_s) {
            if (fixed && wall_s < change_s + chassis_zone_offset(zone, change_s)) {
                return 1000 * change_s;
            }
            from_s = change_s;
            after_ms = 1000 * change_s - 1;
        } else if (fixed && was_shown_before(zone, wall_s, at_s)) {
            from_s = at_s;
            after_ms = 1000 * at_s;
        } else {
            return 1000 * at_s;
        }
    }
}
