/* The bridge to an MQTT broker, as the plugin catalyst-mqtt.so offers it.
 *
 * Invariants: a message is acknowledged after it is stored, and a command after the broker has it.
 * Threads: the loop. Ownership: the options are borrowed until `closed`.
 */
#ifndef CAT_MQTT_PLUGIN_H
#define CAT_MQTT_PLUGIN_H

#include <chassis/config.h>

#include "base/host_port.h"
#include "catalyst/groups/groups.h"

#define CAT_MQTT_KEYS(KEY)                                                                         \
    KEY(url, STRING, "catalyst.mqtt.url", "",                                                      \
        "A broker to bridge, as mqtt://host:port or mqtts://host:port; or none.")                  \
    KEY(version, ENUM, "catalyst.mqtt.version", "5",                                               \
        "Of MQTT. With 3.1.1 a broker confirms even the commands that it denies.",                 \
        .choices = CONFIG_CHOICES("5", "3.1.1"))                                                   \
    KEY(user, STRING, "catalyst.mqtt.user", "", "The user at that broker.")                        \
    KEY(password_secret, STRING, "catalyst.mqtt.password-secret", "",                              \
        "The name of the secret with that user's password.")                                       \
    KEY(ca, STRING, "catalyst.mqtt.ca", "",                                                        \
        "File with the authorities of the broker; empty = those of the system.")                   \
    KEY(client_id, STRING, "catalyst.mqtt.client-id", "draft-catalyst",                            \
        "Names the session. Each bridge of one broker needs its own.")                             \
    KEY(subscribe, LIST, "catalyst.mqtt.subscribe", NULL,                                          \
        "Filters of the topics whose messages become events.")                                     \
    KEY(stream, STRING, "catalyst.mqtt.stream", "default", "The stream for those events.")         \
    KEY(publish, LIST, "catalyst.mqtt.publish", NULL,                                              \
        "Filters of the topics that events of the type mqtt.publish may go to.")                   \
    KEY(commands, STRING, "catalyst.mqtt.commands", "commands", "The stream with those events.")   \
    KEY(retry_ms, DURATION, "catalyst.mqtt.retry-time", "5m",                                      \
        "How long a command is retried while its topic has no subscriber; 0 = it needs none.",     \
        .min = 0, .max = 86400000)                                                                 \
    KEY(heartbeat_ms, DURATION, "catalyst.mqtt.heartbeat", "0",                                    \
        "Store a heartbeat each time the bridge has been connected for so long; 0 = never.",       \
        .min = 0, .max = 86400000)                                                                 \
    KEY(allows_qos_0, BOOL, "catalyst.mqtt.allow-qos-0", "false",                                  \
        "Stay healthy although messages arrive with QoS 0, which an outage of the bridge loses.")  \
    KEY(stores_repeats, BOOL, "catalyst.mqtt.store-possible-repeats", "false",                     \
        "After a crash of the broker, store what may be a repeat, with the attribute mqttrepeat.")

enum { CAT_MQTT_5, CAT_MQTT_3_1_1 };

#define CAT_MQTT_ROW_KEY chassis_view_str("mqtt") /* of CAT_ROW_SITE_ROUTES */

struct cat_mqtt_options {
    CONFIG_FIELDS(CAT_MQTT_KEYS)
    struct host_port address;
    bool tls;
    struct chassis_buf password;
    struct chassis_executor *loop;
    struct chassis_logger *log;
    struct chassis_counter *stored, *repeated, *skipped, *ignored, *published, *denied, *retried;
    struct chassis_gauge *connected;
    struct cat_broker *broker; /* these two are of the term */
    struct cat_groups *groups;
};

struct cat_bridge;
struct cat_mqtt_plugin {
    const char *version; /* must be that of the program */
    int (*check_filters)(const struct cat_mqtt_options *options, struct chassis_error *err);
    int (*open)(const struct cat_mqtt_options *options, struct cat_bridge **ret_bridge,
                struct chassis_error *err);
    /* Before the groups close. `closed` runs later. */
    void (*close)(struct cat_bridge *bridge, void (*closed)(void *data), void *data);
    void (*append_problem)(struct cat_bridge *bridge, struct chassis_buf *out); /* if it has one */
};
extern const struct cat_mqtt_plugin cat_mqtt_plugin;

#endif
