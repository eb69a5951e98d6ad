/* The calls that Drasi serves.
 *
 * Threads: the main thread, before the chassis runs.
 */
#ifndef DRASI_RPC_RPC_H
#define DRASI_RPC_RPC_H

#include "drasi/node/node.h"

void drs_grpc_setup(struct chassis *c, struct replica *replica);     /* draft.queries.v1 */
void drs_original_setup(struct chassis *c, struct replica *replica); /* drasi.v1 */
void drs_rest_setup(struct chassis *c, struct replica *replica);

#endif
