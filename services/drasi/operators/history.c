#include "drasi/operators/history.h"

#include <sys/param.h>

#include "drasi/language/clock.h"

enum { USUAL_DISORDER_MS = 1000 }; /* between healthy sources, so it is worth no warning */

bool drs_history_reach(struct drs_evaluation *e, int64_t moment_ms)
{
    if (moment_ms <= e->now_ms) {
        e->reached_ms = MAX(e->reached_ms, moment_ms);
        return true;
    }
    if (e->due_ms == 0 || moment_ms < e->due_ms) {
        e->due_ms = moment_ms;
    }
    return false;
}

static bool reached_value(struct drs_evaluation *e, struct drs_value moment)
{
    int64_t ms;
    return drs_moment_ms(moment, &ms) && drs_history_reach(e, ms);
}

/* `kept` is null while the condition does not hold. */
static bool held(struct drs_evaluation *e, enum drs_history_kind kind, bool condition,
                 struct drs_value limit, struct drs_value *kept)
{
    int64_t ms;
    if (!condition) {
        *kept = drs_null();
        return false;
    }
    if (kind == DRS_TRUE_UNTIL) {
        if (kept->type == DRS_NULL) {
            *kept = drs_moment_ms(limit, &ms) ? drs_integer(ms) : drs_boolean(false);
        }
        return kept->type == DRS_INTEGER && drs_history_reach(e, kept->integer);
    }
    if (kept->type == DRS_NULL) {
        *kept = drs_integer(e->since_ms);
    }
    if (!drs_moment_after_ms(kept->integer, limit, &ms)) {
        return false;
    }
    /* A grace period may hold the row's clock, but not for a condition that began after it. */
    const struct drs_run *run = e->run;
    bool is_later = run->outage.resumed_ms != 0 && kept->integer >= run->outage.resumed_ms;
    return (is_later && ms <= MAX(run->watermark_ms, kept->integer)) || drs_history_reach(e, ms);
}

static uint64_t hash_alternatives(struct drs_run *run, const struct drs_history_call *c,
                                  const struct drs_value *row)
{
    if (run->plan->n_inputs < 2 || !drs_engine_has(run->engine, DRS_ENGINE_ALARMS)) {
        return 0;
    }
    return drs_condition_hash_alternatives(&run->eval, c->arguments[0], row);
}

/* As held, for trueFor. If alternatives turn out of order, a moment at which none held may have been
 * missed. So the duration begins again at the latest turn, unless it has run out already. */
static bool held_in_order(struct drs_evaluation *e, uint64_t alternatives, bool condition,
                          struct drs_value duration, struct drs_value *kept)
{
    enum {
        SINCE,
        HASH,
        TURNED,
        ITEMS
    }; /* of `kept`, which is only the first without alternatives */
    struct drs_run *run = e->run;
    if (alternatives == 0 && kept->type != DRS_LIST) {
        return held(e, DRS_TRUE_FOR, condition, duration, kept);
    }
    const struct drs_value first[ITEMS] = {*kept, drs_integer((int64_t)alternatives),
                                           drs_integer(e->row_ms)};
    struct drs_value *items =
        drs_run_values(run, kept->type == DRS_LIST ? kept->list.items : first, ITEMS, ITEMS);
    *kept = drs_list(items, ITEMS);
    if (items[HASH].integer != first[HASH].integer) {
        int64_t own_ms = MIN(run->time_ms, run->newest_ms - run->uncertain_ms) + run->uncertain_ms;
        bool late = run->overtaken_ms != 0 && own_ms < items[TURNED].integer;
        if (late && items[SINCE].type == DRS_INTEGER && !e->was_true) {
            items[SINCE].integer = MAX(items[SINCE].integer, items[TURNED].integer);
        }
        run->reordered |= late && (items[TURNED].integer - own_ms >= USUAL_DISORDER_MS ||
                                   !drs_engine_has(run->engine, DRS_ENGINE_PRESENT));
        items[HASH] = first[HASH];
        items[TURNED].integer = MAX(items[TURNED].integer, own_ms);
    }
    return held(e, DRS_TRUE_FOR, condition, duration, &items[SINCE]);
}

/* `kept` is a list: the present value, then the previous one if there was one. */
static struct drs_value previous(struct drs_evaluation *e, bool distinct, struct drs_value value,
                                 struct drs_value otherwise, struct drs_value *kept)
{
    struct drs_list old = kept->type == DRS_LIST ? kept->list : (struct drs_list){0};
    size_t from =
        distinct && old.count != 0 && (e->retyped || drs_value_order(old.items[0], value) == 0);
    struct drs_value *items = drs_run_values(e->run, &value, 1, 2);
    items[1] = from < old.count ? old.items[from] : otherwise;
    *kept = drs_list(items, distinct && from < old.count ? 2 : 1);
    return items[1];
}

struct drs_value drs_history_evaluate(struct drs_evaluation *e, const struct drs_history_call *c,
                                      const struct drs_value *row, struct drs_value *kept)
{
    struct drs_value a = drs_eval(&e->run->eval, c->arguments[0], row);
    struct drs_value b = drs_call_eval_limit(&e->run->eval, c, row);
    int64_t ms;
    switch (c->kind) {
    case DRS_TRUE_LATER:
        return drs_boolean(reached_value(e, b) && drs_is_true(a));
    case DRS_TRUE_NOW_OR_LATER:
        reached_value(e, b);
        return drs_boolean(drs_is_true(a));
    case DRS_TRUE_UNTIL:
        return drs_boolean(held(e, c->kind, drs_is_true(a), b, kept));
    case DRS_TRUE_FOR:
        return drs_boolean(
            held_in_order(e, hash_alternatives(e->run, c, row), drs_is_true(a), b, kept));
    case DRS_INSIDE_WINDOW:
        return drs_boolean(drs_moment_after_ms(e->row_ms, a, &ms) && !drs_history_reach(e, ms));
    case DRS_PREVIOUS_VALUE:
    case DRS_PREVIOUS_DISTINCT_VALUE:
        return previous(e, c->kind == DRS_PREVIOUS_DISTINCT_VALUE, a, b, kept);
    case DRS_TRUE_SINCE:
        *kept = !drs_is_true(a) ? drs_null() : kept->type == DRS_NULL ? b : *kept;
        return *kept;
    case DRS_TRANSACTION_TIME:
        return drs_datetime(e->run->time_ms);
    case DRS_REALTIME:
        break;
    }
    return drs_datetime(e->now_ms);
}
