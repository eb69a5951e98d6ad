#include "catalyst/mqtt/mqtt.h"

#include <stdio.h>

#include <chassis/consensus.h>
#include <chassis/metrics.h>
#include <chassis/plugin/secret_store.h>

#include "catalyst/broker/catalog.h"
#include "net/bind.h"
#include "net/resolver.h"
#include "os/plugins.h"
#include "runtime/runtime.h"

#define PLUGIN "/catalyst-mqtt.so"

enum { PLAIN_PORT = 1883, TLS_PORT = 8883 };

CONFIG_TABLE(cat_mqtt_keys, cat_mqtt_options, CAT_MQTT_KEYS);

static bool parse_url(struct cat_mqtt_options *o)
{
    o->tls = strncmp(o->url, "mqtts", strlen("mqtts")) == 0;
    const char *scheme = o->tls ? "mqtts://" : "mqtt://";
    if (strncmp(o->url, scheme, strlen(scheme)) != 0 || strchr(o->url, '@') != NULL) {
        return false;
    }
    const char *host = o->url + strlen(scheme);
    if (!host_port_split(chassis_view(host, strcspn(host, "/")), &o->address)) {
        return false;
    }
    if (!o->address.has_port) {
        o->address.port = o->tls ? TLS_PORT : PLAIN_PORT;
    }
    return o->address.host[0] != '\0';
}

static bool is_loopback(const char *host)
{
    struct host_port name = {0};
    struct net_addresses found;
    snprintf(name.host, sizeof name.host, "%s", host);
    return net_lookup_numeric(&name, &found) ? net_is_loopback(&found.list[0].any)
                                             : strcmp(host, "localhost") == 0;
}

static int load_plugin(const struct cat_mqtt_plugin **ret_plugin, struct chassis_error *err)
{
    char directory[PATH_MAX], path[PATH_MAX + sizeof PLUGIN];
    void *symbol;
    if (chassis_os_plugin_directory(NULL, "catalyst.mqtt.url", directory, err) != 0) {
        return err->code;
    }
    snprintf(path, sizeof path, "%s" PLUGIN, directory);
    if (chassis_os_plugin_load(path, "cat_mqtt_plugin", &symbol, err) != 0) {
        return chassis_error_wrap(
            err, "restart Catalyst once the package draft-catalyst-mqtt is installed");
    }
    const struct cat_mqtt_plugin *plugin = symbol;
    if (strcmp(plugin->version, DRAFT_VERSION) != 0) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "'%s' was of another release when Catalyst started", path);
    }
    *ret_plugin = plugin;
    return 0;
}

static enum chassis_check_state check(void *data, struct chassis_buf *ret_why)
{
    struct cat_mqtt *mqtt = data;
    size_t before = ret_why->len;
    if (mqtt->bridge != NULL) {
        mqtt->plugin->append_problem(mqtt->bridge, ret_why);
    } else if (mqtt->broker_is_private) {
        chassis_buf_append_str(
            ret_why,
            "only the leader runs the bridge, so nobody reads the broker of this machine: give "
            "all nodes the address of one broker as catalyst.mqtt.url");
    } else if (mqtt->unusable.code != 0) {
        chassis_buf_append_str(ret_why, mqtt->unusable.text);
    }
    return ret_why->len != before ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

static enum chassis_check_state check_settings(void *data, struct chassis_buf *ret_why)
{
    const struct cat_mqtt *mqtt = data;
    if (!mqtt->abandoned) {
        return CHASSIS_CHECK_OK;
    }
    chassis_buf_append_str(ret_why,
                           "an earlier leader ran a bridge to MQTT, and this one has none: "
                           "give all nodes the same catalyst.mqtt, or the url 'none'");
    return CHASSIS_CHECK_DEGRADED;
}

static struct chassis_counter *messages_that_are(const char *outcome)
{
    return chassis_counter("catalyst_mqtt_messages_total", "Messages from and to the MQTT broker.",
                           &(struct chassis_label){"outcome", outcome}, 1);
}

int cat_mqtt_validate(struct chassis *c, void *data, struct chassis_error *err)
{
    struct cat_mqtt_options *o = &((struct cat_mqtt *)data)->options;
    const struct cat_mqtt_plugin *plugin = NULL;
    bool has_filters = o->subscribe.n + o->publish.n != 0;
    if (strcmp(o->url, "none") == 0 || (o->url[0] == '\0' && !has_filters)) {
        return 0;
    }
    if (!parse_url(o) || !has_filters) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "catalyst.mqtt needs subscribe or publish, and a url as "
                                 "mqtt://HOST:PORT or mqtts://HOST:PORT");
    }
    if (o->ca[0] != '\0' && !o->tls) {
        return chassis_error_set(err, CHASSIS_CONFIG, "catalyst.mqtt.ca needs a url with mqtts://");
    }
    load_plugin(&plugin, &(struct chassis_error){0}); /* the start reports a missing one */
    return plugin != NULL ? plugin->check_filters(o, err) : 0;
}

/* A board far away must keep its link, so a missing plugin or secret only degrades it. */
void cat_mqtt_configure(struct cat_mqtt *mqtt, struct chassis *c)
{
    struct cat_mqtt_options *o = &mqtt->options;
    if (strcmp(o->url, "none") == 0) {
        return;
    }
    if (o->url[0] == '\0') {
        if (chassis_consensus(c) != NULL) {
            chassis_with_check(c, "mqtt_settings", check_settings, mqtt);
        }
        return;
    }
    mqtt->broker_is_private = chassis_consensus(c) != NULL && is_loopback(o->address.host) &&
                              !is_loopback(chassis_runtime_settings(c)->bind_address);
    o->loop = chassis_loop(c);
    o->log = chassis_log_module("catalyst.mqtt");
    o->stored = messages_that_are("stored");
    o->repeated = messages_that_are("repeated");
    o->skipped = messages_that_are("skipped");
    o->ignored = messages_that_are("ignored");
    o->published = messages_that_are("published");
    o->denied = messages_that_are("denied");
    o->retried = messages_that_are("retried");
    o->connected =
        chassis_gauge("catalyst_mqtt_connected", "1 while the bridge to MQTT works.", NULL, 0);
    chassis_with_check(c, "mqtt", check, mqtt);
    if (o->password_secret[0] != '\0' &&
        chassis_secret(c, o->password_secret, &o->password, &mqtt->unusable) != 0) {
        chassis_error_wrap(&mqtt->unusable, "restart Catalyst once it can read the password");
    }
    if (mqtt->unusable.code != 0 || load_plugin(&mqtt->plugin, &mqtt->unusable) != 0) {
        chassis_log_error(o->log, "there is no bridge to MQTT", chassis_f_err(&mqtt->unusable));
    }
}

void cat_mqtt_open(struct cat_mqtt *mqtt, struct cat_broker *broker, struct cat_groups *groups)
{
    if (mqtt->plugin != NULL) {
        mqtt->options.broker = broker;
        mqtt->options.groups = groups;
        chassis_error_clear(&mqtt->unusable);
        mqtt->plugin->open(&mqtt->options, &mqtt->bridge, &mqtt->unusable);
    } else {
        mqtt->abandoned = cat_catalog_get(cat_broker_catalog(broker), CAT_ROW_SITE_ROUTES,
                                          CAT_MQTT_ROW_KEY, &(struct chassis_view){0}) == 0;
    }
}

void cat_mqtt_close(struct cat_mqtt *mqtt, void (*closed)(void *data), void *data)
{
    struct cat_bridge *bridge = mqtt->bridge;
    mqtt->bridge = NULL;
    mqtt->abandoned = false;
    if (bridge != NULL) {
        mqtt->plugin->close(bridge, closed, data);
    } else {
        closed(data);
    }
}

void cat_mqtt_fini(struct cat_mqtt *mqtt)
{
    chassis_secret_wipe(&mqtt->options.password);
}
