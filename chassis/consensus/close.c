#include "consensus/close.h"

#include <stdlib.h>

#include "consensus/apply.h"
#include "consensus/apply_run.h"
#include "consensus/checkpoint/catchup.h"
#include "consensus/clocks.h"
#include "consensus/compare.h"
#include "consensus/core.h"
#include "consensus/peers/incarnations.h"
#include "consensus/log.h"
#include "consensus/members/members.h"
#include "consensus/observer.h"
#include "consensus/peers/peer.h"
#include "consensus/proposal.h"
#include "consensus/propose.h"
#include "consensus/query.h"
#include "consensus/read.h"
#include "consensus/checkpoint/snapshot.h"
#include "consensus/members/requests.h"
#include "consensus/results.h"
#include "consensus/status.h"
#include "consensus/store_state.h"
#include "consensus/stores.h"
#include "journal/moved.h"

static void node_free(struct chassis_consensus *n)
{
    core_close(n);
    snapshot_fini(n);
    catchup_fini(n);
    peer_fini(n);
    read_fini(n);
    requests_fini(n);
    members_fini(n);
    propose_fini(n);
    transfer_fini(n);
    log_fini(n);
    apply_fini(n);
    results_free(n->results);
    compare_free(n->comparison);
    if (n->lock != NULL) {
        n->disk->ops->close(n->lock);
    }
    chassis_buf_fini(&n->checkpoint_conf);
    chassis_buf_fini(&n->secret);
    free(n->tables);
    free(n->records);
    free(n->entries);
    free(n->frame_entries);
    store_fini(n);
    clocks_free(n->clocks);
    pthread_mutex_destroy(&n->status_lock);
    pthread_mutex_destroy(&n->incarnations.lock);
    pthread_mutex_destroy(&n->sum.lock);
    free(n);
}

void chassis_consensus_abandon(struct chassis_consensus *n)
{
    if (n->journal != NULL) {
        chassis_journal_abandon(n->journal);
    }
    apply_abandon(n);
    chassis_store_close(n->store);
    node_free(n);
}

static void retry_final(struct chassis_timer *timer)
{
    struct chassis_consensus *n = chassis_container_of(timer, struct chassis_consensus, tick);
    chassis_post(n->o.loop, &n->close_task);
}

static void on_final(struct chassis_task *task)
{
    struct chassis_consensus *n = chassis_container_of(task, struct chassis_consensus, close_task);
    struct chassis_error err = {0};
    void (*closed)(void *) = n->closed;
    void *data = n->closed_data;
    if (n->iteration.queued) { /* the node must outlive its task */
        chassis_post(n->o.loop, task);
        return;
    }
    if (store_has_readers(n)) {    /* a drain does not wait for those that have answered */
        n->tick.run = retry_final; /* the node has stopped ticking */
        chassis_post_after(n->o.loop, &n->tick, NODE_TICK_MS * CHASSIS_NS_PER_MS);
        return;
    }
    journal_end_if_moved(n->disk, n->lock, n->directory, n->log); /* what follows goes by paths */
    if (chassis_store_sync(n->store, &err) == 0) {
        chassis_store_close(n->store);
        n->store = NULL;
        (void)store_state_mark(n, true, &err);
    } else {
        /* A later sync would succeed without writing what this one did not. */
        chassis_consensus_mark_damaged(n, chassis_error_text(&err));
        chassis_store_close(n->store);
    }
    if (!n->met_peers) {
        identity_withdraw(n->disk, n->directory, &n->identity);
    }
    node_free(n);
    closed(data);
}

static void on_journal_closed(void *data)
{
    struct chassis_consensus *n = data;
    n->journal = NULL;
    /* Finish in the next iteration, when the node is neither on the stack nor in the queue. */
    n->close_task.run = on_final;
    chassis_post(n->o.loop, &n->close_task);
}

static void on_transport_stopped(void *data)
{
    struct chassis_consensus *n = data;
    n->transport_started = false;
    node_schedule(n);
}

void chassis_consensus_expire_all(struct chassis_consensus *n)
{
    proposal_expire(n, UINT64_MAX);
    read_expire(n, UINT64_MAX);
    requests_fail_all(n);
}

void close_iterate(struct chassis_consensus *n)
{
    if (!n->closing || n->journal_closing || n->bootstrapping) {
        return;
    }
    bool others =
        n->started && !node_only_voter(n) && n->transport_started && !n->stopping_transport;
    if (others && n->role == RAFT_LEADER && node_now(n) < n->close_deadline_ns) {
        return; /* the next tick checks again */
    }
    if (!n->answered) {
        n->answered = true;
        incarnations_save(n);
        peer_flush(n);
        propose_stop(n);
        read_fail_all(n, CHASSIS_SHUTTING_DOWN);
        requests_fail_all(n);
        query_fail_all(n, CHASSIS_SHUTTING_DOWN);
        snapshot_fail_all(n, CHASSIS_SHUTTING_DOWN);
        transfer_fail_all(n, CHASSIS_SHUTTING_DOWN, "this node is shutting down");
        if (n->leading && n->o.machine->ops->leadership != NULL) {
            n->o.machine->ops->leadership(n->o.machine->data, false, n->leading_term);
        }
        n->leading = false;
    }
    if (n->transport_started) {
        if (!n->stopping_transport) {
            n->stopping_transport = true;
            n->o.transport->ops->stop(n->o.transport, on_transport_stopped, n);
        }
        return;
    }
    n->started = false; /* later iterations do nothing */
    if (n->batches_out != 0 || n->job != NULL || n->appends_out != 0 || n->incarnations.writing ||
        !apply_flush(n)) {
        return;
    }
    chassis_cancel(n->o.loop, &n->tick);
    chassis_cancel(n->o.loop, &n->raft_timer);
    chassis_cancel(n->o.loop, &n->delay);
    if (n->raft_open) {
        core_close(n);
    }
    n->journal_closing = true;
    chassis_journal_close(n->journal, on_journal_closed, n);
}

static void transfer_for_close(int status, const char *text, void *data)
{
    struct chassis_consensus *n = data;
    n->close_deadline_ns = 0; /* handed over, or nobody can take it */
    node_schedule(n);
}

static void on_close(struct chassis_task *task)
{
    struct chassis_consensus *n = chassis_container_of(task, struct chassis_consensus, close_task);
    chassis_consensus_leave(n);
    n->closing = true;
    n->ready = NULL;
    n->close_deadline_ns = node_now(n) + n->o.election_ms * CHASSIS_NS_PER_MS;
    if (n->role == RAFT_LEADER && !node_only_voter(n) && n->started) {
        chassis_consensus_transfer(n, 0, transfer_for_close, n);
    }
    node_schedule(n);
}

void chassis_consensus_close(struct chassis_consensus *n, void (*closed)(void *data), void *data)
{
    atomic_store(&n->refusing, true);
    n->closed = closed;
    n->closed_data = data;
    n->close_task.run = on_close;
    chassis_post(n->o.loop, &n->close_task);
}
