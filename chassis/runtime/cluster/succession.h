/* Keeps the members of a former cluster from serving beside the one that was restored in its place.
 *
 * Two empty files in the data directory hold the state. A restore with --supersede makes `successor`.
 * A node that dials a member and finds such a successor makes `superseded`, and ends.
 *
 * Threads: the boot thread.
 */
#ifndef CHASSIS_RUNTIME_SUCCESSION_H
#define CHASSIS_RUNTIME_SUCCESSION_H

#include <chassis/chassis.h>

#include "consensus/peers/transport_grpc.h"

#define SUCCESSOR_MARK  "successor"
#define SUPERSEDED_MARK "consensus/superseded"

/* CHASSIS_CONFIG if this node is superseded. */
int succession_read(struct chassis *c, struct transport_succession *ret_succession,
                    struct chassis_error *err);

#endif
