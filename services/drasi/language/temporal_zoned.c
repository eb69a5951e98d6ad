/* Times in named zones. The other files of times know only offsets, and drop the name. */
#include "drasi/language/temporal.h"
#include "zones/zone.h"

enum { ZONE_STEPS = 4 };

static bool find_zone(struct drs_eval *eval, struct chassis_view name,
                      struct chassis_zone *ret_zone)
{
    static const uint8_t utc[CHASSIS_TRANSITION_BYTES] = {0, 0, 0x80};
    drs_eval_spend(eval, ZONE_STEPS, 0);
    if (!eval->assumes_zones) {
        return chassis_zone_find(eval->zones, name, ret_zone);
    }
    eval->has_assumed = true;
    *ret_zone = (struct chassis_zone){.name = "UTC", .transitions = {utc, sizeof utc}};
    return chassis_zone_is_name(name);
}

/* An offset, or the name of a zone. */
static struct drs_value with_zone(struct drs_eval *eval, struct drs_value time,
                                  struct chassis_view text, bool keeps_clock)
{
    struct chassis_zone zone = {0};
    int64_t offset_s, at_s = time.time.seconds, wall_s = at_s + time.time.offset_s;
    if (!drs_has_zone(time.type) || drs_is_infinite(time)) {
        return drs_null();
    }
    if (drs_offset_parse(text, &offset_s)) {
        at_s = keeps_clock ? wall_s - offset_s : at_s;
    } else if (time.type == DRS_DATETIME && find_zone(eval, text, &zone)) {
        /* Only a time that was in a named zone knows which of two equal hours it means. */
        int64_t preferred_s = time.time.zone != NULL ? time.time.offset_s : DRS_DAY_S;
        at_s = keeps_clock ? chassis_zone_instant(&zone, wall_s, preferred_s) : at_s;
        offset_s = chassis_zone_offset(&zone, at_s);
    } else {
        return drs_null();
    }
    time = drs_temporal_join(time.type,
                             (struct drs_temporal_fields){{at_s, time.time.nanos, offset_s}});
    time.time.zone = zone.name;
    return time.type != DRS_NULL ? time : drs_null();
}

struct drs_value drs_zoned_move(struct drs_eval *eval, struct drs_value time,
                                struct chassis_view zone)
{
    return with_zone(eval, time, zone, false);
}

struct drs_value drs_zoned_like(struct drs_eval *eval, struct drs_value time, struct drs_value like)
{
    const char *name = drs_zone_name(like);
    if (!drs_has_zone(time.type) || !drs_has_zone(like.type)) {
        return time;
    }
    time.time.seconds += time.time.offset_s - like.time.offset_s;
    time.time.offset_s = like.time.offset_s;
    time.time.zone = time.type == DRS_DATETIME ? name : NULL;
    return time.time.zone != NULL ? with_zone(eval, time, chassis_view_str(name), true) : time;
}

struct drs_value drs_zoned_add(struct drs_eval *eval, struct drs_value value,
                               struct drs_value duration)
{
    const char *name = drs_zone_name(value);
    if (name == NULL || duration.type != DRS_DURATION) {
        return drs_temporal_add(value, duration);
    }
    struct drs_duration d = duration.duration;
    value = drs_zoned_like(eval, drs_temporal_add(value, drs_duration_make(d.months, d.days, 0, 0)),
                           value);
    value = drs_temporal_add(value, drs_duration_make(0, 0, d.seconds, d.nanos));
    return drs_zoned_move(eval, value, chassis_view_str(name));
}

/* --- date(x) to duration(x) --- */

struct chassis_view drs_zone_suffix(struct chassis_view text)
{
    const uint8_t *open = text.len != 0 ? memchr(text.data, '[', text.len) : NULL;
    if (open == NULL || text.data[text.len - 1] != ']') {
        return chassis_view(NULL, 0);
    }
    return chassis_view(open + 1, text.len - (size_t)(open - text.data) - 2);
}

static bool has_offset(struct chassis_view text)
{
    bool in_clock = false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (in_clock && (c == '+' || c == '-' || (c | 0x20) == 'z')) {
            return true;
        }
        in_clock |= (c | 0x20) == 't' || c == ' ';
    }
    return false;
}

/* With both an offset and a name, the offset gives the instant. */
static struct drs_value of_text(struct drs_eval *eval, enum drs_type type, struct chassis_view text)
{
    struct chassis_view name = drs_zone_suffix(text);
    if (type == DRS_DURATION) {
        struct drs_value duration = drs_time_parse(type, text);
        return duration.type != DRS_NULL ? duration : drs_duration_parse_fields(text);
    }
    if (!drs_has_date(type) || !chassis_zone_is_name(name)) {
        return drs_time_parse_wide(type, text);
    }
    text.len -= name.len + 2;
    struct drs_value time = drs_time_parse_wide(type, text);
    return type == DRS_DATETIME ? with_zone(eval, time, name, !has_offset(text)) : time;
}

static struct drs_value without_zone(struct drs_eval *eval, struct drs_map map)
{
    struct drs_entry *entries = DRS_NEW(eval->arena, struct drs_entry, map.count);
    size_t count = 0;
    drs_eval_spend(eval, 0, 2 * (uint64_t)map.count * DRS_VALUE_BYTES);
    for (size_t i = 0; i < map.count; i++) {
        if (!chassis_view_is(map.entries[i].key, "timezone")) {
            entries[count++] = map.entries[i];
        }
    }
    return drs_map_value((struct drs_map){entries, count});
}

/* The parts are set in the zone of the time that the map starts from. `timezone` comes last. */
static struct drs_value of_map(struct drs_eval *eval, enum drs_type type, struct drs_value map)
{
    struct drs_value zone = drs_value_get(map, "timezone"), base = drs_value_get(map, "datetime");
    base = base.type != DRS_NULL ? base : drs_value_get(map, "time");
    bool named = zone.type == DRS_TEXT && drs_zone_is_named(zone.text);
    if (!drs_has_zone(type) || !(named || drs_has_zone(base.type))) {
        return drs_temporal_make(type, map, eval->engine);
    }
    bool is_epoch = drs_value_get(map, "epochSeconds").type != DRS_NULL ||
                    drs_value_get(map, "epochMillis").type != DRS_NULL;
    struct drs_value time = drs_zoned_like(
        eval, drs_temporal_make(type, without_zone(eval, map.map), eval->engine), base);
    if (zone.type != DRS_TEXT) {
        return zone.type == DRS_NULL ? time : drs_null();
    }
    return with_zone(eval, time, zone.text, !is_epoch && !drs_has_zone(base.type));
}

bool drs_zone_is_named(struct chassis_view zone)
{
    int64_t offset_s;
    return chassis_zone_is_name(zone) && !drs_offset_parse(zone, &offset_s);
}

struct drs_value drs_zoned_make(struct drs_eval *eval, enum drs_type type, struct drs_value from)
{
    bool knows_zones = drs_engine_has(eval->engine, DRS_ENGINE_CYPHER);
    return knows_zones && from.type == DRS_TEXT  ? of_text(eval, type, from.text)
           : knows_zones && from.type == DRS_MAP ? of_map(eval, type, from)
                                                 : drs_temporal_make(type, from, eval->engine);
}

const char *drs_zone_refusal(enum drs_type type, uint32_t engine)
{
    if (!drs_engine_has(engine, DRS_ENGINE_CYPHER)) {
        return "named time zones need engine 3; give an offset such as '+01:00'";
    }
    return type == DRS_DATETIME
               ? "a time zone is a name such as 'Europe/Rome', or an offset such as '+01:00'"
               : "only a datetime can be in a named time zone; give an offset such as '+01:00'";
}
