/* Passes the change of an element through a pipeline of middleware. */
#include "drasi/machine/dead.h"
#include "drasi/machine/state.h"

enum { PIPELINES_BYTES_MAX = 80 << 20 }; /* one that takes all it may leaves room for the others */

struct output {
    struct drs_graph *graph;
    uint64_t source;
};

static const struct drs_element *find_output(void *data, struct chassis_view id)
{
    const struct output *output = data;
    id = chassis_arena_copy(&output->graph->arena, id);
    const struct drs_item *item = drs_graph_find(output->graph, output->source, id, false);
    return item != NULL ? item->at[DRS_AFTER] : NULL;
}

/* False if the element would be too large. */
static bool put_output(struct drs_machine *m, uint64_t source, const struct drs_change *change)
{
    struct drs_graph *g = &m->graph;
    const struct drs_element *given = drs_element_copy(&change->element, &g->arena);
    bool deletes = change->operation == DRS_DELETE;
    struct drs_item *item = drs_graph_find(g, source, given->id, !deletes);
    if (!deletes) {
        struct drs_element e = drs_element_merge(item->at[DRS_AFTER], given, &g->arena);
        e.time_ms = change->time_ms;
        return drs_graph_set(g, item, &e);
    }
    if (item != NULL) {
        drs_graph_set(g, item, NULL);
    }
    return true;
}

/* Its queries have missed a change, so their results would be wrong from now on. */
static void fail_pipeline(struct drs_machine *m, const struct drs_part *pipeline, const char *why)
{
    why = chassis_arena_printf(&m->change->arena, "in its middleware: %s", why);
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        for (size_t i = 0; p->stored.type == DRS_PART_BUILD && i < p->n_uses; i++) {
            if (p->uses[i] == pipeline) {
                drs_build_fail(m, p, why);
            }
        }
    }
}

void drs_set_pipe(struct drs_machine *m, struct drs_part *pipeline, const struct drs_item *item,
                  const struct drs_element *before)
{
    const struct drs_element *after = item->at[DRS_AFTER];
    struct chassis_error why;
    struct output output = {&m->graph, pipeline->number};
    struct drs_pipeline_input input = {before, after, after != NULL ? after->time_ms : m->time_ms,
                                       find_output, &output};
    struct drs_eval eval = {&m->arena, drs_steps_max(m), drs_bytes_max(m),
                            .bytes = pipeline->pipeline_bytes};
    const struct drs_change *changes = NULL;
    size_t n = 0;
    chassis_arena_init(&m->arena, m->room, sizeof m->room, 0);
    int r = drs_pipeline_run(pipeline->pipeline, &input, &eval, &changes, &n, &why);
    m->steps += eval.steps;
    uint64_t total = m->pipeline_bytes + eval.bytes - pipeline->pipeline_bytes;
    if (drs_eval_exhausted(&eval)) {
        fail_pipeline(m, pipeline, drs_budget_failure(m, &eval));
    } else if (total > PIPELINES_BYTES_MAX) {
        fail_pipeline(m, pipeline,
                      "all pipelines need more than 80 MiB for one change set: "
                      "send smaller ones, and upgrade the query");
    } else {
        size_t failures = r != 0;
        m->pipeline_bytes = total;
        pipeline->pipeline_bytes = eval.bytes;
        for (size_t i = 0; i < n; i++) {
            if (!put_output(m, output.source, &changes[i])) {
                failures++;
                chassis_error_set(&why, CHASSIS_INVALID_ARGUMENT,
                                  "middleware makes the element '%.*s' larger than 64 KiB",
                                  CHASSIS_VIEW_ARG(changes[i].element.id));
            }
        }
        m->dropped += drs_notes_dead(m) ? 0 : failures;
        drs_dead_note(m, pipeline, item, before, failures != 0 ? why.text : NULL);
    }
    chassis_arena_fini(&m->arena);
}
