#include "consensus/checkpoint/snapshot.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "consensus/apply_run.h"
#include "consensus/members/configuration.h"
#include "consensus/core.h"
#include "consensus/log.h"
#include "consensus/propose.h"
#include "consensus/read.h"
#include "consensus/records.h"
#include "consensus/space.h"
#include "consensus/status.h"
#include "consensus/stores.h"
#include "journal/damage.h"

enum { DEFAULT_ENTRIES = 100000 };
enum { STREAMS_PERIOD_S = 60 };
enum { DOUBT_PAUSE_S = 30 };
enum { ROOM_PAUSE_MS = 100, RETRY_PAUSE_MS = 5000 }; /* after a failure: for room, or another */
enum { ENTRY_PAUSE_MS = 500 }; /* between entries that only allow a checkpoint */

struct snapshot_job {
    struct chassis_task task;
    struct chassis_consensus *n;
    int status;
    struct chassis_error err;
    struct checkpoint_header header;
    uint64_t kept_bytes;    /* of the disk, which a checkpoint must leave free */
    uint64_t lacking_bytes; /* for that */
    bool for_room;          /* the disk was low then */
    char path[512];
    char part[512]; /* the fetched file */
    snapshot_cb fetched;
    bool named; /* the fetched file was renamed */
    struct chassis_timer again;
    void (*done)(int, uint64_t, void *);
    void *data;
};

/* A request for a checkpoint of everything applied so far. */
struct checkpoint_request {
    struct chassis_list link;
    struct chassis_task task;
    struct chassis_consensus *n;
    uint64_t index; /* the checkpoint must cover it */
    void (*done)(int, uint64_t, void *);
    void *data;
};

static struct snapshot_job *job_begin(struct chassis_consensus *n)
{
    CHASSIS_ASSERT(n->job == NULL);
    n->job = chassis_base_zalloc(sizeof *n->job);
    n->job->n = n;
    n->job_store_bytes = n->space.used_bytes;
    return n->job;
}

static void job_end(struct chassis_consensus *n)
{
    checkpoint_header_fini(&n->job->header);
    free(n->job);
    n->job = NULL;
    node_schedule(n);
}

void snapshot_fini(struct chassis_consensus *n)
{
    if (n->job != NULL) {
        checkpoint_header_fini(&n->job->header);
        free(n->job);
    }
    if (n->installing.index != 0) {
        raft_configuration_close(&n->installing.configuration);
    }
    chassis_list_foreach_safe (link, &n->checkpoint_requests) { /* only after a crash */
        free(chassis_container_of(link, struct checkpoint_request, link));
    }
}

/* --- writing ----------------------------------------------------------------------------------- */

/* The entries up to `index` that a healthy follower still lacks. A checkpoint in their place would
 * need much room on its disk. One that lacks `keep` or more needs the checkpoint anyway. */
static uint64_t count_unsent(struct chassis_consensus *n, uint64_t index, uint64_t keep)
{
    uint64_t least = index;
    peer_foreach (p, n) {
        raft_index match;
        if (n->role == RAFT_LEADER && p->up && !p->refused && !p->health.stalled &&
            (p->health.disk != CHASSIS_ROOM_FULL || p->health.reclaim == RECLAIM_RUNNING) &&
            raft_match_index(&n->raft, p->member->id, &match) == 0 && match < least &&
            index - match < keep) {
            least = match;
        }
    }
    return index - least;
}

static uint64_t trailing(struct chassis_consensus *n, const struct snapshot_job *job)
{
    uint64_t by_bytes = n->o.trailing_bytes / (n->average_bytes != 0 ? n->average_bytes : 64);
    uint64_t keep = MIN(by_bytes, n->o.trailing_entries);
    if (!job->for_room && n->space.disk == CHASSIS_ROOM_ENOUGH) {
        return keep;
    }
    return count_unsent(n, job->header.index, keep) + 1;
}

static void take_over(struct chassis_consensus *n, struct checkpoint_header *h)
{
    n->checkpoint_index = h->index;
    n->checkpoint_term = h->term;
    n->checkpoint_conf_index = h->configuration_index;
    chassis_buf_fini(&n->checkpoint_conf);
    n->checkpoint_conf = chassis_buf_move(&h->configuration);
    atomic_store(&n->checkpoint_damaged, false);
    n->log_bytes = 0;
    n->checkpoint_store_bytes = n->space.used_bytes;
}

static void written(struct chassis_consensus *n, struct snapshot_job *job)
{
    struct raft_event event = {.type = RAFT_SNAPSHOT};
    uint64_t keep =
        n->o.records != NULL ? records_trailing(n, job->header.index) : trailing(n, job);
    if (n->damaged_through != 0 && n->damaged_through <= job->header.index) {
        uint64_t sound = job->header.index - n->damaged_through;
        keep = sound < keep ? sound : keep;
        n->damaged_through = 0;
    }
    event.snapshot.metadata.index = job->header.index;
    event.snapshot.metadata.term = job->header.term;
    event.snapshot.metadata.configuration_index = job->header.configuration_index;
    struct raft_buffer conf = {job->header.configuration.data, job->header.configuration.len};
    CHASSIS_ASSERT(raft_configuration_decode(&conf, &event.snapshot.metadata.configuration) == 0);
    event.snapshot.trailing = (unsigned)keep;
    take_over(n, &job->header);
    n->checkpoint_store_bytes = n->job_store_bytes;
    chassis_counter_add(n->metrics.checkpoints, 1);
    chassis_log_info(n->log, "checkpoint written", chassis_f_u64("index", n->checkpoint_index));
    (void)core_step(n, &event); /* takes the configuration */
    if (n->checkpoint_index > keep) {
        chassis_journal_trim(n->journal, n->log_stream, n->checkpoint_index - keep);
    }
}

/* libraft knows this index already. Senders open the new file with their next chunk. */
static void rewritten(struct chassis_consensus *n)
{
    peer_foreach (p, n) {
        p->sender.index = 0;
    }
    atomic_store(&n->checkpoint_damaged, false);
    chassis_log_info(n->log, "checkpoint written again",
                     chassis_f_u64("index", n->checkpoint_index));
}

static void on_written(struct chassis_task *task)
{
    struct snapshot_job *job = chassis_container_of(task, struct snapshot_job, task);
    struct chassis_consensus *n = job->n;
    atomic_store(&n->checkpoint_written, 0);
    n->space.checked_ns = 0; /* the next tick measures */
    n->checkpoint_lacked = job->lacking_bytes;
    if (job->status == 0 && job->header.index == n->checkpoint_index) {
        rewritten(n);
    } else if (job->status == 0) {
        written(n, job);
    } else {
        if (atomic_load(&n->checkpoint_damaged)) {
            atomic_store(&n->checkpoint_wanted, true);
        }
        n->log_bytes = 0; /* do not retry at once */
        n->checkpoint_retry = n->applied;
        uint64_t pause_ms = job->status == CHASSIS_NO_SPACE ? ROOM_PAUSE_MS : RETRY_PAUSE_MS;
        n->checkpoint_low_ns = node_now(n) + pause_ms * CHASSIS_NS_PER_MS;
        chassis_log_error(n->log, "no checkpoint was written", chassis_f_err(&job->err));
    }
    if (job->done != NULL) {
        status_iterate(n); /* the requester finds the file through the status */
        job->done(job->status, n->checkpoint_index, job->data);
    }
    job_end(n);
}

/* The members may have changed since the job began. The header must show them as of its index. */
static int read_configuration(struct chassis_consensus *n, struct chassis_txn *txn,
                              struct snapshot_job *job)
{
    struct checkpoint_header *h = &job->header;
    struct chassis_view encoded;
    if (n->o.injected & CHASSIS_INJECTED_OLD_CONFIGURATION) {
        return 0;
    }
    int rc = configuration_get(txn, n->own_table, n->identity.cluster_id, &h->configuration_index,
                               &encoded);
    if (rc == 0) {
        chassis_buf_clear(&h->configuration);
        chassis_buf_append_view(&h->configuration, encoded);
    }
    return rc == 0 || rc == CHASSIS_NOT_FOUND
               ? 0
               : chassis_error_code(&job->err, rc, "read the configuration from the store");
}

static void write_run(struct chassis_task *task)
{
    struct snapshot_job *job = chassis_container_of(task, struct snapshot_job, task);
    struct chassis_consensus *n = job->n;
    struct chassis_txn *txn;
    uint64_t newest;
    job->status = space_check_checkpoint(n, job->kept_bytes, &job->lacking_bytes, &job->err);
    if (job->status == 0) {
        job->status = chassis_store_begin(n->store, false, &txn, &job->err);
    }
    if (job->status == 0) {
        job->status = apply_read_meta(n, txn, &job->header.index, &job->header.term, &job->err);
        job->status = job->status != 0 ? job->status : read_configuration(n, txn, job);
        if (job->status == 0) {
            job->status = checkpoint_write_and_abort(n->disk, n->directory, &job->header, txn,
                                                     n->o.machine->table_versions, &job->err);
        } else {
            chassis_txn_abort(txn);
        }
    }
    if (job->status == CHASSIS_CORRUPT) {
        chassis_consensus_mark_damaged(n, chassis_error_text(&job->err));
    }
    if (job->status == 0) {
        (void)checkpoint_newest(n->disk, n->directory, true, &newest, NULL);
    }
    task->run = on_written;
    chassis_post(n->o.loop, task);
}

static int copy_first_entry(const struct chassis_journal_record *record, void *data)
{
    chassis_buf_append_view(data, record->payload);
    return 1;
}

/* For a store without a configuration: the members have not changed up to its index. */
static void note_first_configuration(struct chassis_consensus *n, struct checkpoint_header *h)
{
    if (n->o.injected & CHASSIS_INJECTED_OLD_CONFIGURATION) {
        h->configuration_index = n->raft.configuration_committed_index;
        configuration_encode(&n->raft.configuration_committed, &h->configuration);
    } else if (n->checkpoint_index != 0) {
        h->configuration_index = n->checkpoint_conf_index;
        chassis_buf_append_view(&h->configuration, chassis_buf_view(&n->checkpoint_conf));
    } else {
        struct chassis_error err = {0};
        h->configuration_index = 1;
        (void)chassis_journal_read(n->journal, n->log_stream, 1, 1, copy_first_entry,
                                   &h->configuration, &err);
        /* If it is damaged: either the members have not changed, or the store has the change. */
        if (h->configuration.len == 0 && n->raft.configuration_committed_index <= n->applied) {
            configuration_encode(&n->raft.configuration_committed, &h->configuration);
        } else if (h->configuration.len == 0) {
            node_fatal(n, "cannot read the first entry of the log", &err);
        }
    }
}

static int snapshot_begin(struct chassis_consensus *n, void (*done)(int, uint64_t, void *),
                          void *data)
{
    if (n->job != NULL || n->installing.index != 0 || !n->started || n->apply_held) {
        return CHASSIS_BUSY;
    }
    if (n->applied <= n->checkpoint_index && !atomic_load(&n->checkpoint_damaged)) {
        return CHASSIS_ALREADY_EXISTS;
    }
    struct snapshot_job *job = job_begin(n);
    note_first_configuration(n, &job->header);
    memcpy(job->header.cluster_id, n->identity.cluster_id, sizeof n->identity.cluster_id);
    job->done = done;
    job->data = data;
    job->kept_bytes = space_plan(n).kept_free;
    job->for_room = n->space.disk != CHASSIS_ROOM_ENOUGH;
    job->header.written_bytes = &n->checkpoint_written;
    job->task.run = write_run;
    chassis_post(n->o.worker, &job->task);
    return 0;
}

/* Writes a checkpoint on a low disk as soon as one fits. Only a checkpoint frees log space, and while
 * writes wait, no log limit would trigger one. */
static void make_room(struct chassis_consensus *n)
{
    if (!space_wants_checkpoint(n) || n->closing) {
        return;
    }
    struct disk_plan plan = space_plan(n);
    bool first = n->checkpoint_low_ns == 0; /* the last run's checkpoint may be of any size */
    bool pauses = n->checkpoint_retry > n->checkpoint_index && node_now(n) < n->checkpoint_low_ns;
    if (plan.fits_checkpoint && (first || plan.gains_by_checkpoint) && !pauses &&
        snapshot_begin(n, NULL, NULL) == 0) {
        n->checkpoint_low_ns = node_now(n);
    }
}

/* On the leader: appends an empty entry for a node that needs a new index for its checkpoint. */
static void allow_checkpoint(struct chassis_consensus *n)
{
    if (n->role != RAFT_LEADER || n->closing || n->applied < n->last_index ||
        !node_any_voter_is(n, RECLAIM_NEEDS_ENTRY) || node_now(n) < n->checkpoint_entry_ns) {
        return;
    }
    n->checkpoint_entry_ns = node_now(n) + ENTRY_PAUSE_MS * CHASSIS_NS_PER_MS;
    (void)status_submit_barrier(n);
}

/* Damage that a start finds is repaired from the peers only if the checkpoint covers it. That of
 * replicated streams is small, so it also follows the time. */
static void cover_streams(struct chassis_consensus *n)
{
    if (n->o.records == NULL || n->closing || n->applied <= n->checkpoint_index) {
        n->checkpoint_due_ns = 0;
    } else if (n->checkpoint_due_ns == 0) {
        n->checkpoint_due_ns = node_now(n) + STREAMS_PERIOD_S * CHASSIS_NS_PER_S;
    } else if (node_now(n) >= n->checkpoint_due_ns && snapshot_begin(n, NULL, NULL) == 0) {
        n->checkpoint_due_ns = 0;
    }
}

/* Writing a checkpoint verifies the whole store, and replaces a checkpoint that is damaged. */
static void resolve_doubt(struct chassis_consensus *n)
{
    if (atomic_load(&n->checkpoint_wanted) && !n->closing &&
        node_now(n) >= n->checkpoint_wanted_ns && snapshot_begin(n, NULL, NULL) == 0) {
        atomic_store(&n->checkpoint_wanted, false);
        n->checkpoint_wanted_ns = node_now(n) + DOUBT_PAUSE_S * CHASSIS_NS_PER_S;
    }
}

/* Drops the log up to the end of a damaged segment, once a checkpoint covers it. The store has all
 * that was in it, and the next start would be refused. libraft learns of the shorter log with a
 * checkpoint of a new index. Replicated streams have their own way (records.h). */
void snapshot_tick(struct chassis_consensus *n)
{
    allow_checkpoint(n);
    if (n->o.records != NULL || n->closing || n->installing.index != 0) {
        return;
    }
    if (n->damaged_through == 0 ? chassis_journal_leave_damage(n->journal)
                                : n->damaged_through > n->last_index) {
        n->damaged_through = n->last_index;
    }
    if (n->damaged_through != 0 && n->checkpoint_index >= n->damaged_through) {
        chassis_journal_trim(n->journal, n->log_stream, n->damaged_through);
    }
    if (n->damaged_through != 0 && n->applied >= n->damaged_through &&
        n->applied > n->checkpoint_index && n->job == NULL) {
        atomic_store(&n->checkpoint_wanted, true);
    }
}

int chassis_consensus_verify_checkpoint(struct chassis_consensus *n, const char *path,
                                        struct chassis_error *err)
{
    int rc = checkpoint_verify(n->disk, path, machine_sealed_tables(n->o.machine), NULL, err);
    if (rc == CHASSIS_CORRUPT) {
        chassis_log_error(n->log, "a checkpoint is damaged", chassis_f_err(err));
        atomic_store(&n->checkpoint_damaged, true);
        atomic_store(&n->checkpoint_wanted, true);
    }
    return rc;
}

/* A checkpoint writes the whole store. Unless an interval is given, it waits for a log as large as
 * the store was at the last one (Raft dissertation, 5.1.2). So writes grow as the log does.
 * The wait ends when the log has taken half of the room on the disk. */
static bool can_wait(const struct chassis_consensus *n)
{
    return n->o.checkpoint_entries == 0 && n->log_bytes < n->space.used_bytes &&
           n->log_bytes < n->checkpoint_store_bytes && n->log_bytes < space_room(n);
}

static void request_end(struct checkpoint_request *r, int status)
{
    chassis_list_remove(&r->link);
    if (status != 0) {
        status_iterate(r->n);
        r->done(status, r->n->checkpoint_index, r->data);
    }
    free(r);
}

/* Serves the requests that waited for a running job or for a fetch. */
static void requests_iterate(struct chassis_consensus *n)
{
    chassis_list_foreach_safe (link, &n->checkpoint_requests) {
        struct checkpoint_request *r = chassis_list_entry(link, struct checkpoint_request, link);
        if (!n->closing && n->applied < r->index) {
            continue;
        }
        int rc = n->closing ? CHASSIS_SHUTTING_DOWN : snapshot_begin(n, r->done, r->data);
        if (rc != CHASSIS_BUSY) {
            request_end(r, rc);
        }
    }
}

void snapshot_iterate(struct chassis_consensus *n)
{
    requests_iterate(n);
    make_room(n);
    cover_streams(n);
    resolve_doubt(n);
    if (n->checkpoint_store_bytes == 0) { /* after a start */
        n->checkpoint_store_bytes = n->space.used_bytes;
    }
    uint64_t entries = n->o.checkpoint_entries != 0 ? n->o.checkpoint_entries : DEFAULT_ENTRIES;
    uint64_t since =
        n->checkpoint_retry > n->checkpoint_index ? n->checkpoint_retry : n->checkpoint_index;
    bool due = n->applied - since >= entries || n->log_bytes >= n->o.checkpoint_bytes;
    if (!n->closing && n->job == NULL && n->applied > since &&
        ((due && !can_wait(n)) || records_need_checkpoint(n))) {
        (void)snapshot_begin(n, NULL, NULL);
    }
}

void snapshot_fail_all(struct chassis_consensus *n, int status)
{
    chassis_list_foreach_safe (link, &n->checkpoint_requests) {
        request_end(chassis_list_entry(link, struct checkpoint_request, link), status);
    }
}

static void on_request(struct chassis_task *task)
{
    struct checkpoint_request *r = chassis_container_of(task, struct checkpoint_request, task);
    struct chassis_consensus *n = r->n;
    r->index = n->apply_next != 0 ? n->apply_next - 1 : 0; /* everything answered so far */
    chassis_list_append(&n->checkpoint_requests, &r->link);
    node_want_applied(n, r->index);
    requests_iterate(n);
}

void chassis_consensus_checkpoint(struct chassis_consensus *n, void (*done)(int, uint64_t, void *),
                                  void *data)
{
    struct checkpoint_request *r = chassis_base_zalloc(sizeof *r);
    r->n = n;
    r->done = done;
    r->data = data;
    r->task.run = on_request;
    chassis_post(n->o.loop, &r->task);
}

/* --- installing -------------------------------------------------------------------------------- */

static void install_run(struct chassis_task *task);

static void install_again(struct chassis_timer *timer)
{
    struct snapshot_job *job = chassis_container_of(timer, struct snapshot_job, again);
    struct chassis_consensus *n = job->n;
    if (n->closing) {
        job_end(n); /* the next start fills the store from the checkpoint */
        return;
    }
    chassis_error_clear(&job->err);
    job->task.run = install_run;
    chassis_post(n->o.apply, &job->task);
}

static void on_installed(struct chassis_task *task)
{
    struct snapshot_job *job = chassis_container_of(task, struct snapshot_job, task);
    struct chassis_consensus *n = job->n;
    struct raft_event event = {.type = RAFT_PERSISTED_SNAPSHOT};
    if (store_waits_for_room(n, job->status)) {
        if (job->again.run == NULL) {
            chassis_log_warn(n->log, "a checkpoint waits for room on the disk",
                             chassis_f_err(&job->err));
        }
        job->again.run = install_again;
        chassis_post_after(n->o.loop, &job->again, CHASSIS_NS_PER_S);
        return;
    }
    if (job->status != 0) {
        node_fatal(n, "cannot install a checkpoint", &job->err);
    }
    take_over(n, &job->header);
    log_reset(n, n->checkpoint_index, n->checkpoint_term);
    records_restored(n);
    n->applied = n->checkpoint_index;
    n->apply_next = n->applied + 1;
    event.persisted_snapshot.metadata = n->installing;
    event.persisted_snapshot.last = true;
    memset(&n->installing, 0, sizeof n->installing);
    n->apply_held = false;
    (void)core_step(n, &event); /* takes the configuration */
    chassis_counter_add(n->metrics.installs, 1);
    chassis_log_info(n->log, "checkpoint installed", chassis_f_u64("index", n->applied));
    job->fetched(n, 0, &job->header);
    read_applied(n);
    propose_installed(n);
    job_end(n);
}

static void install_run(struct chassis_task *task)
{
    struct snapshot_job *job = chassis_container_of(task, struct snapshot_job, task);
    struct chassis_consensus *n = job->n;
    const char *part = job->part;
    uint64_t newest;
    int rc = job->named ? 0 : n->disk->ops->rename(n->disk, part, job->path);
    rc = rc != 0 ? rc : n->disk->ops->dir_sync(n->disk, n->directory);
    job->named = job->named || rc == 0;
    if (rc != 0) {
        job->status = chassis_error_code(&job->err, rc, "rename '%s'", part);
    } else { /* the new store needs the room of the old checkpoint, which no start would use */
        (void)checkpoint_newest(n->disk, n->directory, true, &newest, NULL);
        job->status = apply_install_run(n, job->path, &job->header, &job->err);
    }
    task->run = on_installed;
    chassis_post(n->o.loop, task);
}

void snapshot_install(struct chassis_consensus *n, const char *part, snapshot_cb done)
{
    struct snapshot_job *job = job_begin(n);
    snprintf(job->part, sizeof job->part, "%s", part);
    job->fetched = done;
    checkpoint_path(n->directory, n->installing.index, job->path);
    job->task.run = install_run;
    chassis_post(n->o.apply, &job->task);
}

/* --- checking what was fetched ----------------------------------------------------------------- */

static void on_verified(struct chassis_task *task)
{
    struct snapshot_job *job = chassis_container_of(task, struct snapshot_job, task);
    struct chassis_consensus *n = job->n;
    if (job->status != 0) {
        chassis_log_warn(n->log, "a fetched checkpoint was dropped", chassis_f_err(&job->err));
    }
    bool misnamed = job->status == 0 && job->header.index != n->fetch.index;
    job->fetched(n, misnamed ? CHASSIS_CORRUPT : job->status, &job->header);
    job_end(n);
}

static void verify_run(struct chassis_task *task)
{
    struct snapshot_job *job = chassis_container_of(task, struct snapshot_job, task);
    struct chassis_consensus *n = job->n;
    struct chassis_file *file;
    const char *part = job->part;
    int rc = n->disk->ops->open(n->disk, part, CHASSIS_DISK_WRITE, &file);
    if (rc == 0) {
        rc = n->disk->ops->sync(file);
        n->disk->ops->close(file);
    }
    job->status = rc != 0 ? chassis_error_code(&job->err, rc, "sync '%s'", part)
                          : checkpoint_verify(n->disk, part, machine_sealed_tables(n->o.machine),
                                              &job->header, &job->err);
    task->run = on_verified;
    chassis_post(n->o.loop, task);
}

bool snapshot_verify(struct chassis_consensus *n, const char *part, snapshot_cb done)
{
    if (n->job != NULL) {
        return false;
    }
    struct snapshot_job *job = job_begin(n);
    snprintf(job->part, sizeof job->part, "%s", part);
    job->fetched = done;
    job->task.run = verify_run;
    chassis_post(n->o.worker, &job->task);
    return true;
}
