/* The data directory of a new cluster's node, made from a backup.
 *
 * The new cluster has a new id, even with the same member list and secret. The id also depends on
 * the file and on an origin that all its nodes are given. Every node is made from the same file, so
 * none has to trust an empty node.
 *
 * Invariants: the whole file is verified before the directory gets its final name. So a crash
 * restores nothing. A directory that is not empty is refused.
 * Threads: blocking; no node may be running on the directory. Ownership: texts are borrowed.
 */
#ifndef CHASSIS_CONSENSUS_RESTORE_H
#define CHASSIS_CONSENSUS_RESTORE_H

#include "consensus/identity.h"
#include "consensus/options.h"

struct chassis_consensus_restore {
    const char *file;           /* a backup: a checkpoint file of the same service */
    const char *name;           /* of this node */
    const char *const *members; /* of the new cluster */
    unsigned n_members;
    struct chassis_view secret;
    const char *directory; /* as in chassis_consensus_options; is made */
    struct chassis_disk *disk;
    const struct chassis_state_machine *machine;
    uint64_t store_bytes_max;            /* the backup must fit; 0 = the default */
    uint8_t origin[IDENTITY_ORIGIN_LEN]; /* the same for all nodes of the new cluster, not zero */
    /* For the state machine's `recover`: the engine of its store, NULL = it is not called; its notes. */
    const struct chassis_repository *repository;
    struct chassis_buf *notes;
};
struct chassis_consensus_restored {
    uint64_t index, term;
    uint8_t cluster_id[16];
};
/* CHASSIS_ALREADY_EXISTS when there are data, CHASSIS_CORRUPT, CHASSIS_BAD_VERSION, CHASSIS_CONFIG
 * for a file of another service, a member list without this node or a store that is too small. */
int chassis_consensus_restore(const struct chassis_consensus_restore *restore,
                              struct chassis_consensus_restored *ret_restored,
                              struct chassis_error *err);

#endif
