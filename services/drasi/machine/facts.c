#include "drasi/machine/facts.h"

#include <strings.h>

#include "drasi/indexes/tables.h"
#include "drasi/language/decimal.h"

/* Of one label in one source. A status is read often, so they are few. */
enum { SAMPLE_NODES = 100, SAMPLE_BYTES = 256 << 10, SAMPLE_PROPERTIES = 200 };

struct sampled {
    struct chassis_view name;
    uint32_t types;
    bool with_reading; /* a node has both */
    double no_moment;  /* one of its numbers that can be no deadline, or 0 */
};

/* A property that the query reads. The uses of one variable share the array of its labels. */
struct drs_property_use {
    struct drs_names labels;
    struct chassis_view name;
};

/* The properties of the first nodes with a label. */
struct drs_label_sample {
    struct drs_label_sample *next;
    uint64_t source;
    struct chassis_view label;
    struct sampled *properties;
    size_t n;
    bool whole; /* it has all properties of all nodes */
};

/* Whether the value, as milliseconds, is before 1971 or after 9999. Numbers up to 0 and the largest
 * integer are usual marks for a row without a deadline. */
static bool is_no_moment(struct drs_value value)
{
    const double year_1971_ms = 31536000000.0, year_10000_ms = 253402300800000.0;
    double ms = drs_is_number(value) ? drs_real_of(value) : 0;
    return (ms > 0 && ms < year_1971_ms) || (ms >= year_10000_ms && ms < (double)INT64_MAX);
}

static void add_properties(struct drs_origins *o, struct drs_label_sample *sample,
                           struct drs_map map)
{
    bool has_reading = drs_map_get(map, chassis_view_str("received")).type != DRS_NULL;
    for (const struct drs_entry *e = map.entries; e < map.entries + map.count; e++) {
        size_t i = 0;
        while (i < sample->n && !chassis_view_eq(sample->properties[i].name, e->key)) {
            i++;
        }
        if (i == SAMPLE_PROPERTIES) {
            sample->whole = false;
            return;
        }
        if (i == sample->n) {
            sample->properties =
                drs_grow(o->arena, sample->properties, i, sizeof *sample->properties);
            sample->properties[sample->n++] =
                (struct sampled){.name = chassis_arena_copy(o->arena, e->key)};
        }
        sample->properties[i].with_reading |= has_reading;
        if (is_no_moment(e->value)) {
            sample->properties[i].no_moment = drs_real_of(e->value);
        }
        sample->properties[i].types |=
            drs_is_number(e->value) ? DRS_NUMBER_TYPES : DRS_TYPE(e->value.type);
    }
}

static void read_sample(struct drs_origins *o, struct drs_label_sample *sample)
{
    struct replica_key start, key;
    drs_key_begin(&start, sample->source);
    struct chassis_view prefix = drs_key_name(&start, sample->label);
    struct replica_scan s = replica_scan_begin(o->txn, &drs_table_labels, prefix);
    for (size_t n = 0, bytes = 0; o->status == 0 && drs_scan_within(&s, prefix);
         n++, replica_scan_next(&s)) {
        struct replica_counter node;
        struct drs_stored_element stored;
        if (n == SAMPLE_NODES || bytes > SAMPLE_BYTES) {
            sample->whole = false;
            break;
        }
        o->status = replica_store_decode(s.table, s.key, s.value, NULL, &node, o->err);
        o->status = o->status != 0
                        ? o->status
                        : replica_store_get(o->txn, &drs_table_elements,
                                            drs_key_begin(&key, node.value), NULL, &stored, o->err);
        if (o->status == 0) {
            struct chassis_arena arena;
            struct chassis_reader in = chassis_reader(stored.body);
            chassis_arena_init(&arena, NULL, 0, 0);
            add_properties(o, sample, drs_element_decode(&in, &arena).properties);
            chassis_arena_fini(&arena);
            bytes += stored.body.len;
        }
    }
    o->status = replica_scan_end(&s, o->status, o->err);
}

static const struct drs_label_sample *sample_of(struct drs_origins *o, uint64_t source,
                                                struct chassis_view label)
{
    struct drs_label_sample *sample = o->samples;
    while (sample != NULL && (sample->source != source || !chassis_view_eq(sample->label, label))) {
        sample = sample->next;
    }
    if (sample == NULL) {
        sample = DRS_NEW(o->arena, struct drs_label_sample, 1);
        *sample = (struct drs_label_sample){o->samples, source, label, .whole = true};
        o->samples = sample;
        read_sample(o, sample);
    }
    return sample;
}

static bool same_but_for_case(struct chassis_view a, struct chassis_view b)
{
    return a.len == b.len && a.len != 0 &&
           strncasecmp((const char *)a.data, (const char *)b.data, a.len) == 0;
}

/* The search for one property. */
struct search {
    struct drs_origins *origins;
    struct chassis_view name;
    struct drs_facts facts;
    struct chassis_view similar; /* a name that differs only in case */
    struct chassis_view table;   /* that has been searched */
    bool open;                   /* nodes that were not seen may have it */
    bool seen;                   /* there are nodes whose table is not known */
};

static const char *remark_on(struct search *s, const struct drs_described_column *c,
                             struct chassis_view remark, const char *earlier)
{
    return remark.len == 0
               ? earlier
               : chassis_arena_printf(s->origins->arena, "column '%.*s' of '%.*s' %.*s",
                                      CHASSIS_VIEW_ARG(c->name), CHASSIS_VIEW_ARG(c->label),
                                      CHASSIS_VIEW_ARG(remark));
}

static void search_columns(struct search *s, struct record_list columns, struct chassis_view label)
{
    const struct drs_described_column *all = columns.items;
    for (const struct drs_described_column *c = all; c < all + columns.n; c++) {
        if (!chassis_view_eq(c->label, label)) {
            continue;
        }
        s->table = label;
        if (chassis_view_eq(c->name, s->name)) {
            s->facts.types |= c->types & DRS_ALL_TYPES;
            s->facts.spelling = c->spelling;
            s->facts.on_reading = remark_on(s, c, c->on_reading, s->facts.on_reading);
            s->facts.on_order = remark_on(s, c, c->on_order, s->facts.on_order);
            s->facts.on_equality = remark_on(s, c, c->on_equality, s->facts.on_equality);
        } else if (same_but_for_case(c->name, s->name)) {
            s->similar = c->name;
        }
    }
}

static void search_remarks(struct search *s, struct record_list columns, struct chassis_view label)
{
    const struct drs_described_column *all = columns.items;
    for (size_t i = 0; i < columns.n; i++) {
        const struct drs_described_column *c = &all[i];
        if (chassis_view_eq(c->label, label) && chassis_view_eq(c->name, s->name)) {
            s->facts.on_order = remark_on(s, c, c->on_order, s->facts.on_order);
            s->facts.on_equality = remark_on(s, c, c->on_equality, s->facts.on_equality);
        }
    }
}

static void search_sample(struct search *s, const struct drs_label_sample *sample)
{
    s->open |= !sample->whole;
    s->seen |= sample->n != 0;
    for (const struct sampled *p = sample->properties; p < sample->properties + sample->n; p++) {
        if (chassis_view_eq(p->name, s->name)) {
            s->facts.types |= p->types;
        } else if (same_but_for_case(p->name, s->name)) {
            s->similar = p->name;
        }
    }
}

static void check_deadlines(struct search *s, const struct drs_label_sample *sample)
{
    for (const struct sampled *p = sample->properties; p < sample->properties + sample->n; p++) {
        if (p->no_moment != 0 && chassis_view_eq(p->name, s->name)) {
            s->facts.on_deadline = chassis_arena_printf(
                s->origins->arena,
                "a deadline counts milliseconds since 1970, but '%.*s' has the value %.16g, which "
                "is %s; convert its unit, or let the source send a time, as Debezium does with "
                "schemas.enable=true",
                CHASSIS_VIEW_ARG(s->name), p->no_moment,
                p->no_moment < 1e12 ? "before 1971" : "after 9999");
        }
    }
}

static const char *why_absent(const struct search *s)
{
    struct chassis_arena *arena = s->origins->arena;
    const char *hint = s->similar.len == 0
                           ? ""
                           : chassis_arena_printf(arena, "; case matters, and there is '%.*s'",
                                                  CHASSIS_VIEW_ARG(s->similar));
    if (s->table.len != 0 && !s->seen) {
        return chassis_arena_printf(arena, "table '%.*s' has no column '%.*s', so this is null%s",
                                    CHASSIS_VIEW_ARG(s->table), CHASSIS_VIEW_ARG(s->name), hint);
    }
    if (s->similar.len != 0 || (s->origins->eager && s->seen && !s->open)) {
        return chassis_arena_printf(arena, "no such node was found with the property '%.*s'%s",
                                    CHASSIS_VIEW_ARG(s->name), hint);
    }
    return NULL;
}

struct drs_facts drs_origins_property(void *origins, struct drs_names labels,
                                      struct chassis_view name)
{
    struct drs_origins *o = origins;
    struct search s = {o, .name = name};
    o->uses = drs_grow(o->arena, o->uses, o->n_uses, sizeof *o->uses);
    o->uses[o->n_uses++] = (struct drs_property_use){labels, name};
    for (const struct drs_origin *origin = o->items; origin < o->items + o->n; origin++) {
        s.open |= origin->number == 0;
        for (size_t i = 0; origin->number != 0 && i < labels.count; i++) {
            if (origin->columns.n != 0) {
                search_columns(&s, origin->columns, labels.items[i]);
            } else {
                search_sample(&s, sample_of(o, origin->number, labels.items[i]));
                search_remarks(&s, origin->remarks, labels.items[i]);
            }
            if (o->has_timers && (s.facts.types & DRS_NUMBER_TYPES) != 0) {
                check_deadlines(&s, sample_of(o, origin->number, labels.items[i]));
            }
        }
    }
    if (s.facts.types == 0) {
        s.facts.types = DRS_ALL_TYPES;
        s.facts.on_reading = s.facts.on_reading != NULL ? s.facts.on_reading : why_absent(&s);
    }
    return s.facts;
}

const char *drs_origins_lack(struct drs_origins *o, struct chassis_view label)
{
    const char *hint = "";
    for (const struct drs_origin *origin = o->items; origin < o->items + o->n; origin++) {
        const struct drs_described_column *c = origin->columns.items;
        if (origin->columns.n == 0) {
            return NULL;
        }
        for (size_t i = 0; i < origin->columns.n; i++) {
            if (chassis_view_eq(c[i].label, label)) {
                return NULL;
            }
            if (*hint == '\0' && same_but_for_case(c[i].label, label)) {
                hint = chassis_arena_printf(o->arena, "; case matters, and there is '%.*s'",
                                            CHASSIS_VIEW_ARG(c[i].label));
            }
        }
    }
    return chassis_arena_printf(o->arena,
                                "'%.*s' matches nothing: the sources follow no such table%s",
                                CHASSIS_VIEW_ARG(label), hint);
}

enum readings { NO_NODE, NO_READING, SOME_READING };

/* Whether the nodes of the variable have readings, in the sources that make readings. With a `name`,
 * only nodes with that property count. */
static enum readings find_readings(struct drs_origins *o, struct drs_names labels,
                                   const struct chassis_view *name)
{
    enum readings found = NO_NODE;
    for (const struct drs_origin *origin = o->items; origin < o->items + o->n; origin++) {
        for (size_t i = 0; origin->has_readings && origin->number != 0 && i < labels.count; i++) {
            const struct drs_label_sample *s = sample_of(o, origin->number, labels.items[i]);
            for (size_t k = 0; k < s->n && found != SOME_READING; k++) {
                if (name == NULL || chassis_view_eq(s->properties[k].name, *name)) {
                    found = s->properties[k].with_reading ? SOME_READING : NO_READING;
                }
            }
        }
    }
    return found;
}

#define READINGS_ADVICE                                                                            \
    ": only a number in the source's readingFields and readingRange sets it. For a device that "   \
    "reports a state, use drasi.trueFor"

static const char *check_reading_time(struct drs_origins *o, const struct drs_property_use *time)
{
    if (find_readings(o, time->labels, NULL) == NO_READING) {
        return chassis_arena_printf(o->arena, "no node was found with '%.*s'" READINGS_ADVICE,
                                    CHASSIS_VIEW_ARG(time->name));
    }
    for (const struct drs_property_use *use = o->uses; use < o->uses + o->n_uses; use++) {
        if (use->labels.items == time->labels.items &&
            find_readings(o, use->labels, &use->name) == NO_READING) {
            return chassis_arena_printf(
                o->arena, "no node with '%.*s' was found that has '%.*s'" READINGS_ADVICE,
                CHASSIS_VIEW_ARG(use->name), CHASSIS_VIEW_ARG(time->name));
        }
    }
    return NULL;
}

const char *drs_origins_check_readings(struct drs_origins *o)
{
    const char *warning = NULL;
    for (size_t i = 0; warning == NULL && i < o->n_uses; i++) {
        if (chassis_view_is(o->uses[i].name, "measured") ||
            chassis_view_is(o->uses[i].name, "received")) {
            warning = check_reading_time(o, &o->uses[i]);
        }
    }
    return warning;
}
