/* From text to statements. Names are not resolved yet.
 *
 * Invariants: only the first error is kept. After it the text seems to be at its end, and functions
 * return something harmless, never NULL.
 */
#ifndef DRASI_LANGUAGE_PARSE_H
#define DRASI_LANGUAGE_PARSE_H

#include "drasi/language/expr.h"

struct drs_exprs {
    const struct drs_expr **items;
    size_t count;
};

/* A node or relation as it is written. A relation stands between its nodes. */
struct drs_written_place {
    struct drs_place place;
    struct chassis_view text;
    struct drs_names also;              /* labels that it must have too: B of (n:A:B) */
    const struct drs_expr *map, *where; /* may be NULL */
    struct chassis_view path;           /* the name of the path that begins here, or empty */
};

struct drs_column {
    const struct drs_expr *expr;
    struct chassis_view name;
    bool implicit; /* it has no AS */
};

struct drs_statement {
    enum drs_clause_kind kind; /* never GROUP, REMEMBER or SLICE */
    struct chassis_view text;  /* its first word */
    struct drs_written_place *places;
    size_t place_count;
    const struct drs_expr *expr; /* the condition or the list; NULL for a pattern without WHERE */
    struct chassis_view name;    /* of the item of UNWIND */
    struct drs_column *columns;
    size_t column_count;
    bool distinct, keeps_all, has_group_by;
    struct drs_exprs group_by;
    const struct drs_expr *rank, *skip, *limit; /* each may be NULL; the first is a call of #rank */
    const struct drs_expr *item;                /* of [pattern | item] */
    bool is_predicate; /* a pattern that stands in an expression by itself */
};

enum drs_token_kind {
    TOKEN_END,
    TOKEN_WORD,
    TOKEN_SYMBOL,
    TOKEN_QUOTED_NAME,
    TOKEN_TEXT,
    TOKEN_NUMBER
};

struct drs_token {
    enum drs_token_kind kind;
    struct chassis_view text;    /* as written */
    struct chassis_view content; /* without quotes and escapes */
};

struct drs_parser {
    struct chassis_view text; /* UTF-8, with a NUL behind it */
    enum drs_language language;
    uint32_t engine;
    struct chassis_arena *arena;
    struct chassis_error *err;
    bool failed;
    struct drs_token *tokens; /* the last one is TOKEN_END */
    size_t token_count, next;
    unsigned nodes, nodes_max, depth;
    struct drs_statement *statements;
    size_t statement_count;
    /* (a)--(b) is a subtraction if it makes no sense as a pattern. Then the text is read again. */
    bool no_predicates, wrong_predicate;
};

/* lex.c. `words` has spaces between its alternatives, and fits words in any case and symbols. */
void drs_lex(struct drs_parser *p);
void drs_parse_fail(struct drs_parser *p, struct chassis_view at, const char *format, ...)
    CHASSIS_PRINTF(3, 4);
/* The first character of typography in a word, such as a curly quote. Empty if there is none. */
struct chassis_view drs_lex_typography(const struct drs_parser *p);
/* What is wrong with that character. */
const char *drs_typography_advice(struct chassis_view character, struct chassis_arena *arena);
void drs_parse_expected(struct drs_parser *p, const char *what);
const struct drs_token *drs_peek(const struct drs_parser *p, size_t ahead);
bool drs_sees(const struct drs_parser *p, size_t ahead, const char *words);
bool drs_sees_name(const struct drs_parser *p);
bool drs_take(struct drs_parser *p, const char *words);
void drs_expect(struct drs_parser *p, const char *word);
struct chassis_view drs_expect_name(struct drs_parser *p);
/* The text from `start` to the last token that was taken. */
struct chassis_view drs_text_since(const struct drs_parser *p, struct chassis_view start);

/* tree.c. A node is copied, with its array of operands. */
#define DRS_OPERANDS(...)                                                                          \
    .operands = (const struct drs_expr *const[]){__VA_ARGS__},                                     \
    .count =                                                                                       \
        sizeof((const struct drs_expr *const[]){__VA_ARGS__}) / sizeof(const struct drs_expr *)
struct drs_expr *drs_tree_node(struct drs_parser *p, struct drs_expr node);
struct drs_expr *drs_tree_constant(struct drs_parser *p, struct chassis_view text,
                                   struct drs_value value);
/* `b` may be NULL. */
struct drs_expr *drs_tree_call(struct drs_parser *p, struct chassis_view text, const char *function,
                               const struct drs_expr *a, const struct drs_expr *b);
struct drs_expr *drs_tree_name(struct drs_parser *p, struct chassis_view text,
                               struct chassis_view name);
/* [variable IN list | item] */
struct drs_expr *drs_tree_each(struct drs_parser *p, const struct drs_expr *list,
                               const struct drs_expr *variable, const struct drs_expr *item);
void drs_tree_limit_depth(struct drs_parser *p, struct chassis_view at, unsigned depth);
bool drs_tree_same(const struct drs_expr *a, const struct drs_expr *b);
/* Does an expression that is not checked yet read this variable? */
bool drs_tree_reads(const struct drs_expr *e, struct chassis_view name);
void drs_exprs_add(struct drs_parser *p, struct drs_exprs *exprs, const struct drs_expr *expr);
/* Adds the terms between the ANDs of `expr`, which may be NULL. */
void drs_exprs_add_terms(struct drs_parser *p, struct drs_exprs *exprs,
                         const struct drs_expr *expr);
/* Unless it is there. */
void drs_names_add(struct drs_parser *p, struct drs_names *names, struct chassis_view name);

/* parse_expr.c, parse_call.c, parse_query.c */
const struct drs_expr *drs_parse_expr(struct drs_parser *p);
struct drs_exprs drs_parse_exprs(struct drs_parser *p); /* with commas between */
const struct drs_expr *drs_parse_variable(struct drs_parser *p);
const struct drs_expr *drs_parse_map(struct drs_parser *p);
const struct drs_expr *drs_parse_call(struct drs_parser *p);
struct drs_statement drs_parse_pattern(struct drs_parser *p, enum drs_clause_kind kind);
/* Adds the places of one path. */
void drs_parse_path(struct drs_parser *p, struct drs_statement *s);
void drs_parse_query(struct drs_parser *p);

/* parse_subquery.c. A pattern in an expression, in any form. NULL if none begins here. */
const struct drs_expr *drs_parse_subquery(struct drs_parser *p);

/* parse_statistics.c */
const struct drs_expr *drs_tree_gradient(struct drs_parser *p, struct chassis_view text,
                                         const struct drs_expr *x, const struct drs_expr *y);
const struct drs_expr *drs_tree_deviation(struct drs_parser *p, struct chassis_view text,
                                          const struct drs_expr *x, bool of_sample);
const struct drs_expr *drs_tree_percentile(struct drs_parser *p, struct chassis_view text,
                                           const struct drs_expr *x,
                                           const struct drs_expr *fraction, bool continuous);

#endif
