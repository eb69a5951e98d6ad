/* Closing a node:
 *
 *   hand over leadership (at most an election) -> answer callers -> stop the transport
 *   -> wait for work under way -> close the journal -> close the store -> free
 *
 * A part whose work has ended only schedules a turn.
 */
#ifndef CHASSIS_CONSENSUS_CLOSE_H
#define CHASSIS_CONSENSUS_CLOSE_H

#include "consensus/node.h"

/* Go on as far as possible. Does nothing unless the node closes. */
void close_turn(struct chassis_consensus *n);

#endif
