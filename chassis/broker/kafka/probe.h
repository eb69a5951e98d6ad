/* Notices that a partition has been replaced, as when its topic is deleted and created again.
 *
 * librdkafka has no topic ids, and goes on at its old offset. So a second client reads a record
 * again that the member has seen. Another record at that offset proves the change.
 * Threads: the member's. No function waits for Kafka.
 */
#ifndef CHASSIS_BROKER_KAFKA_PROBE_H
#define CHASSIS_BROKER_KAFKA_PROBE_H

#include "broker/kafka/client.h"

struct kafka_mark {
    int64_t offset; /* -1 = none */
    uint64_t hash;
};

/* Of one partition. */
struct kafka_probe {
    rd_kafka_topic_t *topic; /* of the second client */
    int32_t partition;
    int64_t next;                /* the member's offset */
    struct kafka_mark anchor;    /* the record that is read again */
    struct kafka_mark candidate; /* the next anchor: `latest` when the reading began */
    struct kafka_mark latest;
    bool reading;
    uint64_t read_ns;
};

int kafka_probe_open_client(const struct kafka_context *context, struct kafka_client **ret_client,
                            struct chassis_error *err);

/* The member begins at `offset`. */
void kafka_probe_init(struct kafka_probe *p, rd_kafka_topic_t *topic, int32_t partition,
                      int64_t offset);
void kafka_probe_fini(struct kafka_probe *p);
/* Notes a record that the member has read, or the partition's end. */
void kafka_probe_note(struct kafka_probe *p, const rd_kafka_message_t *message);
/* Begins or ends a reading. If that returns true, the member must begin again at offset 0. */
bool kafka_probe_detect_change(struct kafka_probe *p, uint64_t now_ns);

#endif
