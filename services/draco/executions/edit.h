/* One command's changes of executions. Only this file keeps queue, timers, counts and log in step.
 *
 *     draco_edit_begin; for each execution: open, change or move, save; draco_edit_end
 *
 * Invariants: an execution has exactly one timer. Nothing is written before a move or a save.
 */
#ifndef DRACO_EXECUTIONS_EDIT_H
#define DRACO_EXECUTIONS_EDIT_H

#include "draco/executions/queue.h"

struct draco_edit {
    struct replica_change *change;
    struct draco_totals totals;
    /* The open execution. */
    struct draco_execution e;
    struct draco_id id;
    struct draco_event event;
    enum draco_reason reason; /* of the next move; 0: what its status or setback implies */
    uint64_t dropped_rows;    /* of attempts and logs, by this command */
};

void draco_edit_begin(struct draco_edit *edit, struct replica_change *change);
void draco_edit_end(struct draco_edit *edit);
/* False if there is no such execution. */
bool draco_edit_open(struct draco_edit *edit, struct chassis_view key);
/* Of the open execution. It is valid until the next write. */
void draco_edit_definition(struct draco_edit *edit, struct draco_definition *ret_definition);
/* Another status. An attempt begins or ends with it, and a failure makes a dead letter. */
void draco_edit_move(struct draco_edit *edit, uint32_t status, struct chassis_view message);
/* Whether the attempt that runs is the last one. */
bool draco_edit_is_last(const struct draco_edit *edit);
/* End the attempt, and queue the next one after a pause of `least_ms` or more. After the last one
 * it is a dead letter. */
void draco_edit_again(struct draco_edit *edit, enum draco_setback setback, uint64_t least_ms,
                      struct chassis_view why);
/* It stays Queued, but cannot be taken for so long. */
void draco_edit_postpone(struct draco_edit *edit, uint64_t ms);
/* It stays Queued, but goes to a line of its tenant. */
void draco_edit_hold(struct draco_edit *edit);
/* Moves the begin of its status, and what is counted from there. A requested date stays. */
void draco_edit_shift(struct draco_edit *edit, int64_t by_ms);
/* The pause or the delay is over. */
void draco_edit_resume(struct draco_edit *edit);
void draco_edit_save(struct draco_edit *edit, bool with_event);
/* Remove the open execution, which has ended. */
void draco_edit_remove(struct draco_edit *edit);
/* For the timer of an execution that was removed: its request may go now. */
void draco_edit_tidy(struct draco_edit *edit, struct chassis_view timer);

/* Changes a row of draco_counts, and returns its value before. */
uint64_t draco_edit_add_count(struct draco_edit *edit, struct chassis_view key, uint64_t delta);

/* The key of a timer or a hook. */
struct chassis_view draco_timer_key(struct replica_key *key, uint64_t time_ms,
                                    struct chassis_view rest);
/* When it times out in the queue, if it could be taken from this time on. */
uint64_t draco_queue_deadline_ms(uint64_t from_ms);
/* After so many failures, from 1. */
uint64_t draco_pause_ms(uint32_t failures);

#endif
