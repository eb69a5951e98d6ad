/* What the files of the review share. */
#ifndef DRASI_LANGUAGE_REVIEWER_H
#define DRASI_LANGUAGE_REVIEWER_H

#include "drasi/language/expr.h"
#include "drasi/language/review.h"

struct drs_reviewer {
    const struct drs_query *query;
    const struct drs_data *data;
    struct chassis_arena *arena;
    struct drs_findings findings;
    struct drs_facts slots[DRS_SLOTS_MAX];
    struct drs_names labels[DRS_SLOTS_MAX]; /* of the nodes in these slots, if known */
};

static inline struct drs_facts drs_facts_of(uint32_t types)
{
    return (struct drs_facts){.types = types};
}

/* review.c */
void drs_review_note(struct drs_reviewer *r, struct chassis_view at, bool fault, const char *format,
                     ...) CHASSIS_PRINTF(4, 5);
/* On one line, and cut if it is long. */
const char *drs_query_quote(struct chassis_view part, struct chassis_arena *arena);
/* "a text or a number" */
const char *drs_review_types(struct drs_reviewer *r, uint32_t types);

/* review_call.c. `parent` may be NULL. */
struct drs_facts drs_review_call(struct drs_reviewer *r, const struct drs_expr *call,
                                 const struct drs_facts *arguments, const struct drs_expr *parent);
/* Of what is no element or map. */
struct drs_facts drs_review_part(struct drs_reviewer *r, const struct drs_expr *property,
                                 uint32_t owner_types);

/* review_windows.c */
void drs_review_windows(struct drs_reviewer *r);

#endif
