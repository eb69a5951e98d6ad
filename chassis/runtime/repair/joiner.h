/* A node on its way into its cluster: what auto_join.c finds out, and the steps of enter.c.
 *
 * Threads: the boot thread.
 */
#ifndef CHASSIS_RUNTIME_REPAIR_JOINER_H
#define CHASSIS_RUNTIME_REPAIR_JOINER_H

#include "runtime/internal.h"
#include "runtime/repair/files.h"

struct joiner {
    struct chassis *c;
    struct repair_folders folders;
    char consensus[PATH_MAX], address[CHASSIS_CONSENSUS_ADDRESS_MAX];
    char cluster_id[JOIN_ID_SIZE], founding_id[JOIN_ID_SIZE];
    char unlisted[64];
    enum join_data data;
    struct chassis_error cause; /* why the data are of no use */
    bool alone;                 /* the data say that there is no other member */
    uint64_t bytes;             /* of the data */
    struct repair_state state;
    struct repair_peers peers; /* whom to ask */
    unsigned n_listed;         /* the first of `peers` are the others of raft.members */
    bool listed;               /* this node is there */
    uint64_t offered_ns;       /* when it last offered to found, or 0 */
    uint64_t began_ns, empty_ns, silent_ns;
    unsigned failures;
    char shown[1024];
    bool warned;
};

struct join_moment joiner_now(void);
/* Carries out JOIN_ENTER. The data stay where they are until the cluster has committed the removal.
 * Each step can be taken again after a crash. `ret_local` is set if a failure is this node's own, so
 * that no further round would help. */
int joiner_enter(struct joiner *j, const struct join_decision *d, struct chassis_arena *arena,
                 bool *ret_local, struct chassis_error *err);

#endif
