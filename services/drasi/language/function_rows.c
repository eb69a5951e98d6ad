/* Functions of paths, and those that serve the order of rows and statistics. */
#include <math.h>
#include <stdlib.h>

#include "drasi/language/expr.h"

/* --- paths --- */

/* Of nodes, relations and trails. Null if one of them is. */
static struct drs_value run_path(const struct drs_call *call)
{
    struct drs_list parts = call->args[0].list;
    size_t count = 0;
    for (size_t i = 0; i < parts.count; i++) {
        if (parts.items[i].type == DRS_NULL) {
            return drs_null();
        }
        count += parts.items[i].type == DRS_LIST ? parts.items[i].list.count : 1;
    }
    struct drs_value *items = drs_eval_values(call->eval, count);
    for (size_t i = 0, n = 0; items != NULL && i < parts.count; i++) {
        const struct drs_value *part = &parts.items[i];
        struct drs_list run = part->type == DRS_LIST ? part->list : (struct drs_list){part, 1};
        for (size_t k = 0; k < run.count; k++) {
            items[n++] = run.items[k];
        }
    }
    return items != NULL ? drs_list(items, count) : drs_null();
}

static bool is_path(struct drs_list list)
{
    bool fits = list.count % 2 == 1;
    for (size_t i = 0; fits && i < list.count; i++) {
        fits = list.items[i].type == (i % 2 == 0 ? DRS_NODE : DRS_RELATION);
    }
    return fits;
}

/* The variant is the type to take, or DRS_INTEGER for the number of relations. */
static struct drs_value run_of_path(const struct drs_call *call)
{
    struct drs_list path = call->args[0].list;
    size_t first = call->variant != DRS_NODE, count = path.count / 2 + 1 - first;
    if (!is_path(path)) {
        return drs_eval_fail(call->eval);
    }
    if (call->variant == DRS_INTEGER) {
        return drs_integer((int64_t)count);
    }
    struct drs_value *items = drs_eval_values(call->eval, count);
    for (size_t i = 0; items != NULL && i < count; i++) {
        items[i] = path.items[first + 2 * i];
    }
    return items != NULL ? drs_list(items, count) : drs_null();
}

/* --- order --- */

/* Six bits become one character, so that texts compare as the bytes do. */
static struct drs_value sorting_text(struct drs_eval *eval, struct chassis_view bytes)
{
    size_t len = (bytes.len * 4 + 2) / 3;
    uint8_t *text = drs_eval_bytes(eval, len);
    for (size_t i = 0; text != NULL && i < len; i++) {
        size_t at = i * 3 / 4;
        unsigned two =
            (unsigned)bytes.data[at] << 8 | (at + 1 < bytes.len ? bytes.data[at + 1] : 0);
        text[i] = (uint8_t)('0' + (two >> (10 - i * 6 % 8) & 63));
    }
    return text != NULL ? drs_text(chassis_view(text, len)) : drs_null();
}

/* Of the keys of ORDER BY, and a text with the flags of each. */
static struct drs_value run_rank(const struct drs_call *call)
{
    struct drs_list keys = call->args[0].list;
    struct chassis_view flags = call->args[1].text;
    struct chassis_buf bytes = {0};
    for (size_t i = 0; i < keys.count && i < flags.len; i++) {
        size_t start = bytes.len;
        if (keys.items[i].type == DRS_NULL && (flags.data[i] & DRS_SORT_NULL_LEAST) != 0) {
            chassis_buf_append_byte(&bytes, 0);
        } else {
            drs_key_encode_ordered(keys.items[i], &bytes);
        }
        for (size_t k = start; (flags.data[i] & DRS_SORT_DESCENDING) != 0 && k < bytes.len; k++) {
            bytes.data[k] ^= 0xff;
        }
    }
    struct drs_value rank = sorting_text(call->eval, chassis_buf_view(&bytes));
    chassis_buf_fini(&bytes);
    return rank;
}

static struct drs_value run_ranked(const struct drs_call *call)
{
    struct drs_value *pair = drs_eval_values(call->eval, 2);
    if (pair == NULL) {
        return drs_null();
    }
    pair[0] = call->args[0];
    pair[1] = call->args[1];
    return drs_list(pair, 2);
}

static int by_value_then_place(const void *left, const void *right)
{
    const struct drs_value *a = *(const struct drs_value *const *)left;
    const struct drs_value *b = *(const struct drs_value *const *)right;
    int order = drs_value_order(*a, *b);
    return order != 0 ? order : (a > b) - (a < b);
}

/* Keeps the first of equal items, none of which is null. Returns how many remain. */
static size_t drop_repeats(struct drs_eval *eval, struct drs_value *items, size_t count)
{
    struct drs_value **sorted = DRS_NEW(eval->arena, struct drs_value *, count);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        sorted[i] = &items[i];
    }
    qsort((void *)sorted, count, sizeof *sorted, by_value_then_place);
    for (size_t i = count; i > 1; i--) {
        if (drs_value_order(*sorted[i - 1], *sorted[i - 2]) == 0) {
            *sorted[i - 1] = drs_null();
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (items[i].type != DRS_NULL) {
            items[kept++] = items[i];
        }
    }
    return kept;
}

/* The values of a list of #ranked. The variant is DISTINCT. */
static struct drs_value run_unranked(const struct drs_call *call)
{
    struct drs_list pairs = call->args[0].list;
    struct drs_value *items = drs_eval_values(call->eval, pairs.count);
    if (items == NULL) {
        return drs_null();
    }
    for (size_t i = 0; i < pairs.count; i++) {
        struct drs_value pair = pairs.items[i];
        items[i] = pair.type == DRS_LIST && pair.list.count == 2 ? pair.list.items[1] : pair;
    }
    return drs_list(items,
                    call->variant ? drop_repeats(call->eval, items, pairs.count) : pairs.count);
}

/* --- statistics --- */

/* A point in time counts as its milliseconds. Null for other values. */
static struct drs_value number_of(struct drs_value value)
{
    int64_t ms;
    return drs_is_number(value) ? value : drs_moment_ms(value, &ms) ? drs_integer(ms) : drs_null();
}

/* The first argument as a decimal, if all are numbers. */
static struct drs_value run_sample(const struct drs_call *call)
{
    struct drs_value first = number_of(call->args[0]);
    if (first.type == DRS_NULL || number_of(call->args[call->count - 1]).type == DRS_NULL) {
        return drs_null();
    }
    first = drs_decimal_of(first, call->eval->arena);
    drs_eval_charge(call->eval, first);
    return first;
}

/* Its parameter takes only numbers, so anything else counts as a failure. */
static struct drs_value run_number(const struct drs_call *call)
{
    return call->args[0];
}

/* Of a sorted list of numbers, as SQL defines it. The variant interpolates. */
static struct drs_value run_percentile(const struct drs_call *call)
{
    struct drs_list list = call->args[0].list;
    double fraction = drs_real_of(call->args[1]);
    if (!(fraction >= 0 && fraction <= 1)) {
        return drs_eval_fail(call->eval);
    }
    if (list.count == 0 || !drs_is_number(list.items[0])) {
        return drs_null();
    }
    double rank = fraction * (double)(call->variant ? list.count - 1 : list.count);
    size_t below = (size_t)rank;
    double share = rank - (double)below;
    if (!call->variant) {
        return list.items[share > 0 || below == 0 ? below : below - 1];
    }
    double low = drs_real_of(list.items[below]);
    double result = share > 0 ? low + share * (drs_real_of(list.items[below + 1]) - low) : low;
    return isfinite(result) ? drs_float(result) : drs_eval_fail(call->eval);
}

enum { CARRIES = FUNCTION_PASSES | FUNCTION_GIVES_NULL };

const struct drs_function drs_row_functions[] = {
    {"#path", "l", run_path, 0, CARRIES},
    {"nodes", "l", run_of_path, DRS_NODE, CARRIES},
    {"relationships", "l", run_of_path, DRS_RELATION, CARRIES},
    {"length path_length", "l", run_of_path, DRS_INTEGER, FUNCTION_GIVES_NULL},
    {"#rank", "lt", run_rank, 0, 0},
    {"#ranked", "aa", run_ranked, 0, FUNCTION_PASSES | FUNCTION_QUICK},
    {"#unranked", "l", run_unranked, false, FUNCTION_PASSES},
    {"#unranked_distinct", "l", run_unranked, true, FUNCTION_PASSES},
    {"#sample", "aA", run_sample, 0, 0},
    {"#number", "n", run_number, 0, 0},
    {"#percentileCont", "ln", run_percentile, true, FUNCTION_GIVES_NULL | FUNCTION_QUICK},
    {"#percentileDisc", "ln", run_percentile, false, FUNCTION_GIVES_NULL | FUNCTION_QUICK},
    {0},
};
