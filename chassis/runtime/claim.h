/* Which process runs a schedule with `once`. Two records of Blueprint decide, both of the kind Value:
 *
 *     schedules/SERVICE/NAME/holder   a process' pid, leased: only that process begins runs
 *     schedules/SERVICE/NAME/last     the due time of the last run begun, in ms since 1970
 *
 * The second keeps a new holder from repeating a run, and lets it make up for one that was not begun.
 * Threads: workers; it blocks.
 */
#ifndef CHASSIS_RUNTIME_CLAIM_H
#define CHASSIS_RUNTIME_CLAIM_H

#include <chassis/chassis.h>

/* 0: this process has to run it. CHASSIS_ALREADY_EXISTS: the run was begun before. CHASSIS_BUSY:
 * another process holds the schedule, and has not begun it. Else Blueprint could not be asked. */
int claim_run(struct chassis *c, const char *name, const char *pid, int64_t due_ms,
              struct chassis_arena *arena, struct chassis_error *err);

#endif
