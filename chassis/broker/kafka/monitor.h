/* A thread that asks Kafka every few seconds for the state of the topics in use. The health checks
 * and the lag come from its answers, so they are right also while no event flows.
 *
 * Threads: any. No function waits for Kafka, except `await_presence` and `close`.
 */
#ifndef CHASSIS_BROKER_KAFKA_MONITOR_H
#define CHASSIS_BROKER_KAFKA_MONITOR_H

#include "broker/kafka/client.h"

struct kafka_monitor;

int kafka_monitor_open(const struct kafka_context *context, struct kafka_monitor **ret_monitor,
                       struct chassis_error *err);
/* Asks the thread to end, so that `close` waits less. */
void kafka_monitor_stop(struct kafka_monitor *m);
void kafka_monitor_close(struct kafka_monitor *m);

/* Adds a topic. `with_ends`: the leaders are asked for the last offsets of its partitions. */
void kafka_monitor_watch(struct kafka_monitor *m, const char *topic, bool with_ends);
enum kafka_presence { KAFKA_PRESENCE_UNKNOWN, KAFKA_MISSING, KAFKA_NOT_MISSING };
/* In the first second in which a topic is watched, it waits for Kafka's answer. A topic is taken to
 * exist if the monitor's broker is too slow to say, because another client may fare better. */
enum kafka_presence kafka_monitor_await_presence(struct kafka_monitor *m, const char *topic);
/* How often a broker has advertised another address than before. */
unsigned kafka_monitor_count_moves(struct kafka_monitor *m);
/* 0 while it is not known. */
int32_t kafka_monitor_count_partitions(struct kafka_monitor *m, const char *topic);
/* The offset behind the last record; -1 while it is not known. */
int64_t kafka_monitor_get_end(struct kafka_monitor *m, const char *topic, int32_t partition);

/* Each adds a problem to `why`, and returns whether there is one. */
bool kafka_monitor_explain_cluster(struct kafka_monitor *m, struct chassis_buf *why);
bool kafka_monitor_explain_topic(struct kafka_monitor *m, const char *topic,
                                 struct chassis_buf *why);
/* A silent leader and missing replicas are no problem by themselves, but may be why events wait. */
bool kafka_monitor_explain_delay(struct kafka_monitor *m, const char *topic,
                                 struct chassis_buf *why);
/* Names a leader that has been silent for longer than an election takes. */
void kafka_monitor_explain_silence(struct kafka_monitor *m, const char *topic,
                                   struct chassis_buf *why);

/* Appends a problem to a list with semicolons, unless the list has it. */
void kafka_add_problem(struct chassis_buf *why, const char *format, ...) CHASSIS_PRINTF(2, 3);

#endif
