/* Finds the expressions of a query that cannot mean what they seem to, by the types of their values.
 *
 * Invariants: without facts about the data, a fault holds for all data. The machine refuses queries
 * by these, so a further kind of fault needs a new engine version.
 * Threads: any. Ownership: findings lie in the arena.
 */
#ifndef DRASI_LANGUAGE_REVIEW_H
#define DRASI_LANGUAGE_REVIEW_H

#include "drasi/language/query.h"

#define DRS_TYPE(type) ((uint32_t)1 << (type))
enum {
    DRS_NUMBER_TYPES = DRS_TYPE(DRS_INTEGER) | DRS_TYPE(DRS_FLOAT) | DRS_TYPE(DRS_DECIMAL),
    DRS_ALL_TYPES = DRS_TYPE(DRS_DECIMAL + 1) - DRS_TYPE(DRS_MAP), /* but null */
    DRS_FINDINGS_MAX = 20,
};

/* How all texts of a column are written, where its source would also take them otherwise. The numbers are stored. */
enum drs_spelling { DRS_SPELLING_ANY, DRS_SPELLING_LOWER_CASE, DRS_SPELLING_UNPADDED };

/* What is known of the values of a property or an expression. A remark is a sentence, or NULL. */
struct drs_facts {
    uint32_t types;         /* a bit for each that it may have */
    const char *on_reading; /* why it is always null */
    const char *on_order;   /* how <, min and max differ from those of its source */
    const char *on_equality;
    enum drs_spelling spelling;
    const char *on_deadline; /* why its numbers cannot be milliseconds since 1970 */
};

struct drs_data {
    /* Of nodes that have one of the labels. */
    struct drs_facts (*property)(void *data, struct drs_names labels, struct chassis_view name);
    void *data;
};

struct drs_finding {
    bool fault;       /* it always fails; else it is valid, but suspect */
    const char *text; /* "LINE:COLUMN: expression: reason" */
};
struct drs_findings {
    struct drs_finding *items;
    size_t count;
};

/* `data` may be NULL. At most DRS_FINDINGS_MAX of each kind. */
struct drs_findings drs_query_review(const struct drs_query *query, const struct drs_data *data,
                                     struct chassis_arena *arena);
/* CHASSIS_INVALID_ARGUMENT with the first fault that holds for all data. */
int drs_query_refuse(const struct drs_query *query, struct chassis_error *err);
/* CHASSIS_INVALID_ARGUMENT for what is refused before a new query is proposed. The machine takes it,
 * as that of an earlier release does, and the review gives it as a warning. */
int drs_query_admit(const struct drs_query *query, struct chassis_error *err);
/* "LINE:COLUMN: expression", for a part of the text of a query. */
const char *drs_query_place(struct chassis_view text, size_t offset, size_t len,
                            struct chassis_arena *arena);
/* Why the expression at that place can fail for a row. It follows the word "because". */
const char *drs_query_causes(const struct drs_query *query, size_t offset, size_t len);

/* In the finding on a condition that does not follow the clock. */
#define DRS_NO_TIMER "this is evaluated when its row changes, and not as time passes"

#endif
