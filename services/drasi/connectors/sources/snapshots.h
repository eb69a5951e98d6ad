/* Debezium's snapshots, which replace the rows of their tables.
 *
 * The first row notes the newest stamp. The last row deletes the rows that have not been written
 * since. So a snapshot that breaks off removes nothing. Queries hold their events in between, unless
 * the snapshot pauses.
 *
 * During that hold the stamp is stored as a wait of the feed, "STAMP LABEL", so it outlasts a restart.
 * Threads: one at a time.
 */
#ifndef DRS_SOURCES_SNAPSHOTS_H
#define DRS_SOURCES_SNAPSHOTS_H

#include "drasi/connectors/sources/envelope.h"

#define DRS_SHARED_LABEL "another table has the same label. Set 'fullNames'"

/* Zeroed, it can be finished. */
struct drs_snapshots {
    struct drs_feed *feed;
    bool is_compacted; /* set by the source at a first row: later messages may be gone */

    /* Private. */
    struct drs_snapshot **tables;
    size_t n_tables;
    struct drs_feed_label waits[DRS_FEED_LABELS_MAX];
    int64_t ended_ns; /* the time of the newest row that was the last of all tables */
    bool has_resumed;
};

void drs_snapshots_fini(struct drs_snapshots *s);
/* After the feed was opened: goes on with the snapshots that an earlier run was reading. */
int drs_snapshots_resume(struct drs_snapshots *s, struct chassis_error *err);
/* Notes the last event that an earlier run has read. */
void drs_snapshots_recall(struct drs_snapshots *s, const struct drs_feed_change *change,
                          enum drs_snapshot_mark mark);
/* Events were dropped unread, or a load begins: no snapshot that has begun may remove rows. */
void drs_snapshots_forget(struct drs_snapshots *s);

/* Call these around adding a change that has a label. No change set may be open before.
 * `obstacle` is NULL, or says why no snapshot can replace the table's rows.
 * It returns 1 if rows may be stale, provided that this row is stored already. */
int drs_snapshots_before(struct drs_snapshots *s, const struct drs_feed_change *change,
                         const struct drs_envelope_facts *facts, const char *obstacle,
                         struct chassis_error *err);
void drs_snapshots_after(struct drs_snapshots *s, const struct drs_feed_change *change,
                         const struct drs_envelope_facts *facts);
/* That row is stored already. */
int drs_snapshots_warn(struct drs_snapshots *s, const char *label, struct chassis_error *err);

/* Ends the hold, and warns of the snapshots that had it. They may still end later. */
int drs_snapshots_pause(struct drs_snapshots *s, struct chassis_error *err);
/* Call it every drasi.sources.timeout. It pauses those that have had no row since the last call. */
int drs_snapshots_check(struct drs_snapshots *s, struct chassis_error *err);

#endif
