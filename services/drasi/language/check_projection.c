/* WITH and RETURN, with their grouping, order and slice, and WHERE. */
#include "drasi/language/check.h"

static void emit_filter(struct drs_checker *c, struct drs_exprs terms)
{
    if (terms.count == 0) {
        return;
    }
    struct chassis_view first = terms.items[0]->text, last = terms.items[terms.count - 1]->text;
    struct drs_expr all = {
        .kind = EXPR_AND, .operands = drs_check_exprs(c, terms), .count = terms.count};
    all.text = chassis_view(first.data, (size_t)(last.data + last.len - first.data));
    drs_check_emit(
        c, (struct drs_clause){.kind = DRS_CLAUSE_FILTER, .expr = drs_tree_node(c->p, all)});
}

void drs_check_where(struct drs_checker *c, struct drs_exprs terms, const struct drs_expr *where)
{
    struct drs_exprs of_rows = {0};
    drs_exprs_add_terms(c->p, &terms, where);
    for (size_t i = 0; i < terms.count; i++) {
        drs_exprs_add(c->p, drs_expr_has(terms.items[i], EXPR_AGGREGATE) ? &c->having : &of_rows,
                      terms.items[i]);
    }
    emit_filter(c, of_rows);
}

static bool is_aggregated(const struct drs_checker *c, const struct drs_expr *e)
{
    bool found = e->kind == EXPR_SLOT && c->slots[e->index].aggregated;
    for (size_t i = 0; !found && i < e->count; i++) {
        found = is_aggregated(c, e->operands[i]);
    }
    return found;
}

struct drs_variable drs_check_variable(const struct drs_checker *c, const struct drs_expr *e,
                                       struct chassis_view name)
{
    return (struct drs_variable){.name = name,
                                 .holds = e->holds,
                                 .aggregated = is_aggregated(c, e),
                                 .is_node = e->kind == EXPR_SLOT && c->slots[e->index].is_node,
                                 .is_relation =
                                     e->kind == EXPR_SLOT && c->slots[e->index].is_relation};
}

static void replace_slots(struct drs_checker *c, const struct drs_variable *variables, size_t count)
{
    c->width = 0;
    for (size_t i = 0; i < count; i++) {
        drs_check_add_slot(c, variables[i]);
    }
}

/* Equal aggregates are found once. */
static void find_aggregates(struct drs_checker *c, const struct drs_expr *e,
                            struct drs_exprs *found)
{
    if (e->kind != EXPR_AGGREGATE) {
        for (size_t i = 0; i < e->count; i++) {
            find_aggregates(c, e->operands[i], found);
        }
        return;
    }
    for (size_t i = 0; i < found->count; i++) {
        if (drs_tree_same(found->items[i], e)) {
            return;
        }
    }
    drs_exprs_add(c->p, found, e);
}

/* The slot with the rank of the rows; NULL if they have no order. */
static const struct drs_expr *rank_of(struct drs_checker *c)
{
    for (unsigned i = 0; i < c->width; i++) {
        if (c->slots[i].is_rank) {
            return drs_check_slot(c, chassis_view(c->at.data, 0), i);
        }
    }
    return NULL;
}

static void note_ungrouped(struct drs_checker *c)
{
    for (unsigned i = 0; i < c->width; i++) {
        if (c->slots[i].name.len != 0) {
            drs_names_add(c->p, &c->ungrouped, c->slots[i].name);
        }
    }
}

/* The list of a percentile is sorted by value, whatever the order of the rows. */
static bool keeps_row_order(const struct drs_expr *call)
{
    const struct drs_expr *argument = call->operands[0];
    return call->index == DRS_COLLECT &&
           !(argument->kind == EXPR_CALL &&
             argument->function == drs_function_find(chassis_view_str("#number")));
}

/* Ordered rows are collected with their ranks, which sort the list. Then those are taken out. */
static void unrank_lists(struct drs_checker *c, struct drs_exprs calls)
{
    struct drs_values lists = {0};
    for (size_t i = 0; i < calls.count && !c->p->failed; i++) {
        const struct drs_expr *call = calls.items[i];
        unsigned slot = (unsigned)(c->width - calls.count + i);
        if (keeps_row_order(call)) {
            const char *function = call->distinct ? "#unranked_distinct" : "#unranked";
            const struct drs_expr *pairs = drs_check_slot(c, call->text, slot);
            drs_values_add(c, &lists, drs_tree_call(c->p, call->text, function, pairs, NULL),
                           c->slots[slot]);
            c->slots[slot].origin = NULL;
        }
    }
    if (lists.exprs.count != 0) {
        drs_check_append(c, lists);
    }
}

static void emit_group(struct drs_checker *c, struct drs_exprs keys, struct drs_exprs calls)
{
    struct drs_exprs inputs = keys;
    for (size_t i = 0; i < calls.count; i++) {
        drs_exprs_add(c->p, &inputs, calls.items[i]->operands[0]);
    }
    const struct drs_expr **checked = drs_check_exprs(c, inputs), *rank = rank_of(c);
    struct drs_variable *variables = DRS_NEW(c->p->arena, struct drs_variable, inputs.count);
    struct drs_aggregate *aggregates = DRS_NEW(c->p->arena, struct drs_aggregate, calls.count);
    for (size_t i = 0; i < keys.count; i++) {
        const struct drs_expr *key = keys.items[i];
        variables[i] = drs_check_variable(
            c, checked[i], key->kind == EXPR_NAME ? key->name : chassis_view(NULL, 0));
        variables[i].origin = key;
        variables[i].aggregated = false;
    }
    for (size_t i = 0; i < calls.count; i++) {
        const struct drs_expr *call = calls.items[i], *argument = checked[keys.count + i];
        aggregates[i] = (struct drs_aggregate){call->index, call->distinct, argument};
        if (rank != NULL && keeps_row_order(call)) {
            aggregates[i].argument = drs_tree_call(c->p, argument->text, "#ranked", rank, argument);
        }
        variables[keys.count + i] =
            (struct drs_variable){.origin = call,
                                  .holds = call->index >= DRS_MIN ? argument->holds : 0,
                                  .aggregated = true};
    }
    note_ungrouped(c);
    replace_slots(c, variables, inputs.count);
    c->has_aggregates = true;
    drs_check_emit(c, (struct drs_clause){.kind = DRS_CLAUSE_GROUP,
                                          .exprs = checked,
                                          .expr_count = keys.count,
                                          .aggregates = aggregates,
                                          .aggregate_count = calls.count});
    if (rank != NULL) {
        unrank_lists(c, calls);
    }
}

/* GROUP BY may name a column. */
static const struct drs_expr *key_of(const struct drs_statement *s, const struct drs_expr *written)
{
    for (size_t i = 0; written->kind == EXPR_NAME && i < s->column_count; i++) {
        if (chassis_view_eq(s->columns[i].name, written->name)) {
            return s->columns[i].expr;
        }
    }
    return written;
}

static void check_grouping(struct drs_checker *c, const struct drs_statement *s,
                           struct drs_exprs columns)
{
    struct drs_exprs keys = {0}, calls = {0};
    for (size_t i = 0; i < columns.count; i++) {
        find_aggregates(c, columns.items[i], &calls);
        if (!s->has_group_by && !drs_expr_has(columns.items[i], EXPR_AGGREGATE)) {
            drs_exprs_add(c->p, &keys, columns.items[i]);
        }
    }
    for (size_t i = 0; i < s->group_by.count; i++) {
        drs_exprs_add(c->p, &keys, key_of(s, s->group_by.items[i]));
    }
    for (size_t i = 0; i < c->having.count; i++) {
        find_aggregates(c, c->having.items[i], &calls);
    }
    if (calls.count != 0 || s->has_group_by) {
        emit_group(c, keys, calls);
        emit_filter(c, c->having);
        c->having = (struct drs_exprs){0};
    }
}

/* `a.id, b.id` are called by their texts. */
static struct chassis_view name_of(const struct drs_checker *c, const struct drs_statement *s,
                                   size_t index)
{
    struct drs_column column = s->columns[index];
    bool shared = s->keeps_all && drs_check_find_slot(c, column.name) >= 0;
    for (size_t i = 0; i < s->column_count; i++) {
        shared = shared || (i != index && chassis_view_eq(s->columns[i].name, column.name));
    }
    return shared && column.implicit && column.expr->kind != EXPR_NAME &&
                   drs_engine_has(c->p->engine, DRS_ENGINE_CYPHER)
               ? column.expr->text
               : column.name;
}

/* Sets the columns of the query, and returns their expressions. */
static struct drs_exprs list_columns(struct drs_checker *c, const struct drs_statement *s)
{
    struct drs_exprs exprs = {0};
    struct drs_names names = {0};
    for (unsigned i = 0; s->keeps_all && i < c->width; i++) {
        if (c->slots[i].name.len != 0) {
            drs_names_add(c->p, &names, c->slots[i].name);
            drs_exprs_add(c->p, &exprs, drs_tree_name(c->p, s->text, c->slots[i].name));
        }
    }
    for (size_t i = 0; i < s->column_count; i++) {
        struct drs_column column = {.expr = s->columns[i].expr, .name = name_of(c, s, i)};
        if (drs_names_has(names, column.name)) {
            drs_parse_fail(c->p, column.expr->text,
                           "two columns are called '%.*s'; rename one with AS",
                           CHASSIS_VIEW_ARG(column.name));
            break;
        }
        drs_names_add(c->p, &names, column.name);
        drs_exprs_add(c->p, &exprs, column.expr);
    }
    if (exprs.count == 0) {
        drs_parse_fail(c->p, s->text, "*: there are no variables");
    }
    c->query->columns = names;
    return exprs;
}

/* A projection on its way. */
struct projection {
    struct drs_checker *c;
    const struct drs_statement *s;
    struct drs_exprs written; /* the columns */
    struct drs_values row;    /* the same, checked; then the rank if there is one */
};

static bool has_rank(const struct projection *j)
{
    return j->row.exprs.count > j->written.count;
}

/* Emits a clause that gives the row and nothing else. */
static void emit_row(struct projection *j, struct drs_clause clause)
{
    replace_slots(j->c, j->row.variables, j->row.exprs.count);
    clause.exprs = j->row.exprs.items;
    clause.expr_count = j->row.exprs.count - clause.aggregate_count;
    drs_check_emit(j->c, clause);
}

/* Behind that clause, the row is in the first slots. */
static void follow_row(struct projection *j)
{
    struct drs_checker *c = j->c;
    struct drs_values slots = {0};
    for (unsigned i = 0; i < j->row.exprs.count && !c->p->failed; i++) {
        struct chassis_view text =
            (i < j->written.count ? j->written : j->row.exprs).items[i]->text;
        drs_values_add(c, &slots, drs_check_slot(c, text, i), j->row.variables[i]);
    }
    j->row = c->p->failed ? j->row : slots;
}

/* Of equal rows, the first one gives the rank. */
static void emit_distinct(struct projection *j)
{
    struct drs_aggregate *first = DRS_NEW(j->c->p->arena, struct drs_aggregate, 1);
    *first = (struct drs_aggregate){DRS_MIN, false, j->row.exprs.items[j->row.exprs.count - 1]};
    emit_row(j, (struct drs_clause){
                    .kind = DRS_CLAUSE_GROUP, .aggregates = first, .aggregate_count = has_rank(j)});
}

/* Does a column hide a variable that the expression reads? */
static bool reads_hidden(const struct projection *j, const struct drs_expr *e)
{
    for (size_t i = 0; i < j->s->column_count; i++) {
        struct drs_column column = j->s->columns[i];
        bool same =
            column.expr->kind == EXPR_NAME && chassis_view_eq(column.expr->name, column.name);
        if (!column.implicit && !same && drs_tree_reads(e, column.name)) {
            return true;
        }
    }
    return false;
}

/* ORDER BY and WHERE see the columns, and the variables before them. Behind DISTINCT these only
 * remain inside the expressions of the columns. */
static void open_scope(struct projection *j)
{
    struct drs_checker *c = j->c;
    for (unsigned i = 0; i < c->width; i++) {
        const struct drs_expr *origin = c->slots[i].origin;
        origin = j->s->distinct && i < j->written.count ? j->written.items[i] : origin;
        bool stale = origin != NULL && origin->kind != EXPR_AGGREGATE && reads_hidden(j, origin);
        c->slots[i].origin = stale ? NULL : origin;
    }
    if (!j->s->distinct) {
        drs_check_append(c, j->row);
    }
}

/* In `RETURN o.customer ORDER BY customer.name`, the name that the column got hides no variable. */
static void add_rank(struct projection *j)
{
    struct drs_checker *c = j->c;
    const struct drs_expr *rank = j->s->rank;
    size_t given = j->written.count - j->s->column_count; /* by the star */
    struct drs_variable *columns = &c->slots[c->width - j->written.count];
    for (size_t i = given; i < j->written.count && !j->s->distinct; i++) {
        if (j->s->columns[i - given].implicit) {
            columns[i].name.len = 0;
            bool known = drs_check_find_slot(c, j->row.variables[i].name) >= 0;
            columns[i].name.len = known ? 0 : j->row.variables[i].name.len;
        }
    }
    rank = drs_check_exprs(c, (struct drs_exprs){&rank, 1})[0];
    for (size_t i = given; i < j->written.count; i++) {
        columns[i].name = j->row.variables[i].name;
    }
    drs_values_add(c, &j->row, rank, (struct drs_variable){.is_rank = true});
}

static uint64_t count_of(struct drs_checker *c, const struct drs_expr *written, const char *word,
                         uint64_t absent)
{
    if (written == NULL) {
        return absent;
    }
    const struct drs_expr *e = drs_check_expr(c, written);
    if (e->kind != EXPR_CONSTANT || e->value.type != DRS_INTEGER || e->value.integer < 0) {
        drs_parse_fail(c->p, written->text, "%s takes a constant integer that is not negative",
                       word);
        return absent;
    }
    return (uint64_t)e->value.integer;
}

/* `narrows`: nothing reads the variables before the projection any more, so they are not stored. */
static void emit_slice(struct projection *j, bool narrows)
{
    struct drs_clause slice = {.kind = DRS_CLAUSE_SLICE};
    slice.skip = count_of(j->c, j->s->skip, "SKIP", 0);
    slice.limit = count_of(j->c, j->s->limit, "LIMIT", UINT64_MAX);
    if (narrows) {
        emit_row(j, (struct drs_clause){.kind = DRS_CLAUSE_PROJECT});
        follow_row(j);
    }
    slice.expr = has_rank(j) ? j->row.exprs.items[j->written.count] : NULL;
    drs_check_emit(j->c, slice);
}

/* Does a pattern in the expression read the variable? An EXISTS {} that has it as a node or relation
 * does not: stored queries mean a new variable by that. It is set as `ret_reuse`. */
static bool pattern_reads(const struct drs_expr *e, struct chassis_view name,
                          const struct drs_expr **ret_reuse)
{
    const struct drs_statement *s = e->match;
    bool named = false, reads = false;
    for (size_t i = 0; i < e->count; i++) {
        reads |= pattern_reads(e->operands[i], name, ret_reuse);
    }
    if (s == NULL) {
        return reads;
    }
    for (const struct drs_written_place *w = s->places; w < s->places + s->place_count; w++) {
        named |= chassis_view_eq(w->place.name, name);
        reads |= (w->map != NULL && drs_tree_reads(w->map, name)) ||
                 (w->where != NULL && drs_tree_reads(w->where, name));
    }
    if (named && s->kind == DRS_CLAUSE_EXISTS && !s->is_predicate) {
        *ret_reuse = e;
        return false;
    }
    return named || reads || (s->expr != NULL && drs_tree_reads(s->expr, name)) ||
           (s->item != NULL && drs_tree_reads(s->item, name));
}

static bool merges_rows(const struct projection *j)
{
    bool merges = j->s->distinct || j->c->having.count != 0;
    for (size_t i = 0; i < j->written.count; i++) {
        merges |= drs_expr_has(j->written.items[i], EXPR_AGGREGATE);
    }
    return merges;
}

/* Does the condition read a variable that the projection drops? */
static bool reads_dropped(const struct projection *j, const struct drs_expr *where)
{
    struct drs_checker *c = j->c;
    const struct drs_expr *reuse = NULL;
    struct chassis_view reused = {0};
    bool visible = !merges_rows(j);
    for (unsigned i = 0; i < c->width; i++) {
        struct chassis_view name = c->slots[i].name;
        const struct drs_expr *before = reuse;
        if (name.len != 0 && !drs_names_has(c->query->columns, name) &&
            (drs_tree_reads(where, name) || (visible && pattern_reads(where, name, &reuse)))) {
            return true;
        }
        reused = reuse != before ? name : reused;
    }
    if (reuse != NULL) {
        c->query->reuse.text = reuse->text;
        c->query->reuse.name = reused;
    }
    return false;
}

static void make_result(struct projection *j)
{
    struct drs_checker *c = j->c;
    for (size_t i = 0; i < j->written.count; i++) {
        j->row.exprs.items[i] = drs_check_plain(c, j->row.exprs.items[i]);
        if (c->has_aggregates && !j->row.variables[i].aggregated) {
            drs_names_add(c->p, &c->query->grouping_keys, j->row.variables[i].name);
        }
    }
    c->query->ordered = has_rank(j);
}

bool drs_check_projection(struct drs_checker *c, const struct drs_statement *s,
                          const struct drs_expr *where, bool is_result)
{
    struct projection j = {c, s, .written = list_columns(c, s)};
    bool filters = where != NULL && drs_engine_has(c->p->engine, DRS_ENGINE_CYPHER) &&
                   reads_dropped(&j, where);
    bool slices = s->skip != NULL || s->limit != NULL, looks_back = filters || s->rank != NULL;
    check_grouping(c, s, j.written);
    const struct drs_expr **checked = drs_check_exprs(c, j.written), *rank = rank_of(c);
    if (c->p->failed) {
        return false;
    }
    for (size_t i = 0; i < j.written.count; i++) {
        drs_values_add(c, &j.row, checked[i],
                       drs_check_variable(c, checked[i], c->query->columns.items[i]));
    }
    if (rank != NULL && s->rank == NULL) {
        drs_values_add(c, &j.row, rank, (struct drs_variable){.is_rank = true});
    }
    if (s->distinct) {
        note_ungrouped(c);
        emit_distinct(&j);
    }
    if (s->distinct && (is_result || looks_back || slices)) {
        follow_row(&j);
    }
    if (looks_back) {
        open_scope(&j);
    }
    if (s->rank != NULL && !c->p->failed) {
        add_rank(&j);
    }
    if (slices) {
        emit_slice(&j, !filters);
    }
    if (filters) {
        drs_check_where(c, (struct drs_exprs){0}, where);
    }
    if (is_result) {
        make_result(&j);
    }
    if (is_result || filters || (!slices && (looks_back || !s->distinct))) {
        emit_row(&j, (struct drs_clause){.kind = DRS_CLAUSE_PROJECT});
    }
    c->ungrouped = (struct drs_names){0};
    return filters;
}
