/* Which methods, subscriptions and routes of this process fail or hang.
 *
 * A handler is rated by its last results, not by those of the last seconds. So one that is rarely
 * called is noticed too, and does not seem to recover merely because nobody calls it.
 *
 * Invariants: a success after successes takes no lock and writes nothing. Times are monotonic.
 * Threads: any. Ownership: like a metric, an entry lives as long as the process.
 */
#ifndef CHASSIS_METRICS_HANDLERS_H
#define CHASSIS_METRICS_HANDLERS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/list.h"

/* The values are those of draft.process.v1.Handler.Kind. */
enum handler_kind { HANDLER_METHOD = 1, HANDLER_SUBSCRIPTION, HANDLER_ROUTE };

/* Work that began at least a second ago. */
struct handler_backlog {
    unsigned unfinished, hanging;
    uint64_t oldest_ns; /* an age */
};

struct handler_status {
    enum handler_kind kind;
    const char *name;
    bool failing;
    uint64_t failures, results; /* since `first_failure_ns` */
    uint64_t first_failure_ns, last_failure_ns;
    char failure[240], trace_id[33]; /* of the last one */
    const char *callee;              /* the same */
    struct handler_backlog backlog;  /* at the last handler_stats_publish */
};

struct handler_stats;
/* The entry with this name, created on first use. */
struct handler_stats *handler_stats_get(enum handler_kind kind, const char *name);
void handler_stats_succeed(struct handler_stats *h);
/* `callee` is the service whose failure was passed on, or NULL. It is not copied. */
void handler_stats_fail(struct handler_stats *h, uint64_t now_ns, const char *text,
                        const char *trace_id, const char *callee);
/* Forgets the results of a handler that is removed. */
void handler_stats_reset(struct handler_stats *h);
/* Forgets all results, because their likely cause has ended. */
void handler_stats_reset_all(void);

/* Work that has no deadline. It hangs when it takes far longer than any before it. */
struct handler_run {
    struct chassis_list link;
    uint64_t began_ns;
};
void handler_stats_begin(struct handler_stats *h, struct handler_run *run, uint64_t now_ns);
void handler_stats_end(struct handler_stats *h, struct handler_run *run, uint64_t now_ns);
/* Instead of those two, an owner that lists its work reports it before each handler_stats_publish. */
void handler_stats_add_unfinished(struct handler_stats *h, uint64_t age_ns, bool hangs);

/* Renews the backlogs and the gauges chassis_handler_…. */
void handler_stats_publish(uint64_t now_ns);
/* Visits those that fail or hang, under a lock. */
void handler_stats_each_unhealthy(void (*visit)(const struct handler_status *status, void *data),
                                  void *data);

#endif
