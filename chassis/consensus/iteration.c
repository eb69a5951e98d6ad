#include "consensus/iteration.h"

#include "consensus/apply.h"
#include "consensus/checkpoint/catchup.h"
#include "consensus/clocks.h"
#include "consensus/close.h"
#include "consensus/compare.h"
#include "consensus/core.h"
#include "consensus/failover.h"
#include "consensus/members/founding.h"
#include "consensus/health.h"
#include "consensus/peers/incarnations.h"
#include "consensus/log.h"
#include "consensus/members/members.h"
#include "consensus/peers/peer.h"
#include "consensus/peers/presence.h"
#include "consensus/propose.h"
#include "consensus/query.h"
#include "consensus/read.h"
#include "consensus/records.h"
#include "consensus/checkpoint/snapshot.h"
#include "consensus/members/requests.h"
#include "consensus/results.h"
#include "consensus/space.h"
#include "consensus/status.h"
#include "consensus/store_state.h"
#include "consensus/upgrade.h"

/* Passes the core's changes to the higher parts. Every step schedules an iteration that starts
 * here. */
static void after_step(struct chassis_consensus *n)
{
    if (n->leader_changed) {
        n->leader_changed = false;
        propose_leader_changed(n);
        read_leader_changed(n);
    }
}

static void run_parts(struct chassis_consensus *n)
{
    if (log_iterate(n)) {
        struct raft_event event = {.type = RAFT_PERSISTED_ENTRIES,
                                   .persisted_entries.index = n->durable};
        (void)core_step(n, &event);
    }
    core_commit_configuration(n, n->commit);
    catchup_try_install(n);
    failover_iterate(n);
    after_step(n);
    members_iterate(n);
    upgrade_iterate(n);
    requests_advance(n);
    records_iterate(n);
    propose_iterate(n);
    read_iterate(n);
    apply_iterate(n);
    compare_iterate(n);
    peer_send_commit(n);
    transfer_iterate(n);
    snapshot_iterate(n);
    peer_flush(n);
    status_iterate(n);
    presence_iterate(n);
}

/* True if no peer and no caller depends on the next tick. */
static bool is_idle(struct chassis_consensus *n)
{
    bool reads = !chassis_list_empty(&n->reads_waiting) || !chassis_list_empty(&n->reads_round) ||
                 !chassis_list_empty(&n->reads_apply);
    bool writes = atomic_load(&n->outstanding) != 0 || n->applied < n->last_index ||
                  n->appends_out != 0 || n->stalled != NULL;
    bool chores = n->job != NULL || !chassis_list_empty(&n->checkpoint_requests) ||
                  !chassis_list_empty(&n->members.requests);
    return node_alone(n) && n->leading && !n->closing && !reads && !writes && !chores &&
           n->space.disk == CHASSIS_ROOM_ENOUGH && n->space.store == CHASSIS_ROOM_ENOUGH;
}

/* Waking up for ticks is most of what an idle node costs. */
static void arm_tick(struct chassis_consensus *n)
{
    n->idle = is_idle(n);
    uint64_t delay_ms = n->idle ? NODE_IDLE_TICK_MS : NODE_TICK_MS;
    chassis_post_after(n->o.loop, &n->tick, delay_ms * CHASSIS_NS_PER_MS);
}

static void on_iteration(struct chassis_task *task)
{
    struct chassis_consensus *n = chassis_container_of(task, struct chassis_consensus, iteration);
    if (n->started) {
        run_parts(n);
        if (n->idle && !is_idle(n)) {
            arm_tick(n);
        }
    } else if (n->presence.leaving) {
        read_fail_all(n, CHASSIS_SHUTTING_DOWN); /* it never starts, so no tick would end them */
    }
    close_iterate(n);
}

static void on_tick(struct chassis_timer *timer)
{
    struct chassis_consensus *n = chassis_container_of(timer, struct chassis_consensus, tick);
    uint64_t now = node_now(n);
    space_tick(n, now);
    propose_tick(n, now);
    clocks_tick(n, now);
    health_tick(n, now);
    presence_tick(n, now);
    read_tick(n, now);
    query_tick(n, now);
    catchup_tick(n, now);
    store_state_tick(n, now);
    incarnations_tick(n, now);
    results_tick(n, now);
    compare_tick(n, now);
    snapshot_tick(n);
    members_tick(n, now);
    node_schedule(n);
    arm_tick(n);
}

static void on_raft_timer(struct chassis_timer *timer)
{
    struct chassis_consensus *n = chassis_container_of(timer, struct chassis_consensus, raft_timer);
    struct raft_event event = {.type = RAFT_TIMEOUT};
    (void)core_step(n, &event);
    after_step(n);
}

/* --- events of the transport ------------------------------------------------------------------- */

static void on_up(void *data, uint64_t peer, uint64_t boot, uint32_t version)
{
    struct chassis_consensus *n = data;
    struct peer *p = peer_find(n, peer);
    if (p == NULL) {
        return;
    }
    peer_drop_queue(p);
    p->up = true;
    presence_connected(n, p, boot);
    p->boot = boot;
    p->version = version;
    p->room = CHASSIS_ROOM_ENOUGH;
    p->commit_sent = p->commit_asked = 0;
    chassis_log_info(n->log, "peer connected", chassis_f_str("peer", p->member->name));
    incarnations_announce(n, peer);
    clocks_connected(n, peer);
    status_send_address(n, peer);
    members_connection_changed(n, peer);
}

static void on_writable(void *data, uint64_t peer)
{
    node_schedule(data);
}

struct incoming {
    struct chassis_consensus *n;
    uint64_t peer;
};

/* `r` is behind the subtype. These also hear a peer that is refused. */
static void (*const about_receivers[ABOUT_END])(struct chassis_consensus *n, uint64_t peer,
                                                struct chassis_reader *r) = {
    [ABOUT_CLAIM] = incarnations_receive_claim,
    [ABOUT_PROGRESS] = incarnations_receive_progress,
    [ABOUT_CLAIM_RESULT] = incarnations_receive_result,
    [ABOUT_HEALTH] = health_receive_report,
    [ABOUT_RESULTS_ASK] = results_receive_question,
    [ABOUT_RESULTS_ANSWER] = results_receive_answer,
    [ABOUT_DAMAGED] = catchup_receive_complaint,
    [ABOUT_LEAVING] = presence_receive_leaving,
    [ABOUT_STATE_ASK] = compare_receive_question,
    [ABOUT_STATE_ANSWER] = compare_receive_answer,
    [ABOUT_STATE_VERDICT] = compare_receive_verdict,
    [ABOUT_MEMBERS] = members_receive_report,
    [ABOUT_CLOCK_ASK] = clocks_receive_question,
    [ABOUT_CLOCK_ANSWER] = clocks_receive_answer,
};

static void receive_about(struct chassis_consensus *n, uint64_t peer, struct chassis_view body)
{
    struct chassis_reader r = chassis_reader(body);
    (void)chassis_read_byte(&r);
    unsigned subtype = chassis_read_byte(&r);
    if (!r.bad && subtype < ABOUT_END && about_receivers[subtype] != NULL) {
        about_receivers[subtype](n, peer, &r);
    }
}

static int on_message(const struct frame_message *m, void *data)
{
    struct incoming *in = data;
    presence_heard(in->n, in->peer, m);
    if (m->type == FRAME_ABOUT && m->body.len != 0 && m->body.data[0] == 0) {
        receive_about(in->n, in->peer, m->body);
        return 0;
    }
    if (peer_find(in->n, in->peer)->refused || health_drops(in->n, m) || founding_drops(in->n, m)) {
        return 0;
    }
    switch (m->type) {
    case FRAME_APPEND:
    case FRAME_APPEND_RESULT:
    case FRAME_VOTE:
    case FRAME_VOTE_RESULT:
    case FRAME_TIMEOUT_NOW:
        failover_receive(in->n, in->peer, m);
        after_step(in->n);
        return 0;
    case FRAME_PROPOSE:
    case FRAME_PROPOSE_REFUSED:
        propose_receive(in->n, in->peer, m);
        return 0;
    case FRAME_READ_PING:
    case FRAME_READ_PONG:
    case FRAME_READ_ASK:
    case FRAME_READ_ANSWER:
        read_receive(in->n, in->peer, m);
        return 0;
    case FRAME_ASK:
    case FRAME_ASK_NODE:
    case FRAME_ANSWER:
        query_receive(in->n, in->peer, m);
        return 0;
    case FRAME_INSTALL:
    case FRAME_FETCH:
    case FRAME_CHUNK:
        catchup_receive(in->n, in->peer, m);
        return 0;
    case FRAME_RANGE_ASK:
    case FRAME_RANGE_ANSWER:
        records_receive_range(in->n, in->peer, m);
        return 0;
    case FRAME_ABOUT:
        status_receive_address(in->n, in->peer, m->body);
        return 0;
    case FRAME_CHANGE:
    case FRAME_CHANGED:
        requests_receive(in->n, in->peer, m);
        return 0;
    case FRAME_TYPE_END:
        break;
    }
    return 0;
}

static void on_frame(void *data, uint64_t peer, struct chassis_view frame)
{
    struct chassis_consensus *n = data;
    struct incoming in = {n, peer};
    struct chassis_error err = {0};
    if (peer_find(n, peer) == NULL || peer == n->identity.id || !n->started) {
        return;
    }
    if (frame_decode(frame, on_message, &in, &err) != 0) {
        chassis_log_warn(n->log, "a frame was dropped", chassis_f_u64("peer", peer),
                         chassis_f_err(&err));
    }
    node_schedule(n);
}

const struct chassis_transport_events iteration_events = {
    .up = on_up,
    .down = members_on_down,
    .writable = on_writable,
    .admit = incarnations_admit,
    .frame = on_frame,
    .introduce = members_introduce,
    .introduced = members_on_introduced,
    .removed = members_on_removed,
    .probed = presence_probed,
    .refused = incarnations_on_refused,
};

void iteration_init(struct chassis_consensus *n)
{
    n->iteration.run = on_iteration;
    n->tick.run = on_tick;
    n->raft_timer.run = on_raft_timer;
    apply_init(n);
    n->stalled_last = &n->stalled;
    chassis_list_init(&n->appends);
    chassis_list_init(&n->reads_waiting);
    chassis_list_init(&n->reads_round);
    chassis_list_init(&n->reads_apply);
    chassis_list_init(&n->queries);
    chassis_list_init(&n->presence.observers);
    chassis_list_init(&n->transfers);
    chassis_list_init(&n->posted);
    chassis_list_init(&n->checkpoint_requests);
    chassis_list_init(&n->members.reading);
    chassis_list_init(&n->members.requests);
    chassis_list_init(&n->members.tasks);
    propose_init(n);
}

void iteration_start(struct chassis_consensus *n)
{
    on_tick(&n->tick);
}
