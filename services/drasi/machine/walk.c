/* The command `walk`: long tasks take turns, one bounded step at a time. */
#include "drasi/indexes/versions.h"
#include "drasi/machine/watermarks.h"

enum {
    WALK_ELEMENTS = 2000,
    SET_ELEMENTS = 250, /* of one change set, so that it stays within the queries' budgets */
    PHASES_MAX = 4,     /* that end in one command */
};

static bool makes_room(const struct drs_part *part)
{
    uint32_t type = part->stored.type;
    return (type == DRS_PART_SWEEP || type == DRS_PART_DROP || type == DRS_PART_VERSIONS) &&
           part->stored.phase != DRS_PHASE_WAITING;
}

static bool needs_walk(struct drs_machine *m, struct drs_part *part)
{
    const struct drs_stored_part *s = &part->stored;
    if (s->type == DRS_PART_IDS) {
        return !drs_stored_source(m, s->owner).held;
    }
    if (s->type != DRS_PART_BUILD) {
        return s->phase == DRS_PHASE_WALKING;
    }
    bool can = (s->phase != DRS_PHASE_READY || s->held_rows != 0) && drs_build_settled(m, part);
    if (s->phase != DRS_PHASE_WAITING) {
        return can;
    }
    for (size_t i = 0; can && i < part->n_uses; i++) {
        can = part->uses[i]->stored.phase == DRS_PHASE_READY;
    }
    for (size_t i = 0; can && i < part->plan->n_inputs; i++) {
        can = !drs_stored_source(m, part->sources[i]).awaited;
    }
    return can && !drs_bootstrap_waits(m, part);
}

static struct drs_part *first_task(struct drs_machine *m, uint64_t after, bool frees)
{
    struct drs_part *p = m->parts;
    while (p != NULL && (p->number <= after || !(frees ? makes_room(p) : needs_walk(m, p)))) {
        p = p->next;
    }
    return p;
}

void drs_walks_update(struct drs_machine *m)
{
    m->meta.walks = first_task(m, 0, false) != NULL;
    m->meta.frees = first_task(m, 0, true) != NULL;
}

/* True if it has deleted the element. */
static bool visit(struct drs_machine *m, struct drs_part *part, struct drs_item *item)
{
    part->stored.mark = item->number;
    if (part->stored.type == DRS_PART_INDEX) {
        drs_graph_index(&m->graph, &part->index, item->at[DRS_AFTER], true);
    } else if (part->stored.type == DRS_PART_PIPELINE) {
        drs_set_pipe(m, part, item, NULL);
    } else if (drs_sweep_takes(&part->stored, item)) {
        drs_set_delete(m, item);
        return true;
    }
    return false;
}

/* Counts what the sweep of a load has deleted. Other sweeps have a label, or no source any more. */
static void count_removed(struct drs_machine *m, const struct drs_stored_part *sweep, size_t n)
{
    struct replica_key key;
    struct drs_source_progress progress;
    if (n != 0 && sweep->name.len == 0 && drs_keeps_times(m) &&
        replica_change_get(m->change, &drs_table_positions,
                           drs_key_progress(&key, DRS_OF_SOURCE, sweep->owner), true, &progress)) {
        progress.removed += n;
        drs_store_source(m, sweep->owner, &progress);
    }
}

/* For an index, a pipeline or a sweep. True at the end. */
static bool walk_elements(struct drs_machine *m, struct drs_part *part, size_t limit)
{
    struct drs_stored_part *s = &part->stored;
    struct drs_numbers elements = {&m->change->arena, .limit = limit};
    drs_graph_labelled(&m->graph, s->owner, s->name, s->mark, &elements);
    drs_numbers_cut(&elements, s->end);
    uint64_t source = s->owner;
    uint32_t type = s->type; /* a pipeline that fails becomes a sweep */
    size_t i = 0, removed = 0;
    if (type == DRS_PART_PIPELINE && s->mark == 0 && drs_notes_dead(m)) {
        s->engine = m->change->version; /* all its failures are noted */
    }
    m->dropped = 0;
    for (bool large = false; i < elements.n && !large;) {
        drs_set_begin(m);
        for (size_t n = 0; n < SET_ELEMENTS && i < elements.n && !large; n++) {
            removed += visit(m, part, drs_graph_item(&m->graph, elements.items[i++]));
            large = drs_set_large(m) || m->steps > DRS_COMMAND_STEPS || s->type != type;
        }
        drs_set_end(m);
        large = large || s->type != type;
    }
    count_removed(m, s, removed);
    if (m->dropped != 0) {
        struct drs_source_progress progress = drs_stored_source(m, source);
        progress.dropped += m->dropped;
        drs_store_source(m, source, &progress);
    }
    return i == elements.n && i < limit && s->type == type;
}

static bool drop_records(struct drs_machine *m, uint64_t owner, size_t limit)
{
    static const struct replica_table *const tables[] = {
        &drs_table_memory,  &drs_table_matches, &drs_table_groups,     &drs_table_values,
        &drs_table_pending, &drs_table_keys,    &drs_table_signatures, &drs_table_rows,
        &drs_table_events,  &drs_table_versions};
    struct replica_key start, found;
    struct chassis_view prefix = drs_key_begin(&start, owner);
    for (size_t i = 0; i < sizeof tables / sizeof tables[0]; i++) {
        for (; limit > 0 && drs_first_key(m->change, tables[i], prefix, &found); limit--) {
            struct chassis_view key = replica_key_view(&found);
            struct drs_stored_row row;
            if (tables[i] == &drs_table_memory &&
                replica_change_get(m->change, tables[i], key, false, &row)) {
                drs_set_timer(m->change, row.due_ms, key, false);
            }
            replica_change_del(m->change, tables[i], key);
        }
    }
    return limit > 0;
}

static bool step(struct drs_machine *m, struct drs_part *part, size_t limit)
{
    struct drs_stored_part *s = &part->stored;
    if (s->type == DRS_PART_BUILD && s->held_rows != 0) {
        m->time_ms = m->meta.clock_ms;
        drs_build_release(m, part, limit * (DRS_RELEASE_ROWS / WALK_ELEMENTS));
        drs_part_save(m, part);
        return false;
    }
    if (s->type == DRS_PART_BUILD) {
        return drs_build_walk(m, part, limit);
    }
    bool ended = s->type == DRS_PART_DROP  ? drop_records(m, s->owner, limit)
                 : s->type == DRS_PART_IDS ? drs_graph_release_kept(&m->graph, s->owner, limit)
                 : s->type == DRS_PART_VERSIONS
                     ? drs_versions_remove(m->change, s->text, limit) < limit
                     : walk_elements(m, part, limit);
    if (ended && (makes_room(part) || s->type == DRS_PART_IDS)) {
        bool swept = s->type == DRS_PART_SWEEP;
        drs_part_remove(m, part);
        if (swept) {
            drs_holds_settle(m, m->meta.clock_ms);
        }
        return true;
    }
    if (ended) {
        s->phase = DRS_PHASE_READY;
        s->mark = s->end;
    }
    drs_part_save(m, part);
    return ended;
}

int drs_do_walk(struct drs_machine *m, const struct drs_walk *command)
{
    drs_clock_advance(m);
    for (int i = 0; i < PHASES_MAX; i++) {
        struct drs_part *part = first_task(m, m->meta.walked, command->frees);
        part = part != NULL ? part : first_task(m, 0, command->frees);
        if (part == NULL) {
            break;
        }
        m->meta.walked = part->number;
        if (!step(m, part, command->limit != 0 ? command->limit : WALK_ELEMENTS)) {
            break;
        }
    }
    return 0;
}
