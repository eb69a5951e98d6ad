/* The data directory of a node that becomes a member of a cluster which exists already.
 *
 * Such a node never writes a first log entry. It waits for the leader's log or checkpoint.
 * Threads: blocking; no node may be running in the directory.
 */
#ifndef CHASSIS_CONSENSUS_ENTER_H
#define CHASSIS_CONSENSUS_ENTER_H

#include "consensus/members/table.h"

struct chassis_consensus_entry {
    struct chassis_disk *disk;
    const char *directory;            /* is made if it does not exist */
    uint64_t id;                      /* of this node: it must have a row */
    const struct member_table *table; /* gives the cluster id; its revision is 1 or more */
    struct chassis_view secret;
    uint64_t first_boot; /* 0 = random; simulations give their own */
};

/* Writes the files `members` and `identity`, in the place of any that are there. */
int chassis_consensus_enter(const struct chassis_consensus_entry *entry, struct chassis_error *err);
/* Whether the directory is that of the member `id` of this cluster, and it entered. */
bool chassis_consensus_entered(struct chassis_disk *disk, const char *directory,
                               const uint8_t cluster_id[16], uint64_t id);

#endif
