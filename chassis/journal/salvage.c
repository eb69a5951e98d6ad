/* One job reads one segment. That bounds the memory, and the time for which a close waits. */
#include "journal/salvage.h"

#include <stdlib.h>

#include "base/array.h"
#include "journal/internal.h"
#include "journal/ranges.h"
#include "journal/walk.h"

struct candidate {
    struct record_header record, entry;
    size_t at; /* in `payloads` */
};

struct salvage {
    struct journal_job job;
    struct chassis_journal_salvage options;
    struct ranges wanted;
    struct journal_walk walk;
    unsigned next; /* segment */
    struct candidate *found;
    size_t n_found, cap_found;
    struct chassis_buf payloads;
    uint64_t n_filled;
    struct chassis_error err;
};

static int add_wanted(struct chassis_journal_range range, void *data)
{
    struct ranges *wanted = data;
    wanted->of[wanted->n++] = range;
    return wanted->n == RANGES_MAX;
}

static bool is_wanted(const struct ranges *wanted, const struct record_header *h)
{
    for (const struct chassis_journal_range *r = wanted->of; r != wanted->of + wanted->n; r++) {
        if (r->stream == h->stream && r->from <= h->index && h->index <= r->to) {
            return true;
        }
    }
    return false;
}

static void read_segment(struct salvage *s, const struct walk_segment *segment)
{
    struct journal_window window = {.disk = s->options.disk};
    struct record_header h, entry = {0};
    const uint8_t *bytes;
    journal_window_move(&window, segment->file);
    for (uint32_t offset = SEGMENT_HEADER_SIZE; offset != 0;) {
        if (journal_record_at(&window, segment->size, offset, &h, &bytes) != 0) {
            offset = journal_record_behind(&window, segment->size, offset, 0);
            continue;
        }
        if (h.kind == RECORD_ENTRY) {
            entry = h;
        }
        bool in_body = h.kind == RECORD_DATA && h.sequence > entry.sequence &&
                       h.sequence <= entry.sequence + entry.following;
        if ((in_body || h.kind == RECORD_COPY) && is_wanted(&s->wanted, &h)) {
            s->found = array_grow(s->found, &s->cap_found, s->n_found + 1, sizeof *s->found);
            s->found[s->n_found++] = (struct candidate){h, entry, s->payloads.len};
            chassis_buf_append(&s->payloads, bytes + RECORD_HEADER_SIZE, h.length);
        }
        offset += (uint32_t)record_size(h.length);
    }
    chassis_buf_fini(&window.bytes);
}

static void read_next(struct journal_job *job)
{
    struct salvage *s = chassis_container_of(job, struct salvage, job);
    s->n_found = 0;
    chassis_buf_clear(&s->payloads);
    if (s->next == 0 && journal_walk_files(&s->walk, &s->err) != 0) {
        return;
    }
    if (s->next < s->walk.n_segments) {
        read_segment(s, &s->walk.segments[s->next++]);
    }
}

static void salvage_free(struct journal_job *job)
{
    struct salvage *s = chassis_container_of(job, struct salvage, job);
    journal_walk_fini(&s->walk);
    chassis_buf_fini(&s->payloads);
    free(s->found);
    free(s);
}

static void fill_one(struct salvage *s, const struct candidate *c)
{
    const struct record_header *h = &c->record;
    const struct chassis_journal_record record = {
        h->index, h->term, h->time_ns, h->type, chassis_view(s->payloads.data + c->at, h->length)};
    if (h->kind == RECORD_COPY ||
        s->options.is_committed(s->options.data, c->entry.index, c->entry.term)) {
        s->n_filled += chassis_journal_fill(s->job.journal, h->stream, &record, 1, &s->err) == 0;
    }
}

static void on_read(struct journal_job *job)
{
    struct salvage *s = chassis_container_of(job, struct salvage, job);
    if (job->journal->closing) {
        salvage_free(job);
        return;
    }
    for (size_t i = 0; i < s->n_found && s->err.code == 0; i++) {
        fill_one(s, &s->found[i]);
    }
    if (s->err.code == 0 && s->next < s->walk.n_segments) {
        journal_job_start(job->journal, job, s->options.worker);
        return;
    }
    s->options.done(s->options.data, s->n_filled, &s->err);
    salvage_free(job);
}

void chassis_journal_salvage(struct chassis_journal *journal,
                             const struct chassis_journal_salvage *options)
{
    struct salvage *s = chassis_base_zalloc(sizeof *s);
    s->job = (struct journal_job){.work = read_next, .done = on_read, .drop = salvage_free};
    s->options = *options;
    s->walk = (struct journal_walk){.disk = options->disk, .directory = options->directory};
    chassis_journal_each_missing(journal, add_wanted, &s->wanted);
    journal_job_start(journal, &s->job, options->worker);
}
