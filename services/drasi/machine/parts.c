#include <stdlib.h>

#include "base/assert.h"
#include "drasi/language/review.h"
#include "drasi/machine/watermarks.h"

enum { JOINS_BY_SOURCES_MAX = 256 };

/* A stored query keeps running, with the last meaning that its text has had. */
static int plan_stored(const struct drs_spec *query, uint32_t engine, struct drs_plan **ret_plan,
                       struct chassis_error *err)
{
    for (; engine > DRS_ENGINE_FIRST; engine--) {
        if (drs_plan_new(query, engine, ret_plan, NULL) == 0) {
            return 0;
        }
    }
    return drs_plan_new(query, engine, ret_plan, err);
}

static int plan_new(const struct drs_spec *query, uint32_t engine, struct drs_plan **ret_plan,
                    struct chassis_error *err)
{
    struct drs_plan *plan = NULL;
    int r = drs_plan_new(query, engine, &plan, err);
    r = r == 0 && engine >= DRS_ENGINE_EXACT ? drs_query_refuse(plan->query, err) : r;
    if (r != 0) {
        drs_plan_free(plan);
        return r;
    }
    *ret_plan = plan;
    return 0;
}

int drs_compile(const struct drs_spec *query, uint32_t engine, enum drs_standing standing,
                struct drs_plan **ret_plan, struct chassis_error *err)
{
    const struct drs_subscription *subscriptions = query->subscriptions.items;
    if (query->joins.n * query->subscriptions.n > JOINS_BY_SOURCES_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "%zu joins times %zu subscriptions pass the limit of %d",
                                 query->joins.n, query->subscriptions.n, JOINS_BY_SOURCES_MAX);
    }
    for (size_t i = 0; i < query->subscriptions.n; i++) {
        if (subscriptions[i].pipeline.len != 0) {
            struct drs_pipeline *pipeline;
            int r = drs_pipeline_compile(subscriptions[i].pipeline, &pipeline, err);
            if (r != 0) {
                return r;
            }
            bool known = drs_engine_has(engine, drs_pipeline_engine(pipeline));
            drs_pipeline_free(pipeline);
            if (!known) {
                return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                         "the middleware decoder and the limits of parse_json need "
                                         "a newer engine; upgrade all nodes");
            }
        }
    }
    return (standing == DRS_NEW_QUERY ? plan_new : plan_stored)(query, engine, ret_plan, err);
}

/* A pipeline that is retired becomes a sweep, so it keeps its place while the list is being read. */
static void list_parts(struct drs_machine *m)
{
    struct drs_part **rewriter = &m->rewriters, **archivist = &m->archivists;
    m->graph.indexes = NULL;
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        uint32_t type = p->stored.type;
        if (type == DRS_PART_INDEX) {
            p->index = (struct drs_index){p->number, p->stored.owner, p->stored.name,
                                          p->stored.text, m->graph.indexes};
            m->graph.indexes = &p->index;
        } else if (type == DRS_PART_PIPELINE || type == DRS_PART_SWEEP) {
            *rewriter = p;
            rewriter = &p->next_rewriter;
        } else if (type == DRS_PART_BUILD && p->plan->reads.versions) {
            *archivist = p;
            archivist = &p->next_archivist;
        }
    }
    *rewriter = *archivist = NULL;
}

void drs_part_set_text(struct drs_part *part, struct chassis_view text)
{
    chassis_buf_clear(&part->text);
    chassis_buf_append_view(&part->text, text);
    part->stored.text = chassis_buf_view(&part->text);
}

static struct drs_part *part_new(uint64_t number, struct drs_stored_part stored)
{
    struct drs_part *part = chassis_base_alloc(sizeof *part);
    struct chassis_error err = {0};
    *part = (struct drs_part){.number = number, .stored = stored};
    chassis_buf_append_view(&part->name, stored.name);
    part->stored.name = chassis_buf_view(&part->name);
    drs_part_set_text(part, stored.text);
    if (stored.type == DRS_PART_PIPELINE &&
        drs_pipeline_compile(stored.text, &part->pipeline, &err) != 0) {
        CHASSIS_PANIC("this build cannot run a stored pipeline: %s", err.text);
    }
    return part;
}

static void part_free(struct drs_part *part)
{
    drs_plan_free(part->plan);
    if (part->pipeline != NULL) {
        drs_pipeline_free(part->pipeline);
    }
    chassis_buf_fini(&part->name);
    chassis_buf_fini(&part->text);
    replica_batch_fini(&part->sent);
    replica_batch_fini(&part->trimmed);
    free(part);
}

bool drs_part_serves(const struct drs_stored_part *part, const struct drs_stored_part *wanted)
{
    return part->type == wanted->type && part->owner == wanted->owner &&
           chassis_view_eq(part->name, wanted->name) && chassis_view_eq(part->text, wanted->text);
}

struct drs_stored_part drs_part_for_index(const struct drs_plan_index *x)
{
    return (struct drs_stored_part){DRS_PART_INDEX, .owner = x->input->source,
                                    .name = x->join->keys[x->key].label,
                                    .text = x->join->keys[x->key].property};
}

/* Finds or adds the part, and returns its number. */
static uint64_t use(struct drs_machine *m, struct drs_part *build, struct drs_stored_part wanted)
{
    struct drs_part *p = m->parts;
    while (p != NULL && !drs_part_serves(&p->stored, &wanted)) {
        p = p->next;
    }
    p = p != NULL ? p : drs_part_add(m, wanted);
    p->users++;
    build->uses[build->n_uses++] = p;
    return p->number;
}

static void use_zones(struct drs_part *build, struct drs_part *zones)
{
    zones->users++;
    build->uses[build->n_uses++] = zones;
    build->zones = zones->stored.text;
}

static void bind_build(struct drs_machine *m, struct drs_part *build)
{
    struct drs_resource query, source;
    struct chassis_error err = {0};
    if (!drs_stored_resource(m, DRS_KIND_QUERY, build->stored.name, &query) ||
        plan_stored(&query.spec, build->stored.engine, &build->plan, &err) != 0) {
        CHASSIS_PANIC("this build cannot run the stored query '%s': %s", build->name.data,
                      err.text);
    }
    struct drs_plan *plan = build->plan;
    const struct drs_subscription *subscriptions = query.spec.subscriptions.items;
    build->uses = DRS_NEW(&plan->arena, struct drs_part *, plan->n_inputs + plan->n_indexes + 1);
    build->wait_max_ms = query.spec.limits_wait ? query.spec.wait_max_ms : INT64_MAX / 2;
    build->sources = DRS_NEW(&plan->arena, uint64_t, plan->n_inputs);
    for (size_t i = 0; i < plan->n_inputs; i++) {
        if (!drs_stored_resource(m, DRS_KIND_SOURCE, subscriptions[i].source, &source)) {
            replica_change_damaged("query '%s' runs without its source", build->name.data);
        }
        struct drs_stored_part pipeline = {DRS_PART_PIPELINE, .owner = source.number,
                                           .text = subscriptions[i].pipeline};
        build->sources[i] = source.number;
        plan->inputs[i].source = pipeline.text.len != 0 ? use(m, build, pipeline) : source.number;
    }
    for (struct drs_plan_index *x = plan->indexes; x < plan->indexes + plan->n_indexes; x++) {
        x->number = use(m, build, drs_part_for_index(x));
    }
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        if (p->number == build->stored.zones) {
            use_zones(build, p);
        }
    }
    struct drs_part *oldest = drs_part_of_query(m, build->stored.owner);
    if (oldest != build) {
        oldest->twin = build;
        build->twin = oldest;
    }
}

void drs_parts_free(struct drs_machine *m)
{
    drs_selection_forget(m);
    drs_row_cache_clear(&m->rows);
    while (m->parts != NULL) {
        struct drs_part *part = m->parts;
        m->parts = part->next;
        part_free(part);
    }
}

void drs_parts_load(struct drs_machine *m)
{
    if (m->parts_count == m->meta.parts) {
        return;
    }
    drs_parts_free(m);
    m->parts_count = m->meta.parts;
    struct chassis_view all = {0};
    struct drs_range range = drs_range(m->change, &drs_table_parts, all, all);
    struct drs_stored_part stored;
    for (struct drs_part **end = &m->parts; drs_range_next(&range, &stored); end = &(*end)->next) {
        struct chassis_reader key = chassis_reader(range.scan.key);
        *end = part_new(drs_key_read_number(&key), stored);
    }
    drs_range_end(&range);
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        if (p->stored.type == DRS_PART_BUILD) {
            bind_build(m, p);
        }
    }
    list_parts(m);
}

static void count_change(struct drs_machine *m)
{
    m->parts_count = ++m->meta.parts;
    m->agenda_stale = true;
}

void drs_part_save(struct drs_machine *m, struct drs_part *part)
{
    struct replica_key key;
    replica_change_put(m->change, &drs_table_parts, drs_key_begin(&key, part->number),
                       &part->stored);
    count_change(m);
}

/* The pointer that leads to `part`; for NULL the end of the list. */
static struct drs_part **link_to(struct drs_machine *m, const struct drs_part *part)
{
    struct drs_part **link = &m->parts;
    while (*link != part) {
        link = &(*link)->next;
    }
    return link;
}

struct drs_part *drs_part_add(struct drs_machine *m, struct drs_stored_part stored)
{
    stored.end = m->meta.element;
    struct drs_part *part = part_new(++m->meta.number, stored);
    *link_to(m, NULL) = part;
    drs_part_save(m, part);
    if (stored.type == DRS_PART_BUILD) {
        bind_build(m, part);
        drs_selection_forget(m);
    }
    list_parts(m);
    return part;
}

struct drs_part *drs_part_add_build(struct drs_machine *m, struct drs_stored_part stored,
                                    struct chassis_view zones)
{
    stored.zones = 0;
    struct drs_part *build = drs_part_add(m, stored);
    if (build->plan->query->zones.any && zones.len != 0) {
        build->stored.zones =
            use(m, build, (struct drs_stored_part){DRS_PART_ZONES, DRS_PHASE_READY, .text = zones});
        build->zones = build->uses[build->n_uses - 1]->stored.text;
        drs_part_save(m, build);
    }
    drs_bootstrap_request(m, build);
    return build;
}

void drs_part_drop(struct drs_machine *m, uint64_t owner, const struct replica_table *table)
{
    struct replica_key key, found;
    if (owner != 0 && drs_first_key(m->change, table, drs_key_begin(&key, owner), &found)) {
        drs_part_add(m, (struct drs_stored_part){DRS_PART_DROP, .owner = owner});
    }
}

void drs_part_retire(struct drs_machine *m, struct drs_part *part)
{
    enum drs_part_type type = part->stored.type;
    drs_part_flush(m, part);
    drs_part_drop(m, part->stored.held_rows, &drs_table_pending);
    drs_part_drop(m, part->stored.held_memory, &drs_table_memory);
    drs_part_drop(m, type == DRS_PART_PIPELINE ? part->number : 0, &drs_table_keys);
    part->stored = (struct drs_stored_part){
        type == DRS_PART_PIPELINE ? DRS_PART_SWEEP : DRS_PART_DROP, .owner = part->number,
        .end = m->meta.element, .stamp = m->meta.stamp};
    drs_part_save(m, part);
    if (part->twin != NULL) {
        part->twin->twin = NULL;
    }
    for (size_t i = 0; i < part->n_uses; i++) {
        if (--part->uses[i]->users == 0) {
            drs_part_retire(m, part->uses[i]);
        }
    }
    if (type == DRS_PART_BUILD) {
        drs_selection_forget(m);
    }
    list_parts(m);
}

void drs_part_remove(struct drs_machine *m, struct drs_part *part)
{
    struct replica_key key;
    replica_change_del(m->change, &drs_table_parts, drs_key_begin(&key, part->number));
    count_change(m);
    *link_to(m, part) = part->next;
    part_free(part);
    list_parts(m);
}

struct drs_part *drs_part_of_query(struct drs_machine *m, uint64_t query)
{
    struct drs_part *p = m->parts;
    while (p != NULL && (p->stored.type != DRS_PART_BUILD || p->stored.owner != query)) {
        p = p->next;
    }
    return p;
}

struct drs_query_progress *drs_part_progress(struct drs_machine *m, struct drs_part *build)
{
    struct replica_key key;
    uint64_t steps = build->progress.steps;
    if (!build->has_progress &&
        !replica_change_get(m->change, &drs_table_positions,
                            drs_key_progress(&key, DRS_OF_QUERY, build->stored.owner), false,
                            &build->progress)) {
        replica_change_damaged("query '%s' has no position", build->name.data);
    }
    if (build->progress.steps != steps) { /* the query has run elsewhere: the store was replaced */
        drs_row_cache_clear(&m->rows);
    }
    build->has_progress = true;
    return &build->progress;
}

void drs_part_flush(struct drs_machine *m, struct drs_part *build)
{
    if (build->has_progress) {
        struct replica_key key;
        replica_batch_write(&build->trimmed, m->change, &drs_table_events);
        replica_batch_write(&build->sent, m->change, &drs_table_events);
        replica_change_put(m->change, &drs_table_positions,
                           drs_key_progress(&key, DRS_OF_QUERY, build->stored.owner),
                           &build->progress);
        build->has_progress = false;
    }
}
