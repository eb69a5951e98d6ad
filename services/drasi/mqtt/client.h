/* The MQTT client of a source, and what the files of this folder share. Threads: the connector's. */
#ifndef DRS_MQTT_CLIENT_H
#define DRS_MQTT_CLIENT_H

#include "drasi/connectors/connector.h"
#include "mqtt/client.h"

enum mqtt_role {
    MQTT_SESSION,
    MQTT_DROP,     /* the broker will drop the session */
    MQTT_RETAINED, /* another client without a session, which subscribes with QoS 0 */
};

/* As in mqtt/client.h, with the properties of the source. */
int drs_mqtt_open(struct mqtt_client *m, struct drs_connector *c, enum mqtt_role role,
                  struct chassis_error *err);
int drs_mqtt_log_in(struct mqtt_client *m, struct chassis_error *err);
int drs_mqtt_subscribe(struct mqtt_client *m, struct chassis_error *err);

/* --- message.c --- */

struct drs_feed_change;
/* The filter for the broker, with '+' for each named level. */
char *mqtt_filter_of(struct chassis_view pattern, struct chassis_arena *arena);
bool mqtt_is_shared(struct chassis_view pattern);
/* If the topic fits a pattern, the named levels of the first such become properties. */
bool mqtt_topic_match(struct drs_list patterns, struct chassis_view topic,
                      struct chassis_arena *arena, struct drs_map *properties);
void mqtt_message_read(const struct mqtt_message *message, struct drs_list patterns,
                       struct chassis_arena *arena, struct drs_feed_change *change);

/* --- retained.c --- */

/* The messages that the session has had since it subscribed. Zeroed, it is empty. */
struct mqtt_seen {
    void *hashes; /* a tree of tsearch */
    size_t n_retained;
};
void mqtt_seen_add(struct mqtt_seen *seen, const struct mqtt_message *message);
/* The session has had this message, or a live one of its topic. */
bool mqtt_seen_covers(const struct mqtt_seen *seen, const struct mqtt_message *retained);
void mqtt_seen_clear(struct mqtt_seen *seen);

/* Nodes that may have missed a message. */
struct mqtt_doubts {
    size_t n_retained; /* messages that were compared */
    size_t n_differing, n_unretained;
    char first[64]; /* its topic */
};
struct drs_feed;
int mqtt_compare(const struct drs_feed *feed, const struct mqtt_message *retained,
                 struct chassis_arena *arena, struct mqtt_doubts *doubts,
                 struct chassis_error *err);
/* Counts the stored nodes whose topics were not seen. */
int mqtt_count_unretained(struct drs_feed *feed, const struct mqtt_seen *seen,
                          struct mqtt_doubts *doubts, struct chassis_error *err);

/* --- filters.c --- */

/* Deletes the stored nodes that fit no filter, and gives the others their named levels. Counts all
 * that a source MQTT has made with this label. */
int mqtt_fit_nodes(struct drs_feed *feed, size_t *ret_n_nodes, struct chassis_error *err);

#endif
