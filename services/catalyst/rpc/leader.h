/* The clients with which a follower calls the leader. Each has a connection of its own, so that no
 * answer waits behind the events for consumers.
 *
 * When another node leads, the calls at the old one get a moment for answers that are on their way.
 * Then they end with CHASSIS_CANCELLED, as they do when no leader was known for a while.
 *
 * Threads: the loop. Ownership: the caller's memory.
 */
#ifndef CAT_RPC_LEADER_H
#define CAT_RPC_LEADER_H

#include <chassis/chassis.h>
#include <chassis/client.h>
#include <chassis/consensus.h>

#include "rpc/relay.h"

enum cat_traffic { CAT_TRAFFIC_CALLS, CAT_TRAFFIC_DELIVERIES, CAT_TRAFFICS };

struct cat_leader {
    struct chassis *chassis;
    size_t users; /* set by the owner: the leader is watched while there are any */
    struct chassis_client *clients[CAT_TRAFFICS], *previous[CAT_TRAFFICS];
    char address[CHASSIS_CONSENSUS_ADDRESS_MAX];
    struct rpc_relay_clock clock; /* of the node that `clients` call */
    uint64_t known_ns;            /* when a leader was last known */
    struct chassis_timer watch, retire;
};

void cat_leader_init(struct cat_leader *leader, struct chassis *c);
void cat_leader_stop(struct cat_leader *leader);
/* Whether another node leads, and is connected. */
bool cat_leader_is_other(struct cat_leader *leader);
/* NULL while none is known. The leader may be this node. Use the client at once. */
struct chassis_client *cat_leader_client(struct cat_leader *leader, enum cat_traffic traffic);

#endif
