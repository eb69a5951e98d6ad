#include "journal/reader.h"

#include "base/assert.h"
#include "journal/operations.h"
#include "journal/walk.h"

enum { WINDOW_MIN = 8 * 1024, WINDOW_MAX = 256 * 1024 };

/* The window is small after a jump and grows with sequential reads. */
static size_t window_size(const struct journal_window *w, uint64_t offset)
{
    bool on = w->bytes.len != 0 && offset >= w->start && offset <= w->start + w->bytes.len;
    size_t more = on ? w->bytes.len * 4 : WINDOW_MIN;
    return more < WINDOW_MAX ? more : WINDOW_MAX;
}

int journal_window_get(struct journal_window *w, uint64_t offset, size_t len,
                       const uint8_t **ret_bytes)
{
    if (offset < w->start || offset + len > w->start + w->bytes.len) {
        size_t want = window_size(w, offset);
        want = len > want ? len : want;
        chassis_buf_clear(&w->bytes);
        chassis_buf_reserve(&w->bytes, want);
        size_t got = 0;
        int rc = w->disk->ops->read(w->file, offset, w->bytes.data, want, &got);
        if (rc < 0) {
            return rc;
        }
        w->start = offset;
        w->bytes.len = got;
        if (got < len) {
            return CHASSIS_EOF_REACHED;
        }
    }
    *ret_bytes = w->bytes.data + (offset - w->start);
    return 0;
}

void journal_window_move(struct journal_window *w, struct chassis_file *file)
{
    w->file = file;
    w->start = 0;
    chassis_buf_clear(&w->bytes);
}

static int damaged(const struct journal_reader *r, struct chassis_error *err)
{
    char path[JOURNAL_PATH_MAX];
    journal_segment_path(path, r->directory, r->in.number);
    return chassis_error_set(err, CHASSIS_CORRUPT,
                             "segment '%s' is damaged at offset %u: no valid record there (reading "
                             "record %llu of stream %u)",
                             path, r->offset, (unsigned long long)r->index, r->stream);
}

int journal_reader_go(struct journal_reader *r, struct position at, struct chassis_error *err)
{
    r->sequence = at.offset == r->offset && at.segment == r->in.number ? r->sequence : 0;
    r->offset = at.offset;
    if (r->in.file != NULL && r->in.number == at.segment) {
        return 0;
    }
    bool there = r->source(r->context, at.segment, &r->in);
    if (!there || r->in.file == NULL) {
        r->in = (struct source){.number = at.segment};
        return damaged(r, err);
    }
    if (r->window.file != r->in.file) {
        journal_window_move(&r->window, r->in.file);
    }
    return 0;
}

uint32_t journal_spans_skip(const struct journal_span *spans, uint32_t offset)
{
    for (const struct journal_span *s = spans; s != NULL;) {
        bool inside = offset >= s->from && offset < s->to;
        offset = inside ? s->to : offset;
        s = inside ? spans : s->next;
    }
    return offset;
}

static void skip_damage(struct journal_reader *r)
{
    uint32_t offset = journal_spans_skip(r->in.damage, r->offset);
    r->sequence = offset == r->offset ? r->sequence : 0;
    r->offset = offset;
}

/* Reads the header at the current position, or the first one of the next segment. Checks the
 * framing and that no record was missed, but not the checksum. */
static int next_header(struct journal_reader *r, struct record_header *ret,
                       struct chassis_error *err)
{
    if (r->in.damage != NULL) {
        skip_damage(r);
    }
    while (r->in.end != 0 && r->offset >= r->in.end) {
        uint64_t sequence = r->sequence;
        int rc =
            journal_reader_go(r, (struct position){r->in.number + 1, SEGMENT_HEADER_SIZE}, err);
        if (rc < 0) {
            return rc;
        }
        r->sequence = sequence;
        skip_damage(r);
    }
    const uint8_t *bytes;
    int rc = CHASSIS_EOF_REACHED;
    if (r->offset + RECORD_HEADER_SIZE <= r->in.size) {
        rc = journal_window_get(&r->window, r->offset, RECORD_HEADER_SIZE, &bytes);
    }
    if (rc == 0 &&
        (!record_header_decode(bytes, ret) || record_size(ret->length) > r->in.size - r->offset ||
         (r->sequence != 0 && ret->sequence != r->sequence + 1))) {
        return damaged(r, err);
    }
    if (rc < 0) {
        return rc == CHASSIS_EOF_REACHED
                   ? damaged(r, err)
                   : chassis_error_code(err, rc, "read the journal in '%s'", r->directory);
    }
    return 0;
}

void journal_reader_deliver(struct journal_reader *r, const struct chassis_journal_record *record)
{
    if (r->any && record->payload.len > r->left) {
        r->enough = true;
        return;
    }
    r->left -= record->payload.len < r->left ? record->payload.len : r->left;
    r->any = true;
    r->index++;
    r->enough = r->each(record, r->data) != 0 || r->left == 0;
}

/* Verifies the record at the current position. */
static int get_payload(struct journal_reader *r, const struct record_header *h,
                       struct chassis_view *ret_payload, struct chassis_error *err)
{
    const uint8_t *bytes;
    int rc =
        journal_window_get(&r->window, r->offset, RECORD_HEADER_SIZE + (size_t)h->length, &bytes);
    if (rc < 0 && rc != CHASSIS_EOF_REACHED) {
        return chassis_error_code(err, rc, "read the journal in '%s'", r->directory);
    }
    if (rc < 0 || !record_crc_ok(bytes, h->length)) {
        return damaged(r, err);
    }
    *ret_payload = chassis_view(bytes + RECORD_HEADER_SIZE, h->length);
    return 0;
}

/* Adds the body to the header of a log entry. The position stays. */
static int join(struct journal_reader *r, const struct record_header *entry,
                struct chassis_view *payload, struct chassis_error *err)
{
    struct record_header h = *entry;
    uint32_t offset = r->offset;
    uint64_t sequence = r->sequence;
    int rc = 0;
    chassis_buf_clear(r->whole);
    chassis_buf_append_view(r->whole, *payload);
    for (unsigned i = 0; rc == 0 && i < entry->following; i++) {
        r->offset += (uint32_t)record_size(h.length);
        r->sequence = h.sequence;
        rc = next_header(r, &h, err);
        rc = rc == 0 && h.sequence != entry->sequence + i + 1 ? damaged(r, err) : rc;
        rc = rc == 0 ? get_payload(r, &h, payload, err) : rc;
        if (rc == 0) {
            operations_encode_record(r->whole, h.type, *payload);
        }
    }
    if (rc == 0) {
        r->offset = offset;
        r->sequence = sequence;
        *payload = chassis_buf_view(r->whole);
    }
    return rc;
}

static int deliver(struct journal_reader *r, const struct record_header *h,
                   struct chassis_error *err)
{
    struct chassis_view payload = {0};
    int rc = get_payload(r, h, &payload, err);
    if (rc == 0 && h->kind == RECORD_ENTRY && r->whole != NULL) {
        rc = join(r, h, &payload, err);
    }
    if (rc < 0) {
        return rc;
    }
    struct chassis_journal_record record = {
        .index = h->index,
        .term = h->term,
        .time_ns = h->time_ns,
        .type = h->type,
        .payload = payload,
    };
    journal_reader_deliver(r, &record);
    return 0;
}

int journal_reader_run(struct journal_reader *r, uint64_t end, struct chassis_error *err)
{
    while (!r->enough && r->index < end) {
        if (r->run + 1 < r->n_runs && r->runs[r->run + 1].index == r->index) {
            const struct entry *e = &r->runs[++r->run];
            int rc = journal_reader_go(r, (struct position){e->segment, e->offset}, err);
            if (rc < 0) {
                return rc;
            }
        }
        struct record_header h;
        int rc = next_header(r, &h, err);
        if (rc < 0) {
            return rc;
        }
        if (h.stream == r->stream && h.index == r->index && entry_takes(&r->runs[r->run], &h)) {
            rc = deliver(r, &h, err);
            if (rc < 0) {
                return rc;
            }
            if (r->index == h.index) {
                return 0; /* it did not fit: the next read begins with it */
            }
        }
        r->offset += (uint32_t)record_size(h.length);
        r->sequence = h.sequence;
    }
    return 0;
}
