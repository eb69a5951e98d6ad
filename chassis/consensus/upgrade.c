#include "consensus/upgrade.h"

#include "consensus/clocks.h"
#include "consensus/core.h"
#include "consensus/peers/incarnations.h"

/* The newest version that all members know; not below the present one. */
static uint32_t target(struct chassis_consensus *n, bool new_cluster)
{
    uint32_t version = n->version.build;
    peer_foreach (p, n) {
        if (p->member->id == n->identity.id || (!p->up && p->member->unstarted) ||
            (!p->up && (n->o.injected & CHASSIS_INJECTED_EARLY_UPGRADE))) {
            continue;
        }
        if (p->up && !p->refused) {
            version = version_min(version, p->version);
        } else if (!new_cluster || incarnations_seen(n, p->member->id)) {
            version = VERSION_FIRST; /* it may come back with an older build than it announced */
        }
    }
    return version_max(version, atomic_load(&n->version.cluster));
}

static int submit(struct chassis_consensus *n, uint32_t version)
{
    uint8_t number[4];
    struct chassis_buf bytes = {0};
    chassis_put_le32(number, version);
    envelope_encode(&bytes, &(struct envelope){.kind = ENVELOPE_VERSION,
                                               .time_ns = clocks_entry_time(n),
                                               .command = chassis_view(number, sizeof number)});
    n->entries[0] = (struct raft_entry){
        .term = n->term, .type = RAFT_COMMAND, .buf = {bytes.data, bytes.len}, .batch = bytes.data};
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = n->entries, .n = 1}};
    int rc = core_step(n, &event);
    chassis_buf_fini(&bytes);
    return rc;
}

void upgrade_iterate(struct chassis_consensus *n)
{
    uint32_t present = atomic_load(&n->version.cluster);
    /* A new version may bring the command that an operator needs on a full disk. */
    bool is_full = n->o.records != NULL ? n->space.disk != CHASSIS_ROOM_ENOUGH
                                        : n->space.accepts > ACCEPTS_DELETIONS ||
                                              n->space.majority > ACCEPTS_DELETIONS;
    if (present == n->version.build || n->role != RAFT_LEADER || n->closing || n->stalled != NULL ||
        is_full || raft_transferee(&n->raft) != 0) {
        return;
    }
    bool new_cluster = n->last_time_ns == 0 && n->checkpoint_index == 0; /* no command so far */
    if (!new_cluster && n->applied < n->read_floor) {
        return; /* the entry may be in the log already */
    }
    uint32_t version = target(n, new_cluster);
    if (version != present && submit(n, version) == 0) {
        n->read_floor = n->last_index; /* a new leader serves only after this entry */
    }
}

bool upgrade_awaited(struct chassis_consensus *n)
{
    if (n->version.awaited_ns == 0) {
        n->version.awaited_ns = node_now(n) + n->o.election_ms * CHASSIS_NS_PER_MS;
    }
    return node_now(n) < n->version.awaited_ns &&
           target(n, n->version.bootstrapped) != atomic_load(&n->version.cluster);
}
