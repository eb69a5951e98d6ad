/* Connections to the broker, and the session that it keeps between them.
 *
 * A subscription brings the retained messages again, so it is repeated only if it may be missing.
 * That doubt is saved before a login, at which the broker may make an empty session.
 */
#include "base/backoff.h"
#include "catalyst/broker/codec.h"
#include "catalyst/mqtt/internal.h"
#include "os/os.h"

enum {
    TIMEOUT_MS = 20000,
    POLL_MS = 1000,
    PAUSE_MIN_MS = 100,
    PAUSE_MAX_MS = 5000,
    STEADY_MS = 2 * PAUSE_MAX_MS,
    BRIEF_MAX = 3,           /* connections in a row that are not steady */
    BACKLOG_MAX_MS = 120000, /* under steady traffic, no echo may return without a message */
    BATCH_MAX = 500
};

/* ---- on the loop ---- */

int cat_session_load(struct cat_bridge *b, struct chassis_error *err)
{
    struct chassis_view bytes;
    for (size_t i = 0; i < b->o->subscribe.n; i++) {
        const char *filter = b->o->subscribe.items[i];
        chassis_buf_append(&b->filters, filter, strlen(filter) + 1);
    }
    if (cat_catalog_get(cat_broker_catalog(b->o->broker), CAT_ROW_SITE_ROUTES, CAT_MQTT_ROW_KEY,
                        &bytes) == 0 &&
        cat_row_decode(&cat_mqtt_row_layout, bytes, NULL, 0, &b->row, err) != 0) {
        return err->code;
    }
    chassis_buf_append_view(&b->old_filters, b->row.filters);
    b->row.filters = chassis_buf_view(&b->old_filters);
    if (chassis_view_eq(b->row.filters, chassis_buf_view(&b->filters))) {
        b->subscribed = b->row.subscribed;
    } else {
        b->row.filters_ns = 0;
        b->row.heard = 0;
    }
    return 0;
}

static void on_saved(struct cat_commit *commit)
{
    struct chassis_error err = {0};
    cat_bridge_end_step(chassis_container_of(commit, struct cat_bridge, commit),
                        commit->status != 0 ? cat_commit_error(commit, &err) : 0, &err);
}

/* Ends the step. Attempts that keep failing change nothing, and so write nothing. */
static void save(struct cat_bridge *b)
{
    struct cat_catalog *catalog = cat_broker_catalog(b->o->broker);
    struct chassis_error err = {0};
    struct chassis_buf bytes = {0};
    struct chassis_view saved = {0};
    b->unsaved = false;
    cat_row_encode(&cat_mqtt_row_layout, &b->row, &bytes);
    const struct cat_change change = {CAT_ROW_SITE_ROUTES, CAT_MQTT_ROW_KEY,
                                      chassis_buf_view(&bytes)};
    cat_catalog_get(catalog, change.kind, change.key, &saved);
    b->commit = (struct cat_commit){.done = on_saved};
    if (chassis_view_eq(saved, change.value) ||
        cat_catalog_commit(catalog, &change, 1, &b->commit, &err) != 0) {
        cat_bridge_end_step(b, err.code, &err);
    }
    chassis_buf_fini(&bytes);
}

static void save_doubt(struct cat_bridge *b)
{
    b->row.subscribed = false;
    save(b);
}

static void save_new_session(struct cat_bridge *b)
{
    if (b->row.filters.len != 0) {
        b->row.lost_ns = cat_clock_wall(cat_broker_clock(b->o->broker));
        chassis_log_warn(b->o->log, "the MQTT broker has lost the session");
    }
    chassis_base_random_bytes(&b->row.session, sizeof b->row.session);
    b->row.session |= 1;
    b->n_recent = 0;
    save(b);
}

static void schedule_heartbeat(struct cat_bridge *b)
{
    b->heartbeat_ns = chassis_os_monotonic_ns() + b->o->heartbeat_ms * CHASSIS_NS_PER_MS;
    b->heartbeat_asked = false;
}

static void report_working(struct cat_bridge *b)
{
    chassis_log_info(b->o->log, "connected to the MQTT broker", chassis_f_str("url", b->o->url));
    chassis_gauge_set(b->o->connected, 1);
    b->working = b->row.subscribed = true;
    schedule_heartbeat(b);
    b->row.filters = chassis_buf_view(&b->filters);
    b->row.qos_0 = b->client.qos_0;
    if (b->row.filters_ns == 0) {
        b->row.filters_ns = cat_clock_wall(cat_broker_clock(b->o->broker));
    }
    save(b);
}

static void report_failure(struct cat_bridge *b)
{
    chassis_error_wrap(&b->error, "no bridge to %s", b->o->url);
    if (!b->stopping && (b->working || b->problem.code != b->error.code)) {
        chassis_log_warn(b->o->log, "the bridge to MQTT is down", chassis_f_err(&b->error));
    }
    chassis_gauge_set(b->o->connected, 0);
    b->working = b->got_qos_0 = false;
    b->problem = b->error;
    cat_bridge_commands_leave(b);
}

/* ---- on the thread ---- */

static bool is_wanted(const struct cat_bridge *b, const char *filter)
{
    for (size_t i = 0; i < b->o->subscribe.n; i++) {
        if (strcmp(b->o->subscribe.items[i], filter) == 0) {
            return true;
        }
    }
    return false;
}

static int subscribe(struct cat_bridge *b)
{
    for (size_t at = 0; at < b->row.filters.len;) {
        const char *filter = (const char *)b->row.filters.data + at;
        at += strlen(filter) + 1;
        if (!is_wanted(b, filter) && mqtt_unsubscribe(&b->client, filter, &b->error) != 0) {
            return b->error.code;
        }
    }
    return mqtt_subscribe(&b->client, b->o->subscribe.items, b->o->subscribe.n, &b->error);
}

static int ask_for_echo(struct cat_bridge *b)
{
    b->backlog = BACKLOG_QUIET;
    return mqtt_echo(&b->client, &b->error);
}

static int begin_backlog(struct cat_bridge *b)
{
    b->backlog_ns = b->listened_ns = chassis_os_monotonic_ns();
    return ask_for_echo(b);
}

/* Call it after each read. What has arrived during a stall is a backlog, but has no repeats. */
static int detect_stall(struct cat_bridge *b)
{
    uint64_t before_ns = b->listened_ns;
    b->listened_ns = chassis_os_monotonic_ns();
    if (b->listened_ns <= before_ns + CAT_MQTT_STALL_NS || b->backlog != BACKLOG_OVER ||
        b->o->subscribe.n == 0) {
        return 0;
    }
    b->repeat_from = UINT64_MAX;
    return begin_backlog(b);
}

static int follow_backlog(struct cat_bridge *b)
{
    const struct mqtt_client *m = &b->client;
    if (b->backlog == BACKLOG_QUIET && m->n != 0) {
        b->backlog = BACKLOG_FLOWING;
    }
    bool timed_out = b->repeat_from == UINT64_MAX &&
                     b->listened_ns > b->backlog_ns + BACKLOG_MAX_MS * CHASSIS_NS_PER_MS;
    if (timed_out || (b->backlog == BACKLOG_QUIET && m->echoed)) {
        b->backlog = BACKLOG_OVER;
    }
    return b->backlog == BACKLOG_FLOWING && m->echoed ? ask_for_echo(b) : 0;
}

/* Stores a heartbeat that is due, once the broker has answered an echo. It thus follows the messages
 * of its period. A backlog has echoes of its own. */
static int advance_heartbeat(struct cat_bridge *b)
{
    if (!b->working || b->o->heartbeat_ms == 0 || b->backlog != BACKLOG_OVER ||
        chassis_os_monotonic_ns() < b->heartbeat_ns) {
        return 0;
    }
    if (!b->heartbeat_asked) {
        b->heartbeat_asked = true;
        return mqtt_echo(&b->client, &b->error);
    }
    if (!b->client.echoed) {
        return 0;
    }
    int rc = cat_bridge_run(b, cat_messages_store_heartbeat);
    schedule_heartbeat(b);
    return rc;
}

static bool log_in(struct cat_bridge *b)
{
    const struct cat_mqtt_options *o = b->o;
    struct mqtt_client *m = &b->client;
    const struct mqtt_options options = {.host = o->address.host,
                                         .id = o->client_id,
                                         .port = o->address.port,
                                         .persistent = true,
                                         .tls = o->tls,
                                         .user = o->user,
                                         .password = (const char *)o->password.data,
                                         .ca = o->ca,
                                         .ca_key = "catalyst.mqtt.ca",
                                         .timeout_ms = TIMEOUT_MS,
                                         .wait = cat_bridge_wait,
                                         .version_5 = o->version == CAT_MQTT_5,
                                         .data = b};
    if (mqtt_open(m, &options, &b->error) != 0 || cat_bridge_run(b, save_doubt) != 0) {
        return false;
    }
    bool accepted = mqtt_log_in(m, &b->error) == 0;
    if (!accepted && !m->refused && options.version_5 && m->trouble[0] == '\0') {
        chassis_error_wrap(&b->error, "no login (without MQTT 5, set catalyst.mqtt.version)");
    }
    b->subscribed &= m->has_session || m->refused;
    if (!accepted ||
        ((!m->has_session || b->row.session == 0) && cat_bridge_run(b, save_new_session) != 0)) {
        return false;
    }
    b->last_packet_id = b->ids_in_a_row = 0;
    b->repeat_from = b->n_recent != 0 ? 0 : UINT64_MAX;
    b->backlog = BACKLOG_OVER;
    b->listened_ns = chassis_os_monotonic_ns();
    if (m->has_session && b->o->subscribe.n != 0 && begin_backlog(b) != 0) {
        return false;
    }
    m->subscribed = b->subscribed && !b->row.qos_0; /* the broker may grant more by now */
    return m->subscribed || subscribe(b) == 0;
}

/* Sending anything would acknowledge what was received. So if the stream refuses, the connection
 * ends, and the broker repeats those messages on the next. */
static bool exchange(struct cat_bridge *b)
{
    struct mqtt_client *m = &b->client;
    if (m->n == 0 &&
        (mqtt_send(m, &b->error) != 0 || mqtt_receive(m, POLL_MS, BATCH_MAX, &b->error) != 0)) {
        return false;
    }
    b->subscribed = m->subscribed;
    if (detect_stall(b) != 0 || (m->n != 0 && cat_bridge_run(b, cat_messages_store) != 0) ||
        (b->unsaved && cat_bridge_run(b, save) != 0) || follow_backlog(b) != 0) {
        return false;
    }
    mqtt_clear(m);
    if (!b->working && m->subscribed &&
        (cat_bridge_commands_join(b) != 0 || cat_bridge_run(b, report_working) != 0)) {
        return false;
    }
    return advance_heartbeat(b) == 0 && cat_bridge_commands_advance(b) == 0;
}

void cat_session_keep_up(struct cat_bridge *b)
{
    bool recalled = b->o->subscribe.n == 0;
    unsigned brief = 0;
    for (unsigned failures = 0; !b->stopping; failures++) {
        uint64_t steady_ns = chassis_os_monotonic_ns() + STEADY_MS * CHASSIS_NS_PER_MS;
        chassis_error_set(&b->error, CHASSIS_CANCELLED, "Catalyst is stopping");
        recalled = recalled || cat_bridge_run(b, cat_messages_recall) == 0;
        for (bool open = recalled && log_in(b); open;) {
            open = exchange(b);
        }
        mqtt_close(&b->client);
        brief = b->working && chassis_os_monotonic_ns() < steady_ns ? brief + 1 : 0;
        failures = b->working ? brief : failures;
        if (brief > BRIEF_MAX && b->error.code == CHASSIS_UNAVAILABLE) {
            chassis_error_wrap(&b->error, "each connection ends soon (has another bridge the same "
                                          "catalyst.mqtt.client-id?)");
        }
        cat_bridge_run(b, report_failure);
        cat_bridge_wait(b, -1, 0, (int)backoff_ceiling(PAUSE_MIN_MS, PAUSE_MAX_MS, failures));
    }
}
