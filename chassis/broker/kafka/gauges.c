#include "broker/kafka/gauges.h"

void kafka_gauges_open(struct kafka_gauges *gauges, const struct kafka_group *g)
{
    static const char *const texts[KAFKA_GAUGES][2] = {
        {"chassis_broker_lag_events",
         "Records in this member's partitions of Kafka that it has not finished."},
        {"chassis_broker_partitions", "Partitions of Kafka that this member reads."},
        {"chassis_broker_partitions_behind",
         "Partitions of Kafka in which this member is more than 5 minutes behind."},
        {"chassis_broker_skipped_backlog_events",
         "Records of Kafka that this member has skipped in the last hour for lack of an offset."}};
    gauges->host = g->context->host;
    const struct chassis_label labels[] = {{"topic", g->topic},
                                           {"group", g->name != NULL ? g->name : ""}};
    for (size_t i = 0; i < KAFKA_GAUGES; i++) {
        gauges->items[i] = gauges->host->gauge(texts[i][0], texts[i][1], labels, 2);
    }
}

void kafka_gauges_set(struct kafka_gauges *gauges, const int64_t shares[KAFKA_GAUGES])
{
    for (size_t i = 0; i < KAFKA_GAUGES; i++) {
        gauges->host->gauge_add(gauges->items[i], shares[i] - gauges->shares[i]);
        gauges->shares[i] = shares[i];
    }
}
