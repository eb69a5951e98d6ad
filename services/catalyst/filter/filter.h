/* Filters of the CloudEvents Subscriptions API: exact, prefix, suffix, all, any, not and sql
 * (CloudEvents SQL 1.0, sql.h). They are compiled once and matched against every event.
 *
 * Invariants: matching allocates only the reusable scratch. Its time and memory are bounded for any
 * filter and event. An expression that ends in an error does not match.
 * Threads: a compiled filter is constant, so any thread may use it. A scratch has one user at a
 * time. Ownership: compiling copies what it needs from the description. */
#ifndef CAT_FILTER_FILTER_H
#define CAT_FILTER_FILTER_H

#include "catalyst/event/event.h"

enum {
    CAT_FILTER_DEPTH_MAX = 16,                /* filters inside filters */
    CAT_FILTER_COUNT_MAX = 256,               /* filters of one description, itself included */
    CAT_FILTER_PAIRS_MAX = 256,               /* attribute and value pairs of one description */
    CAT_FILTER_TEXT_MAX = CAT_EVENT_TEXT_MAX, /* bytes of one pair's name or value */
};

enum cat_dialect {
    CAT_DIALECT_EXACT = 1, /* numbered as in draft.events.v1.Filter */
    CAT_DIALECT_PREFIX = 2,
    CAT_DIALECT_SUFFIX = 3,
    CAT_DIALECT_ALL = 4,
    CAT_DIALECT_ANY = 5,
    CAT_DIALECT_NOT = 6,
    CAT_DIALECT_SQL = 7,
};
/* NULL if it is none. */
const char *cat_dialect_name(enum cat_dialect dialect);

struct cat_filter_pair {
    struct chassis_view attribute, value; /* neither may be empty */
};
/* A filter as a caller describes it; what its dialect does not use is left zero. */
struct cat_filter_spec {
    enum cat_dialect dialect;
    const struct cat_filter_pair *pairs; /* exact, prefix, suffix: at least one, all must hold */
    size_t pair_count;
    const struct cat_filter_spec *children; /* all, any: at least one; not: exactly one */
    size_t child_count;
    struct chassis_view sql;
};

struct cat_filter;

/* CHASSIS_INVALID_ARGUMENT or CHASSIS_TOO_LARGE, saying which filter ("filters[1].any[0]: …"). */
int cat_filter_compile(const struct cat_filter_spec *spec, struct cat_filter **ret_filter,
                       struct chassis_error *err);
/* Compiles the filters of a subscription, which must all match. An empty list gives NULL, which
 * matches every event. */
int cat_filter_compile_list(const struct cat_filter_spec *specs, size_t count,
                            struct cat_filter **ret_filter, struct chassis_error *err);
/* The JSON of the Subscriptions API: one filter {"exact": {"type": "x"}}, or an array of them. */
int cat_filter_compile_json(struct chassis_view text, struct cat_filter **ret_filter,
                            struct chassis_error *err);
void cat_filter_free(struct cat_filter *filter);

/* Memory for evaluating; kept and used again for every event. Zeroed = empty. */
struct cat_filter_scratch {
    uint8_t *room;
    size_t used, cap;
    int64_t work; /* remaining budget for this event, in characters */
};
void cat_filter_scratch_fini(struct cat_filter_scratch *scratch);

/* NULL matches every event. */
bool cat_filter_matches(const struct cat_filter *filter, const struct cat_event *event,
                        struct cat_filter_scratch *scratch);

#endif
