/* The status of a resource. */
#include <inttypes.h>

#include "base/json_text.h"
#include "base/utf8.h"
#include "drasi/connectors/sources/feed.h"
#include "drasi/machine/delays.h"
#include "drasi/resources/resources.h"
#include "drasi/resources/status_debezium.h"

enum { DAY_MS = 24 * 3600 * 1000, LOAD_MS = 30000 };

int drs_resource_find(struct chassis_txn *txn, const char *container, enum drs_kind kind,
                      const char *name, struct chassis_arena *arena,
                      struct drs_resource *ret_resource, struct chassis_error *err)
{
    struct drs_specs specs = {.arena = arena, .container = container};
    int rc = drs_read_resource(txn, kind, chassis_view_str(name), arena, ret_resource, err);
    if (rc != CHASSIS_NOT_FOUND || kind != DRS_KIND_CONTAINER || strcmp(name, container) != 0) {
        return rc;
    }
    rc = drs_specs_add(&specs, kind, container, drs_null(), err);
    if (rc == 0) {
        *ret_resource = (struct drs_resource){.spec = specs.items[0], .state = DRS_STATE_RUNNING};
    }
    return rc;
}

/* What another system said may be in any encoding, or cut inside a character. */
static char *valid_text(struct chassis_view text, struct chassis_arena *arena)
{
    char *copy = chassis_arena_text(arena, text);
    for (size_t at = 0; at < text.len;) {
        size_t n = chassis_utf8_len(text.data + at, text.len - at);
        if (n == 0) {
            copy[at++] = '?';
        }
        at += n;
    }
    return copy;
}

static int read_behind(struct chassis_txn *txn, const struct drs_resource *reaction,
                       struct chassis_arena *arena, DQ(Status) * status, struct chassis_error *err)
{
    const struct drs_word *names = reaction->spec.queries.items;
    for (size_t i = 0; i < reaction->spec.queries.n; i++) {
        struct drs_resource query;
        struct drs_query_progress progress = {0};
        struct drs_delivery done = {0};
        int rc = drs_read_resource(txn, DRS_KIND_QUERY, names[i].text, arena, &query, err);
        rc = rc == 0 ? drs_read_query(txn, query.number, &progress, err) : rc;
        rc = rc == 0 ? drs_read_delivery(txn, reaction->number, query.number, arena, &done, err)
                     : rc;
        if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
            return rc;
        }
        status->behind_events +=
            progress.sequence > done.sequence ? progress.sequence - done.sequence : 0;
    }
    return 0;
}

/* Whether one change can replace a row by that of another match or item, which is an update. */
static bool replaces_rows(const struct drs_query *query)
{
    bool replaces = false, in_other_branch = false;
    for (size_t i = 0; i < query->clause_count; i++) {
        enum drs_clause_kind kind = query->clauses[i].kind;
        if (query->clauses[i].first) {
            in_other_branch |= replaces;
            replaces = false;
        } else if (kind == DRS_CLAUSE_UNION) {
            replaces |= in_other_branch;
            in_other_branch = false;
        } else if (kind == DRS_CLAUSE_GROUP) {
            replaces = false;
        } else {
            replaces |= kind == DRS_CLAUSE_MATCH || kind == DRS_CLAUSE_OPTIONAL ||
                        kind == DRS_CLAUSE_UNWIND;
        }
    }
    return replaces;
}

/* Returns why a reaction of kind Draco with these key columns may miss jobs of the query, or NULL. */
static const char *review_keys(const struct drs_spec *spec, struct drs_value keys)
{
    struct drs_query *query;
    struct chassis_error ignored = {0}; /* the query's own status has it */
    if (drs_query_new(spec->text, spec->gql ? DRS_GQL : DRS_CYPHER, &query, &ignored) != 0) {
        return NULL;
    }
    bool has_key = false, replaces = replaces_rows(query);
    for (size_t i = 0; keys.type == DRS_LIST && i < keys.list.count; i++) {
        has_key |= drs_names_has(query->columns, keys.list.items[i].text);
    }
    drs_query_free(query);
    if (keys.type == DRS_LIST) {
        return has_key ? NULL : "has none of the 'keyColumns'";
    }
    return replaces ? "can replace one row by another in a single change, which starts no job: "
                      "name the columns that identify a row in 'keyColumns'"
                    : NULL;
}

static bool has_kind(const struct drs_spec *spec, const char *kind, struct chassis_arena *arena,
                     struct drs_value *ret_body)
{
    return drs_json_parse(spec->body, arena, ret_body, NULL) == 0 &&
           drs_value_same(drs_value_get(*ret_body, "kind"), drs_text(chassis_view_str(kind)));
}

static void warn_of_missed_jobs(struct chassis_txn *txn, const struct drs_resource *reaction,
                                struct drs_warnings *warnings, struct chassis_arena *arena)
{
    const struct drs_word *names = reaction->spec.queries.items;
    struct drs_value body;
    if (!has_kind(&reaction->spec, "Draco", arena, &body)) {
        return;
    }
    struct drs_value keys = drs_value_get(drs_value_get(body, "properties"), "keyColumns");
    for (size_t i = 0; i < reaction->spec.queries.n; i++) {
        struct drs_resource query;
        struct chassis_error ignored = {0}; /* read_behind reports it */
        if (drs_read_resource(txn, DRS_KIND_QUERY, names[i].text, arena, &query, &ignored) != 0) {
            continue;
        }
        const char *why = review_keys(&query.spec, keys);
        if (why != NULL) {
            drs_warn(warnings, arena,
                     chassis_view_str(chassis_arena_printf(arena, "query '%.*s' %s",
                                                           CHASSIS_VIEW_ARG(names[i].text), why)));
        }
    }
}

/* Whether a source Blueprint of the query was loaded at this time or later. It loads after each start
 * of Drasi, and gets only the last write of a record. That drops the timers of healthy writers too. */
static bool has_reloaded(struct chassis_txn *txn, const struct drs_resource *query, int64_t time_ms,
                         struct chassis_arena *arena)
{
    const struct drs_subscription *subscriptions = query->spec.subscriptions.items;
    for (size_t i = 0; i < query->spec.subscriptions.n; i++) {
        struct chassis_error ignored = {0}; /* the query's state shows a missing source */
        struct drs_source_progress progress;
        struct drs_resource source;
        struct drs_value body;
        if (drs_read_resource(txn, DRS_KIND_SOURCE, subscriptions[i].source, arena, &source,
                              &ignored) == 0 &&
            has_kind(&source.spec, "Blueprint", arena, &body) &&
            drs_read_source(txn, source.number, arena, &progress, &ignored) == 0 &&
            time_ms < progress.snapshot_ms + LOAD_MS) {
            return true;
        }
    }
    return false;
}

static int warn_of_delays(struct chassis_txn *txn, const struct drs_resource *query,
                          const struct drs_query_progress *progress, int64_t now_ms,
                          struct drs_warnings *warnings, struct chassis_arena *arena,
                          DQ(Status) * status, struct chassis_error *err)
{
    const struct drs_subscription *subscriptions = query->spec.subscriptions.items;
    struct drs_delays delays = {0};
    int rc = drs_read_delays(txn, query->number, now_ms, arena, &delays, err);
    for (size_t i = 0; i < delays.n; i++) {
        if (delays.items[i].seconds >= DRS_DELAY_WARNING_S) {
            const char *text = chassis_arena_printf(
                arena, "timers have waited %" PRId64 " s for source '%.*s', so rows are late",
                delays.items[i].seconds, CHASSIS_VIEW_ARG(delays.items[i].source));
            drs_warn(warnings, arena, chassis_view_str(text));
        }
    }
    if (progress->overdue_ms != 0 && now_ms - progress->overdue_ms < DAY_MS) {
        const char *text =
            chassis_arena_printf(arena,
                                 "within the last day, timers ran without source '%.*s', which was "
                                 "behind by more than sourceWaitMax: rows may have been wrong",
                                 CHASSIS_VIEW_ARG(subscriptions[progress->overdue_input].source));
        drs_warn(warnings, arena, chassis_view_str(text));
    }
    if (progress->reordered_ms != 0 && now_ms - progress->reordered_ms < DAY_MS) {
        const char *text = chassis_arena_printf(
            arena,
            "within the last day, changes of source '%.*s' were read after newer ones: rows of "
            "that time may be late, left out or wrong",
            CHASSIS_VIEW_ARG(subscriptions[progress->reordered_input].source));
        drs_warn(warnings, arena, chassis_view_str(text));
    }
    if (progress->dropped_ms != 0 && now_ms - progress->dropped_ms < DAY_MS) {
        char *text = chassis_arena_printf(
            arena,
            "within the last day, due timers were dropped (%" PRIu64 " in all), because their rows "
            "changed while they waited for a source: short alarms may be left out",
            progress->dropped_timers);
        drs_warn(warnings, arena, chassis_view_str(text));
        if (!has_reloaded(txn, query, progress->dropped_ms, arena)) {
            status->incident = text;
        }
    }
    return rc;
}

static bool is_of_kind(struct drs_value body, const char *kind)
{
    return drs_value_same(drs_value_get(body, "kind"), drs_text(chassis_view_str(kind)));
}

/* What the load of a table removes was deleted. What that of a stream removes may only be silent. */
static void warn_of_removals(struct drs_value body, const struct drs_source_progress *progress,
                             int64_t now_ms, struct drs_warnings *warnings,
                             struct chassis_arena *arena)
{
    if (progress->removed == 0 || now_ms - progress->snapshot_ms >= DAY_MS ||
        !is_of_kind(body, "Catalyst")) {
        return;
    }
    const char *text = chassis_arena_printf(arena,
                                            "the last load removed %" PRIu64
                                            " of its elements, which the stream no longer has: "
                                            "alarms on their silence have ended",
                                            progress->removed);
    drs_warn(warnings, arena, chassis_view_str(text));
}

/* NULL if the source has lost nothing. A mirror drops an update whose row it does not have. For
 * Debezium that is an omission too, which ends with a snapshot. */
static char *describe_loss(struct drs_value body, const struct drs_source_progress *progress,
                           struct chassis_arena *arena)
{
    if (is_of_kind(body, "Debezium")) {
        return drs_debezium_describe_lacks(progress, arena);
    }
    if (progress->dropped == 0) {
        return NULL;
    }
    return chassis_arena_printf(arena, "%" PRIu64 " changes were dropped: %s", progress->dropped,
                                is_of_kind(body, "PostgreSQL")
                                    ? "an update lacked large values of a row that was left out, "
                                      "or middleware failed. Run dctl sources load"
                                    : "an element grew beyond 64 KiB, or middleware failed");
}

/* NULL unless a repetition is unfinished. Until its end, the skipped events may be new ones. */
static char *describe_skipping(const struct drs_source_progress *progress,
                               struct chassis_arena *arena)
{
    return drs_feed_is_skipping(progress->state)
               ? chassis_arena_strdup(
                     arena, "it has skipped events that seem repeated, and Debezium has not yet "
                            "come to its newest event: if this stays, run dctl sources load")
               : NULL;
}

static int review_source(struct chassis_txn *txn, const struct drs_resource *source,
                         const struct drs_source_progress *progress, int64_t now_ms,
                         struct drs_warnings *warnings, struct chassis_arena *arena,
                         char **ret_loss, struct chassis_error *err)
{
    struct drs_value body;
    if (drs_json_parse(source->spec.body, arena, &body, NULL) != 0) {
        body = drs_null();
    }
    warn_of_removals(body, progress, now_ms, warnings, arena);
    *ret_loss = describe_loss(body, progress, arena);
    if (!is_of_kind(body, "Debezium") || !progress->loaded) {
        return 0;
    }
    struct drs_value properties = drs_value_get(body, "properties");
    char *further[] = {drs_debezium_describe_removal(source, properties, progress, arena),
                       describe_skipping(progress, arena)};
    for (size_t i = 0; i < sizeof further / sizeof further[0]; i++) {
        if (*ret_loss == NULL) {
            *ret_loss = further[i];
        } else if (further[i] != NULL) {
            drs_warn(warnings, arena, chassis_view_str(further[i]));
        }
    }
    drs_debezium_check_cascades(properties, progress, warnings, arena);
    struct drs_value keys = drs_value_get(properties, "keys");
    return drs_debezium_check_keys(txn, source->number, keys, warnings, arena, err);
}

static char *choose_incident(const struct drs_resource *source,
                             const struct drs_source_progress *progress, char *reported, char *loss,
                             struct chassis_arena *arena)
{
    struct drs_value body;
    if (reported[0] == '\0') {
        return loss;
    }
    return has_kind(&source->spec, "Debezium", arena, &body)
               ? drs_debezium_count_others(reported, source->spec.name, progress, arena)
               : reported;
}

int drs_status_read(struct chassis_txn *txn, const struct drs_resource *resource, int64_t now_ms,
                    struct drs_warnings warnings, struct chassis_arena *arena,
                    DQ(Status) * *ret_status, struct chassis_error *err)
{
    DQ(Status) *status = DQ_NEW(arena, status);
    struct drs_explanation explanation = {0};
    struct drs_query_progress query = {0};
    struct drs_source_progress source = {0};
    char *loss = NULL;
    int rc = 0;
    if (resource->spec.kind == DRS_KIND_QUERY) {
        rc = drs_read_query(txn, resource->number, &query, err);
        rc = rc == 0 ? drs_read_explanation(txn, &resource->spec, arena, &explanation, err) : rc;
        if (rc == 0) {
            rc = warn_of_delays(txn, resource, &query, now_ms, &warnings, arena, status, err);
        }
    } else if (resource->spec.kind == DRS_KIND_SOURCE) {
        CHASSIS_TRY(drs_read_source(txn, resource->number, arena, &source, err));
        rc = review_source(txn, resource, &source, now_ms, &warnings, arena, &loss, err);
    } else {
        rc = read_behind(txn, resource, arena, status, err);
        warn_of_missed_jobs(txn, resource, &warnings, arena);
    }
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < explanation.n_warnings; i++) {
        drs_warn(&warnings, arena, chassis_view_str(explanation.warnings[i]));
    }
    if (explanation.missing_timer != NULL) {
        status->incident = chassis_arena_strdup(arena, explanation.missing_timer);
    }
    char *rest = valid_text(resource->warnings, arena);
    bool is_marked = rest[0] != '\0' && rest[strlen(rest) - 1] == '\n'; /* by the supervisor */
    if (is_marked || strstr(rest, "a change set cost too much") == rest ||
        strstr(rest, "the source " DRS_NO_TABLES) == rest) {
        status->incident = chassis_arena_strndup(arena, rest, strcspn(rest, "\n"));
    }
    while (rest != NULL && *rest != '\0') {
        drs_warn(&warnings, arena, chassis_view_str(strsep(&rest, "\n")));
    }
    if (resource->spec.password.len != 0) {
        drs_warn(&warnings, arena,
                 chassis_view_str("its password is stored as plain text: name a secret instead"));
    }
    if (loss != NULL) {
        status->incident = choose_incident(resource, &source, status->incident, loss, arena);
        drs_warn(&warnings, arena, chassis_view_str(loss));
    }
    status->state = chassis_arena_strdup(
        arena, resource->deleting ? "Deleting" : drs_state_text(resource->state));
    status->error = valid_text(resource->error, arena);
    status->warnings = warnings.items;
    status->n_warnings = warnings.n;
    status->engine = resource->engine;
    status->sequence = query.sequence;
    status->rows = query.rows;
    status->changes = source.changes;
    *ret_status = status;
    return 0;
}

static void print_member(const char *before, const char *text, struct chassis_buf *out)
{
    chassis_buf_append_str(out, before);
    text_print_string(chassis_view_str(text), out);
}

void drs_warnings_print(struct drs_warnings warnings, struct chassis_buf *out)
{
    chassis_buf_append_str(out, "\"warnings\":[");
    for (size_t i = 0; i < warnings.n; i++) {
        print_member(i != 0 ? "," : "", warnings.items[i], out);
    }
    chassis_buf_append_byte(out, ']');
}

/* The members of the original come first. */
void drs_resource_print(const struct drs_spec *spec, const DQ(Status) * status,
                        const char *container, const char *host, struct chassis_buf *out)
{
    bool failed = status->error[0] != '\0';
    chassis_buf_printf(out, "{\"id\":\"%.*s\",\"spec\":%.*s,\"status\":{",
                       CHASSIS_VIEW_ARG(spec->name), CHASSIS_VIEW_ARG(spec->body));
    if (spec->kind == DRS_KIND_QUERY) {
        print_member("\"hostName\":", host, out);
        print_member(",\"status\":", status->state, out);
        print_member(",\"container\":", container, out);
        if (failed) {
            print_member(",\"errorMessage\":", status->error, out);
        }
        chassis_buf_printf(out, "%s,\"sequence\":%" PRIu64 ",\"rows\":%" PRIu64 ",\"engine\":%u",
                           failed ? "" : ",\"errorMessage\":null", status->sequence, status->rows,
                           status->engine);
    } else {
        chassis_buf_printf(out, "\"available\":%s,\"messages\":{",
                           strcmp(status->state, "Running") == 0 ? "true" : "false");
        if (failed) {
            print_member("\"error\":", status->error, out);
        }
        chassis_buf_append_byte(out, '}');
    }
    if (spec->kind == DRS_KIND_SOURCE) {
        chassis_buf_printf(out, ",\"changes\":%" PRIu64, status->changes);
    } else if (spec->kind == DRS_KIND_REACTION) {
        chassis_buf_printf(out, ",\"behindEvents\":%" PRIu64, status->behind_events);
    }
    print_member(",\"state\":", status->state, out);
    print_member(",\"error\":", status->error, out);
    chassis_buf_append_byte(out, ',');
    drs_warnings_print((struct drs_warnings){status->warnings, status->n_warnings}, out);
    chassis_buf_append_str(out, "}}");
}
