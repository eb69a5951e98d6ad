/* Asks Kafka where a member begins in its partitions, and which events its group wants.
 *
 * Threads: the member's. Each question waits for a few seconds at most.
 */
#ifndef CHASSIS_BROKER_KAFKA_START_H
#define CHASSIS_BROKER_KAFKA_START_H

#include "broker/kafka/client.h"
#include "broker/kafka/filters.h"

struct kafka_start {
    const char *group; /* NULL = none */
    const struct chassis_config_list *retired_types;
    /* The caller gives its own values, and gets those of the group. */
    int64_t since_ms;
    struct kafka_filters wanted;
};

/* Sets the offset of each partition, all of one topic: the committed one, or else that of the first
 * record since the group began. The list is not empty. */
int kafka_start_find(rd_kafka_t *rk, struct kafka_start *start,
                     rd_kafka_topic_partition_list_t *partitions, struct chassis_error *err);

#endif
