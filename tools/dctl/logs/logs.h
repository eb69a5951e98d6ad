/* What the files of `dctl logs` share. A reader adds the lines of all instances to one merge, which
 * filters them and prints them in the order of their times.
 *
 * Invariants: a merge holds a bounded number of lines and bytes, and says how many it has dropped.
 * Threads: logs_add on any, the rest on the main thread. Ownership: a merge copies what it keeps.
 */
#ifndef DCTL_LOGS_H
#define DCTL_LOGS_H

#include <pthread.h>

#include <chassis/log.h>

#include "base/heap.h"
#include "cli/output.h"

enum { LOGS_LINES_MAX = 100000, LOGS_STEP_MS = 100, LOGS_RETRY_MS = 2000 };

struct logs_query {
    const char *service;
    uint64_t since_ns, until_ns;
    enum chassis_log_level level;
    const char *trace; /* the beginning of an id, in lower case; "" = any */
    size_t lines;      /* of the past */
    bool follow;
};

struct logs_line {
    const char *machine, *instance;
    struct chassis_view text; /* a record of the chassis in JSON, or anything else */
    uint64_t time_ns;
    int64_t order; /* among the lines of one time */
    bool gap;      /* it says that lines were dropped, which may have been of any trace */
};

struct logs_merge {
    struct dctl *d;
    struct logs_query query;
    size_t printed;
    pthread_mutex_t lock; /* guards what follows */
    enum { LOGS_PAST, LOGS_FOLLOWING } phase;
    struct chassis_heap waiting;
    size_t bytes, dropped;
};

extern const struct dctl_command dctl_logs_commands[];

/* merge.c */
void logs_merge_init(struct logs_merge *m, struct dctl *d, const struct logs_query *query);
void logs_merge_fini(struct logs_merge *m);
/* Returns whether the query admits the line. */
bool logs_add(struct logs_merge *m, const struct logs_line *line);
/* The first call prints the past. Later ones print the lines that have waited a moment for earlier ones
 * of other instances. False if the output has failed. */
bool logs_print(struct logs_merge *m);
/* "" unless the member is a text. */
const char *logs_text_at(const struct dctl_node *map, const char *key);

/* The readers return as a command does: DCTL_UNAVAILABLE if they had to leave somebody out. */
int logs_read_instances(struct logs_merge *m, struct chassis_error *err);
int logs_read_journals(struct logs_merge *m, struct chassis_error *err);

#endif
