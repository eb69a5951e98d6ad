/* The heartbeats of Debezium's connectors. They tell whether each runs, and how far it has come.
 *
 * A heartbeat has the time at which it was sent, also in the middle of a backlog. So a connector has
 * passed a moment when two later heartbeats have come, and no older change since.
 *
 * Threads: the connector's.
 */
#ifndef DRS_KAFKA_HEARTBEATS_H
#define DRS_KAFKA_HEARTBEATS_H

#include "drasi/kafka/client.h"

/* A source begins with so many old ones, which show their interval and a recent pause. */
enum { HEARTBEATS_RECALLED = 32 };

/* Zeroed, it can be finished. */
struct heartbeats {
    const struct kafka_client *client;
    bool are_read; /* the source has a topic of heartbeats */

    /* Private. */
    struct heartbeat_sender *senders; /* for each topic */
    const struct kafka_topic *silent; /* one whose heartbeats have stopped, or NULL */
};

bool heartbeats_are_in(const struct kafka_topic *topic);

void heartbeats_init(struct heartbeats *h, const struct kafka_client *client);
void heartbeats_fini(struct heartbeats *h);
/* Reads a message of such a topic. It counts if it was sent at `moment_ms` or later. */
void heartbeats_take(struct heartbeats *h, const struct kafka_message *m, int64_t moment_ms);
/* A row of a snapshot has come. Connectors send no heartbeats during a snapshot. */
void heartbeats_note_snapshot(struct heartbeats *h);
void heartbeats_reset_counts(struct heartbeats *h);
bool heartbeats_have_passed(const struct heartbeats *h);
/* Looks for heartbeats that have stopped. The arrays have an offset for each partition. */
bool heartbeats_find_silence(struct heartbeats *h, const int64_t *reached, const int64_t *ends);
/* Sets the source's state: Failing during such a silence or while heartbeats are too rare to count,
 * else Running. */
void heartbeats_report_state(const struct heartbeats *h);

#endif
