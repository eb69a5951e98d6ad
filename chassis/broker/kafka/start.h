/* Asks Kafka where a member begins in its partitions, and which events its group wants.
 *
 * Threads: the member's. Each question waits for a few seconds at most.
 */
#ifndef CHASSIS_BROKER_KAFKA_START_H
#define CHASSIS_BROKER_KAFKA_START_H

#include "broker/kafka/client.h"
#include "broker/kafka/filters.h"

/* The topic when Kafka first answered after the subscription. A new group begins there at the
 * latest, whatever the clocks say. */
struct kafka_origin {
    bool known;
    int32_t n_partitions;
    int64_t *ends; /* INT64_MAX = unknown */
};

/* Does nothing if the origin is known. A topic that is missing has no partitions. */
int kafka_origin_find(struct kafka_origin *origin, rd_kafka_t *rk, rd_kafka_topic_t *topic,
                      struct chassis_error *err);
/* Kafka has an offset of the partition. If it loses that, the partition is read whole. */
void kafka_origin_note_commit(struct kafka_origin *origin, int32_t partition);

/* A client's requests for the members of a group, one at a time. If they fail, the client must be replaced.
 * librdkafka uses freed memory if a coordinator comes back after one has timed out. And it keeps asking a
 * broker that is no longer the coordinator. */
struct kafka_listing {
    rd_kafka_t *rk;
    rd_kafka_queue_t *answers; /* NULL = no request is open */
    uint64_t until_ns; /* the client's end, unless a request succeeds; 0 = none has failed */
};

/* Drops an answer that has come late, as the group may have changed. False once the client must end. */
bool kafka_listing_tend(struct kafka_listing *listing, uint64_t now_ns);
/* Asks for the members only to learn whether the coordinator answers. */
int kafka_listing_ask(struct kafka_listing *listing, const char *group, struct chassis_error *err);
/* Before the client ends. */
void kafka_listing_fini(struct kafka_listing *listing);

struct kafka_start {
    const char *group; /* NULL = none */
    const struct chassis_config_list *retired_types;
    struct kafka_origin *origin;
    struct kafka_listing *listing;
    /* The caller gives its own values, and gets those of the group. */
    struct kafka_beginning beginning;
    struct kafka_filters wanted;
    bool has_foreign_member; /* a program that is no chassis may read the topic */
    int64_t n_passed; /* the records before the beginning of a group, where it has no offset */
};

/* Sets the offset of each partition, all of one topic: the committed one, or else that of the first
 * record since the group began. A later partition is read whole. The list is not empty. */
int kafka_start_find(rd_kafka_t *rk, struct kafka_start *start,
                     rd_kafka_topic_partition_list_t *partitions, struct chassis_error *err);

#endif
