#include "drasi/mqtt/client.h"

#include <stdio.h>

#include "drasi/connectors/plugin.h"

static int wait_for(void *connector, int fd, short events, int timeout_ms)
{
    return drs_connector_wait(connector, fd, events, timeout_ms);
}

/* Of a failure before the broker's answer to the login. */
static int explain(const struct mqtt_client *m, int rc, struct chassis_error *err)
{
    if (rc != CHASSIS_UNAVAILABLE || strstr(m->trouble, "verif") != NULL) {
        return rc;
    }
    int port = m->options.port;
    if (!m->reached) {
        chassis_error_wrap(err, "cannot connect to port %d", port);
    } else if (!m->options.tls) {
        chassis_error_wrap(err, "port %d takes no login (if it needs TLS, set 'ssl')", port);
    } else {
        chassis_error_wrap(
            err, "port %d takes no login by TLS (if it has none, set 'port' or 'ssl')", port);
    }
    return rc;
}

int drs_mqtt_open(struct mqtt_client *m, struct drs_connector *c, enum mqtt_role role,
                  struct chassis_error *err)
{
    struct chassis_buf user = {0}, password = {0};
    char id[48];
    snprintf(id, sizeof id, DRS_MQTT_CLIENT_ID "%s", c->cluster_id, (unsigned long long)c->spec.id,
             role == MQTT_RETAINED ? "r" : "");
    struct mqtt_options o = {.host = drs_property(c, "host"),
                             .id = id,
                             .port = (int)drs_value_get(c->properties, "port").integer,
                             .persistent = role == MQTT_SESSION,
                             .tls = strcmp(drs_property(c, "ssl"), "disable") != 0,
                             .ca = c->options->sources_ca,
                             .ca_key = "drasi.sources.ca",
                             .timeout_ms = c->options->sources_timeout_ms,
                             .wait = wait_for,
                             .data = c};
    int rc = drs_plugin_check_secrets(c, o.host, (unsigned)o.port, err);
    if (rc == 0 && (rc = drs_property_secret(c, "user", &user, err)) == 0 &&
        (rc = drs_property_secret(c, "password", &password, err)) == 0) {
        o.user = (const char *)user.data;
        o.password = (const char *)password.data;
        rc = explain(m, mqtt_open(m, &o, err), err);
    }
    chassis_secret_wipe(&user);
    chassis_secret_wipe(&password);
    return rc;
}

/* A former leader would take the session from the present one. */
int drs_mqtt_log_in(struct mqtt_client *m, struct chassis_error *err)
{
    int rc = drs_connector_confirm_leader(m->options.data, err);
    return rc != 0 ? rc : explain(m, mqtt_log_in(m, err), err);
}

int drs_mqtt_subscribe(struct mqtt_client *m, struct chassis_error *err)
{
    const struct drs_connector *c = m->options.data;
    struct drs_list patterns = drs_value_get(c->properties, "topics").list;
    const char **filters = DRS_NEW(&m->arena, const char *, patterns.count);
    size_t n = 0;
    for (size_t i = 0; i < patterns.count; i++) {
        /* A shared subscription has no retained messages, and would take live ones from its group. */
        if (m->options.persistent || !mqtt_is_shared(patterns.items[i].text)) {
            filters[n++] = mqtt_filter_of(patterns.items[i].text, &m->arena);
        }
    }
    return mqtt_subscribe(m, filters, n, err);
}
