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
 * Cleaning starts when less than half of the log (live_percent) is live. So in total it copies no
 * more than it frees, even if some segments free nothing. On a nearly full disk it also starts if
 * less than half of the oldest segments is live, or if a quarter of the log is dead.
 */
#include <stdlib.h>

#include "base/array.h"
#include "base/fault.h"
#include "journal/internal.h"

enum {
    COPY_CHUNK = 1 << 20,
    COPY_SEGMENTS_MIN = 4, /* full segments */
    SCARCE_LIVE_PERCENT = 75,
    STREAM_STATE = RECORD_HEADER_SIZE,
};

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

bool journal_space_is_scarce(const struct chassis_journal *j)
{
    return j->no_space || j->free_bytes < j->refusal_bytes + j->segment_bytes;
}

/* Whether cleaning makes room on a disk whose live records take more than live_percent of it. Until
 * appends are refused, the oldest segment alone does not count: trims usually empty it. */
static bool frees_scarce_space(struct chassis_journal *j)
{
    uint64_t needed = (uint64_t)j->streams.n * STREAM_STATE, written = 0;
    for (uint32_t number = j->free_to; number < j->tail_segment && !has_kept_headers(j, number);
         number++) {
        const struct segment *seg = journal_segment(j, number);
        needed += seg->live_bytes;
        written += seg->end > SEGMENT_HEADER_SIZE ? seg->end - SEGMENT_HEADER_SIZE : 0;
        if ((j->no_space || number != j->free_to) && needed < written / 100 * j->live_percent) {
            return true;
        }
    }
    return needed < written / 100 * SCARCE_LIVE_PERCENT;
}

/* A short log is left to grow, unless the disk is too full for that. */
static bool is_worth_it(struct chassis_journal *j)
{
    uint64_t needed = j->live_bytes + (uint64_t)j->streams.n * STREAM_STATE;
    if (j->tail_segment - j->free_to < (j->no_space ? 1 : COPY_SEGMENTS_MIN)) {
        return false;
    }
    return needed < j->full_bytes / 100 * j->live_percent ||
           (journal_space_is_scarce(j) && frees_scarce_space(j));
}

/* False if the copies would need a new segment and the disk has no room for it. */
static bool has_room(struct chassis_journal *j)
{
    const struct segment *tail = journal_segment(j, j->tail_segment);
    uint32_t next = j->tail_segment + 1 - j->segments[0]->number;
    return !j->no_space || tail->size - j->tail_offset >= j->copy.want ||
           (next < j->n_segments && j->segments[next]->file != NULL);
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
    if (job->segment == NULL && is_worth_it(j) && is_complete(j) &&
        !has_kept_headers(j, j->free_to)) {
        job->segment = journal_segment(j, j->free_to);
        job->segment->refs++;
        job->offset = SEGMENT_HEADER_SIZE;
        job->want = COPY_CHUNK;
    }
    if (job->segment != NULL && has_room(j)) {
        uint32_t left = job->segment->end - job->offset;
        job->want = job->want < left ? job->want : left;
        job->busy = true;
        chassis_post(j->preparer, &job->task);
    }
}

void journal_copy_init(struct chassis_journal *j)
{
    j->copy.task.run = copy_read;
    j->copy.done.run = copy_done;
}
