/* A member's shares of the gauges of its topic and group. Subscriptions without a group add to the same ones.
 *
 * Threads: the member's.
 */
#ifndef CHASSIS_BROKER_KAFKA_GAUGES_H
#define CHASSIS_BROKER_KAFKA_GAUGES_H

#include "broker/kafka/group.h"

enum {
    KAFKA_GAUGE_LAG,
    KAFKA_GAUGE_PARTITIONS,
    KAFKA_GAUGE_BEHIND,
    KAFKA_GAUGE_SKIPPED,
    KAFKA_GAUGES
};

struct kafka_gauges {
    const struct kafka_host *host;
    struct chassis_gauge *items[KAFKA_GAUGES];
    int64_t shares[KAFKA_GAUGES];
};

/* `gauges` is zeroed. */
void kafka_gauges_open(struct kafka_gauges *gauges, const struct kafka_group *group);
void kafka_gauges_set(struct kafka_gauges *gauges, const int64_t shares[KAFKA_GAUGES]);

#endif
