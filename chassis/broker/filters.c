#include "broker/filters.h"

#include <string.h>

#include "base/view.h"
#include "proto/message.h"
#include "proto/new.h"

typedef Draft__Events__V1__Filter filter;
typedef Draft__Events__V1__Filter__Attributes filter_attributes;
typedef Draft__Events__V1__Filter__Attributes__ValuesEntry filter_value;
typedef Draft__Events__V1__Filter__Filters filter_list;
#define DIALECT(name) DRAFT__EVENTS__V1__FILTER__DIALECT_##name

filter *broker_filter_of_attribute(struct chassis_arena *a, const char *name,
                                   struct chassis_view value, bool prefix)
{
    filter *f = chassis_message_new(a, &draft__events__v1__filter__descriptor);
    filter_attributes *attributes =
        chassis_message_new(a, &draft__events__v1__filter__attributes__descriptor);
    filter_value *entry =
        chassis_message_new(a, &draft__events__v1__filter__attributes__values_entry__descriptor);
    entry->key = chassis_arena_strdup(a, name);
    entry->value = chassis_arena_text(a, value);
    attributes->values = chassis_arena_alloc(a, sizeof(filter_value *));
    attributes->values[0] = entry;
    attributes->n_values = 1;
    f->dialect_case = prefix ? DIALECT(PREFIX) : DIALECT(EXACT);
    f->exact = attributes; /* one member of the union */
    return f;
}

filter *broker_filter_of_type(struct chassis_arena *arena, const char *type)
{
    size_t len = strlen(type);
    bool prefix =
        (len != 0 && type[len - 1] == '*') ||
        (len > 1 && (strcmp(type + len - 2, ".>") == 0 || strcmp(type + len - 2, "/>") == 0));
    return len > (size_t)prefix
               ? broker_filter_of_attribute(arena, "type", chassis_view(type, len - prefix), prefix)
               : NULL;
}

static struct broker_filters only(struct chassis_arena *arena, filter *f)
{
    struct broker_filters list = {chassis_arena_alloc(arena, sizeof(filter *)), 1};
    list.items[0] = f;
    return list;
}

static bool has_values(const filter *f)
{
    return f->dialect_case == DIALECT(EXACT) || f->dialect_case == DIALECT(PREFIX) ||
           f->dialect_case == DIALECT(SUFFIX);
}

static bool has_list(const filter *f)
{
    return f->dialect_case == DIALECT(ALL) || f->dialect_case == DIALECT(ANY);
}

static bool is_every_type(const filter *f)
{
    return f->dialect_case == DIALECT(PREFIX) && f->prefix->n_values == 1 &&
           strcmp(f->prefix->values[0]->key, "type") == 0 && f->prefix->values[0]->value[0] == '\0';
}

struct broker_filters broker_filters_every_type(struct chassis_arena *arena)
{
    return only(arena, broker_filter_of_attribute(arena, "type", chassis_view_str(""), true));
}

struct broker_filters broker_filters_plain(struct broker_filters filters)
{
    const struct broker_filters none = {0};
    return filters.n == 1 && is_every_type(filters.items[0]) ? none : filters;
}

/* ---- implication ---- */

static bool value_implies(const filter *a, const filter_value *has, const filter *b,
                          const filter_value *needs)
{
    if (strcmp(has->key, needs->key) != 0 ||
        (a->dialect_case != DIALECT(EXACT) && a->dialect_case != b->dialect_case)) {
        return false;
    }
    size_t len = strlen(has->value), needed = strlen(needs->value);
    if (b->dialect_case == DIALECT(PREFIX)) {
        return strncmp(has->value, needs->value, needed) == 0;
    }
    size_t skipped = b->dialect_case == DIALECT(SUFFIX) && len > needed ? len - needed : 0;
    return strcmp(has->value + skipped, needs->value) == 0;
}

static bool values_imply(const filter *a, const filter *b)
{
    for (size_t i = 0; i < b->exact->n_values; i++) {
        bool found = false;
        for (size_t k = 0; k < a->exact->n_values && !found; k++) {
            found = value_implies(a, a->exact->values[k], b, b->exact->values[i]);
        }
        if (!found) {
            return false;
        }
    }
    return true;
}

static bool is_same(const filter *a, const filter *b)
{
    struct chassis_buf x = {0}, y = {0};
    chassis_message_encode(&a->base, &x);
    chassis_message_encode(&b->base, &y);
    bool same = chassis_view_eq(chassis_buf_view(&x), chassis_buf_view(&y));
    chassis_buf_fini(&x);
    chassis_buf_fini(&y);
    return same;
}

/* `steps` bounds the search, which nested lists would make exponential. */
static bool implies(const filter *a, const filter *b, unsigned *steps)
{
    if (*steps == 0) {
        return false;
    }
    --*steps;
    bool found = false, each = true;
    if (a->dialect_case == DIALECT(ANY)) {
        for (size_t i = 0; each && i < a->any->n_filters; i++) {
            each = implies(a->any->filters[i], b, steps);
        }
        return each;
    }
    if (b->dialect_case == DIALECT(ALL)) {
        for (size_t i = 0; each && i < b->all->n_filters; i++) {
            each = implies(a, b->all->filters[i], steps);
        }
        return each;
    }
    for (size_t i = 0; !found && b->dialect_case == DIALECT(ANY) && i < b->any->n_filters; i++) {
        found = implies(a, b->any->filters[i], steps);
    }
    for (size_t i = 0; !found && a->dialect_case == DIALECT(ALL) && i < a->all->n_filters; i++) {
        found = implies(a->all->filters[i], b, steps);
    }
    if (found || is_every_type(b)) {
        return true;
    }
    if (has_values(a) && has_values(b)) {
        return values_imply(a, b);
    }
    return a->dialect_case == b->dialect_case && is_same(a, b);
}

bool broker_filters_imply(struct broker_filters a, struct broker_filters b)
{
    filter_list lists[] = {{.n_filters = a.n, .filters = a.items},
                           {.n_filters = b.n, .filters = b.items}};
    filter x = {.dialect_case = DIALECT(ALL), .all = &lists[0]};
    filter y = {.dialect_case = DIALECT(ALL), .all = &lists[1]};
    unsigned steps = 20000;
    return implies(&x, &y, &steps);
}

/* ---- union ---- */

static filter *list_filter(struct chassis_arena *arena, struct broker_filters list, bool any)
{
    if (list.n == 1) {
        return list.items[0];
    }
    filter *f = chassis_message_new(arena, &draft__events__v1__filter__descriptor);
    f->dialect_case = any ? DIALECT(ANY) : DIALECT(ALL);
    f->all = chassis_message_new(arena, &draft__events__v1__filter__filters__descriptor);
    f->all->filters = list.items;
    f->all->n_filters = list.n;
    return f;
}

/* An event matches `filters` if it matches one of the result. */
static struct broker_filters alternatives_of(struct chassis_arena *arena,
                                             struct broker_filters filters)
{
    filter *f = list_filter(arena, filters, false);
    return f->dialect_case == DIALECT(ANY)
               ? (struct broker_filters){f->any->filters, f->any->n_filters}
               : only(arena, f);
}

/* Adds `f` unless an alternative includes it, and drops those that it includes. */
static void add_alternative(struct broker_filters *list, filter *f)
{
    struct broker_filters added = {&f, 1};
    size_t kept = 0;
    for (size_t i = 0; i < list->n; i++) {
        if (broker_filters_imply(added, (struct broker_filters){&list->items[i], 1})) {
            return;
        }
    }
    for (size_t i = 0; i < list->n; i++) {
        if (!broker_filters_imply((struct broker_filters){&list->items[i], 1}, added)) {
            list->items[kept++] = list->items[i];
        }
    }
    list->items[kept] = f;
    list->n = kept + 1;
}

struct broker_filters broker_filters_either(struct chassis_arena *arena, struct broker_filters a,
                                            struct broker_filters b)
{
    struct broker_filters first = alternatives_of(arena, a), second = alternatives_of(arena, b);
    struct broker_filters list = {
        chassis_arena_alloc(arena, (first.n + second.n) * sizeof(filter *)), first.n};
    memcpy(list.items, first.items, first.n * sizeof(filter *));
    for (size_t i = 0; i < second.n; i++) {
        add_alternative(&list, second.items[i]);
    }
    return only(arena, list_filter(arena, list, true));
}

/* ---- widening ---- */

/* Whether `f` has a condition on the attribute. NULL stands for SQL. */
static bool names(const filter *f, const char *attribute)
{
    bool found = f->dialect_case == DIALECT(SQL) && attribute == NULL;
    for (size_t i = 0; !found && attribute != NULL && has_values(f) && i < f->exact->n_values;
         i++) {
        found = strcmp(f->exact->values[i]->key, attribute) == 0;
    }
    for (size_t i = 0; !found && has_list(f) && i < f->all->n_filters; i++) {
        found = names(f->all->filters[i], attribute);
    }
    return found;
}

static bool share_an_attribute(const filter *f, const filter *other)
{
    bool found = f->dialect_case == DIALECT(SQL) && names(other, NULL);
    for (size_t i = 0; !found && has_values(f) && i < f->exact->n_values; i++) {
        found = names(other, f->exact->values[i]->key);
    }
    for (size_t i = 0; !found && has_list(f) && i < f->all->n_filters; i++) {
        found = share_an_attribute(f->all->filters[i], other);
    }
    return found;
}

/* Only the group's conditions on attributes that the member names are widened. The others stay: with
 * them an operator has given the group a part of the events, such as those of one subject. */
bool broker_filters_widen(struct chassis_arena *arena, struct broker_filters group,
                          struct broker_filters wanted, struct broker_filters *ret_wider)
{
    if (group.n == 0 || wanted.n == 0) {
        return false;
    }
    const filter *asked = list_filter(arena, wanted, false);
    struct broker_filters kept = {chassis_arena_alloc(arena, group.n * sizeof(filter *)), 0};
    struct broker_filters shared = {chassis_arena_alloc(arena, group.n * sizeof(filter *)), 0};
    for (size_t i = 0; i < group.n; i++) {
        struct broker_filters *part = share_an_attribute(group.items[i], asked) ? &shared : &kept;
        part->items[part->n++] = group.items[i];
    }
    if (shared.n == 0 || broker_filters_imply(wanted, shared)) {
        return false;
    }
    struct broker_filters wider =
        broker_filters_plain(broker_filters_either(arena, shared, wanted));
    if (wider.n != 0) {
        kept.items[kept.n++] = wider.items[0];
    }
    *ret_wider = kept;
    return true;
}
