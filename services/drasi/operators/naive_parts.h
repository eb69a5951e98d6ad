/* What the files of the naive evaluation share. */
#ifndef DRASI_OPERATORS_NAIVE_PARTS_H
#define DRASI_OPERATORS_NAIVE_PARTS_H

#include "drasi/language/eval.h"
#include "drasi/operators/naive.h"

struct naive_edge {
    const struct drs_element *relation;
    const struct drs_element *other;
};

/* One id of one source. */
struct naive_item {
    uint32_t source;
    struct chassis_view id;
    uint64_t number;
    const struct drs_element *element, *evaluated; /* now and at the last evaluation, or NULL */
    bool changed;                                  /* in something that the query reads */
    const struct drs_element **older;              /* in the order in which they were replaced */
    size_t older_count;
    struct naive_edge *edges;
    size_t edge_count;
};

/* What one call of history knows of one row. */
struct naive_memory {
    bool holds; /* its condition */
    int64_t since_ms, until_ms;
    unsigned seen; /* values so far, up to 2 */
    struct drs_value present, former;
};

struct naive_row {
    struct drs_value *values;
    struct chassis_view identity;
    int64_t time_ms;
    bool touched; /* functions of history evaluate it again */
    /* Behind REMEMBER. */
    struct naive_memory *memory;
    int64_t remembered_time_ms, due_ms;
};

struct naive_rows {
    struct naive_row *items;
    size_t count;
};

struct drs_naive {
    const struct drs_query *query;
    const struct drs_join *joins;
    size_t join_count;
    struct drs_reads reads; /* with the keys of joins */

    struct chassis_arena lasting; /* the graph, with all versions of its elements */
    struct naive_item **items;    /* by number - 1 */
    size_t item_count;
    void *by_id;
    struct drs_archive archive;

    uint64_t evaluations;
    struct chassis_arena arenas[2]; /* of this evaluation and of the last one, in turn */
    struct drs_eval eval;
    int64_t time_ms, now_ms, due_ms;
    struct naive_rows last[DRS_CLAUSES_MAX]; /* what each clause gave, by identity */
    struct drs_list result;
};

/* naive_graph.c. Finds what has changed, and the edges of every node. */
void drs_naive_survey(struct drs_naive *n);

/* naive.c. Appends a row that has the first `kept` values of `from`, and nulls up to `width`. */
struct naive_row *drs_naive_add(struct drs_naive *n, struct naive_rows *rows,
                                const struct naive_row *from, unsigned kept, unsigned width);
/* Appends to the identity. */
void drs_naive_identify(struct drs_naive *n, struct naive_row *row, struct drs_value part);
void drs_naive_sort_rows(struct naive_rows rows);
void drs_naive_sort_values(struct drs_value *values, size_t count);
/* The row that the clause gave with this identity at the last evaluation, or NULL. */
const struct naive_row *drs_naive_last(const struct drs_naive *n, const struct drs_clause *clause,
                                       const struct naive_row *row);

void drs_naive_match(struct drs_naive *n, const struct drs_clause *clause,
                     const struct naive_row *row, struct naive_rows *out);
void drs_naive_remember(struct drs_naive *n, const struct drs_clause *clause,
                        const struct naive_row *row, struct naive_rows *out);
bool drs_naive_holds_changed(const struct drs_naive *n, struct drs_value value);
struct naive_rows drs_naive_group(struct drs_naive *n, const struct drs_clause *clause,
                                  struct naive_rows in);

#endif
