/* Recognises the events that Debezium sends again after a crash, by their positions in the database's
 * log. The feed stores the position of the last event that was added, for each partition and connector.
 *
 * Invariants: in doubt, an event is no repetition. All events behind such a one are then added too.
 * Threads: the feed's.
 */
#ifndef DRS_SOURCES_REPEATS_H
#define DRS_SOURCES_REPEATS_H

#include "drasi/connectors/sources/envelope.h"

/* Whether an event of this partition lies before the last one that was added. */
bool drs_repeats_has_had(const struct drs_feed *feed, uint64_t partition,
                         struct drs_log_position position);
/* Call it after an event was added. One without a position, such as a snapshot's row, makes the feed
 * forget the partition. */
void drs_repeats_note_event(struct drs_feed *feed, uint64_t partition,
                            struct drs_log_position position);
/* Messages of the partition are missing, so an older event may be the first of its kind. */
void drs_repeats_forget_partition(struct drs_feed *feed, uint64_t partition);

#endif
