#include "draco/node/heartbeats.h"

#include <stdlib.h>

enum { AGENT_MS = 60000 }; /* longer than a Take waits */

struct mark {
    struct draco_entry entry;
    uint64_t heard_ms;
    uint64_t round; /* in which its lease was last seen */
    bool started, silent;
};

struct agent {
    struct draco_entry entry;
    uint64_t heard_ms;
    uint32_t running;
};

void draco_heartbeats_init(struct draco_heartbeats *h)
{
    *h = (struct draco_heartbeats){0};
    draco_index_init(&h->attempts);
    draco_index_init(&h->agents);
}

void draco_heartbeats_reset(struct draco_heartbeats *h, uint64_t epoch)
{
    h->epoch = epoch;
    draco_index_clear(&h->attempts);
    draco_index_clear(&h->agents);
}

/* The extension is part of the key: an agent can renew only what it may run. */
static struct mark *mark_of(struct draco_heartbeats *h, const struct draco_attempt *a,
                            uint64_t now_ms)
{
    struct replica_key key;
    key.len = 0;
    replica_key_append(&key, a->key.data, a->key.len);
    replica_key_append_be32(&key, a->attempt);
    replica_key_append(&key, a->extension_id.data, a->extension_id.len);
    struct mark *m = draco_index_find(&h->attempts, replica_key_view(&key));
    if (m == NULL) {
        m = draco_index_add(&h->attempts, replica_key_view(&key), sizeof *m);
        m->heard_ms = now_ms;
    }
    return m;
}

/* The agent that was heard last is the last of the list. */
static void hear_agent(struct draco_heartbeats *h, struct chassis_view name, uint64_t now_ms)
{
    struct agent *a = draco_index_find(&h->agents, name);
    a = a != NULL ? a : draco_index_add(&h->agents, name, sizeof *a);
    a->heard_ms = now_ms;
    chassis_list_remove(&a->entry.link);
    chassis_list_append(&h->agents.all, &a->entry.link);
    draco_heartbeats_expire(h, now_ms);
}

void draco_heartbeats_expire(struct draco_heartbeats *h, uint64_t now_ms)
{
    while (h->agents.n != 0) {
        struct agent *oldest = (void *)h->agents.all.next;
        if (h->agents.n <= DRACO_AGENTS_MAX && now_ms - oldest->heard_ms < AGENT_MS) {
            break;
        }
        draco_index_remove(&h->agents, oldest);
    }
}

struct draco_heard draco_heartbeats_hear(struct draco_heartbeats *h, const struct draco_beat *beat,
                                         uint64_t now_ms, struct chassis_arena *arena)
{
    const struct draco_attempt *running = beat->running.items;
    uint8_t *late = chassis_arena_alloc(arena, beat->running.n + 1);
    for (size_t i = 0; i < beat->running.n; i++) {
        struct mark *m = mark_of(h, &running[i], now_ms);
        late[i] = m->silent;
        if (!m->silent) {
            m->heard_ms = now_ms;
            m->started = m->started || beat->started;
        }
    }
    if (beat->agent.len != 0) {
        hear_agent(h, beat->agent, now_ms);
    }
    return (struct draco_heard){h->epoch, chassis_view(late, beat->running.n)};
}

int draco_heartbeats_sweep(struct draco_heartbeats *h, struct chassis_txn *txn, uint64_t current_ms,
                           uint64_t now_ms, struct chassis_arena *arena,
                           struct record_list *ret_silent, struct chassis_error *err)
{
    struct draco_silent *silent = chassis_arena_alloc(arena, DRACO_TICK_ROWS * sizeof *silent);
    struct replica_scan s = replica_scan_begin(txn, &draco_leases, chassis_view(NULL, 0));
    struct draco_lease lease;
    size_t n = 0;
    int r = 0;
    h->round++;
    for (; s.more && (r = replica_store_decode(s.table, s.key, s.value, NULL, &lease, err)) == 0;
         replica_scan_next(&s)) {
        struct chassis_view key = chassis_view(s.key.data, DRACO_KEY_LEN); /* see stopping.h */
        struct mark *m =
            mark_of(h, &(struct draco_attempt){key, lease.extension_id, lease.attempt}, now_ms);
        bool started = m->started || lease.reported || lease.epoch != h->epoch;
        m->round = h->round;
        m->silent =
            m->silent || now_ms - m->heard_ms >= (started ? DRACO_LEASE_MS : DRACO_FIRST_BEAT_MS);
        if (m->silent && n < DRACO_TICK_ROWS) {
            silent[n++] =
                (struct draco_silent){chassis_arena_copy(arena, key), lease.attempt, started};
        }
    }
    r = replica_scan_end(&s, r, err);
    if (r != 0) {
        return r;
    }
    /* The lease of a later heartbeat may not be in the store yet. */
    chassis_list_foreach_safe (it, &h->attempts.all) {
        struct mark *m = (void *)it;
        if (m->round != h->round && m->heard_ms < current_ms) {
            draco_index_remove(&h->attempts, m);
        }
    }
    *ret_silent = (struct record_list){silent, n};
    return 0;
}

static int by_name(const void *a, const void *b)
{
    return chassis_view_cmp(((const struct draco_seen *)a)->name,
                            ((const struct draco_seen *)b)->name);
}

int draco_heartbeats_roster(struct draco_heartbeats *h, struct chassis_txn *txn, uint64_t now_ms,
                            struct chassis_arena *arena, struct draco_roster *ret_roster,
                            struct chassis_error *err)
{
    struct draco_seen *seen = chassis_arena_alloc(arena, (h->agents.n + 1) * sizeof *seen);
    struct replica_scan s = replica_scan_begin(txn, &draco_leases, chassis_view(NULL, 0));
    struct draco_lease lease;
    size_t n = 0;
    int r = 0;
    for (; s.more && (r = replica_store_decode(s.table, s.key, s.value, NULL, &lease, err)) == 0;
         replica_scan_next(&s)) {
        struct agent *a = draco_index_find(&h->agents, lease.agent);
        if (a != NULL && s.key.len == DRACO_KEY_LEN) {
            a->running++;
        }
    }
    chassis_list_foreach (it, &h->agents.all) {
        struct agent *a = (void *)it;
        seen[n++] = (struct draco_seen){a->entry.key, a->running, now_ms - a->heard_ms};
        a->running = 0;
    }
    qsort(seen, n, sizeof *seen, by_name);
    ret_roster->agents = (struct record_list){seen, n};
    return replica_scan_end(&s, r, err);
}

int draco_heard_holds(struct chassis_txn *txn, const struct draco_beat *beat,
                      const struct draco_heard *heard, size_t i, bool *ret_holds,
                      struct chassis_error *err)
{
    const struct draco_attempt *a = (const struct draco_attempt *)beat->running.items + i;
    struct draco_lease lease;
    int r = replica_store_get(txn, &draco_leases, a->key, NULL, &lease, err);
    bool leased = r == 0 && lease.attempt == a->attempt &&
                  chassis_view_eq(lease.extension_id, a->extension_id);
    if (leased && lease.epoch > heard->epoch) {
        return chassis_error_set(err, CHASSIS_NOT_LEADER,
                                 "a former leader has heard the heartbeat: send it again");
    }
    *ret_holds = leased && i < heard->late.len && heard->late.data[i] == 0;
    return r == CHASSIS_NOT_FOUND ? 0 : r;
}
