/* A checked query: a chain of clauses, each of which one operator can run.
 *
 * A row is an array of values, and a variable is an index into it: a slot. Aggregates, functions of
 * history and EXISTS are clauses of their own that put their results into slots. So an expression is
 * a pure function of a row.
 *
 *     MATCH (o:Order) WHERE drasi.trueFor(sum(o.v) > 1, D) RETURN o.k, sum(o.v) AS total
 *     MATCH [o]  GROUP [o.k, sum]  REMEMBER [o.k, sum, trueFor]  FILTER  PROJECT [k, total]
 *
 * ORDER BY only gives each row a rank: a text that sorts as its keys do.
 *
 * Invariants: the first clause is a MATCH. The last is a PROJECT, whose values are the columns, and
 * then the rank if there is one. They hold no elements, only maps of their properties.
 * Threads: immutable, so any. Ownership: everything lies in the query and goes with it.
 */
#ifndef DRASI_LANGUAGE_QUERY_H
#define DRASI_LANGUAGE_QUERY_H

#include "drasi/language/value.h"

enum {
    DRS_QUERY_BYTES_MAX = 16 << 10,
    DRS_QUERY_NODES_MAX = 1024,
    DRS_PLACES_MAX = 30, /* of all patterns together */
    DRS_CHAIN_MAX = 5,   /* relations of -[*]- */
    DRS_CLAUSES_MAX = 100,
    DRS_SLOTS_MAX = 255, /* of a row */
};

enum drs_language { DRS_CYPHER, DRS_GQL };

struct drs_expr; /* eval.h runs it */

/* The left node is the one that is written first. */
enum drs_direction { DRS_RIGHTWARD, DRS_LEFTWARD, DRS_EITHER };

/* A node or relation of a pattern. A node that is named twice is one place. */
struct drs_place {
    bool is_relation;
    bool bound;               /* nodes only: the input row has it; what is no node fits nothing */
    unsigned slot;            /* also of a place without a name */
    struct chassis_view name; /* may be empty */
    struct drs_names labels;  /* alternatives; none = any element, but no join */
    /* Relations only. One from a node to itself fits DRS_EITHER once. */
    unsigned left, right; /* indexes of places; they may be equal */
    enum drs_direction direction;
    bool is_chain; /* the slot holds a list of relations, from left to right */
    bool
        has_trail; /* a chain in a named path: the next slot has each relation and the node behind */
    unsigned steps_min, steps_max; /* both 1 if it is no chain */
    struct chassis_view text;      /* its first character in the query */
};

/* A match counts only if this is true. It can be tested as soon as its places are filled. */
struct drs_condition {
    const struct drs_expr *expr;
    uint32_t places;  /* bit i: it reads place i */
    bool reads_input; /* it reads a slot of the input row that is no place */
};

struct drs_pattern {
    const struct drs_place *places; /* as written; the first is a node */
    size_t place_count;
    const struct drs_condition *conditions; /* property maps and the terms of WHERE */
    size_t condition_count;
    unsigned width;    /* slots of the input row, then one for each place that is not bound */
    bool disconnected; /* it gives all combinations, of its parts or with the input rows */
};

/* All skip null. sum and avg also skip what is no number. A sum is a float if one of its values is,
 * and null if it does not fit. With DISTINCT, and in min, max and collect, values are canonical. */
enum drs_aggregate_kind { DRS_COUNT, DRS_SUM, DRS_AVG, DRS_MIN, DRS_MAX, DRS_COLLECT };

struct drs_aggregate {
    enum drs_aggregate_kind kind;
    bool distinct;
    const struct drs_expr *argument; /* never NULL: count(*) is count(true) */
};

/* A t or d that is no moment or duration sets no timer and is never reached. */
enum drs_history_kind {
    DRS_TRUE_LATER,              /* c, t */
    DRS_TRUE_NOW_OR_LATER,       /* c, t */
    DRS_TRUE_UNTIL,              /* c, t */
    DRS_TRUE_FOR,                /* c, d */
    DRS_INSIDE_WINDOW,           /* d: now < time of the row + d; false if d is no duration */
    DRS_PREVIOUS_VALUE,          /* x, default; x holds no element */
    DRS_PREVIOUS_DISTINCT_VALUE, /* the same; drs_value_order tells what differs */
    DRS_TRUE_SINCE,              /* c, x: the first x that is not null since c became true */
    DRS_TRANSACTION_TIME,
    DRS_REALTIME,
};

struct drs_history_call {
    enum drs_history_kind kind;
    const struct drs_expr *arguments[2]; /* never NULL: what is not given is the constant null */
};

enum drs_clause_kind {
    DRS_CLAUSE_MATCH,    /* `pattern`: appends its places that are not bound */
    DRS_CLAUSE_OPTIONAL, /* the same, with nulls if there is no match */
    DRS_CLAUSE_EXISTS,   /* `pattern`: appends one boolean */
    DRS_CLAUSE_FILTER,   /* `expr` */
    DRS_CLAUSE_UNWIND,   /* `expr`: appends an item; null has none, another value is its own item */
    DRS_CLAUSE_PROJECT,  /* `exprs` are the new row */
    DRS_CLAUSE_GROUP,    /* the new row is the canonical keys `exprs`, then the `aggregates` */
    /* `calls`: appends a result for each. A call may read the results of those before it. When a
     * timer of one is due, all are evaluated again, in order. */
    DRS_CLAUSE_REMEMBER,
    DRS_CLAUSE_COUNT, /* `pattern`: appends the number of matches */
    DRS_CLAUSE_LIST,  /* `pattern`: appends the list of `expr` for each match, by drs_values_sort */
    /* Keeps `limit` rows behind the first `skip`, by the rank `expr`, which may be NULL. */
    DRS_CLAUSE_SLICE,
    DRS_CLAUSE_UNION, /* the rows of all branches. One begins at each clause that is `first`. */
};

/* Its pattern gives one value for each row. */
static inline bool drs_is_subquery(enum drs_clause_kind kind)
{
    return kind == DRS_CLAUSE_EXISTS || kind == DRS_CLAUSE_COUNT || kind == DRS_CLAUSE_LIST;
}

struct drs_clause {
    enum drs_clause_kind kind;
    unsigned width_in, width_out; /* slots of a row before and after */
    struct drs_pattern pattern;
    const struct drs_expr *expr;
    const struct drs_expr *const *exprs;
    size_t expr_count;
    const struct drs_aggregate *aggregates;
    size_t aggregate_count;
    const struct drs_history_call *calls;
    size_t call_count;
    const struct drs_comparison *comparisons; /* of clock.h, with the clocks among the calls */
    size_t comparison_count;
    bool keeps_transaction_time; /* when a timer runs, because a deadline depends on it */
    uint64_t skip, limit;        /* UINT64_MAX: no limit */
    bool first;                  /* a MATCH without input */
};

/* What the text reads of elements. The keys of joins are not in it. */
struct drs_reads {
    struct drs_names labels, properties;
    bool all_labels;     /* labels(n), type(r) */
    bool all_properties; /* RETURN n, n[key], keys(n), properties(n) */
    bool time;           /* changeDateTime, slidingWindow */
    bool versions;       /* older ones */
};

/* The named time zones of a query. */
struct drs_zone_use {
    struct chassis_view name, text; /* `text` is where it stands */
};
struct drs_zone_uses {
    const struct drs_zone_use *items; /* those that are constant */
    size_t count;
    bool any; /* it may meet a name, also in its data, so its evaluation needs a table of zones */
};

struct drs_query {
    const struct drs_clause *clauses;
    size_t clause_count;
    struct drs_names columns;
    struct drs_names grouping_keys; /* of an aggregated result: the columns that name the group */
    bool ordered, has_union;
    struct drs_reads reads;
    struct drs_zone_uses zones;
    struct {
        bool has_timers;
        struct chassis_view followed; /* a comparison of clock.h, or empty */
        struct chassis_view
            unfollowed;              /* another condition on the clock without a timer, or empty */
        struct chassis_view revised; /* what has the right timer only since engine 7, or empty */
    } clock;
    uint32_t engine;
    struct chassis_view text;       /* the texts of its expressions lie in it */
    struct chassis_view typography; /* a curly quote or the like inside a name, or empty */
    struct {
        struct chassis_view text, name; /* empty if there is none */
    } reuse; /* an EXISTS {} whose new variable has the name of one that its WITH drops */
    struct chassis_view
        constant_key;              /* the first key of an ORDER BY that is a constant, or empty */
    struct chassis_view union_end; /* an order or slice that only the last part of a union has */
    struct chassis_arena arena;
};

/* A virtual relation between two different nodes whose keys are equal and not null. It fits a place
 * that names `id`, in any direction. A pair of nodes has it at most once. */
struct drs_join {
    struct chassis_view id;
    struct {
        struct chassis_view label, property;
    } keys[2];
};

/* CHASSIS_INVALID_ARGUMENT with "LINE:COLUMN: reason". The text is copied. */
int drs_query_new(struct chassis_view text, enum drs_language language,
                  struct drs_query **ret_query, struct chassis_error *err);
/* The same, with the meaning that it has in that version of the engine. */
int drs_query_new_for(struct chassis_view text, enum drs_language language, uint32_t engine,
                      struct drs_query **ret_query, struct chassis_error *err);
/* CHASSIS_INVALID_ARGUMENT if it names a time zone that the table of zone.h does not have. */
int drs_query_check_zones(const struct drs_query *query, struct chassis_view table,
                          struct chassis_error *err);
void drs_query_free(struct drs_query *query);
/* Whether it keeps this version of an element when that is replaced. */
bool drs_query_keeps(const struct drs_query *query, const struct drs_element *element);

/* For people: the expression as it was written, and the names of calls. */
struct chassis_view drs_expr_text(const struct drs_expr *expr);
struct drs_line_column {
    unsigned line, column; /* from 1 */
};
struct drs_line_column drs_line_column(struct chassis_view text, size_t offset);
const char *drs_aggregate_name(enum drs_aggregate_kind kind);
const char *drs_history_name(enum drs_history_kind kind);

#endif
