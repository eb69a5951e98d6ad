#include "drasi/connectors/sources/backlog.h"

#include <poll.h>

#include "replica/store.h"

enum {
    LATE_MS = 3000, /* well above WAIT_MS, so that one wait does not cause the next */
    WAIT_MS = 1000,
    POLL_MS = 10,
};

struct request {
    uint64_t source; /* that has the backlog */
    int64_t time_ms;
    bool pending;
};

/* Finds out whether another source owes its watermark. A failing one is not waited for. */
static int read_pending(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct request *request = data;
    struct chassis_arena arena;
    struct drs_resource *sources = NULL;
    size_t n = 0;
    chassis_arena_init(&arena, NULL, 0, 0);
    request->pending = false;
    struct drs_source_progress own;
    int rc = drs_read_source(txn, request->source, &arena, &own, err);
    if (rc == 0 && own.requested_ms >= request->time_ms) { /* else no timer reads this source */
        rc = drs_read_resources(txn, DRS_KIND_SOURCE, &arena, &sources, &n, err);
    }
    for (size_t i = 0; rc == 0 && i < n && !request->pending; i++) {
        struct drs_source_progress progress = {0};
        if (sources[i].number == request->source || sources[i].state == DRS_STATE_FAILING) {
            continue;
        }
        rc = drs_read_source(txn, sources[i].number, &arena, &progress, err);
        request->pending =
            progress.requested_ms >= request->time_ms && progress.watermark_ms < request->time_ms;
    }
    chassis_arena_fini(&arena);
    return rc;
}

int drs_backlog_prepare(struct drs_connector *c, int64_t logged_ms, int64_t *asked_ms,
                        struct chassis_error *err)
{
    int64_t now_ms = chassis_consensus_time_ns(c->consensus) / (int64_t)CHASSIS_NS_PER_MS;
    if (logged_ms <= *asked_ms || logged_ms > now_ms - LATE_MS ||
        chassis_consensus_version(c->consensus) < DRS_ENGINE_ALARMS) {
        return 0;
    }
    *asked_ms = now_ms;
    struct drs_load command = {
        .source = chassis_view_str(c->spec.name), .number = c->spec.id, .phase = DRS_LOAD_BACKLOG};
    int rc = drs_connector_propose(c, &drs_load_layout, &command, NULL, err);
    struct request request = {c->spec.id, now_ms, .pending = true};
    uint64_t until_ms = drs_connector_now_ms() + WAIT_MS;
    while (rc == 0 && request.pending && !c->stopping && drs_connector_now_ms() < until_ms) {
        poll(NULL, 0, POLL_MS); /* drs_connector_wait would take another thread's wake-up */
        rc = replica_store_read(c->consensus, read_pending, &request, err);
    }
    return rc;
}
