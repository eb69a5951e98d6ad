/* The meaning of the settings: the URL, the table of topics, and the properties of librdkafka.
 * Pure. The service has this part too, so that --check-config needs no plugin.
 *
 * Threads: any. Ownership: results point into the settings.
 */
#ifndef CHASSIS_BROKER_KAFKA_SETTINGS_H
#define CHASSIS_BROKER_KAFKA_SETTINGS_H

#include "broker/kafka/plugin.h"

#define KAFKA_KEY "brokers.catalyst."

/* One type, or all types that begin with a text. */
struct kafka_types {
    struct chassis_view text;
    bool prefix;
};
/* A prefix ends in `*`, `.>` or `/>`. */
struct kafka_types kafka_types_parse(struct chassis_view pattern);
bool kafka_types_match(struct kafka_types types, struct chassis_view type);

/* Whether the scheme is kafka or begins with kafka+. `url` may be NULL. */
bool kafka_is_url(const char *url);
bool kafka_url_has_tls(const char *url);
/* "host:port,…" of a valid URL. */
const char *kafka_url_servers(const char *url);

/* Appends a line for each mistake. `url_key` is the key that has the URL. */
void kafka_settings_check(const struct kafka_settings *s, const char *url_key,
                          struct chassis_buf *problems);
/* The value of a property, or NULL. */
const char *kafka_settings_property(const struct kafka_settings *s, const char *name);

/* The topic of a rule of the table. */
const char *kafka_rule_topic(const char *rule);
/* The type that the table gives those records of a topic that are no CloudEvents; empty = none. */
struct chassis_view kafka_find_plain_type(const struct kafka_settings *s, const char *topic);
/* The topic to which a rule sends all these types, if no rule sends any of them to `topic`; else NULL. */
const char *kafka_find_other_topic(const struct kafka_settings *s, const char *topic,
                                   struct kafka_types types);
/* The topic that has these types: that of `stream` if it is not NULL, else the one in the table. */
int kafka_choose_topic(const struct kafka_settings *s, const char *stream, struct kafka_types types,
                       const char **ret_topic, struct chassis_error *err);

#endif
