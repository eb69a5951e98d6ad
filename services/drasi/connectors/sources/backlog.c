#include "drasi/connectors/sources/backlog.h"

#include <poll.h>

#include "replica/store.h"

enum { POLL_MAX_MS = 20, KEEP_ALIVE_MS = 1000 };

struct turn {
    struct drs_feed *feed;
    int64_t logged_ms, now_ms;
};

static int64_t read_time_ms(const struct drs_connector *c)
{
    return chassis_consensus_time_ns(c->consensus) / (int64_t)CHASSIS_NS_PER_MS;
}

static int find_peers(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    const struct turn *t = data;
    return drs_merge_begin_round(&t->feed->merge, txn, t->feed->connector->spec.id, t->now_ms, err);
}

static int begin_round(struct turn *t, struct chassis_error *err)
{
    struct drs_connector *c = t->feed->connector;
    struct drs_load command = {
        .source = chassis_view_str(c->spec.name), .number = c->spec.id, .phase = DRS_LOAD_BACKLOG};
    t->feed->round_ms = drs_connector_now_ms();
    CHASSIS_TRY(drs_connector_propose(c, &drs_load_layout, &command, NULL, err));
    return replica_store_read(c->consensus, find_peers, t, err);
}

static int poll_peers(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    const struct turn *t = data;
    return drs_merge_poll(&t->feed->merge, txn, t->logged_ms, (int64_t)drs_connector_now_ms(), err);
}

/* The round ends at a fixed time, and a peer that does not advance towards it times out. */
static int await_peers(struct turn *t, struct chassis_error *err)
{
    struct drs_feed *f = t->feed;
    uint64_t alive_ms = drs_connector_now_ms();
    for (int n = 0; !drs_merge_allows(&f->merge, t->logged_ms); n++) {
        if (f->connector->stopping) {
            return chassis_error_set(err, CHASSIS_CANCELLED, "the connector was stopped");
        }
        if (f->keep_alive != NULL && drs_connector_now_ms() >= alive_ms + KEEP_ALIVE_MS) {
            CHASSIS_TRY(f->keep_alive(f, err));
            alive_ms = drs_connector_now_ms();
        }
        /* drs_connector_wait would take another thread's wake-up. */
        poll(NULL, 0, MIN(1 + n / 8, POLL_MAX_MS));
        CHASSIS_TRY(replica_store_read(f->connector->consensus, poll_peers, t, err));
    }
    return 0;
}

/* The leader may not have noticed it yet. */
bool drs_backlog_has_stood_still(const struct drs_connector *c, uint64_t since_ms)
{
    uint64_t now_ms = drs_connector_now_ms(), stepped_ms = c->stepped_ms;
    return c->resumed_ms > since_ms ||
           (now_ms > stepped_ms + DRS_STANDSTILL_MS && now_ms > since_ms + DRS_STANDSTILL_MS);
}

int drs_backlog_await_turn(struct drs_feed *f, int64_t logged_ms, struct chassis_error *err)
{
    struct drs_connector *c = f->connector;
    struct turn t = {f, logged_ms, 0};
    if (f->n == 0) { /* once for each command */
        f->batch_ms = read_time_ms(c);
        if (drs_backlog_has_stood_still(f->connector, f->round_ms)) {
            drs_merge_resume(&f->merge);
        }
    }
    if (drs_merge_needs_round(&f->merge, logged_ms, f->batch_ms) &&
        chassis_consensus_version(c->consensus) >= DRS_ENGINE_ALARMS) {
        t.now_ms = read_time_ms(c);
        CHASSIS_TRY(begin_round(&t, err));
    }
    if (f->merge.requested_ms == 0 || drs_merge_allows(&f->merge, logged_ms)) {
        return 0;
    }
    CHASSIS_TRY(replica_store_read(c->consensus, poll_peers, &t, err));
    if (drs_merge_allows(&f->merge, logged_ms)) {
        return 0;
    }
    CHASSIS_TRY(drs_feed_commit_watermark(f, logged_ms - 1, err));
    return await_peers(&t, err);
}
