/* Keeps a member that has lost its data directory from serving as a new, empty node.
 *
 * Only the other members know of it. They keep dialing it, and name it in a header. So a node without
 * data that is configured like a member first waits for such a call.
 *
 * Threads: the boot thread. Each function does nothing in a service without ClusterService.
 */
#ifndef CHASSIS_RUNTIME_LOST_MEMBER_H
#define CHASSIS_RUNTIME_LOST_MEMBER_H

#include "runtime/internal.h"

/* CHASSIS_CONFIG, with advice, if a restore has begun and the node has no data yet. In any service. */
int lost_member_check_restore(const struct chassis *c, struct chassis_error *err);
/* Before any data is written. CHASSIS_CONFIG if the node may not start with what it has. */
int lost_member_check_data(struct chassis *c, struct chassis_error *err);
/* Before the server listens. */
int lost_member_watch(struct chassis *c, struct chassis_error *err);
/* When it listens. Blocks for some seconds if the node may be such a member; CHASSIS_CONFIG if it is. */
int lost_member_wait(struct chassis *c, struct chassis_error *err);
/* After the server is gone. */
void lost_member_free(struct chassis *c);

#endif
