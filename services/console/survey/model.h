/* Judges facts: the rules of all findings. It is pure.
 *
 * Invariants: one cause gives one finding where that can be told. A dead machine is not reported again
 * for each of its nodes and processes.
 * Threads: any. Ownership: the report lives in the arena, and points into the facts.
 */
#ifndef SURVEY_MODEL_H
#define SURVEY_MODEL_H

#include <chassis/arena.h>

#include "facts.h"

#define SURVEY_HOUR_NS (3600 * SURVEY_SECOND_NS)
#define SURVEY_DAY_NS  (24 * SURVEY_HOUR_NS)
#define SURVEY_GONE_NS (7 * SURVEY_DAY_NS) /* how long a departure matters */

/* Whether a node is behind. Only a second round can tell if it catches up. */
bool survey_needs_two_rounds(const struct survey_facts *facts);

/* `before` are the facts of some seconds ago, or NULL. Sorts the processes of `facts`, and marks
 * its groups. The services get no series. */
void survey_judge(struct survey_facts *facts, const struct survey_facts *before,
                  struct chassis_arena *arena, struct survey_report *ret_report);
/* The order of findings, for qsort and bsearch. */
int survey_finding_cmp(const void *a, const void *b);
/* The same of groups. */
int survey_group_cmp(const void *a, const void *b);

#endif
