/* Change sets, and the commands that bring changes. */
#include "drasi/language/decimal.h"
#include "drasi/machine/omissions.h"
#include "drasi/machine/watermarks.h"

enum { LARGE_SET_BYTES = 4 << 20, LARGE_SET_ELEMENTS = 4000 };

void drs_set_begin(struct drs_machine *m)
{
    drs_graph_begin(&m->graph);
    m->selected = NULL;
    m->n_selected = 0;
    m->time_ms = m->meta.clock_ms;
    for (struct drs_part *p = m->rewriters; m->pipeline_bytes != 0 && p != NULL;
         p = p->next_rewriter) {
        p->pipeline_bytes = 0;
    }
    m->pipeline_bytes = 0;
}

void drs_set_end(struct drs_machine *m)
{
    drs_graph_prepare(&m->graph);
    drs_builds_run(m);
    m->set = (struct drs_set_time){0};
    drs_graph_commit(&m->graph);
}

bool drs_set_large(const struct drs_machine *m)
{
    return m->graph.bytes + m->pipeline_bytes > LARGE_SET_BYTES ||
           m->graph.n_written > LARGE_SET_ELEMENTS;
}

/* Changes an element of a source, and passes that on to its pipelines. */
static bool put(struct drs_machine *m, struct drs_item *item, const struct drs_element *element)
{
    const struct drs_element *before = item->at[DRS_AFTER];
    if (!drs_graph_set(&m->graph, item, element)) {
        return false;
    }
    for (struct drs_part *p = m->rewriters; p != NULL; p = p->next_rewriter) {
        const struct drs_stored_part *s = &p->stored;
        if (s->type == DRS_PART_PIPELINE && s->owner == item->source &&
            (item->number <= s->mark || item->number > s->end)) {
            drs_set_pipe(m, p, item, before);
        }
    }
    return true;
}

/* --- deletions --- */

void drs_set_delete(struct drs_machine *m, struct drs_item *item)
{
    if (item != NULL && item->at[DRS_AFTER] != NULL) {
        put(m, item, NULL);
    }
}

bool drs_sweep_takes(const struct drs_stored_part *sweep, const struct drs_item *item)
{
    const struct drs_element *e = item->at[DRS_AFTER];
    return e != NULL && item->source == sweep->owner && item->stamp <= sweep->stamp &&
           (sweep->name.len == 0 || (!e->is_relation && drs_names_has(e->labels, sweep->name)));
}

/* The element to merge into. One that waits for a sweep is gone already. */
static const struct drs_element *surviving(const struct drs_machine *m, const struct drs_item *item)
{
    for (const struct drs_part *p = m->rewriters; p != NULL; p = p->next_rewriter) {
        if (p->stored.type == DRS_PART_SWEEP && drs_sweep_takes(&p->stored, item)) {
            return NULL;
        }
    }
    return item->at[DRS_AFTER];
}

/* Inside a hold, it waits for the elements that come again. */
static void add_sweep(struct drs_machine *m, struct drs_stored_part sweep, bool held)
{
    sweep.phase = held ? DRS_PHASE_WAITING : DRS_PHASE_WALKING;
    drs_part_add(m, sweep);
    drs_holds_begin(m);
}

/* A small table goes within this change set. Walks take the rest of a large one. */
static void truncate_label(struct drs_machine *m, uint64_t source, struct chassis_view label,
                           bool held)
{
    struct drs_graph *g = &m->graph;
    struct drs_stored_part sweep = {DRS_PART_SWEEP, .owner = source, .name = label,
                                    .stamp = m->meta.stamp};
    if (held) {
        add_sweep(m, sweep, true);
        return;
    }
    struct drs_numbers stored = {&g->arena, .limit = DRS_WRITES_MAX};
    drs_graph_labelled(g, source, label, 0, &stored);
    size_t written = g->n_written, i = 0;
    for (; i < written + stored.n && !drs_set_large(m); i++) {
        struct drs_item *item =
            i < written ? g->written[i] : drs_graph_item(g, stored.items[i - written]);
        if (drs_sweep_takes(&sweep, item)) {
            drs_set_delete(m, item);
        }
    }
    if (i < written + stored.n || stored.n == stored.limit) {
        add_sweep(m, sweep, false);
    }
}

/* --- the command `changes` --- */

static bool same_content(const struct drs_element *a, const struct drs_element *b)
{
    return a->is_relation == b->is_relation && chassis_view_eq(a->from_id, b->from_id) &&
           chassis_view_eq(a->to_id, b->to_id) && drs_labels_same(a->labels, b->labels) &&
           drs_value_same(drs_map_value(a->properties), drs_map_value(b->properties));
}

/* A row of a mirror matters more than its largest values. */
static void shrink(struct drs_machine *m, struct drs_element *element,
                   struct drs_source_progress *progress)
{
    struct drs_omission omission;
    while (drs_omit_largest(element, &m->graph.arena, &omission)) {
        drs_omissions_add(&progress->omissions, omission, &m->change->arena);
        *element = drs_element_merge(NULL, element, &m->graph.arena);
    }
}

static const struct drs_element *with_only(const struct drs_element *element,
                                           struct chassis_view names, struct chassis_arena *arena)
{
    struct drs_element *rest = DRS_NEW(arena, struct drs_element, 1);
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, element->properties.count);
    struct chassis_reader in = chassis_reader(names);
    size_t n = 0;
    while (!in.bad && chassis_reader_left(&in) != 0 && n < element->properties.count) {
        entries[n].key = chassis_read_block(&in);
        entries[n].value = drs_map_get(element->properties, entries[n].key);
        n += entries[n].value.type != DRS_NULL;
    }
    *rest = *element;
    rest->properties = drs_map_make(entries, n);
    return rest;
}

/* In a cluster of version 8, all changes get the time of a held clock. Each would replace the version
 * before it, so it gets the next millisecond instead. */
static int64_t time_of_version(const struct drs_machine *m, const struct drs_item *item,
                               int64_t time_ms)
{
    const struct drs_element *before = item->at[DRS_BEFORE];
    bool is_held = m->change->time_in_doubt && m->change->version >= DRS_ENGINE_READINGS &&
                   m->wall_ms < m->change->time_ns / (int64_t)CHASSIS_NS_PER_MS;
    return is_held && time_ms == m->wall_ms && before != NULL && before->time_ms < INT64_MAX
               ? drs_later(time_ms, before->time_ms + 1)
               : time_ms;
}

/* False if the element would be too large. Also if a mirror gets only a part of one that was.
 * `dated`: it is a row of a snapshot, with the time of its last write. */
static bool apply_write(struct drs_machine *m, uint64_t source, const struct drs_write *write,
                        const struct drs_change *change, const struct drs_changes *command,
                        bool dated)
{
    struct drs_source_progress *progress = m->progress;
    struct drs_graph *g = &m->graph;
    if (write->truncate.len != 0 && write->replace && m->change->version >= DRS_ENGINE_READINGS) {
        drs_omissions_remove(&progress->omissions, write->truncate, &m->change->arena);
        progress->changes--; /* it is none of the source's */
        return true;
    }
    if (write->truncate.len != 0) {
        truncate_label(m, source, write->truncate, progress->held);
        return true;
    }
    struct drs_item *item =
        drs_graph_find(g, source, change->element.id, change->operation != DRS_DELETE);
    if (change->operation == DRS_DELETE) {
        drs_set_delete(m, item);
        return true;
    }
    struct drs_item *old =
        write->old_id.len != 0 ? drs_graph_find(g, source, write->old_id, false) : item;
    bool replace = command->snapshot || write->replace;
    const struct drs_element *base = replace || old == NULL ? NULL : surviving(m, old);
    if (base != NULL && write->kept.len != 0) {
        base = with_only(base, write->kept, &g->arena);
    }
    struct drs_element element = drs_element_merge(base, &change->element, &g->arena);
    element.time_ms = time_of_version(m, item, change->time_ms);
    if (base != NULL && command->mirrors && drs_can_hold(m)) {
        shrink(m, &element, progress);
    }
    if (old != item) {
        drs_set_delete(m, old);
    }
    const struct drs_element *known = item->at[DRS_AFTER];
    if (command->snapshot && known != NULL && !(dated && element.time_ms > known->time_ms)) {
        if (same_content(known, &element)) {
            return drs_graph_set(g, item, known); /* only its stamp is new */
        }
        if (drs_columns_explain(&m->columns, known, &element)) {
            element.time_ms = known->time_ms;
        }
    }
    bool fits = (replace || base != NULL || !command->mirrors) && put(m, item, &element);
    if (!fits && command->mirrors) {
        drs_set_delete(m, item);
    }
    return fits;
}

static bool is_set(struct drs_position position)
{
    return drs_position_before((struct drs_position){0}, position);
}

static int check_source(struct drs_machine *m, const struct drs_changes *command,
                        const struct drs_resource *source,
                        const struct drs_source_progress *progress)
{
    struct drs_position at = progress->position;
    if (command->number == 0 && !source->spec.pushed) {
        return replica_change_refuse(m->change, CHASSIS_FAILED_PRECONDITION,
                                     "source '%.*s' takes no pushes: use one of kind Push",
                                     CHASSIS_VIEW_ARG(command->source));
    }
    if (is_set(command->after) &&
        (drs_position_before(at, command->after) || drs_position_before(command->after, at))) {
        return replica_change_refuse(m->change, CHASSIS_ABORTED,
                                     "source '%.*s' is at another position",
                                     CHASSIS_VIEW_ARG(command->source));
    }
    return 0;
}

static int decode_changes(struct drs_machine *m, const struct drs_changes *command,
                          struct drs_change *changes)
{
    const struct drs_write *writes = command->writes.items;
    struct chassis_error err = {0};
    for (size_t i = 0; i < command->writes.n; i++) {
        if (writes[i].truncate.len != 0) {
            changes[i] = (struct drs_change){0};
            continue;
        }
        struct chassis_reader in = chassis_reader(writes[i].change);
        changes[i] = drs_change_decode(&in, &m->change->arena);
        if (in.bad) {
            chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT, "it cannot be decoded");
        } else if (changes[i].element.labels.count > DRS_LABELS_MAX) {
            chassis_error_set(&err, CHASSIS_INVALID_ARGUMENT, "an element has at most %d labels",
                              DRS_LABELS_MAX);
        }
        if (err.code != 0 || drs_change_validate(&changes[i], &err) != 0) {
            return replica_change_refuse(m->change, CHASSIS_INVALID_ARGUMENT, "change %zu: %s",
                                         i + 1, err.text);
        }
    }
    return 0;
}

/* False for a change that was applied before. */
static bool advance(struct drs_source_progress *progress, struct drs_position position)
{
    if (!drs_position_before(progress->position, position)) {
        return !is_set(position);
    }
    progress->position = position;
    return true;
}

/* Tries the merges of an atomic push, which begins at change `first`, and takes them back.
 * Returns the change that would make its element too large, or `end`. */
static size_t try_merges(struct drs_graph *g, uint64_t source, const struct drs_change *changes,
                         size_t first, size_t end)
{
    struct drs_item **items = DRS_NEW(&g->arena, struct drs_item *, end - first);
    struct drs_change *merged = DRS_NEW(&g->arena, struct drs_change, end - first);
    size_t n = 0;
    for (; first + n < end; n++) {
        const struct drs_change *change = &changes[first + n];
        items[n] = drs_graph_find(g, source, change->element.id, true);
        merged[n] = *change;
        merged[n].element = drs_element_merge(items[n]->at[DRS_AFTER], &change->element, &g->arena);
        if (items[n]->at[DRS_AFTER] != NULL && drs_change_validate(&merged[n], NULL) != 0) {
            break;
        }
        items[n]->at[DRS_AFTER] = change->operation != DRS_DELETE ? &merged[n].element : NULL;
    }
    for (size_t i = 0; i < n; i++) {
        items[i]->at[DRS_AFTER] = items[i]->at[DRS_BEFORE];
    }
    return first + n;
}

/* The same, but it merges only if an element may come near the limit. What a value counts towards the
 * limit is at most four times its encoding. */
static size_t first_too_large(struct drs_graph *g, uint64_t source, const struct drs_write *writes,
                              const struct drs_change *changes, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        if ((i - first) % DRS_CACHE_PREFETCH_MAX == 0) {
            drs_cache_prefetch(&g->cache, source, changes + i, end - i);
        }
        struct drs_item *item = drs_graph_find(g, source, changes[i].element.id, true);
        item->pushed_bytes += writes[i].change.len;
        if (writes[i].truncate.len != 0 ||
            item->body.len + item->pushed_bytes > DRS_ELEMENT_BYTES_MAX / 4) {
            return try_merges(g, source, changes, first, end);
        }
    }
    return end;
}

static size_t end_of_set(const struct drs_changes *command, size_t first)
{
    const struct drs_write *writes = command->writes.items;
    size_t end = first + 1;
    while (end < command->writes.n && writes[end].joined) {
        end++;
    }
    return end;
}

/* Runs the timers that were due before the source logged this change. A time in the future shows a
 * wrong clock, and says nothing. */
static void run_earlier_timers(struct drs_machine *m, const struct drs_changes *command, size_t i)
{
    const struct drs_write *writes = command->writes.items;
    if (command->ordered && i < command->writes.n && writes[i].logged_ms > 0 &&
        writes[i].logged_ms <= m->wall_ms) {
        drs_watermark_advance(m, command, writes[i].logged_ms - 1, writes[i].logged_ms);
    }
}

/* What comes behind a watermark was committed after it. So if a measured clock says otherwise, that
 * has been set. Other sources may mean the old times that they give. */
static int64_t time_of_change(const struct drs_machine *m, const struct drs_changes *command,
                              int64_t given_ms)
{
    if (given_ms == 0) {
        return drs_has_watermarks(m) ? m->present_ms : m->meta.clock_ms;
    }
    return command->uncertain_ms != 0 ? drs_later(given_ms, m->progress->watermark_ms) : given_ms;
}

static struct drs_changed apply_sets(struct drs_machine *m, const struct drs_changes *command,
                                     uint64_t source, struct drs_change *changes,
                                     struct drs_source_progress *progress)
{
    const struct drs_write *writes = command->writes.items;
    struct replica_counter *too_large = NULL;
    size_t n = 0;
    m->dropped = 0;
    if (m->present_ms > m->wall_ms) {
        m->meta.dated_ms = m->present_ms;
    }
    for (size_t i = 0; i < command->writes.n; i++) {
        if (i % DRS_CACHE_PREFETCH_MAX == 0 && !(command->atomic && writes[i].joined)) {
            drs_cache_prefetch(&m->graph.cache, source, changes + i, command->writes.n - i);
        }
        if (i == 0 || !writes[i].joined) {
            run_earlier_timers(m, command, i);
            drs_set_begin(m);
            m->time_ms = INT64_MIN;
            size_t end = end_of_set(command, i);
            size_t bad = command->atomic && end > i + 1
                             ? first_too_large(&m->graph, source, writes, changes, i, end)
                             : end;
            if (bad != end) {
                too_large = drs_grow(&m->change->arena, too_large, n, sizeof *too_large);
                too_large[n++].value = bad;
                progress->changes++; /* as for any that is left out */
                drs_graph_commit(&m->graph);
                i = end - 1;
                continue;
            }
            m->set = (struct drs_set_time){DRS_SET_OF_SOURCE,
                                           drs_set_time_ms(m, command, &writes[i], &changes[i]),
                                           command->uncertain_ms};
        }
        bool dated = command->dated && changes[i].time_ms != 0;
        changes[i].time_ms = time_of_change(m, command, changes[i].time_ms);
        m->time_ms = drs_later(m->time_ms, changes[i].time_ms);
        if (command->snapshot || advance(progress, writes[i].position)) {
            progress->changes++;
            progress->time_ms = changes[i].time_ms;
            if (!apply_write(m, source, &writes[i], &changes[i], command, dated)) {
                too_large = drs_grow(&m->change->arena, too_large, n, sizeof *too_large);
                too_large[n++].value = i;
            }
        }
        if (i + 1 == command->writes.n || !writes[i + 1].joined) {
            drs_set_end(m);
        }
    }
    progress->changes -= n;
    progress->dropped += m->dropped + n;
    return (struct drs_changed){{too_large, n}};
}

/* Takes the decimals of `given` that equal what the element has. */
static void retype(struct drs_machine *m, struct drs_item *item, struct drs_map given)
{
    struct drs_element element = *item->at[DRS_AFTER];
    struct drs_map old = element.properties;
    struct drs_entry *entries = DRS_NEW(&m->graph.arena, struct drs_entry, old.count);
    for (size_t i = 0; i < old.count; i++) {
        struct drs_value value = drs_map_get(given, old.entries[i].key);
        entries[i] = old.entries[i];
        if (drs_decimal_within(value) && drs_value_order(value, entries[i].value) == 0) {
            entries[i].value = value;
        }
    }
    element.properties.entries = entries;
    if (!same_content(item->at[DRS_AFTER], &element)) {
        put(m, item, &element);
    }
}

/* A load may bring as a decimal what was stored as a float. That is no history, and the element keeps
 * its time. So it is a change set of its own, before what has really changed. */
static void apply_retyped(struct drs_machine *m, uint64_t source, const struct drs_change *changes,
                          size_t n)
{
    drs_set_begin(m);
    for (const struct drs_change *c = changes; c < changes + n; c++) {
        struct drs_item *item = drs_decimal_within(drs_map_value(c->element.properties))
                                    ? drs_graph_find(&m->graph, source, c->element.id, false)
                                    : NULL;
        if (item != NULL && item->at[DRS_AFTER] != NULL) {
            retype(m, item, c->element.properties);
        }
    }
    m->retypes = true;
    drs_set_end(m);
    m->retypes = false;
}

static bool same_waits(struct record_list a, struct record_list b)
{
    const struct drs_wait *x = a.items, *y = b.items;
    bool same = a.n == b.n;
    for (size_t i = 0; same && i < a.n; i++) {
        same = chassis_view_eq(x[i].label, y[i].label) && x[i].absent == y[i].absent;
    }
    return same;
}

/* Before the changes of a command. With `step`, the source is held. True if anything is new. */
static bool hold(struct drs_machine *m, uint64_t source, struct drs_source_progress *progress,
                 bool step, struct record_list waits)
{
    if (!drs_can_hold(m) || ((progress->held || !step) && same_waits(waits, progress->waits))) {
        return false;
    }
    progress->held = progress->held || step;
    progress->waits = waits;
    drs_store_source(m, source, progress);
    drs_holds_begin(m);
    return true;
}

/* Stores the progress. The source stays held only if there is `more`. */
static void finish(struct drs_machine *m, uint64_t source, struct drs_source_progress *progress,
                   bool more, bool news, int64_t time_ms)
{
    bool ends = progress->held && !more;
    progress->held = progress->held && more;
    drs_store_source(m, source, progress);
    if (ends) {
        drs_hold_end(m, source);
    }
    if (ends || news) {
        drs_holds_settle(m, time_ms);
    }
}

int drs_do_changes(struct drs_machine *m, const struct drs_changes *command)
{
    struct drs_resource source;
    int r = drs_require_resource(m, DRS_KIND_SOURCE, command->source, command->number, &source);
    if (r != 0) {
        return r;
    }
    struct drs_source_progress progress = drs_stored_source(m, source.number);
    struct drs_change *changes = DRS_NEW(&m->change->arena, struct drs_change, command->writes.n);
    r = check_source(m, command, &source, &progress);
    r = r != 0 ? r : decode_changes(m, command, changes);
    if (r != 0) {
        return r;
    }
    m->columns = command->snapshot && drs_keeps_times(m) ? drs_columns_read(m, source.number)
                                                         : (struct drs_columns){0};
    m->source = source.number;
    m->progress = &progress;
    if (!command->ordered || command->snapshot) { /* else its log shows where the outage lies */
        drs_watermark_note_outage(m, command);
    }
    drs_clock_advance(m);
    run_earlier_timers(m, command, 0); /* before a hold would hide their rows */
    if (command->snapshot && !progress.held && drs_has_watermarks(m)) {
        progress.snapshot_ms = m->wall_ms;
    }
    bool more = command->more || (command->snapshot && !progress.loaded);
    bool news = hold(m, source.number, &progress, more || command->snapshot, command->waits);
    m->graph.keeper = progress.held ? source.number : 0;
    if (command->snapshot && drs_can_hold(m)) {
        apply_retyped(m, source.number, changes, command->writes.n);
    }
    struct drs_changed result = apply_sets(m, command, source.number, changes, &progress);
    m->graph.keeper = 0;
    for (size_t i = 0; i < command->omissions.n; i++) {
        const struct drs_omission *omissions = command->omissions.items;
        drs_omissions_add(&progress.omissions, omissions[i], &m->change->arena);
    }
    if (source.spec.pushed && result.too_large.n != 0 && drs_notes_dead(m)) {
        drs_omissions_add(&progress.omissions, (struct drs_omission){0}, &m->change->arena);
    }
    advance(&progress, command->reached);
    progress.state = command->state.len != 0 ? command->state : progress.state;
    finish(m, source.number, &progress, more, news, progress.time_ms);
    if (command->watermark_ms != 0) {
        drs_watermark_advance(m, command, command->watermark_ms, command->watermark_ms);
        drs_store_source(m, source.number, &progress);
    }
    m->source = 0;
    m->progress = NULL;
    return replica_change_reply(m->change, &result);
}

/* A load ends the count of dropped changes, unless a pipeline has no other record of its own. */
static bool needs_count(const struct drs_machine *m, uint64_t source)
{
    bool needs = !drs_notes_dead(m);
    for (const struct drs_part *p = m->rewriters; p != NULL; p = p->next_rewriter) {
        needs = needs || (p->stored.type == DRS_PART_PIPELINE && p->stored.owner == source &&
                          p->stored.engine < DRS_ENGINE_DEAD_CHANGES);
    }
    return needs;
}

int drs_do_load(struct drs_machine *m, const struct drs_load *command)
{
    struct drs_resource source;
    int r = drs_require_resource(m, DRS_KIND_SOURCE, command->source, command->number, &source);
    if (r != 0) {
        return r;
    }
    if (command->phase == DRS_LOAD_BACKLOG) {
        drs_watermarks_request_beside(m, source.number);
        return 0;
    }
    struct drs_source_progress progress = drs_stored_source(m, source.number);
    if (command->phase == DRS_LOAD_REQUEST) {
        if (source.spec.pushed) {
            return replica_change_refuse(m->change, CHASSIS_FAILED_PRECONDITION,
                                         "source '%.*s' is of kind Push, which has no snapshot",
                                         CHASSIS_VIEW_ARG(command->source));
        }
        source.generation = ++m->meta.number;
        source.state = DRS_STATE_STARTING;
        drs_store_resource(m, &source);
    } else if (command->phase == DRS_LOAD_BEGIN &&
               command->position.load > progress.position.load) {
        progress.stamp = progress.changes != 0 ? m->meta.stamp : 0;
        progress.omissions.n = 0;
        progress.removed = 0;
        progress.snapshot_ms = drs_has_watermarks(m) ? m->wall_ms : 0;
        progress.dropped = needs_count(m, source.number) ? progress.dropped : 0;
        hold(m, source.number, &progress, true, command->waits);
    } else if (command->phase == DRS_LOAD_END && command->position.load == progress.position.load &&
               !progress.loaded) {
        hold(m, source.number, &progress, true, command->waits);
        if (progress.stamp != 0) {
            add_sweep(m,
                      (struct drs_stored_part){DRS_PART_SWEEP, .owner = source.number,
                                               .stamp = progress.stamp},
                      progress.held);
        }
        progress.awaited = false;
        m->agenda_stale = true;
    } else {
        return replica_change_refuse(m->change, CHASSIS_ABORTED, "source '%.*s' is in another load",
                                     CHASSIS_VIEW_ARG(command->source));
    }
    advance(&progress, command->position);
    progress.loaded = command->phase == DRS_LOAD_END;
    progress.state = command->state.len != 0 ? command->state : progress.state;
    finish(m, source.number, &progress, command->more || !progress.loaded, false, m->meta.clock_ms);
    return 0;
}
