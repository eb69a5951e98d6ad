/* Functions of time and history. */
#include "drasi/language/clock.h"
#include "drasi/operators/naive_parts.h"

static const int64_t never = INT64_MAX;

static struct drs_value look_back(struct naive_memory *m, bool distinct, struct drs_value x,
                                  struct drs_value fallback)
{
    if (m->seen == 0 || !distinct || drs_value_order(m->present, x) != 0) {
        m->former = m->present;
        m->seen += m->seen < 2;
    }
    m->present = x;
    return m->seen == 2 ? m->former : fallback;
}

/* The moment that a call waits for. */
static int64_t moment_of(enum drs_history_kind kind, struct naive_memory *m, int64_t row_ms,
                         int64_t since_ms, const struct drs_value *args)
{
    int64_t given_ms = never, end_ms = never;
    drs_moment_ms(args[1], &given_ms);
    if (!m->holds) {
        m->since_ms = since_ms;
        m->until_ms = given_ms;
    }
    m->holds = drs_is_true(args[0]);
    if (kind == DRS_TRUE_LATER || kind == DRS_TRUE_NOW_OR_LATER) {
        end_ms = given_ms;
    } else if (kind == DRS_INSIDE_WINDOW) {
        drs_moment_after_ms(row_ms, args[0], &end_ms);
    } else if (m->holds && kind == DRS_TRUE_FOR) {
        drs_moment_after_ms(m->since_ms, args[1], &end_ms);
    } else if (m->holds) {
        end_ms = m->until_ms;
    }
    return end_ms;
}

static struct drs_value evaluate(struct drs_naive *n, const struct drs_history_call *call,
                                 struct naive_row *row, struct naive_memory *m, int64_t since_ms)
{
    struct drs_value args[2];
    args[0] = drs_eval(&n->eval, call->arguments[0], row->values);
    args[1] = drs_call_eval_limit(&n->eval, call, row->values);
    if (call->kind == DRS_TRANSACTION_TIME || call->kind == DRS_REALTIME) {
        return drs_datetime(call->kind == DRS_REALTIME ? n->now_ms : n->time_ms);
    }
    if (call->kind == DRS_PREVIOUS_VALUE || call->kind == DRS_PREVIOUS_DISTINCT_VALUE) {
        return look_back(m, call->kind == DRS_PREVIOUS_DISTINCT_VALUE, args[0], args[1]);
    }
    if (call->kind == DRS_TRUE_SINCE) {
        if (!drs_is_true(args[0])) {
            m->present = drs_null();
        } else if (m->present.type == DRS_NULL) {
            m->present = args[1];
        }
        return m->present;
    }
    int64_t moment_ms = moment_of(call->kind, m, row->remembered_time_ms, since_ms, args);
    bool ahead = moment_ms > n->now_ms;
    if (ahead && moment_ms < row->due_ms) {
        row->due_ms = moment_ms;
    }
    if (call->kind == DRS_INSIDE_WINDOW) {
        return drs_boolean(ahead && moment_ms != never);
    }
    return drs_boolean(m->holds && (!ahead || call->kind == DRS_TRUE_NOW_OR_LATER));
}

static int64_t time_of_row(const struct drs_naive *n, const struct naive_row *row)
{
    bool elements_only = n->evaluations == 1 && row->time_ms != 0;
    int64_t time_ms = elements_only || row->time_ms > n->time_ms ? row->time_ms : n->time_ms;
    return time_ms < n->now_ms ? time_ms : n->now_ms;
}

void drs_naive_remember(struct drs_naive *n, const struct drs_clause *c, const struct naive_row *in,
                        struct naive_rows *out)
{
    struct chassis_arena *arena = n->eval.arena;
    const struct naive_row *last = drs_naive_last(n, c, in);
    struct naive_row *row = drs_naive_add(n, out, in, c->width_in, c->width_out);
    bool brought = last == NULL || in->touched, again = brought || last->due_ms <= n->now_ms;
    drs_eval_spend(&n->eval, 0, c->call_count * sizeof *row->memory);
    row->memory = DRS_NEW(arena, struct naive_memory, c->call_count);
    row->remembered_time_ms = brought ? time_of_row(n, in) : last->remembered_time_ms;
    row->due_ms = again ? never : last->due_ms;
    size_t comparisons =
        drs_engine_has(n->eval.engine, DRS_ENGINE_WATERMARKS) ? c->comparison_count : 0;
    int64_t since_ms = !brought && comparisons != 0 ? n->now_ms : row->remembered_time_ms;
    for (size_t i = 0, slot = c->width_in; i < c->call_count; i++, slot++) {
        struct naive_memory *m = &row->memory[i];
        *m = last != NULL ? last->memory[i] : (struct naive_memory){0};
        m->present = drs_value_copy(m->present, arena);
        m->former = drs_value_copy(m->former, arena);
        bool stays =
            !brought && c->keeps_transaction_time && c->calls[i].kind == DRS_TRANSACTION_TIME;
        row->values[slot] = again && !stays ? evaluate(n, &c->calls[i], row, m, since_ms)
                                            : drs_value_copy(last->values[slot], arena);
    }
    for (size_t i = 0; again && i < comparisons; i++) {
        int64_t ms =
            drs_comparison_changes_ms(&n->eval, &c->comparisons[i], row->values, n->now_ms);
        row->due_ms = ms < row->due_ms ? ms : row->due_ms;
    }
    n->due_ms = row->due_ms < n->due_ms ? row->due_ms : n->due_ms;
}
