/* The configuration of the bridge to MQTT, its plugin and its check.
 *
 * Threads: the loop. Ownership: the caller's memory, zeroed at first.
 */
#ifndef CAT_MQTT_MQTT_H
#define CAT_MQTT_MQTT_H

#include <chassis/chassis.h>

#include "catalyst/mqtt/plugin.h"

struct cat_mqtt {
    struct cat_mqtt_options options;
    const struct cat_mqtt_plugin *plugin; /* NULL = there is no bridge */
    struct cat_bridge *bridge;            /* of the term */
    struct chassis_error unusable;        /* why there is none, although it is configured */
    bool broker_is_private;               /* the other nodes of its cluster cannot reach it */
    bool abandoned;                       /* this leader has no bridge, and an earlier one had */
};
extern const struct chassis_config_key cat_mqtt_keys[];

/* The validator of catalyst.mqtt. `data` is the struct cat_mqtt. */
int cat_mqtt_validate(struct chassis *c, void *data, struct chassis_error *err);
/* In a runner's start, before the first term. */
void cat_mqtt_configure(struct cat_mqtt *mqtt, struct chassis *c);
void cat_mqtt_open(struct cat_mqtt *mqtt, struct cat_broker *broker, struct cat_groups *groups);
/* `closed` may run at once. */
void cat_mqtt_close(struct cat_mqtt *mqtt, void (*closed)(void *data), void *data);
void cat_mqtt_fini(struct cat_mqtt *mqtt);

#endif
