/* The metrics that Catalyst's client and the engine for Kafka have in common.
 *
 * Threads: any.
 */
#ifndef CHASSIS_BROKER_METRICS_H
#define CHASSIS_BROKER_METRICS_H

#include <chassis/metrics.h>

#include "metrics/handlers.h"

struct broker_metrics {
    struct chassis_counter *published, *refused, *received, *failed, *gaps;
    struct chassis_gauge *waiting;
};
struct broker_metrics broker_get_metrics(void);

struct broker_handler_metrics {
    struct chassis_counter *succeeded, *failed;
    struct handler_stats *stats;
};
struct broker_handler_metrics broker_get_handler_metrics(const char *subscription);

#endif
