/* The consumer behind a group's subscriptions: it joins, gets and gives up partitions, and commits.
 *
 * Threads: one of its own, which runs no handler.
 */
#ifndef CHASSIS_BROKER_KAFKA_MEMBER_H
#define CHASSIS_BROKER_KAFKA_MEMBER_H

#include "broker/kafka/group.h"

/* Returns when the group has no subscription left, and the member has left it. */
void kafka_member_run(struct kafka_group *g);

#endif
