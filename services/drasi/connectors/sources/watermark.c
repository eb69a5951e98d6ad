#include "drasi/connectors/sources/watermark.h"

#include <stdio.h>
#include <sys/param.h>

#include "os/future.h"
#include "replica/store.h"

enum { MEASURE_MS = 2000, POLL_MS = 10, TOLERANCE_MS = 5000 };

int64_t drs_watermark_now_ms(const struct drs_connector *c)
{
    return chassis_consensus_time_ns(c->consensus) / 1000000;
}

/* Either clock may be set at any time, so it is measured again and again. */
static int measure_clock(struct drs_watermark *w, struct chassis_error *err)
{
    if (w->ops->ask_time == NULL ||
        (w->measured_ms != 0 && drs_connector_now_ms() < w->measured_ms + MEASURE_MS)) {
        return 0;
    }
    int64_t before_ms = drs_watermark_now_ms(w->feed->connector), source_ms = 0;
    int rc = w->ops->ask_time(w->data, &source_ms, err);
    if (rc == 0 && source_ms > 0) {
        drs_skew_measure(&w->feed->skew, before_ms, source_ms,
                         drs_watermark_now_ms(w->feed->connector));
    }
    w->measured_ms = drs_connector_now_ms();
    return rc;
}

void drs_watermark_check_time(struct drs_watermark *w, const struct drs_feed_change *change)
{
    int64_t behind_ms = w->read_ms - change->time_ns / 1000000;
    if (w->warned || w->feed->loading || change->time_ns <= 0 || behind_ms < TOLERANCE_MS) {
        return;
    }
    char text[200];
    snprintf(text, sizeof text,
             "a change was at least %lld s old when it entered the log, " DRS_EARLY_TIMERS ": "
             "check the clocks of the source, and delays before it",
             (long long)(behind_ms / 1000));
    drs_connector_advise_on_delay(w->feed->connector, text);
    w->warned = true;
}

struct request {
    uint64_t source;
    int64_t time_ms; /* 0: there is none */
    bool ever;       /* the source has had a query with timers */
};

static int read_request(struct chassis_txn *txn, void *data, struct chassis_error *err)
{
    struct request *request = data;
    struct drs_source_progress progress = {0};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = drs_read_source(txn, request->source, &arena, &progress, err);
    request->time_ms = progress.requested_ms > progress.watermark_ms ? progress.requested_ms : 0;
    request->ever = progress.requested_ms != 0;
    chassis_arena_fini(&arena);
    return rc;
}

static int ask(struct drs_watermark *w, struct chassis_error *err)
{
    struct drs_connector *c = w->feed->connector;
    struct request request = {.source = c->spec.id};
    unsigned requests = c->requests;
    bool checks = w->checks_times && drs_connector_now_ms() >= w->measured_ms + MEASURE_MS;
    if (w->asked_ms != 0 || (requests == w->requests && !checks)) {
        return 0;
    }
    if (checks) {
        w->measured_ms = drs_connector_now_ms();
    }
    int rc = replica_store_read(c->consensus, read_request, &request, err);
    if (rc != 0 || (request.time_ms == 0 && !(checks && request.ever))) {
        w->requests = requests;
        return rc;
    }
    w->asking_ms = MAX(drs_watermark_now_ms(c), request.time_ms);
    rc = w->ops->ask_end(w->data, err);
    if (rc > 0) {
        w->asked_ms = w->asking_ms;
        w->requested = request.time_ms != 0;
        w->requests = requests;
    }
    return MIN(rc, 0);
}

struct answer {
    struct drs_watermark *watermark;
    struct chassis_error *err;
    int status;
};

static void answer(void *data)
{
    struct answer *a = data;
    struct drs_watermark *w = a->watermark;
    a->status = drs_feed_is_settled(w->feed) ? w->ops->is_read(w->data, a->err) : 0;
    if (a->status > 0) {
        a->status = w->requested ? drs_feed_commit_watermark(w->feed, w->asked_ms, a->err) : 0;
        w->read_ms = w->asked_ms;
        w->asked_ms = 0;
    }
}

int drs_watermark_poll(struct drs_watermark *w, struct chassis_error *err)
{
    struct drs_connector *c = w->feed->connector;
    struct answer a = {w, err, measure_clock(w, err)};
    if (a.status != 0 || (a.status = ask(w, err)) != 0 || w->asked_ms == 0) {
        return a.status;
    }
    if (w->executor != NULL) {
        chassis_os_call(w->executor, answer, &a);
    } else {
        answer(&a);
    }
    if (w->asked_ms == 0 && w->requests != c->requests) {
        drs_connector_wake(c); /* a call may have taken the wake-up of the next request */
    }
    return a.status;
}

int drs_watermark_wait(struct drs_watermark *w, struct drs_remote *remote,
                       struct chassis_error *err)
{
    int idle_ms = w->checks_times ? MEASURE_MS : -1;
    w->executor = remote->executor;
    while (!remote->ended) {
        int rc = drs_watermark_poll(w, err);
        if (rc != 0) {
            return rc;
        }
        if (w->tick != NULL) {
            chassis_os_call(w->executor, w->tick, w->data);
        }
        if (!remote->ended && drs_connector_wait(remote->connector, -1, 0,
                                                 w->asked_ms != 0 ? POLL_MS : idle_ms) < 0) {
            return CHASSIS_CANCELLED;
        }
    }
    return drs_remote_wait(remote, err);
}
