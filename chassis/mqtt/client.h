/* A connection of libmosquitto, with MQTT 3.1.1 or 5.
 *
 * Invariants: nothing is sent but by mqtt_send. So the caller decides when the messages that it has
 * received are acknowledged.
 * Threads: one, which blocks. Ownership: the texts of the options are borrowed by mqtt_open only.
 */
#ifndef CHASSIS_MQTT_CLIENT_H
#define CHASSIS_MQTT_CLIENT_H

#include <chassis/arena.h>
#include <chassis/buf.h>
#include <chassis/error.h>

enum { MQTT_PAYLOAD_MAX = 1 << 20 }; /* one byte more is kept of a larger one */

struct mqtt_message {
    struct chassis_view topic, payload;
    uint16_t packet_id; /* 0: it has QoS 0 */
    bool retained;
    bool resent;                      /* it has the flag DUP */
    struct chassis_view content_type; /* of MQTT 5; empty = none */
};

struct mqtt_publication {
    const char *topic;
    struct chassis_view payload;
    bool retain;
    /* MQTT 3.1.1 lacks these two. */
    const char *content_type; /* NULL = none */
    uint32_t expiry_s;        /* 0 = never */
};

struct mqtt_options {
    const char *host, *id;
    int port;
    bool persistent; /* it has a session, and subscribes with QoS 1 instead of 0 */
    bool tls, version_5;
    const char *user, *password, *ca; /* each may be NULL or empty */
    const char *ca_key;               /* the setting that an error names */
    uint64_t timeout_ms;              /* for each answer of the broker */
    /* As poll for one descriptor: 1, 0, or an error that ends the call. */
    int (*wait)(void *data, int fd, short events, int timeout_ms);
    void *data;
};

/* Zeroed, it can be closed. */
struct mqtt_client {
    struct mqtt_options options;
    bool reached; /* by TCP */
    bool accepted, refused, has_session, subscribed, echoed, published;
    bool qos_0;         /* the broker has granted no more, although QoS 1 was asked for */
    const char *denial; /* with `published`: why the broker has refused the message; else NULL */
    bool denial_may_pass;
    bool no_subscriber; /* with `published`: the broker has accepted the message for nobody */
    /* Received since mqtt_clear. */
    struct mqtt_message *messages;
    size_t n, bytes;
    char trouble[200]; /* the first error that the library has logged */

    struct chassis_arena arena;
    struct chassis_buf received; /* holds `messages` */
    struct chassis_buf filters;  /* of the last subscription, each with a NUL */
    struct mosquitto *mosq;
    uint64_t until_ms; /* for the answer that is awaited */
    int echo_id;
    uint8_t retain_available;
    bool resent; /* of the message that is being read */
    struct chassis_error error;
};

/* Returns when the broker can be reached. */
int mqtt_open(struct mqtt_client *m, const struct mqtt_options *options, struct chassis_error *err);
/* Returns when the broker has accepted the client. */
int mqtt_log_in(struct mqtt_client *m, struct chassis_error *err);
void mqtt_close(struct mqtt_client *m);
/* `subscribed` is set when the answer has come. */
int mqtt_subscribe(struct mqtt_client *m, const char *const *filters, size_t n,
                   struct chassis_error *err);
int mqtt_unsubscribe(struct mqtt_client *m, const char *filter, struct chassis_error *err);
/* With QoS 1, one at a time. `published` is set when the broker has answered. */
int mqtt_publish(struct mqtt_client *m, const struct mqtt_publication *p,
                 struct chassis_error *err);
/* `echoed` is set when the broker has answered. What it had to send at once has come by then. */
int mqtt_echo(struct mqtt_client *m, struct chassis_error *err);
/* Waits so long for the first packet, and takes what is at hand until it has `max` messages. */
int mqtt_receive(struct mqtt_client *m, int timeout_ms, size_t max, struct chassis_error *err);
int mqtt_send(struct mqtt_client *m, struct chassis_error *err);
void mqtt_clear(struct mqtt_client *m);

/* Any thread. What is no valid topic matches nothing. */
bool mqtt_is_filter(const char *text);
bool mqtt_matches(const char *filter, const char *topic);

#endif
