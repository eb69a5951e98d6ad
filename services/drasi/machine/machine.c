#include <stdlib.h>

#include "base/assert.h"
#include "drasi/machine/state.h"

static struct drs_machine *begin(struct replica_change *change)
{
    struct drs_machine *m = change->data;
    m->change = m->graph.change = change;
    m->meta = (struct drs_meta){0};
    replica_change_get(change, &drs_table_meta, chassis_view_str(DRS_META_KEY), false, &m->meta);
    int64_t time_ms = change->time_ns / (int64_t)CHASSIS_NS_PER_MS;
    m->wall_ms = drs_clock_at(m->meta.clock_ms, time_ms, change->time_in_doubt);
    m->present_ms =
        change->version >= DRS_ENGINE_PRESENT ? drs_later(m->wall_ms, time_ms) : m->wall_ms;
    m->agenda_stale = false;
    m->steps = m->timers = 0;
    m->commands++;
    m->watermarks_generation++;
    change->stored_bytes = &m->meta.stored_bytes;
    drs_parts_load(m);
    return m;
}

static int end(struct drs_machine *m, int status)
{
    if (status != 0) {
        return status;
    }
    if (drs_can_hold(m) && m->meta.engine < m->change->version) {
        m->meta.engine = m->change->version;
        for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
            drs_build_renew(m, p);
        }
    }
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        drs_part_flush(m, p);
    }
    if (m->agenda_stale) {
        drs_walks_update(m);
    }
    m->change->stored_bytes = NULL;
    replica_change_put(m->change, &drs_table_meta, chassis_view_str(DRS_META_KEY), &m->meta);
    return 0;
}

#define COMMAND(name)                                                                              \
    static int on_##name(struct replica_change *change, const void *command)                       \
    {                                                                                              \
        return end(change->data, drs_do_##name(begin(change), command));                           \
    }
COMMAND(apply)
COMMAND(delete)
COMMAND(changes)
COMMAND(load)
COMMAND(walk)
COMMAND(tick)
COMMAND(delivered)
COMMAND(report)
COMMAND(describe)

static enum chassis_frees delete_frees(const void *command)
{
    return CHASSIS_FREES_LATER;
}

/* A store that is nearly full still takes small records that replace themselves. */
static enum chassis_frees takes_little(const void *command)
{
    return CHASSIS_FREES_EVENTUALLY;
}

static enum chassis_frees walk_frees(const void *command)
{
    return ((const struct drs_walk *)command)->frees ? CHASSIS_FREES_NOW : CHASSIS_FREES_NOTHING;
}

static enum chassis_frees load_frees(const void *command)
{
    return ((const struct drs_load *)command)->phase == DRS_LOAD_REQUEST ? CHASSIS_FREES_EVENTUALLY
                                                                         : CHASSIS_FREES_NOTHING;
}

static const struct replica_command commands[] = {
    {&drs_apply_layout, on_apply, .reply_on_worker = true},
    {&drs_delete_layout, on_delete, .frees = delete_frees, .reply_on_worker = true},
    {&drs_changes_layout, on_changes, .result = &drs_changed_layout},
    {&drs_load_layout, on_load, .frees = load_frees, .reply_on_worker = true},
    {&drs_walk_layout, on_walk, .frees = walk_frees},
    {&drs_tick_layout, .apply = on_tick},
    {&drs_delivered_layout, on_delivered, .frees = takes_little},
    {&drs_report_layout, on_report, .frees = takes_little},
    {&drs_describe_layout, on_describe, .frees = takes_little},
    {0},
};

struct drs_machine *drs_machine_new(const struct drs_machine_hooks *hooks)
{
    struct drs_machine *m = chassis_base_zalloc(sizeof *m);
    m->schema = (struct replica_schema){
        .name = "drasi",
        .deletion = "dctl queries delete QUERY; dctl sources delete SOURCE",
        .checks_first = true,
        .tables = {&drs_table_meta,      &drs_table_resources,  &drs_table_parts,
                   &drs_table_positions, &drs_table_deliveries, &drs_table_elements,
                   &drs_table_ids,       &drs_table_labels,     &drs_table_edges,
                   &drs_table_keys,      &drs_table_matches,    &drs_table_memory,
                   &drs_table_due,       &drs_table_groups,     &drs_table_values,
                   &drs_table_pending,   &drs_table_signatures, &drs_table_rows,
                   &drs_table_events,    &drs_table_versions},
        .meta = &drs_table_meta,
        .commands = {commands},
        .version = DRS_ENGINE_NEWEST,
        .data = m,
    };
    m->graph.meta = &m->meta;
    if (hooks != NULL) {
        m->hooks = *hooks;
        m->graph.injected = hooks->injected;
    }
    return m;
}

void drs_machine_free(struct drs_machine *m)
{
    if (m != NULL) {
        drs_parts_free(m);
        drs_graph_fini(&m->graph);
        chassis_buf_fini(&m->scratch);
        chassis_buf_fini(&m->diffs);
        free(m);
    }
}

uint64_t drs_machine_index_visits(const struct drs_machine *m)
{
    return m->index_visits;
}

const struct replica_schema *drs_machine_schema(struct drs_machine *m)
{
    return &m->schema;
}
