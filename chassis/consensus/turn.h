/* The one file that puts the parts together.
 *
 * A turn is the node's share of a loop iteration. It runs at its end and closes the batches.
 * A tick comes every NODE_TICK_MS and looks at deadlines. Messages of peers are dispatched here.
 */
#ifndef CHASSIS_CONSENSUS_TURN_H
#define CHASSIS_CONSENSUS_TURN_H

#include "consensus/node.h"

void turn_init(struct chassis_consensus *n);
/* The first tick. */
void turn_start(struct chassis_consensus *n);
extern const struct chassis_transport_events turn_events;

#endif
