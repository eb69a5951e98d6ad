#include "drasi/language/check.h"
#include "drasi/language/temporal.h"

void drs_check_emit(struct drs_checker *c, struct drs_clause clause)
{
    size_t count = c->query->clause_count++;
    if (count == DRS_CLAUSES_MAX) {
        drs_parse_fail(c->p, c->at, "the query needs more than %d operators; make it simpler",
                       DRS_CLAUSES_MAX);
    }
    clause.first = count == c->branch;
    clause.width_in = clause.first ? 0 : c->clauses[count - 1].width_out;
    clause.width_out = c->width;
    c->query->clauses = c->clauses = drs_grow(c->p->arena, c->clauses, count, sizeof clause);
    c->clauses[count] = clause;
}

unsigned drs_check_add_slot(struct drs_checker *c, struct drs_variable variable)
{
    if (c->width == DRS_SLOTS_MAX) {
        drs_parse_fail(c->p, c->at, "a row has more than %d values", DRS_SLOTS_MAX);
        return 0;
    }
    c->slots[c->width] = variable;
    return c->width++;
}

void drs_values_add(struct drs_checker *c, struct drs_values *values, const struct drs_expr *expr,
                    struct drs_variable variable)
{
    size_t count = values->exprs.count;
    values->variables = drs_grow(c->p->arena, values->variables, count, sizeof variable);
    values->variables[count] = variable;
    drs_exprs_add(c->p, &values->exprs, expr);
}

void drs_check_append(struct drs_checker *c, struct drs_values values)
{
    struct drs_exprs all = {0};
    for (unsigned i = 0; i < c->width; i++) {
        drs_exprs_add(c->p, &all, drs_check_slot(c, chassis_view(c->at.data, 0), i));
    }
    for (size_t i = 0; i < values.exprs.count; i++) {
        const struct drs_expr **e = &values.exprs.items[i];
        drs_exprs_add(c->p, &all, *e);
        *e = drs_check_slot(c, (*e)->text, drs_check_add_slot(c, values.variables[i]));
    }
    drs_check_emit(c, (struct drs_clause){
                          .kind = DRS_CLAUSE_PROJECT, .exprs = all.items, .expr_count = all.count});
}

static int find(const struct drs_variable *variables, unsigned count, struct chassis_view name)
{
    int i = name.len != 0 ? (int)count - 1 : -1;
    while (i >= 0 && !chassis_view_eq(variables[i].name, name)) {
        i--;
    }
    return i;
}

int drs_check_find_slot(const struct drs_checker *c, struct chassis_view name)
{
    return find(c->slots, c->width, name);
}

const struct drs_expr *drs_check_slot(struct drs_checker *c, struct chassis_view text,
                                      unsigned slot)
{
    return drs_tree_node(
        c->p, (struct drs_expr){
                  .kind = EXPR_SLOT, .text = text, .index = slot, .holds = c->slots[slot].holds});
}

static bool names_local(const struct drs_checker *c, const struct drs_expr *e)
{
    bool found = e->kind == EXPR_NAME && find(c->locals, c->local_count, e->name) >= 0;
    for (size_t i = 0; !found && i < e->count; i++) {
        found = names_local(c, e->operands[i]);
    }
    return found;
}

/* The slot that has the value of `e` already, or -1. */
static int find_origin(const struct drs_checker *c, const struct drs_expr *e)
{
    for (unsigned i = 0; i < c->width; i++) {
        if (c->slots[i].origin != NULL && drs_tree_same(c->slots[i].origin, e) &&
            !names_local(c, e)) {
            return (int)i;
        }
    }
    return -1;
}

static const struct drs_expr *refuse(struct drs_checker *c, const struct drs_expr *e,
                                     const char *what, const char *reason)
{
    drs_parse_fail(c->p, e->text, "%s %s", what, reason);
    return drs_tree_constant(c->p, e->text, drs_null());
}

static const struct drs_expr *check_name(struct drs_checker *c, const struct drs_expr *e)
{
    int local = find(c->locals, c->local_count, e->name), slot = drs_check_find_slot(c, e->name);
    if (local >= 0) {
        return drs_tree_node(c->p, (struct drs_expr){.kind = EXPR_LOCAL,
                                                     .text = e->text,
                                                     .index = (unsigned)local,
                                                     .holds = c->locals[local].holds});
    }
    if (slot >= 0) {
        return drs_check_slot(c, e->text, (unsigned)slot);
    }
    int path = find(c->paths.variables, (unsigned)c->paths.exprs.count, e->name);
    if (path >= 0) {
        return c->paths.exprs.items[path];
    }
    return refuse(c, e, chassis_arena_printf(c->p->arena, "'%.*s'", CHASSIS_VIEW_ARG(e->name)),
                  drs_names_has(c->ungrouped, e->name)
                      ? "is no key of the group; make it one, or put it into an aggregate"
                      : "is not defined");
}

const struct drs_expr *drs_check_plain(struct drs_checker *c, const struct drs_expr *e)
{
    c->query->reads.all_properties |= e->holds != 0;
    return e->holds != 0 ? drs_tree_call(c->p, e->text, "#plain", e, NULL) : e;
}

static const char not_here[] = "cannot stand in a pattern, OPTIONAL MATCH, EXISTS or a list "
                               "expression; give it a name with WITH";

static const struct drs_expr *lift_history(struct drs_checker *c, const struct drs_expr *e)
{
    if (c->in_pattern || c->local_count != 0) {
        return refuse(c, e, drs_history_name(e->index), not_here);
    }
    struct drs_history_call call = {.kind = e->index};
    for (size_t i = 0; i < 2; i++) {
        call.arguments[i] = i < e->count ? drs_check_plain(c, drs_check_expr(c, e->operands[i]))
                                         : drs_tree_constant(c->p, e->text, drs_null());
    }
    struct drs_value span = call.arguments[call.kind == DRS_TRUE_FOR]->value;
    if ((call.kind == DRS_TRUE_FOR || call.kind == DRS_INSIDE_WINDOW) && span.type != DRS_NULL &&
        span.type != DRS_DURATION) {
        return refuse(c, e, drs_history_name(call.kind),
                      "needs a duration, such as duration({seconds: 10})");
    }
    c->query->reads.time |= call.kind == DRS_INSIDE_WINDOW;
    if (c->clauses[c->query->clause_count - 1].kind != DRS_CLAUSE_REMEMBER) {
        drs_check_emit(c, (struct drs_clause){.kind = DRS_CLAUSE_REMEMBER});
    }
    struct drs_clause *clause = &c->clauses[c->query->clause_count - 1];
    struct drs_history_call *calls =
        drs_grow(c->p->arena, clause->calls, clause->call_count, sizeof call);
    calls[clause->call_count++] = call;
    clause->calls = calls;
    clause->width_out++;
    return drs_check_slot(c, e->text,
                          drs_check_add_slot(c, (struct drs_variable){.aggregated = true}));
}

/* So many operands come before the variables of a list expression. As many variables follow. */
static size_t outer_operands(const struct drs_expr *e)
{
    return e->kind == EXPR_EACH ? 1 : e->kind == EXPR_REDUCE ? 2 : e->count;
}

/* Notes what the node reads of elements, and tells where its value may have some. */
static unsigned trace_elements(struct drs_checker *c, const struct drs_expr *e)
{
    struct drs_reads *reads = &c->query->reads;
    unsigned holds = 0;
    for (size_t i = 0; i < e->count; i++) {
        holds |= e->operands[i]->holds;
    }
    if (holds == 0) {
        return 0;
    }
    switch ((int)e->kind) {
    case EXPR_PROPERTY:
        drs_names_add(c->p, &reads->properties, e->name);
        return (holds & HOLDS_IN_MAPS) != 0 ? holds : 0;
    case EXPR_MAP:
        return HOLDS_ELEMENTS | HOLDS_IN_MAPS;
    case EXPR_EACH:
        return e->operands[3]->holds;
    case EXPR_REDUCE:
        if ((e->operands[4]->holds & ~e->operands[1]->holds) == 0) {
            return e->operands[1]->holds;
        }
        /* Elements get into the total, which was checked as if it had none. */
        reads->all_properties = reads->all_labels = true;
        return HOLDS_ELEMENTS | HOLDS_IN_MAPS;
    case EXPR_CALL:
        reads->versions |= (e->function->flags & FUNCTION_READS_VERSIONS) != 0;
        reads->all_labels |= (e->function->flags & FUNCTION_READS_LABELS) != 0;
        reads->all_properties |= (e->function->flags & FUNCTION_READS_PROPERTIES) != 0;
        if (strcmp(e->function->names, "#label") == 0) {
            drs_names_add(c->p, &reads->labels, e->operands[1]->value.text);
        }
        return (e->function->flags & FUNCTION_PASSES) != 0 ? holds : 0;
    default:
        return holds;
    }
}

/* Of a call such as date(x), whose constant argument has failed. */
static const char *hint_for_time(struct drs_checker *c, const struct drs_expr *call)
{
    struct drs_value x = call->operands[0]->value, zone = drs_value_get(x, "timezone");
    int64_t offset_s;
    for (size_t i = 0; x.type == DRS_MAP && i < x.map.count; i++) {
        if (!drs_temporal_takes((enum drs_type)call->function->variant, x.map.entries[i].key)) {
            return chassis_arena_printf(c->p->arena, ": it has no part '%.*s'",
                                        CHASSIS_VIEW_ARG(x.map.entries[i].key));
        }
    }
    bool named = (zone.type == DRS_TEXT && !drs_offset_parse(zone.text, &offset_s)) ||
                 (x.type == DRS_TEXT && x.text.len != 0 && x.text.data[x.text.len - 1] == ']');
    const char *why = drs_zone_refusal((enum drs_type)call->function->variant, c->p->engine);
    return named && !c->folding.has_assumed ? chassis_arena_printf(c->p->arena, ": %s", why) : "";
}

/* What fails is left as it is, so that it counts as an error each time. So is what needs the rules
 * of a zone. */
static const struct drs_expr *fold(struct drs_checker *c, const struct drs_expr *e)
{
    for (size_t i = 0; i < e->count; i++) {
        if (e->operands[i]->kind != EXPR_CONSTANT) {
            return e;
        }
    }
    c->folding.errors = 0;
    c->folding.has_assumed = false;
    struct drs_value value = drs_eval(&c->folding, e, NULL);
    if (drs_eval_exhausted(&c->folding)) {
        return e;
    }
    if (c->folding.errors != 0 && e->kind == EXPR_CALL &&
        (e->function->flags & FUNCTION_VALIDATES) != 0) {
        const char *type = drs_type_name((enum drs_type)e->function->variant);
        return refuse(c, e, "this is no valid",
                      chassis_arena_printf(c->p->arena, "%s%s", type, hint_for_time(c, e)));
    }
    if (c->folding.errors != 0 || c->folding.has_assumed) {
        return e;
    }
    struct drs_expr *constant = drs_tree_constant(c->p, e->text, value);
    if (value.type == DRS_FLOAT && e->kind == EXPR_CALL &&
        (e->function->flags & FUNCTION_COMPUTES) != 0) {
        constant->exact = e;
    }
    return constant;
}

static const struct drs_expr *check_operands(struct drs_checker *c, const struct drs_expr *e)
{
    const struct drs_expr **operands = DRS_NEW(c->p->arena, const struct drs_expr *, e->count);
    unsigned local_count = c->local_count;
    size_t outer = outer_operands(e);
    if (outer < e->count && local_count + outer > DRS_LOCALS_MAX) {
        return refuse(c, e, "list expressions", "inside each other have more than 16 variables");
    }
    for (size_t i = 0; i < e->count; i++) {
        if (i >= outer && i < 2 * outer) {
            c->locals[c->local_count++] = (struct drs_variable){
                .name = e->operands[i]->name, .holds = operands[i - outer]->holds};
        }
        operands[i] = drs_check_expr(c, e->operands[i]);
    }
    c->local_count = local_count;
    struct drs_expr node = *e;
    node.operands = operands;
    node.holds = trace_elements(c, &node);
    c->query->reads.time |= e->kind == EXPR_CALL && (e->function->flags & FUNCTION_READS_TIME) != 0;
    drs_check_zones(c, &node);
    return fold(c, drs_tree_node(c->p, node));
}

const struct drs_expr *drs_check_expr(struct drs_checker *c, const struct drs_expr *e)
{
    if (c->p->failed || e->kind == EXPR_CONSTANT || e->kind == EXPR_SLOT) {
        return e;
    }
    int slot = find_origin(c, e);
    if (slot >= 0) {
        return drs_check_slot(c, e->text, (unsigned)slot);
    }
    switch ((int)e->kind) {
    case EXPR_NAME:
        return check_name(c, e);
    case EXPR_HISTORY:
        return lift_history(c, e);
    case EXPR_EXISTS:
        c->p->wrong_predicate |= e->match->is_predicate;
        return refuse(c, e,
                      drs_word_among(chassis_view(e->text.data, 1), "E") ? "EXISTS" : "a pattern",
                      not_here);
    case EXPR_AGGREGATE:
        return refuse(c, e, drs_aggregate_name(e->index),
                      "cannot stand here; give it a name with WITH");
    default:
        return check_operands(c, e);
    }
}

static void lift_exists(struct drs_checker *c, const struct drs_expr *e)
{
    if (c->p->failed || !drs_expr_has(e, EXPR_EXISTS) || find_origin(c, e) >= 0) {
        return;
    }
    if (e->kind == EXPR_EXISTS) {
        drs_check_pattern(c, e->match, e->match->expr, e);
    }
    for (size_t i = 0; i < outer_operands(e); i++) {
        lift_exists(c, e->operands[i]);
    }
}

const struct drs_expr **drs_check_exprs(struct drs_checker *c, struct drs_exprs exprs)
{
    /* EXISTS goes first, so that all calls of history stand in one clause. */
    for (size_t i = 0; i < exprs.count; i++) {
        lift_exists(c, exprs.items[i]);
    }
    const struct drs_expr **checked = DRS_NEW(c->p->arena, const struct drs_expr *, exprs.count);
    for (size_t i = 0; i < exprs.count; i++) {
        checked[i] = drs_check_expr(c, exprs.items[i]);
    }
    return checked;
}
