/* The metrics of each stream, and of groups that are in trouble. Only the leader has them.
 *
 * Threads: the loop.
 */
#ifndef CAT_RPC_MEASURE_H
#define CAT_RPC_MEASURE_H

#include "catalyst/rpc/rpc.h"

/* Before chassis_run. */
void cat_measure_add(struct chassis *c, struct cat_service *service);

#endif
