/* Moves records from librdkafka into a group's window.
 *
 * Each partition has a queue of its own in the library, which stops fetching while that is full. So
 * a partition whose window is full waits alone, and the member keeps polling its group.
 * A partition stops at a damaged record, and tries it again from time to time.
 * Threads: the member's.
 */
#ifndef CHASSIS_BROKER_KAFKA_FETCH_H
#define CHASSIS_BROKER_KAFKA_FETCH_H

#include "broker/kafka/group.h"
#include "broker/kafka/lag.h"
#include "broker/kafka/probe.h"

struct kafka_source {
    int32_t partition;
    rd_kafka_queue_t *queue;
    int64_t committed;            /* the offset of the last commit that was sent; -1 = none */
    bool has_more;                /* the last batch has ended before the queue did */
    uint64_t resume_ns;           /* not 0: the partition is paused, and its queue is not read */
    bool is_damaged;              /* at its next offset */
    size_t n_taken, taken_bytes;  /* since the library's thread was last woken */
    int64_t awaited, fetched_end; /* the next offset and the end, at the last check */
    uint64_t fed_ns;              /* when it last did not wait for a record that Kafka has */
    bool is_starved;
    struct kafka_probe probe;
    struct kafka_lag lag;
    char problem[200];
};

struct kafka_fetcher {
    struct kafka_group *group;
    rd_kafka_t *rk;
    rd_kafka_topic_t *probed; /* the topic in the probes' client */
    struct kafka_source *sources;
    size_t n_sources, room;
    struct chassis_event_attribute *headers; /* of one record */
    size_t headers_room;
    uint64_t n_invalid, n_cut; /* records that are invalid CloudEvents, or have too many headers */
    struct kafka_item *spent;  /* taken from the window; only inside a fill */
};

/* Call before the library begins to fetch the partition. */
void kafka_fetcher_add(struct kafka_fetcher *f, int32_t partition, int64_t offset);
/* Drops all partitions and their items, and frees the fetcher's memory. */
void kafka_fetcher_clear(struct kafka_fetcher *f);
/* Returns whether more records may be taken at once. */
bool kafka_fetcher_fill(struct kafka_fetcher *f);
/* Runs the probes, and lets paused partitions go on. */
void kafka_fetcher_check(struct kafka_fetcher *f, uint64_t now_ns);
/* Whether a line of the library's log is about a damaged partition. The library takes offsets from
 * the damaged bytes, and then reports that Kafka lacks them. */
bool kafka_fetcher_names_damaged(const struct kafka_fetcher *f, const char *text);
/* Adds the partitions that cannot be read. */
void kafka_fetcher_explain(struct kafka_fetcher *f, struct chassis_buf *why);
/* The records of its partitions that are not finished. */
int64_t kafka_fetcher_count_lag(struct kafka_fetcher *f);
/* Notes the ends of the partitions. Returns how many of them are 5 minutes behind. */
int64_t kafka_fetcher_count_behind(struct kafka_fetcher *f, uint64_t now_ns);

/* For rd_kafka_queue_cb_event_enable. */
void kafka_fetcher_wake(rd_kafka_t *rk, void *group);

#endif
