#include "consensus/apply.h"

#include <stdlib.h>

#include "base/assert.h"
#include "consensus/apply_run.h"
#include "consensus/peers/incarnations.h"
#include "consensus/propose.h"
#include "consensus/read.h"
#include "consensus/checksum.h"
#include "consensus/space.h"
#include "consensus/upgrade.h"
#include "os/os.h"

/* The entries are left untouched, so an idle node has no pages for them. */
static struct apply_batch *batch_new(void)
{
    struct apply_batch *b = chassis_base_alloc(sizeof *b);
    memset(b, 0, offsetof(struct apply_batch, entries));
    return b;
}

static struct apply_batch *batch_get(struct chassis_consensus *n)
{
    struct apply_batch *b =
        n->n_batches_free != 0 ? n->batches_free[--n->n_batches_free] : batch_new();
    b->node = n;
    b->n = 0;
    chassis_buf_clear(&b->payloads);
    n->batches_out++;
    return b;
}

static void batch_put(struct chassis_consensus *n, struct apply_batch *b)
{
    n->batches_out--;
    if (b->payloads.cap > 4 * NODE_SUBMIT_BYTES) {
        chassis_buf_fini(&b->payloads);
    }
    n->batches_free[n->n_batches_free++] = b;
}

static void batch_unlink(struct chassis_consensus *n, struct apply_batch *b)
{
    for (unsigned i = 0; i < NODE_APPLY_BATCHES; i++) {
        if (n->batches_running[i] == b) {
            n->batches_running[i] = NULL;
        }
    }
}

/* Call when the stored index may have risen. */
static void stored_changed(struct chassis_consensus *n)
{
    uint64_t stored = atomic_load(&n->stored);
    if (stored > n->applied) {
        n->applied = stored;
        read_applied(n);
    }
    node_schedule(n);
}

static void on_stored(struct chassis_task *task)
{
    struct chassis_consensus *n = chassis_container_of(task, struct chassis_consensus, stored_task);
    atomic_store(&n->stored_on, false); /* before reading the index, so no update is missed */
    stored_changed(n);
}

static void on_batch_done(struct chassis_task *task)
{
    struct apply_batch *b = chassis_container_of(task, struct apply_batch, task);
    struct chassis_consensus *n = b->node;
    batch_unlink(n, b);
    batch_put(n, b);
    stored_changed(n);
}

static void apply_flushed(struct chassis_task *task)
{
    struct chassis_consensus *n =
        chassis_container_of(task, struct chassis_consensus, flushed_task);
    n->apply_flushed = true;
    stored_changed(n);
}

bool apply_flush(struct chassis_consensus *n)
{
    if (!n->apply_flushing) {
        n->apply_flushing = true;
        chassis_post(n->o.apply, &n->flush_task);
    }
    return n->apply_flushed;
}

struct fill {
    struct apply_batch *batch;
    uint64_t limit;
};

static int fill_batch(const struct chassis_journal_record *record, void *data)
{
    struct fill *f = data;
    struct apply_batch *b = f->batch;
    if (record->index > f->limit || b->n == NODE_SUBMIT_ENTRIES) {
        return 1;
    }
    struct apply_entry *e = &b->entries[b->n++];
    memset(e, 0, sizeof *e);
    e->type = record->type;
    e->entry.index = record->index;
    e->entry.term = record->term;
    e->offset = b->payloads.len;
    e->len = record->payload.len;
    chassis_buf_append_view(&b->payloads, record->payload);
    b->stores = space_stores_alone(b->node, record);
    return b->stores || record->index == f->limit || b->n == NODE_SUBMIT_ENTRIES;
}

/* Decodes the payloads and attaches the proposals that wait for them. */
static void prepare(struct chassis_consensus *n, struct apply_batch *b)
{
    for (unsigned i = 0; i < b->n; i++) {
        struct apply_entry *e = &b->entries[i];
        struct chassis_view payload = chassis_view(b->payloads.data + e->offset, e->len);
        if (e->type == RAFT_CHANGE) {
            e->entry.command = payload;
        }
        if (e->type != RAFT_COMMAND) {
            continue;
        }
        int rc = envelope_decode(payload, &e->envelope);
        if (rc != 0) {
            struct chassis_error err = {0};
            chassis_error_code(&err, rc, "decode the entry at log index %llu",
                               (unsigned long long)e->entry.index);
            node_fatal(n, "cannot apply", &err);
        }
        if (e->envelope.kind == ENVELOPE_VERSION) {
            struct chassis_error err = {0};
            if (node_check_version(n, envelope_version(&e->envelope), &err) != 0) {
                node_fatal(n, "cannot apply", &err); /* downgraded after it had announced more */
            }
        }
        e->entry.time_ns = e->envelope.time_ns;
        e->entry.command = e->envelope.command;
        if (e->envelope.node == n->identity.id && e->envelope.boot == n->identity.boot) {
            e->proposal = propose_take(n, e->envelope.sequence);
        }
    }
    b->last_index = b->entries[b->n - 1].entry.index;
    b->last_term = b->entries[b->n - 1].entry.term;
}

static void notify_leadership(struct chassis_consensus *n)
{
    bool leads = n->role == RAFT_LEADER;
    const struct chassis_state_machine *m = n->o.machine;
    if (n->leading && (!leads || n->leading_term != n->term)) {
        n->leading = false;
        if (m->ops->leadership != NULL) {
            m->ops->leadership(m->data, false, n->leading_term);
        }
    }
    if (leads && !n->leading) {
        node_want_applied(n, n->read_floor);
    }
    if (leads && !n->leading && n->applied >= n->read_floor && !n->closing) {
        n->leading = true;
        n->leading_term = n->term;
        if (m->ops->leadership != NULL) {
            m->ops->leadership(m->data, true, n->term);
        }
    }
}

/* A follower is ready once it has applied the first commit index that it learned. */
static void notify_ready(struct chassis_consensus *n)
{
    if (n->ready == NULL || n->leader == 0 || !n->started || incarnations_doubted(n, n->leader)) {
        return;
    }
    if (n->ready_index == 0 && n->role != RAFT_LEADER) {
        n->ready_index = n->commit;
        node_want_applied(n, n->ready_index);
    }
    if (n->role == RAFT_LEADER
            ? n->leading
            : n->ready_index != 0 && n->applied >= n->ready_index && !upgrade_awaited(n)) {
        chassis_consensus_ready_cb ready = n->ready;
        n->ready = NULL;
        ready(0, "", n->ready_data);
    }
}

/* Whether to apply now. A follower without waiting callers collects a larger batch. */
static bool apply_early(struct chassis_consensus *n, uint64_t limit)
{
    uint64_t now = node_now(n), due = n->applied_at_ns + NODE_DELAY_MS * CHASSIS_NS_PER_MS;
    if ((n->role == RAFT_LEADER && n->o.records == NULL) || n->ready != NULL || n->closing ||
        due <= now || n->apply_wanted >= n->apply_next || !chassis_list_empty(&n->sent) ||
        limit - n->apply_next + 1 >= NODE_APPLY_WAIT) {
        return true;
    }
    node_schedule_after(n, due - now);
    return false;
}

static bool is_lone(struct chassis_consensus *n, const struct apply_batch *b)
{
    const struct chassis_proposal *p = b->entries[0].proposal;
    return b->n == 1 && !b->stores && p != NULL && p->quick && p->early && p->executor != NULL &&
           b->payloads.len <= NODE_LONE_BYTES && n->batches_out == 1 &&
           atomic_load(&n->outstanding) == 1;
}

static void send_batch(struct chassis_consensus *n, uint64_t limit)
{
    struct fill f = {batch_get(n), limit};
    struct chassis_error err = {0};
    int rc = chassis_journal_read(n->journal, n->log_stream, n->apply_next, NODE_SUBMIT_BYTES,
                                  fill_batch, &f, &err);
    if (f.batch->n == 0) {
        chassis_error_set(&err, rc != 0 ? rc : CHASSIS_CORRUPT,
                          "log index %llu is committed but not in the journal: %s",
                          (unsigned long long)n->apply_next, chassis_error_text(&err));
        node_fatal(n, "cannot apply", &err);
    }
    prepare(n, f.batch);
    n->apply_next = f.batch->last_index + 1;
    for (unsigned i = 0; i < NODE_APPLY_BATCHES; i++) {
        if (n->batches_running[i] == NULL) {
            n->batches_running[i] = f.batch;
            break;
        }
    }
    f.batch->done = on_batch_done;
    f.batch->task.run = apply_batch_run;
    f.batch->lone = is_lone(n, f.batch);
    (f.batch->lone ? chassis_os_thread_dispatch_quick : chassis_post)(n->o.apply, &f.batch->task);
}

void apply_iterate(struct chassis_consensus *n)
{
    /* Not beyond what is durable here: the store must never be ahead of this node's own log. */
    uint64_t limit = n->commit < n->durable ? n->commit : n->durable;
    limit = n->o.records != NULL && n->streams.seen < limit ? n->streams.seen : limit;
    limit = n->apply_pause != 0 && n->apply_pause < limit ? n->apply_pause : limit;
    bool may = n->started && n->installing.index == 0 && !n->apply_held;
    if (may && n->apply_next <= limit && apply_early(n, limit)) {
        while (n->batches_out < NODE_APPLY_BATCHES && n->apply_next <= limit) {
            send_batch(n, limit);
        }
        n->applied_at_ns = node_now(n);
    }
    notify_leadership(n);
    notify_ready(n);
}

void apply_init(struct chassis_consensus *n)
{
    n->stored_task.run = on_stored;
    n->store_task.run = apply_store_run;
    n->applier.timer.run = apply_timer_run;
    n->space.shrink.run = apply_shrink_run;
    n->flush_task.run = apply_flush_run;
    n->flushed_task.run = apply_flushed;
}

int apply_open(struct chassis_consensus *n, struct chassis_error *err)
{
    struct chassis_txn *txn;
    int rc = chassis_store_begin(n->store, false, &txn, err);
    if (rc != 0) {
        return rc;
    }
    rc = apply_read_meta(n, txn, &n->applier.applied, &n->applier.term, err);
    atomic_store(&n->stored, n->applier.applied);
    if (n->applier.dedupe == NULL) {
        n->applier.dedupe = dedupe_new(n->own_table);
    }
    uint32_t version = VERSION_FIRST;
    rc = rc != 0 ? rc : version_get(txn, n->own_table, &version, err);
    atomic_store(&n->version.cluster, version);
    rc = rc != 0 ? rc : node_check_version(n, version, err);
    rc = rc != 0 ? rc : apply_read_members(n, txn, err);
    if (rc == 0) {
        rc = dedupe_restore(n->applier.dedupe, txn, n->applier.applied, err);
        sum_restore(n, txn, n->applier.applied);
    }
    chassis_txn_abort(txn);
    return rc;
}

void apply_fini(struct chassis_consensus *n)
{
    for (unsigned i = 0; i < NODE_APPLY_BATCHES; i++) {
        struct apply_batch *b = n->batches_running[i];
        if (b != NULL) { /* only after a crash: its tasks are gone */
            chassis_buf_fini(&b->payloads);
            free(b);
        }
    }
    while (n->n_batches_free != 0) {
        struct apply_batch *b = n->batches_free[--n->n_batches_free];
        chassis_buf_fini(&b->payloads);
        free(b);
    }
    dedupe_free(n->applier.dedupe);
}
