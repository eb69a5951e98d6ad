/* Blueprint's changes as CloudEvents.
 *
 * Types: draft.blueprint.record.put|deleted and draft.blueprint.process.joined|changed|left|expired.
 * The data is the contract's Event or ProcessEvent as JSON. The subject is the key or the pid.
 */
#ifndef BP_EVENTS_H
#define BP_EVENTS_H

#include "replica/publish.h"

extern const struct replica_events bp_events;
/* The last published revision is the record `events_position`. In offset.c. */
extern const struct replica_offset bp_events_offset;

#endif
