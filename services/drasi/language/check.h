/* From statements to clauses: resolves names and lifts out what needs state.
 * Errors go to the parser, and are handled as there.
 */
#ifndef DRASI_LANGUAGE_CHECK_H
#define DRASI_LANGUAGE_CHECK_H

#include "drasi/language/parse.h"

struct drs_variable {
    struct chassis_view name;      /* may be empty */
    const struct drs_expr *origin; /* the key, aggregate or EXISTS that it stands for, or NULL */
    unsigned holds;
    bool aggregated;           /* it depends on an aggregate of the last grouping */
    bool is_node, is_relation; /* known for sure */
    bool is_rank;
};

/* Values that are about to become slots. The expressions are checked. */
struct drs_values {
    struct drs_exprs exprs;
    struct drs_variable *variables;
};

struct drs_checker {
    struct drs_parser *p;
    struct drs_query *query;
    struct drs_clause *clauses;
    struct chassis_view at; /* the statement at hand */
    struct drs_variable slots[DRS_SLOTS_MAX], locals[DRS_LOCALS_MAX];
    unsigned width, local_count, place_count;
    bool in_pattern, has_aggregates;
    size_t branch;              /* the first clause of the present one */
    struct drs_values paths;    /* that the pattern at hand names */
    struct drs_names ungrouped; /* variables that the grouping at hand has dropped */
    struct drs_exprs having;    /* terms with aggregates, which wait for the next projection */
    struct drs_eval folding;    /* computes constant expressions */
};

/* check_expr.c */
/* Appends a clause whose output is the present slots. */
void drs_check_emit(struct drs_checker *c, struct drs_clause clause);
unsigned drs_check_add_slot(struct drs_checker *c, struct drs_variable variable);
void drs_values_add(struct drs_checker *c, struct drs_values *values, const struct drs_expr *expr,
                    struct drs_variable variable);
/* Emits a projection that adds the values to the row. They then stand for their slots. */
void drs_check_append(struct drs_checker *c, struct drs_values values);
/* -1 if there is none. */
int drs_check_find_slot(const struct drs_checker *c, struct chassis_view name);
const struct drs_expr *drs_check_slot(struct drs_checker *c, struct chassis_view text,
                                      unsigned slot);
const struct drs_expr *drs_check_expr(struct drs_checker *c, const struct drs_expr *e);
/* The expressions of one clause. What is lifted out of them is emitted. */
const struct drs_expr **drs_check_exprs(struct drs_checker *c, struct drs_exprs exprs);
/* A checked expression that gives maps in the place of elements. */
const struct drs_expr *drs_check_plain(struct drs_checker *c, const struct drs_expr *e);

/* check_zones.c. Notes the named time zones of a checked expression, but not of its operands. */
void drs_check_zones(struct drs_checker *c, const struct drs_expr *call);

/* check_pattern.c. Emits the clause. `where` and `exists`, the expression it stands for, may be NULL. */
void drs_check_pattern(struct drs_checker *c, const struct drs_statement *s,
                       const struct drs_expr *where, const struct drs_expr *exists);

/* check_projection.c */
/* A variable for the value of a checked expression. */
struct drs_variable drs_check_variable(const struct drs_checker *c, const struct drs_expr *e,
                                       struct chassis_view name);
/* Filters by `terms` and by those of `where`, which may be NULL. */
void drs_check_where(struct drs_checker *c, struct drs_exprs terms, const struct drs_expr *where);
/* `where` is the condition behind it, or NULL. True if that has been checked too. */
bool drs_check_projection(struct drs_checker *c, const struct drs_statement *s,
                          const struct drs_expr *where, bool is_result);

#endif
