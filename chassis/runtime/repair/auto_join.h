/* raft.join: auto. A node without usable data founds its cluster, joins it, replaces its former member,
 * or waits. docs/internals/members.md explains the steps, and rules.h decides.
 */
#ifndef CHASSIS_RUNTIME_REPAIR_AUTO_JOIN_H
#define CHASSIS_RUNTIME_REPAIR_AUTO_JOIN_H

#include "runtime/internal.h"

/* In the place of stage_cluster. It blocks until the node is open, or the process is told to stop. */
int auto_join_stage(struct chassis *c, struct chassis_error *err);
/* Marks the data of the open node, so that the next start replaces its member. False if the node does
 * not repair itself. Any thread; blocks for a write. */
bool auto_join_give_up_data(struct chassis *c, bool lasting, const char *why);

#endif
