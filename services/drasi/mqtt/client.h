/* A connection of libmosquitto, with MQTT 3.1.1.
 *
 * Invariants: nothing is sent but by mqtt_send. So the caller decides when the messages that it has
 * received are acknowledged.
 * Threads: the connector's.
 */
#ifndef DRS_MQTT_CLIENT_H
#define DRS_MQTT_CLIENT_H

#include "drasi/connectors/connector.h"

enum { MQTT_PAYLOAD_MAX = 1 << 20 }; /* one byte more is kept of a larger one */

struct mqtt_message {
    struct chassis_view topic, payload;
    uint16_t packet_id; /* 0: it has QoS 0 */
    bool retained;
};

enum mqtt_role {
    MQTT_SESSION,
    MQTT_DROP,     /* the broker will drop the session */
    MQTT_RETAINED, /* another client without a session, which subscribes with QoS 0 */
};

/* Zeroed, it can be closed. */
struct mqtt_client {
    struct drs_connector *connector;
    enum mqtt_role role;
    bool accepted, refused, has_session, subscribed;
    bool echoed; /* see mqtt_echo */
    /* Received since mqtt_clear. */
    struct mqtt_message *messages;
    size_t n, bytes;

    struct chassis_arena arena;
    struct mosquitto *mosq;
    uint64_t until_ms; /* for the answer that is awaited */
    int echo_id;
    bool reached; /* by TCP */
    struct chassis_error error;
    char trouble[200]; /* the first error that the library has logged */
};

/* Returns when the broker can be reached. */
int mqtt_open(struct mqtt_client *m, struct drs_connector *c, enum mqtt_role role,
              struct chassis_error *err);
/* Returns when the broker has accepted the client. */
int mqtt_log_in(struct mqtt_client *m, struct chassis_error *err);
void mqtt_close(struct mqtt_client *m);
/* To the topics of the source. `subscribed` is set when the answer has come. */
int mqtt_subscribe(struct mqtt_client *m, struct chassis_error *err);
/* `echoed` is set when the broker has answered. What it had to send at once has come by then. */
int mqtt_echo(struct mqtt_client *m, struct chassis_error *err);
/* Waits so long for the first packet, and takes what is at hand until it has `max` messages. */
int mqtt_receive(struct mqtt_client *m, int timeout_ms, size_t max, struct chassis_error *err);
int mqtt_send(struct mqtt_client *m, struct chassis_error *err);
void mqtt_clear(struct mqtt_client *m);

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

struct drs_feed;
/* Returns 1 if the stored node is as this change would leave it. */
int mqtt_is_stored(const struct drs_feed *feed, const struct drs_feed_change *change,
                   struct chassis_error *err);

/* --- filters.c --- */

/* Deletes the stored nodes that fit no filter, and gives the others their named levels. Counts all
 * that a source MQTT has made with this label. */
int mqtt_fit_nodes(struct drs_feed *feed, size_t *ret_n_nodes, struct chassis_error *err);

#endif
