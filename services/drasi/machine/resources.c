/* The commands that manage resources. */
#include "drasi/machine/cycles.h"
#include "drasi/machine/watermarks.h"

/* For "%s '%.*s'". */
#define NAMED(spec) drs_kind_text((spec)->kind), CHASSIS_VIEW_ARG((spec)->name)

bool drs_stored_resource(struct drs_machine *m, enum drs_kind kind, struct chassis_view name,
                         struct drs_resource *ret_resource)
{
    struct replica_key key;
    return replica_change_get(m->change, &drs_table_resources, drs_key_named(&key, kind, name),
                              true, ret_resource);
}

int drs_require_resource(struct drs_machine *m, enum drs_kind kind, struct chassis_view name,
                         uint64_t number, struct drs_resource *ret_resource)
{
    if (drs_stored_resource(m, kind, name, ret_resource) &&
        (number == 0 || number == ret_resource->number)) {
        return 0;
    }
    return replica_change_refuse(m->change, CHASSIS_NOT_FOUND, "there is no %s '%.*s'",
                                 drs_kind_text(kind), CHASSIS_VIEW_ARG(name));
}

void drs_store_resource(struct drs_machine *m, const struct drs_resource *resource)
{
    struct replica_key key;
    replica_change_put(m->change, &drs_table_resources,
                       drs_key_named(&key, resource->spec.kind, resource->spec.name), resource);
    m->meta.resources++;
}

struct drs_source_progress drs_stored_source(struct drs_machine *m, uint64_t source)
{
    struct replica_key key;
    struct drs_source_progress progress = {0};
    replica_change_get(m->change, &drs_table_positions,
                       drs_key_progress(&key, DRS_OF_SOURCE, source), true, &progress);
    return progress;
}

void drs_store_source(struct drs_machine *m, uint64_t source,
                      const struct drs_source_progress *progress)
{
    struct replica_key key;
    replica_change_put(m->change, &drs_table_positions,
                       drs_key_progress(&key, DRS_OF_SOURCE, source), progress);
    m->watermarks_generation++;
}

static struct drs_range all_of(struct drs_machine *m, enum drs_kind kind, struct replica_key *key)
{
    struct chassis_view prefix = drs_key_begin(key, kind);
    return drs_range(m->change, &drs_table_resources, prefix, prefix);
}

/* A query needs sources, a reaction or a source may need queries. False behind the last one. */
static bool need_of(const struct drs_spec *spec, size_t i, struct drs_spec *ret_need)
{
    if (spec->kind == DRS_KIND_QUERY && i < spec->subscriptions.n) {
        const struct drs_subscription *subscriptions = spec->subscriptions.items;
        *ret_need = (struct drs_spec){DRS_KIND_SOURCE, .name = subscriptions[i].source};
        return true;
    }
    if (spec->kind != DRS_KIND_QUERY && i < spec->queries.n) {
        const struct drs_word *queries = spec->queries.items;
        *ret_need = (struct drs_spec){DRS_KIND_QUERY, .name = queries[i].text};
        return true;
    }
    return false;
}

static bool is_among(const struct drs_spec *spec, const struct drs_spec *specs, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (specs[i].kind == spec->kind && chassis_view_eq(specs[i].name, spec->name)) {
            return true;
        }
    }
    return false;
}

static bool same_spec(struct drs_machine *m, const struct drs_spec *a, const struct drs_spec *b)
{
    struct chassis_buf *both = &m->scratch;
    chassis_buf_clear(both);
    record_encode(&drs_spec_layout, m->change->version, a, both);
    size_t len = both->len;
    record_encode(&drs_spec_layout, m->change->version, b, both);
    return both->len == 2 * len && memcmp(both->data, both->data + len, len) == 0;
}

/* --- apply --- */

static int check_needs(struct drs_machine *m, const struct drs_apply *command,
                       const struct drs_spec *spec)
{
    struct drs_spec need;
    for (size_t i = 0; need_of(spec, i, &need); i++) {
        struct drs_resource found;
        struct replica_key key;
        bool there = replica_change_get(m->change, &drs_table_resources,
                                        drs_key_named(&key, need.kind, need.name), false, &found);
        if (there ? found.deleting : !is_among(&need, command->specs.items, command->specs.n)) {
            return replica_change_refuse(m->change, CHASSIS_FAILED_PRECONDITION,
                                         "%s '%.*s' needs the %s '%.*s': apply that first",
                                         NAMED(spec), NAMED(&need));
        }
    }
    return 0;
}

/* `added` counts new queries: lasting and temporary ones. */
static int check_spec(struct drs_machine *m, const struct drs_apply *command, size_t index,
                      size_t added[2])
{
    const struct drs_spec *specs = command->specs.items, *spec = &specs[index];
    struct drs_resource old;
    if (spec->kind == 0 || spec->name.len == 0) {
        return replica_change_refuse(m->change, CHASSIS_INVALID_ARGUMENT,
                                     "a resource needs a kind and a name");
    }
    if (is_among(spec, specs, index)) {
        return replica_change_refuse(m->change, CHASSIS_INVALID_ARGUMENT,
                                     "%s '%.*s' is given twice", NAMED(spec));
    }
    bool exists = drs_stored_resource(m, spec->kind, spec->name, &old);
    if (exists && old.deleting) {
        return replica_change_refuse(m->change, CHASSIS_FAILED_PRECONDITION,
                                     "%s '%.*s' is being deleted: wait, or delete it with force",
                                     NAMED(spec));
    }
    if (exists && old.spec.cleanup && !spec->cleanup) {
        return replica_change_refuse(
            m->change, CHASSIS_ALREADY_EXISTS,
            "%s '%.*s' exists with another kind, which has to clean up: delete it first",
            NAMED(spec));
    }
    if (spec->kind == DRS_KIND_QUERY && exists && !same_spec(m, spec, &old.spec)) {
        return replica_change_refuse(m->change, CHASSIS_ALREADY_EXISTS,
                                     "%s '%.*s' exists with another specification: delete it first",
                                     NAMED(spec));
    }
    if (spec->kind == DRS_KIND_QUERY && !exists) {
        struct chassis_error err = {0};
        struct drs_plan *plan;
        if (drs_compile(spec, m->change->version, DRS_NEW_QUERY, &plan, &err) != 0) {
            return replica_change_refuse(m->change, CHASSIS_INVALID_ARGUMENT, "%s '%.*s': %s",
                                         NAMED(spec), err.text);
        }
        bool lacks_zones = plan->query->zones.count != 0 && command->zones.len == 0;
        drs_plan_free(plan);
        if (lacks_zones) { /* the cluster version rose while the command was on its way */
            return replica_change_refuse(
                m->change, CHASSIS_FAILED_PRECONDITION,
                "%s '%.*s' came without the rules of its time zones: apply it again", NAMED(spec));
        }
        added[spec->temporary]++;
    }
    return check_needs(m, command, spec);
}

static int check_room(struct drs_machine *m, size_t counts[2])
{
    struct replica_key key;
    struct drs_range range = all_of(m, DRS_KIND_QUERY, &key);
    for (struct drs_resource query; drs_range_next(&range, &query);) {
        counts[query.spec.temporary]++;
    }
    drs_range_end(&range);
    if (counts[0] > DRS_QUERIES_MAX) {
        return replica_change_refuse(
            m->change, CHASSIS_RESOURCE_EXHAUSTED,
            "a container holds at most %d queries: delete one, or use another container",
            DRS_QUERIES_MAX);
    }
    if (counts[1] > DRS_TRIES_MAX) {
        return replica_change_refuse(m->change, CHASSIS_RESOURCE_EXHAUSTED,
                                     "at most %d queries can be tried at a time: end one of them",
                                     DRS_TRIES_MAX);
    }
    return 0;
}

/* Its timer has the build 0. */
static void set_expiry(struct drs_machine *m, const struct drs_resource *query, bool set)
{
    struct replica_key key;
    drs_set_timer(m->change, query->expires_ms, drs_key_named(&key, 0, query->spec.name), set);
}

/* The sequence that a deleted query has left in `meta` for the next one of its name.
 * The one of the empty name holds for all names. */
static uint64_t base_of(struct drs_machine *m, struct chassis_view name)
{
    struct replica_counter own = {0}, common = {0};
    struct replica_key key;
    replica_change_get(m->change, &drs_table_meta, drs_key_begin(&key, DRS_KIND_QUERY), false,
                       &common);
    replica_change_get(m->change, &drs_table_meta, drs_key_rest(&key, name), false, &own);
    return own.value > common.value ? own.value : common.value;
}

static void leave_base(struct drs_machine *m, struct chassis_view name, uint64_t sequence)
{
    enum { NAMES_MAX = 10000 };
    /* One is for the signal `deleted`. The other is a gap, which resets whoever resumes. */
    struct replica_counter base = {sequence + 2};
    struct replica_key key;
    name.len = chassis_txn_count(m->change->txn, drs_table_meta.number) < NAMES_MAX ? name.len : 0;
    if (base.value > base_of(m, name)) {
        m->change->stored_bytes = NULL; /* `meta` does not count */
        replica_change_put(m->change, &drs_table_meta, drs_key_named(&key, DRS_KIND_QUERY, name),
                           &base);
        m->change->stored_bytes = &m->meta.stored_bytes;
    }
}

/* The header stands before the rows, as signature 0. */
static void begin_result(struct drs_machine *m, struct drs_part *build)
{
    const struct drs_query *query = build->plan->query;
    struct replica_key key;
    chassis_buf_clear(&m->scratch);
    chassis_buf_append_varint(&m->scratch, query->columns.count);
    for (size_t i = 0; i < query->columns.count; i++) {
        chassis_buf_append_block(&m->scratch, query->columns.items[i]);
        chassis_buf_append_byte(&m->scratch,
                                drs_names_has(query->grouping_keys, query->columns.items[i]));
    }
    if (query->ordered) {
        chassis_buf_append_byte(&m->scratch, true);
    }
    replica_change_put(m->change, &drs_table_rows, drs_key_pair(&key, build->stored.owner, 0),
                       &(struct drs_stored_bytes){chassis_buf_view(&m->scratch)});
    build->progress.base = build->progress.floor = build->progress.sequence =
        base_of(m, build->stored.name);
    build->has_progress = true;
}

static void apply_query(struct drs_machine *m, struct drs_resource *query, bool exists,
                        const struct drs_apply *command)
{
    const struct drs_part *old = drs_part_of_query(m, query->number);
    bool building = old != NULL && (old->twin != NULL || old->stored.phase != DRS_PHASE_READY);
    bool builds = !exists || (command->upgrade && !building);
    if (query->spec.temporary) {
        set_expiry(m, query, false);
        query->expires_ms = m->wall_ms + (int64_t)DRS_TRY_LIFE_S * 1000;
        set_expiry(m, query, true);
    }
    if (builds && old == NULL) {
        query->state = DRS_STATE_CONFIGURED;
        query->error.len = 0;
        query->engine = m->change->version;
    }
    if (builds || query->spec.temporary) {
        drs_store_resource(m, query);
    }
    if (builds) {
        /* A node without tzdata leaves a query the rules that it has. */
        struct chassis_view zones =
            command->zones.len == 0 && old != NULL ? old->zones : command->zones;
        struct drs_part *build = drs_part_add_build(
            m,
            (struct drs_stored_part){DRS_PART_BUILD, DRS_PHASE_WAITING, query->number,
                                     query->spec.name, .engine = m->change->version,
                                     .replaces = exists},
            zones);
        if (!exists) {
            begin_result(m, build);
        }
    }
}

static void apply_spec(struct drs_machine *m, const struct drs_spec *spec,
                       const struct drs_apply *command)
{
    struct drs_resource r;
    bool exists = drs_stored_resource(m, spec->kind, spec->name, &r);
    if (!exists) {
        r = (struct drs_resource){*spec, .number = ++m->meta.number};
    }
    if (spec->kind == DRS_KIND_QUERY) {
        apply_query(m, &r, exists, command);
        return;
    }
    if (exists && same_spec(m, spec, &r.spec)) {
        return;
    }
    drs_outdate_description(m, r.number);
    bool runs = spec->pushed || spec->kind == DRS_KIND_CONTAINER;
    drs_store_resource(
        m, &(struct drs_resource){*spec, r.number, ++m->meta.number,
                                  .state = runs ? DRS_STATE_RUNNING : DRS_STATE_STARTING});
    if (spec->kind == DRS_KIND_CONTAINER) {
        m->meta.outbox_events = spec->outbox_events;
        m->meta.steps_max = spec->steps_max < UINT32_MAX ? spec->steps_max : UINT32_MAX;
    } else if (spec->kind == DRS_KIND_SOURCE) {
        struct drs_source_progress progress = drs_stored_source(m, r.number);
        progress.awaited = spec->loads && (!exists || progress.awaited);
        progress.has_connector = !spec->pushed && drs_has_watermarks(m);
        bool abandoned = progress.held && !spec->loads;
        progress.held = progress.held && !abandoned;
        drs_store_source(m, r.number, &progress);
        if (abandoned) {
            drs_hold_end(m, r.number);
            drs_holds_settle(m, m->meta.clock_ms);
        }
        m->agenda_stale = true;
    }
}

int drs_do_apply(struct drs_machine *m, const struct drs_apply *command)
{
    const struct drs_spec *specs = command->specs.items;
    size_t added[2] = {0, 0};
    int r = 0;
    for (size_t i = 0; r == 0 && i < command->specs.n; i++) {
        r = check_spec(m, command, i, added);
    }
    r = r == 0 ? drs_check_cycles(m, command) : r;
    if (r == 0 && added[0] + added[1] != 0) {
        r = check_room(m, added);
    }
    for (uint32_t kind = DRS_KIND_SOURCE; r == 0 && kind <= DRS_KIND_REACTION; kind++) {
        for (size_t i = 0; i < command->specs.n; i++) {
            if (specs[i].kind == kind) {
                apply_spec(m, &specs[i], command);
            }
        }
    }
    if (r == 0) {
        drs_watermarks_renew(m);
    }
    return r;
}

/* --- delete --- */

static void remove_source(struct drs_machine *m, const struct drs_resource *source)
{
    struct replica_key key;
    const char *why = chassis_arena_printf(
        &m->change->arena,
        "its source '%.*s' was deleted: apply the source, then upgrade the query",
        CHASSIS_VIEW_ARG(source->spec.name));
    for (struct drs_part *p = m->parts; p != NULL; p = p->next) {
        for (size_t i = 0; p->stored.type == DRS_PART_BUILD && i < p->plan->n_inputs; i++) {
            if (p->sources[i] == source->number) {
                drs_build_fail(m, p, why);
            }
        }
    }
    replica_change_del(m->change, &drs_table_positions,
                       drs_key_progress(&key, DRS_OF_SOURCE, source->number));
    drs_hold_end(m, source->number);
    drs_part_add(m, (struct drs_stored_part){DRS_PART_SWEEP, .owner = source->number,
                                             .stamp = m->meta.stamp});
}

static void remove_query(struct drs_machine *m, const struct drs_resource *query)
{
    struct replica_key prefix, key;
    for (struct drs_part *build; (build = drs_part_of_query(m, query->number)) != NULL;) {
        drs_part_retire(m, build);
    }
    struct drs_range range = all_of(m, DRS_KIND_REACTION, &prefix);
    for (struct drs_resource reaction; drs_range_next(&range, &reaction);) {
        replica_change_del(m->change, &drs_table_deliveries,
                           drs_key_pair(&key, reaction.number, query->number));
    }
    drs_range_end(&range);
    set_expiry(m, query, false);
    struct drs_query_progress progress = {0};
    replica_change_get(m->change, &drs_table_positions,
                       drs_key_progress(&key, DRS_OF_QUERY, query->number), false, &progress);
    m->meta.outbox_bytes -= progress.outbox_bytes;
    replica_change_del(m->change, &drs_table_positions, replica_key_view(&key));
    if (!query->spec.temporary) {
        leave_base(m, query->spec.name, progress.sequence);
    }
    drs_part_add(m, (struct drs_stored_part){DRS_PART_DROP, .owner = query->number});
}

void drs_remove_resource(struct drs_machine *m, const struct drs_resource *r)
{
    struct replica_key prefix, key;
    switch ((enum drs_kind)r->spec.kind) {
    case DRS_KIND_SOURCE:
        remove_source(m, r);
        drs_forget_description(m, r->number);
        break;
    case DRS_KIND_CONTAINER:
        m->meta.outbox_events = m->meta.steps_max = 0;
        break;
    case DRS_KIND_QUERY:
        remove_query(m, r);
        break;
    case DRS_KIND_REACTION:
        while (drs_first_key(m->change, &drs_table_deliveries, drs_key_begin(&prefix, r->number),
                             &key)) {
            replica_change_del(m->change, &drs_table_deliveries, replica_key_view(&key));
        }
        break;
    }
    replica_change_del(m->change, &drs_table_resources,
                       drs_key_named(&key, r->spec.kind, r->spec.name));
    m->meta.resources++;
}

static int check_users(struct drs_machine *m, const struct drs_spec *spec, enum drs_kind kind)
{
    struct replica_key key;
    struct drs_range range = all_of(m, kind, &key);
    struct drs_spec need;
    int r = 0;
    for (struct drs_resource user; r == 0 && drs_range_next(&range, &user);) {
        for (size_t i = 0; !user.spec.temporary && !user.deleting && need_of(&user.spec, i, &need);
             i++) {
            if (is_among(&need, spec, 1)) {
                r = replica_change_refuse(
                    m->change, CHASSIS_FAILED_PRECONDITION,
                    "%s '%.*s' is needed by the %s '%.*s': delete that first, or use force",
                    NAMED(spec), NAMED(&user.spec));
            }
        }
    }
    drs_range_end(&range);
    return r;
}

static int check_unneeded(struct drs_machine *m, const struct drs_spec *spec)
{
    int r =
        check_users(m, spec, spec->kind == DRS_KIND_SOURCE ? DRS_KIND_QUERY : DRS_KIND_REACTION);
    return r == 0 && spec->kind == DRS_KIND_QUERY ? check_users(m, spec, DRS_KIND_SOURCE) : r;
}

int drs_do_delete(struct drs_machine *m, const struct drs_delete *command)
{
    struct drs_resource resource;
    int r = drs_require_resource(m, command->kind, command->name, command->number, &resource);
    r = r != 0 || command->force ? r : check_unneeded(m, &resource.spec);
    if (r != 0) {
        return r;
    }
    if (command->force || !resource.spec.cleanup) {
        drs_remove_resource(m, &resource);
    } else if (!resource.deleting) {
        resource.deleting = true;
        resource.generation = ++m->meta.number;
        drs_store_resource(m, &resource);
    }
    return 0;
}

/* --- what connectors tell --- */

int drs_do_report(struct drs_machine *m, const struct drs_report *command)
{
    struct drs_resource resource;
    int r = drs_require_resource(m, command->kind, command->name, 0, &resource);
    if (r == 0 && command->kind != DRS_KIND_QUERY &&
        (command->generation == 0 || command->generation == resource.generation)) {
        resource.state = command->state;
        resource.error = command->error;
        resource.warnings = command->warnings;
        drs_store_resource(m, &resource);
    }
    return r;
}

int drs_do_delivered(struct drs_machine *m, const struct drs_delivered *command)
{
    const struct drs_delivery *deliveries = command->deliveries.items;
    struct replica_key prefix, key;
    struct drs_range range = all_of(m, DRS_KIND_REACTION, &prefix);
    for (struct drs_resource reaction; drs_range_next(&range, &reaction);) {
        for (size_t i = 0; i < command->deliveries.n; i++) {
            const struct drs_delivery *d = &deliveries[i];
            struct drs_query_progress progress;
            if (d->reaction == reaction.number &&
                replica_change_get(m->change, &drs_table_positions,
                                   drs_key_progress(&key, DRS_OF_QUERY, d->query), false,
                                   &progress)) {
                replica_change_put(m->change, &drs_table_deliveries,
                                   drs_key_pair(&key, d->reaction, d->query), d);
            }
        }
    }
    drs_range_end(&range);
    return 0;
}
