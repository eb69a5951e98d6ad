/* What a service and broker-kafka.so know of each other.
 *
 * A service exports no symbols. The plugin has its own copy of the modules base and os, and reaches
 * the log, the metrics, the secrets and the handlers through `struct kafka_host`.
 * Threads: any. Ownership: the texts of the settings live as long as the broker.
 */
#ifndef CHASSIS_BROKER_KAFKA_PLUGIN_H
#define CHASSIS_BROKER_KAFKA_PLUGIN_H

#include <chassis/config.h>
#include <chassis/log.h>
#include <chassis/metrics.h>
#include <chassis/plugin/broker.h>

#include "kafka/certificate.h"

#define KAFKA_PLUGIN_FILE "broker-kafka.so"
/* The number changes with this file, and with the structs of <chassis/plugin/broker.h>. The plugin
 * keeps the earlier symbols, for services that were built against earlier releases. */
#define KAFKA_PLUGIN_SYMBOL "chassis_kafka_plugin_2"

/* The keys brokers.catalyst.…; a text that is not set is NULL. */
struct kafka_settings {
    const char *url;
    struct chassis_config_list topics, retired_types, properties;
    const char *dead_letters;
    const char *user, *password_secret, *mechanism;
    const char *ca, *certificate, *key;
    int (*read_secret)(void *data, const char *name, struct chassis_buf *ret_secret,
                       struct chassis_error *err);
    void *data;
    /* The settings of chassis_kafka_plugin_1 end here. */
    struct kafka_certificate reloaded;
    struct chassis_config_list streams;
    const char *group_prefix;
    /* An event with these options is in the SQL outbox. It does not wait for a missing topic. */
    const struct chassis_publish_options *caller_resends;
};

struct kafka_handler; /* a handler of the service, with its metrics */

struct kafka_host {
    struct chassis_logger *log;
    void (*log_write)(struct chassis_logger *log, enum chassis_log_level level, const char *message,
                      const struct chassis_log_field *fields, size_t n);
    struct chassis_gauge *(*gauge)(const char *name, const char *help,
                                   const struct chassis_label *labels, size_t n_labels);
    void (*gauge_add)(struct chassis_gauge *gauge, int64_t delta);
    void (*counter_add)(struct chassis_counter *counter, uint64_t n);
    struct chassis_counter *published, *refused, *gaps, *dead_letters;
    struct chassis_gauge *waiting, *connected;
    /* `group` may be NULL. The result is freed with free(). */
    struct kafka_handler *(*handler_new)(const char *name, const char *group, chassis_event_fn fn,
                                         void *data);
    /* Runs the handler in the event's trace. Counts and logs a failure, and explains it in `why`. */
    int (*handler_run)(struct kafka_handler *handler, const struct chassis_event *event,
                       struct chassis_error *why);
};

struct kafka_plugin {
    /* The settings have passed kafka_settings_check. Subscriptions must have valid options. */
    int (*open)(const struct kafka_host *host, const struct kafka_settings *settings,
                const struct chassis_broker_options *options, struct chassis_broker **ret_broker,
                struct chassis_error *err);
    /* While `gathering`, new subscriptions wait. Those of one group then join it together. */
    void (*gather)(struct chassis_broker *broker, bool gathering);
};

#endif
