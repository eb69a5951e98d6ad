/* Limits on extensions and tenants, and the usage that they are held against.
 *
 * A scope is an extension or a tenant. Its key is the kind and the id or name. The tenant "*" has the
 * limits that count for each tenant without such a limit of its own.
 * The periods of a quota begin at multiples of their length, counted from 1970. So do those of a rate
 * below cluster version 5. From then on a rate is held against a window (window.h).
 *
 * Invariants: a scope with limits has a row of usage. Only usage.c changes the counts.
 * Threads: the transaction's.
 */
#ifndef DRACO_EXECUTIONS_LIMITS_H
#define DRACO_EXECUTIONS_LIMITS_H

#include "draco/executions/read.h"

enum draco_scope_kind { DRACO_OF_EXTENSION = 'e', DRACO_OF_TENANT = 't' };
#define DRACO_EACH_TENANT "*"

enum { DRACO_LIMITS_MAX = 20000 }; /* scopes that have any */

/* So many in a period. 0: no limit. */
#define DRACO_ALLOWANCE(FIELD, RECORD, LIST, LOCAL)                                                \
    FIELD(n, U32, 4, 0)                                                                            \
    FIELD(period_s, U32, 4, DRACO_DELAY_MAX_S)
RECORD_DEFINE(draco_allowance, 0, "allowance", DRACO_ALLOWANCE);

#define DRACO_LIMITS(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(paused, BOOL, 4, 0)                                                                      \
    FIELD(max_running, U32, 4, 0)                                                                  \
    FIELD(max_waiting, U32, 4, 0)                                                                  \
    RECORD(rate, draco_allowance, 4)  /* of attempts */                                            \
    RECORD(quota, draco_allowance, 4) /* of new executions */
RECORD_DEFINE(draco_limits, 161, "limits", DRACO_LIMITS);

/* What was used of an allowance. */
#define DRACO_PERIOD(FIELD, RECORD, LIST, LOCAL)                                                   \
    FIELD(end_ms, U64, 4, 0)                                                                       \
    FIELD(period_s, U32, 4, 0)                                                                     \
    FIELD(n, U32, 4, 0)
RECORD_DEFINE(draco_period, 0, "period", DRACO_PERIOD);

#define DRACO_USAGE(FIELD, RECORD, LIST, LOCAL)                                                    \
    FIELD(pending, U64, 4, 0) /* the executions in each stage */                                   \
    FIELD(delayed, U64, 4, 0)                                                                      \
    FIELD(queued, U64, 4, 0)                                                                       \
    FIELD(running, U64, 4, 0)                                                                      \
    FIELD(dead, U64, 4, 0)                                                                         \
    FIELD(attempts, U64, 4, 0) /* these four only grow */                                          \
    FIELD(run_ms, U64, 4, 0)                                                                       \
    FIELD(succeeded, U64, 4, 0)                                                                    \
    FIELD(failed, U64, 4, 0)                                                                       \
    RECORD(rate, draco_period, 4)                                                                  \
    RECORD(quota, draco_period, 4)                                                                 \
    FIELD(freed_ms, U64, 4, 0) /* when its last limit on starts was removed */                     \
    FIELD(window_s, U32, 5, 0) /* the period of the next one */                                    \
    FIELD(window, BYTES, 5, 0)                                                                     \
    FIELD(stopping, U64, 6, 0) /* attempts; see stopping.h */
RECORD_DEFINE(draco_usage, 162, "usage", DRACO_USAGE);

enum draco_limit_bit {
    DRACO_SET_PAUSED = 1,
    DRACO_SET_MAX_RUNNING = 2,
    DRACO_SET_MAX_WAITING = 4,
    DRACO_SET_RATE = 8,
    DRACO_SET_QUOTA = 16,
};
/* No result. */
#define DRACO_SET_LIMITS(FIELD, RECORD, LIST, LOCAL)                                               \
    FIELD(kind, U32, 4, 0)                                                                         \
    FIELD(name, TEXT, 4, DRACO_TENANT_MAX)                                                         \
    FIELD(which, U32, 4, 0) /* bits; the other limits stay */                                      \
    RECORD(limits, draco_limits, 4)
RECORD_DEFINE(draco_set_limits, 34, "limits command", DRACO_SET_LIMITS);

extern const struct replica_command draco_limit_commands[];

struct draco_scope {
    enum draco_scope_kind kind;
    struct chassis_view name;
    struct draco_limits limits; /* those that count, also from DRACO_EACH_TENANT */
    struct draco_usage usage;
};

struct chassis_view draco_scope_key(struct replica_key *key, enum draco_scope_kind kind,
                                    struct chassis_view name);
/* False: nothing is limited, and no scope has to be read for that. */
bool draco_any_limits(struct chassis_txn *txn);
/* What has no row is zero. The name is borrowed; the window is valid until the next write. */
int draco_read_scope(struct chassis_txn *txn, enum draco_scope_kind kind, struct chassis_view name,
                     struct draco_scope *ret_scope, struct chassis_error *err);
struct draco_scope draco_change_scope(struct replica_change *change, enum draco_scope_kind kind,
                                      struct chassis_view name);
/* How long the execution that has waited longest could have been taken. 0 if there is none. */
int draco_read_oldest_ms(struct chassis_txn *txn, struct chassis_view extension, uint64_t now_ms,
                         uint64_t *ret_ms, struct chassis_error *err);

uint32_t draco_allowance_used(struct draco_allowance allowance, struct draco_period period,
                              uint64_t now_ms);
/* Empty if the rate has another period by now. */
struct chassis_view draco_scope_window(const struct draco_scope *scope);
uint32_t draco_scope_rate_used(const struct draco_scope *scope, uint64_t now_ms);
/* Whether its limits can keep an execution in the queue. */
bool draco_limits_starts(const struct draco_limits *limits);
/* These three return 0, or say why not. `err` may be NULL. */
int draco_scope_may_start(const struct draco_scope *scope, uint64_t now_ms,
                          struct chassis_error *err);
int draco_scope_may_wait(const struct draco_scope *scope, struct chassis_error *err);
int draco_scope_may_create(const struct draco_scope *scope, uint64_t now_ms,
                           struct chassis_error *err);

#endif
