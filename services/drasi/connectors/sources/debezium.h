/* The source Debezium, as far as it is the same on Catalyst and on Kafka.
 *
 * Threads: one at a time.
 */
#ifndef DRS_SOURCES_DEBEZIUM_H
#define DRS_SOURCES_DEBEZIUM_H

#include "drasi/connectors/sources/lacks.h"
#include "drasi/connectors/sources/snapshots.h"
#include "drasi/connectors/sources/texts.h"

/* Follows a warning of events that were dropped unread. */
#define DRS_DEBEZIUM_GAP_ADVICE ", so rows may be missing or stale: " DRS_LACKS_REMEDY

/* Zeroed, it can be finished. */
struct drs_debezium {
    struct drs_connector *connector;
    struct drs_feed *feed;
    char origin[17];                /* of the properties that labels and ids depend on */
    struct drs_envelope_facts last; /* of the event that was read last */
    uint64_t partition; /* set by the source: any number that stands for the order of that event */
    struct drs_lacks lacks;
    struct drs_snapshots snapshots;

    /* Private. */
    struct drs_texts texts;
    size_t n_cascades;          /* tables that this run has warned of */
    struct chassis_buf labels;  /* the hashes of each label and of its database */
    bool shares_labels;         /* tables of two databases have one */
    struct chassis_buf renewed; /* the hashes of the labels with a snapshot since the last gap */
    struct drs_pending_id *pending; /* the ids of the changes that the feed has not stored yet */
    size_t n_pending;
};

/* Before the feed is opened. */
void drs_debezium_init(struct drs_debezium *d, struct drs_connector *c, struct drs_feed *feed);
void drs_debezium_fini(struct drs_debezium *d);
/* After the feed was opened. */
int drs_debezium_resume(struct drs_debezium *d, struct chassis_error *err);
/* As drs_envelope_read. It warns when tables of two databases share a label. */
bool drs_debezium_read(struct drs_debezium *d, const struct drs_envelope *envelope,
                       struct chassis_arena *arena, struct drs_feed_change *ret_change);
/* Stores what the event that was read last says of its table: its texts, or a cascading key. */
int drs_debezium_note_table(struct drs_debezium *d, const struct drs_feed_change *change,
                            struct chassis_error *err);
/* True if the event that was read last is to be skipped, because Debezium has sent it before.
 * `is_next`: no message is missing between the one before and this. */
bool drs_debezium_skip_repeat(struct drs_debezium *d, const struct drs_feed_change *change,
                              bool is_next);
/* That event is the first of a topic that the source did not begin with. Warns unless it belongs to a
 * snapshot or is a truncation. */
void drs_debezium_check_added_topic(struct drs_debezium *d, const struct drs_feed_change *change);
/* Adds the change that was read last to the feed, which must have no open change set. `ordered`: all
 * events of its table come in their order. */
int drs_debezium_add(struct drs_debezium *d, struct drs_feed_change change, bool ordered,
                     struct chassis_arena *arena, struct chassis_error *err);
/* Whether the event that was read last begins a snapshot that makes up for dropped events. In a topic
 * that may have other tables too, none does. */
bool drs_debezium_begins_snapshot(const struct drs_debezium *d);
/* For a log that all tables share. Events were dropped unread, so earlier snapshots do not count. */
void drs_debezium_note_gap(struct drs_debezium *d);
/* Call it before drs_debezium_add, while there is a gap. Returns 1 if each table that has rows has had a
 * snapshot since the gap. */
int drs_debezium_check_gap(struct drs_debezium *d, const struct drs_feed_change *change,
                           struct chassis_error *err);

#endif
