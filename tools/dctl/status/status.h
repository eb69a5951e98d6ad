/* What dctl status and dctl top share.
 *
 * Threads: the main thread. Ownership: nodes and texts live in d->arena.
 */
#ifndef DCTL_STATUS_H
#define DCTL_STATUS_H

#include "cli/connect.h"
#include "cli/output.h"
#include "console/survey/survey.h"

/* status.c */
/* Each call may take `timeout_ms`, unless --timeout is given. */
int dctl_survey_new(struct dctl *d, uint32_t timeout_ms, struct survey **ret_survey,
                    struct chassis_error *err);
/* A copy without these ids and kinds, which end with NULL. It borrows from `report`. */
struct survey_report dctl_survey_without(struct dctl *d, const struct survey_report *report,
                                         const char *const *ignored);
/* The same for those that --ignore names. For a table it has one finding for each cause. */
struct survey_report dctl_survey_filter(struct dctl *d, const struct survey_report *report);
/* "2 errors, 1 warning", or "All is well". */
const char *dctl_survey_verdict(struct dctl *d, const struct survey_report *report);
/* At most `max` findings, each with its reason and what to do. */
void dctl_print_findings(struct dctl *d, const struct survey_report *report, size_t max);

/* status_tree.c: the result for JSON and YAML. `all` adds clusters, groups and routes. */
struct dctl_node *dctl_survey_tree(struct dctl *d, const struct survey_report *report, bool all);
void dctl_add_finding(struct chassis_arena *a, struct dctl_node *list,
                      const struct survey_finding *f);

/* top_views.c */
enum top_view { TOP_SERVICES, TOP_STREAMS, TOP_CLUSTER, TOP_ROUTES, TOP_FINDINGS, TOP_INSTANCES };
enum top_order { TOP_BY_NAME, TOP_BY_CALLS, TOP_BY_ERRORS, TOP_BY_P99, TOP_BY_CPU, TOP_BY_MEMORY };
enum { TOP_ORDERS = TOP_BY_MEMORY + 1 };
extern const char *const top_order_names[TOP_ORDERS];

/* The report's services in that order. */
const struct survey_service *top_sorted(struct dctl *d, const struct survey_report *report,
                                        enum top_order order);
/* Prints a table with one line of titles, or the findings. `service` is for TOP_INSTANCES. */
void top_print_view(struct dctl *d, const struct survey_report *report, enum top_view view,
                    enum top_order order, const char *service);

/* top.c */
int dctl_cmd_top(struct dctl *d, int argc, char **argv, struct chassis_error *err);

#endif
