/* Aggregates, from all rows of a group. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "drasi/language/decimal.h"
#include "drasi/operators/naive_parts.h"

/* An exact sum is written in base 65,536, as on paper. Digit ONES has the weight 1. */
enum { BASE_BITS = 16, BASE = 1 << BASE_BITS, ONES = 72, DIGITS = 142 };

static void add_exactly(int64_t *digits, struct drs_value number)
{
    int64_t whole = number.integer;
    int exponent = 0;
    if (number.type == DRS_FLOAT) {
        whole = (int64_t)ldexp(frexp(number.real, &exponent), 53);
        exponent -= 53;
    }
    int bit = ONES * BASE_BITS + exponent;
    for (int i = bit / BASE_BITS; whole != 0; i++, whole /= BASE) {
        digits[i] += whole % BASE * ((int64_t)1 << bit % BASE_BITS);
    }
}

/* Afterwards only the top digit can be negative. */
static void carry(int64_t *digits)
{
    for (size_t i = 0; i + 1 < DIGITS; i++) {
        int64_t low = digits[i] & (BASE - 1);
        digits[i + 1] += (digits[i] - low) / BASE;
        digits[i] = low;
    }
}

/* strtod does the one rounding. */
static struct drs_value quotient(int64_t *digits, int64_t divisor)
{
    bool negative = digits[DIGITS - 1] < 0;
    for (size_t i = 0; negative && i < DIGITS; i++) {
        digits[i] = -digits[i];
    }
    carry(digits);
    char text[4 * DIGITS + 16], *out = stpcpy(text, negative ? "-0x" : "0x");
    int64_t rest = 0;
    for (size_t i = DIGITS; i-- > 0; rest %= divisor) {
        rest = rest * BASE + digits[i];
        for (int shift = BASE_BITS - 4; shift >= 0; shift -= 4) {
            *out++ = "0123456789abcdef"[(rest / divisor) >> shift & 15];
        }
    }
    snprintf(out, 12, ".%dp-%d", rest != 0, ONES * BASE_BITS);
    return drs_float(strtod(text, NULL));
}

static struct drs_value sum_of(const struct drs_value *values, size_t count, bool mean)
{
    int64_t digits[DIGITS] = {0}, numbers = 0, whole = 0;
    bool has_float = false;
    for (size_t i = 0; i < count; i++) {
        if (drs_is_number(values[i])) {
            add_exactly(digits, values[i]);
            has_float |= values[i].type == DRS_FLOAT;
            numbers++;
        }
    }
    carry(digits);
    if (mean || has_float) {
        return numbers != 0 ? quotient(digits, mean ? numbers : 1) : drs_null();
    }
    for (size_t i = DIGITS; i-- > ONES;) {
        if (whole > INT64_MAX / BASE || whole < INT64_MIN / BASE) {
            return drs_null();
        }
        whole = whole * BASE + digits[i];
    }
    return drs_integer(whole);
}

/* Without DISTINCT, the other numbers are added up first. It reorders the values. */
static struct drs_value decimal_sum_of(struct drs_naive *n, const struct drs_aggregate *a,
                                       struct drs_value *values, size_t count)
{
    struct drs_value total = drs_integer(0);
    size_t numbers = 0, others = 0;
    for (size_t i = 0; i < count && total.type != DRS_NULL && !drs_eval_exhausted(&n->eval); i++) {
        numbers += drs_is_number(values[i]);
        if (values[i].type == DRS_DECIMAL || (a->distinct && drs_is_number(values[i]))) {
            total = drs_decimal_compute('+', total, values[i], n->eval.arena);
            drs_eval_charge(&n->eval, total);
        } else {
            values[others++] = values[i];
        }
    }
    struct drs_value rest = sum_of(values, others, false);
    if (total.type == DRS_NULL || rest.type == DRS_NULL) {
        return drs_null();
    }
    total = drs_decimal_compute('+', total, rest, n->eval.arena);
    return a->kind == DRS_AVG && total.type != DRS_NULL
               ? drs_decimal_compute('/', total, drs_integer((int64_t)numbers), n->eval.arena)
               : total;
}

static struct drs_value canonical(struct drs_naive *n, struct drs_value value)
{
    drs_eval_charge(&n->eval, value);
    return drs_eval_exhausted(&n->eval) ? drs_null() : drs_value_canonical(value, n->eval.arena);
}

static struct drs_value aggregate(struct drs_naive *n, const struct drs_aggregate *a,
                                  const struct naive_row *rows, size_t row_count)
{
    if (!drs_eval_spend(&n->eval, 1, (uint64_t)row_count * DRS_VALUE_BYTES)) {
        return drs_null();
    }
    struct drs_value *values = DRS_NEW(n->eval.arena, struct drs_value, row_count);
    bool ordered = a->distinct || a->kind >= DRS_MIN, decimals = false, decimal_numbers = false;
    for (size_t i = 0; i < row_count; i++) {
        values[i] = drs_eval(&n->eval, a->argument, rows[i].values);
        decimals |= drs_decimal_within(values[i]);
        decimal_numbers |= values[i].type == DRS_DECIMAL;
        values[i] = ordered ? canonical(n, values[i]) : values[i];
    }
    if (ordered) {
        drs_naive_sort_values(values, row_count);
    }
    size_t count = 0;
    for (size_t i = 0; i < row_count; i++) {
        if (values[i].type != DRS_NULL &&
            !(a->distinct && count != 0 && drs_value_same(values[count - 1], values[i]))) {
            values[count++] = values[i];
        }
    }
    for (size_t i = 0; decimals && a->kind >= DRS_MIN && i < count; i++) {
        values[i] = drs_decimal_of(values[i], n->eval.arena);
    }
    if (a->kind == DRS_SUM || a->kind == DRS_AVG) {
        return decimal_numbers ? decimal_sum_of(n, a, values, count)
                               : sum_of(values, count, a->kind == DRS_AVG);
    }
    if (a->kind == DRS_MIN || a->kind == DRS_MAX) {
        return count == 0 ? drs_null() : values[a->kind == DRS_MIN ? 0 : count - 1];
    }
    return a->kind == DRS_COUNT ? drs_integer((int64_t)count) : drs_list(values, count);
}

bool drs_naive_holds_changed(const struct drs_naive *n, struct drs_value value)
{
    if (drs_is_element(value)) {
        return value.element->number != 0 && n->items[value.element->number - 1]->changed;
    }
    bool is_map = value.type == DRS_MAP;
    for (size_t i = is_map                   ? value.map.count
                    : value.type == DRS_LIST ? value.list.count
                                             : 0;
         i-- > 0;) {
        if (drs_naive_holds_changed(n, is_map ? value.map.entries[i].value : value.list.items[i])) {
            return true;
        }
    }
    return false;
}

static void add_group(struct drs_naive *n, const struct drs_clause *c, const struct naive_row *rows,
                      size_t count, struct naive_rows *out)
{
    struct naive_row *group = drs_naive_add(n, out, &(struct naive_row){0}, 0, c->width_out);
    for (size_t i = 0; i < c->expr_count; i++) {
        group->values[i] = canonical(n, drs_eval(&n->eval, c->exprs[i], rows->values));
        bool decimals = false;
        for (size_t k = 0; !decimals && k < count; k++) {
            struct drs_eval again = n->eval; /* it has been paid for */
            decimals = drs_decimal_within(drs_eval(&again, c->exprs[i], rows[k].values));
        }
        group->values[i] =
            decimals ? drs_decimal_of(group->values[i], n->eval.arena) : group->values[i];
    }
    for (size_t i = 0; i < c->aggregate_count; i++) {
        group->values[c->expr_count + i] = aggregate(n, &c->aggregates[i], rows, count);
    }
    for (size_t i = 0; i < count; i++) {
        group->identity = rows[i].identity;
        group->time_ms = rows[i].time_ms > group->time_ms ? rows[i].time_ms : group->time_ms;
    }
    group->touched = drs_naive_holds_changed(n, drs_list(group->values, c->width_out));
}

struct naive_rows drs_naive_group(struct drs_naive *n, const struct drs_clause *c,
                                  struct naive_rows in)
{
    struct naive_rows keyed = {0}, out = {0};
    for (size_t i = 0; i < in.count && !drs_eval_exhausted(&n->eval); i++) {
        struct naive_row *row = drs_naive_add(n, &keyed, &in.items[i], c->width_in, c->width_in);
        row->identity.len = 0;
        for (size_t k = 0; k < c->expr_count; k++) {
            drs_naive_identify(n, row, drs_eval(&n->eval, c->exprs[k], row->values));
        }
    }
    drs_naive_sort_rows(keyed);
    for (size_t first = 0, end = 1; first < keyed.count && !drs_eval_exhausted(&n->eval); end++) {
        if (end == keyed.count ||
            !chassis_view_eq(keyed.items[first].identity, keyed.items[end].identity)) {
            add_group(n, c, &keyed.items[first], end - first, &out);
            first = end;
        }
    }
    if (in.count == 0 && c->expr_count == 0) {
        add_group(n, c, &(struct naive_row){0}, 0, &out);
    }
    return out;
}
