/* The plan of a query, and warnings about it. */
#include "drasi/machine/dead.h"
#include "drasi/machine/facts.h"
#include "drasi/machine/parts.h"
#include "drasi/machine/read.h"

enum { SAMPLE_NODES = 1000 }; /* that are read where a key has no index */

struct inquiry {
    struct chassis_txn *txn;
    struct chassis_arena *arena;
    struct drs_explanation answer;
    struct drs_origins origins;
    bool has_relations, incomplete; /* a source may have relations; one is not all there */
    int status;                     /* of the first failure */
    struct chassis_error *err;
};

static void warn(struct inquiry *q, const char *text)
{
    struct drs_explanation *a = &q->answer;
    a->warnings = drs_grow(q->arena, a->warnings, a->n_warnings, sizeof text);
    a->warnings[a->n_warnings++] = text;
}

/* False at the end and after a failure. */
static bool read_record(struct inquiry *q, const struct replica_scan *s, struct chassis_view prefix,
                        void *ret_record)
{
    if (q->status != 0 || !drs_scan_within(s, prefix)) {
        return false;
    }
    q->status = replica_store_decode(s->table, s->key, s->value, q->arena, ret_record, q->err);
    return q->status == 0;
}

/* Its number, or 0. `wanted` gets its engine. */
static uint64_t find_part(struct inquiry *q, struct drs_stored_part *wanted)
{
    struct chassis_view all = {0};
    struct replica_scan s = replica_scan_begin(q->txn, &drs_table_parts, all);
    uint64_t number = 0;
    for (struct drs_stored_part part; number == 0 && read_record(q, &s, all, &part);
         replica_scan_next(&s)) {
        struct chassis_reader key = chassis_reader(s.key);
        number = drs_part_serves(&part, wanted) && part.phase == DRS_PHASE_READY
                     ? drs_key_read_number(&key)
                     : 0;
        wanted->engine = part.engine;
    }
    q->status = replica_scan_end(&s, q->status, q->err);
    return number;
}

/* A set of types has a bit for each. DRS_INTEGER stands for all numbers. */
static uint32_t indexed_types(struct inquiry *q, uint64_t index)
{
    uint32_t types = 0;
    for (enum drs_type type = DRS_MAP; type <= DRS_INTEGER; type++) {
        struct replica_key key;
        struct chassis_view prefix = drs_key_named(&key, index, chassis_view(&(uint8_t){type}, 1));
        struct replica_scan s = replica_scan_begin(q->txn, &drs_table_keys, prefix);
        types |= drs_scan_within(&s, prefix) ? drs_bit(type) : 0;
        q->status = replica_scan_end(&s, q->status, q->err);
    }
    return types;
}

static uint32_t sampled_types(struct inquiry *q, const struct drs_stored_part *index)
{
    struct replica_key start, key;
    drs_key_begin(&start, index->owner);
    struct chassis_view prefix = drs_key_name(&start, index->name);
    struct replica_scan s = replica_scan_begin(q->txn, &drs_table_labels, prefix);
    struct replica_counter node;
    uint32_t types = 0;
    for (int n = 0; n < SAMPLE_NODES && read_record(q, &s, prefix, &node);
         n++, replica_scan_next(&s)) {
        struct drs_stored_element stored = {0};
        struct chassis_arena arena;
        chassis_arena_init(&arena, NULL, 0, 0);
        q->status = replica_store_get(q->txn, &drs_table_elements, drs_key_begin(&key, node.value),
                                      NULL, &stored, q->err);
        struct chassis_reader in = chassis_reader(stored.body);
        struct drs_value value =
            drs_map_get(drs_element_decode(&in, &arena).properties, index->text);
        types |= drs_bit(drs_is_number(value) ? DRS_INTEGER : value.type);
        chassis_arena_fini(&arena);
    }
    q->status = replica_scan_end(&s, q->status, q->err);
    return types & ~drs_bit(DRS_NULL);
}

static const char *describe_key(struct inquiry *q, const struct drs_join *join, unsigned key,
                                uint32_t types)
{
    const char *text =
        chassis_arena_printf(q->arena, "%.*s.%.*s is", CHASSIS_VIEW_ARG(join->keys[key].label),
                             CHASSIS_VIEW_ARG(join->keys[key].property));
    for (enum drs_type type = DRS_MAP; type <= DRS_INTEGER; type++) {
        if (types & drs_bit(type)) {
            text =
                chassis_arena_printf(q->arena, "%s %s%s", text,
                                     type == DRS_INTEGER ? "integer or float" : drs_type_name(type),
                                     types >> type > 1 ? " or" : "");
        }
    }
    return text;
}

static bool has_node(struct inquiry *q, const struct drs_plan *plan, struct chassis_view label)
{
    bool found = false;
    for (size_t i = 0; !found && i < plan->n_inputs; i++) {
        struct replica_key key;
        drs_key_begin(&key, plan->inputs[i].source);
        struct chassis_view prefix = drs_key_name(&key, label);
        struct replica_scan s = replica_scan_begin(q->txn, &drs_table_labels, prefix);
        found = drs_scan_within(&s, prefix);
        q->status = replica_scan_end(&s, q->status, q->err);
    }
    return found;
}

static void check_join(struct inquiry *q, const struct drs_plan *plan, const struct drs_join *join)
{
    uint32_t types[2] = {0, 0};
    for (const struct drs_plan_index *x = plan->indexes; x < plan->indexes + plan->n_indexes; x++) {
        if (x->join == join) {
            struct drs_stored_part wanted = drs_part_for_index(x);
            uint64_t index = find_part(q, &wanted);
            types[x->key] |= index != 0 ? indexed_types(q, index) : sampled_types(q, &wanted);
        }
    }
    if (types[0] == 0 && types[1] == 0 && !q->incomplete &&
        has_node(q, plan, join->keys[0].label) && has_node(q, plan, join->keys[1].label)) {
        warn(q, chassis_arena_printf(
                    q->arena, "join '%.*s' joins nothing: no node has %.*s.%.*s or %.*s.%.*s",
                    CHASSIS_VIEW_ARG(join->id), CHASSIS_VIEW_ARG(join->keys[0].label),
                    CHASSIS_VIEW_ARG(join->keys[0].property), CHASSIS_VIEW_ARG(join->keys[1].label),
                    CHASSIS_VIEW_ARG(join->keys[1].property)));
    }
    if (types[0] != 0 && types[1] != 0 && types[0] != types[1]) {
        q->answer.join_type_mismatches++;
        warn(q, chassis_arena_printf(
                    q->arena, "join '%.*s': %s, but %s: keys of different types join nothing",
                    CHASSIS_VIEW_ARG(join->id), describe_key(q, join, 0, types[0]),
                    describe_key(q, join, 1, types[1])));
    }
}

/* Returns its number, or 0. */
static uint64_t check_pipeline(struct inquiry *q, const struct drs_plan *plan,
                               const struct drs_resource *source, struct chassis_view stages,
                               uint64_t dropped)
{
    struct drs_stored_part pipeline = {DRS_PART_PIPELINE, .owner = source->number, .text = stages};
    uint64_t number = find_part(q, &pipeline);
    const char *lack = NULL;
    if (number != 0 && q->status == 0) {
        q->status = drs_dead_read(q->txn, plan, number, stages, q->arena, &lack, q->err);
    }
    if (lack != NULL) {
        warn(q, chassis_arena_printf(q->arena, "source '%.*s': %s",
                                     CHASSIS_VIEW_ARG(source->spec.name), lack));
    }
    if (number != 0 && pipeline.engine < DRS_ENGINE_DEAD_CHANGES && dropped != 0) {
        warn(q, chassis_arena_printf(q->arena,
                                     "source '%.*s': %llu changes were left out, because "
                                     "middleware failed or an element would pass 64 KiB",
                                     CHASSIS_VIEW_ARG(source->spec.name),
                                     (unsigned long long)dropped));
    }
    return number;
}

/* Returns the number under which its elements are stored, or 0. */
static uint64_t check_subscription(struct inquiry *q, const struct drs_plan *plan,
                                   const struct drs_subscription *subscription)
{
    struct drs_resource source;
    struct drs_source_progress progress;
    struct chassis_error why = {0};
    if (drs_read_resource(q->txn, DRS_KIND_SOURCE, subscription->source, q->arena, &source, &why) !=
            0 ||
        drs_read_source(q->txn, source.number, q->arena, &progress, &why) != 0) {
        warn(q, chassis_arena_strdup(q->arena, why.text));
        return 0;
    }
    q->has_relations = q->has_relations || source.spec.pushed || subscription->pipeline.len != 0;
    q->incomplete = q->incomplete || progress.awaited;
    if (progress.awaited) {
        warn(q, chassis_arena_printf(q->arena, "the query waits until source '%.*s' is loaded",
                                     CHASSIS_VIEW_ARG(subscription->source)));
    }
    drs_staleness(plan, subscription->pipeline.len != 0, &source, &progress, q->arena,
                  &q->answer.warnings, &q->answer.n_warnings);
    return subscription->pipeline.len != 0
               ? check_pipeline(q, plan, &source, subscription->pipeline, progress.dropped)
               : source.number;
}

static bool is_join(const struct drs_plan *plan, struct chassis_view label)
{
    size_t i = 0;
    while (i < plan->n_joins && !chassis_view_eq(plan->joins[i].id, label)) {
        i++;
    }
    return i < plan->n_joins;
}

/* An empty table is normal for a lasting query, so only try and explain warn of every label
 * without nodes. */
static void check_place(struct inquiry *q, const struct drs_plan *plan,
                        const struct drs_place *place, bool temporary)
{
    for (size_t i = 0; i < place->labels.count; i++) {
        struct chassis_view label = place->labels.items[i];
        const char *lack = place->is_relation ? NULL : drs_origins_lack(&q->origins, label);
        if (lack == NULL && !place->is_relation && !q->incomplete && !has_node(q, plan, label)) {
            lack = drs_origins_check_label(&q->origins, label);
        }
        if (place->is_relation && !q->has_relations && !is_join(plan, label)) {
            warn(q, chassis_arena_printf(q->arena,
                                         "'%.*s' matches nothing: these sources have no relations, "
                                         "and no join has this id",
                                         CHASSIS_VIEW_ARG(label)));
        } else if (lack != NULL) {
            warn(q, lack);
        } else if (!place->is_relation && temporary && !q->incomplete &&
                   !has_node(q, plan, label)) {
            warn(q, chassis_arena_printf(q->arena, "no node has the label '%.*s' now; case matters",
                                         CHASSIS_VIEW_ARG(label)));
        }
    }
}

static void check_labels(struct inquiry *q, const struct drs_plan *plan, bool temporary)
{
    for (size_t i = 0; i < plan->n_inputs; i++) {
        if (plan->inputs[i].source == 0) {
            return;
        }
    }
    for (size_t i = 0; i < plan->query->clause_count; i++) {
        const struct drs_pattern *pattern = &plan->query->clauses[i].pattern;
        for (size_t k = 0; k < pattern->place_count; k++) {
            check_place(q, plan, &pattern->places[k], temporary);
        }
    }
}

static struct drs_origin read_origin(struct inquiry *q, const struct drs_subscription *subscription,
                                     uint64_t number)
{
    struct drs_description description = {0}; /* none if middleware rewrites the tables */
    if (q->status == 0) {
        q->status = drs_read_description(q->txn, number, q->arena, &description, q->err);
    }
    struct drs_origin origin = {.number = number};
    *(description.is_partial ? &origin.remarks : &origin.columns) = description.columns;
    struct drs_resource source;
    struct drs_value body;
    struct chassis_error ignored = {0}; /* check_subscription has reported it */
    if (drs_read_resource(q->txn, DRS_KIND_SOURCE, subscription->source, q->arena, &source,
                          &ignored) != 0 ||
        drs_json_parse(source.spec.body, q->arena, &body, &ignored) != 0) {
        return origin;
    }
    struct drs_value properties = drs_value_get(body, "properties");
    origin.has_readings = drs_value_get(properties, "readingFields").type == DRS_LIST;
    origin.is_debezium =
        subscription->pipeline.len == 0 &&
        drs_value_same(drs_value_get(body, "kind"), drs_text(chassis_view_str("Debezium")));
    origin.topics = drs_value_get(properties, "topics");
    return origin;
}

static void find_origins(struct inquiry *q, const struct drs_plan *plan,
                         const struct drs_spec *query)
{
    const struct drs_subscription *subscriptions = query->subscriptions.items;
    struct drs_origin *origins = DRS_NEW(q->arena, struct drs_origin, plan->n_inputs);
    size_t n = q->txn != NULL ? plan->n_inputs : 0;
    for (size_t i = 0; i < n; i++) {
        origins[i] = read_origin(q, &subscriptions[i], plan->inputs[i].source);
    }
    q->origins = (struct drs_origins){q->txn,
                                      q->arena,
                                      origins,
                                      n,
                                      query->temporary && !q->incomplete,
                                      plan->query->clock.has_timers,
                                      .err = q->err};
}

/* Warns of a condition on the clock that gets its timer only with a newer engine. */
static void check_engine(struct inquiry *q, const struct drs_query *query, uint32_t engine)
{
    struct chassis_view text = query->clock.revised;
    if (query->clock.followed.len != 0 && !drs_engine_has(engine, DRS_ENGINE_WATERMARKS)) {
        text = query->clock.followed;
    }
    if (text.len == 0 || drs_engine_has(engine, DRS_ENGINE_ALARMS)) {
        return;
    }
    q->answer.missing_timer = chassis_arena_printf(
        q->arena,
        "%s: with engine %u this may lack a timer; when all nodes are upgraded, apply the query "
        "with --upgrade",
        drs_query_place(query->text, (size_t)(text.data - query->text.data), text.len, q->arena),
        engine);
    warn(q, q->answer.missing_timer);
}

static void check_expressions(struct inquiry *q, const struct drs_plan *plan,
                              const struct drs_resource *stored)
{
    const struct drs_query *query = plan->query;
    struct drs_data data = {drs_origins_property, &q->origins};
    struct drs_findings findings = drs_query_review(query, &data, q->arena);
    const char *failed = stored->failed_len != 0 ? drs_query_place(query->text, stored->failed_at,
                                                                   stored->failed_len, q->arena)
                                                 : NULL;
    for (size_t i = 0; i < findings.count; i++) {
        warn(q, findings.items[i].text);
        if (strstr(findings.items[i].text, DRS_NO_TIMER) != NULL) {
            q->answer.missing_timer = findings.items[i].text;
        }
        failed = failed != NULL && strncmp(findings.items[i].text, failed, strlen(failed)) == 0 &&
                         findings.items[i].fault
                     ? NULL
                     : failed;
    }
    check_engine(q, query, stored->engine);
    const char *undated = q->incomplete ? NULL : drs_origins_check_readings(&q->origins);
    if (undated != NULL) {
        warn(q, undated);
    }
    if (failed != NULL) {
        warn(q, chassis_arena_printf(
                    q->arena,
                    "%s: this has failed for a row since the query was built, and "
                    "counted as null there, because %s",
                    failed, drs_query_causes(query, stored->failed_at, stored->failed_len)));
    }
    for (size_t i = 0; i < plan->n_joins; i++) {
        const struct drs_join *join = &plan->joins[i];
        for (unsigned k = 0; k < 2; k++) {
            struct drs_facts key = drs_origins_property(
                &q->origins, (struct drs_names){&join->keys[k].label, 1}, join->keys[k].property);
            const char *remark = key.on_reading != NULL ? key.on_reading : key.on_equality;
            if (remark != NULL) {
                warn(q, chassis_arena_printf(q->arena, "join '%.*s': %s",
                                             CHASSIS_VIEW_ARG(join->id), remark));
            }
        }
    }
}

/* Its number is 0 unless the store has this query. */
static struct drs_resource find_stored(struct chassis_txn *txn, const struct drs_spec *query,
                                       struct chassis_arena *arena)
{
    struct drs_resource stored;
    struct chassis_error ignored = {0};
    bool found =
        txn != NULL &&
        drs_read_resource(txn, DRS_KIND_QUERY, query->name, arena, &stored, &ignored) == 0 &&
        chassis_view_eq(stored.spec.text, query->text);
    return found ? stored : (struct drs_resource){0};
}

int drs_read_explanation(struct chassis_txn *txn, const struct drs_spec *query,
                         struct chassis_arena *arena, struct drs_explanation *ret_explanation,
                         struct chassis_error *err)
{
    struct drs_plan *plan;
    struct drs_resource stored = find_stored(txn, query, arena);
    struct inquiry q = {txn, arena, .err = err};
    q.status = drs_compile(query, DRS_ENGINE_NEWEST,
                           stored.number != 0 ? DRS_STORED_QUERY : DRS_NEW_QUERY, &plan, err);
    if (q.status != 0) {
        return q.status;
    }
    struct chassis_buf text = {0};
    drs_plan_print(plan, &text);
    q.answer.plan = chassis_arena_strndup(arena, text.data, text.len);
    chassis_buf_fini(&text);
    for (size_t i = 0; i < plan->query->clause_count && q.answer.n_warnings == 0; i++) {
        if (plan->query->clauses[i].pattern.disconnected) {
            warn(&q, "patterns without a common node give all combinations: connect them by a "
                     "relation or a join");
        }
    }
    for (size_t i = 0; txn != NULL && i < plan->n_inputs; i++) {
        plan->inputs[i].source = check_subscription(
            &q, plan, (const struct drs_subscription *)query->subscriptions.items + i);
    }
    for (size_t i = 0; txn != NULL && i < plan->n_joins; i++) {
        check_join(&q, plan, &plan->joins[i]);
    }
    find_origins(&q, plan, query);
    check_expressions(&q, plan, &stored);
    if (txn != NULL && plan->n_inputs != 0) {
        check_labels(&q, plan, query->temporary);
    }
    q.status = q.status != 0 ? q.status : q.origins.status;
    drs_plan_free(plan);
    if (q.status == 0) {
        *ret_explanation = q.answer;
    }
    return q.status;
}
