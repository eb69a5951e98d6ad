/* A consumer of librdkafka. It joins no group: Drasi keeps the offsets.
 *
 * Invariants: no call waits for longer than drasi.sources.timeout.
 * Threads: the connector's. Ownership: a message lives until the next call.
 */
#ifndef DRS_KAFKA_CLIENT_H
#define DRS_KAFKA_CLIENT_H

#include "drasi/connectors/connector.h"
#include "kafka/certificate.h"

enum { KAFKA_PARTITIONS_MAX = 1024 }; /* of all topics */

struct kafka_topic {
    const char *name;
    struct rd_kafka_topic_s *handle;
    size_t n_partitions; /* 0: it does not exist */
    size_t first;        /* its place among the partitions of all topics */
    bool described;
    int64_t tombstones_ms;
};

/* Zeroed, it can be closed. */
struct kafka_client {
    struct drs_connector *connector;
    struct kafka_topic topics[256];
    size_t n_topics, n_partitions;

    size_t n_started;
    struct kafka_certificate certificate;
    struct chassis_buf user;
    struct kafka_connection *connection;
    struct rd_kafka_s *rk;
    struct rd_kafka_queue_s *queue;
    struct rd_kafka_message_s *message;
};

struct kafka_message {
    enum { KAFKA_NOTHING, KAFKA_RECORD, KAFKA_END } kind; /* END: the next one will have `offset` */
    const struct kafka_topic *topic;
    size_t partition; /* among all */
    int64_t offset, time_ms;
    struct chassis_view key, value;
};

/* Connects where the properties say, and counts the partitions. */
int kafka_open(struct kafka_client *k, struct drs_connector *c, struct chassis_error *err);
void kafka_close(struct kafka_client *k);
/* Returns 1 if a topic has another number of partitions now. */
int kafka_has_changed(struct kafka_client *k, struct chassis_error *err);
/* For each partition, the oldest offset or the one behind the newest. */
int kafka_offsets(struct kafka_client *k, bool ends, int64_t *ret_offsets,
                  struct chassis_error *err);
/* Raises the ends to the high watermarks of the last fetches. False if a partition has had none. */
bool kafka_extend_ends(struct kafka_client *k, int64_t *ends);
/* How long the topic keeps a tombstone at least; INT64_MAX if it is not compacted. If Kafka does not
 * tell, it is taken to be compacted with the default. */
int64_t kafka_tombstones_ms(struct kafka_client *k, const struct kafka_topic *topic);
int kafka_start(struct kafka_client *k, const int64_t *offsets, struct chassis_error *err);
int kafka_next(struct kafka_client *k, int timeout_ms, struct kafka_message *ret_message,
               struct chassis_error *err);

#endif
