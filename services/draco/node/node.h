/* One instance of Draco.
 *
 * Threads: the loop. Ownership: it lives until the process ends, because callbacks follow its stop.
 */
#ifndef DRACO_NODE_NODE_H
#define DRACO_NODE_NODE_H

#include "draco/node/leader.h"
#include "draco/node/changes.h"

struct draco {
    struct replica replica;
    const char *public_url;        /* draco.public-url without a '/' at its end; NULL: none */
    char base_url[DRACO_TEXT_MAX]; /* that, else this instance; empty until it is needed */
    bool stopped;
    struct draco_leader leader;
    struct draco_changes changes;
    struct draco_index taker_groups;
    size_t takers;
};

static inline struct draco *draco_of(struct replica *replica)
{
    return chassis_container_of(replica, struct draco, replica);
}

#endif
