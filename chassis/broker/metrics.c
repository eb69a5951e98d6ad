#include "broker/metrics.h"

struct broker_metrics broker_get_metrics(void)
{
    return (struct broker_metrics){
        .published = chassis_counter("chassis_broker_published_total",
                                     "Events acknowledged by the broker.", NULL, 0),
        .refused =
            chassis_counter("chassis_broker_refused_total",
                            "Events the broker refused, or that were not acknowledged.", NULL, 0),
        .received =
            chassis_counter("chassis_broker_received_total", "Events handed to handlers.", NULL, 0),
        .failed = chassis_counter("chassis_broker_handler_failures_total",
                                  "Events whose handler did not return 0.", NULL, 0),
        .gaps = chassis_counter("chassis_broker_gaps_total",
                                "Times that a stream had removed or lost events of a subscription.",
                                NULL, 0),
        .waiting = chassis_gauge("chassis_broker_outbox_events",
                                 "Events published and not acknowledged yet.", NULL, 0)};
}

struct broker_handler_metrics broker_get_handler_metrics(const char *subscription)
{
    static const char metric[] = "chassis_broker_handled_total";
    static const char help[] = "Events whose handler has returned, by subscription and result.";
    const struct chassis_label ok[] = {{"subscription", subscription}, {"result", "ok"}};
    const struct chassis_label failed[] = {{"subscription", subscription}, {"result", "failed"}};
    struct broker_handler_metrics m = {.succeeded = chassis_counter(metric, help, ok, 2)};
    m.failed = chassis_counter(metric, help, failed, 2);
    m.stats = handler_stats_get(HANDLER_SUBSCRIPTION, subscription);
    return m;
}
