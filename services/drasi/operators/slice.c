/* The operator Slice: SKIP and LIMIT.
 *
 * It stores all its rows by rank and identity. Two cuts divide them into those that are skipped, those
 * that pass, and the rest. A row that goes or comes moves each cut by one row at most.
 */
#include <stdlib.h>

#include "drasi/indexes/sorted.h"
#include "drasi/operators/run.h"

enum { SKIPPED, PASSED, CUTS };

/* The keys below `bound` are before it. */
struct cut {
    struct chassis_view bound;
    uint64_t count;
};

struct slice {
    struct drs_run *run;
    const struct drs_clause *clause;
    struct drs_sorted rows;
    struct cut cuts[2][CUTS];  /* by side */
    struct chassis_view *come; /* the keys of the rows that come, sorted */
    size_t n_come;
    struct drs_wakes crossed; /* the keys that a cut has moved over */
};

static bool is_before(struct chassis_view key, struct cut cut)
{
    return chassis_view_cmp(key, cut.bound) < 0;
}

static bool passes(const struct slice *s, struct chassis_view key, enum drs_side side)
{
    return !is_before(key, s->cuts[side][SKIPPED]) && is_before(key, s->cuts[side][PASSED]);
}

static struct chassis_view cut_key(const struct slice *s, unsigned cut, struct replica_key *key)
{
    drs_run_key(s->run, s->clause, key);
    return drs_key_number(key, cut);
}

static void load_cut(struct slice *s, unsigned cut)
{
    struct drs_stored_group stored = {0};
    struct replica_key key;
    replica_change_get(s->run->graph->change, &drs_table_groups, cut_key(s, cut, &key), false,
                       &stored);
    s->cuts[DRS_BEFORE][cut] = s->cuts[DRS_AFTER][cut] =
        (struct cut){drs_run_copy(s->run, stored.accumulators), stored.rows};
}

static void store_cut(const struct slice *s, unsigned cut)
{
    struct cut before = s->cuts[DRS_BEFORE][cut], after = s->cuts[DRS_AFTER][cut];
    struct replica_key key;
    if (before.count != after.count || !chassis_view_eq(before.bound, after.bound)) {
        replica_change_put(s->run->graph->change, &drs_table_groups, cut_key(s, cut, &key),
                           &(struct drs_stored_group){after.count, .accumulators = after.bound});
    }
}

/* Stores a row that comes, and removes one that goes. Returns its key. */
static struct chassis_view take(struct slice *s, const struct drs_row *row)
{
    struct drs_run *run = s->run;
    struct drs_value rank =
        s->clause->expr != NULL ? drs_eval(&run->eval, s->clause->expr, row->values) : drs_null();
    chassis_buf_clear(run->scratch);
    chassis_buf_append_view(run->scratch, rank.type == DRS_TEXT ? rank.text : chassis_view("", 0));
    chassis_buf_append_view(run->scratch, row->identity);
    struct chassis_view key = drs_run_copy(run, chassis_buf_view(run->scratch));
    drs_eval_spend(&run->eval, 1 + key.len / DRS_STEP_BYTES, 0);
    if (row->side == DRS_AFTER) {
        struct drs_stored_row stored = drs_run_store_row(run, row, s->clause->width_in);
        drs_sorted_put(run->graph->change, s->rows, key, &stored);
        s->come[s->n_come++] = key;
    } else if (!drs_sorted_del(run->graph->change, s->rows, key)) {
        drs_run_fail(run, "SKIP or LIMIT has lost a row: upgrade the query");
    }
    for (struct cut *cut = s->cuts[DRS_AFTER]; cut < s->cuts[DRS_AFTER] + CUTS; cut++) {
        if (is_before(key, *cut)) {
            cut->count = row->side == DRS_AFTER ? cut->count + 1 : cut->count - 1;
        }
    }
    return key;
}

/* Moves the cut until `wanted` rows are before it, or all. */
static void move_cut(struct slice *s, struct cut *cut, uint64_t wanted)
{
    struct drs_run *run = s->run;
    while (cut->count != wanted && drs_eval_spend(&run->eval, 1, 0)) {
        bool forward = cut->count < wanted;
        int r = drs_sorted_seek(run->graph->change->txn, s->rows, cut->bound,
                                forward ? DRS_AT_OR_AFTER : DRS_LAST_BEFORE, run->scratch);
        if (r == CHASSIS_NOT_FOUND && forward) {
            return;
        }
        if (r != 0) {
            replica_change_damaged("the rows of a LIMIT cannot be walked");
        }
        drs_wakes_add(&s->crossed, chassis_buf_view(run->scratch), run->eval.arena);
        if (forward) {
            chassis_buf_append_byte(run->scratch, 0); /* the least key behind it */
        }
        cut->bound = drs_run_copy(run, chassis_buf_view(run->scratch));
        cut->count = forward ? cut->count + 1 : cut->count - 1;
    }
}

static int by_key(const void *a, const void *b)
{
    return chassis_view_cmp(*(const struct chassis_view *)a, *(const struct chassis_view *)b);
}

/* Sends a row that has not changed, if it has entered or left the slice. One that both cuts have
 * moved over has done neither. */
static void emit_crossed(struct slice *s, struct chassis_view key, struct drs_rows *out)
{
    struct drs_run *run = s->run;
    struct drs_stored_row stored = {0};
    struct replica_key room;
    bool enters = passes(s, key, DRS_AFTER);
    if (enters == passes(s, key, DRS_BEFORE) || (!enters && run->injected == DRS_INJECTED_SLICE) ||
        bsearch(&key, s->come, s->n_come, sizeof key, by_key) != NULL) {
        return;
    }
    replica_change_get(run->graph->change, s->rows.table, drs_sorted_place(s->rows, key, &room),
                       false, &stored);
    struct drs_row row = drs_run_load_row(run, &stored, s->clause->width_in);
    row.side = enters ? DRS_AFTER : DRS_BEFORE;
    drs_run_emit(run, out, row);
}

void drs_slice(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
               struct drs_rows *out)
{
    if (in.n == 0) {
        return;
    }
    uint64_t number = (uint64_t)(clause - run->plan->query->clauses);
    struct slice s = {run, clause, .rows = {&drs_table_matches, run->build, number}};
    struct chassis_view *keys = DRS_NEW(run->eval.arena, struct chassis_view, in.n);
    s.come = DRS_NEW(run->eval.arena, struct chassis_view, in.n);
    load_cut(&s, SKIPPED);
    load_cut(&s, PASSED);
    for (enum drs_side side = DRS_BEFORE; side <= DRS_AFTER; side++) {
        for (size_t i = 0; i < in.n && drs_run_ok(run); i++) {
            if (in.items[i].side == side) {
                keys[i] = take(&s, &in.items[i]);
            }
        }
    }
    move_cut(&s, &s.cuts[DRS_AFTER][SKIPPED], clause->skip);
    move_cut(&s, &s.cuts[DRS_AFTER][PASSED],
             clause->limit != UINT64_MAX ? clause->skip + clause->limit : UINT64_MAX);
    store_cut(&s, SKIPPED);
    store_cut(&s, PASSED);
    for (size_t i = 0; i < in.n && drs_run_ok(run); i++) {
        if (passes(&s, keys[i], in.items[i].side)) {
            drs_run_emit(run, out, in.items[i]);
        }
    }
    qsort(s.come, s.n_come, sizeof *s.come, by_key);
    for (size_t i = 0; i < s.crossed.n && drs_run_ok(run); i++) {
        emit_crossed(&s, s.crossed.items[i], out);
    }
}
