/* The operator Remember: functions of time and history. A row has one timer, for its earliest call. */
#include <sys/param.h>

#include "drasi/language/clock.h"
#include "drasi/operators/grace.h"
#include "drasi/operators/history.h"

enum { PERIOD_MIN_MS = 1000 };

/* What is remembered of one row. */
struct memory {
    struct drs_run *run;
    const struct drs_clause *clause;
    struct chassis_view key;
    struct chassis_view wake; /* the key without the build */
    struct drs_value *calls;  /* their results, then what they keep */
    int64_t now_ms;
    int64_t certain_ms; /* no change that is still unread can keep it from reaching this time */
    int64_t reached_ms; /* the latest moment that its last evaluation has reached */
    const struct drs_stored_row *old;     /* as it was stored, or zeroed */
    const struct drs_row *goes;           /* the row before the change, or NULL */
    const struct drs_value *calls_before; /* of that */
    uint64_t wakes;
    bool retyped; /* only its numbers have become exact, which is no history */
    bool swept;   /* a load has removed it, which does not say when it went */
};

static int64_t time_of(const struct drs_run *run, const struct drs_row *row)
{
    int64_t ms =
        run->walking && row->time_ms != 0 ? row->time_ms : drs_later(row->time_ms, run->time_ms);
    return MIN(ms, run->newest_ms - run->uncertain_ms) + run->uncertain_ms;
}

/* A change from one source must not take a row past its timer that waits for another. Nor may a
 * late change take it back before a moment that it has reached. */
static int64_t clock_of(const struct drs_run *run, const struct drs_stored_row *row)
{
    bool waits =
        row->due_ms != 0 && (row->due_ms > run->watermark_ms || drs_grace_end_ms(run, row) != 0);
    int64_t now_ms = waits ? MIN(run->now_ms, drs_timer_moment_ms(row) - 1) : run->now_ms;
    return MAX(now_ms, row->reached_ms);
}

static size_t count_comparisons(const struct memory *m)
{
    return drs_engine_has(m->run->engine, DRS_ENGINE_WATERMARKS) ? m->clause->comparison_count : 0;
}

/* Whether the clause's rows depend on elements that they do not hold, such as absent ones. The time
 * of a row says nothing about those. */
static bool depends_on_others(const struct drs_clause *c)
{
    for (; !c->first; c--) {
        if (c->kind == DRS_CLAUSE_OPTIONAL || c->kind == DRS_CLAUSE_GROUP ||
            c->kind == DRS_CLAUSE_SLICE || drs_is_subquery(c->kind)) {
            return true;
        }
    }
    return false;
}

/* Whether a call keeps its last result, because the row has not changed. */
static bool keeps_result(const struct memory *m, enum drs_history_kind kind)
{
    if (kind == DRS_TRANSACTION_TIME) {
        return m->retyped || (m->wakes != 0 && m->clause->keeps_transaction_time);
    }
    return m->retyped && kind == DRS_PREVIOUS_VALUE;
}

static void evaluate(struct memory *m, const struct drs_row *row, struct drs_stored_row *stored)
{
    const struct drs_clause *c = m->clause;
    struct drs_evaluation e = {m->run, m->now_ms, stored->time_ms, .retyped = m->retyped};
    e.since_ms = m->wakes != 0 && count_comparisons(m) != 0 ? e.now_ms : e.row_ms;
    if (m->run->overtaken_ms != 0 && depends_on_others(c)) {
        e.since_ms = MAX(e.since_ms, m->run->overtaken_ms);
    }
    struct drs_value *values = drs_run_values(m->run, row->values, c->width_in, c->width_out);
    size_t waiting = 0;
    for (size_t i = 0; i < c->call_count; i++) {
        enum drs_history_kind kind = c->calls[i].kind;
        e.was_true = drs_is_true(m->calls[i]);
        struct drs_value result =
            drs_history_evaluate(&e, &c->calls[i], values, &m->calls[c->call_count + i]);
        waiting += kind != DRS_REALTIME && kind != DRS_TRANSACTION_TIME;
        values[c->width_in + i] = m->calls[i] = keeps_result(m, kind) ? m->calls[i] : result;
    }
    for (size_t i = 0; i < count_comparisons(m); i++, waiting++) {
        int64_t ms = drs_comparison_changes_ms(&m->run->eval, &c->comparisons[i], values, e.now_ms);
        drs_history_reach(&e, ms != INT64_MAX ? ms : e.now_ms);
    }
    m->reached_ms = e.reached_ms;
    stored->reached_ms = e.reached_ms > m->run->watermark_ms ? e.reached_ms : 0;
    /* A call needs one wake-up, unless its moment moves on with the clock. Such a timer skips
     * what it has missed, or the clock might never catch up. */
    bool periodic = e.due_ms != 0 && m->wakes >= waiting;
    stored->due_ms = periodic ? drs_later(e.due_ms, m->run->wall_ms + PERIOD_MIN_MS) : e.due_ms;
    stored->wakes = m->wakes;
}

/* Whether the row gets through the filters behind the clause, up to the next clause with state. */
static bool passes(const struct memory *m, const struct drs_row *row, const struct drs_value *calls)
{
    const struct drs_query *query = m->run->plan->query;
    const struct drs_clause *c = m->clause, *last = &query->clauses[query->clause_count - 1];
    struct drs_eval own = m->run->eval; /* steps and errors count in those clauses */
    struct drs_value *values = drs_run_values(m->run, row->values, c->width_in, c->width_out);
    memcpy(values + c->width_in, calls, c->call_count * sizeof *values);
    for (c++; c < last && (c->kind == DRS_CLAUSE_FILTER || c->kind == DRS_CLAUSE_PROJECT); c++) {
        if (c->kind == DRS_CLAUSE_PROJECT) {
            struct drs_value *next = drs_run_values(m->run, NULL, 0, c->expr_count);
            for (size_t i = 0; i < c->expr_count; i++) {
                next[i] = drs_eval(&own, c->exprs[i], values);
            }
            values = next;
        } else if (!drs_is_true(drs_eval(&own, c->expr, values))) {
            return false;
        }
    }
    return true;
}

/* A bit for each result that a deadline turns. */
static uint64_t flags_of(const struct memory *m, const struct drs_row *row,
                         const struct drs_value *calls)
{
    const struct drs_clause *c = m->clause;
    struct drs_eval own = m->run->eval;
    struct drs_value *values = drs_run_values(m->run, row->values, c->width_in, c->width_out);
    uint64_t flags = 0;
    memcpy(values + c->width_in, calls, c->call_count * sizeof *values);
    for (size_t i = 0; i < c->call_count; i++) {
        enum drs_history_kind kind = c->calls[i].kind;
        if (kind == DRS_TRUE_LATER || kind == DRS_TRUE_UNTIL || kind == DRS_TRUE_FOR) {
            flags = flags << 1 | drs_is_true(calls[i]);
        }
    }
    for (size_t i = 0; i < count_comparisons(m); i++) {
        flags = flags << 1 | drs_is_true(drs_eval(&own, c->comparisons[i].expr, values));
    }
    return flags;
}

/* Whether the row appears, or a flag of it turns, only by the time since `earlier` was evaluated. */
static bool is_premature(const struct memory *m, const struct drs_row *row,
                         const struct drs_value *earlier)
{
    bool was_there = m->goes != NULL && passes(m, m->goes, m->calls_before);
    if (!passes(m, row, earlier)) {
        return !was_there;
    }
    uint64_t flags = flags_of(m, row, m->calls);
    uint64_t turned = was_there ? flags ^ flags_of(m, m->goes, m->calls_before) : UINT64_MAX;
    return (turned & (flags ^ flags_of(m, row, earlier))) != 0;
}

/* A change may come after its deadline, while the one that averts the alarm is still unread. Such a
 * row stays at the watermark, with a timer for the present. */
static void evaluate_or_defer(struct memory *m, const struct drs_row *row,
                              struct drs_stored_row *stored)
{
    if (m->now_ms <= m->certain_ms || m->run->walking) {
        evaluate(m, row, stored);
        return;
    }
    size_t n = 2 * m->clause->call_count;
    struct memory earlier = *m;
    earlier.now_ms = m->certain_ms;
    earlier.calls = drs_run_values(m->run, m->calls, n, n);
    evaluate(m, row, stored);
    if (m->reached_ms <= m->certain_ms || !passes(m, row, m->calls)) {
        return;
    }
    struct drs_stored_row deferred = *stored;
    evaluate(&earlier, row, &deferred);
    if (is_premature(m, row, earlier.calls)) {
        *stored = deferred;
        stored->due_ms = m->now_ms;
        stored->set_ms = m->run->has_grace ? DRS_SET_BEFORE_ALL_MS : 0;
        m->calls = earlier.calls;
    }
}

/* An older engine has floats where this one has decimals. */
static bool same_values(const struct memory *m, struct chassis_view old, struct chassis_view now)
{
    size_t n = m->clause->width_in;
    return chassis_view_eq(old, now) ||
           (drs_engine_has(m->run->engine, DRS_ENGINE_EXACT) &&
            drs_value_order(drs_list(drs_run_decode(m->run, old, n, DRS_AFTER), n),
                            drs_list(drs_run_decode(m->run, now, n, DRS_AFTER), n)) == 0);
}

/* In an upgrade the old build runs first. If it has the same row, its memory is the right one. */
static bool take_over(struct memory *m, struct drs_stored_row *stored)
{
    struct drs_run *run = m->run;
    struct drs_stored_row old;
    struct replica_key key;
    if (run->predecessor == 0 ||
        !replica_change_get(run->graph->change, &drs_table_memory,
                            drs_key_named(&key, run->predecessor, m->wake), false, &old) ||
        !same_values(m, old.values, stored->values)) {
        return false;
    }
    m->calls = drs_run_decode(run, old.calls, 2 * m->clause->call_count, DRS_AFTER);
    stored->time_ms = old.time_ms;
    stored->due_ms = old.due_ms;
    stored->wakes = m->wakes = old.wakes;
    stored->reached_ms = old.reached_ms;
    stored->set_ms = old.set_ms;
    stored->postponed_ms = old.postponed_ms;
    m->now_ms = clock_of(run, &old);
    return true;
}

/* Whether the old build of an upgrade has set no timers for some of the comparisons. */
static bool gains_timers(const struct memory *m)
{
    uint32_t old = m->run->predecessor_engine;
    bool revised = old < DRS_ENGINE_ALARMS && m->run->engine >= DRS_ENGINE_ALARMS &&
                   m->run->plan->query->clock.revised.len != 0;
    return count_comparisons(m) != 0 && (old < DRS_ENGINE_WATERMARKS || revised);
}

/* Forgets the deadlines that are texts, if the old build of an upgrade could not read them. Returns
 * whether there are any. */
static bool reset_text_deadlines(struct memory *m, const struct drs_row *row)
{
    const struct drs_clause *c = m->clause;
    if (m->run->predecessor_engine >= DRS_ENGINE_ALARMS || m->run->engine < DRS_ENGINE_ALARMS) {
        return false;
    }
    struct drs_eval own = m->run->eval;
    struct drs_value *values = drs_run_values(m->run, row->values, c->width_in, c->width_out);
    bool found = false;
    for (size_t i = 0; i < c->call_count; i++) {
        values[c->width_in + i] = m->calls[i];
        if (c->calls[i].kind <= DRS_TRUE_UNTIL &&
            drs_eval(&own, c->calls[i].arguments[1], values).type == DRS_TEXT) {
            m->calls[c->call_count + i] = drs_null();
            found = true;
        }
    }
    return found;
}

static void store(const struct memory *m, const struct drs_stored_row *stored)
{
    struct drs_run *run = m->run;
    replica_change_put(run->graph->change, &drs_table_memory, m->key, stored);
    if (run->evaluated != NULL) {
        drs_wakes_add(run->evaluated, m->wake, &run->graph->arena);
    }
}

/* Evaluates and stores the row. Returns when it is due. */
static int64_t renew(struct memory *m, const struct drs_row *row, int64_t time_ms)
{
    struct drs_run *run = m->run;
    struct drs_stored_row stored = drs_run_store_row(run, row, m->clause->width_in);
    stored.time_ms = time_ms;
    if (!take_over(m, &stored)) {
        evaluate_or_defer(m, row, &stored);
        if (run->has_grace && stored.due_ms != 0) {
            /* A load is one change set, which has the time of its newest element. */
            bool in_step = run->held_memory != 0 && row->time_ms != 0;
            stored.set_ms = m->wakes != 0 ? drs_timer_set_ms(m->old) : stored.set_ms;
            drs_grace_date_timer(run, m->old, in_step ? MIN(row->time_ms, time_ms) : time_ms,
                                 &stored);
        }
    } else if (reset_text_deadlines(m, row) || gains_timers(m)) {
        m->retyped = true; /* its comparisons get their timers, which is no history */
        evaluate(m, row, &stored);
        stored.postponed_ms = 0;
    }
    stored.calls = drs_run_encode(run, m->calls, 2 * m->clause->call_count);
    store(m, &stored);
    return stored.due_ms;
}

static void emit(const struct memory *m, struct drs_row row, enum drs_side side,
                 const struct drs_value *results, struct drs_rows *out)
{
    const struct drs_clause *c = m->clause;
    struct drs_value *values = drs_run_values(m->run, row.values, c->width_in, c->width_out);
    memcpy(values + c->width_in, results, c->call_count * sizeof *values);
    row.values = values;
    row.side = side;
    drs_run_emit(m->run, out, row);
}

/* Otherwise the older build of an upgrade may have woken them. */
static bool wakes_are_timers(const struct drs_run *run)
{
    return run->predecessor == 0;
}

/* Whether a change ends or postpones a timer that was due before it, and still waits for a source
 * or a grace period. For a sender's change within that period, this is intended. */
static bool drops_timer(const struct memory *m, int64_t from_ms, int64_t to_ms)
{
    const struct drs_run *run = m->run;
    int64_t moment_ms = drs_timer_moment_ms(m->old);
    return from_ms > MAX(run->watermark_ms, 0) && moment_ms < run->time_ms &&
           moment_ms < run->wall_ms - DRS_USUAL_WAIT_MS && (to_ms == 0 || to_ms > moment_ms) &&
           (m->swept || !drs_grace_awaits_change(run, m->old));
}

/* `has_run`: the old timer has left the table already. */
static void move_timer(const struct memory *m, int64_t from_ms, int64_t to_ms, bool has_run)
{
    struct replica_change *change = m->run->graph->change;
    if (from_ms == to_ms) {
        return;
    }
    m->run->dropped_timers += drops_timer(m, from_ms, to_ms);
    drs_set_timer(change, has_run ? 0 : from_ms, m->key, false);
    if (from_ms == 0 && chassis_txn_count(change->txn, drs_table_due.number) >= DRS_TIMERS_MAX) {
        drs_run_fail(m->run, "the container has 1,000,000 timers, which is the limit");
        return;
    }
    drs_set_timer(change, to_ms, m->key, true);
}

/* Moves a timer that has run to the end of the grace period. False if it need not wait. */
static bool postpone_timer(const struct memory *m)
{
    struct drs_stored_row row = *m->old;
    row.postponed_ms = drs_timer_moment_ms(m->old);
    row.due_ms = drs_grace_end_ms(m->run, m->old);
    if (row.due_ms == 0) {
        return false;
    }
    store(m, &row);
    move_timer(m, m->old->due_ms, row.due_ms, true);
    return true;
}

/* An encoded value has only the numbers of its elements. */
static void append_elements(const struct drs_run *run, struct drs_value value,
                            struct chassis_buf *out)
{
    if (drs_is_element(value) && out->len <= run->eval.bytes_max) {
        struct drs_element element = *value.element;
        element.time_ms = run->plan->reads.time ? element.time_ms : 0;
        drs_element_encode(&element, out);
    }
    for (size_t i = 0; value.type == DRS_LIST && i < value.list.count; i++) {
        append_elements(run, value.list.items[i], out);
    }
    for (size_t i = 0; value.type == DRS_MAP && i < value.map.count; i++) {
        append_elements(run, value.map.entries[i].value, out);
    }
}

/* Rows that the query can tell apart have different contents. */
static struct chassis_view content_of(const struct memory *m, const struct drs_row *row)
{
    struct drs_run *run = m->run;
    struct chassis_view values = drs_run_encode(run, row->values, m->clause->width_in);
    chassis_buf_clear(run->scratch);
    chassis_buf_append_view(run->scratch, values);
    chassis_buf_append_le64(run->scratch, run->plan->reads.time ? (uint64_t)row->time_ms : 0);
    append_elements(run, drs_list(row->values, m->clause->width_in), run->scratch);
    return drs_run_copy(run, chassis_buf_view(run->scratch));
}

/* What was remembered of the row before the step that this change set is a part of, with its content
 * in place of its identity. If there was no row, `present` and the result have no calls. */
static struct drs_stored_row before_step(const struct memory *m, const struct drs_row *goes,
                                         struct drs_stored_row present)
{
    struct replica_change *change = m->run->graph->change;
    struct replica_key room;
    struct chassis_view key = drs_key_named(&room, m->run->held_memory, m->wake);
    struct drs_stored_row first;
    bool noted = replica_change_get(change, &drs_table_memory, key, false, &first);
    first = noted ? first : present;
    first.identity =
        !noted && goes != NULL ? content_of(m, goes) : drs_run_copy(m->run, first.identity);
    first.values = drs_run_copy(m->run, first.values);
    first.calls = drs_run_copy(m->run, first.calls);
    if (!noted) {
        replica_change_put(change, &drs_table_memory, key, &first);
        first.identity.len = 0; /* its first change counts, as it would outside a step */
    }
    return first;
}

/* As renew, but the states inside a step are no history: the row follows the one before the step. */
static int64_t renew_in_step(struct memory *m, const struct drs_row *row,
                             struct drs_stored_row first)
{
    struct drs_run *run = m->run;
    size_t n = 2 * m->clause->call_count;
    bool known = first.calls.len != 0;
    m->calls =
        known ? drs_run_decode(run, first.calls, n, DRS_AFTER) : drs_run_values(run, NULL, 0, n);
    if (!known || !chassis_view_eq(content_of(m, row), first.identity) ||
        (first.due_ms != 0 && first.due_ms <= m->now_ms)) {
        return renew(m, row, time_of(run, row));
    }
    first.identity = row->identity;
    replica_change_put(run->graph->change, &drs_table_memory, m->key, &first);
    return first.due_ms;
}

/* `rows` have one identity: a row that goes, one that comes, and wake-ups, which have no values. */
static void update(struct drs_run *run, const struct drs_clause *clause, struct drs_rows rows,
                   struct drs_rows *out)
{
    const struct drs_row *at[2] = {NULL, NULL};
    for (size_t i = 0; i < rows.n; i++) {
        if (rows.items[i].values != NULL) {
            at[rows.items[i].side] = &rows.items[i];
        }
    }
    struct replica_key key;
    struct drs_stored_row old = {0};
    size_t n = clause->call_count, build_len = drs_key_begin(&key, run->build).len;
    drs_run_key(run, clause, &key);
    struct memory m = {run, clause, .key = drs_key_part(&key, rows.items[0].identity)};
    m.wake = drs_view_from(m.key, build_len);
    bool known = replica_change_get(run->graph->change, &drs_table_memory, m.key, false, &old);
    bool woken = at[DRS_BEFORE] == NULL && at[DRS_AFTER] == NULL;
    m.old = &old;
    if (woken && wakes_are_timers(run) && postpone_timer(&m)) {
        return;
    }
    const struct drs_value *before = known ? drs_run_decode(run, old.calls, 2 * n, DRS_BEFORE)
                                           : drs_run_values(run, NULL, 0, 2 * n);
    /* A walk brings a group again and again, but that is no history. */
    bool forgets = run->walking || run->injected == DRS_INJECTED_REMEMBER;
    m.calls = drs_run_values(run, before, forgets ? 0 : 2 * n, 2 * n);
    m.retyped = run->retypes && known && at[DRS_BEFORE] != NULL && at[DRS_AFTER] != NULL;
    bool in_step = run->held_memory != 0 && !m.retyped && !woken;
    struct drs_stored_row first = in_step ? before_step(&m, at[DRS_BEFORE], old) : old;
    m.now_ms = clock_of(run, known ? &old : &first);
    m.goes = at[DRS_BEFORE];
    bool in_grace = !woken && run->outage.resumed_ms != 0;
    m.certain_ms = MAX(in_grace ? MIN(run->watermark_ms, run->outage.began_ms) : run->watermark_ms,
                       m.goes == NULL ? first.reached_ms : 0);
    m.calls_before = before;
    int64_t due_ms = 0;
    if (at[DRS_BEFORE] != NULL) {
        emit(&m, *at[DRS_BEFORE], DRS_BEFORE, before, out);
    }
    if (at[DRS_AFTER] != NULL) {
        int64_t time_ms = m.retyped ? old.time_ms : time_of(run, at[DRS_AFTER]);
        due_ms =
            in_step ? renew_in_step(&m, at[DRS_AFTER], first) : renew(&m, at[DRS_AFTER], time_ms);
        emit(&m, *at[DRS_AFTER], DRS_AFTER, m.calls, out);
    } else if (at[DRS_BEFORE] != NULL) {
        replica_change_del(run->graph->change, &drs_table_memory, m.key);
        m.swept = in_step;
    } else {
        struct drs_row row = drs_run_load_row(run, &old, clause->width_in);
        m.wakes = old.wakes + 1;
        due_ms = renew(&m, &row, row.time_ms);
        if (!drs_value_same(drs_list(before, n), drs_list(m.calls, n))) {
            emit(&m, row, DRS_BEFORE, before, out);
            emit(&m, row, DRS_AFTER, m.calls, out);
        }
    }
    move_timer(&m, old.due_ms, due_ms, woken && wakes_are_timers(run));
}

void drs_remember(struct drs_run *run, const struct drs_clause *clause, struct drs_rows in,
                  struct drs_rows *out)
{
    struct replica_key own, key;
    struct chassis_view prefix = drs_run_key(run, clause, &own);
    for (size_t i = 0; i < run->wakes.n && drs_run_ok(run); i++) {
        struct chassis_view whole = drs_key_named(&key, run->build, run->wakes.items[i]);
        if (!chassis_view_starts_with(whole, prefix)) {
            continue;
        }
        /* The row of a timer is there, and its key holds its identity unless that was cut. */
        struct drs_stored_row stored = {.identity = drs_view_from(whole, prefix.len)};
        if ((wakes_are_timers(run) && stored.identity.len <= DRS_KEY_PART_MAX) ||
            replica_change_get(run->graph->change, &drs_table_memory, whole, false, &stored)) {
            drs_run_emit(run, &in,
                         (struct drs_row){.identity = drs_run_copy(run, stored.identity)});
        }
    }
    drs_rows_sort(in);
    for (struct drs_rows rows; drs_run_ok(run) && drs_rows_take(&in, &rows);) {
        update(run, clause, rows, out);
    }
}
