/* Committed entries on their way to the state machine: read from the journal into batches, taken apart,
 * sent to the apply role; and what is told when they come back. apply_run.c is the other side.
 */
#ifndef CHASSIS_CONSENSUS_APPLY_H
#define CHASSIS_CONSENSUS_APPLY_H

#include "consensus/node.h"

/* At the close: the apply role stores what it has; true once it has nothing left to do. */
bool apply_flush(struct chassis_consensus *n);
void apply_init(struct chassis_consensus *n);
int apply_open(struct chassis_consensus *n, struct chassis_error *err);
void apply_fini(struct chassis_consensus *n);
void apply_turn(struct chassis_consensus *n);

#endif
