/* Opens a node: reads its files, refuses damaged ones and rebuilds the store if needed. */
#include <errno.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/prng.h"
#include "consensus/checkpoint/catchup.h"
#include "consensus/apply.h"
#include "consensus/apply_run.h"
#include "consensus/clocks.h"
#include "consensus/compare.h"
#include "consensus/core.h"
#include "consensus/peers/incarnations.h"
#include "consensus/members/members.h"
#include "consensus/records.h"
#include "consensus/results.h"
#include "consensus/space.h"
#include "consensus/recovery/staging.h"
#include "consensus/store_state.h"
#include "consensus/stores.h"
#include "consensus/iteration.h"

static void drop_store(struct chassis_consensus *n, const char *why)
{
    chassis_log_warn(n->log, "the store is dropped and rebuilt from checkpoint and log",
                     chassis_f_str("why", why));
    store_drop(n);
}

static int open_store(struct chassis_consensus *n, struct chassis_error *err)
{
    int rc = store_open(n, err);
    if (rc != 0) {
        return rc;
    }
    rc = apply_open(n, err); /* first: records of a newer version would look damaged */
    if (rc == 0 && n->o.machine->ops->verify != NULL) {
        rc = n->o.machine->ops->verify(n->o.machine->data, n->store, err);
    }
    if (rc != 0) {
        chassis_store_close(n->store);
        n->store = NULL;
    }
    return rc;
}

static int open_store_or_rebuild(struct chassis_consensus *n, struct chassis_error *err)
{
    const char *why = NULL;
    int rc = store_state_read(n, &why, err);
    if (rc != 0) {
        return rc;
    }
    if (why != NULL) {
        drop_store(n, why);
        n->crashes = 0;
    } else if (n->o.repository == &chassis_repository_memory) {
        store_drop(n); /* files of an earlier run: store.state will no longer describe them */
    }
    rc = store_state_mark(n, false, err);
    if (rc != 0) {
        return rc;
    }
    rc = open_store(n, err);
    if (rc == -ENOMEM ||
        (rc != 0 && node_check_version(n, atomic_load(&n->version.cluster), NULL) != 0)) {
        /* The store is sound. It is kept for a higher limit, or for the newer build. */
        (void)store_state_mark(n, n->crashes == 0, NULL);
    } else if (rc != 0) {
        drop_store(n, chassis_error_text(err));
        chassis_error_clear(err);
        rc = open_store(n, err);
    }
    return rc;
}

static int open_checkpoint(struct chassis_consensus *n, struct chassis_error *err)
{
    char path[512];
    struct checkpoint_header h;
    uint64_t index;
    catchup_remove_part(n);
    int rc = checkpoint_newest(n->disk, n->directory, true, &index, err);
    if (rc != 0 || index == 0) {
        return rc;
    }
    memset(&h, 0, sizeof h);
    checkpoint_path(n->directory, index, path);
    rc = checkpoint_load(n->disk, path, NULL, &h, err); /* verify all: peers may fetch it */
    if (rc != 0) {
        return rc;
    }
    if (h.index != index || memcmp(h.cluster_id, n->identity.cluster_id, 16) != 0) {
        rc = chassis_error_set(err, CHASSIS_CONFIG, "'%s' belongs to another cluster or index",
                               path);
        checkpoint_header_fini(&h);
        return rc;
    }
    n->checkpoint_index = h.index;
    n->checkpoint_term = h.term;
    n->checkpoint_conf_index = h.configuration_index;
    n->checkpoint_conf = chassis_buf_move(&h.configuration);
    return node_check_version(n, h.version, err);
}

int chassis_consensus_check_tables(struct chassis_consensus *n, struct chassis_error *err)
{
    char path[512];
    checkpoint_path(n->directory, n->checkpoint_index, path);
    return checkpoint_check_tables(n->disk, path, n->tables, n->n_tables, err);
}

static int load_checkpoint(struct chassis_consensus *n, struct chassis_error *err)
{
    char path[512];
    struct checkpoint_header h;
    memset(&h, 0, sizeof h);
    checkpoint_path(n->directory, n->checkpoint_index, path);
    chassis_log_info(n->log, "filling the store from the checkpoint",
                     chassis_f_u64("index", n->checkpoint_index));
    int rc = checkpoint_verify(n->disk, path, machine_sealed_tables(n->o.machine), NULL, err);
    if (rc == 0 && n->applier.applied != 0) { /* the disk may have no room for both stores */
        chassis_store_close(n->store);
        n->store = NULL;
        store_drop(n);
        rc = store_open(n, err);
    }
    if (rc == 0) {
        rc = apply_install_run(n, path, &h, err);
    }
    if (rc == 0) {
        checkpoint_header_fini(&h);
    }
    return rc;
}

static uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* At least one segment below the node's reserve if possible, so that the node refuses first. */
static uint64_t journal_reserve(const struct chassis_consensus_options *o)
{
    return o->reserve_bytes > o->segment_bytes
               ? lesser(o->reserve_bytes - o->segment_bytes, 2 * o->segment_bytes)
               : o->reserve_bytes;
}

static int open_pieces(struct chassis_consensus *n, struct chassis_error *err)
{
    char journal[512];
    snprintf(journal, sizeof journal, "%s/journal", n->directory);
    struct chassis_journal_options jo = {.disk = n->disk,
                                         .directory = journal,
                                         .owner = n->o.loop,
                                         .writer = n->o.writer,
                                         .preparer = n->o.preparer,
                                         .log = n->log,
                                         .repair = CHASSIS_CONSENSUS_REPAIR,
                                         .segment_bytes = n->o.segment_bytes,
                                         .reserve_bytes = journal_reserve(&n->o),
                                         .idle_mark_ms = n->o.idle_mark_ms,
                                         .scrub_interval_ms = n->o.scrub_ms};
    int rc = core_open(n, err);
    if (rc == CHASSIS_CORRUPT) {
        struct chassis_error found = *err;
        chassis_error_set(err, rc, "%s; %s", found.text, CHASSIS_CONSENSUS_REPAIR);
    }
    rc = rc != 0 ? rc : incarnations_open(n, err);
    rc = rc != 0 ? rc : open_checkpoint(n, err);
    rc = rc != 0 ? rc : open_store_or_rebuild(n, err);
    if (rc == 0 && n->applier.applied < n->checkpoint_index) {
        rc = load_checkpoint(n, err);
    }
    results_restart(n->results, n->applier.applied);
    records_journal_options(n, &jo);
    return rc != 0 ? rc : chassis_journal_open(&jo, &n->journal, err);
}

static void open_metrics(struct chassis_consensus *n)
{
    static const double batches[] = {1, 2, 4, 8, 16, 32, 64, 128, 256, 512, 1024};
    struct node_metrics *m = &n->metrics;
    m->term = chassis_gauge("chassis_consensus_term", "Current Raft term.", NULL, 0);
    m->role = chassis_gauge("chassis_consensus_role",
                            "0 starting, 1 follower, 2 candidate, 3 leader.", NULL, 0);
    m->commit =
        chassis_gauge("chassis_consensus_commit_index", "Highest committed log index.", NULL, 0);
    m->applied =
        chassis_gauge("chassis_consensus_applied_index", "Highest applied log index.", NULL, 0);
    m->outstanding = chassis_gauge("chassis_consensus_outstanding_proposals",
                                   "Commands accepted and not yet answered.", NULL, 0);
    m->store_used = chassis_gauge("chassis_consensus_store_used_bytes",
                                  "Used of the replicated store (raft.store_size).", NULL, 0);
    m->room = chassis_gauge("chassis_consensus_store_room",
                            "0 enough, 1 low (90 % used: only deletions are accepted), 2 full "
                            "(97 %).",
                            NULL, 0);
    m->version = chassis_gauge("chassis_consensus_cluster_version",
                               "Version in which commands and records are written.", NULL, 0);
    m->version_max = chassis_gauge("chassis_consensus_cluster_version_max",
                                   "Newest cluster version that this build knows.", NULL, 0);
    m->level = chassis_gauge("chassis_consensus_cluster_level",
                             "Version of the log entries of consensus itself.", NULL, 0);
    m->elections = chassis_counter("chassis_consensus_elections_total",
                                   "Times this node became a candidate.", NULL, 0);
    m->dropped = chassis_counter("chassis_consensus_dropped_messages_total",
                                 "Messages not sent because a peer was down or slow.", NULL, 0);
    m->checkpoints =
        chassis_counter("chassis_consensus_checkpoints_total", "Checkpoints written.", NULL, 0);
    m->installs = chassis_counter("chassis_consensus_installs_total",
                                  "Checkpoints of other nodes installed.", NULL, 0);
    m->resubmitted = chassis_counter("chassis_consensus_resubmitted_total",
                                     "Commands sent again after a change of leader.", NULL, 0);
    m->duplicates = chassis_counter("chassis_consensus_duplicates_total",
                                    "Commands answered from the table of request ids.", NULL, 0);
    m->proposal =
        chassis_histogram("chassis_consensus_proposal_seconds",
                          "From acceptance of a command to its answer.", NULL, 0, NULL, 0);
    m->batch = chassis_histogram("chassis_consensus_batch_entries", "Commands per submission.",
                                 batches, sizeof batches / sizeof batches[0], NULL, 0);
    m->sync = chassis_histogram("chassis_consensus_persist_seconds",
                                "From handing entries to the journal to their being durable.", NULL,
                                0, NULL, 0);
}

static void open_member_metrics(struct node_metrics *m)
{
    m->voters = chassis_gauge("chassis_consensus_voters", "Members that vote.", NULL, 0);
    m->learners =
        chassis_gauge("chassis_consensus_learners", "Members that do not vote yet.", NULL, 0);
    m->connected =
        chassis_gauge("chassis_consensus_voters_connected",
                      "Voters that this node is connected to, itself included.", NULL, 0);
    m->missing = chassis_gauge("chassis_consensus_missing",
                               "How much this node lacks of the data outside the store; 0 = it is "
                               "complete.",
                               NULL, 0);
    m->changes =
        chassis_counter("chassis_consensus_member_changes_total",
                        "Changes of voters and learners that this node made as leader.", NULL, 0);
}

static void defaults(struct chassis_consensus_options *o)
{
#define DEFAULT(field, value) o->field = o->field != 0 ? o->field : (value)
    DEFAULT(election_ms, 1000);
    DEFAULT(heartbeat_ms, 50);
    DEFAULT(probe_ms, 200);
    DEFAULT(stall_ms, 2000);
    DEFAULT(checkpoint_bytes, 64ULL << 20);
    DEFAULT(trailing_entries, 8192);
    DEFAULT(disk_tenth_bytes, UINT64_MAX);
    DEFAULT(trailing_bytes, lesser(16ULL << 20, o->disk_tenth_bytes / 2));
    DEFAULT(proposals_max, 16384);
    DEFAULT(proposals_bytes_max, 64ULL << 20);
    DEFAULT(command_bytes_max, 2U << 20);
    DEFAULT(store_bytes_max, CHASSIS_STORE_BYTES_DEFAULT);
    DEFAULT(chunk_bytes, 256U << 10);
    DEFAULT(segment_bytes, 64ULL << 20);
    /* Deletions need room above what the journal keeps for itself. */
    bool tight = o->disk_tenth_bytes != UINT64_MAX && o->segment_bytes < 2 << 20;
    DEFAULT(reserve_bytes, lesser(tight ? 6 << 20 : 3 * o->segment_bytes, o->disk_tenth_bytes));
#undef DEFAULT
}

static struct chassis_consensus *allocate(const struct chassis_consensus_options *options)
{
    struct chassis_consensus *n = chassis_base_zalloc(sizeof *n);
    n->o = *options;
    defaults(&n->o);
    n->version.build = version_of_build(options->machine);
    n->disk = options->disk;
    n->log_stream = options->records != NULL ? options->records->log_stream : NODE_STREAM;
    n->log = options->log != NULL ? options->log : chassis_log_module("consensus");
    snprintf(n->directory, sizeof n->directory, "%s", options->directory);
    if (options->store_directory != NULL) {
        snprintf(n->store_directory, sizeof n->store_directory, "%s", options->store_directory);
    } else {
        snprintf(n->store_directory, sizeof n->store_directory, "%s/store", options->directory);
    }
    chassis_buf_append_view(&n->secret, options->secret);
    n->n_tables = options->machine->n_tables + 1;
    n->own_table = options->machine->n_tables;
    n->tables = chassis_base_zalloc(n->n_tables * sizeof(const char *));
    for (unsigned i = 0; i < options->machine->n_tables; i++) {
        n->tables[i] = options->machine->tables[i];
    }
    n->tables[n->own_table] = CHASSIS_CONSENSUS_TABLE;
    n->records = chassis_base_alloc(FRAME_ENTRIES_MAX * sizeof *n->records);
    n->entries = chassis_base_alloc(FRAME_ENTRIES_MAX * sizeof *n->entries);
    n->frame_entries = chassis_base_alloc(FRAME_ENTRIES_MAX * sizeof *n->frame_entries);
    n->clocks = clocks_new();
    pthread_mutex_init(&n->status_lock, NULL);
    pthread_mutex_init(&n->incarnations.lock, NULL);
    pthread_mutex_init(&n->sum.lock, NULL);
    pthread_mutex_init(&n->members.lock, NULL);
    pthread_mutex_init(&n->stores.lock, NULL);
    n->results = results_new();
    n->comparison = compare_new(n);
    open_metrics(n);
    open_member_metrics(&n->metrics);
    iteration_init(n);
    return n;
}

static int open_directory(struct chassis_consensus *n, struct chassis_error *err)
{
    int rc = n->disk->ops->mkdir(n->disk, n->directory);
    if (rc != 0) {
        return chassis_error_code(err, rc, "make directory '%s'", n->directory);
    }
    rc = n->disk->ops->lock(n->disk, n->directory, &n->lock);
    if (rc != 0) {
        return chassis_error_code(err, rc, "lock '%s'%s", n->directory,
                                  rc == -EBUSY    ? " (is another process using it?)"
                                  : rc == -EACCES ? " (does it belong to another user? chown -R it)"
                                                  : "");
    }
    if (n->o.boot_id != NULL) {
        snprintf(n->boot_id, sizeof n->boot_id, "%s", n->o.boot_id);
        return 0;
    }
    rc = chassis_os_boot_id(n->boot_id);
    return rc != 0 ? chassis_error_code(err, rc, "read the boot id of this machine") : 0;
}

/* Random, so that peers notice when a node returns without its data. Simulations give a seed and
 * must be deterministic. */
static uint64_t first_boot(const struct chassis_consensus *n)
{
    return n->o.seed != 0 ? 1 : identity_new_boot();
}

static int check_store_size(const struct chassis_consensus *n, struct chassis_error *err)
{
    uint64_t least = space_store_least(n);
    return n->o.store_bytes_max >= least
               ? 0
               : chassis_error_set(err, CHASSIS_CONFIG,
                                   "raft.store_size is %llu bytes: at least %lluMiB are needed for "
                                   "commands of up to %u bytes",
                                   (unsigned long long)n->o.store_bytes_max,
                                   (unsigned long long)(least >> 20), n->o.command_bytes_max);
}

static int check_table_versions(const struct chassis_consensus *n, struct chassis_error *err)
{
    const struct chassis_state_machine *m = n->o.machine;
    for (unsigned i = 0; m->table_versions != NULL && i < m->n_tables; i++) {
        if (m->table_versions[i] > version_service(n->version.build) ||
            (i != 0 && m->table_versions[i] < m->table_versions[i - 1])) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "table '%s' has version %u: list the tables in the order of "
                                     "their versions, up to the state machine's own",
                                     m->tables[i], m->table_versions[i]);
        }
    }
    return 0;
}

static uint64_t new_start(const struct chassis_consensus *n)
{
    uint64_t start = n->o.seed * 0x9e3779b97f4a7c15ULL;
    if (n->o.seed == 0) {
        chassis_base_random_bytes(&start, sizeof start);
    }
    return start | 2; /* never 0 */
}

int chassis_consensus_open(const struct chassis_consensus_options *options,
                           struct chassis_consensus **ret_node, struct chassis_error *err)
{
    struct chassis_error local = {0};
    err = err != NULL ? err : &local;
    if (strlen(options->directory) >= sizeof((struct chassis_consensus *)0)->directory ||
        options->machine->n_tables >= CHASSIS_STORE_TABLES_MAX) {
        return chassis_error_set(err, CHASSIS_CONFIG, "the data directory's name is too long");
    }
    struct chassis_consensus *n = allocate(options);
    int rc = check_store_size(n, err);
    rc = rc != 0 ? rc : check_table_versions(n, err);
    rc = rc != 0 ? rc : open_directory(n, err);
    rc = rc != 0 ? rc : staging_finish(n->disk, n->directory, err);
    struct identity_options identity = {.name = n->o.name,
                                        .members = n->o.members,
                                        .n_members = n->o.n_members,
                                        .secret = chassis_buf_view(&n->secret),
                                        .keyring = n->o.keyring,
                                        .first_boot = first_boot(n),
                                        .start = new_start(n),
                                        .log = n->log};
    rc = rc != 0 ? rc : members_open(n, &identity, err);
    if (rc == 0) {
        n->status.id = n->identity.id;
        memcpy(n->status.cluster_id, n->identity.cluster_id, sizeof n->status.cluster_id);
        rc = open_pieces(n, err);
    }
    if (rc == 0) {
        members_adopt(n); /* the store may know more than the file */
    }
    if (rc != 0) {
        identity_withdraw(n->disk, n->directory, &n->identity);
        chassis_consensus_abandon(n);
        return rc;
    }
    *ret_node = n;
    return 0;
}
