/* The platform's access rules. Drasi reads Blueprint and Catalyst with its own rights, so a caller
 * needs the rights on all that flows into a resource: from sources, through queries, to reactions. */
#include "drasi/connectors/connector.h"
#include "drasi/connectors/sources/feed.h"
#include "drasi/rpc/request.h"
#include "rpc/access/guard.h"

struct walk {
    struct drs_request *r;
    struct chassis_txn *txn;
    struct chassis_arena arena;
    bool only_asks; /* a refusal is no denial, and has no text */
    struct chassis_error *err;
    struct chassis_view *queries; /* that flow into the resource, each once */
    size_t n_queries;
};

static int require(struct walk *w, struct access_need need)
{
    if (w->only_asks) {
        return access_shows(w->r->call, &need, false) ? 0 : CHASSIS_PERMISSION_DENIED;
    }
    int rc = access_check(w->r->call, &need, w->err);
    if (rc == CHASSIS_UNAUTHENTICATED && w->r->caller.n_scopes != 0) {
        struct access_caller caller = access_caller_of(w->r->call);
        access_refuse(&caller, &need, w->err);
        return chassis_error_wrap(w->err, "the token is not of the issuer of the access rules");
    }
    return rc;
}

/* The name of a stream need not show that it has dead letters of Blueprint's changes. */
static int check_mark(struct walk *w, struct chassis_view name)
{
    struct drs_resource source;
    struct drs_source_progress progress = {0};
    int rc = drs_read_resource(w->txn, DRS_KIND_SOURCE, name, &w->arena, &source, w->err);
    rc = rc == 0 ? drs_read_source(w->txn, source.number, &w->arena, &progress, w->err) : rc;
    if (rc == CHASSIS_NOT_FOUND) {
        chassis_error_clear(w->err);
        return 0;
    }
    bool marked = drs_feed_is_marked(progress.state);
    for (size_t i = 0; rc == 0 && marked && i < ACCESS_CHANGE_NEEDS; i++) {
        rc = require(w, access_change_needs[i]);
    }
    return rc;
}

static void add_queries(struct walk *w, struct record_list queries)
{
    const struct drs_word *names = queries.items;
    for (size_t i = 0; i < queries.n; i++) {
        if (!drs_names_has((struct drs_names){w->queries, w->n_queries}, names[i].text)) {
            w->queries = drs_grow(&w->arena, w->queries, w->n_queries, sizeof *w->queries);
            w->queries[w->n_queries++] = names[i].text;
        }
    }
}

static int check_name(struct walk *w, const struct drs_spec *spec)
{
    if (!drs_needs_source_rights(&w->r->caller)) {
        return 0;
    }
    struct drs_source_need source;
    drs_source_need_init(&source, ACCESS_CONSUME_STREAMS, spec->name);
    return require(w, source.need);
}

/* Catalyst keeps streams in topics whose names begin with "draft-". */
static int check_topics(struct walk *w, const struct drs_spec *spec, struct drs_list topics)
{
    for (size_t i = 0; i < topics.count; i++) {
        if (chassis_view_starts_with(topics.items[i].text, chassis_view_str("draft-"))) {
            return require(w, (struct access_need){ACCESS_CONSUME_STREAMS, .prefix = true});
        }
    }
    return check_name(w, spec);
}

static int check_stream(struct walk *w, const struct drs_spec *spec, struct drs_value properties)
{
    struct drs_value topics = drs_value_get(properties, "topics");
    if (topics.type == DRS_LIST) {
        return check_topics(w, spec, topics.list);
    }
    struct chassis_view stream = drs_value_get(properties, "stream").text;
    if (spec->kind != DRS_KIND_SOURCE) {
        return require(w, (struct access_need){ACCESS_PRODUCE_STREAMS, .name = stream});
    }
    w->r->reads_streams = true;
    CHASSIS_TRY(require(w, (struct access_need){ACCESS_CONSUME_STREAMS, .name = stream}));
    return check_mark(w, spec->name);
}

static int check_records(struct walk *w, struct drs_value properties)
{
    struct drs_value types = drs_value_get(properties, "types");
    for (size_t i = 0; types.type == DRS_LIST && i < types.list.count; i++) {
        CHASSIS_TRY(require(w, access_need_of_records(false, types.list.items[i].text,
                                                      chassis_view_str(""), true)));
    }
    return drs_is_true(drs_value_get(properties, "processes"))
               ? require(w, (struct access_need){ACCESS_FIND_SERVICES, .prefix = true})
               : 0;
}

/* The queries that it reads are left in the walk. */
static int check_connector(struct walk *w, const struct drs_spec *spec)
{
    add_queries(w, spec->queries);
    struct drs_connector_spec connector =
        drs_resource_connector(&(struct drs_resource){.spec = *spec}, &w->arena);
    struct drs_value properties;
    switch (drs_connector_needs(&connector)) {
    case DRS_NEEDS_NOTHING:
    case DRS_NEEDS_OPERATOR: /* drs_prepare_apply checks that */
        return 0;
    case DRS_NEEDS_NAME:
        return check_name(w, spec);
    case DRS_NEEDS_STREAM:
        CHASSIS_TRY(drs_connector_properties(&connector, &w->arena, &properties, w->err));
        return check_stream(w, spec, properties);
    case DRS_NEEDS_RECORDS:
        CHASSIS_TRY(drs_connector_properties(&connector, &w->arena, &properties, w->err));
        return check_records(w, properties);
    case DRS_NEEDS_UNSTATED:
        break;
    }
    return chassis_error_set(w->err, CHASSIS_PERMISSION_DENIED,
                             "this node knows no rights for the kind '%s': call as an operator",
                             connector.kind);
}

static bool is_in_request(const struct drs_request *r, enum drs_kind kind, struct chassis_view name)
{
    for (size_t i = 0; i < r->specs.n; i++) {
        if (r->specs.items[i].kind == kind && chassis_view_eq(r->specs.items[i].name, name)) {
            return true;
        }
    }
    return false;
}

/* Somebody else may make a resource of that name later, with any content. */
static int check_unknown(struct walk *w, enum drs_kind kind, struct chassis_view name)
{
    int rc = require(w, (struct access_need){ACCESS_READ_RECORDS, .prefix = true});
    rc = rc == 0 ? require(w, (struct access_need){ACCESS_FIND_SERVICES, .prefix = true}) : rc;
    rc = rc == 0 ? require(w, (struct access_need){ACCESS_CONSUME_STREAMS, .prefix = true}) : rc;
    return rc != CHASSIS_PERMISSION_DENIED
               ? rc
               : chassis_error_set(w->err, CHASSIS_NOT_FOUND, "there is no %s '%.*s'",
                                   drs_kind_text(kind), CHASSIS_VIEW_ARG(name));
}

/* Gives the stored resource, if there is one. One in the request is checked by itself. */
static int find_input(struct walk *w, enum drs_kind kind, struct chassis_view name,
                      struct drs_resource *ret_stored, bool *ret_found)
{
    int rc = drs_read_resource(w->txn, kind, name, &w->arena, ret_stored, w->err);
    *ret_found = rc == 0;
    if (rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    chassis_error_clear(w->err);
    return is_in_request(w->r, kind, name) ? 0 : check_unknown(w, kind, name);
}

static int check_query(struct walk *w, const struct drs_spec *query)
{
    const struct drs_subscription *subscriptions = query->subscriptions.items;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < query->subscriptions.n; i++) {
        struct drs_resource source;
        bool found;
        rc = find_input(w, DRS_KIND_SOURCE, subscriptions[i].source, &source, &found);
        rc = rc == 0 && found ? check_connector(w, &source.spec) : rc;
    }
    return rc;
}

static int check_spec(struct walk *w, const struct drs_spec *spec)
{
    int rc = spec->kind == DRS_KIND_SOURCE || spec->kind == DRS_KIND_REACTION
                 ? check_connector(w, spec)
                 : check_query(w, spec); /* a container has no subscriptions */
    for (size_t i = 0; rc == 0 && i < w->n_queries; i++) {
        struct drs_resource query;
        bool found;
        rc = find_input(w, DRS_KIND_QUERY, w->queries[i], &query, &found);
        rc = rc == 0 && found ? check_query(w, &query.spec) : rc;
    }
    return rc;
}

static int check(struct walk w, const struct drs_spec *spec)
{
    if (!w.r->guarded) {
        return 0;
    }
    chassis_arena_init(&w.arena, NULL, 0, 0);
    int rc = check_spec(&w, spec);
    chassis_arena_fini(&w.arena);
    return rc;
}

int drs_rules_check(struct drs_request *r, struct chassis_txn *txn, const struct drs_spec *spec,
                    struct chassis_error *err)
{
    return check((struct walk){r, txn, .err = err}, spec);
}

bool drs_rules_show(struct drs_request *r, struct chassis_txn *txn, const struct drs_spec *spec)
{
    struct chassis_error unread = {0};
    return check((struct walk){r, txn, .only_asks = true, .err = &unread}, spec) == 0;
}

/* A resource that is replaced keeps events from before, so its former inputs count too. */
int drs_rules_check_request(struct drs_request *r, struct chassis_txn *txn,
                            struct chassis_error *err)
{
    int rc = 0;
    for (size_t i = 0; rc == 0 && r->guarded && i < r->specs.n; i++) {
        const struct drs_spec *spec = &r->specs.items[i];
        struct drs_resource former;
        struct chassis_error why = {0};
        rc = drs_rules_check(r, txn, spec, err);
        if (rc != 0) {
            return rc;
        }
        int read = drs_read_resource(txn, spec->kind, spec->name, &r->arena, &former, &why);
        if (read == 0) {
            rc = drs_rules_check(r, txn, &former.spec, err);
        } else if (read != CHASSIS_NOT_FOUND) {
            rc = chassis_error_set(err, read, "%s", chassis_error_text(&why));
        }
    }
    return rc;
}
