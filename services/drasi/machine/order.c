/* Dates the changes of a source that is read later than another.
 *
 * Changes are applied as they are read, so a late one meets a graph that is partly ahead of it. A
 * condition that it makes true begins with the last change that this depends on. For the elements of
 * a row, the build notes that time. For absent ones, the query's latest change is an upper bound.
 */
#include <sys/param.h>

#include "drasi/machine/state.h"

enum { USUAL_SKEW_MS = 5000 }; /* between sources that are not behind */

void drs_order_note_late(struct drs_machine *m, struct drs_part *build)
{
    struct drs_query_progress *progress = drs_part_progress(m, build);
    for (uint32_t i = 0; i < build->plan->n_inputs; i++) {
        if (build->sources[i] == m->source) {
            progress->reordered_ms = m->wall_ms;
            progress->reordered_input = i;
        }
    }
}

void drs_order_change_set(struct drs_machine *m, struct drs_part *build, struct drs_run *run)
{
    const struct drs_plan *plan = build->plan;
    if (!plan->query->clock.has_timers || run->n_changed == 0 || !drs_keeps_times(m)) {
        return;
    }
    /* A push is never late: its sender means the time that it gives. */
    bool is_read = m->set.cause == DRS_SET_OF_SOURCE && m->progress->has_connector;
    if (plan->n_inputs > 1 && !plan->reads.time && build->stored.started_ms != 0) {
        drs_run_note_times(run);
        run->noted_since_ms = is_read ? build->stored.started_ms : 0;
    }
    if (run->predecessor != 0) {
        return; /* it takes over what the old build remembers */
    }
    struct drs_query_progress *progress = drs_part_progress(m, build);
    int64_t own_ms = MIN(run->time_ms, m->wall_ms - run->uncertain_ms) + run->uncertain_ms;
    progress->changed_ms = MIN(MAX(progress->changed_ms, own_ms), m->wall_ms);
    if (is_read && own_ms < progress->changed_ms) {
        run->overtaken_ms = progress->changed_ms;
        if (plan->n_inputs > 1 && own_ms < progress->changed_ms - USUAL_SKEW_MS) {
            drs_order_note_late(m, build);
        }
    }
}
