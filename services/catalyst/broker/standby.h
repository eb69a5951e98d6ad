/* What a node keeps while another one leads, for the broker that it may open: the fingerprints of
 * recent events.
 *
 * Invariants: a ring holds the events of its stream without a gap. The broker adopts it only if it
 * also reaches the end of the stream and covers the window. Any other window is read from the log.
 * Threads: the loop. Ownership: the standby outlives the brokers that are opened with it.
 */
#ifndef CAT_BROKER_STANDBY_H
#define CAT_BROKER_STANDBY_H

#include "catalyst/broker/broker.h"

enum cat_injected { /* bugs that a simulation must find */
                    CAT_INJECTED_RING_WITH_GAP = 1,
};

struct cat_standby_options {
    struct chassis_executor *loop;
    int64_t (*time_ns)(void *data); /* of the cluster */
    void *time_data;
    uint64_t dedupe_events_max; /* 0 = no limit */
    unsigned injected;          /* enum cat_injected; tests only */
};
struct cat_standby *cat_standby_new(const struct cat_standby_options *options);
void cat_standby_free(struct cat_standby *standby); /* NULL is fine */

/* The events of struct chassis_streams_events. */
void cat_standby_committed(struct cat_standby *standby, uint32_t stream, uint32_t dedupe_ms,
                           const struct chassis_journal_record *records, size_t n_records);
void cat_standby_forgotten(struct cat_standby *standby, uint32_t stream);
void cat_standby_gap(struct cat_standby *standby);
void cat_standby_heard(struct cat_standby *standby, struct chassis_view note);
/* The note that a leader sends: the key of its fingerprints, and its clock for earlier builds. */
void cat_broker_describe(struct cat_broker *broker, struct chassis_buf *out);

/* ---- for the broker ---- */

/* The ring of an open stream, moved to the broker's pool; NULL if none counts. */
struct stream;
struct dedupe *cat_standby_take(struct cat_standby *standby, const struct stream *stream);

#endif
