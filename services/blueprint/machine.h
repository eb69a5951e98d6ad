/* One node of Blueprint: the controllers of key_value and service_discovery on one replica.
 *
 * Threads: the loop.
 */
#ifndef BP_MACHINE_H
#define BP_MACHINE_H

#include "history/controller.h"
#include "key_value/controller.h"
#include "key_value/rules.h"
#include "service_discovery/controller.h"

struct blueprint {
    struct replica replica;
    struct replica_schema schema; /* with `rules` as its data */
    struct bp_rules rules;
    struct bp_kv kv;
    struct bp_sd sd;
    struct bp_history history;
};
static inline struct blueprint *bp_of(struct replica *replica)
{
    return chassis_container_of(replica, struct blueprint, replica);
}

void bp_blueprint_init(struct blueprint *blueprint);
/* Before the replica starts, and after it has stopped. */
void bp_blueprint_start(struct blueprint *blueprint, const struct bp_kv_options *kv,
                        const struct bp_sd_options *sd);
void bp_blueprint_stop(struct blueprint *blueprint);

#endif
