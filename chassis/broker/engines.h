/* The broker "catalyst" when its URL names Kafka, or when it subscribes at a second URL.
 *
 * It publishes at the first URL. Each subscription is made at both, and `parallel` limits their
 * handlers together.
 * Threads: as in <chassis/plugin/broker.h>.
 */
#ifndef CHASSIS_BROKER_ENGINES_H
#define CHASSIS_BROKER_ENGINES_H

#include "broker/kafka/settings.h"

struct broker_engines_options {
    const struct chassis_broker_options *broker; /* has the first URL */
    const char *second_url;                      /* NULL = none */
    const struct kafka_settings *kafka;          /* for the URL that names Kafka; copied */
    const char *kafka_plugin;                    /* its path */
};
int broker_engines_open(const struct broker_engines_options *options,
                        struct chassis_broker **ret_broker, struct chassis_error *err);

/* Whether the broker is one of the chassis, and this thread runs its callbacks. NULL is fine. */
bool broker_is_on_loop(struct chassis_broker *broker);

#endif
