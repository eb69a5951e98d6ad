/* Whether waiting helps after CHASSIS_NO_SPACE. Threads: the loop. */
#ifndef CHASSIS_STREAMS_SPACE_H
#define CHASSIS_STREAMS_SPACE_H

#include "streams/streams.h"

/* True while removed records are about to give room back, on the nodes that lack it. */
bool chassis_streams_reclaims_room(struct chassis_streams *streams);
/* chassis_consensus_is_blocked. False on a lone node. */
bool chassis_streams_is_blocked(const struct chassis_streams *streams);
/* While that is true, appends the full disks and the page on them to the error. Returns its code. */
int chassis_streams_explain_block(struct chassis_streams *streams, struct chassis_error *err);
/* chassis_journal_burst_bytes of this node. */
uint64_t chassis_streams_burst_bytes(struct chassis_streams *streams);

#endif
