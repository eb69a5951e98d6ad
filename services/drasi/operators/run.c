/* The chain of operators, those without state, and what all share. */
#include "drasi/operators/run.h"

enum { ROW_BYTES = 48 };

void drs_run_fail(struct drs_run *run, const char *why)
{
    if (drs_run_ok(run)) {
        run->failure = why;
        run->eval.bytes = run->eval.bytes_max + 1;
    }
}

static void look_at(struct drs_run *run, struct drs_item *item)
{
    const struct drs_element *before = item->at[DRS_BEFORE], *after = item->at[DRS_AFTER];
    bool saw = drs_plan_sees(run->plan, item->source, before);
    bool sees = before == after ? saw : drs_plan_sees(run->plan, item->source, after);
    item->run = run->serial;
    item->visible[DRS_BEFORE] = saw;
    item->visible[DRS_AFTER] = sees;
    item->changed = saw != sees || (sees && before != after && drs_plan_differs(run->plan, item));
}

const struct drs_item *drs_run_item(struct drs_run *run, uint64_t number)
{
    struct drs_item *item = drs_graph_item(run->graph, number);
    if (item->run != run->serial) {
        look_at(run, item);
        size_t bytes = item->written ? 0 : item->body.len;
        run->eval.bytes += bytes;
        run->item_bytes += bytes;
    }
    run->eval.steps++;
    return item;
}

bool drs_run_holds_changed(struct drs_run *run, struct drs_value value)
{
    bool holds = drs_is_element(value) && value.element->number != 0 &&
                 drs_run_item(run, value.element->number)->changed;
    for (size_t i = 0; !holds && value.type == DRS_LIST && i < value.list.count; i++) {
        holds = drs_run_holds_changed(run, value.list.items[i]);
    }
    for (size_t i = 0; !holds && value.type == DRS_MAP && i < value.map.count; i++) {
        holds = drs_run_holds_changed(run, value.map.entries[i].value);
    }
    return holds;
}

bool drs_run_select(struct drs_run *run, struct drs_items candidates)
{
    struct drs_interests interests = run->plan->interests;
    run->changed = candidates.items;
    for (size_t i = 0; i < candidates.n; i++) {
        struct drs_item *item = candidates.items[i];
        look_at(run, item);
        if (item->changed && (drs_interests_admit(interests, item->at[DRS_AFTER]) ||
                              (run->injected != DRS_INJECTED_INTEREST &&
                               drs_interests_admit(interests, item->at[DRS_BEFORE])))) {
            run->changed[run->n_changed++] = item;
        }
    }
    return run->n_changed != 0 || run->wakes.n != 0;
}

void drs_run_note_times(struct drs_run *run)
{
    for (size_t i = 0; i < run->n_changed; i++) {
        const struct drs_item *item = run->changed[i];
        struct replica_key room;
        struct chassis_view key = drs_key_pair(&room, run->build, item->number);
        if (item->visible[DRS_AFTER] &&
            drs_interests_admit(run->plan->interests, item->at[DRS_AFTER])) {
            replica_change_put(run->graph->change, &drs_table_keys, key,
                               &(struct replica_counter){(uint64_t)run->time_ms});
        } else { /* the query would not see its deletion */
            replica_change_del(run->graph->change, &drs_table_keys, key);
        }
    }
}

int64_t drs_run_find_time(const struct drs_run *run, const struct drs_element *element)
{
    struct replica_key key;
    struct replica_counter note;
    bool noted = replica_change_get(run->graph->change, &drs_table_keys,
                                    drs_key_pair(&key, run->build, element->number), false, &note);
    int64_t time_ms = noted ? (int64_t)note.value : run->noted_since_ms;
    return time_ms < element->time_ms ? time_ms : element->time_ms;
}

struct chassis_view drs_run_key(const struct drs_run *run, const struct drs_clause *clause,
                                struct replica_key *key)
{
    return drs_key_pair(key, run->build, (uint64_t)(clause - run->plan->query->clauses));
}

void drs_run_emit(struct drs_run *run, struct drs_rows *out, struct drs_row row)
{
    run->eval.bytes += ROW_BYTES;
    row.order = (uint32_t)out->n;
    if (out->n == 0) { /* mostly one goes and one comes */
        out->items = DRS_NEW(run->eval.arena, struct drs_row, 2);
    } else if (out->n > 1) {
        out->items = drs_grow(run->eval.arena, out->items, out->n, sizeof row);
    }
    out->items[out->n++] = row;
}

struct drs_value *drs_run_values(struct drs_run *run, const struct drs_value *from, size_t n,
                                 size_t width)
{
    struct drs_value *values = DRS_NEW(run->eval.arena, struct drs_value, width);
    size_t i = 0;
    for (; i < n && i < width; i++) {
        // cppcheck-suppress nullPointer ; `from` is NULL only if n is 0
        values[i] = from[i];
    }
    for (; i < width; i++) {
        values[i] = drs_null();
    }
    run->eval.bytes += (uint64_t)width * DRS_VALUE_BYTES;
    return values;
}

struct chassis_view drs_run_copy(struct drs_run *run, struct chassis_view bytes)
{
    run->eval.bytes += bytes.len;
    return drs_copy(run->eval.arena, bytes);
}

struct chassis_view drs_run_identity(struct drs_run *run, struct chassis_view identity,
                                     uint64_t number)
{
    chassis_buf_clear(run->scratch);
    chassis_buf_append_view(run->scratch, identity);
    drs_append_number(run->scratch, number);
    return drs_run_copy(run, chassis_buf_view(run->scratch));
}

struct chassis_view drs_run_encode(struct drs_run *run, const struct drs_value *values, size_t n)
{
    chassis_buf_clear(run->scratch);
    for (size_t i = 0; i < n && run->scratch->len <= run->eval.bytes_max; i++) {
        drs_value_encode(values[i], run->scratch);
    }
    return drs_run_copy(run, chassis_buf_view(run->scratch));
}

void drs_run_charge_items(struct drs_run *run, const struct drs_value *values, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (values[i].type == DRS_LIST || values[i].type == DRS_MAP) {
            drs_eval_charge(&run->eval, values[i]);
        }
    }
}

static const struct drs_element *find_before(void *run, uint64_t number)
{
    return drs_run_ok(run) ? drs_run_item(run, number)->at[DRS_BEFORE] : NULL;
}

static const struct drs_element *find_after(void *run, uint64_t number)
{
    return drs_run_ok(run) ? drs_run_item(run, number)->at[DRS_AFTER] : NULL;
}

static const struct drs_element *find_older(void *data, uint64_t number, int64_t time_ms)
{
    struct drs_eval *eval = &((struct drs_run *)data)->eval;
    return drs_eval_spend(eval, 1, 0) ? eval->archive->find(eval->archive, eval, number, time_ms)
                                      : NULL;
}

static struct drs_value *decode(struct drs_run *run, struct chassis_view bytes, size_t n,
                                enum drs_side side, bool keys)
{
    struct drs_resolver resolver = {side == DRS_BEFORE ? find_before : find_after, run, find_older};
    struct chassis_reader in = chassis_reader(drs_run_copy(run, bytes));
    struct drs_value *values = drs_run_values(run, NULL, 0, n);
    for (size_t i = 0; i < n && drs_run_ok(run); i++) {
        values[i] = (keys ? drs_key_decode : drs_value_decode)(&in, &resolver, run->eval.arena);
        drs_run_charge_items(run, &values[i], 1);
    }
    if (in.bad) {
        drs_run_fail(run, "a value has too many lists and maps inside each other");
        return drs_run_values(run, NULL, 0, n);
    }
    return values;
}

struct drs_value *drs_run_decode(struct drs_run *run, struct chassis_view bytes, size_t n,
                                 enum drs_side side)
{
    return decode(run, bytes, n, side, false);
}

struct drs_value *drs_run_decode_keys(struct drs_run *run, struct chassis_view bytes, size_t n,
                                      enum drs_side side)
{
    return decode(run, bytes, n, side, true);
}

struct drs_stored_row drs_run_store_row(struct drs_run *run, const struct drs_row *row,
                                        size_t width)
{
    drs_eval_spend(&run->eval, 1, row->identity.len);
    return (struct drs_stored_row){row->identity, row->root_len, row->time_ms,
                                   .values = drs_run_encode(run, row->values, width)};
}

struct drs_row drs_run_load_row(struct drs_run *run, const struct drs_stored_row *stored,
                                size_t width)
{
    run->eval.steps++;
    struct drs_row row = {DRS_AFTER, .identity = drs_run_copy(run, stored->identity),
                          .root_len = stored->root_len, .time_ms = stored->time_ms};
    row.values = drs_run_decode(run, stored->values, width, DRS_AFTER);
    return row;
}

void drs_wakes_add(struct drs_wakes *wakes, struct chassis_view key, struct chassis_arena *arena)
{
    wakes->items = drs_grow(arena, wakes->items, wakes->n, sizeof key);
    wakes->items[wakes->n++] = chassis_arena_copy(arena, key);
}

static void filter(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
                   struct drs_rows *out)
{
    for (size_t i = 0; i < in.n && drs_run_ok(run); i++) {
        struct drs_value test = drs_eval(&run->eval, clause->expr, in.items[i].values);
        if (drs_is_true(test) || (run->injected == DRS_INJECTED_FILTER && test.type == DRS_NULL)) {
            drs_run_emit(run, out, in.items[i]);
        }
    }
}

static void project(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
                    struct drs_rows *out)
{
    const struct drs_query *query = run->plan->query;
    bool last = clause == &query->clauses[query->clause_count - 1];
    for (size_t i = 0; i < in.n && drs_run_ok(run); i++) {
        struct drs_row row = in.items[i];
        if (row.side == DRS_AFTER || !last) { /* Result has the columns of a row that goes */
            struct drs_value *values = drs_run_values(run, NULL, 0, clause->expr_count);
            for (size_t k = 0; k < clause->expr_count; k++) {
                values[k] = drs_eval(&run->eval, clause->exprs[k], row.values);
            }
            row.values = values;
        }
        if (run->injected != DRS_INJECTED_PROJECT || row.side == DRS_AFTER) {
            drs_run_emit(run, out, row);
        }
    }
}

static void unwind(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
                   struct drs_rows *out)
{
    for (size_t i = 0; i < in.n && drs_run_ok(run); i++) {
        struct drs_value value = drs_eval(&run->eval, clause->expr, in.items[i].values);
        struct drs_list list =
            value.type == DRS_LIST ? value.list : (struct drs_list){&value, value.type != DRS_NULL};
        for (size_t k = 0; k < list.count && drs_eval_spend(&run->eval, 1, 0); k++) {
            struct drs_row row = in.items[i];
            struct drs_value *values =
                drs_run_values(run, row.values, clause->width_in, clause->width_out);
            values[clause->width_in] = list.items[k];
            row.values = values;
            row.identity =
                drs_run_identity(run, row.identity, run->injected == DRS_INJECTED_UNWIND ? 0 : k);
            drs_run_emit(run, out, row);
        }
    }
}

static struct drs_rows begin_branch(struct drs_run *run, struct drs_rows matches, size_t clause)
{
    struct drs_rows own = {0};
    if (!run->plan->query->has_union) {
        return matches;
    }
    for (size_t i = 0; i < matches.n; i++) {
        if (matches.items[i].branch == clause) {
            drs_run_emit(run, &own, matches.items[i]);
        }
    }
    return own;
}

/* The number of the branch goes before each identity. */
static void end_branch(struct drs_run *run, struct drs_rows in, size_t number,
                       struct drs_rows *united)
{
    for (size_t i = 0; i < in.n && drs_eval_spend(&run->eval, 1, 0); i++) {
        struct drs_row row = in.items[i];
        chassis_buf_clear(run->scratch);
        drs_append_number(run->scratch, run->injected == DRS_INJECTED_UNION ? 0 : number);
        row.root_len += (uint32_t)run->scratch->len;
        chassis_buf_append_view(run->scratch, row.identity);
        row.identity = drs_run_copy(run, chassis_buf_view(run->scratch));
        drs_run_emit(run, united, row);
    }
}

struct drs_rows drs_run_clauses(struct drs_run *run, struct drs_rows matches)
{
    static void (*const operators[])(struct drs_run *, const struct drs_clause *, struct drs_rows,
                                     struct drs_rows *) = {
        [DRS_CLAUSE_MATCH] = drs_match,  [DRS_CLAUSE_OPTIONAL] = drs_match,
        [DRS_CLAUSE_EXISTS] = drs_match, [DRS_CLAUSE_FILTER] = filter,
        [DRS_CLAUSE_UNWIND] = unwind,    [DRS_CLAUSE_PROJECT] = project,
        [DRS_CLAUSE_GROUP] = drs_group,  [DRS_CLAUSE_REMEMBER] = drs_remember,
        [DRS_CLAUSE_COUNT] = drs_match,  [DRS_CLAUSE_LIST] = drs_match,
        [DRS_CLAUSE_SLICE] = drs_slice,
    };
    const struct drs_query *query = run->plan->query;
    struct drs_rows rows = begin_branch(run, matches, 0), united = {0};
    for (size_t i = 1, branch = 0; i < query->clause_count && drs_run_ok(run); i++) {
        const struct drs_clause *clause = &query->clauses[i];
        struct drs_rows out = {0};
        if (clause->first || clause->kind == DRS_CLAUSE_UNION) {
            end_branch(run, rows, branch++, &united);
            out = clause->first ? begin_branch(run, matches, i) : united;
        } else {
            operators[clause->kind](run, clause, rows, &out);
        }
        rows = out;
    }
    return rows;
}
