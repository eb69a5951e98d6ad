/* Recognises the events that Debezium sends again after a crash, by their positions in the database's
 * log. The feed stores the position of the last event that was added, for each partition and log.
 *
 * An older position is no proof, because events may have been reordered on their way. But a repetition
 * goes on up to that last event. If another new one comes first, the positions of that log have misled,
 * and are never used again.
 *
 * Invariants: in doubt, an event is no repetition. All events behind such a one are then added too.
 * Threads: the feed's.
 */
#ifndef DRS_SOURCES_REPEATS_H
#define DRS_SOURCES_REPEATS_H

#include "drasi/connectors/sources/envelope.h"

enum drs_repeat {
    DRS_REPEAT_NONE,
    DRS_REPEAT_BEGINS, /* the event is to be skipped */
    DRS_REPEAT_GOES_ON,
    DRS_REPEAT_REFUTED, /* the event is added, and those that were skipped before it may be new */
};

/* Call it for each event of the partition, except in a load. */
enum drs_repeat drs_repeats_judge_event(struct drs_feed *feed, uint64_t partition,
                                        struct drs_log_position position);
/* Call it after an event was added. One without a position, such as a snapshot's row, interrupts
 * the partition. */
void drs_repeats_note_event(struct drs_feed *feed, uint64_t partition,
                            struct drs_log_position position);
/* Messages of the partition are missing, so an older event may be the first of its kind. A repetition
 * that has not come to its end stays unfinished, and the next event of its log refutes it. */
void drs_repeats_interrupt_partition(struct drs_feed *feed, uint64_t partition);
/* These forget unfinished repetitions too. So the rows must be replaced, or have a warning of a gap. */
void drs_repeats_forget_partition(struct drs_feed *feed, uint64_t partition);
void drs_repeats_forget_all(struct drs_feed *feed);
/* Whether these `positions` of a feed have a repetition that has not come to its end. */
bool drs_repeats_is_skipping(struct chassis_view positions);

#endif
