/* Everything that is written as name(…). */
#include "drasi/language/parse.h"

static const char *const aggregates[] = {"count", "sum", "avg", "min", "max", "collect"};

static const struct {
    const char *name;
    size_t arguments_min, arguments_max;
} history[] = {
    [DRS_TRUE_LATER] = {"drasi.trueLater", 2, 2},
    [DRS_TRUE_NOW_OR_LATER] = {"drasi.trueNowOrLater", 2, 2},
    [DRS_TRUE_UNTIL] = {"drasi.trueUntil", 2, 2},
    [DRS_TRUE_FOR] = {"drasi.trueFor", 2, 2},
    [DRS_INSIDE_WINDOW] = {"drasi.slidingWindow", 2, 2},
    [DRS_PREVIOUS_VALUE] = {"drasi.previousValue", 1, 2},
    [DRS_PREVIOUS_DISTINCT_VALUE] = {"drasi.previousDistinctValue", 1, 2},
    [DRS_TRUE_SINCE] = {"drasi.trueSince", 2, 2},
    [DRS_TRANSACTION_TIME] = {"datetime.transaction", 0, 0},
    [DRS_REALTIME] = {"datetime.realtime", 0, 0},
};

static const char clocks[] = "date time localtime datetime localdatetime zoned_time local_time "
                             "zoned_datetime local_datetime";

static const char percentiles[] = "percentileCont percentileDisc percentile_cont percentile_disc";

const char *drs_aggregate_name(enum drs_aggregate_kind kind)
{
    return aggregates[kind];
}

const char *drs_history_name(enum drs_history_kind kind)
{
    return history[kind].name;
}

/* A call that is being read. */
struct call {
    struct drs_parser *p;
    struct chassis_view name, prefix; /* "date.realtime" and "date" */
    struct drs_expr node;
    struct drs_exprs args;
};

static void refuse(struct call *c, const char *reason)
{
    drs_parse_fail(c->p, c->node.text, "%.*s(): %s", CHASSIS_VIEW_ARG(c->name), reason);
}

/* The original lets `head(x IN l WHERE p)` stand for `head([x IN l WHERE p])`. */
static void parse_bare_filter(struct call *c)
{
    const struct drs_expr *in = c->args.items[0];
    if (in->kind == EXPR_CALL && strcmp(in->function->names, "#in") == 0 &&
        in->operands[0]->kind == EXPR_NAME && drs_take(c->p, "WHERE")) {
        const struct drs_expr *variable = in->operands[0], *condition = drs_parse_expr(c->p);
        c->args.items[0] = drs_tree_node(
            c->p, (struct drs_expr){.kind = EXPR_EACH,
                                    .text = drs_text_since(c->p, in->text),
                                    DRS_OPERANDS(in->operands[1], variable, condition, variable)});
    }
}

static void parse_arguments(struct call *c, size_t min, size_t max)
{
    if (!drs_sees(c->p, 0, ")")) {
        c->args = drs_parse_exprs(c->p);
    }
    if (c->args.count == 1 && drs_engine_has(c->p->engine, DRS_ENGINE_CYPHER)) {
        parse_bare_filter(c);
    }
    size_t count = c->args.count, bound = count < min ? min : max;
    if (count < min || count > max) {
        const char *how = min == max ? "" : count < min ? "at least " : "at most ";
        refuse(c, chassis_arena_printf(c->p->arena, "takes %s%zu argument%s, not %zu", how, bound,
                                       bound == 1 ? "" : "s", count));
    }
}

static bool parse_aggregate(struct call *c)
{
    struct chassis_view name =
        drs_word_among(c->name, "collect_list") ? chassis_view_str("collect") : c->name;
    struct chassis_view next = drs_peek(c->p, 0)->text;
    unsigned kind = DRS_COUNT;
    for (; !drs_word_among(name, aggregates[kind]); kind++) {
        if (kind == DRS_COLLECT) {
            return false;
        }
    }
    c->node.kind = EXPR_AGGREGATE;
    c->node.index = kind;
    if (kind == DRS_COUNT && drs_take(c->p, "*")) {
        drs_exprs_add(c->p, &c->args, drs_tree_constant(c->p, next, drs_boolean(true)));
    } else {
        c->node.distinct = drs_take(c->p, "DISTINCT");
        parse_arguments(c, 1, 1);
    }
    return true;
}

static bool parse_history(struct call *c)
{
    bool has_zone = drs_engine_has(c->p->engine, DRS_ENGINE_CYPHER) &&
                    drs_word_among(c->prefix, clocks) && !drs_sees(c->p, 0, ")");
    for (unsigned kind = 0; !has_zone && kind <= DRS_REALTIME; kind++) {
        if (drs_word_among(c->name, history[kind].name)) {
            c->node.kind = EXPR_HISTORY;
            c->node.index = kind;
            if (kind == DRS_TRUE_SINCE && !drs_engine_has(c->p->engine, DRS_ENGINE_READINGS)) {
                refuse(c, "needs a newer engine; upgrade all nodes");
            }
            parse_arguments(c, history[kind].arguments_min, history[kind].arguments_max);
            return true;
        }
    }
    if (!drs_word_among(c->prefix, clocks) ||
        !drs_word_among(c->node.title, "realtime transaction statement")) {
        return false;
    }
    /* date.realtime() is date(datetime.realtime()). */
    struct drs_expr clock = {.kind = EXPR_HISTORY, .text = c->node.text};
    clock.index = drs_word_among(c->node.title, "realtime") ? DRS_REALTIME : DRS_TRANSACTION_TIME;
    c->node.function = drs_function_find(c->prefix);
    const struct drs_expr *now = drs_tree_node(c->p, clock);
    if (has_zone) {
        const struct drs_expr *zone = drs_parse_expr(c->p);
        now = drs_tree_call(c->p, zone->text, "#zone", now, zone);
    }
    drs_exprs_add(c->p, &c->args, now);
    return true;
}

/* Each agg(x) in `e` becomes agg(CASE WHEN inside THEN x END). */
static struct drs_expr *windowed(struct drs_parser *p, const struct drs_expr *e,
                                 const struct drs_expr *inside)
{
    struct drs_exprs operands = {0};
    for (size_t i = 0; i < e->count; i++) {
        const struct drs_expr *x = e->operands[i];
        if (e->kind == EXPR_AGGREGATE) {
            const struct drs_expr *null = drs_tree_constant(p, x->text, drs_null());
            x = drs_tree_node(p, (struct drs_expr){.kind = EXPR_CASE,
                                                   .text = x->text,
                                                   DRS_OPERANDS(inside, x, null)});
        } else if (drs_expr_has(x, EXPR_AGGREGATE)) {
            x = windowed(p, x, inside);
        }
        drs_exprs_add(p, &operands, x);
    }
    struct drs_expr copy = *e;
    copy.operands = operands.items;
    return drs_tree_node(p, copy);
}

static const struct drs_expr *sliding_window(struct call *c)
{
    if (!drs_expr_has(c->args.items[1], EXPR_AGGREGATE)) {
        refuse(c, "the second argument must be an aggregate, such as max(x)");
    }
    c->node.count = 1;
    struct drs_expr *e = windowed(c->p, c->args.items[1], drs_tree_node(c->p, c->node));
    e->text = c->node.text;
    e->title = c->node.title;
    return e;
}

static void parse_reduce(struct call *c)
{
    struct drs_parser *p = c->p;
    const struct drs_expr *total = drs_parse_variable(p);
    drs_expect(p, "=");
    const struct drs_expr *first = drs_parse_expr(p);
    drs_expect(p, ",");
    const struct drs_expr *variable = drs_parse_variable(p);
    drs_expect(p, "IN");
    drs_exprs_add(p, &c->args, drs_parse_expr(p));
    drs_exprs_add(p, &c->args, first);
    drs_exprs_add(p, &c->args, variable);
    drs_exprs_add(p, &c->args, total);
    drs_expect(p, "|");
    drs_exprs_add(p, &c->args, drs_parse_expr(p));
    c->node.kind = EXPR_REDUCE;
}

/* all(x IN l WHERE p) is a function of [x IN l | p]. */
static void parse_quantifier(struct call *c)
{
    struct drs_parser *p = c->p;
    const struct drs_expr *variable = drs_parse_variable(p);
    drs_expect(p, "IN");
    const struct drs_expr *list = drs_parse_expr(p);
    drs_expect(p, "WHERE");
    drs_exprs_add(p, &c->args, drs_tree_each(p, list, variable, drs_parse_expr(p)));
}

static void parse_cast(struct call *c)
{
    static const char *const types[][2] = {
        {"STRING VARCHAR", "toString"},
        {"INT INTEGER INT64 BIGINT", "toInteger"},
        {"FLOAT FLOAT64 DOUBLE", "toFloat"},
        {"BOOL BOOLEAN", "toBoolean"},
        {"DATE", "date"},
        {"DURATION", "duration"},
    };
    drs_exprs_add(c->p, &c->args, drs_parse_expr(c->p));
    drs_expect(c->p, "AS");
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        if (drs_take(c->p, types[i][0])) {
            c->node.function = drs_function_find(chassis_view_str(types[i][1]));
            return;
        }
    }
    drs_parse_expected(c->p, "STRING, INTEGER, FLOAT, BOOLEAN, DATE or DURATION");
}

static void parse_versions(struct call *c)
{
    parse_arguments(c, 3, 4);
    if (c->args.count == 4) {
        struct drs_value initial = c->args.items[--c->args.count]->value;
        if (initial.type != DRS_BOOLEAN) {
            refuse(c, "the fourth argument must be written as true or false");
        } else if (initial.boolean) {
            c->node.function = drs_function_find(chassis_view_str("#versions_since"));
        }
    }
}

/* From behind the opening bracket to the end of the call. */
static const struct drs_expr *parse_statistic(struct call *c)
{
    struct drs_parser *p = c->p;
    bool is_percentile = drs_word_among(c->name, percentiles);
    size_t count = is_percentile || drs_word_among(c->name, "drasi.linearGradient") ? 2 : 1;
    if (is_percentile && !drs_engine_has(p->engine, DRS_ENGINE_ALARMS)) {
        refuse(c, "needs a newer engine; upgrade all nodes");
    }
    if (drs_sees(p, 0, "DISTINCT")) {
        refuse(c, "DISTINCT is not supported here; write WITH DISTINCT before it");
    }
    parse_arguments(c, count, count);
    drs_expect(p, ")");
    struct chassis_view text = drs_text_since(p, c->node.text);
    if (p->failed) {
        return drs_tree_constant(p, text, drs_null());
    }
    const struct drs_expr **args = c->args.items;
    struct drs_expr formula;
    if (is_percentile) {
        formula = *drs_tree_percentile(p, text, args[0], args[1],
                                       drs_word_among(c->name, "percentileCont percentile_cont"));
    } else if (count == 2) {
        formula = *drs_tree_gradient(p, text, args[0], args[1]);
    } else {
        formula =
            *drs_tree_deviation(p, text, args[0], drs_word_among(c->name, "stDev stddev_samp"));
    }
    formula.title = c->name;
    return drs_tree_node(p, formula);
}

/* Other languages have these. */
static void refuse_unknown(struct call *c)
{
    static const char *const advice[][2] = {
        {"id", "; write elementId(e)"},
        {"startNode endNode", "; name the nodes in the pattern, as in (a)-[r]->(b)"},
        {"now", "; write datetime.realtime()"},
        {"ifNull nvl", "; write coalesce(a, b)"},
        {"concat", "; write a + b"},
        {"len", "; write size(x)"},
    };
    const char *found = "";
    for (size_t i = 0; i < sizeof advice / sizeof *advice; i++) {
        found = drs_word_among(c->name, advice[i][0]) ? advice[i][1] : found;
    }
    refuse(c, chassis_arena_printf(c->p->arena, "there is no such function%s", found));
}

static void parse_function(struct call *c)
{
    bool apart =
        drs_engine_has(c->p->engine, DRS_ENGINE_EXACT) &&
        drs_word_among(c->name, "toStringOrNull toIntegerOrNull toFloatOrNull toBooleanOrNull");
    const char *name =
        chassis_arena_printf(c->p->arena, "%s%.*s", apart ? "#" : "", CHASSIS_VIEW_ARG(c->name));
    const struct drs_function *function = c->node.function =
        drs_function_find_for(chassis_view_str(name), c->p->engine);
    if (drs_word_among(c->name, "rand randomUUID timestamp") ||
        (drs_word_among(c->name, clocks) && drs_sees(c->p, 0, ")"))) {
        refuse(c, "gives another value each time; for the time take datetime.realtime()");
    } else if (function != NULL && drs_word_among(c->name, "drasi.getVersionsByTimeRange")) {
        parse_versions(c);
    } else if (drs_word_among(c->name, "reduce")) {
        parse_reduce(c);
    } else if (drs_word_among(c->name, "all any none single")) {
        parse_quantifier(c);
    } else if (drs_word_among(c->name, "cast")) {
        parse_cast(c);
    } else if (drs_word_among(c->name, "coalesce")) {
        c->node.kind = EXPR_COALESCE;
        parse_arguments(c, 1, SIZE_MAX);
    } else if (drs_word_among(c->name, "round") &&
               drs_engine_has(c->p->engine, DRS_ENGINE_CYPHER)) {
        parse_arguments(c, 1, 3);
        c->node.function =
            c->args.count == 3 ? drs_function_find(chassis_view_str("#round")) : function;
    } else if (function != NULL) {
        parse_arguments(c, strspn(function->parameters, "tinblmea"), strlen(function->parameters));
    } else if (drs_function_find(c->name) != NULL) {
        refuse(c, "needs a newer engine; upgrade all nodes");
    } else {
        refuse_unknown(c);
    }
}

const struct drs_expr *drs_parse_call(struct drs_parser *p)
{
    struct call c = {.p = p, .node = {.kind = EXPR_CALL, .text = drs_peek(p, 0)->text}};
    c.prefix = drs_expect_name(p);
    c.node.title = drs_take(p, ".") ? drs_expect_name(p) : c.prefix;
    c.name = drs_text_since(p, c.node.text);
    drs_expect(p, "(");
    if (drs_engine_has(p->engine, DRS_ENGINE_CYPHER) &&
        (drs_word_among(c.name, "stDev stDevP stddev_samp stddev_pop drasi.linearGradient") ||
         drs_word_among(c.name, percentiles))) {
        return parse_statistic(&c);
    }
    if (!parse_aggregate(&c) && !parse_history(&c)) {
        parse_function(&c);
    }
    drs_expect(p, ")");
    c.node.text = drs_text_since(p, c.node.text);
    c.node.title = c.name;
    c.node.operands = c.args.items;
    c.node.count = c.args.count;
    bool is_window = !p->failed && c.node.kind == EXPR_HISTORY && c.node.index == DRS_INSIDE_WINDOW;
    return is_window ? sliding_window(&c) : drs_tree_node(p, c.node);
}
