/* The reaction Draco: one execution for each row that enters a result, or gets another key.
 *
 * A query gives rising signatures to its new rows. The cursor saves the highest one that was delivered,
 * so a reset skips old rows even after Draco has removed their executions. Rows that were delivered
 * since the last save are sent again, and Draco knows them by their idempotency keys.
 */
#include <inttypes.h>

#include "base/hash.h"
#include "draft/extensions/v1/extensions.chassis.h"
#include "drasi/connectors/reactions/deliver.h"
#include "drasi/formats/formats.h"
#include "rpc/client/cluster.h"

#define EXT(name)      Draft__Extensions__V1__##name
#define EXT_INIT(name) DRAFT__EXTENSIONS__V1__##name##__INIT

enum {
    REQUEST_DATA_MAX = 256 << 10, /* Draco's limit */
    PROPERTY_BYTES_MAX = 1024,
};

struct hub {
    struct drs_remote remote;
    struct chassis_arena arena;      /* of one batch */
    char *extension_id, *version_id; /* in the arena; NULL = not resolved yet */
};

static void begin_batch(struct hub *h)
{
    chassis_arena_fini(&h->arena);
    chassis_arena_init(&h->arena, NULL, 0, 0);
    h->extension_id = h->version_id = NULL;
}

/* Refuses a version whose executions would wait for their client. */
static int validate_version(const EXT(Version) *version, const char *profile,
                            struct chassis_error *err)
{
    if (version->n_input_objects != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "version %s has input objects, which a row cannot provide",
                                 version->version);
    }
    for (size_t i = 0; i < version->n_profiles; i++) {
        if (strcmp(version->profiles[i]->name, profile) == 0 &&
            strcmp(version->profiles[i]->execution_mode, "Direct") != 0) {
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "version %s has no profile '%s' in Gateway mode", version->version,
                             profile);
}

/* Finds the newest active version of the extension. */
static int resolve_extension(void *data, struct chassis_error *err)
{
    struct hub *h = data;
    const struct drs_connector *c = h->remote.connector;
    EXT(ExtensionId) request = EXT_INIT(EXTENSION_ID);
    void *message;
    request.id = drs_property(c, "extension");
    if (drs_remote_call(&h->remote, &extensions_extension_service_get_method, &request, &message,
                        err) != 0) {
        return chassis_error_wrap(err, "ask Draco for extension '%s'", request.id);
    }
    const EXT(Extension) *extension = message;
    for (size_t i = 0; extension->is_active && i < extension->n_versions; i++) {
        const EXT(Version) *version = extension->versions[i];
        if (!version->is_active) {
            continue;
        }
        if (validate_version(version, drs_property(c, "profile"), err) != 0) {
            return chassis_error_wrap(err, "extension '%s'", request.id);
        }
        h->extension_id = chassis_arena_strdup(&h->arena, extension->id);
        h->version_id = chassis_arena_strdup(&h->arena, version->id);
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "extension '%s' has no active version: publish one", request.id);
}

static void add_property(EXT(Request) *request, const char *key, const char *value,
                         struct chassis_arena *arena)
{
    EXT(Request__PropertiesEntry) *entry =
        chassis_message_new(arena, &draft__extensions__v1__request__properties_entry__descriptor);
    entry->key = drs_unconst(key);
    entry->value = drs_unconst(value);
    request->properties =
        drs_grow(arena, request->properties, request->n_properties, sizeof(void *));
    request->properties[request->n_properties++] = entry;
}

static bool is_key_column(const struct drs_connector *c, struct chassis_view name)
{
    struct drs_value keys = drs_value_get(c->properties, "keyColumns");
    for (size_t i = 0; keys.type == DRS_LIST && i < keys.list.count; i++) {
        if (chassis_view_eq(keys.list.items[i].text, name)) {
            return true;
        }
    }
    return false;
}

/* A text stands as it is, and any other value as its JSON. A time loses the quotes of that. */
static struct chassis_view print_column(struct drs_value value, struct chassis_arena *arena)
{
    if (value.type == DRS_TEXT) {
        return value.text;
    }
    struct chassis_view json = drs_json_text(value, arena);
    return json.data[0] == '"' ? chassis_view(json.data + 1, json.len - 2) : json;
}

static void add_key_columns(struct hub *h, const struct drs_cursor *q, const struct drs_value *row,
                            EXT(Request) *request)
{
    struct drs_connector *c = h->remote.connector;
    for (size_t i = 0; i < q->header.n; i++) {
        if (row[i].type == DRS_NULL || !is_key_column(c, q->header.names[i])) {
            continue;
        }
        const char *name = chassis_arena_text(&h->arena, q->header.names[i]);
        struct chassis_view text = print_column(row[i], &h->arena);
        const char *value = chassis_arena_text(&h->arena, text);
        if (text.len <= PROPERTY_BYTES_MAX && strlen(value) == text.len) {
            add_property(request, name, value, &h->arena);
        } else {
            drs_connector_warn(c,
                               "query '%s': an execution lacks the property '%s', because its "
                               "value has a NUL or more than 1 KiB",
                               q->query, name);
        }
    }
}

/* Whether an update has turned the row into another one. */
static bool has_new_key(const struct hub *h, const struct drs_cursor *q, const struct drs_diff *row)
{
    for (size_t i = 0; row->before != NULL && row->after != NULL && i < q->header.n; i++) {
        if (is_key_column(h->remote.connector, q->header.names[i]) &&
            drs_value_order(row->before[i], row->after[i]) != 0) {
            return true;
        }
    }
    return false;
}

/* Before 0.8.0, Draco ignores the header that names the tenant. */
static void warn_of_other_tenant(struct drs_connector *c, const EXT(Execution) *execution)
{
    const EXT(User) *user = execution->executor;
    if (user != NULL && strcmp(user->tenant_id, drs_property(c, "tenant")) != 0) {
        drs_connector_warn(c, "an execution was created for the tenant '%s': upgrade Draco",
                           user->tenant_id);
    }
}

static int create_execution(struct hub *h, const struct drs_cursor *q, const struct drs_diff *row,
                            uint64_t sequence, struct chassis_error *err)
{
    struct drs_connector *c = h->remote.connector;
    if (h->version_id == NULL && resolve_extension(h, err) != 0) {
        return err->code;
    }
    EXT(Request) request = EXT_INIT(REQUEST);
    request.extension_id = h->extension_id;
    request.extension_version_id = h->version_id;
    request.profile_name = drs_property(c, "profile");
    request.without_signatures = true;
    request.idempotency_key =
        chassis_arena_printf(&h->arena, "%s/%016" PRIx64 "/%" PRIu64, q->source,
                             chassis_fnv1a(c->spec.name, strlen(c->spec.name)), row->signature);
    if (row->before != NULL) { /* an update keeps the signature */
        request.idempotency_key =
            chassis_arena_printf(&h->arena, "%s/%" PRIu64, request.idempotency_key, sequence);
    }
    add_key_columns(h, q, row->after, &request);
    add_property(&request, "query", q->query, &h->arena);
    add_property(&request, "reaction", c->spec.name, &h->arena);

    struct chassis_buf json = {0};
    drs_row_print(&q->header, row->after, &json);
    request.request_data = (char *)json.data;
    if (json.len > REQUEST_DATA_MAX) { /* a refusal would hold up all later rows */
        request.request_data = drs_unconst("{}");
        add_property(&request, "truncated", "true", &h->arena);
        drs_connector_warn(c, "query '%s': a row exceeds 256 KiB, so its execution has no data",
                           q->query);
    }
    void *execution;
    int rc = drs_remote_call(&h->remote, &extensions_execution_service_create_method, &request,
                             &execution, err);
    chassis_buf_fini(&json);
    if (rc ==
        CHASSIS_ALREADY_EXISTS) { /* the row or the version has changed since the first call */
        chassis_error_clear(err);
        return 0;
    }
    if (rc != 0) {
        return chassis_error_wrap(err, "create an execution in Draco");
    }
    warn_of_other_tenant(c, execution);
    return 0;
}

static int send_events(void *data, struct drs_cursor *q, const struct drs_outgoing *items, size_t n,
                       struct chassis_error *err)
{
    struct hub *h = data;
    begin_batch(h);
    for (const struct drs_outgoing *item = items; item < items + n; item++) {
        for (size_t i = 0; i < item->event.n; i++) {
            const struct drs_diff *row = &item->event.diffs[i];
            bool is_new = row->before == NULL && row->signature > q->signature;
            if (!is_new && !has_new_key(h, q, row)) {
                continue;
            }
            if (drs_connector_confirm_leader(h->remote.connector, err) != 0 ||
                create_execution(h, q, row, item->event.sequence, err) != 0) {
                return err->code;
            }
            q->at_target = is_new && row->signature > q->at_target ? row->signature : q->at_target;
            q->unsaved |= !is_new;
        }
        /* The rows of one event or reset are in no order of signatures. */
        if (!item->more && q->at_target > q->signature) {
            q->signature = q->at_target;
            q->unsaved = true;
        }
    }
    return 0;
}

int drs_draco_reaction(struct drs_connector *c, struct chassis_error *err)
{
    static const struct drs_sink sink = {.open = resolve_extension, .send = send_events};
    const char *address = drs_property(c, "address");
    struct hub h = {0};
    begin_batch(&h);
    int rc =
        drs_remote_open_callee(&h.remote, c, address[0] != '\0' ? address : "draco", "draco", err);
    if (rc == 0) {
        rpc_client_watch_cluster(h.remote.client,
                                 &(struct rpc_cluster_options){.service = "draco"});
        h.remote.metadata = (struct chassis_metadata){"draco-tenant", drs_property(c, "tenant")};
        rc = drs_deliver(c, &sink, &h, err);
    }
    drs_remote_close(&h.remote);
    chassis_arena_fini(&h.arena);
    return rc;
}
