/* Runs clause after clause over all rows. The last evaluation matters to functions of history only. */
#include <stdlib.h>

#include "drasi/operators/naive_parts.h"

struct naive_row *drs_naive_add(struct drs_naive *n, struct naive_rows *rows,
                                const struct naive_row *from, unsigned kept, unsigned width)
{
    drs_eval_spend(&n->eval, 1, 2 * sizeof *from + (uint64_t)width * DRS_VALUE_BYTES);
    rows->items = drs_grow(n->eval.arena, rows->items, rows->count, sizeof *from);
    struct naive_row *row = &rows->items[rows->count++];
    *row = *from;
    row->values = DRS_NEW(n->eval.arena, struct drs_value, width);
    for (unsigned i = 0; i < width; i++) {
        row->values[i] = i < kept ? from->values[i] : drs_null();
    }
    return row;
}

void drs_naive_identify(struct drs_naive *n, struct naive_row *row, struct drs_value part)
{
    if (drs_eval_exhausted(&n->eval)) {
        return;
    }
    struct chassis_buf bytes = {0};
    chassis_buf_append_view(&bytes, row->identity);
    drs_key_encode(part, &bytes);
    drs_eval_spend(&n->eval, 0, bytes.len);
    row->identity = chassis_arena_take(n->eval.arena, &bytes);
}

static int by_identity(const void *a, const void *b)
{
    return chassis_view_cmp(((const struct naive_row *)a)->identity,
                            ((const struct naive_row *)b)->identity);
}

void drs_naive_sort_rows(struct naive_rows rows)
{
    if (rows.count > 1) {
        qsort(rows.items, rows.count, sizeof *rows.items, by_identity);
    }
}

static int by_order(const void *a, const void *b)
{
    const struct drs_value *x = a, *y = b;
    return drs_value_order(*x, *y);
}

void drs_naive_sort_values(struct drs_value *values, size_t count)
{
    qsort(values, count, sizeof *values, by_order);
}

const struct naive_row *drs_naive_last(const struct drs_naive *n, const struct drs_clause *clause,
                                       const struct naive_row *row)
{
    struct naive_rows last = n->last[clause - n->query->clauses];
    return last.count != 0 ? bsearch(row, last.items, last.count, sizeof *row, by_identity) : NULL;
}

static void unwind(struct drs_naive *n, const struct drs_clause *c, const struct naive_row *row,
                   struct naive_rows *out)
{
    struct drs_value value = drs_eval(&n->eval, c->expr, row->values);
    struct drs_list list =
        value.type == DRS_LIST ? value.list : (struct drs_list){&value, value.type != DRS_NULL};
    for (size_t i = 0; i < list.count && !drs_eval_exhausted(&n->eval); i++) {
        struct naive_row *added = drs_naive_add(n, out, row, c->width_in, c->width_out);
        added->values[c->width_in] = list.items[i];
        drs_naive_identify(n, added, drs_integer((int64_t)i));
    }
}

static void run_row(struct drs_naive *n, const struct drs_clause *c, const struct naive_row *row,
                    struct naive_rows *out)
{
    if (c->kind == DRS_CLAUSE_FILTER) {
        if (drs_is_true(drs_eval(&n->eval, c->expr, row->values))) {
            drs_naive_add(n, out, row, c->width_in, c->width_out);
        }
    } else if (c->kind == DRS_CLAUSE_PROJECT) {
        struct drs_value *values = drs_naive_add(n, out, row, 0, c->width_out)->values;
        for (size_t i = 0; i < c->expr_count; i++) {
            values[i] = drs_eval(&n->eval, c->exprs[i], row->values);
        }
    } else if (c->kind == DRS_CLAUSE_UNWIND) {
        unwind(n, c, row, out);
    } else if (c->kind == DRS_CLAUSE_REMEMBER) {
        drs_naive_remember(n, c, row, out);
    } else {
        drs_naive_match(n, c, row, out);
    }
}

static int by_rank(const void *left, const void *right)
{
    struct drs_list a = ((const struct drs_value *)left)->list;
    struct drs_list b = ((const struct drs_value *)right)->list;
    int order = drs_value_order(a.items[a.count], b.items[b.count]);
    return order != 0 ? order : by_order(left, right);
}

/* Equal ranks stay in the order of `in`. */
static struct naive_rows slice(struct drs_naive *n, const struct drs_clause *c,
                               struct naive_rows in)
{
    struct naive_rows out = {0};
    struct drs_value *pairs = DRS_NEW(n->eval.arena, struct drs_value, in.count);
    for (size_t i = 0; i < in.count; i++) {
        struct drs_value *pair = DRS_NEW(n->eval.arena, struct drs_value, 2);
        pair[0] = c->expr != NULL ? drs_eval(&n->eval, c->expr, in.items[i].values) : drs_null();
        pair[1] = drs_integer((int64_t)i);
        pairs[i] = drs_list(pair, 2);
    }
    drs_naive_sort_values(pairs, in.count);
    for (uint64_t i = c->skip; i < in.count && i - c->skip < c->limit; i++) {
        drs_naive_add(n, &out, &in.items[pairs[i].list.items[1].integer], c->width_in, c->width_in);
    }
    return out;
}

/* A branch ends before the next one, or before the union. */
static struct naive_rows unite(struct drs_naive *n, const struct drs_clause *c)
{
    struct naive_rows out = {0};
    for (size_t end = 1; n->query->clauses + end <= c; end++) {
        struct naive_rows rows = n->last[end - 1];
        bool ends = n->query->clauses[end].first || n->query->clauses + end == c;
        for (size_t i = 0; ends && i < rows.count && !drs_eval_exhausted(&n->eval); i++) {
            struct naive_row *row =
                drs_naive_add(n, &out, &rows.items[i], c->width_in, c->width_in);
            drs_naive_identify(n, row, drs_integer((int64_t)end));
        }
    }
    return out;
}

static struct naive_rows run_clause(struct drs_naive *n, const struct drs_clause *c,
                                    struct naive_rows in)
{
    struct naive_rows out = {0};
    if (c->kind == DRS_CLAUSE_GROUP) {
        out = drs_naive_group(n, c, in);
    } else if (c->kind == DRS_CLAUSE_SLICE) {
        out = slice(n, c, in);
    } else if (c->kind == DRS_CLAUSE_UNION) {
        out = unite(n, c);
    } else {
        for (size_t i = 0; i < in.count && !drs_eval_exhausted(&n->eval); i++) {
            run_row(n, c, &in.items[i], &out);
        }
    }
    for (size_t i = 0; i < out.count; i++) {
        struct naive_row *row = &out.items[i];
        const struct naive_row *last = drs_naive_last(n, c, row);
        row->touched |= last == NULL || !drs_value_same(drs_list(last->values, c->width_out),
                                                        drs_list(row->values, c->width_out));
    }
    drs_naive_sort_rows(out);
    return out;
}

int drs_naive_evaluate(struct drs_naive *n, int64_t time_ms, int64_t now_ms,
                       struct chassis_error *err)
{
    n->eval.arena = &n->arenas[++n->evaluations % 2];
    chassis_arena_fini(n->eval.arena);
    chassis_arena_init(n->eval.arena, NULL, 0, 0);
    n->eval.steps = 0;
    n->eval.bytes = n->lasting.used;
    n->time_ms = time_ms;
    n->now_ms = now_ms;
    n->due_ms = INT64_MAX;
    drs_naive_survey(n);
    struct naive_rows one = {&(struct naive_row){0}, 1}, rows = one;
    for (size_t i = 0; i < n->query->clause_count; i++) {
        const struct drs_clause *c = &n->query->clauses[i];
        rows = n->last[i] = run_clause(n, c, c->first ? one : rows);
    }
    struct drs_value *result = DRS_NEW(n->eval.arena, struct drs_value, rows.count);
    for (size_t i = 0; i < rows.count; i++) {
        result[i] = drs_list(rows.items[i].values, n->query->columns.count);
        drs_eval_charge(&n->eval, result[i]);
    }
    if (drs_eval_exhausted(&n->eval)) {
        return chassis_error_set(
            err, CHASSIS_RESOURCE_EXHAUSTED,
            "the query needs more than %llu steps or 64 MiB; try it on fewer elements",
            (unsigned long long)n->eval.steps_max);
    }
    qsort(result, rows.count, sizeof *result, n->query->ordered ? by_rank : by_order);
    n->result = (struct drs_list){result, rows.count};
    return 0;
}

int64_t drs_naive_due_ms(const struct drs_naive *n)
{
    return n->due_ms;
}

struct drs_list drs_naive_rows(const struct drs_naive *n)
{
    return n->result;
}

const struct drs_expr *drs_naive_failed(const struct drs_naive *n)
{
    return n->eval.failed;
}
