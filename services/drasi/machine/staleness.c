/* The warnings that a query gets from the state of a source. */
#include "drasi/machine/omissions.h"
#include "drasi/machine/read.h"
#include "drasi/plan/plan.h"

bool drs_reads_label(const struct drs_plan *plan, struct chassis_view label)
{
    const struct drs_query *query = plan->query;
    bool reads = drs_names_has(plan->reads.labels, label);
    for (size_t i = 0; i < query->clause_count; i++) {
        const struct drs_pattern *pattern = &query->clauses[i].pattern;
        for (size_t k = 0; k < pattern->place_count; k++) {
            const struct drs_place *place = &pattern->places[k];
            reads = reads || (!place->is_relation && !place->bound && place->labels.count == 0);
        }
    }
    return reads;
}

static const struct drs_wait *absent_label(const struct drs_plan *plan,
                                           const struct drs_source_progress *progress)
{
    const struct drs_wait *waits = progress->waits.items;
    for (size_t i = 0; i < progress->waits.n; i++) {
        if (waits[i].absent && drs_reads_label(plan, waits[i].label)) {
            return &waits[i];
        }
    }
    return NULL;
}

static bool is_debezium(const struct drs_spec *spec, struct chassis_arena *arena)
{
    struct drs_value body;
    return drs_json_parse(spec->body, arena, &body, NULL) == 0 &&
           drs_value_same(drs_value_get(body, "kind"), drs_text(chassis_view_str("Debezium")));
}

static struct drs_value read_property(const struct drs_spec *spec, const char *name,
                                      struct chassis_arena *arena)
{
    struct drs_value body;
    return drs_json_parse(spec->body, arena, &body, NULL) == 0
               ? drs_value_get(drs_value_get(body, "properties"), name)
               : drs_null();
}

/* NULL unless timers depend on a connector of Debezium that may stop unnoticed. */
static const char *check_heartbeats(const struct drs_plan *plan, const struct drs_spec *source,
                                    struct chassis_arena *arena)
{
    if (!plan->query->clock.has_timers || !is_debezium(source, arena)) {
        return NULL;
    }
    struct drs_value topics = read_property(source, "topics", arena);
    for (size_t i = 0; topics.type == DRS_LIST && i < topics.list.count; i++) {
        struct drs_value topic = topics.list.items[i];
        if (topic.type == DRS_TEXT &&
            chassis_view_starts_with(topic.text, chassis_view_str(DRS_HEARTBEAT_PREFIX))) {
            return NULL;
        }
    }
    return chassis_arena_printf(
        arena, "reads no heartbeats, so a connector that stops or lags raises false alarms: %s",
        topics.type == DRS_LIST ? "set its heartbeat.interval.ms, and add " DRS_HEARTBEAT_PREFIX
                                  "PREFIX to 'topics'"
                                : "read them from Kafka, or use the source PostgreSQL or MySQL");
}

static const char *describe_cascade(const struct drs_plan *plan, bool piped,
                                    const struct drs_spec *source, struct chassis_view table,
                                    struct chassis_arena *arena)
{
    if (drs_is_true(read_property(source, "cascadesLogged", arena)) ||
        (table.len != 0 && !piped && !drs_reads_label(plan, table))) {
        return NULL;
    }
    return table.len == 0
               ? "may miss cascades: " DRS_CASCADE_ADVICE
               : chassis_arena_printf(arena, "may miss cascades in '%.*s': " DRS_CASCADE_ADVICE,
                                      CHASSIS_VIEW_ARG(table));
}

/* NULL if the query does not read what is left out. */
static const char *describe(const struct drs_plan *plan, bool piped, const struct drs_spec *source,
                            const struct drs_omission *o, struct chassis_arena *arena)
{
    if (o->label.len == 0 && source->pushed) {
        return "has left out changes that would have made an element larger than 64 KiB";
    }
    if (o->label.len == 0) {
        return "has left out changes or values: see the status of the source, "
               "and " DRS_DEAD_COMMAND;
    }
    if (drs_is_cascade(o)) {
        return describe_cascade(plan, piped, source, o->property, arena);
    }
    if (drs_is_removal(o) || (!piped && !drs_reads_label(plan, o->label))) {
        return NULL;
    }
    if (o->property.len == 0 && is_debezium(source, arena)) {
        return chassis_arena_printf(arena,
                                    "may have left out rows of '%.*s', or have stale ones: its "
                                    "status says why. As a rule, " DRS_LACKS_REMEDY,
                                    CHASSIS_VIEW_ARG(o->label));
    }
    if (o->property.len == 0) {
        return chassis_arena_printf(arena,
                                    "has left out elements of '%.*s' that it cannot read or never "
                                    "got: see the status of the source, and " DRS_DEAD_COMMAND,
                                    CHASSIS_VIEW_ARG(o->label));
    }
    if (!piped && !plan->reads.all_properties &&
        !drs_names_has(plan->reads.properties, o->property)) {
        return NULL;
    }
    if (is_debezium(source, arena)) {
        return chassis_arena_printf(
            arena,
            "may have left out values of '%.*s' in '%.*s', as when a "
            "column is new or has another type, or a value is large or cannot be read: the query "
            "sees null or older values. Its status "
            "says why. As a rule, " DRS_LACKS_REMEDY,
            CHASSIS_VIEW_ARG(o->property), CHASSIS_VIEW_ARG(o->label));
    }
    return chassis_arena_printf(
        arena,
        "has left out values of '%.*s' in '%.*s', because they cannot be read, were not sent, "
        "or an element holds at most 64 KiB: the query sees null for them",
        CHASSIS_VIEW_ARG(o->property), CHASSIS_VIEW_ARG(o->label));
}

void drs_staleness(const struct drs_plan *plan, bool piped, const struct drs_resource *source,
                   const struct drs_source_progress *progress, struct chassis_arena *arena,
                   const char ***warnings, size_t *n_warnings)
{
    const struct drs_omission *omissions = progress->omissions.items;
    const char *state = NULL;
    const struct drs_wait *absent = absent_label(plan, progress);
    if (absent != NULL) {
        state = chassis_arena_printf(
            arena, "cannot follow '%.*s', so the query keeps its rows until it can%s%.*s",
            CHASSIS_VIEW_ARG(absent->label), source->error.len != 0 ? ": " : "",
            CHASSIS_VIEW_ARG(source->error));
    } else if (source->state == DRS_STATE_FAILING) {
        state = chassis_arena_printf(arena, "is failing, so rows may be stale: %.*s",
                                     CHASSIS_VIEW_ARG(source->error));
    } else if (progress->held && !progress->awaited &&
               (!progress->loaded || source->state == DRS_STATE_STARTING)) {
        state = "is being loaded again: the query keeps its rows until that is done";
    } else if (strstr(chassis_arena_text(arena, source->warnings), DRS_NO_TABLES) != NULL) {
        state = DRS_NO_TABLES ", so the query gets no rows from it: see its status";
    } else if (plan->query->clock.has_timers &&
               strstr(chassis_arena_text(arena, source->warnings), DRS_EARLY_TIMERS) != NULL) {
        state = "may have a delay that Drasi cannot see, " DRS_EARLY_TIMERS ": see its status";
    }
    const char *own[] = {state, check_heartbeats(plan, &source->spec, arena)};
    const size_t n_own = sizeof own / sizeof own[0];
    for (size_t i = 0; i < n_own + progress->omissions.n; i++) {
        const char *text =
            i < n_own ? own[i] : describe(plan, piped, &source->spec, &omissions[i - n_own], arena);
        if (text != NULL) {
            *warnings = drs_grow(arena, *warnings, *n_warnings, sizeof text);
            (*warnings)[(*n_warnings)++] = chassis_arena_printf(
                arena, "source '%.*s' %s", CHASSIS_VIEW_ARG(source->spec.name), text);
        }
    }
}
