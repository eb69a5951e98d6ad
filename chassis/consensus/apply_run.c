#include "consensus/apply_run.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/hash.h"
#include "consensus/propose.h"
#include "consensus/results.h"
#include "consensus/stores.h"
#include "consensus/checksum.h"
#include "os/os.h"
#include "store/checked.h"
#include "store/shrink.h"

enum { META_FORMAT = 1, META_LEN = 4 + 1 + 8 + 8 };
enum { SHRINK_HOLES = 512 }; /* at once, so that commands wait only briefly */

/* --- the store's own row ----------------------------------------------------------------------- */

static struct chassis_view meta_key(void)
{
    return chassis_view_str("applied");
}

int apply_write_meta(struct chassis_txn *txn, unsigned table, uint64_t index, uint64_t term)
{
    uint8_t v[META_LEN];
    v[4] = META_FORMAT;
    chassis_put_le64(v + 5, index);
    chassis_put_le64(v + 13, term);
    chassis_put_le32(v, chassis_crc32c(0, v + 4, sizeof v - 4));
    return chassis_txn_put(txn, table, meta_key(), chassis_view(v, sizeof v));
}

int apply_read_meta(struct chassis_consensus *n, struct chassis_txn *txn, uint64_t *ret_index,
                    uint64_t *ret_term, struct chassis_error *err)
{
    struct chassis_view v;
    int rc = chassis_txn_get(txn, n->own_table, meta_key(), &v);
    if (rc == CHASSIS_NOT_FOUND) {
        *ret_index = *ret_term = 0;
        return 0;
    }
    if (rc != 0) {
        return chassis_error_code(err, rc, "read the applied index from the store");
    }
    if (v.len != META_LEN || v.data[4] != META_FORMAT ||
        chassis_crc32c(0, v.data + 4, v.len - 4) != chassis_get_le32(v.data)) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the store's applied index is damaged");
    }
    *ret_index = chassis_get_le64(v.data + 5);
    *ret_term = chassis_get_le64(v.data + 13);
    return 0;
}

int apply_read_members(struct chassis_consensus *n, struct chassis_txn *txn,
                       struct chassis_error *err)
{
    struct member_table *table = chassis_base_alloc(sizeof *table);
    int rc = member_table_get(txn, n->own_table, n->identity.cluster_id, table);
    if (rc != 0) {
        free(table);
        return rc == CHASSIS_NOT_FOUND
                   ? 0
                   : chassis_error_code(err, rc, "read the member table from the store");
    }
    pthread_mutex_lock(&n->members.lock);
    free(n->members.applied);
    n->members.applied = table;
    atomic_store(&n->members.offered, true);
    pthread_mutex_unlock(&n->members.lock);
    return 0;
}

/* --- entries ----------------------------------------------------------------------------------- */

static void fatal_rc(struct chassis_consensus *n, int rc, const char *what, uint64_t index)
{
    struct chassis_error err = {0};
    if (rc != 0) {
        chassis_error_code(&err, rc, "%s at log index %llu", what, (unsigned long long)index);
        node_fatal(n, "cannot apply", &err);
    }
}

static int refuse_reused_id(struct apply_entry *e)
{
    return chassis_error_set(e->proposal != NULL ? &e->proposal->error : NULL,
                             CHASSIS_INVALID_ARGUMENT,
                             "this draft-request-id was used for another request: give each "
                             "request an id of its own");
}

static int explain_lost_result(struct apply_entry *e)
{
    return chassis_error_set(
        e->proposal != NULL ? &e->proposal->error : NULL, CHASSIS_ALREADY_EXISTS,
        "this request was applied before, but its answer was too large to keep");
}

/* If this id was applied before, returns the remembered result, or refuses a command of another
 * request. False if it was not. */
static bool duplicate_run(struct chassis_consensus *n, struct apply_entry *e,
                          struct chassis_view id, int *ret_status, struct chassis_buf *ret_result)
{
    struct dedupe *d = n->applier.dedupe;
    struct dedupe_entry seen;
    if (n->o.injected & CHASSIS_INJECTED_NO_DEDUPE) {
        return false;
    }
    if (dedupe_find(d, id, &seen)) {
        if (seen.digest != 0 && e->envelope.digest != 0 && seen.digest != e->envelope.digest) {
            *ret_status = refuse_reused_id(e);
            return true;
        }
        *ret_status = seen.result_dropped ? explain_lost_result(e) : seen.status;
        chassis_buf_append_view(ret_result, seen.result);
        chassis_counter_add(n->metrics.duplicates, 1);
        return true;
    }
    if (e->envelope.floor != 0 && dedupe_floor(d) > e->envelope.floor) {
        *ret_status = CHASSIS_OUTCOME_UNKNOWN; /* its first attempt may precede the window */
        return true;
    }
    return false;
}

static void raise_run(struct chassis_consensus *n, struct chassis_txn *txn,
                      const struct apply_entry *e)
{
    uint32_t version =
        version_max(atomic_load(&n->version.cluster), envelope_version(&e->envelope));
    fatal_rc(n, version_put(txn, n->own_table, version), "store the cluster version",
             e->entry.index);
    atomic_store(&n->version.cluster, version);
    chassis_log_info(n->log, "cluster version raised",
                     chassis_f_u64("version", version_service(version)),
                     chassis_f_u64("chassis_level", version_level(version)),
                     chassis_f_u64("index", e->entry.index));
}

void apply_entry_run(struct chassis_consensus *n, struct chassis_txn *txn, struct apply_entry *e)
{
    uint8_t id_bytes[1 + 64];
    struct chassis_buf result = {0};
    int status = 0;
    if (e->type == RAFT_CHANGE && e->entry.index != 1) { /* earlier builds store none for entry 1 */
        fatal_rc(n,
                 configuration_put(txn, n->own_table, n->identity.cluster_id, e->entry.index,
                                   e->entry.command),
                 "store the configuration", e->entry.index);
    }
    if (e->type != RAFT_COMMAND) {
        return;
    }
    if (e->envelope.kind == ENVELOPE_MEMBERS) {
        int rc = member_table_put(txn, n->own_table, e->entry.command);
        fatal_rc(n, rc != 0 ? rc : apply_read_members(n, txn, NULL), "store the member table",
                 e->entry.index);
        return;
    }
    if (e->envelope.kind == ENVELOPE_VERSION) {
        raise_run(n, txn, e);
        return;
    }
    e->entry.version = version_service(atomic_load(&n->version.cluster));
    e->entry.level = version_level(atomic_load(&n->version.cluster));
    e->entry.time_in_doubt =
        e->entry.level >= VERSION_LEVEL_TIME && envelope_time_in_doubt(e->entry.time_ns);
    if (e->envelope.kind == ENVELOPE_RECORDS) { /* it has no request id and no proposal */
        fatal_rc(n, n->o.machine->ops->apply(n->o.machine->data, txn, &e->entry, &result), "apply",
                 e->entry.index);
        return;
    }
    struct chassis_view id = envelope_id(&e->envelope, id_bytes);
    dedupe_advance(n->applier.dedupe, e->entry.index - 1);
    if (!duplicate_run(n, e, id, &status, &result)) {
        status = n->o.machine->ops->apply(n->o.machine->data, txn, &e->entry, &result);
        results_add(n->results, e->entry.index, status, chassis_buf_view(&result));
        dedupe_add(n->applier.dedupe, e->entry.index, id, e->envelope.digest, status,
                   chassis_buf_view(&result));
    }
    if (atomic_load_explicit(&n->store_damaged, memory_order_relaxed)) {
        status = CHASSIS_OUTCOME_UNKNOWN; /* only the other nodes know the right result */
        chassis_buf_clear(&result);
    }
    if (e->proposal != NULL) {
        e->proposal->status = status;
        e->proposal->index = e->entry.index;
        e->proposal->result = chassis_buf_move(&result);
        if (status < 0 && e->proposal->error.code != status) {
            chassis_error_set(&e->proposal->error, status, "%s", chassis_status_text(status));
        }
    }
    chassis_buf_fini(&result);
}

/* --- storing ------------------------------------------------------------------------------------ */

/* The state machine is ahead of the aborted transaction, and only a start can replay the log. */
static _Noreturn void commit_failed(struct chassis_consensus *n, struct chassis_error *err)
{
    if (err->code == CHASSIS_CORRUPT) {
        chassis_consensus_mark_damaged(n, chassis_error_text(err));
    }
    node_fatal(n, "cannot commit to the store", err);
}

static void store_run(struct chassis_consensus *n)
{
    struct chassis_error err = {0};
    uint64_t index = n->applier.applied, began = chassis_now_ns(n->o.apply);
    fatal_rc(n, dedupe_store(n->applier.dedupe, n->applier.txn, index), "store request ids", index);
    fatal_rc(n, apply_write_meta(n->applier.txn, n->own_table, index, n->applier.term),
             "store the index", index);
    fatal_rc(n, sum_store(n, n->applier.txn), "store the checksum", index);
    if (chassis_txn_commit(n->applier.txn, &err) != 0) {
        commit_failed(n, &err);
    }
    n->applier.txn = NULL;
    chassis_os_thread_allow_quick(n->o.apply, false);
    if (n->applier.armed) {
        n->applier.armed = false;
        chassis_cancel(n->o.apply, &n->applier.timer);
    }
    n->applier.stored_ns = chassis_now_ns(n->o.apply);
    n->applier.store_ns = n->applier.stored_ns - began;
    atomic_store(&n->stored, index);
    if (n->o.machine->ops->committed != NULL) {
        n->o.machine->ops->committed(n->o.machine->data, index);
    }
}

static bool store_wanted(struct chassis_consensus *n)
{
    uint64_t wanted = atomic_load(&n->store_wanted);
    return wanted > atomic_load(&n->stored) && wanted <= n->applier.applied;
}

static void notify_stored(struct chassis_consensus *n)
{
    if (!atomic_exchange(&n->stored_on, true)) {
        chassis_post(n->o.loop, &n->stored_task);
    }
}

void apply_store_run(struct chassis_task *task)
{
    struct chassis_consensus *n = chassis_container_of(task, struct chassis_consensus, store_task);
    atomic_store(&n->store_on, false);
    if (n->applier.txn != NULL && store_wanted(n)) {
        store_run(n);
        notify_stored(n);
    }
}

void apply_flush_run(struct chassis_task *task)
{
    struct chassis_consensus *n = chassis_container_of(task, struct chassis_consensus, flush_task);
    if (n->applier.txn != NULL) {
        store_run(n);
    }
    chassis_post(n->o.loop, &n->flushed_task);
}

/* Gives the room of the store's free pages back. It notes what the file keeps in the end, so that the
 * plan does not ask for that again. */
void apply_shrink_run(struct chassis_task *task)
{
    struct chassis_consensus *n =
        chassis_container_of(task, struct chassis_consensus, space.shrink);
    struct chassis_store *engine = chassis_checked_engine(n->store);
    struct chassis_store_space space = {0};
    if (n->applier.txn != NULL) {
        store_run(n);
        notify_stored(n);
    }
    (void)engine->ops->space(engine, &space); /* first: a reader that ends frees more pages */
    uint64_t before = chassis_store_file_bytes(engine);
    int rc = chassis_store_shrink(engine, SHRINK_HOLES);
    uint64_t after = chassis_store_file_bytes(engine);
    if (rc != CHASSIS_BUSY || after >= before) {
        atomic_store(&n->space.unshrunk_bytes, after - MIN(after, space.used_bytes));
    }
    if (rc != 0 && rc != CHASSIS_BUSY) {
        chassis_log_warn(n->log, "the store's file cannot give its free pages back",
                         chassis_f_code(rc));
    }
    atomic_store(&n->space.shrinking, false);
}

void apply_timer_run(struct chassis_timer *timer)
{
    struct chassis_consensus *n =
        chassis_container_of(timer, struct chassis_consensus, applier.timer);
    n->applier.armed = false;
    if (n->applier.txn != NULL) {
        store_run(n);
        notify_stored(n);
    }
}

/* The pause between two commits of the store. */
static uint64_t store_pause_ns(struct chassis_consensus *n)
{
    const struct chassis_state_machine *m = n->o.machine;
    if (m->ops->watched == NULL || !m->ops->watched(m->data)) {
        return NODE_STORE_MS * CHASSIS_NS_PER_MS;
    }
    uint64_t least = CHASSIS_NS_PER_MS, most = NODE_DELAY_MS * CHASSIS_NS_PER_MS;
    uint64_t share = 5 * n->applier.store_ns;
    return share < least ? least : share < most ? share : most;
}

/* Commits the store if that is due, else arms the timer. */
static void store_soon(struct chassis_consensus *n)
{
    uint64_t now = chassis_now_ns(n->o.apply), due = n->applier.stored_ns + store_pause_ns(n);
    if (due <= now || store_wanted(n) || n->applier.entries >= NODE_STORE_ENTRIES ||
        n->applier.bytes >= NODE_STORE_BYTES) {
        store_run(n);
    } else if (!n->applier.armed) {
        n->applier.armed = true;
        chassis_post_after(n->o.apply, &n->applier.timer, due - now);
    }
}

/* The same for a lone batch in an open transaction, whose timer is armed. This may be the loop's
 * thread, and LMDB lets only the thread that began a transaction commit it. */
static void store_later(struct chassis_consensus *n)
{
    CHASSIS_ASSERT(n->applier.armed);
    if (store_wanted(n) && !atomic_exchange(&n->store_on, true)) {
        chassis_post(n->o.apply, &n->store_task);
    }
}

void apply_abandon(struct chassis_consensus *n)
{
    if (n->applier.txn != NULL) {
        chassis_txn_abort(n->applier.txn);
        n->applier.txn = NULL;
    }
}

/* --- batches ------------------------------------------------------------------------------------ */

static void begin_run(struct chassis_consensus *n)
{
    struct chassis_error err = {0};
    if (n->applier.txn != NULL) {
        chassis_checked_resume(n->applier.txn);
        return;
    }
    if (chassis_store_begin(n->store, true, &n->applier.txn, &err) != 0) {
        node_fatal(n, "cannot begin a transaction of the store", &err);
    }
    n->applier.entries = 0;
    n->applier.bytes = 0;
    chassis_os_thread_allow_quick(n->o.apply, true);
}

/* Answers the proposals that allow an `early` answer, or the others. True if some are left. */
static bool finish_run(struct chassis_consensus *n, struct apply_batch *b, bool early)
{
    bool left = false;
    for (unsigned i = 0; i < b->n; i++) {
        struct chassis_proposal *p = b->entries[i].proposal;
        if (p == NULL) {
            continue;
        }
        if (early && !p->early) {
            left = true;
            continue;
        }
        b->entries[i].proposal = NULL;
        (b->lone ? propose_finish_lone : propose_finish)(n, p);
    }
    return left;
}

void apply_batch_run(struct chassis_task *task)
{
    struct apply_batch *b = chassis_container_of(task, struct apply_batch, task);
    struct chassis_consensus *n = b->node;
    CHASSIS_ASSERT(b->entries[0].entry.index == n->applier.applied + 1);
    bool may_commit = !b->lone || n->applier.txn == NULL;
    begin_run(n);
    for (unsigned i = 0; i < b->n; i++) {
        apply_entry_run(n, n->applier.txn, &b->entries[i]);
        atomic_fetch_add_explicit(&n->entries_run, 1, memory_order_relaxed);
    }
    sum_add(n, b);
    n->applier.applied = b->last_index;
    n->applier.term = b->last_term;
    n->applier.entries += b->n;
    n->applier.bytes += b->payloads.len;
    if (finish_run(n, b, true) || b->stores) {
        store_run(n);
        finish_run(n, b, false);
    } else if (may_commit) {
        store_soon(n);
    } else {
        store_later(n);
    }
    b->task.run = b->done;
    chassis_post(n->o.loop, &b->task);
}

/* Checks the loaded store against the checkpoint's header, and adopts its request ids. */
static int check_loaded(struct chassis_consensus *n, const char *path, struct chassis_store *store,
                        const struct checkpoint_header *h, struct chassis_error *err)
{
    struct chassis_txn *txn;
    uint64_t index = 0, term = 0;
    if (memcmp(h->cluster_id, n->identity.cluster_id, sizeof n->identity.cluster_id) != 0) {
        return chassis_error_set(err, CHASSIS_CONFIG, "'%s' belongs to another cluster", path);
    }
    int rc = chassis_store_begin(store, false, &txn, err);
    if (rc != 0) {
        return rc;
    }
    rc = apply_read_meta(n, txn, &index, &term, err);
    if (rc == 0 && (index != h->index || term != h->term)) {
        rc = chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is at index %llu, its store at %llu",
                               path, (unsigned long long)h->index, (unsigned long long)index);
    }
    rc = rc != 0 ? rc : apply_read_members(n, txn, err);
    rc = rc != 0 ? rc : dedupe_restore(n->applier.dedupe, txn, index, err);
    sum_restore(n, txn, index);
    chassis_txn_abort(txn);
    return rc;
}

int apply_install_run(struct chassis_consensus *n, const char *path,
                      struct checkpoint_header *ret_header, struct chassis_error *err)
{
    struct chassis_store *fresh;
    struct checkpoint_header h;
    if (n->applier.txn != NULL) {
        store_run(n);
    }
    int rc = store_open_fresh(n, &fresh, err);
    if (rc != 0) {
        return rc;
    }
    rc = checkpoint_load(n->disk, path, fresh, &h, err);
    if (rc == 0) {
        rc = node_check_version(n, h.version, err);
        rc = rc != 0 ? rc : check_loaded(n, path, fresh, &h, err);
        rc = rc != 0 ? rc : store_replace(n, fresh, err);
        if (rc != 0) {
            checkpoint_header_fini(&h);
        }
    }
    if (rc != 0) {
        store_close_fresh(n, fresh);
        return rc;
    }
    n->applier.applied = h.index;
    n->applier.term = h.term;
    results_restart(n->results, h.index);
    atomic_store(&n->stored, h.index);
    atomic_store(&n->version.cluster, h.version);
    *ret_header = h;
    if (n->o.machine->ops->restored != NULL) {
        n->o.machine->ops->restored(n->o.machine->data);
    }
    return 0;
}
