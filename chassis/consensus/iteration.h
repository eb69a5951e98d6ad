/* The one file that puts the parts together.
 *
 * The node runs at the end of a loop iteration and closes the batches.
 * A tick comes every NODE_TICK_MS and looks at deadlines; an idle node without peers ticks less often.
 * Messages of peers are dispatched here.
 */
#ifndef CHASSIS_CONSENSUS_ITERATION_H
#define CHASSIS_CONSENSUS_ITERATION_H

#include "consensus/node.h"

void iteration_init(struct chassis_consensus *n);
/* The first tick. */
void iteration_start(struct chassis_consensus *n);
extern const struct chassis_transport_events iteration_events;

#endif
