/* Segments: made ahead of need by the preparer, freed when no stream needs them.
 *
 *     made as "next.tmp", zero-filled and synced step by step -> renamed -> directory synced -> written
 *       -> no stream needs it and none before it -> high-water mark with the new first segment
 *          synced -> removed
 */
#include <errno.h>
#include <stdlib.h>

#include "base/fault.h"
#include "journal/internal.h"
#include "journal/moved.h"
#include "journal/space.h"

uint32_t journal_segment_size(const struct chassis_journal *j, uint32_t number)
{
    uint64_t size = SEGMENT_FIRST;
    for (uint32_t i = 1; i < number && size < j->segment_bytes; i++) {
        size *= 2;
    }
    return (uint32_t)(size < j->segment_bytes ? size : j->segment_bytes);
}

struct segment *journal_segment(struct chassis_journal *j, uint32_t number)
{
    uint32_t i = number - j->segments[0]->number;
    CHASSIS_ASSERT(i < j->n_segments);
    return j->segments[i];
}

struct segment *journal_segment_add(struct chassis_journal *j, uint32_t number, uint32_t size)
{
    struct segment *seg = chassis_base_zalloc(sizeof *seg);
    seg->number = number;
    seg->size = size;
    seg->refs = 1;
    chassis_list_init(&seg->empty);
    if (j->n_segments == j->cap_segments) {
        j->cap_segments = j->cap_segments != 0 ? j->cap_segments * 2 : 8;
        j->segments = chassis_base_realloc(j->segments, j->cap_segments * sizeof(struct segment *));
    }
    j->segments[j->n_segments++] = seg;
    return seg;
}

void journal_segment_unref(struct chassis_disk *disk, struct segment *seg)
{
    if (--seg->refs == 0) {
        disk->ops->close(seg->file);
        for (struct journal_span *s = seg->damage, *next; s != NULL; s = next) {
            next = s->next;
            free(s);
        }
        free(seg);
    }
}

/* ---- preparing a segment ---- */

void journal_making_drop(struct chassis_disk *disk, const char *directory,
                         struct segment_making *making)
{
    char tmp[JOURNAL_PATH_MAX];
    if (making->file != NULL) {
        journal_path(tmp, directory, "next.tmp");
        disk->ops->close(making->file);
        disk->ops->unlink(disk, tmp);
    }
    *making = (struct segment_making){0};
}

static int making_begin(struct chassis_disk *disk, const char *directory,
                        struct segment_making *making)
{
    char tmp[JOURNAL_PATH_MAX];
    journal_path(tmp, directory, "next.tmp");
    int rc =
        CHASSIS_FAULT("journal.segment.create")
            ? -EIO
            : disk->ops->open(disk, tmp, CHASSIS_DISK_WRITE | CHASSIS_DISK_CREATE, &making->file);
    return rc < 0 ? rc : disk->ops->truncate(making->file, 0);
}

/* Writes zeros up to `to`. Each piece is synced separately, as one large sync would delay the syncs
 * of appends. That is skipped if appends wait for this segment. */
static int making_fill(struct chassis_disk *disk, struct segment_making *making, uint32_t to,
                       bool awaited)
{
    uint8_t *bytes = chassis_base_zalloc(making->size < SEGMENT_STEP ? making->size : SEGMENT_STEP);
    int rc = 0;
    while (rc == 0 && making->filled < to) {
        uint32_t left = making->size - making->filled;
        uint32_t len = left < SEGMENT_STEP ? left : SEGMENT_STEP;
        if (making->filled == 0) {
            segment_header_encode(bytes, making->number, making->size);
        }
        rc = disk->ops->write(making->file, making->filled, bytes, len);
        memset(bytes, 0, SEGMENT_HEADER_SIZE);
        if (rc == 0 && (!awaited || making->filled + len >= to)) {
            rc = disk->ops->sync(making->file);
        }
        making->filled += rc == 0 ? len : 0;
        if (making->steps != NULL) {
            atomic_fetch_add(making->steps, 1);
        }
    }
    free(bytes);
    return rc;
}

/* The same while a node copies what it lacks. Written zeros would at least double what the copy asks
 * of the disk, and delay the syncs of the log. A sync of records in allocated space also writes
 * metadata, which is the lesser cost only for large writes. */
static int making_allocate(struct chassis_disk *disk, struct segment_making *making, uint32_t to)
{
    int rc = making->filled == 0 ? making_fill(disk, making, 1, true) : 0; /* the header */
    if (rc != 0 || making->filled >= to) {
        return rc;
    }
    rc = disk->ops->truncate(making->file, to);
    if (rc == 0 && to == making->size) {
        rc = disk->ops->sync(making->file);
    }
    making->filled = rc == 0 ? to : making->filled;
    atomic_fetch_add(making->steps, 1);
    return rc;
}

static int making_finish(struct chassis_disk *disk, const char *directory,
                         struct segment_making *making, struct chassis_file **ret_file)
{
    char tmp[JOURNAL_PATH_MAX], path[JOURNAL_PATH_MAX];
    journal_path(tmp, directory, "next.tmp");
    journal_segment_path(path, directory, making->number);
    int rc = disk->ops->rename(disk, tmp, path);
    rc = rc != 0 ? rc : disk->ops->dir_sync(disk, directory);
    if (rc == 0) {
        *ret_file = making->file;
        *making = (struct segment_making){0};
    }
    return rc;
}

/* Fills up to `to` bytes and returns the file once it is complete. A failure removes the file. */
static int making_step(struct chassis_disk *disk, const char *directory,
                       struct segment_making *making, uint32_t to, bool awaited,
                       struct chassis_file **ret_file)
{
    int rc = making->file == NULL ? making_begin(disk, directory, making) : 0;
    if (rc == 0) {
        rc = making->allocates ? making_allocate(disk, making, to)
                               : making_fill(disk, making, to, awaited);
    }
    if (rc == 0 && making->filled == making->size) {
        rc = making_finish(disk, directory, making, ret_file);
    }
    if (rc != 0) {
        journal_making_drop(disk, directory, making);
    }
    return rc;
}

int journal_segment_create(struct chassis_disk *disk, const char *directory, uint32_t number,
                           uint32_t size, struct chassis_file **ret_file)
{
    struct segment_making making = {.number = number, .size = size};
    return making_step(disk, directory, &making, size, true, ret_file);
}

/* ---- on the preparer ---- */

static void prepare_run(struct chassis_task *task)
{
    struct prepare_job *job = chassis_container_of(task, struct prepare_job, task);
    struct chassis_journal *j = chassis_container_of(job, struct chassis_journal, prepare);
    char path[JOURNAL_PATH_MAX];
    journal_end_if_gone(j, job->open_segment);
    for (uint32_t n = job->unlink_from; n < job->unlink_to; n++) {
        journal_segment_path(path, j->directory, n);
        j->disk->ops->unlink(j->disk, path); /* after a failure, the next open removes it */
        j->steps++;
    }
    if (job->unlink_from != job->unlink_to) {
        j->disk->ops->dir_sync(j->disk, j->directory); /* only now is the space free for sure */
    }
    job->rc = j->disk->ops->space(j->disk, j->directory, &job->free_bytes);
    struct segment_making *m = &job->making;
    if (job->rc == 0 && job->to != 0) {
        job->rc = job->free_bytes < job->missing_bytes + job->reserve_bytes
                      ? CHASSIS_NO_SPACE
                      : making_step(j->disk, j->directory, m, job->to, job->awaited, &job->file);
    }
    chassis_post(j->owner, &job->done);
}

/* ---- on the owner ---- */

static void on_space_timer(struct chassis_timer *timer)
{
    struct chassis_journal *j = chassis_container_of(timer, struct chassis_journal, space);
    j->space_checked_ns = 0;
    journal_prepare(j);
}

static void note_space(struct chassis_journal *j, bool no_space, uint64_t free_bytes)
{
    j->free_bytes = free_bytes;
    if (no_space != j->no_space) {
        j->no_space = no_space;
        if (no_space) {
            chassis_log_warn(j->log, "disk nearly full, refusing appends",
                             chassis_f_str("directory", j->directory),
                             chassis_f_u64("free_bytes", free_bytes),
                             chassis_f_u64("reserve_bytes", j->reserve_bytes));
        } else {
            chassis_log_info(j->log, "disk has room again, accepting appends",
                             chassis_f_u64("free_bytes", free_bytes));
        }
    }
    if (no_space && !j->closing) {
        chassis_post_after(j->owner, &j->space, SPACE_RETRY_NS);
    }
}

static void prepare_done(struct chassis_task *task)
{
    struct prepare_job *job = chassis_container_of(task, struct prepare_job, done);
    struct chassis_journal *j = chassis_container_of(job, struct chassis_journal, prepare);
    int rc = job->rc;
    job->busy = false;
    j->space_checked_ns = chassis_now_ns(j->owner);
    if (rc == -ENOSPC || rc == -EDQUOT) {
        rc = CHASSIS_NO_SPACE;
    }
    if (rc < 0 && rc != CHASSIS_NO_SPACE) {
        chassis_log_fatal(j->log, "cannot prepare a journal segment", chassis_f_code(rc),
                          chassis_f_str("directory", j->directory));
        CHASSIS_PANIC("prepare segment %x in '%s': %s", job->number, j->directory,
                      chassis_status_text(rc));
    }
    if (job->file != NULL) {
        journal_segment(j, job->number)->file = job->file;
        job->file = NULL;
    }
    job->prepared_bytes = job->making.file != NULL ? job->making.filled : 0;
    job->failed = j->closing && job->to != 0 && rc == CHASSIS_NO_SPACE;
    if (job->unlink_from != job->unlink_to) {
        j->freed_ns = j->space_checked_ns;
    }
    uint64_t wanted = j->reserve_bytes + (job->for_cleaning ? job->missing_bytes : 0);
    uint64_t taken = rc == 0 ? job->adds_bytes : 0; /* after the measurement */
    note_space(j, rc == CHASSIS_NO_SPACE || job->free_bytes < wanted, job->free_bytes - taken);
    if (j->pending != NULL || j->closing || j->copy.segment != NULL ||
        journal_should_clean(j)) { /* a flush also continues the cleaning */
        journal_flush_soon(j);
    }
    if (rc == 0) {
        journal_prepare(j);
    }
}

void journal_prepare_init(struct chassis_journal *j)
{
    j->prepare.task.run = prepare_run;
    j->prepare.done.run = prepare_done;
    j->space.run = on_space_timer;
    j->durable_first = j->free_to = j->segments[0]->number;
}

/* The first needed segment that has no file yet, or NULL. */
static struct segment *unprepared(struct chassis_journal *j)
{
    uint32_t through = j->tail_segment + (j->draining ? 0 : SEGMENTS_AHEAD);
    for (uint32_t n = j->tail_segment;; n++) {
        if (n - j->segments[0]->number == j->n_segments) {
            journal_segment_add(j, n, journal_segment_size(j, n));
        }
        if (journal_segment(j, n)->file == NULL) {
            break;
        }
        if (n == through) {
            break;
        }
    }
    for (uint32_t i = 0; i < j->n_segments; i++) { /* a large backlog spans several */
        if (j->segments[i]->file == NULL && j->segments[i]->number <= through) {
            return j->segments[i];
        }
    }
    return NULL;
}

/* Drops the segments that are durably free, and lists their files for removal. */
static void drop_free(struct chassis_journal *j, struct prepare_job *job)
{
    uint32_t n = 0;
    job->unlink_from = j->segments[0]->number;
    while (j->segments[n]->number < j->durable_first) {
        struct segment *seg = j->segments[n++];
        CHASSIS_ASSERT(seg->n_live == 0 && chassis_list_empty(&seg->empty));
        journal_segment_unref(j->disk, seg);
    }
    job->unlink_to = j->durable_first;
    j->n_segments -= n;
    memmove(j->segments, j->segments + n, j->n_segments * sizeof(struct segment *));
}

/* A file that a reader has open keeps its space. The list and the cleaning hold two references. */
static bool cleaning_frees_space(const struct chassis_journal *j)
{
    return j->copy.segment != NULL && !j->copy.stopped && j->copy.segment->refs == 2;
}

/* How much of the next segment should be prepared. It grows 1.5 times as fast as the current one.
 * This spreads the zeroing over time, and an idle node writes nothing. */
static uint32_t making_goal(struct chassis_journal *j, const struct segment *seg)
{
    if (seg->number <= j->tail_segment) {
        return seg->size; /* records wait for it */
    }
    uint64_t tail = journal_segment(j, j->tail_segment)->size;
    if (j->no_space && cleaning_frees_space(j) && tail - j->tail_offset < j->copy.want) {
        return seg->size; /* copies wait for it */
    }
    uint64_t goal = (uint64_t)seg->size * j->tail_offset * 3 / (tail * 2);
    return goal < seg->size ? (uint32_t)(goal / SEGMENT_STEP * SEGMENT_STEP) : seg->size;
}

uint64_t chassis_journal_unprepared_bytes(struct chassis_journal *j)
{
    if (journal_has_next_segment(j)) {
        return 0;
    }
    uint32_t number = j->tail_segment + (journal_segment(j, j->tail_segment)->file != NULL);
    uint32_t goal = making_goal(
        j, &(struct segment){.number = number, .size = journal_segment_size(j, number)});
    return goal > j->prepare.prepared_bytes ? goal - j->prepare.prepared_bytes : 0;
}

/* How far to fill the segment now; 0 = nothing to do. */
static uint32_t making_next(struct chassis_journal *j, const struct segment *seg)
{
    struct segment_making *m = &j->prepare.making;
    uint32_t goal = making_goal(j, seg);
    CHASSIS_ASSERT(m->file == NULL || m->number == seg->number);
    if (m->file == NULL) {
        *m = (struct segment_making){.number = seg->number, .size = seg->size, .steps = &j->steps};
    }
    return goal > m->filled ? goal : 0;
}

void journal_prepare(struct chassis_journal *j)
{
    struct prepare_job *job = &j->prepare;
    if (job->busy) {
        return;
    }
    bool check_space = !j->closing && chassis_now_ns(j->owner) - j->space_checked_ns >
                                          (j->no_space ? SPACE_RETRY_NS : SPACE_CHECK_NS);
    bool unlink = j->segments[0]->number < j->durable_first;
    bool may_use_reserve = j->urgent || (cleaning_frees_space(j) && job->rc == 0);
    bool wait = j->closing ? job->failed : j->no_space && !check_space && !may_use_reserve;
    struct segment *seg = wait ? NULL : unprepared(j);
    uint32_t to = seg != NULL ? making_next(j, seg) : 0;
    if (!check_space && !unlink && to == 0) {
        return;
    }
    job->unlink_from = job->unlink_to = 0;
    if (unlink) {
        drop_free(j, job);
    }
    job->to = to;
    job->open_segment = journal_find_open_segment(j);
    job->missing_bytes = job->making.size - job->making.filled;
    job->adds_bytes = to != 0 ? to - job->making.filled : 0;
    job->making.allocates = chassis_now_ns(j->owner) < j->holes.filling_ns;
    job->awaited = seg != NULL && seg->number <= j->tail_segment;
    job->number = seg != NULL ? seg->number : 0;
    job->file = NULL;
    /* The reserve may be used for accepted records while closing, for urgent appends, and for
     * records and stream states that move so that segments can be freed. */
    job->for_cleaning = to != 0 && j->no_space && cleaning_frees_space(j);
    job->reserve_bytes =
        j->draining || j->urgent || job->for_cleaning || j->free_to > j->durable_first
            ? 0
            : j->reserve_bytes;
    j->urgent = false;
    job->busy = true;
    chassis_post(j->preparer, &job->task);
}

/* Rewrites the state of empty streams, so that the segment can be freed. */
static void move_empty_streams(struct chassis_journal *j, struct segment *seg)
{
    while (!chassis_list_empty(&seg->empty)) {
        struct stream *s = chassis_list_entry(seg->empty.next, struct stream, link);
        struct record_header h = {
            .kind = RECORD_RESET, .stream = s->by_id.hash, .index = s->last, .term = s->last_term};
        struct position at;
        journal_put(j, &h, chassis_view(NULL, 0), &at);
        uint64_t written = s->written, durable = s->durable;
        journal_stream_reset(j, s, &h, at.segment);
        s->written = written;
        s->durable = durable;
    }
}

void journal_collect(struct chassis_journal *j)
{
    uint32_t number = j->free_to;
    while (number < j->tail_segment && journal_segment(j, number)->n_live == 0) {
        struct segment *seg = journal_segment(j, number++);
        j->full_bytes -= seg->end;
        if (!chassis_list_empty(&seg->empty)) {
            move_empty_streams(j, seg);
        }
    }
    if (number != j->free_to) {
        j->free_to = number;
        j->free_after = j->last_sequence; /* the records that freed them may not be synced */
        journal_flush_soon(j);
    } else if (journal_should_clean(j)) {
        journal_flush_soon(j);
    }
}

void chassis_journal_hold(struct chassis_journal *j, uint32_t stream)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner) && (j->held.n == 0 || j->held.stream == stream));
    j->held.stream = stream;
    j->held.n++;
}

void chassis_journal_release(struct chassis_journal *j)
{
    if (--j->held.n == 0) {
        chassis_journal_trim(j, j->held.stream, j->held.through);
        j->held.through = 0;
    }
}
