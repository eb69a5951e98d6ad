#include "runtime/kafka_keys.h"

#include "config/keys.h"

/* clang-format off */
#define KEYS(KEY) \
    KEY(second_url, STRING, "brokers.catalyst.also_subscribe", NULL, "URL of a second broker at which each subscription is made too, during a move to or from Kafka.") \
    KEY(topics, LIST, "brokers.catalyst.topics", NULL, "Kafka: the topics of events without a stream, as TYPE=TOPIC. A type may end in *; * alone takes the rest.") \
    KEY(streams, LIST, "brokers.catalyst.streams", NULL, "Kafka: the topics of streams, as STREAM=TOPIC. Any other stream has the topic of its own name.") \
    KEY(group_prefix, STRING, "brokers.catalyst.group_prefix", NULL, "Kafka: a text before the name of each group, such as prod. with its dot.") \
    KEY(dead_letters, STRING, "brokers.catalyst.dead_letters", "dead-letters", "Kafka: the topic for the dead letters of all groups.") \
    KEY(retired_types, LIST, "brokers.catalyst.retired_types", NULL, "Kafka: types that the service's groups no longer ask for, as their subscriptions named them.") \
    KEY(user, STRING, "brokers.catalyst.user", NULL, "Kafka: the user for SASL.") \
    KEY(password_secret, STRING, "brokers.catalyst.password_secret", NULL, "Kafka: name of the secret with the user's password, or with the token for oauthbearer. A change needs no restart.") \
    KEY(mechanism, ENUM, "brokers.catalyst.mechanism", "plain", "Kafka: the mechanism of SASL. SCRAM with Kafka 4 needs librdkafka 2.6.1.", .choices = CONFIG_CHOICES("plain", "scram-sha-256", "scram-sha-512", "oauthbearer")) \
    KEY(ca, STRING, "brokers.catalyst.ca", NULL, "Kafka: PEM file of the authorities for kafka+tls://; default: service.network.tls.ca, else the system's.") \
    KEY(certificate, STRING, "brokers.catalyst.certificate", NULL, "Kafka: PEM file of a certificate, if the brokers ask for one.") \
    KEY(key, STRING, "brokers.catalyst.key", NULL, "Kafka: PEM file of its private key.") \
    KEY(properties, LIST, "brokers.catalyst.properties", NULL, "Kafka: properties of librdkafka that tune it, as name=value.", .flags = CHASSIS_CONFIG_SECRET)
CONFIG_KEYS(config, KEYS);
/* clang-format on */

static const char *or_null(const char *text)
{
    return text != NULL && text[0] != '\0' ? text : NULL;
}

const char *runtime_second_broker_url(void)
{
    return or_null(config.second_url);
}

struct kafka_settings runtime_kafka_settings(const char *url)
{
    static const char *const mechanisms[] = {"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512",
                                             "OAUTHBEARER"};
    return (struct kafka_settings){.url = kafka_is_url(url)                 ? url
                                          : kafka_is_url(config.second_url) ? config.second_url
                                                                            : NULL,
                                   .topics = config.topics,
                                   .streams = config.streams,
                                   .group_prefix = or_null(config.group_prefix),
                                   .retired_types = config.retired_types,
                                   .properties = config.properties,
                                   .dead_letters =
                                       config.dead_letters != NULL ? config.dead_letters : "",
                                   .user = or_null(config.user),
                                   .mechanism = mechanisms[config.mechanism],
                                   .ca = or_null(config.ca),
                                   .certificate = or_null(config.certificate),
                                   .key = or_null(config.key),
                                   .password_secret = or_null(config.password_secret)};
}

void runtime_kafka_check(const char *url, struct chassis_buf *problems)
{
    const char *second = runtime_second_broker_url();
    struct kafka_settings settings = runtime_kafka_settings(url);
    if (second != NULL && (or_null(url) == NULL || strcmp(url, second) == 0 ||
                           (kafka_is_url(url) && kafka_is_url(second)))) {
        chassis_buf_append_str(problems,
                               KAFKA_KEY "also_subscribe: needs another broker in " KAFKA_KEY
                                         "url, and only one of the two can be Kafka\n");
    }
    if (settings.url == NULL && config.topics.n != 0 && url != NULL && strchr(url, ':') != NULL &&
        strstr(url, "://") == NULL) {
        chassis_buf_append_str(problems, KAFKA_KEY "url: with a table of topics it needs a scheme: "
                                                   "kafka://host:port, or http:// for Catalyst\n");
    }
    if (settings.url != NULL) {
        kafka_settings_check(&settings,
                             settings.url == url ? KAFKA_KEY "url" : KAFKA_KEY "also_subscribe",
                             problems);
    }
}
