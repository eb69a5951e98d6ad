#include "drasi/machine/merge.h"

#include <sys/param.h>

enum {
    LATE_MS = 3000,          /* a younger change is no backlog */
    CHAIN_TIMEOUT_MS = 1000, /* for a source of kind Query, which may itself wait for this source */
    /* Each turn costs a commit. So after many of them a turn covers at least SPEED times its own
     * duration, or the sources might never catch up. */
    EXACT_TURNS = 1000,
    SPEED = 4,
    TURN_MAX_MS = 250,
    /* A peer with a steady lag would hold this source back for ever. So within PACE_MS the merge must
     * cover PROGRESS_MIN_MS of the logs. Otherwise it is left off for the next PAUSE_MS of them. */
    PACE_MS = 30000,
    PROGRESS_MIN_MS = 45000,
    PAUSE_MS = 600000,
};

/* The first change begins a round however young it is, because a peer may have a backlog. */
bool drs_merge_needs_round(const struct drs_merge *merge, int64_t logged_ms, int64_t now_ms)
{
    return merge->requested_ms == 0 ||
           (logged_ms > merge->requested_ms && logged_ms < now_ms - LATE_MS);
}

/* A peer that has timed out in the last round keeps its deadline, until its watermark moves. */
static void add_peer(struct drs_merge *round, const struct drs_merge *last,
                     const struct drs_resource *source)
{
    struct drs_merge_peer *peer = &round->peers[round->n_peers++];
    *peer = (struct drs_merge_peer){source->number, .timeout_ms = source->spec.queries.n != 0
                                                                      ? CHAIN_TIMEOUT_MS
                                                                      : DRS_MERGE_TIMEOUT_MS};
    for (size_t i = 0; i < last->n_peers; i++) {
        if (last->peers[i].source == source->number) {
            *peer = last->peers[i];
        }
    }
}

static int find_peers(struct drs_merge *round, const struct drs_merge *last,
                      struct chassis_txn *txn, uint64_t source, struct chassis_arena *arena,
                      struct chassis_error *err)
{
    struct drs_source_progress progress;
    struct drs_resource *sources;
    size_t n;
    CHASSIS_TRY(drs_read_source(txn, source, arena, &progress, err));
    if (progress.requested_ms < round->requested_ms) { /* no timer reads it beside another */
        return 0;
    }
    CHASSIS_TRY(drs_read_resources(txn, DRS_KIND_SOURCE, arena, &sources, &n, err));
    for (size_t i = 0; i < n && round->n_peers < DRS_MERGE_PEERS_MAX; i++) {
        CHASSIS_TRY(drs_read_source(txn, sources[i].number, arena, &progress, err));
        if (sources[i].number != source && progress.requested_ms >= round->requested_ms) {
            add_peer(round, last, &sources[i]);
        }
    }
    return 0;
}

int drs_merge_begin_round(struct drs_merge *merge, struct chassis_txn *txn, uint64_t source,
                          int64_t now_ms, struct chassis_error *err)
{
    struct drs_merge round = {.requested_ms = now_ms, .pace = merge->pace};
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = find_peers(&round, merge, txn, source, &arena, err);
    chassis_arena_fini(&arena);
    if (rc == 0) {
        round.allowed_ms = round.n_peers == 0 ? INT64_MAX : 0;
        *merge = round;
    }
    return rc;
}

static struct drs_merge_peer *find_peer(struct drs_merge *merge, uint64_t source)
{
    for (size_t i = 0; i < merge->n_peers; i++) {
        if (merge->peers[i].source == source) {
            return &merge->peers[i];
        }
    }
    return NULL;
}

/* Finds the least watermark of the peers, without those that fail or have timed out. Only the
 * slowest one can time out, because the others may be waiting for it too. */
static int read_peers(struct drs_merge *merge, struct chassis_txn *txn, int64_t needed_ms,
                      int64_t now_ms, struct chassis_arena *arena, int64_t *least_ms,
                      struct chassis_error *err)
{
    struct drs_merge_peer *slowest = NULL;
    struct drs_resource *sources;
    size_t n;
    CHASSIS_TRY(drs_read_resources(txn, DRS_KIND_SOURCE, arena, &sources, &n, err));
    for (size_t i = 0; i < n; i++) {
        struct drs_merge_peer *peer = find_peer(merge, sources[i].number);
        struct drs_source_progress progress;
        if (peer == NULL || sources[i].state == DRS_STATE_FAILING) {
            continue;
        }
        CHASSIS_TRY(drs_read_source(txn, peer->source, arena, &progress, err));
        if (progress.watermark_ms != peer->watermark_ms) {
            peer->watermark_ms = progress.watermark_ms;
            peer->deadline_ms = 0;
        }
        if ((peer->deadline_ms == 0 || now_ms < peer->deadline_ms) &&
            peer->watermark_ms < *least_ms) {
            *least_ms = peer->watermark_ms;
            slowest = peer;
        }
    }
    if (slowest != NULL && *least_ms < needed_ms && slowest->deadline_ms == 0) {
        slowest->deadline_ms = now_ms + slowest->timeout_ms;
    }
    return 0;
}

/* Notes how far the merge has come in the logs. False if it is too slow to catch up. */
static bool keep_pace(struct drs_merge_pace *pace, int64_t reached_ms, int64_t now_ms)
{
    bool is_new = pace->polled_ms == 0 || now_ms - pace->polled_ms > DRS_MERGE_TIMEOUT_MS;
    bool is_over = !is_new && now_ms - pace->began_ms >= PACE_MS;
    bool is_slow = is_over && reached_ms - pace->reached_ms < PROGRESS_MIN_MS;
    if (is_new || is_over) {
        pace->began_ms = now_ms;
        pace->reached_ms = reached_ms;
    }
    pace->polled_ms = now_ms;
    return !is_slow;
}

int drs_merge_poll(struct drs_merge *merge, struct chassis_txn *txn, int64_t logged_ms,
                   int64_t now_ms, struct chassis_error *err)
{
    int64_t needed_ms = MIN(logged_ms - 1, merge->requested_ms), least_ms = INT64_MAX;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    int rc = read_peers(merge, txn, needed_ms, now_ms, &arena, &least_ms, err);
    chassis_arena_fini(&arena);
    if (rc == 0 && !keep_pace(&merge->pace, MIN(least_ms, needed_ms), now_ms)) {
        merge->requested_ms += PAUSE_MS;
        merge->allowed_ms = INT64_MAX;
        return 0;
    }
    if (rc != 0 || least_ms < needed_ms) {
        return rc;
    }
    merge->allowed_ms = least_ms >= merge->requested_ms ? INT64_MAX : least_ms + 1;
    if (++merge->turns > EXACT_TURNS) {
        int64_t lead_ms = SPEED * MIN(now_ms - merge->turn_ms, TURN_MAX_MS);
        merge->allowed_ms = MAX(merge->allowed_ms, logged_ms + lead_ms);
    }
    merge->turn_ms = now_ms;
    return 0;
}
