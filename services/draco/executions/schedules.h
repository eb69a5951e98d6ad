/* Schedules: their rows, and the commands that write them.
 *
 * The leader proposes an ordinary create command for a schedule that is due. It names the serial of
 * the row, and each write gives the row a new one. So a time counts once, whoever proposes it.
 *
 * Invariants: a schedule that is not paused has one row in draco_times.
 * So has each of its executions that has not ended, and each attempt that is being stopped.
 * Threads: the transaction's.
 */
#ifndef DRACO_EXECUTIONS_SCHEDULES_H
#define DRACO_EXECUTIONS_SCHEDULES_H

#include "draco/executions/edit.h"
#include "runtime/cron.h"

enum {
    DRACO_SCHEDULES_MAX = 10000,
    DRACO_TENANT_SCHEDULES_MAX = 1000,
    DRACO_SCHEDULE_BYTES_MAX = 32 << 10, /* of its properties and request data */
    DRACO_EVERY_MIN_MS = 1000,
    DRACO_ZONE_BYTES_MAX = 16 << 10,
    DRACO_OVERDUE_MAX = 10000, /* times of five fields that are counted for one outage */
    DRACO_SKIPPED = CHASSIS_ALREADY_EXISTS, /* refuses a run for `skip_if_running` */
};

/* A struct when. It is stored parsed, so that all builds read it alike. */
#define DRACO_WHEN(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(text, TEXT, 4, DRACO_TEXT_MAX)                                                           \
    FIELD(every_ms, U64, 4, UINT64_C(1000) * DRACO_DELAY_MAX_S)                                    \
    FIELD(minutes, U64, 4, 0)                                                                      \
    FIELD(hours, U64, 4, 0)                                                                        \
    FIELD(days, U64, 4, 0)                                                                         \
    FIELD(months, U64, 4, 0)                                                                       \
    FIELD(weekdays, U64, 4, 0)                                                                     \
    FIELD(either_day, BOOL, 4, 0)                                                                  \
    FIELD(time_zone, TEXT, 5, DRACO_NAME_MAX)         /* empty: UTC */                             \
    FIELD(zone_rules, BYTES, 5, DRACO_ZONE_BYTES_MAX) /* a table of zones/zone.h */
RECORD_DEFINE(draco_when, 0, "time of a schedule", DRACO_WHEN);

/* What its client has said. */
#define DRACO_PLAN(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(name, TEXT, 4, DRACO_NAME_MAX)                                                           \
    FIELD(tenant, TEXT, 4, DRACO_TENANT_MAX)                                                       \
    FIELD(user, TEXT, 4, DRACO_USER_MAX)                                                           \
    RECORD(when, draco_when, 4)                                                                    \
    FIELD(skip_if_running, BOOL, 4, 0)                                                             \
    FIELD(extension_id, TEXT, 4, DRACO_TEXT_MAX)                                                   \
    FIELD(extension_version_id, TEXT, 4, DRACO_TEXT_MAX) /* empty: the newest active one */        \
    FIELD(profile_name, TEXT, 4, DRACO_TEXT_MAX)                                                   \
    FIELD(priority, TEXT, 4, DRACO_TEXT_MAX)                                                       \
    FIELD(validate_only, BOOL, 4, 0)                                                               \
    LIST(properties, draco_pair, 4, DRACO_LIST_MAX)                                                \
    FIELD(request_data, TEXT, 4, DRACO_SCHEDULE_BYTES_MAX)                                         \
    RECORD(retry_policy, draco_retry_policy, 4)
RECORD_DEFINE(draco_plan, 0, "schedule", DRACO_PLAN);

#define DRACO_SCHEDULE(FIELD, RECORD, LIST, LOCAL)                                                 \
    RECORD(plan, draco_plan, 4)                                                                    \
    FIELD(serial, U64, 4, 0)                                                                       \
    FIELD(next_ms, U64, 4, 0) /* 0: it is paused */                                                \
    FIELD(last_ms, U64, 4, 0)                                                                      \
    FIELD(last_execution_id, TEXT, 4, 0)                                                           \
    FIELD(runs, U64, 4, 0)                                                                         \
    FIELD(misses, U64, 4, 0)                                                                       \
    FIELD(last_error, TEXT, 4, 0)                                                                  \
    FIELD(skips, U64, 6, 0)
RECORD_DEFINE(draco_schedule, 163, "schedule", DRACO_SCHEDULE);

/* --- commands, without results --- */

#define DRACO_PUT_SCHEDULE(FIELD, RECORD, LIST, LOCAL)                                             \
    RECORD(plan, draco_plan, 4)                                                                    \
    FIELD(replace, BOOL, 4, 0)
RECORD_DEFINE(draco_put_schedule, 35, "schedule", DRACO_PUT_SCHEDULE);

enum draco_schedule_action { DRACO_SCHEDULE_PAUSE, DRACO_SCHEDULE_RESUME, DRACO_SCHEDULE_DELETE };
#define DRACO_CHANGE_SCHEDULE(FIELD, RECORD, LIST, LOCAL)                                          \
    FIELD(name, TEXT, 4, DRACO_NAME_MAX)                                                           \
    FIELD(tenant, TEXT, 4, DRACO_TENANT_MAX)                                                       \
    FIELD(action, U32, 4, DRACO_SCHEDULE_DELETE)
RECORD_DEFINE(draco_change_schedule, 36, "schedule", DRACO_CHANGE_SCHEDULE);

/* Its create command was refused, so it goes on to its next time. */
#define DRACO_MISS(FIELD, RECORD, LIST, LOCAL)                                                     \
    FIELD(name, TEXT, 4, DRACO_NAME_MAX)                                                           \
    FIELD(tenant, TEXT, 4, DRACO_TENANT_MAX)                                                       \
    FIELD(serial, U64, 4, 0)                                                                       \
    FIELD(why, TEXT, 4, DRACO_TEXT_MAX)                                                            \
    FIELD(skipped, BOOL, 6, 0) /* it was refused with DRACO_SKIPPED */
RECORD_DEFINE(draco_miss, 37, "miss command", DRACO_MISS);

extern const struct replica_command draco_schedule_commands[];

struct draco_when draco_when_of(struct chassis_view text, const struct when *when);
/* The schedule is in the arena. CHASSIS_NOT_FOUND names it. */
int draco_read_schedule(struct chassis_txn *txn, struct chassis_view tenant,
                        struct chassis_view name, struct chassis_arena *arena,
                        struct draco_schedule *ret_schedule, struct chassis_error *err);
/* The version that an execution would get now. It is in the arena or in the plan. */
int draco_plan_version(struct chassis_txn *txn, const struct draco_plan *plan,
                       struct chassis_arena *arena, struct chassis_view *ret_id,
                       struct chassis_error *err);

/* The times after the one that is due which have passed, too. They get no execution. */
uint64_t draco_schedule_overdue(const struct draco_schedule *schedule, uint64_t now_ms);

/* Notes whether the execution or the lease with `key` is active. An empty `name` is no schedule. */
void draco_schedule_note_active(struct draco_edit *edit, struct chassis_view tenant,
                                struct chassis_view name, struct chassis_view key, bool active);

/* The time was corrected from `before_ms`. */
void draco_schedules_correct(struct draco_edit *edit, uint64_t before_ms);

/* For a create command that names a schedule: before its first write, and after its last. */
struct draco_target;
int draco_schedule_check_run(struct draco_edit *edit, const struct draco_create *command,
                             const struct draco_target *target, struct draco_schedule *ret_schedule,
                             struct chassis_error *err);
void draco_schedule_note_run(struct draco_edit *edit, const struct draco_create *command,
                             struct draco_schedule *schedule);

#endif
