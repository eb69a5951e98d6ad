#include "consensus/status.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "consensus/core.h"
#include "consensus/log.h"
#include "consensus/peers/peer.h"
#include "consensus/records.h"
#include "consensus/space.h"

static enum chassis_consensus_role role_of(const struct chassis_consensus *n)
{
    if (!n->started) {
        return CHASSIS_ROLE_STARTING;
    }
    switch (n->role) {
    case RAFT_FOLLOWER:
        return CHASSIS_ROLE_FOLLOWER;
    case RAFT_CANDIDATE:
        return CHASSIS_ROLE_CANDIDATE;
    case RAFT_LEADER:
        return CHASSIS_ROLE_LEADER;
    case RAFT_UNAVAILABLE:
        break;
    }
    return CHASSIS_ROLE_STARTING;
}

static void show_member(struct chassis_consensus *n, struct chassis_consensus_member *shown)
{
    const struct peer *p = peer_find(n, shown->id);
    raft_index match = 0;
    if (n->role == RAFT_LEADER && n->raft_open) {
        (void)raft_match_index(&n->raft, shown->id, &match);
    }
    shown->match_index = match;
    shown->connected = (p->up && !p->refused) || shown->id == n->identity.id;
    shown->learner = node_voters(n) != 0 ? !node_votes(n, shown->id) : p->member->learner;
    shown->missing = p->member->missing;
}

void status_show_members(struct chassis_consensus *n)
{
    const struct member_table *table = &n->members.table;
    pthread_mutex_lock(&n->status_lock);
    n->status.n_members = table->n;
    for (unsigned i = 0; i < table->n; i++) {
        n->status.members[i] = *peer_find(n, table->rows[i].id)->member;
        show_member(n, &n->status.members[i]);
    }
    pthread_mutex_unlock(&n->status_lock);
}

static void count_members(struct chassis_consensus *n)
{
    int64_t learners = 0, connected = 0;
    for (unsigned i = 0; i < n->status.n_members; i++) {
        learners += n->status.members[i].learner;
        connected += n->status.members[i].connected && !n->status.members[i].learner;
    }
    chassis_gauge_set(n->metrics.voters, n->status.n_members - learners);
    chassis_gauge_set(n->metrics.learners, learners);
    chassis_gauge_set(n->metrics.connected, connected);
    chassis_gauge_set(n->metrics.missing, (int64_t)n->self->missing);
}

void status_iterate(struct chassis_consensus *n)
{
    struct chassis_consensus_status *s = &n->status;
    pthread_mutex_lock(&n->status_lock);
    s->leader_id = n->leader;
    s->role = role_of(n);
    s->term = n->term;
    s->commit = n->commit;
    s->applied = n->applied;
    s->last_index = n->last_index;
    s->checkpoint_index = n->checkpoint_index;
    s->store_used_bytes = n->space.used_bytes;
    s->store_limit_bytes = n->o.store_bytes_max;
    s->version = chassis_consensus_version(n);
    s->version_max = version_service(n->version.build);
    s->level = version_level(atomic_load(&n->version.cluster));
    s->disk_room = n->space.disk;
    s->disk_free_bytes = n->space.free_bytes;
    s->disk_reserve_bytes = node_low_mark(n);
    s->journal_stalled = n->health.journal_stalled;
    s->apply_stalled = n->health.apply_stalled;
    s->aside = n->health.aside;
    s->left_behind = node_left_behind(n);
    s->room = n->space.store > n->space.disk ? n->space.store : n->space.disk;
    s->room_everywhere = space_everywhere(n);
    for (unsigned i = 0; i < s->n_members; i++) {
        show_member(n, &s->members[i]);
    }
    pthread_mutex_unlock(&n->status_lock);
    count_members(n);
    chassis_gauge_set(n->metrics.term, (int64_t)n->term);
    chassis_gauge_set(n->metrics.role, (int64_t)role_of(n));
    chassis_gauge_set(n->metrics.commit, (int64_t)n->commit);
    chassis_gauge_set(n->metrics.applied, (int64_t)n->applied);
    chassis_gauge_set(n->metrics.outstanding, (int64_t)atomic_load(&n->outstanding));
    chassis_gauge_set(n->metrics.store_used, (int64_t)n->space.used_bytes);
    chassis_gauge_set(n->metrics.version, s->version);
    chassis_gauge_set(n->metrics.version_max, s->version_max);
    chassis_gauge_set(n->metrics.level, s->level);
    chassis_gauge_set(n->metrics.room, (int64_t)n->space.store);
}

void chassis_consensus_status(struct chassis_consensus *n,
                              struct chassis_consensus_status *ret_status)
{
    pthread_mutex_lock(&n->status_lock);
    *ret_status = n->status;
    pthread_mutex_unlock(&n->status_lock);
}

void chassis_consensus_checkpoint_path(struct chassis_consensus *n, char out[512])
{
    pthread_mutex_lock(&n->status_lock);
    uint64_t index = n->status.checkpoint_index;
    pthread_mutex_unlock(&n->status_lock);
    out[0] = '\0';
    if (index != 0) {
        checkpoint_path(n->directory, index, out);
    }
}

void chassis_consensus_set_address(struct chassis_consensus *n, const char *address)
{
    struct chassis_consensus_member *own = &n->members.configured;
    CHASSIS_ASSERT(!n->started);
    snprintf(own->address, sizeof own->address, "%.*s", CHASSIS_CONSENSUS_ADDRESS_MAX - 1, address);
    if (!node_alone(n)) {
        return;
    }
    if (n->members.table.revision == 0) { /* else the node changes its row when it leads */
        memcpy(n->members.table.rows[0].address, own->address, sizeof own->address);
        memcpy(n->self->address, own->address, sizeof own->address);
    }
    chassis_consensus_set_service_address(n, address);
}

void chassis_consensus_set_service_address(struct chassis_consensus *n, const char *address)
{
    CHASSIS_ASSERT(!n->started);
    snprintf(n->self->service, sizeof n->self->service, "%.*s", CHASSIS_CONSENSUS_ADDRESS_MAX - 1,
             address);
    status_show_members(n);
}

/* Sends this node's address for clients, which may differ from the one that peers dial. */
void status_send_address(struct chassis_consensus *n, uint64_t peer)
{
    struct frame_message m = {.type = FRAME_ABOUT, .body = chassis_view_str(n->self->service)};
    peer_send(n, peer, &m);
}

void status_receive_address(struct chassis_consensus *n, uint64_t peer, struct chassis_view address)
{
    struct chassis_consensus_member *member = peer_find(n, peer)->member;
    if (address.len < sizeof member->service && memchr(address.data, 0, address.len) == NULL) {
        snprintf(member->service, sizeof member->service, "%.*s", CHASSIS_VIEW_ARG(address));
        status_show_members(n);
    }
}

uint32_t chassis_consensus_version(struct chassis_consensus *n)
{
    return version_service(atomic_load(&n->version.cluster));
}

/* --- transfer ---------------------------------------------------------------------------------- */

enum { RELEASE_MS = 1000 };

struct transfer {
    struct chassis_list link;
    struct chassis_task task;
    struct chassis_consensus *n;
    uint64_t target;
    uint64_t held_ns; /* until then it waits for may_start; 0 = begun */
    uint64_t barrier; /* index of the entry that was written for it; 0 = none */
    void (*done)(int status, const char *text, void *data);
    void *data;
};

static void transfer_end(struct transfer *t, int status, const char *text)
{
    chassis_list_remove(&t->link);
    status_iterate(t->n); /* the requester reads the new leader from the status */
    if (t->done != NULL) {
        t->done(status, text, t->data);
    }
    free(t);
}

/* 0 for a member that says it is well; the worse, the higher. */
static unsigned trouble_of(const struct peer *p)
{
    if (p->contact.leaving || p->contact.found != CHASSIS_PRESENT) {
        return CHASSIS_ROOM_FULL + 2;
    }
    return p->health.stalled ? CHASSIS_ROOM_FULL + 1 : p->health.disk;
}

/* Among those that are equally well, a complete one is better. */
static unsigned rank_of(const struct peer *p)
{
    return 2 * trouble_of(p) + (p->member->missing != 0);
}

/* The most advanced of the connected members that are best off; 0 = let libraft choose. libraft only
 * knows which members answered recently, and its message to a restarting member would be lost. */
static raft_id best_follower(struct chassis_consensus *n)
{
    const struct peer *best = NULL;
    raft_index furthest = 0;
    peer_foreach (p, n) {
        raft_index match = 0;
        if (!p->up || p->refused || !node_votes(n, p->member->id) || p->member->removing ||
            raft_match_index(&n->raft, p->member->id, &match) != 0 || match == 0) {
            continue;
        }
        if (best == NULL || rank_of(p) < rank_of(best) ||
            (rank_of(p) == rank_of(best) && match > furthest)) {
            best = p;
            furthest = match;
        }
    }
    return best != NULL ? best->member->id : 0;
}

static void transfer_start(struct transfer *t)
{
    struct chassis_consensus *n = t->n;
    struct raft_event event = {.type = RAFT_TRANSFER, .transfer.server_id = t->target};
    if (t->target == 0) {
        event.transfer.server_id = best_follower(n);
    }
    int rc = core_step(n, &event);
    if (rc == 0) {
        chassis_list_append(&n->transfers, &t->link);
        return;
    }
    transfer_end(t, rc == RAFT_BADID ? CHASSIS_INVALID_ARGUMENT : CHASSIS_FAILED_PRECONDITION,
                 rc == RAFT_BADID      ? "no such other member"
                 : rc == RAFT_NOTFOUND ? "there is no other member"
                                       : "leadership is already being handed over");
}

uint64_t status_submit_barrier(struct chassis_consensus *n)
{
    /* A full disk does not matter: the entry may use the journal's reserve. */
    if (raft_transferee(&n->raft) != 0 || node_stalled(n) || n->stalled != NULL) {
        return 0;
    }
    uint8_t payload[8] = {0};
    n->entries[0] = (struct raft_entry){
        .term = n->term, .type = RAFT_BARRIER, .buf = {payload, sizeof payload}, .batch = payload};
    struct raft_event event = {.type = RAFT_SUBMIT, .submit = {.entries = n->entries, .n = 1}};
    return core_step(n, &event) == 0 ? n->last_index : 0;
}

/* Ends the log with an entry of this term, and returns its index. 0 if it wrote none.
 * A former leader may hold entries that were never committed. Only such an entry removes them, and
 * until then libraft there ignores the request to take over. */
static uint64_t submit_barrier(struct chassis_consensus *n)
{
    return log_term(n, n->last_index) == n->term ? 0 : status_submit_barrier(n);
}

/* The service has ended its term, and the successor has the barrier. libraft asks the successor only
 * once, which must not be while that one writes. */
static bool may_start(const struct transfer *t)
{
    struct chassis_consensus *n = t->n;
    raft_id successor = t->target != 0 ? t->target : best_follower(n);
    raft_index match = 0;
    return records_released(n) &&
           (raft_match_index(&n->raft, successor, &match) != 0 || match >= t->barrier);
}

static void transfer_begin(struct chassis_task *task)
{
    struct transfer *t = chassis_container_of(task, struct transfer, task);
    struct chassis_consensus *n = t->n;
    pthread_mutex_lock(&n->status_lock);
    chassis_list_remove(&t->link);
    pthread_mutex_unlock(&n->status_lock);
    if (n->role != RAFT_LEADER || !n->started) {
        transfer_end(t, CHASSIS_NOT_LEADER, "this node does not lead");
        return;
    }
    if (t->target == n->identity.id) {
        transfer_end(t, CHASSIS_INVALID_ARGUMENT, "that member leads already");
        return;
    }
    const struct peer *named = peer_find(n, t->target);
    if (named != NULL && named->health.disk > n->space.disk) {
        transfer_end(t, CHASSIS_FAILED_PRECONDITION,
                     "the disk of that member is nearly full: it would refuse writes");
        return;
    }
    t->barrier = node_voters(n) > 1 ? submit_barrier(n) : 0;
    if (node_voters(n) > 1 && !may_start(t)) {
        t->held_ns = node_now(n) + RELEASE_MS * CHASSIS_NS_PER_MS;
        chassis_list_append(&n->transfers, &t->link);
        return;
    }
    transfer_start(t);
}

void chassis_consensus_transfer(struct chassis_consensus *n, uint64_t target,
                                void (*done)(int status, const char *text, void *data), void *data)
{
    struct transfer *t = chassis_base_zalloc(sizeof *t);
    t->n = n;
    t->target = target;
    t->done = done;
    t->data = data;
    t->task.run = transfer_begin;
    pthread_mutex_lock(&n->status_lock);
    chassis_list_append(&n->posted, &t->link);
    pthread_mutex_unlock(&n->status_lock);
    chassis_post(n->o.loop, &t->task);
}

/* Starts the transfers that may start or have waited long enough. True if some wait on. */
static bool transfers_held(struct chassis_consensus *n)
{
    bool held = false;
    chassis_list_foreach_safe (link, &n->transfers) {
        struct transfer *t = chassis_list_entry(link, struct transfer, link);
        if (t->held_ns != 0 && node_now(n) < t->held_ns && !may_start(t)) {
            held = true;
        } else if (t->held_ns != 0) {
            t->held_ns = 0;
            chassis_list_remove(link);
            transfer_start(t);
        }
    }
    return held;
}

void transfer_iterate(struct chassis_consensus *n)
{
    if (n->role == RAFT_LEADER && transfers_held(n)) {
        return;
    }
    if (chassis_list_empty(&n->transfers)) {
        return;
    }
    if (n->role == RAFT_LEADER && raft_transferee(&n->raft) != 0) {
        return;
    }
    if (n->role != RAFT_LEADER && n->leader == 0) {
        return; /* the election is going on */
    }
    while (!chassis_list_empty(&n->transfers)) {
        struct transfer *t = chassis_list_entry(n->transfers.next, struct transfer, link);
        bool moved = n->role != RAFT_LEADER;
        transfer_end(t, moved ? 0 : CHASSIS_UNAVAILABLE,
                     moved ? "" : "the other member did not catch up or did not answer in time");
    }
}

void transfer_fail_all(struct chassis_consensus *n, int status, const char *text)
{
    while (!chassis_list_empty(&n->transfers)) {
        transfer_end(chassis_list_entry(n->transfers.next, struct transfer, link), status, text);
    }
}

void transfer_fini(struct chassis_consensus *n)
{
    chassis_list_foreach_safe (link, &n->posted) {
        free(chassis_list_entry(link, struct transfer, link));
    }
    chassis_list_foreach_safe (link, &n->transfers) {
        free(chassis_list_entry(link, struct transfer, link));
    }
}
