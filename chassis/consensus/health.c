#include "consensus/health.h"

#include "consensus/peers/peer.h"
#include "consensus/propose.h"
#include "consensus/read.h"
#include "consensus/status.h"

enum {
    REPORT_MS = 200,
    REPORT_LIFE_MS = 2000,
    GRACE_MS = 500,          /* for the reports of peers that have the same trouble */
    RECLAIM_GRACE_MS = 3000, /* for a node that is making room */
    REMEMBER = 5,            /* a stall is reported for so many stall timeouts after its end */
    COMPUTING = 30,          /* one command may compute for so many stall timeouts */
    CPU_STEP_MS = 10,        /* less processor time than this is no progress */
};

/* --- this node --------------------------------------------------------------------------------- */

/* A long command or the loading of a checkpoint shows its progress by using the processor. */
static bool apply_stalled(struct chassis_consensus *n, uint64_t now, uint64_t limit_ns)
{
    bool waiting = n->batches_out != 0 || atomic_load(&n->store_on);
    uint64_t entries = atomic_load_explicit(&n->entries_run, memory_order_relaxed) + n->applied;
    uint64_t cpu = waiting ? chassis_os_thread_cpu_ns(n->o.apply) : 0;
    uint64_t blocked_ns = chassis_stall_look(&n->health.blocked, now, waiting,
                                             entries + cpu / (CPU_STEP_MS * CHASSIS_NS_PER_MS));
    uint64_t computing_ns =
        chassis_stall_look(&n->health.computing, now, n->batches_out != 0, entries);
    return blocked_ns >= limit_ns || computing_ns >= COMPUTING * limit_ns;
}

static void measure(struct chassis_consensus *n, uint64_t now)
{
    uint64_t limit_ns = n->o.stall_ms * CHASSIS_NS_PER_MS;
    n->health.journal_stalled = chassis_journal_health(n->journal).stalled_ns >= limit_ns;
    n->health.apply_stalled = apply_stalled(n, now, limit_ns);
    if (node_stalled(n)) {
        n->health.remember_ns = now + REMEMBER * limit_ns;
    }
}

static void report(struct chassis_consensus *n, uint64_t now)
{
    struct health_report is = {.stalled = now < n->health.remember_ns,
                               .disk = n->space.disk,
                               .reclaim = n->space.shrinks && n->space.reclaim == RECLAIM_NONE
                                              ? RECLAIM_RUNNING
                                              : n->space.reclaim,
                               .stores = n->space.stores};
    struct health_report *sent = &n->health.sent;
    bool changed = is.stalled != sent->stalled || is.disk != sent->disk ||
                   is.reclaim != sent->reclaim || is.stores != sent->stores;
    bool repeats = is.stalled || is.disk != CHASSIS_ROOM_ENOUGH || is.reclaim != RECLAIM_NONE;
    if (!changed && (!repeats || now - sent->at_ns < REPORT_MS * CHASSIS_NS_PER_MS)) {
        return;
    }
    *sent = is;
    sent->at_ns = now;
    const uint8_t body[] = {
        0, ABOUT_HEALTH, is.stalled, (uint8_t)is.disk, (uint8_t)is.reclaim, (uint8_t)is.stores};
    struct frame_message m = {.type = FRAME_ABOUT, .body = chassis_view(body, sizeof body)};
    peer_foreach (p, n) {
        if (p->up) {
            peer_send(n, p->member->id, &m);
        }
    }
}

/* --- the others -------------------------------------------------------------------------------- */

static bool better_off(const struct chassis_consensus *n, const struct peer *p)
{
    if (!p->up || p->refused || p->health.stalled) {
        return false;
    }
    return node_stalled(n) ? p->health.disk != CHASSIS_ROOM_FULL : p->health.disk < n->space.disk;
}

static bool majority_better_off(struct chassis_consensus *n, uint64_t now)
{
    unsigned better = 0;
    peer_foreach (p, n) {
        if (now - p->health.at_ns >= REPORT_LIFE_MS * CHASSIS_NS_PER_MS) {
            p->health = (struct health_report){0};
        }
        better += node_votes(n, p->member->id) && better_off(n, p);
    }
    return better > node_voters(n) / 2;
}

void health_receive_report(struct chassis_consensus *n, uint64_t peer, struct chassis_reader *r)
{
    uint8_t stalled = chassis_read_byte(r), disk = chassis_read_byte(r);
    if (r->bad) {
        return;
    }
    uint8_t reclaim = chassis_read_byte(r); /* nodes before 0.9.0 send none */
    bool has_reclaim = !r->bad;
    uint8_t stores = chassis_read_byte(r);
    if (r->bad) { /* nodes before 0.10.0 store nothing on a full disk */
        stores = disk < CHASSIS_ROOM_FULL ? ACCEPTS_ALL : ACCEPTS_NOTHING;
    }
    struct health_report *health = &peer_find(n, peer)->health;
    uint64_t low_ns = health->disk != CHASSIS_ROOM_ENOUGH ? health->low_ns : node_now(n);
    *health = (struct health_report){
        .stalled = stalled != 0,
        .disk = disk < CHASSIS_ROOM_FULL ? (enum chassis_room)disk : CHASSIS_ROOM_FULL,
        .stores = stores < ACCEPTS_NOTHING ? (enum disk_accepts)stores : ACCEPTS_NOTHING,
        .reclaim = has_reclaim && reclaim <= RECLAIM_TIGHT ? (enum reclaim)reclaim : RECLAIM_NONE,
        .at_ns = node_now(n),
        .low_ns = low_ns};
}

bool health_drops(const struct chassis_consensus *n, const struct frame_message *m)
{
    switch ((unsigned)m->type) {
    case FRAME_APPEND:
    case FRAME_APPEND_RESULT:
        return n->health.journal_stalled && m->term > n->term;
    case FRAME_VOTE:
    case FRAME_VOTE_RESULT:
    case FRAME_TIMEOUT_NOW:
    case FRAME_INSTALL:
    case FRAME_CHUNK:
        return n->health.journal_stalled;
    default:
        return false;
    }
}

/* --- stepping aside ---------------------------------------------------------------------------- */

static const char *trouble(const struct chassis_consensus *n)
{
    return n->health.journal_stalled ? "the disk of this node does not answer"
           : n->health.apply_stalled ? "the apply thread of this node makes no progress"
                                     : "the disk of this node is nearly full";
}

static void handed_over(int status, const char *text, void *data)
{
    struct chassis_consensus *n = data;
    n->health.hand_over_ns = node_now(n) + n->o.election_ms * CHASSIS_NS_PER_MS;
    if (status != 0 && !n->closing) {
        chassis_log_warn(n->log, "leadership was not handed over", chassis_f_str("why", text));
    }
}

static void hand_over(struct chassis_consensus *n, uint64_t now)
{
    if (n->role != RAFT_LEADER || raft_transferee(&n->raft) != 0 || now < n->health.hand_over_ns) {
        return;
    }
    n->health.hand_over_ns = now + 2 * n->o.election_ms * CHASSIS_NS_PER_MS;
    chassis_log_warn(n->log, "handing over leadership", chassis_f_str("why", trouble(n)));
    chassis_consensus_transfer(n, 0, handed_over, n);
}

void health_tick(struct chassis_consensus *n, uint64_t now)
{
    if (!n->started || n->closing) {
        return;
    }
    measure(n, now);
    report(n, now);
    uint64_t for_ns = chassis_stall_look(&n->health.worse_off, now, majority_better_off(n, now), 0);
    bool reclaims = !node_stalled(n) && now < n->space.expected_ns;
    n->health.aside = for_ns >= (reclaims ? RECLAIM_GRACE_MS : GRACE_MS) * CHASSIS_NS_PER_MS;
    if (!n->health.aside) {
        return;
    }
    hand_over(n, now);
    if (node_left_behind(n)) {
        propose_fail_all(n, CHASSIS_UNAVAILABLE, trouble(n));
        read_fail_all(n, CHASSIS_UNAVAILABLE);
    }
}
