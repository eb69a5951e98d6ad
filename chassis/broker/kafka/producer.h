/* Publishing: an idempotent producer whose events wait until all replicas in sync have them.
 *
 * Invariants: `done` runs once, on the loop, for each call of `send` that has returned 0. The events
 * that wait are bounded in number and in bytes.
 * Threads: any, but `open` and `close` not on the loop.
 */
#ifndef CHASSIS_BROKER_KAFKA_PRODUCER_H
#define CHASSIS_BROKER_KAFKA_PRODUCER_H

#include "broker/kafka/monitor.h"

struct kafka_producer;

int kafka_producer_open(const struct kafka_context *context, struct kafka_monitor *monitor,
                        const struct chassis_broker_options *options,
                        struct kafka_producer **ret_producer, struct chassis_error *err);
/* Waits up to `flush_ms`. The remaining events fail with CHASSIS_SHUTTING_DOWN. */
void kafka_producer_close(struct kafka_producer *p, uint64_t flush_ms);

/* Fills in the event's id, source and time if they are missing. `done` may be NULL. */
int kafka_producer_send(struct kafka_producer *p, const char *topic, struct chassis_view key,
                        const struct chassis_event *event, chassis_published_cb done, void *data,
                        struct chassis_error *err);
/* Refuses a topic of the table that is missing, for which the library would keep an event for 30 s.
 * CHASSIS_RESOURCE_EXHAUSTED: that is not known yet. The first call for a topic may wait for a second. */
int kafka_producer_require_topic(struct kafka_producer *p, const char *topic,
                                 struct chassis_error *err);
/* Adds why events cannot be published, if so. */
void kafka_producer_explain(struct kafka_producer *p, struct chassis_buf *why);

#endif
