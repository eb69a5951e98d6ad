/* Patterns, and the statements of Cypher and of GQL. */
#include "drasi/language/parse.h"

enum { LABELS_MAX = 32 }; /* of a place; one step of a search compares them all */

static bool knows_cypher(const struct drs_parser *p)
{
    return drs_engine_has(p->engine, DRS_ENGINE_CYPHER);
}

/* A number that is too large stays too large. */
static unsigned parse_count(struct drs_parser *p, unsigned absent)
{
    if (drs_peek(p, 0)->kind != TOKEN_NUMBER) {
        return absent;
    }
    struct drs_value n = drs_number_parse(drs_peek(p, 0)->text);
    p->next++;
    return n.type == DRS_INTEGER && n.integer <= DRS_CHAIN_MAX ? (unsigned)n.integer
                                                               : DRS_CHAIN_MAX + 1;
}

/* *1..3 or, in GQL, {1,3}. */
static void parse_steps(struct drs_parser *p, struct drs_place *place, const char *separator)
{
    struct chassis_view start = drs_peek(p, 0)->text;
    p->next++;
    bool from_one = drs_sees(p, 0, "..");
    place->is_chain = true;
    place->steps_min = parse_count(p, from_one ? 1 : DRS_CHAIN_MAX + 1);
    place->steps_max =
        drs_take(p, separator) ? parse_count(p, DRS_CHAIN_MAX + 1) : place->steps_min;
    struct chassis_view text = drs_text_since(p, start);
    unsigned least = knows_cypher(p) ? 0 : 1;
    if (place->steps_max > DRS_CHAIN_MAX) {
        drs_parse_fail(p, text, "%.*s: say how many steps, at most %d", CHASSIS_VIEW_ARG(text),
                       DRS_CHAIN_MAX);
    } else if (place->steps_min < least || place->steps_min > place->steps_max) {
        drs_parse_fail(p, text, "%.*s: the least number of steps must be from %u to the greatest",
                       CHASSIS_VIEW_ARG(text), least);
    }
}

/* What stands inside ( ) or [ ]. */
static void parse_place(struct drs_parser *p, struct drs_written_place *w, const char *closing)
{
    if (drs_sees_name(p) && !drs_sees(p, 0, "WHERE IS")) {
        w->place.name = drs_expect_name(p);
    }
    for (bool more = drs_take(p, ": IS"); more; more = drs_take(p, "|")) {
        if (w->place.labels.count != 0) {
            drs_take(p, ":");
        }
        if (w->place.labels.count == LABELS_MAX) {
            drs_parse_fail(p, w->text, "a node or relation has more than %d labels", LABELS_MAX);
        }
        drs_names_add(p, &w->place.labels, drs_expect_name(p));
    }
    while (!w->place.is_relation && w->place.labels.count == 1 &&
           drs_engine_has(p->engine, DRS_ENGINE_EXACT) && drs_take(p, ": &")) {
        drs_names_add(p, &w->also, drs_expect_name(p));
    }
    if (drs_sees(p, 0, ": &")) {
        drs_parse_fail(p, drs_peek(p, 0)->text, "ask for a second label with WHERE name:Label");
    }
    if (w->place.is_relation && drs_sees(p, 0, "*")) {
        parse_steps(p, &w->place, "..");
    }
    w->map = drs_sees(p, 0, "{") ? drs_parse_map(p) : NULL;
    w->where = drs_take(p, "WHERE") ? drs_parse_expr(p) : NULL;
    drs_expect(p, closing);
}

static struct drs_written_place *add_place(struct drs_parser *p, struct drs_statement *s)
{
    s->places = drs_grow(p->arena, s->places, s->place_count, sizeof *s->places);
    s->places[s->place_count] = (struct drs_written_place){.text = drs_peek(p, 0)->text};
    return &s->places[s->place_count++];
}

static void parse_relation(struct drs_parser *p, struct drs_written_place *w)
{
    w->place = (struct drs_place){.is_relation = true, .steps_min = 1, .steps_max = 1};
    bool leftward = drs_take(p, "<");
    drs_expect(p, "-");
    if (drs_take(p, "[")) {
        parse_place(p, w, "]");
        drs_expect(p, "-");
    } else {
        drs_take(p, "-");
    }
    bool rightward = drs_take(p, ">");
    w->place.direction = leftward == rightward ? DRS_EITHER
                         : leftward            ? DRS_LEFTWARD
                                               : DRS_RIGHTWARD;
    if (!w->place.is_chain && drs_sees(p, 0, "{ * +")) {
        parse_steps(p, &w->place, ",");
        drs_expect(p, "}");
    }
}

void drs_parse_path(struct drs_parser *p, struct drs_statement *s)
{
    struct chassis_view name = {0};
    if (drs_sees(p, 1, "=") && !knows_cypher(p)) {
        drs_parse_fail(p, drs_peek(p, 0)->text, "a path has no name; name its nodes and relations");
    } else if (drs_sees(p, 1, "=")) {
        name = drs_expect_name(p);
        drs_expect(p, "=");
    }
    if (knows_cypher(p) && drs_sees(p, 0, "shortestPath allShortestPaths")) {
        drs_parse_fail(p, drs_peek(p, 0)->text, "shortest paths are not supported");
    }
    for (bool first = true;; first = false) {
        struct drs_written_place *node = add_place(p, s);
        node->path = first ? name : node->path;
        drs_expect(p, "(");
        parse_place(p, node, ")");
        if (!drs_sees(p, 0, "< -")) {
            return;
        }
        struct drs_written_place *relation = add_place(p, s);
        parse_relation(p, relation);
        relation->place.has_trail = relation->place.is_chain && name.len != 0;
    }
}

struct drs_statement drs_parse_pattern(struct drs_parser *p, enum drs_clause_kind kind)
{
    struct drs_statement s = {.kind = kind, .text = drs_peek(p, 0)->text};
    do {
        drs_parse_path(p, &s);
    } while (drs_take(p, ","));
    s.expr = drs_take(p, "WHERE") ? drs_parse_expr(p) : NULL;
    return s;
}

static void add_column(struct drs_parser *p, struct drs_statement *s, struct drs_column column)
{
    s->columns = drs_grow(p->arena, s->columns, s->column_count, sizeof column);
    s->columns[s->column_count++] = column;
}

/* Behind ORDER. */
static const struct drs_expr *parse_rank(struct drs_parser *p)
{
    struct drs_exprs keys = {0};
    uint8_t *flags = NULL;
    drs_expect(p, "BY");
    struct chassis_view start = drs_peek(p, 0)->text;
    do {
        flags = drs_grow(p->arena, flags, keys.count, 1);
        drs_exprs_add(p, &keys, drs_parse_expr(p));
        bool descending = !drs_take(p, "ASC ASCENDING") && drs_take(p, "DESC DESCENDING");
        bool null_first = descending;
        if (drs_take(p, "NULLS")) {
            null_first = drs_take(p, "FIRST");
            if (!null_first) {
                drs_expect(p, "LAST");
            }
        }
        flags[keys.count - 1] = (descending ? DRS_SORT_DESCENDING : 0) |
                                (null_first != descending ? DRS_SORT_NULL_LEAST : 0);
    } while (drs_take(p, ","));
    struct chassis_view text = drs_text_since(p, start);
    struct drs_expr list = {
        .kind = EXPR_LIST, .text = text, .operands = keys.items, .count = keys.count};
    return drs_tree_call(p, text, "#rank", drs_tree_node(p, list),
                         drs_tree_constant(p, text, drs_text(chassis_view(flags, keys.count))));
}

static void parse_order(struct drs_parser *p, struct drs_statement *s)
{
    if (knows_cypher(p)) {
        s->rank = drs_take(p, "ORDER") ? parse_rank(p) : NULL;
        s->skip = drs_take(p, "SKIP OFFSET") ? drs_parse_expr(p) : NULL;
        s->limit = drs_take(p, "LIMIT") ? drs_parse_expr(p) : NULL;
    }
}

static void parse_columns(struct drs_parser *p, struct drs_statement *s)
{
    s->kind = DRS_CLAUSE_PROJECT;
    s->distinct = drs_take(p, "DISTINCT");
    s->keeps_all = drs_take(p, "*");
    for (bool more = !s->keeps_all || drs_take(p, ","); more; more = drs_take(p, ",")) {
        const struct drs_expr *e = drs_parse_expr(p);
        struct chassis_view name = e->title.len != 0 ? e->title : e->text;
        bool named = drs_take(p, "AS");
        add_column(p, s, (struct drs_column){e, named ? drs_expect_name(p) : name, !named});
    }
    s->has_group_by = p->language == DRS_GQL && drs_take(p, "GROUP");
    if (s->has_group_by) {
        drs_expect(p, "BY");
        if (drs_sees(p, 1, ")") && drs_take(p, "(")) {
            drs_expect(p, ")");
        } else {
            s->group_by = drs_parse_exprs(p);
        }
    }
    parse_order(p, s);
}

static void refuse_statement(struct drs_parser *p, const char *expected)
{
    static const char *const refusals[][2] = {
        {"CREATE INSERT MERGE SET DELETE DETACH REMOVE FOREACH", "a query only reads"},
        {"CALL", "there are no procedures or CALL { }; write MATCH, OPTIONAL MATCH, EXISTS { }, "
                 "COUNT { } or UNION"},
        {"ORDER SKIP OFFSET LIMIT UNION", "this needs a newer version of Drasi on all nodes"},
    };
    struct chassis_view word = drs_peek(p, 0)->text;
    for (size_t i = 0; i < (knows_cypher(p) ? 2 : 3); i++) {
        if (drs_take(p, refusals[i][0])) {
            drs_take(p, "BY");
            drs_parse_fail(p, word, "%.*s: %s", CHASSIS_VIEW_ARG(drs_text_since(p, word)),
                           refusals[i][1]);
        }
    }
    if (p->language == DRS_CYPHER && drs_sees(p, 0, "LET FILTER YIELD FOR NEXT GROUP")) {
        drs_parse_fail(p, word, "%.*s: this is GQL; set queryLanguage", CHASSIS_VIEW_ARG(word));
    }
    drs_parse_expected(p, expected);
}

static void parse_cypher(struct drs_parser *p, struct drs_statement *s)
{
    if (drs_take(p, "WITH")) {
        parse_columns(p, s);
    } else if (drs_take(p, "UNWIND")) {
        s->kind = DRS_CLAUSE_UNWIND;
        s->expr = drs_parse_expr(p);
        drs_expect(p, "AS");
        s->name = drs_expect_name(p);
    } else {
        refuse_statement(p, "MATCH, WHERE, WITH, UNWIND or RETURN");
    }
}

static void parse_gql(struct drs_parser *p, struct drs_statement *s)
{
    if (drs_take(p, "YIELD")) {
        parse_columns(p, s);
    } else if (drs_take(p, "FILTER")) {
        drs_take(p, "WHERE");
        s->kind = DRS_CLAUSE_FILTER;
        s->expr = drs_parse_expr(p);
    } else if (drs_take(p, "FOR")) {
        s->kind = DRS_CLAUSE_UNWIND;
        s->name = drs_expect_name(p);
        drs_expect(p, "IN");
        s->expr = drs_parse_expr(p);
    } else if (drs_take(p, "LET")) {
        s->kind = DRS_CLAUSE_PROJECT;
        s->keeps_all = true;
        do {
            struct chassis_view name = drs_expect_name(p);
            drs_expect(p, "=");
            add_column(p, s, (struct drs_column){drs_parse_expr(p), name, false});
        } while (drs_take(p, ","));
    } else {
        refuse_statement(p, "MATCH, FILTER, LET, FOR, YIELD or RETURN");
    }
}

static void add_statement(struct drs_parser *p, struct drs_statement s)
{
    p->statements = drs_grow(p->arena, p->statements, p->statement_count, sizeof s);
    p->statements[p->statement_count++] = s;
}

static void parse_branch(struct drs_parser *p)
{
    if (!drs_sees(p, 0, "MATCH")) {
        refuse_statement(p, "MATCH at the beginning");
    }
    for (bool more = true; more && !p->failed;) {
        struct drs_statement s = {.text = drs_peek(p, 0)->text};
        if (drs_sees(p, 0, "MATCH OPTIONAL")) {
            enum drs_clause_kind kind =
                drs_take(p, "OPTIONAL") ? DRS_CLAUSE_OPTIONAL : DRS_CLAUSE_MATCH;
            drs_expect(p, "MATCH");
            s = drs_parse_pattern(p, kind);
        } else if (drs_take(p, "WHERE")) {
            s.kind = DRS_CLAUSE_FILTER;
            s.expr = drs_parse_expr(p);
        } else if (drs_take(p, "RETURN")) {
            parse_columns(p, &s);
            more = p->language == DRS_GQL && drs_take(p, "NEXT");
        } else if (knows_cypher(p) && drs_sees(p, 0, "ORDER SKIP OFFSET LIMIT")) {
            s.kind = DRS_CLAUSE_PROJECT;
            s.keeps_all = true;
            parse_order(p, &s);
        } else if (p->language == DRS_GQL) {
            parse_gql(p, &s);
        } else {
            parse_cypher(p, &s);
        }
        add_statement(p, s);
    }
}

void drs_parse_query(struct drs_parser *p)
{
    parse_branch(p);
    while (knows_cypher(p) && drs_sees(p, 0, "UNION")) {
        struct drs_statement s = {.kind = DRS_CLAUSE_UNION, .text = drs_peek(p, 0)->text};
        p->next++;
        s.distinct = drs_take(p, "DISTINCT") || !drs_take(p, "ALL");
        add_statement(p, s);
        parse_branch(p);
    }
    drs_take(p, ";");
    if (drs_peek(p, 0)->kind != TOKEN_END) {
        refuse_statement(p, "the end of the query");
    }
}
