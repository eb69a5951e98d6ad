/* Functions of lists and maps. Items are equal as they are for DISTINCT. */
#include <stdlib.h>

#include "drasi/language/expr.h"

/* Of pointers into one list. Equal items keep their order. */
static int by_item(const void *a, const void *b)
{
    const struct drs_value *x = *(const struct drs_value *const *)a;
    const struct drs_value *y = *(const struct drs_value *const *)b;
    int order = drs_value_order(*x, *y);
    return order != 0 ? order : (x > y) - (x < y);
}

static struct drs_value run_distinct(const struct drs_call *c)
{
    struct drs_list list = c->args[0].list;
    struct drs_value *items = drs_eval_values(c->eval, list.count);
    if (items == NULL ||
        !drs_eval_spend(c->eval, list.count, (uint64_t)list.count * DRS_VALUE_BYTES)) {
        return drs_null();
    }
    const struct drs_value **sorted = DRS_NEW(c->eval->arena, const struct drs_value *, list.count);
    bool *is_first = DRS_NEW(c->eval->arena, bool, list.count);
    for (size_t i = 0; i < list.count; i++) {
        sorted[i] = &list.items[i];
    }
    qsort(sorted, list.count, sizeof *sorted, by_item);
    for (size_t i = 0; i < list.count; i++) {
        is_first[sorted[i] - list.items] =
            i == 0 || drs_value_order(*sorted[i - 1], *sorted[i]) != 0;
    }
    size_t count = 0;
    for (size_t i = 0; i < list.count; i++) {
        if (is_first[i]) {
            items[count++] = list.items[i];
        }
    }
    return drs_list(items, count);
}

static struct drs_value run_index_of(const struct drs_call *c)
{
    struct drs_list list = c->args[0].list;
    for (size_t i = 0; i < list.count; i++) {
        if (drs_value_order(list.items[i], c->args[1]) == 0) {
            return drs_integer((int64_t)i);
        }
    }
    return drs_integer(-1);
}

static struct drs_value run_insert(const struct drs_call *c)
{
    struct drs_list list = c->args[0].list;
    int64_t at = c->args[1].integer;
    if (at < 0 || at > (int64_t)list.count) {
        return drs_null();
    }
    struct drs_value *items = drs_eval_values(c->eval, (uint64_t)list.count + 1);
    if (items == NULL) {
        return drs_null();
    }
    for (size_t i = 0; i < list.count; i++) {
        items[i + (i >= (size_t)at)] = list.items[i];
    }
    items[at] = c->args[2];
    struct drs_value longer = drs_list(items, list.count + 1);
    return drs_eval_charge(c->eval, longer) <= DRS_DEPTH_MAX ? longer : drs_null();
}

/* Of equal keys, that of the second map counts. */
static struct drs_value run_merge(const struct drs_call *c)
{
    struct drs_map a = c->args[0].map, b = c->args[1].map;
    struct drs_entry *entries = DRS_NEW(c->eval->arena, struct drs_entry, a.count + b.count);
    for (size_t i = 0; i < a.count + b.count; i++) {
        entries[i] = i < a.count ? a.entries[i] : b.entries[i - a.count];
    }
    struct drs_value merged = drs_map_value(drs_map_make(entries, a.count + b.count));
    drs_eval_charge(c->eval, merged);
    return merged;
}

const struct drs_function drs_list_functions[] = {
    {"coll.distinct", "l", run_distinct, 0, FUNCTION_PASSES},
    {"coll.indexOf", "la", run_index_of, 0, 0},
    {"coll.insert", "lia", run_insert, 0, FUNCTION_PASSES | FUNCTION_TAKES_NULL},
    {"#merge", "mm", run_merge, 0, FUNCTION_PASSES},
    {0},
};
