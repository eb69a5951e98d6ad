/* Segment cleaning copies the live records of the oldest segment to the end of the log. Otherwise a
 * slow stream's old records would retain everything written since.
 *
 *     worth it? -> preparer: read 1 MiB of the oldest segment -> owner: put the live records as copies
 *       -> written -> their streams' entries point to the copies -> next piece … -> no entry points
 *          into the segment -> once the copies are synced it is freed as any other
 *
 * A copy repeats the record at its index and truncates nothing. Readers use the original until the
 * copy is written. At open the later one in the log wins, which is the copy. A truncation, trim or
 * reset during the copy needs no action: the copy precedes the record that replaces it.
 *
 * One rule starts it (journal_should_clean): dead records may take as much as the live ones
 * (live_percent), but at most three quarters of the room that the live ones leave on the disk. The
 * last quarter takes the appends that arrive while old live records are copied, which frees nothing.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "base/array.h"
#include "base/fault.h"
#include "journal/internal.h"
#include "journal/space.h"

enum {
    COPY_CHUNK = 1 << 20,
    SHORT_LOG_SEGMENTS = 4, /* so many may be dead while the disk has room */
    DEAD_PER_FREE = 3,      /* dead bytes that may exist for each free one */
    SMALL_GAIN_DIVISOR = 16,
};
#define FREED_VISIBLE_NS (2 * SPACE_RETRY_NS) /* until a measurement shows a removed file */

/* ---- on the preparer ---- */

static void copy_read(struct chassis_task *task)
{
    struct copy_job *job = chassis_container_of(task, struct copy_job, task);
    struct chassis_journal *j = chassis_container_of(job, struct chassis_journal, copy);
    size_t got = 0;
    chassis_buf_clear(&job->bytes);
    chassis_buf_reserve(&job->bytes, job->want);
    job->rc =
        CHASSIS_FAULT("journal.copy.read")
            ? -5
            : j->disk->ops->read(job->segment->file, job->offset, job->bytes.data, job->want, &got);
    job->bytes.len = got;
    chassis_post(j->owner, &job->done);
}

/* ---- on the owner ---- */

static void stop(struct chassis_journal *j, const char *why, int rc)
{
    struct position at = {j->copy.segment->number, j->copy.offset};
    if (at.segment >= j->free_to) {
        journal_suspect_segment(j, at.segment);
    }
    if (j->holes.kept && position_before(j->copy.failed, at)) {
        j->copy.failed = at; /* it tries again when the damage is known */
        return;
    }
    chassis_log_error(j->log, "segment cleaning stopped: old records keep their segments", //
                      chassis_f_str("reason", why), chassis_f_str("directory", j->directory),
                      chassis_f_u64("segment", j->copy.segment->number),
                      chassis_f_u64("offset", j->copy.offset), chassis_f_code(rc));
    j->copy.stopped = true;
}

/* Whether the record at `at` is the one that its stream would read. */
static bool is_live(struct chassis_journal *j, const struct record_header *h, struct position at)
{
    const struct stream *s = journal_stream_find(j, h->stream);
    if (s == NULL || s->n_entries == 0 || h->index < s->first || h->index > s->last ||
        (h->kind != RECORD_DATA && h->kind != RECORD_COPY)) {
        return false;
    }
    const struct entry *e = journal_entry(s, h->index);
    return e->segment == at.segment && e->offset <= at.offset && entry_takes(e, h);
}

static void put_copy(struct chassis_journal *j, const struct record_header *header,
                     const uint8_t *bytes, struct position from)
{
    struct copy_job *job = &j->copy;
    job->moves = array_grow(job->moves, &job->cap_moves, job->n_moves + 1, sizeof *job->moves);
    struct move *m = &job->moves[job->n_moves++];
    m->header = *header;
    m->header.kind = RECORD_COPY;
    m->from = from;
    journal_put(j, &m->header, chassis_view(bytes + RECORD_HEADER_SIZE, header->length), &m->to);
    chassis_counter_add(j->bytes_copied, record_size(header->length));
}

/* Copies the live records of the chunk. The offset moves past the last whole record. */
static void put_copies(struct chassis_journal *j)
{
    struct copy_job *job = &j->copy;
    size_t at = 0;
    job->want = COPY_CHUNK;
    while (job->bytes.len - at >= RECORD_HEADER_SIZE) {
        const uint8_t *bytes = job->bytes.data + at;
        struct record_header h;
        struct position from = {job->segment->number, job->offset};
        if (j->holes.kept && journal_spans_skip(job->segment->damage, job->offset) != job->offset) {
            return;
        }
        if (!record_header_decode(bytes, &h) ||
            record_size(h.length) > job->segment->end - job->offset) {
            stop(j, "no valid record", CHASSIS_CORRUPT);
            return;
        }
        if (record_size(h.length) > job->bytes.len - at) {
            job->want = record_size(h.length) > job->want ? record_size(h.length) : job->want;
            break;
        }
        bool live = is_live(j, &h, from);
        if ((live || j->holes.kept) && !record_crc_ok(bytes, h.length)) {
            stop(j, "wrong checksum", CHASSIS_CORRUPT);
            return;
        }
        if (live) {
            put_copy(j, &h, bytes, from);
        }
        at += record_size(h.length);
        job->offset = from.offset + (uint32_t)record_size(h.length);
    }
    if (at == 0 && job->want == COPY_CHUNK) {
        stop(j, "the file ends early", CHASSIS_CORRUPT);
    }
}

static void copy_done(struct chassis_task *task)
{
    struct copy_job *job = chassis_container_of(task, struct copy_job, done);
    struct chassis_journal *j = chassis_container_of(job, struct chassis_journal, copy);
    job->busy = false;
    if (job->rc < 0) {
        stop(j, "cannot read", job->rc);
    } else if (!j->closing) {
        put_copies(j);
    }
    journal_flush_soon(j);
}

/* The copies are written: points the indexes to them. */
static void apply_moves(struct chassis_journal *j)
{
    struct copy_job *job = &j->copy;
    for (uint32_t i = 0; i < job->n_moves; i++) {
        struct move *m = &job->moves[i];
        if (is_live(j, &m->header, m->from)) {
            journal_stream_copied(j, journal_stream_find(j, m->header.stream), &m->header, m->to);
        }
    }
    job->n_moves = 0;
}

void journal_copy_apply_before(struct chassis_journal *j, uint64_t sequence)
{
    if (j->copy.n_moves != 0 && j->copy.moves[0].header.sequence < sequence) {
        apply_moves(j);
    }
}

/* Releases the segment and the buffers (1 to 2 MB). */
void journal_copy_fini(struct chassis_journal *j)
{
    struct copy_job *job = &j->copy;
    if (job->segment != NULL) {
        journal_segment_unref(j->disk, job->segment);
        job->segment = NULL;
    }
    chassis_buf_fini(&job->bytes);
    free(job->moves);
    job->moves = NULL;
    job->n_moves = job->cap_moves = 0;
}

static void end_segment(struct chassis_journal *j)
{
    struct copy_job *job = &j->copy;
    journal_entries_leave(j, job->segment);
    journal_copy_fini(j);
    journal_collect(j);
}

/* Whether the Raft log has entries in that segment or before. A body must stay behind its header,
 * and only committed records may be copied. */
static bool has_kept_headers(struct chassis_journal *j, uint32_t number)
{
    const struct stream *s =
        j->raft.o.stream != 0 ? journal_stream_find(j, j->raft.o.stream) : NULL;
    return s != NULL && s->n_entries != 0 && s->entries[0].segment <= number;
}

/* Whether the oldest segment is written to its end, and the indexes know all of its records. A
 * record that enters an index after cleaning has passed it would be lost. */
static bool is_complete(const struct chassis_journal *j)
{
    return j->free_to < j->damage.written.segment && !journal_fills_in(j, j->free_to);
}

struct chassis_journal_usage chassis_journal_usage(const struct chassis_journal *j)
{
    uint64_t headers = (uint64_t)(j->tail_segment - j->free_to + 1) * SEGMENT_HEADER_SIZE;
    uint64_t written = j->full_bytes + j->tail_offset;
    uint64_t live = j->live_bytes + (uint64_t)j->streams.n * RECORD_HEADER_SIZE; /* their states */
    return (struct chassis_journal_usage){live,
                                          written > headers + live ? written - headers - live : 0};
}

/* Returns the size of the segments that are no longer needed, and whose files still exist. */
static uint64_t freeing_bytes(const struct chassis_journal *j)
{
    const struct prepare_job *job = &j->prepare;
    uint32_t unlinking = job->busy ? job->unlink_to - job->unlink_from : 0;
    return (j->free_to - j->segments[0]->number + unlinking) * j->segment_bytes;
}

/* Whether cleaning can free at least one segment. It writes markers of its own, which must not keep
 * it going, so they are allowed for. */
static bool frees_a_segment(struct chassis_journal *j, struct chassis_journal_usage is)
{
    return j->live_percent != 0 && !j->copy.stopped && j->free_to < j->tail_segment &&
           is.dead_bytes >=
               journal_segment(j, j->free_to)->size - SEGMENT_HEADER_SIZE + is.live_bytes / 4096;
}

bool journal_should_clean(struct chassis_journal *j)
{
    struct chassis_journal_usage is = chassis_journal_usage(j);
    if (!frees_a_segment(j, is)) {
        return false;
    }
    /* A quota refuses although the file system has room. */
    uint64_t free_bytes = j->no_space ? MIN(j->free_bytes, j->refusal_bytes) : j->free_bytes;
    free_bytes = MIN(free_bytes, UINT64_MAX / 8) + freeing_bytes(j);
    uint64_t room = free_bytes > j->refusal_bytes ? free_bytes - j->refusal_bytes : 0;
    uint64_t by_live = MAX(is.live_bytes / j->live_percent * (100 - j->live_percent),
                           SHORT_LOG_SEGMENTS * j->segment_bytes);
    return is.dead_bytes > MIN(by_live, DEAD_PER_FREE * room);
}

bool chassis_journal_reclaims_room(struct chassis_journal *j)
{
    CHASSIS_ASSERT(chassis_is_current(j->owner));
    struct chassis_journal_usage is = chassis_journal_usage(j);
    bool cleans = (j->copy.segment != NULL && !j->copy.stopped) || frees_a_segment(j, is);
    bool frees = freeing_bytes(j) != 0 ||
                 (j->freed_ns != 0 && chassis_now_ns(j->owner) - j->freed_ns < FREED_VISIBLE_NS);
    /* The tail may be nearly empty, so one more segment counts. */
    uint64_t gain = freeing_bytes(j) + (cleans ? is.dead_bytes : 0) + j->segment_bytes;
    return (cleans || frees) && j->free_bytes >= j->refusal_bytes - MIN(gain, j->refusal_bytes);
}

uint64_t chassis_journal_span_bytes(struct chassis_journal *j, uint32_t stream)
{
    const struct stream *s = journal_stream_find(j, stream);
    if (s == NULL || s->n_entries == 0 || s->entries[0].segment == 0) {
        return 0;
    }
    uint32_t first = s->entries[0].segment, last = s->entries[s->n_entries - 1].segment;
    return last > first ? (last - first) * j->segment_bytes : 0;
}

bool journal_has_next_segment(const struct chassis_journal *j)
{
    uint32_t next = j->tail_segment + 1 - j->segments[0]->number;
    return next < j->n_segments && j->segments[next]->file != NULL;
}

/* False if the copies would need a new segment and the disk has no room for it. */
static bool has_room(struct chassis_journal *j)
{
    const struct segment *tail = journal_segment(j, j->tail_segment);
    return !j->no_space || tail->size - j->tail_offset >= j->copy.want ||
           journal_has_next_segment(j);
}

static void on_rested(struct chassis_timer *timer)
{
    journal_flush_soon(chassis_container_of(timer, struct chassis_journal, copy.rest));
}

/* Rests as long as the last piece took, if the gain is small. Cleaning then goes on for long, and
 * must leave the disk to others half of the time. True while it rests. */
static bool rest_after_piece(struct chassis_journal *j)
{
    struct copy_job *job = &j->copy;
    if (job->piece_ns != 0) {
        struct chassis_journal_usage is = chassis_journal_usage(j);
        uint64_t took = chassis_now_ns(j->owner) - job->piece_ns;
        job->piece_ns = 0;
        if (is.dead_bytes < is.live_bytes / SMALL_GAIN_DIVISOR) {
            chassis_post_after(j->owner, &job->rest, MIN(took, CHASSIS_NS_PER_S));
        }
    }
    return job->rest.due_ns != 0;
}

void journal_copy(struct chassis_journal *j)
{
    struct copy_job *job = &j->copy;
    if (j->live_percent == 0 || job->busy || job->stopped || j->closing ||
        (job->n_moves != 0 && job->moves[job->n_moves - 1].header.sequence > j->written_sequence)) {
        return;
    }
    apply_moves(j);
    if (j->holes.kept && j->damage.pending) {
        return;
    }
    if (job->segment != NULL && j->holes.kept) {
        job->offset = journal_spans_skip(job->segment->damage, job->offset);
    }
    if (job->segment != NULL && (job->offset >= job->segment->end || job->segment->n_live == 0)) {
        end_segment(j);
    }
    if (job->segment == NULL && journal_should_clean(j) && is_complete(j) &&
        !has_kept_headers(j, j->free_to)) {
        job->segment = journal_segment(j, j->free_to);
        job->segment->refs++;
        job->offset = SEGMENT_HEADER_SIZE;
        job->want = COPY_CHUNK;
    }
    if (!rest_after_piece(j) && job->segment != NULL && has_room(j)) {
        uint32_t left = job->segment->end - job->offset;
        job->want = job->want < left ? job->want : left;
        job->busy = true;
        job->piece_ns = chassis_now_ns(j->owner);
        chassis_post(j->preparer, &job->task);
    }
}

void journal_copy_init(struct chassis_journal *j)
{
    j->copy.task.run = copy_read;
    j->copy.done.run = copy_done;
    j->copy.rest.run = on_rested;
}
