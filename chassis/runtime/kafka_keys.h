/* The keys of the broker "catalyst" for Kafka, and for the move between two brokers. */
#ifndef CHASSIS_RUNTIME_KAFKA_KEYS_H
#define CHASSIS_RUNTIME_KAFKA_KEYS_H

#include "broker/kafka/settings.h"

/* brokers.catalyst.also_subscribe; NULL if it is not set. */
const char *runtime_second_broker_url(void);
/* `url` is brokers.catalyst.url, or NULL. The result has no URL unless one of the two names Kafka.
 * The caller adds `read_secret`. */
struct kafka_settings runtime_kafka_settings(const char *url);
/* Appends a line for each mistake. */
void runtime_kafka_check(const char *url, struct chassis_buf *problems);

#endif
