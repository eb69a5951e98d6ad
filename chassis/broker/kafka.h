/* The service's side of the engine for Kafka: loads the plugin, and lends it the log, the metrics
 * and the handlers. */
#ifndef CHASSIS_BROKER_KAFKA_H
#define CHASSIS_BROKER_KAFKA_H

#include "broker/kafka/settings.h"

/* `path` is that of broker-kafka.so. Nothing has to be reachable yet. */
int broker_kafka_open(const char *path, const struct kafka_settings *settings,
                      const struct chassis_broker_options *options,
                      struct chassis_broker **ret_broker, const struct kafka_plugin **ret_plugin,
                      struct chassis_error *err);

#endif
