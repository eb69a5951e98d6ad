/* Checks statement after statement. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/utf8.h"
#include "drasi/language/check.h"
#include "drasi/language/clock.h"

enum { FOLDING_STEPS = 10000, FOLDING_BYTES = 256 << 10 };

/* A WHERE that needs state is no part of the pattern: a call of history sees also rows that fail. */
static bool stands_apart(const struct drs_statement *s, const struct drs_expr *where)
{
    return s->kind == DRS_CLAUSE_MATCH && where != NULL &&
           (drs_expr_has(where, EXPR_AGGREGATE) || drs_expr_has(where, EXPR_HISTORY) ||
            drs_expr_has(where, EXPR_EXISTS));
}

static void check_match(struct drs_checker *c, const struct drs_statement *s)
{
    struct drs_exprs terms = {0};
    for (struct drs_written_place *w = s->places; w < s->places + s->place_count; w++) {
        if (!w->place.is_chain && stands_apart(s, w->where)) {
            drs_exprs_add_terms(c->p, &terms, w->where);
            w->where = NULL;
        }
    }
    bool apart = terms.count != 0 || stands_apart(s, s->expr);
    drs_check_pattern(c, s, apart ? NULL : s->expr, NULL);
    drs_check_where(c, terms, apart ? s->expr : NULL);
}

static void check_unwind(struct drs_checker *c, const struct drs_statement *s)
{
    const struct drs_expr *list = s->expr;
    list = drs_check_exprs(c, (struct drs_exprs){&list, 1})[0];
    if (drs_check_find_slot(c, s->name) >= 0) {
        drs_parse_fail(c->p, s->text, "'%.*s' is defined already; take another name",
                       CHASSIS_VIEW_ARG(s->name));
    }
    drs_check_add_slot(c, drs_check_variable(c, list, s->name));
    drs_check_emit(c, (struct drs_clause){.kind = DRS_CLAUSE_UNWIND, .expr = list});
}

/* What the branches of a union have in common. */
struct branches {
    const struct drs_statement *word; /* the first UNION; NULL before it */
    struct drs_variable *columns;
    size_t count;
};

/* Emits the columns of a branch in the order that the first one has. */
static void end_branch(struct drs_checker *c, struct branches *b, const struct drs_statement *word)
{
    struct drs_names names = c->query->columns;
    struct drs_exprs exprs = {0};
    if (b->word == NULL) {
        *b = (struct branches){word, DRS_NEW(c->p->arena, struct drs_variable, names.count),
                               names.count};
        for (size_t i = 0; i < names.count; i++) {
            b->columns[i] = (struct drs_variable){.name = names.items[i]};
        }
    }
    if (word->distinct != b->word->distinct) {
        drs_parse_fail(c->p, word->text, "a query cannot have both UNION and UNION ALL");
    }
    for (size_t i = 0; i < b->count; i++) {
        int slot = drs_check_find_slot(c, b->columns[i].name);
        if (slot < 0 || names.count != b->count) {
            drs_parse_fail(c->p, c->at, "all parts of a UNION must return the same column names");
            return;
        }
        b->columns[i].holds |= c->slots[slot].holds;
        drs_exprs_add(c->p, &exprs, drs_check_slot(c, chassis_view(c->at.data, 0), (unsigned)slot));
    }
    c->width = (unsigned)b->count;
    drs_check_emit(c, (struct drs_clause){.kind = DRS_CLAUSE_PROJECT,
                                          .exprs = exprs.items,
                                          .expr_count = b->count});
}

static void unite(struct drs_checker *c, struct branches *b)
{
    struct drs_statement all = {.kind = DRS_CLAUSE_PROJECT,
                                .text = b->word->text,
                                .distinct = b->word->distinct,
                                .keeps_all = true};
    end_branch(c, b, b->word);
    c->width = 0;
    for (size_t i = 0; i < b->count; i++) {
        drs_check_add_slot(c, b->columns[i]);
    }
    drs_check_emit(c, (struct drs_clause){.kind = DRS_CLAUSE_UNION});
    c->has_aggregates = false;
    c->query->has_union = true;
    drs_check_projection(c, &all, NULL, true);
}

static bool is_constant(const struct drs_expr *e)
{
    bool constant = e->kind == EXPR_CONSTANT || (e->kind == EXPR_CALL && e->count != 0);
    for (size_t i = 0; constant && i < e->count; i++) {
        constant = is_constant(e->operands[i]);
    }
    return constant;
}

/* The part of a projection that says most about which rows pass; NULL if it has no order or slice. */
static const struct drs_expr *order_of(const struct drs_statement *s)
{
    return s->limit != NULL ? s->limit : s->skip != NULL ? s->skip : s->rank;
}

/* Notes what means something else in SQL, for the review. */
static void note_orders(const struct drs_parser *p, struct drs_query *query)
{
    bool parts_have_orders = false;
    for (const struct drs_statement *s = p->statements; s < p->statements + p->statement_count;
         s++) {
        const struct drs_expr *keys = s->rank != NULL ? s->rank->operands[0] : NULL;
        for (size_t i = 0; keys != NULL && i < keys->count; i++) {
            if (query->constant_key.len == 0 && is_constant(keys->operands[i])) {
                query->constant_key = keys->operands[i]->text;
            }
        }
        parts_have_orders |= s->kind == DRS_CLAUSE_UNION && order_of(s - 1) != NULL;
    }
    const struct drs_expr *last = order_of(&p->statements[p->statement_count - 1]);
    if (query->has_union && last != NULL && !parts_have_orders) {
        query->union_end = last->text;
    }
}

static void check(struct drs_parser *p, struct drs_query *query)
{
    struct drs_checker c = {.p = p, .query = query};
    struct branches branches = {0};
    c.folding = (struct drs_eval){.arena = p->arena,
                                  .steps_max = FOLDING_STEPS,
                                  .bytes_max = FOLDING_BYTES,
                                  .engine = p->engine,
                                  .assumes_zones = true};
    p->nodes_max = 8 * DRS_QUERY_NODES_MAX; /* the check makes a few nodes of each */
    for (size_t i = 0; i < p->statement_count && !p->failed; i++) {
        const struct drs_statement *s = &p->statements[i];
        bool last = i + 1 == p->statement_count;
        c.at = s->kind != DRS_CLAUSE_UNION ? s->text : c.at;
        if (s->kind == DRS_CLAUSE_PROJECT) {
            bool where = !last && s[1].kind == DRS_CLAUSE_FILTER && p->language == DRS_CYPHER;
            i += drs_check_projection(&c, s, where ? s[1].expr : NULL,
                                      last && branches.word == NULL);
        } else if (s->kind == DRS_CLAUSE_FILTER) {
            drs_check_where(&c, (struct drs_exprs){0}, s->expr);
        } else if (s->kind == DRS_CLAUSE_UNWIND) {
            check_unwind(&c, s);
        } else if (s->kind == DRS_CLAUSE_UNION) {
            end_branch(&c, &branches, s);
            c.branch = query->clause_count;
            c.width = 0;
        } else {
            check_match(&c, s);
        }
    }
    if (branches.word != NULL && !p->failed) {
        unite(&c, &branches);
    }
    if (!p->failed) {
        note_orders(p, query);
        drs_find_comparisons(query, c.clauses);
    }
}

/* NULL if it fails. The parser has the text and the settings. */
static struct drs_query *compile(struct drs_parser *p)
{
    struct drs_query *query = chassis_base_zalloc(sizeof *query);
    chassis_arena_init(&query->arena, NULL, 0, 0);
    p->arena = &query->arena;
    p->text = query->text = chassis_arena_copy(p->arena, p->text);
    p->nodes_max = DRS_QUERY_NODES_MAX;
    drs_lex(p);
    drs_parse_query(p);
    query->engine = p->engine;
    check(p, query);
    query->typography = drs_lex_typography(p);
    if (p->failed && query->typography.len != 0) { /* the likely cause of whatever has failed */
        p->failed = false;
        drs_parse_fail(p, query->typography, "%s",
                       drs_typography_advice(query->typography, p->arena));
    }
    if (p->failed) {
        drs_query_free(query);
        return NULL;
    }
    return query;
}

int drs_query_new(struct chassis_view text, enum drs_language language,
                  struct drs_query **ret_query, struct chassis_error *err)
{
    return drs_query_new_for(text, language, DRS_ENGINE_NEWEST, ret_query, err);
}

int drs_query_new_for(struct chassis_view text, enum drs_language language, uint32_t engine,
                      struct drs_query **ret_query, struct chassis_error *err)
{
    if (text.len > DRS_QUERY_BYTES_MAX || !chassis_utf8_valid(text)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "1:1: a query must be UTF-8 text of at most 16 KiB");
    }
    if (chassis_view_starts_with(text, chassis_view_str("\xef\xbb\xbf"))) { /* a byte-order mark */
        text = chassis_view(text.data + 3, text.len - 3);
    }
    struct chassis_error why = {0}, ignored = {0};
    struct drs_parser p = {.text = text, .language = language, .engine = engine, .err = &why};
    struct drs_query *query = compile(&p);
    if (query == NULL && p.wrong_predicate) {
        query = compile(&(struct drs_parser){.text = text,
                                             .language = language,
                                             .engine = engine,
                                             .err = &ignored,
                                             .no_predicates = true});
    }
    if (query == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "%s", why.text);
    }
    *ret_query = query;
    return 0;
}

void drs_query_free(struct drs_query *query)
{
    if (query != NULL) {
        chassis_arena_fini(&query->arena);
        free(query);
    }
}

bool drs_query_keeps(const struct drs_query *query, const struct drs_element *element)
{
    for (size_t i = 0; query->reads.versions && i < query->clause_count; i++) {
        const struct drs_pattern *pattern = &query->clauses[i].pattern;
        for (const struct drs_place *p = pattern->places;
             p != NULL && p < pattern->places + pattern->place_count; p++) {
            bool named = p->labels.count == 0;
            for (size_t k = 0; k < p->labels.count; k++) {
                named = named || drs_names_has(element->labels, p->labels.items[k]);
            }
            if (p->is_relation == element->is_relation ? named && !p->bound : p->has_trail) {
                return true;
            }
        }
    }
    return false;
}

struct chassis_view drs_expr_text(const struct drs_expr *expr)
{
    return expr->text;
}
