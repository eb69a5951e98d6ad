/* The reactions Catalyst and Http. Http is a stream with a consumer group that posts its events.
 *
 * Ids are QUERY/SEQUENCE. Pages of a reset add /PAGE, pages of a large event add .PAGE.
 */
#include "base/host_port.h"
#include "drasi/connectors/catalyst.h"
#include "drasi/connectors/secret_hosts.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "broker/broker.h"
#include "config/redact.h"
#include "core/message_broker/actors/v1/actors.chassis.h"
#include "drasi/connectors/reactions/deliver.h"
#include "drasi/formats/formats.h"

#define GROUP      "webhook"
#define MORE_PAGES "morepages"

enum {
    DELIVERIES_MAX = 100,        /* about an hour and a half */
    DATA_BYTES_MAX = 1020 << 10, /* Catalyst takes 1 MiB, with the attributes */
    TRUNCATED_ROW_BYTES = 256 << 10,
};

struct publisher {
    struct drs_connector *connector;
    struct drs_remote remote;
    char stream[DRS_STREAM_SIZE];
    bool troubled; /* the warning is about the webhook */
};

static void move_behind(struct drs_cursor *q, const drs_cloud_event *event)
{
    char *end = strchr(event->id, '/');
    uint64_t sequence = end != NULL ? strtoull(end + 1, &end, 10) : 0;
    if (sequence != 0) {
        bool more = *end != '\0' && drs_catalyst_attribute(event, MORE_PAGES)[0] != '\0';
        q->pages = more ? (uint32_t)strtoul(end + 1, NULL, 10) : 0;
        q->known = !more || *end == '.';
        q->sequence = sequence - (more && q->known);
    }
}

/* Reads the query's events in a range of the stream. Returns 1 if there was one. */
static int search(struct publisher *p, struct drs_cursor *q, uint64_t from, uint64_t end,
                  struct chassis_error *err)
{
    EVENTS(ReadRequest) request = EVENTS_INIT(READ_REQUEST);
    EVENTS(Start) start = EVENTS_INIT(START);
    EVENTS(Filter) filter = EVENTS_INIT(FILTER), *filters = &filter;
    char sql[sizeof q->source + 16];
    int found = 0;
    snprintf(sql, sizeof sql, "source = '%s'", q->source);
    filter.dialect_case = DRAFT__EVENTS__V1__FILTER__DIALECT_SQL;
    filter.sql = sql;
    start.at_case = DRAFT__EVENTS__V1__START__AT_SEQUENCE;
    request.stream = p->stream;
    request.start = &start;
    request.filters = &filters;
    request.n_filters = 1;
    request.limit = 1000;
    while (from < end && from > start.sequence) {
        void *message;
        start.sequence = from;
        int rc =
            drs_remote_call(&p->remote, &events_event_service_read_method, &request, &message, err);
        if (rc != 0) {
            return rc;
        }
        const EVENTS(ReadResponse) *response = message;
        size_t n = response->n_deliveries;
        if (n != 0 && response->deliveries[n - 1]->event != NULL) {
            move_behind(q, response->deliveries[n - 1]->event);
            found = 1;
        }
        from = response->next_sequence;
    }
    return found;
}

/* Searches backwards from the end, in growing ranges. */
static int find(void *data, struct drs_cursor *q, struct chassis_error *err)
{
    struct publisher *p = data;
    EVENTS(Stream) stream = EVENTS_INIT(STREAM);
    int rc = drs_catalyst_stream(&p->remote, p->stream, true, &stream, err);
    uint64_t end = stream.last_sequence + 1;
    for (uint64_t size = 16; rc == 0 && end > stream.first_sequence; size *= 4) {
        uint64_t from = end - stream.first_sequence > size ? end - size : stream.first_sequence;
        rc = search(p, q, from, end, err);
        end = from;
    }
    return rc < 0 ? rc : 0;
}

/* Values beyond their share of the row become null. */
static const struct drs_value *truncated_row(const struct drs_value *row, size_t n,
                                             struct chassis_arena *arena)
{
    if (row == NULL) {
        return NULL;
    }
    struct drs_value *values = DRS_NEW(arena, struct drs_value, n);
    struct chassis_buf json = {0};
    for (size_t i = 0; i < n; i++) {
        chassis_buf_clear(&json);
        drs_json_print(row[i], &json);
        values[i] = json.len > TRUNCATED_ROW_BYTES / n ? drs_null() : row[i];
    }
    chassis_buf_fini(&json);
    return values;
}

/* The JSON of a page whose only row is too large. The new values stay if they fit alone. */
static struct chassis_view truncated_page(const struct drs_cursor *q, struct drs_event event,
                                          struct chassis_arena *arena)
{
    struct drs_diff diff = event.diffs[0];
    struct chassis_buf json = {0};
    event.diffs = &diff;
    diff.before = truncated_row(diff.before, q->header.n, arena);
    drs_event_print(q->query, &q->header, &event, &json);
    if (json.len > DATA_BYTES_MAX) {
        diff.after = truncated_row(diff.after, q->header.n, arena);
        chassis_buf_clear(&json);
        drs_event_print(q->query, &q->header, &event, &json);
    }
    json.len--;
    chassis_buf_append_str(&json, ",\"truncated\":true}");
    return chassis_arena_take(arena, &json);
}

static int cloud_event(const struct drs_cursor *q, const struct drs_outgoing *item,
                       struct chassis_arena *arena, drs_cloud_event **ret_event,
                       struct chassis_error *err)
{
    struct chassis_event_attribute more = {chassis_view_str(MORE_PAGES), chassis_view_str("true")};
    struct chassis_buf bytes = {0};
    char *id = chassis_arena_printf(arena, "%s/%" PRIu64, q->query, item->event.sequence);
    if (item->page != 0) {
        id = chassis_arena_printf(arena, "%s%c%" PRIu32, id, item->reset ? '/' : '.', item->page);
    }
    bool change = item->event.signal == DRS_SIGNAL_NONE;
    struct chassis_event event = {
        .id = chassis_view_str(id),
        .type = chassis_view_str(change ? "draft.drasi.change" : "draft.drasi.control"),
        .subject = chassis_view_str(q->query),
        .data = item->json,
        .content_type = chassis_view_str("application/json"),
        .attributes = &more,
        .n_attributes = item->more};
    int rc = broker_encode(&event, q->source, &bytes, err);
    if (rc == 0) {
        rc = core__message_broker__actors__v1__cloud_event__decode(chassis_buf_view(&bytes), arena,
                                                                   ret_event, err);
    }
    chassis_buf_fini(&bytes);
    return rc;
}

static int send_events(void *data, struct drs_cursor *q, const struct drs_outgoing *items, size_t n,
                       struct chassis_error *err)
{
    struct publisher *p = data;
    EVENTS(PublishRequest) request = EVENTS_INIT(PUBLISH_REQUEST);
    Core__MessageBroker__Actors__V1__CloudEventBatch batch =
        CORE__MESSAGE_BROKER__ACTORS__V1__CLOUD_EVENT_BATCH__INIT;
    struct chassis_arena arena;
    void *message = NULL;
    int rc = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    batch.events = DRS_NEW(&arena, drs_cloud_event *, n);
    for (; rc == 0 && batch.n_events < n; batch.n_events++) {
        struct drs_outgoing item = items[batch.n_events];
        if (item.json.len > DATA_BYTES_MAX) {
            item.json = truncated_page(q, item.event, &arena);
            drs_connector_warn(p->connector,
                               "query '%s': a row does not fit into an event of 1 MiB, so its "
                               "large values were sent as null: return less",
                               q->query);
            p->troubled = false;
        }
        rc = cloud_event(q, &item, &arena, &batch.events[batch.n_events], err);
    }
    request.stream = p->stream;
    request.batch = &batch;
    request.stop_at_refusal = true;
    if (rc == 0) {
        rc = drs_remote_call(&p->remote, &events_event_service_publish_method, &request, &message,
                             err);
    }
    const EVENTS(PublishResponse) *response = message;
    if (rc == 0 && response->n_refusals != 0) {
        rc = chassis_error_set(err, CHASSIS_ABORTED, "event '%s' was refused: %s",
                               response->refusals[0]->id, response->refusals[0]->text);
    }
    chassis_arena_fini(&arena);
    return rc == 0 ? 0 : chassis_error_wrap(err, "publish to stream '%s'", p->stream);
}

static int open_catalyst(void *data, struct chassis_error *err)
{
    struct publisher *p = data;
    return drs_catalyst_open(&p->remote, p->connector, false, err);
}

int drs_catalyst_reaction(struct drs_connector *c, struct chassis_error *err)
{
    static const struct drs_sink sink = {open_catalyst, find, send_events, NULL};
    struct publisher p = {.connector = c};
    snprintf(p.stream, sizeof p.stream, "%s", drs_property(c, "stream"));
    int rc = drs_deliver(c, &sink, &p, err);
    drs_remote_close(&p.remote);
    return rc;
}

/* --- Http --- */

static int get_group(struct publisher *p, Draft__Events__V1__Group **ret_group,
                     struct chassis_error *err)
{
    EVENTS(GetGroupRequest) request = EVENTS_INIT(GET_GROUP_REQUEST);
    void *message;
    request.stream = p->stream;
    request.name = drs_unconst(GROUP);
    int rc = drs_remote_call(&p->remote, &events_group_service_get_method, &request, &message, err);
    if (rc != 0) {
        chassis_error_wrap(err, "ask Catalyst for group '%s/" GROUP "'", p->stream);
        return rc;
    }
    EVENTS(Group) *group = ((EVENTS(GetGroupResponse) *)message)->group;
    if (group == NULL || group->config == NULL) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "Catalyst's answer has no group");
    }
    *ret_group = group;
    return 0;
}

static int create_group(struct publisher *p, EVENTS(Push) * push, struct chassis_error *err)
{
    EVENTS(CreateGroupRequest) request = EVENTS_INIT(CREATE_GROUP_REQUEST);
    EVENTS(GroupConfig) config = EVENTS_INIT(GROUP_CONFIG);
    EVENTS(Start) start = EVENTS_INIT(START);
    start.at_case = DRAFT__EVENTS__V1__START__AT_EARLIEST;
    start.earliest = true;
    config.name = drs_unconst(GROUP);
    config.stream = p->stream;
    config.start = &start;
    config.deliveries_max = DELIVERIES_MAX;
    config.ordered_by_key = true; /* the subject is the query */
    config.push = push;
    request.config = &config;
    return drs_remote_call(&p->remote, &events_group_service_create_method, &request, NULL, err);
}

/* An operator may have made the group, if Drasi has no right to. Drasi then sees only the URL's origin. */
static bool has_url(struct publisher *p, const char *shown, const char *url)
{
    const struct chassis_view label = chassis_view_str("hidden URL");
    struct chassis_buf origin = {0};
    config_redact_to_origin(chassis_view_str(url), &origin);
    bool has_origin = strcmp(shown, (const char *)origin.data) == 0;
    chassis_buf_fini(&origin);
    if (has_origin && config_redact_hides_path(chassis_view_str(shown))) {
        drs_connector_warn_of_label(p->connector, label,
                                    "Drasi lacks 'manage' on all streams, so it cannot check the "
                                    "path of the URL: when that changes, an operator has to update "
                                    "the group '%s/" GROUP "' of Catalyst",
                                    p->stream);
    } else {
        drs_connector_end_warning(p->connector, label);
    }
    return has_origin || strcmp(shown, url) == 0;
}

/* What an operator has set otherwise stays. */
static int update_group(struct publisher *p, EVENTS(GroupConfig) * config, EVENTS(Push) * push,
                        struct chassis_error *err)
{
    EVENTS(UpdateGroupRequest) request = EVENTS_INIT(UPDATE_GROUP_REQUEST);
    if (config->push == NULL) {
        config->push = push;
    } else if (has_url(p, config->push->url, push->url) &&
               strcmp(config->push->token_secret, push->token_secret) == 0) {
        return 0;
    }
    config->push->url = push->url;
    config->push->token_secret = push->token_secret;
    request.config = config;
    return drs_remote_call(&p->remote, &events_group_service_update_method, &request, NULL, err);
}

/* The token is a secret of Catalyst, which drasi.secret-hosts knows as the store `catalyst`. */
static int check_token(const struct drs_connector *c, struct chassis_error *err)
{
    const char *url = drs_property(c, "url"), *token = drs_property(c, "token");
    bool tls = strncmp(url, "https://", 8) == 0;
    const char *authority = url + strcspn(url, "/");
    authority += strspn(authority, "/");
    struct host_port to;
    if (!host_port_split(chassis_view(authority, strcspn(authority, "/?#")), &to)) {
        to = (struct host_port){0};
    }
    unsigned port = to.has_port ? to.port : tls ? 443 : 80;
    return token[0] == '\0' ? 0
                            : drs_secret_hosts_check(c->options->secret_hosts, "catalyst", token,
                                                     to.host, port, err);
}

/* Viewers and the log get this error, so it leaves out the path and query of the URL. */
static void advise_operator(const struct publisher *p, const EVENTS(Push) * push, bool exists,
                            int rc, struct chassis_error *err)
{
    struct chassis_buf url = {0};
    config_redact_to_origin(chassis_view_str(push->url), &url);
    bool hides_path = config_redact_hides_path(chassis_buf_view(&url));
    chassis_error_set(err, rc,
                      "%san operator has to run: dctl groups %s %s/" GROUP
                      "%s --ordered --deliveries %d --push '%s'%s%s",
                      hides_path ? "with the reaction's whole URL, " : "",
                      exists ? "update" : "create", p->stream, exists ? "" : " --from earliest",
                      DELIVERIES_MAX, (const char *)url.data,
                      push->token_secret[0] != '\0' ? " --push-secret " : "", push->token_secret);
    chassis_buf_fini(&url);
}

static int open_webhook(void *data, struct chassis_error *err)
{
    struct publisher *p = data;
    EVENTS(Stream) stream;
    EVENTS(Group) *group = NULL;
    EVENTS(Push) push = EVENTS_INIT(PUSH);
    push.url = drs_property(p->connector, "url");
    push.token_secret = drs_property(p->connector, "token");
    int rc = check_token(p->connector, err);
    rc = rc == 0 ? open_catalyst(p, err) : rc;
    rc = rc == 0 ? drs_catalyst_stream(&p->remote, p->stream, true, &stream, err) : rc;
    rc = rc == 0 ? get_group(p, &group, err) : rc;
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return rc;
    }
    bool exists = rc == 0;
    rc = exists ? update_group(p, group->config, &push, err) : create_group(p, &push, err);
    if (rc == CHASSIS_PERMISSION_DENIED || rc == CHASSIS_UNAUTHENTICATED) {
        advise_operator(p, &push, exists, rc, err);
    }
    return rc;
}

/* Events go on into the stream while the webhook does not take them, so that is only a warning. */
static int check_webhook(void *data, struct chassis_error *err)
{
    struct publisher *p = data;
    EVENTS(Group) *group = NULL;
    int rc = get_group(p, &group, err);
    if (rc != 0) {
        return rc;
    }
    const char *trouble = group->push != NULL ? group->push->reason : "";
    if (trouble[0] == '\0' && group->dead_lettered != 0) {
        trouble = "events became dead letters";
    }
    if (trouble[0] != '\0') {
        drs_connector_warn(p->connector, "the webhook, group '%s/" GROUP "' of Catalyst: %s",
                           p->stream, trouble);
    } else if (p->troubled) {
        drs_connector_warn(p->connector, "%s", "");
    }
    p->troubled = trouble[0] != '\0';
    return 0;
}

static int delete_stream(struct publisher *p, struct chassis_error *err)
{
    EVENTS(DeleteStreamRequest) request = EVENTS_INIT(DELETE_STREAM_REQUEST);
    EVENTS(Stream) stream;
    request.name = p->stream;
    int rc = open_catalyst(p, err);
    rc = rc == 0 ? drs_catalyst_stream(&p->remote, p->stream, false, &stream, err) : rc;
    if (rc == 0) {
        rc = drs_remote_call(&p->remote, &events_stream_service_delete_method, &request, NULL, err);
    }
    if (rc == CHASSIS_PERMISSION_DENIED || rc == CHASSIS_UNAUTHENTICATED) {
        chassis_error_set(err, rc, "an operator has to run: dctl streams delete %s", p->stream);
    }
    return rc == CHASSIS_NOT_FOUND || rc == CHASSIS_CONFIG ? 0 : rc;
}

int drs_http_reaction(struct drs_connector *c, struct chassis_error *err)
{
    static const struct drs_sink sink = {open_webhook, find, send_events, check_webhook};
    /* Only this thread writes the warning, so it reads it without the lock. */
    struct publisher p = {.connector = c,
                          .troubled = strncmp(c->report.warning, "the webhook", 11) == 0};
    drs_webhook_stream(c->options->container, c->spec.name, p.stream);
    int rc = c->spec.deleting ? delete_stream(&p, err) : drs_deliver(c, &sink, &p, err);
    drs_remote_close(&p.remote);
    return rc;
}
