/* The journal of a service's streams: its own with two threads, or that of the consensus node. */
#include "runtime/streams.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include <chassis/metrics.h>

#include "consensus/identity.h"
#include "consensus/options.h"
#include "journal/damage.h"
#include "journal/holes.h"
#include "os/files.h"
#include "runtime/size_defaults.h"
#include "runtime/internal.h"
#include "runtime/repair/files.h"
#include "runtime/streams_tools.h"
#include "streams/fetch.h"

enum { LOG_BYTES = 256 << 20 }; /* between two checkpoints, and kept behind one */

#define KEYS(KEY)                                                                                  \
    KEY(rate, SIZE, "raft.copy_rate", "100MiB",                                                    \
        "Bytes a second at which a node fetches the events that it lacks from the others.",        \
        .min = 64 << 10, .max = INT64_MAX)
CONFIG_KEYS(copying, KEYS);

struct runtime_streams {
    struct runtime_streams_ops ops; /* first */
    int (*configure)(struct chassis *c, struct chassis_runtime_streams *ret,
                     struct chassis_error *err);
    struct chassis_runtime_streams wanted;
    struct chassis_streams *streams;
    struct chassis_journal *lone;
    struct chassis_executor *writer, *preparer; /* of `lone` */
    struct runtime_backups backups;
    char former[PATH_MAX + sizeof "/journal"]; /* the journal from before the last repair */
};

static struct runtime_streams *streams_of(struct chassis *c)
{
    return chassis_container_of(c->streams, struct runtime_streams, ops);
}

static int configure_streams(struct chassis *c, struct chassis_error *err)
{
    struct runtime_streams *k = streams_of(c);
    int rc = k->configure(c, &k->wanted, err);
    k->ops.directory = k->wanted.options.journal.directory;
    if (rc == 0 && k->wanted.replicated) {
        k->wanted.options.copy_rate = copying.rate;
        k->streams = chassis_streams_new(&k->wanted.options);
        chassis_with_consensus(c, chassis_streams_machine(k->streams));
    }
    return rc;
}

/* ---- a node of a cluster ---- */

static bool is_set(struct chassis *c, const char *key)
{
    const char *origin = runtime_origin(c->config, key, strlen(key));
    return origin != NULL && strcmp(origin, "profile small") != 0;
}

/* The sizes of the service's journal hold, and not those of raft.*. */
static void set_options(struct chassis *c, struct chassis_consensus_options *o)
{
    struct runtime_streams *k = streams_of(c);
    const struct chassis_journal_options *journal = &k->wanted.options.journal;
    uint64_t tenth = chassis_runtime_fit(journal->directory).tenth;
    uint64_t log_bytes = tenth / 2 < LOG_BYTES ? tenth / 2 : LOG_BYTES;
    chassis_streams_configure(k->streams, o);
    o->segment_bytes = journal->segment_bytes;
    o->reserve_bytes = journal->reserve_bytes + journal->segment_bytes; /* as a lone node refuses */
    o->idle_mark_ms = journal->idle_mark_ms;
    o->disk_tenth_bytes = tenth;
    o->checkpoint_bytes = is_set(c, "raft.checkpoint_size") ? o->checkpoint_bytes : log_bytes;
    o->checkpoint_entries = (uint64_t)c->settings.checkpoint_entries;
    o->trailing_bytes = o->checkpoint_bytes;
    o->trailing_entries = o->checkpoint_entries;
}

/* Data that a running node has marked as unfit may have another history. */
static bool is_of_cluster(const char *aside, struct chassis_consensus *node)
{
    struct identity *identity = chassis_base_zalloc(sizeof *identity);
    struct chassis_consensus_status status;
    char path[2 * PATH_MAX];
    chassis_consensus_status(node, &status);
    snprintf(path, sizeof path, "%s/consensus/identity", aside);
    bool same =
        identity_read(chassis_disk_posix(), path, identity, &(struct chassis_error){0}) == 0 &&
        memcmp(identity->cluster_id, status.cluster_id, sizeof status.cluster_id) == 0;
    free(identity);
    snprintf(path, sizeof path, "%s/consensus/unfit", aside);
    return same && access(path, F_OK) != 0;
}

static void find_former_journal(struct chassis *c, struct chassis_consensus *node)
{
    struct runtime_streams *k = streams_of(c);
    char aside[PATH_MAX];
    const struct repair_folders folders = {c->settings.data_directory, NULL};
    if (repair_find_aside(&folders, aside) != 0 && is_of_cluster(aside, node)) {
        snprintf(k->former, sizeof k->former, "%s/journal", aside);
        chassis_streams_set_former_journal(k->streams, k->former);
    }
}

static int open_node(struct chassis *c, const struct chassis_consensus_options *options,
                     struct chassis_consensus **ret_node, struct chassis_error *err)
{
    int rc = chassis_streams_open(streams_of(c)->streams, options, ret_node, err);
    if (rc == 0) {
        find_former_journal(c, *ret_node);
    }
    return rc;
}

/* ---- a lone node ---- */

static int open_lone(struct chassis *c, struct chassis_journal_options o, struct chassis_error *err)
{
    struct runtime_streams *k = streams_of(c);
    char scratch[PATH_MAX];
    int rc = chassis_journal_open(&o, &k->lone, err);
    if (k->wanted.damage == NULL) {
        return rc;
    }
    snprintf(scratch, sizeof scratch, "%s/rescue-journal", c->settings.data_directory);
    o.directory = scratch;
    if (rc == 0) {
        chassis_os_remove_tree(scratch);
    }
    if ((rc != CHASSIS_CORRUPT && rc != -EIO) || chassis_os_remove_tree(scratch) != 0 ||
        chassis_journal_open(&o, &k->lone, &(struct chassis_error){0}) != 0) {
        return rc;
    }
    *k->wanted.damage = *err;
    chassis_error_clear(err);
    return 0;
}

static int start_lone(struct chassis *c, void *data, struct chassis_error *err)
{
    struct runtime_streams *k = data;
    struct chassis_journal_options o = k->wanted.options.journal;
    if (k->wanted.replicated) {
        return 0;
    }
    int rc = chassis_os_thread_start_low_latency("journal", &k->writer);
    rc = rc == 0 ? chassis_os_thread_start("prepare", &k->preparer) : rc;
    if (rc < 0) {
        return chassis_error_code(err, rc, "start the threads of the journal");
    }
    o.disk = chassis_disk_posix();
    o.owner = chassis_loop(c);
    o.writer = k->writer;
    o.preparer = k->preparer;
    o.log = chassis_log_module("journal");
    const char *parent = c->settings.data_directory;
    if (strncmp(o.directory, parent, strlen(parent)) == 0 && o.directory[strlen(parent)] == '/') {
        rc = o.disk->ops->mkdir(o.disk, parent);
    }
    if (rc < 0) {
        return chassis_error_code(err, rc, "make directory '%s'", parent);
    }
    rc = open_lone(c, o, err);
    if (rc == 0) {
        k->streams = chassis_streams_lone(k->lone);
        chassis_runtime_with_journal_checks(c, k->lone);
    }
    return rc;
}

/* ---- damage and missing records ---- */

/* The node stays ready: it serves all other records. */
static enum chassis_check_state check_records(void *data, struct chassis_buf *ret_why)
{
    struct runtime_streams *k = data;
    struct chassis_journal *journal =
        k->streams != NULL && !k->backups.closed ? chassis_streams_journal(k->streams) : NULL;
    if (journal == NULL) {
        return CHASSIS_CHECK_OK;
    }
    if (!k->wanted.replicated) {
        if (chassis_journal_damaged_places(journal) != 0) {
            chassis_buf_append_str(ret_why, "the journal is damaged, so the next start will be "
                                            "refused: take a backup now, and restore it");
        }
        return ret_why->len != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
    }
    uint64_t missing = chassis_journal_missing(journal), lost = chassis_streams_lost(k->streams);
    chassis_gauge_set(chassis_gauge("chassis_streams_missing_records",
                                    "Committed records that this node lacks.", NULL, 0),
                      (int64_t)missing);
    if (missing != 0 && lost != 0) {
        chassis_buf_printf(ret_why, "%llu records are lost: no member has them",
                           (unsigned long long)lost);
    } else if (missing != 0) {
        chassis_buf_printf(ret_why, "%llu records are missing here, and are being fetched",
                           (unsigned long long)missing);
    }
    return missing != 0 ? CHASSIS_CHECK_DEGRADED : CHASSIS_CHECK_OK;
}

/* ---- the end ---- */

/* It also runs after a start that failed. */
static void close_streams(void *data, void (*closed)(void *closed_data), void *closed_data)
{
    struct runtime_streams *k = data;
    if (k->streams != NULL) {
        chassis_streams_listen(k->streams, NULL, NULL);
    }
    if (k->lone != NULL) {
        chassis_journal_close(k->lone, closed, closed_data);
    } else {
        closed(closed_data);
    }
}

static void free_streams(struct chassis *c)
{
    struct runtime_streams *k = streams_of(c);
    if (k->writer != NULL) {
        chassis_os_thread_stop(k->writer);
    }
    if (k->preparer != NULL) {
        chassis_os_thread_stop(k->preparer);
    }
    chassis_streams_free(k->streams);
    free(k);
}

void chassis_runtime_with_streams(struct chassis *c,
                                  int (*configure)(struct chassis *c,
                                                   struct chassis_runtime_streams *ret,
                                                   struct chassis_error *err))
{
    CHASSIS_ASSERT(c->streams == NULL && c->machine == NULL);
    struct runtime_streams *k = chassis_base_zalloc(sizeof *k);
    k->ops = (struct runtime_streams_ops){.configure = configure_streams,
                                          .set_options = set_options,
                                          .open = open_node,
                                          .free = free_streams};
    k->configure = configure;
    c->streams = &k->ops;
    chassis_with_runner(c, &(struct chassis_runner){.start = start_lone, .data = k});
    chassis_runtime_with_closer(c, close_streams, k);
    chassis_with_check(c, "records", check_records, k);
    runtime_backups_init(&k->backups, c, &k->wanted, &k->streams);
}

const struct chassis_runtime_streams *runtime_streams_wanted(struct chassis *c)
{
    return &streams_of(c)->wanted;
}

struct chassis_streams *chassis_runtime_streams(struct chassis *c)
{
    return streams_of(c)->streams;
}
