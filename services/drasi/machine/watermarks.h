/* Watermarks inside the machine. docs/internals/drasi.md explains them.
 *
 * Invariants: a timer runs only when the watermark of its build has reached it. A watermark falls
 * only when the clock is corrected.
 * Threads: the machine's.
 */
#ifndef DRASI_MACHINE_WATERMARKS_H
#define DRASI_MACHINE_WATERMARKS_H

#include "drasi/machine/state.h"

static inline bool drs_has_watermarks(const struct drs_machine *m)
{
    return m->change->version >= DRS_ENGINE_WATERMARKS;
}

/* Before this version, a grace period stops the watermark of its source, and so all timers. */
static inline bool drs_postpones_timers(const struct drs_machine *m)
{
    return m->change->version >= DRS_ENGINE_READINGS;
}

const struct drs_watermarks *drs_build_watermarks(struct drs_machine *m, struct drs_part *build);
/* Sets the times of a run for the present change set. */
void drs_run_set_times(struct drs_machine *m, struct drs_part *build, struct drs_run *run);
/* Has the sources of the build asked for a watermark of the present. */
void drs_watermarks_request(struct drs_machine *m, struct drs_part *build);
/* The same for all builds whose timers wait for this source and another. */
void drs_watermarks_request_beside(struct drs_machine *m, uint64_t source);
/* Resources have changed, so parked timers may depend on other sources now. */
void drs_watermarks_renew(struct drs_machine *m);

/* A new build waits a short time for such watermarks, so that its first rows are current. */
void drs_bootstrap_request(struct drs_machine *m, struct drs_part *build);
bool drs_bootstrap_waits(struct drs_machine *m, struct drs_part *build);

/* Before timers run. `first_ms` is when the first one is due. */
void drs_watermarks_prepare(struct drs_machine *m, int64_t first_ms);
/* Drasi could not be reached, so the sources without a log get their grace period. */
void drs_watermarks_resume(struct drs_machine *m);
/* The clock was set back. */
void drs_watermarks_correct(struct drs_machine *m);

/* The rest is about the source of the command `changes`. */

/* Stores the outage that the command reports. */
void drs_watermark_note_outage(struct drs_machine *m, const struct drs_changes *command);
/* Moves the watermark, and runs the timers that this frees. The log goes on at `next_ms` or later. */
void drs_watermark_advance(struct drs_machine *m, const struct drs_changes *command,
                           int64_t watermark_ms, int64_t next_ms);
/* The time at which queries evaluate the change set that begins with this change. */
int64_t drs_set_time_ms(const struct drs_machine *m, const struct drs_changes *command,
                        const struct drs_write *write, const struct drs_change *change);

#endif
