#include "drasi/language/clock.h"

#include "drasi/language/expr.h"

/* --- finding them --- */

enum { INLINED_NODES_MAX = 100 };

struct search {
    struct drs_query *query;
    struct drs_clause *remember; /* the clause whose output is being read, or NULL */
    bool timed;                  /* trueLater or trueNowOrLater evaluates the rows again */
    bool periodic;               /* at a moment that moves on with the clock */
    bool in_later;               /* the condition of such a call is being read */
    enum drs_history_kind clock; /* the call that is looked for */
    bool of_clock[DRS_SLOTS_MAX];
    /* The last such clause, while only filters and projections lie between it and `reading`. */
    struct drs_clause *origin;
    const struct drs_clause *reading;
    bool of_clock_at_origin[DRS_SLOTS_MAX];
    bool inlined; /* the comparison was written behind those clauses */
};

static bool is_call(const struct drs_expr *e, const char *name)
{
    return e->kind == EXPR_CALL && drs_word_among(chassis_view_str(name), e->function->names);
}

/* Months differ in length, so a later time minus a month may be an earlier one. */
static bool is_fixed(const struct drs_expr *e)
{
    return e->kind == EXPR_CONSTANT && (drs_is_number(e->value) || (e->value.type == DRS_DURATION &&
                                                                    e->value.duration.months == 0));
}

/* The operand that `e` never falls with, if all others are constant. Else NULL. */
static const struct drs_expr *grows_with(const struct drs_expr *e)
{
    if (e->kind == EXPR_PROPERTY) {
        return drs_word_among(e->name, "epochMillis epochSeconds") ? e->operands[0] : NULL;
    }
    if (is_call(e, "date") || is_call(e, "datetime") || is_call(e, "localdatetime") ||
        ((is_call(e, "+") || is_call(e, "-")) && is_fixed(e->operands[1]))) {
        return e->operands[0];
    }
    return is_call(e, "+") && is_fixed(e->operands[0]) ? e->operands[1] : NULL;
}

static bool reads_clock(const struct search *s, const struct drs_expr *e)
{
    bool reads = e->kind == EXPR_SLOT && s->of_clock[e->index];
    for (size_t i = 0; !reads && i < e->count; i++) {
        reads = reads_clock(s, e->operands[i]);
    }
    return reads;
}

static bool reads_call(const struct drs_clause *c, const struct drs_expr *e,
                       enum drs_history_kind kind)
{
    bool reads = e->kind == EXPR_SLOT && e->index >= c->width_in &&
                 c->calls[e->index - c->width_in].kind == kind;
    for (size_t i = 0; !reads && i < e->count; i++) {
        reads = reads_call(c, e->operands[i], kind);
    }
    return reads;
}

/* The operand with the clock, if `e` is its sum with or difference from a value of the row. */
static const struct drs_expr *moves_with(const struct search *s, const struct drs_expr *e)
{
    if (!is_call(e, "+") && !is_call(e, "-")) {
        return NULL;
    }
    bool second = reads_call(s->remember, e->operands[1], DRS_REALTIME);
    const struct drs_expr *other = e->operands[!second];
    bool has_months =
        other->kind == EXPR_CONSTANT && other->value.type == DRS_DURATION && !is_fixed(other);
    bool moves_too = s->clock == DRS_REALTIME && reads_clock(s, other);
    return has_months || moves_too ? NULL : e->operands[second];
}

/* Notes that older engines treat `e` otherwise. Returns whether the query has the new meaning. */
static bool note_revised(struct search *s, const struct drs_expr *e)
{
    s->query->clock.revised = e->text;
    return drs_engine_has(s->query->engine, DRS_ENGINE_ALARMS);
}

/* A deadline that counts from the transaction time would never come if each timer moved that on. */
static void visit_deadline(struct search *s, const struct drs_expr *e)
{
    if (reads_call(s->remember, e, DRS_TRANSACTION_TIME)) {
        s->remember->keeps_transaction_time = note_revised(s, e);
    }
}

static bool add_comparison(struct search *s, const struct drs_expr *e, unsigned side)
{
    struct drs_clause *c = s->remember;
    const struct drs_expr *clock = e->operands[side];
    bool revised = s->in_later || s->inlined;
    while (c != NULL && clock != NULL && clock->kind != EXPR_SLOT) {
        const struct drs_expr *operand = grows_with(clock);
        revised |= operand == NULL;
        clock = operand != NULL ? operand : moves_with(s, clock);
    }
    if (c == NULL || clock == NULL || clock->index < c->width_in ||
        c->calls[clock->index - c->width_in].kind != DRS_REALTIME) {
        return false;
    }
    if (s->clock != DRS_REALTIME) {
        return true; /* the search for that call has dealt with it */
    }
    if (reads_clock(s, e->operands[1 - side]) || (revised && !note_revised(s, e))) {
        return false;
    }
    visit_deadline(s, e);
    struct drs_comparison *all =
        drs_grow(&s->query->arena, c->comparisons, c->comparison_count, sizeof *all);
    all[c->comparison_count++] = (struct drs_comparison){e, side, clock->index};
    c->comparisons = all;
    s->query->clock.followed = e->text;
    return true;
}

/* Rewrites `e`, which reads the output of clause `c`, to read that of the origin. NULL if it has a
 * loop, or takes more nodes than the budget has. */
static const struct drs_expr *inline_columns(const struct search *s, const struct drs_clause *c,
                                             const struct drs_expr *e, unsigned *budget)
{
    while (c->kind == DRS_CLAUSE_FILTER || (c != s->origin && e->kind == EXPR_SLOT)) {
        e = c->kind == DRS_CLAUSE_PROJECT ? c->exprs[e->index] : e;
        c--;
    }
    if (*budget == 0 || e->kind == EXPR_LOCAL) {
        return NULL;
    }
    --*budget;
    struct drs_expr *copy = DRS_NEW(&s->query->arena, struct drs_expr, 1);
    const struct drs_expr **operands = DRS_NEW(&s->query->arena, const struct drs_expr *, e->count);
    *copy = *e;
    copy->operands = operands;
    for (size_t i = 0; i < e->count; i++) {
        operands[i] = inline_columns(s, c, e->operands[i], budget);
        if (operands[i] == NULL) {
            return NULL;
        }
    }
    return copy;
}

/* Follows a comparison with a named clock, as behind `WITH datetime.realtime() AS now`. */
static bool add_inlined_comparison(const struct search *s, const struct drs_expr *e)
{
    unsigned budget = INLINED_NODES_MAX;
    if (s->remember != NULL || s->origin == NULL || !reads_clock(s, e)) {
        return false;
    }
    struct search at_origin = {s->query, s->origin, .clock = s->clock, .inlined = true};
    memcpy(at_origin.of_clock, s->of_clock_at_origin, sizeof at_origin.of_clock);
    e = inline_columns(s, s->reading - 1, e, &budget);
    return e != NULL && (add_comparison(&at_origin, e, 0) || add_comparison(&at_origin, e, 1));
}

/* At the moment that trueLater names, both sides of a comparison are often equal. So it does not
 * help one that needs a difference. */
static void note_unfollowed(struct search *s, const struct drs_expr *e)
{
    bool strict = e->kind == EXPR_CALL && (e->function->flags & FUNCTION_ORDERS) != 0 &&
                  (e->function->variant & DRS_EQUAL) == 0;
    bool helped = s->timed && !(s->in_later && strict && s->clock == DRS_REALTIME && !s->periodic);
    if (!helped && s->query->clock.unfollowed.len == 0) {
        s->query->clock.unfollowed = e->text;
    }
}

/* True if the value of `e` changes with the clock, and no timer follows that. */
static bool visit(struct search *s, const struct drs_expr *e)
{
    unsigned flags = e->kind == EXPR_CALL ? e->function->flags : 0;
    if ((flags & FUNCTION_ORDERS) != 0 &&
        (add_comparison(s, e, 0) || add_comparison(s, e, 1) || add_inlined_comparison(s, e))) {
        return false;
    }
    bool changes = e->kind == EXPR_SLOT && s->of_clock[e->index];
    for (size_t i = 0; i < e->count; i++) {
        changes |= visit(s, e->operands[i]);
    }
    if (changes && (flags & (FUNCTION_ORDERS | FUNCTION_EQUATES)) != 0) {
        note_unfollowed(s, e);
    }
    return changes;
}

static void visit_condition(struct search *s, const struct drs_expr *e)
{
    if (visit(s, e)) {
        note_unfollowed(s, e);
    }
}

static void visit_calls(struct search *s, struct drs_clause *c)
{
    s->remember = c;
    for (size_t i = 0; i < c->call_count; i++) {
        enum drs_history_kind kind = c->calls[i].kind;
        s->of_clock[c->width_in + i] = kind == s->clock;
        s->timed |= kind == DRS_TRUE_LATER || kind == DRS_TRUE_NOW_OR_LATER;
        s->query->clock.has_timers |= kind <= DRS_INSIDE_WINDOW;
    }
    for (size_t i = 0; i < c->call_count; i++) {
        const struct drs_history_call *call = &c->calls[i];
        s->in_later = call->kind == DRS_TRUE_LATER || call->kind == DRS_TRUE_NOW_OR_LATER;
        if (s->in_later) {
            s->periodic |= reads_call(c, call->arguments[1], DRS_REALTIME);
            visit_deadline(s, call->arguments[1]);
        }
        if (call->kind <= DRS_TRUE_FOR || call->kind == DRS_TRUE_SINCE) {
            visit_condition(s, call->arguments[0]);
        }
    }
    s->in_later = false;
    s->origin = c;
    memcpy(s->of_clock_at_origin, s->of_clock, sizeof s->of_clock);
}

/* A projection or a grouping. */
static void visit_row(struct search *s, const struct drs_clause *c)
{
    bool of_clock[DRS_SLOTS_MAX] = {0};
    for (size_t i = 0; i < c->expr_count; i++) {
        of_clock[i] = visit(s, c->exprs[i]);
    }
    for (size_t i = 0; i < c->aggregate_count; i++) {
        of_clock[c->expr_count + i] = visit(s, c->aggregates[i].argument);
    }
    memcpy(s->of_clock, of_clock, sizeof of_clock);
}

static void search_for(enum drs_history_kind clock, struct drs_query *query,
                       struct drs_clause *clauses)
{
    struct search s = {.query = query, .clock = clock};
    for (struct drs_clause *c = clauses; c < clauses + query->clause_count; c++) {
        if (c->first) {
            s = (struct search){.query = query, .clock = clock};
        }
        if (c->kind == DRS_CLAUSE_REMEMBER) {
            visit_calls(&s, c);
            continue;
        }
        s.reading = c;
        if (c->kind == DRS_CLAUSE_FILTER) {
            visit_condition(&s, c->expr);
        } else if (c->kind == DRS_CLAUSE_PROJECT || c->kind == DRS_CLAUSE_GROUP) {
            visit_row(&s, c);
        }
        s.remember = NULL;
        if (c->kind != DRS_CLAUSE_FILTER && c->kind != DRS_CLAUSE_PROJECT) {
            s.origin = NULL;
        }
        for (size_t i = 0; i < c->pattern.condition_count; i++) {
            visit_condition(&s, c->pattern.conditions[i].expr);
        }
    }
}

void drs_find_comparisons(struct drs_query *query, struct drs_clause *clauses)
{
    search_for(DRS_REALTIME, query, clauses);
    /* People take this one for SQL's now(). It sets no timer, so a condition on it only warns. */
    search_for(DRS_TRANSACTION_TIME, query, clauses);
    query->clock.has_timers |=
        query->clock.followed.len != 0 && drs_engine_has(query->engine, DRS_ENGINE_WATERMARKS);
}

/* --- when they change --- */

static struct drs_value result_at(struct drs_call *call, const struct drs_comparison *c,
                                  struct drs_value *row, int64_t ms)
{
    struct drs_value present = row[c->slot];
    row[c->slot] = drs_datetime(ms);
    call->args[c->side] = drs_eval(call->eval, c->expr->operands[c->side], row);
    row[c->slot] = present;
    return call->args[c->side].type != DRS_NULL ? c->expr->function->run(call) : drs_null();
}

/* When the operands of the call meet, if they are times. Else 0. */
static int64_t guess_ms(const struct drs_call *call, unsigned side, int64_t now_ms)
{
    int64_t clock_ms, other_ms, ms;
    bool known = drs_moment_ms(call->args[side], &clock_ms) &&
                 drs_moment_ms(call->args[1 - side], &other_ms) &&
                 !__builtin_sub_overflow(other_ms, clock_ms, &ms) &&
                 !__builtin_add_overflow(ms, now_ms, &ms);
    return known ? ms : 0;
}

/* The result changes at most once, so bisection finds the moment. That leaves the rules for dates,
 * texts and fractions of a millisecond to the operator. Of its probes, only the first is charged. */
int64_t drs_comparison_changes_ms(struct drs_eval *eval, const struct drs_comparison *c,
                                  struct drs_value *row, int64_t now_ms)
{
    const int64_t horizon_ms = (int64_t)1 << 42; /* 139 years */
    struct drs_eval own = *eval;                 /* errors count where the comparison stands */
    struct drs_call call = {&own, c->expr->function->variant, .count = 2};
    call.args[1 - c->side] = drs_eval(&own, c->expr->operands[1 - c->side], row);
    struct drs_value present = result_at(&call, c, row, now_ms);
    if (!drs_eval_spend(eval, own.steps - eval->steps, own.bytes - eval->bytes)) {
        return INT64_MAX;
    }
    own.steps_max = UINT64_MAX;
    int64_t likely_ms = guess_ms(&call, c->side, now_ms);
    int64_t same_ms = now_ms, other_ms = now_ms + horizon_ms;
    if (present.type == DRS_NULL || drs_value_same(present, result_at(&call, c, row, other_ms))) {
        return INT64_MAX;
    }
    while (other_ms - same_ms > 1) {
        int64_t middle_ms = same_ms + (other_ms - same_ms) / 2;
        if (likely_ms >= same_ms && likely_ms <= other_ms) { /* first that, then its neighbour */
            middle_ms = likely_ms + (likely_ms == same_ms) - (likely_ms == other_ms);
        }
        if (drs_value_same(present, result_at(&call, c, row, middle_ms))) {
            same_ms = middle_ms;
        } else {
            other_ms = middle_ms;
        }
    }
    return other_ms;
}

/* --- arguments of calls --- */

struct drs_value drs_call_eval_limit(struct drs_eval *eval, const struct drs_history_call *call,
                                     const struct drs_value *row)
{
    struct drs_value limit = drs_eval(eval, call->arguments[1], row);
    if (limit.type != DRS_TEXT || call->kind > DRS_TRUE_UNTIL ||
        !drs_engine_has(eval->engine, DRS_ENGINE_ALARMS)) {
        return limit;
    }
    limit = drs_time_parse_wide(DRS_DATETIME, limit.text);
    if (limit.type == DRS_NULL) {
        eval->errors++;
        eval->failed = call->arguments[1];
    }
    return limit;
}

static bool is_connective(const struct drs_expr *e)
{
    return e->kind == EXPR_AND || e->kind == EXPR_OR || is_call(e, "#xor");
}

static uint64_t hash_terms(struct drs_eval *eval, const struct drs_expr *e,
                           const struct drs_value *row, bool alternative, uint64_t hash)
{
    if (!is_connective(e)) {
        if (!alternative) {
            return hash;
        }
        struct drs_value value = drs_eval(eval, e, row);
        return 3 * hash + 1 + (value.type == DRS_BOOLEAN) + drs_is_true(value);
    }
    alternative |= e->kind != EXPR_AND && (e->count > 1 || is_connective(e->operands[0]));
    for (size_t i = 0; i < e->count; i++) {
        hash = hash_terms(eval, e->operands[i], row, alternative, hash);
    }
    return hash;
}

uint64_t drs_condition_hash_alternatives(struct drs_eval *eval, const struct drs_expr *condition,
                                         const struct drs_value *row)
{
    struct drs_eval own = *eval; /* errors count where the condition is evaluated */
    uint64_t hash = hash_terms(&own, condition, row, false, 0);
    drs_eval_spend(eval, own.steps - eval->steps, own.bytes - eval->bytes);
    return hash;
}
