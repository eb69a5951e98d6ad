/* Opens a journal: recovers, cuts a torn tail and syncs the recovered records. */
#include <errno.h>
#include <stdlib.h>

#include "base/fault.h"
#include "journal/internal.h"

void journal_free(struct chassis_journal *j)
{
    journal_scans_detach(j);
    journal_jobs_drop(j);
    journal_copy_fini(j);
    journal_holes_fini(j);
    free(j->raft.extents);
    for (uint32_t i = 0; i < j->n_segments; i++) {
        journal_segment_unref(j->disk, j->segments[i]);
    }
    free(j->segments);
    journal_waiting_free(j);
    journal_files_free(j, &j->unsynced);
    journal_files_free(j, &j->write.files);
    journal_streams_free(j);
    j->disk->ops->close(j->high_water_file);
    j->disk->ops->close(j->lock);
    free(j->directory);
    free(j);
}

static int does_not_follow(struct journal_walk *walk, const struct record_header *h,
                           struct position at, struct chassis_error *err)
{
    char path[JOURNAL_PATH_MAX];
    journal_segment_path(path, walk->directory, at.segment);
    return chassis_error_set(err, CHASSIS_CORRUPT,
                             "segment '%s' is damaged at offset %u: record %llu of stream %u does "
                             "not follow the one before",
                             path, at.offset, (unsigned long long)h->index, h->stream);
}

static int of_a_cluster(const struct chassis_journal *j, struct chassis_error *err)
{
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "the journal in '%s' belongs to a node of a cluster: it opens only with "
        "replication turned on, and with that node's directory \"consensus\"; "
        "the way to a lone node is a backup",
        j->directory);
}

/* Applies one valid record to its stream during recovery. */
static int replay(struct journal_walk *walk, const struct record_header *h, uint32_t segment,
                  uint32_t offset, struct chassis_error *err)
{
    struct chassis_journal *j = walk->data;
    journal_segment(j, segment)->end = offset + (uint32_t)record_size(h->length);
    journal_damage_weigh(j, h, segment);
    if (h->kind == RECORD_MARKER || (j->raft.o.stream != 0 && !journal_log_replay(j, h))) {
        return 0;
    }
    if (j->raft.o.stream == 0 && h->format == JOURNAL_FORMAT_RAFT) {
        return of_a_cluster(j, err);
    }
    bool data = h->kind == RECORD_DATA || (h->kind == RECORD_ENTRY && journal_is_log(j, h->stream));
    struct stream *s = journal_stream_find(j, h->stream);
    bool ok = h->index <= INDEX_VALUE_MAX;
    bool anywhere = s == NULL || !s->known || j->holes.kept;
    if (ok && data) {
        ok = h->index != 0 && (anywhere || h->index <= s->last + 1);
    } else if (ok && h->kind == RECORD_COPY) {
        ok = h->index != 0 && (anywhere || h->index <= s->last);
    } else {
        ok = ok && h->kind == RECORD_RESET;
    }
    struct position at = {segment, offset};
    if (ok && h->kind == RECORD_RESET && h->type == 1) {
        if (s != NULL) {
            journal_stream_forget(j, s);
        }
        return 0;
    }
    s = ok ? journal_stream_make(j, h->stream) : NULL;
    if (ok && data) {
        journal_stream_add(j, s, h, at, NULL);
        if (h->kind == RECORD_ENTRY) {
            journal_log_replayed(j, s, at);
        }
    } else if (ok && h->kind == RECORD_COPY) {
        ok = journal_stream_copied(j, s, h, at);
    } else if (ok) {
        journal_stream_reset(j, s, h, segment);
    }
    return ok ? 0 : does_not_follow(walk, h, at, err);
}

static void replay_damage(struct journal_walk *walk, struct position from, struct position to,
                          uint64_t sequence)
{
    struct chassis_journal *j = walk->data;
    if (j->damage.doubt == DOUBT_NONE) {
        j->damage.doubted = from;
        j->damage.doubted_sequence = sequence;
    }
    journal_damage_replay(j, from, to, sequence);
}

/* The node may have promised entries that it no longer has. */
static int check_doubt(const struct chassis_journal *j, const struct journal_walk *walk,
                       struct chassis_error *err)
{
    return j->damage.doubt == DOUBT_NONE
               ? 0
               : journal_walk_damaged(walk, j->damage.doubted, j->damage.doubted_sequence,
                                      walk->durable, err);
}

/* Removes the segments after the tail. They are made again when they are needed. */
static int remove_later_segments(struct chassis_journal *j, struct journal_walk *walk)
{
    while (walk->n_segments > walk->tail + 1) {
        char path[JOURNAL_PATH_MAX];
        struct walk_segment *last = &walk->segments[walk->n_segments - 1];
        journal_segment_path(path, j->directory, last->number);
        int rc = j->disk->ops->unlink(j->disk, path);
        if (rc != 0) {
            return rc;
        }
        j->disk->ops->close(last->file);
        walk->n_segments--;
    }
    return j->disk->ops->dir_sync(j->disk, j->directory);
}

/* Zeroes the bytes after the tail. Otherwise a stale record there would join the log if new records
 * ended just before it. The high-water mark records the cut first: after a failed sync, reads would
 * return zeros while the disk still has the stale record. */
static int cut_tail(struct chassis_journal *j, struct journal_walk *walk, struct chassis_error *err)
{
    enum { CHUNK = 1 << 20 };
    const struct walk_segment *tail = &walk->segments[walk->tail];
    walk->high_water.cutting = true;
    int rc = journal_high_water_replace(j->disk, j->directory, &walk->high_water, err);
    uint8_t *zeros = chassis_base_zalloc(CHUNK);
    for (uint32_t at = walk->tail_offset; rc == 0 && at < tail->size;) {
        uint32_t len = tail->size - at < CHUNK ? tail->size - at : CHUNK;
        rc = j->disk->ops->write(tail->file, at, zeros, len);
        at += len;
    }
    free(zeros);
    return rc == 0 ? remove_later_segments(j, walk) : rc;
}

/* Whether a segment after the tail cannot hold the largest record, because it was prepared before
 * the segment size was raised. */
static bool has_small_later_segment(const struct chassis_journal *j,
                                    const struct journal_walk *walk)
{
    for (unsigned i = walk->tail + 1; i < walk->n_segments; i++) {
        if (walk->segments[i].size < j->segment_bytes && walk->segments[i].size < RECORD_MAX) {
            return true;
        }
    }
    return false;
}

static int write_high_water(struct chassis_journal *j, struct journal_walk *walk,
                            struct chassis_error *err)
{
    char path[JOURNAL_PATH_MAX];
    struct high_water *hw = &j->write.high_water;
    *hw = (struct high_water){.segment = walk->segments[walk->tail].number,
                              .offset = walk->tail_offset,
                              .sequence = walk->last_sequence,
                              .first_segment = walk->segments[0].number,
                              .replicated = walk->high_water.replicated || j->raft.o.stream != 0};
    int rc = journal_high_water_replace(j->disk, j->directory, hw, err);
    if (rc < 0) {
        return rc;
    }
    journal_path(path, j->directory, "high-water");
    rc = j->disk->ops->open(j->disk, path, CHASSIS_DISK_WRITE, &j->high_water_file);
    return rc < 0 ? chassis_error_code(err, rc, "open '%s'", path) : 0;
}

/* The high-water mark comes first, so that a crash in between leaves an empty journal. */
static int make_first(struct chassis_journal *j, struct journal_walk *walk,
                      struct chassis_error *err)
{
    uint32_t number = 1;
    if (walk->is_new) {
        walk->high_water = (struct high_water){.segment = number, .first_segment = number};
        int rc = journal_high_water_replace(j->disk, j->directory, &walk->high_water, err);
        if (rc < 0) {
            return rc;
        }
    }
    struct chassis_file *file = NULL;
    uint32_t size = journal_segment_size(j, number);
    int rc = journal_segment_create(j->disk, j->directory, number, size, &file);
    if (rc < 0) {
        return chassis_error_code(err, rc == -ENOSPC ? CHASSIS_NO_SPACE : rc,
                                  "make the first segment in '%s'", j->directory);
    }
    walk->segments = chassis_base_realloc(walk->segments, sizeof walk->segments[0]);
    walk->segments[0] = (struct walk_segment){number, size, file};
    walk->n_segments = 1;
    return 0;
}

/* Recovery does not search past a clean-shutdown marker. So append another marker, in case the next
 * write is torn. */
static int end_clean(struct chassis_journal *j, struct journal_walk *walk)
{
    const struct walk_segment *tail = &walk->segments[walk->tail];
    if (!walk->clean || tail->size - walk->tail_offset < RECORD_HEADER_SIZE) {
        return 0;
    }
    struct record_header h = {.format = JOURNAL_FORMAT_OLDEST,
                              .kind = RECORD_MARKER,
                              .sequence = walk->last_sequence + 1,
                              .durable = walk->last_sequence};
    struct chassis_buf bytes = {0};
    journal_record_encode(&bytes, &h, chassis_view(NULL, 0));
    int rc = j->disk->ops->write(tail->file, walk->tail_offset, bytes.data, bytes.len);
    if (rc == 0) {
        rc = j->disk->ops->sync(tail->file);
    }
    walk->tail_offset += (uint32_t)bytes.len;
    walk->last_sequence++;
    chassis_buf_fini(&bytes);
    return rc;
}

/* A lone node and a node of a cluster must not open each other's journal. */
static int check_owner(struct chassis_journal *j, const struct journal_walk *walk, bool converting,
                       struct chassis_error *err)
{
    bool replicated = j->raft.o.stream != 0;
    if (walk->is_new && j->raft.o.must_exist) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "'%s' has no journal, but this node has a checkpoint: its log was "
                                 "lost, or the journal lies elsewhere",
                                 j->directory);
    }
    if (walk->high_water.replicated && !replicated && !converting) {
        return of_a_cluster(j, err);
    }
    if (replicated && !walk->high_water.replicated && j->streams.n != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the journal in '%s' holds the data of a lone node, and this node "
                                 "is a member of a cluster: move the journal away to join it",
                                 j->directory);
    }
    return 0;
}

static int recover(struct chassis_journal *j, struct journal_walk *walk, bool converting,
                   struct chassis_error *err)
{
    int rc = journal_walk_files(walk, err);
    rc = rc == 0 ? check_owner(j, walk, converting, err) : rc;
    if (rc == 0 && walk->n_segments == 0) {
        rc = make_first(j, walk, err);
    }
    if (rc < 0) {
        return rc;
    }
    for (unsigned i = 0; i < walk->n_segments; i++) {
        journal_segment_add(j, walk->segments[i].number, walk->segments[i].size);
    }
    walk->skipped = j->holes.kept ? replay_damage : NULL;
    rc = journal_walk_records(walk, err);
    rc = rc == 0 ? check_doubt(j, walk, err) : rc;
    if (rc == CHASSIS_CORRUPT && converting && walk->high_water.replicated) {
        return of_a_cluster(j, err);
    }
    rc = rc == 0 ? check_owner(j, walk, converting, err) : rc;
    if (rc < 0) {
        return rc;
    }
    uint32_t tail = walk->segments[walk->tail].number;
    if (walk->torn || walk->high_water.cutting) {
        chassis_log_warn(j->log, "cut a torn tail: records that were never acknowledged",
                         chassis_f_str("directory", j->directory), chassis_f_u64("segment", tail),
                         chassis_f_u64("offset", walk->tail_offset));
        rc = cut_tail(j, walk, err);
    } else if (has_small_later_segment(j, walk)) {
        rc = remove_later_segments(j, walk);
    }
    /* Sync the recovered records: from now on they are reported as durable. */
    for (unsigned i = 0; rc == 0 && i < walk->n_segments; i++) {
        if (walk->segments[i].number >= walk->high_water.segment) {
            rc = j->disk->ops->sync(walk->segments[i].file);
        }
    }
    rc = rc == 0 ? end_clean(j, walk) : rc;
    return rc == 0 ? write_high_water(j, walk, err)
                   : chassis_error_code(err, rc, "recover the journal in '%s'", j->directory);
}

/* Hand the files over from the walk. */
static void adopt(struct chassis_journal *j, struct journal_walk *walk)
{
    while (j->n_segments > walk->n_segments) {
        free(j->segments[--j->n_segments]);
    }
    for (unsigned i = 0; i < walk->n_segments; i++) {
        j->segments[i]->file = walk->segments[i].file;
        walk->segments[i].file = NULL;
    }
    j->tail_segment = walk->segments[walk->tail].number;
    for (unsigned i = 0; i < walk->tail; i++) {
        j->full_bytes += j->segments[i]->end;
    }
    j->tail_offset = walk->tail_offset;
    j->last_sequence = j->written_sequence = j->synced_sequence = walk->last_sequence;
    j->last_is_marker = true;
    j->no_space = j->disk->ops->space(j->disk, j->directory, &j->free_bytes) == 0 &&
                  j->free_bytes < j->reserve_bytes;
    for (struct stream *s = NULL; (s = chassis_table_next(&j->streams, s)) != NULL;) {
        journal_stream_settle(j, s);
    }
    journal_log_settle(j);
}

static struct chassis_journal *journal_new(const struct chassis_journal_options *o)
{
    struct chassis_journal *j = chassis_base_zalloc(sizeof *j);
    j->disk = o->disk;
    j->directory = chassis_base_strdup(o->directory);
    j->owner = o->owner;
    j->writer = o->writer;
    j->preparer = o->preparer;
    j->log = o->log;
    j->bytes_written = chassis_counter("chassis_journal_written_bytes_total",
                                       "Bytes written to segments.", NULL, 0);
    j->bytes_copied = chassis_counter("chassis_journal_copied_bytes_total",
                                      "Bytes of old records written again.", NULL, 0);
    j->batches = chassis_counter("chassis_journal_batches_total",
                                 "Batches of records made durable together.", NULL, 0);
    j->sync_seconds = chassis_histogram("chassis_journal_sync_seconds",
                                        "Time fdatasync takes for a batch.", NULL, 0, NULL, 0);
    j->segment_bytes = o->segment_bytes != 0 ? o->segment_bytes : 64 << 20;
    j->reserve_bytes = o->reserve_bytes != 0 ? o->reserve_bytes : 2 * j->segment_bytes;
    j->refusal_bytes =
        o->refusal_bytes != 0 ? o->refusal_bytes : j->reserve_bytes + j->segment_bytes;
    j->live_percent = o->live_percent;
    j->sync_interval_ns =
        (o->sync_interval_ms != 0 ? o->sync_interval_ms : 1000) * CHASSIS_NS_PER_MS;
    j->idle_mark_ns = (o->idle_mark_ms != 0 ? o->idle_mark_ms : 5) * CHASSIS_NS_PER_MS;
    j->pending_bytes_max = o->pending_bytes_max != 0 ? o->pending_bytes_max : 64 << 20;
    j->cache_bytes_per_stream =
        o->cache_bytes_per_stream != 0 ? o->cache_bytes_per_stream : 8 << 20;
    chassis_list_init(&j->cached);
    chassis_list_init(&j->scans);
    chassis_list_init(&j->jobs);
    j->damage.scrub_ms = o->scrub_interval_ms;
    journal_holes_init(j, o->keeps_holes);
    if (o->raft_log != NULL) {
        j->raft.o = *o->raft_log;
    }
    return j;
}

static int open_directory(struct chassis_journal *j, struct chassis_error *err)
{
    int rc = j->disk->ops->mkdir(j->disk, j->directory);
    if (rc < 0) {
        return chassis_error_code(err, rc, "make the journal's directory '%s'", j->directory);
    }
    rc = j->disk->ops->lock(j->disk, j->directory, &j->lock);
    if (rc < 0) {
        return rc == -EBUSY
                   ? chassis_error_set(err, rc, "journal '%s' is in use by another process",
                                       j->directory)
                   : chassis_error_code(err, rc, "lock journal '%s'", j->directory);
    }
    return 0;
}

static int open_journal(const struct chassis_journal_options *options, bool converting,
                        struct chassis_journal **ret_journal, struct chassis_error *err)
{
    if (strlen(options->directory) > JOURNAL_PATH_MAX - 64) {
        return chassis_error_code(err, -ENAMETOOLONG, "open journal");
    }
    CHASSIS_ASSERT(options->segment_bytes == 0 ||
                   (options->segment_bytes >= 4096 && options->segment_bytes <= 1 << 30 &&
                    options->segment_bytes % 512 == 0));
    struct chassis_journal *j = journal_new(options);
    struct journal_walk walk = {
        .disk = j->disk, .directory = j->directory, .writable = true, .each = replay, .data = j};
    int rc = open_directory(j, err);
    if (rc == 0) {
        rc = recover(j, &walk, converting, err);
    }
    if (rc == 0) {
        adopt(j, &walk);
        journal_init_tasks(j);
        chassis_log_info(j->log, "journal open", chassis_f_str("directory", j->directory),
                         chassis_f_u64("segments", j->n_segments),
                         chassis_f_u64("streams", j->streams.n),
                         chassis_f_u64("sequence", j->last_sequence));
    }
    journal_walk_fini(&walk);
    if (rc == CHASSIS_CORRUPT && options->repair != NULL && err != NULL) {
        struct chassis_error found = *err;
        chassis_error_set(err, rc, "%s; %s", found.text, options->repair);
    }
    if (rc < 0) {
        journal_free(j);
        return rc;
    }
    *ret_journal = j;
    return 0;
}

int chassis_journal_open(const struct chassis_journal_options *options,
                         struct chassis_journal **ret_journal, struct chassis_error *err)
{
    return open_journal(options, false, ret_journal, err);
}

int chassis_journal_convert(const struct chassis_journal_options *options,
                            int (*each)(struct chassis_journal_bounds bounds, void *data,
                                        struct chassis_error *err),
                            void *data, struct chassis_error *err)
{
    struct chassis_journal *j = NULL;
    int rc = open_journal(options, true, &j, err);
    if (j == NULL) {
        return rc;
    }
    for (struct stream *s = NULL; rc == 0 && (s = chassis_table_next(&j->streams, s)) != NULL;) {
        rc = each((struct chassis_journal_bounds){s->by_id.hash, s->first, s->last}, data, err);
    }
    if (rc == 0) {
        j->write.high_water.replicated = true;
        rc = journal_high_water_replace(j->disk, j->directory, &j->write.high_water, err);
    }
    chassis_journal_abandon(j);
    return rc;
}

/* ---- verify ---- */

static int only_look(struct journal_walk *walk, const struct record_header *h, uint32_t segment,
                     uint32_t offset, struct chassis_error *err)
{
    return 0;
}

struct verifier {
    void (*fault)(const char *text, void *data);
    void *data;
};

static void report_damage(struct journal_walk *walk, struct position from, struct position to,
                          uint64_t sequence)
{
    const struct verifier *v = walk->data;
    struct chassis_error found = {0};
    journal_walk_damaged(walk, from, sequence, walk->durable, &found);
    v->fault(found.text, v->data);
}

int chassis_journal_verify(struct chassis_disk *disk, const char *directory,
                           void (*fault)(const char *text, void *data), void *data,
                           struct chassis_error *err)
{
    if (strlen(directory) > JOURNAL_PATH_MAX - 64) {
        return chassis_error_code(err, -ENAMETOOLONG, "verify journal");
    }
    struct verifier verifier = {fault, data};
    struct journal_walk walk = {.disk = disk,
                                .directory = directory,
                                .each = only_look,
                                .skipped = report_damage,
                                .data = &verifier};
    struct chassis_error found = {0};
    int rc = journal_walk_files(&walk, &found);
    if (rc == 0 && !walk.is_new) {
        rc = journal_walk_records(&walk, &found);
    }
    journal_walk_fini(&walk);
    if (rc == CHASSIS_CORRUPT || rc == CHASSIS_BAD_VERSION) {
        fault(found.text, data);
        return 0;
    }
    if (rc < 0 && err != NULL) {
        *err = found;
    }
    return rc;
}
