/* The rows of the log as CloudEvents. Threads: the loop. */
#ifndef DRACO_NODE_EVENTS_H
#define DRACO_NODE_EVENTS_H

#include "replica/replica.h"

extern const struct replica_events draco_events;
/* Events that are not known to be published. 0 on an instance that does not publish. */
uint64_t draco_events_behind(struct replica *replica);

#endif
