/* The rules are in docs/internals/journal.md, "Recovery". */
#include "journal/walk.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hex.h"
#include "base/bytes.h"
#include "journal/rewrite.h"

void journal_path(char out[JOURNAL_PATH_MAX], const char *directory, const char *name)
{
    int len = snprintf(out, JOURNAL_PATH_MAX, "%s/%s", directory, name);
    CHASSIS_ASSERT(len > 0 &&
                   len < JOURNAL_PATH_MAX); /* the directory's length is checked at open */
}

void journal_segment_path(char out[JOURNAL_PATH_MAX], const char *directory, uint32_t number)
{
    char name[32];
    snprintf(name, sizeof name, "%016x.seg", number);
    journal_path(out, directory, name);
}

static int note_segment(const char *name, void *data)
{
    struct journal_walk *s = data;
    uint64_t number;
    if (strlen(name) != 20 || strcmp(name + 16, ".seg") != 0 ||
        !hex_number(name, 16, HEX_LOWER_CASE, &number) || number > UINT32_MAX) {
        return 0;
    }
    s->segments = chassis_base_realloc(s->segments, (s->n_segments + 1) * sizeof s->segments[0]);
    s->segments[s->n_segments++] = (struct walk_segment){.number = (uint32_t)number};
    return 0;
}

static int read_high_water(struct journal_walk *s, struct chassis_error *err)
{
    char path[JOURNAL_PATH_MAX];
    journal_path(path, s->directory, "high-water");
    struct chassis_buf data = {0};
    int rc = chassis_disk_read_file(s->disk, path, HIGH_WATER_SIZE, &data, err);
    if (rc == -ENOENT && s->n_segments == 0) {
        s->is_new = true;
        return 0;
    }
    if (rc == -ENOENT) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "'%s' is missing although there are segments", path);
    }
    if (rc == CHASSIS_TOO_LARGE) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged: wrong size", path);
    }
    if (rc == 0) {
        rc = high_water_decode(data.data, data.len, path, &s->high_water, err);
    }
    chassis_buf_fini(&data);
    return rc;
}

static int open_segment(struct journal_walk *s, struct walk_segment *seg, struct chassis_error *err)
{
    char path[JOURNAL_PATH_MAX];
    uint8_t header[SEGMENT_HEADER_SIZE];
    size_t got = 0;
    uint64_t size = 0;
    journal_segment_path(path, s->directory, seg->number);
    int rc = s->disk->ops->open(s->disk, path, s->writable ? CHASSIS_DISK_WRITE : CHASSIS_DISK_READ,
                                &seg->file);
    if (rc < 0) {
        seg->file = NULL;
        return chassis_error_code(err, rc, "open segment '%s'", path);
    }
    rc = s->disk->ops->read(seg->file, 0, header, sizeof header, &got);
    if (rc == 0) {
        rc = s->disk->ops->size(seg->file, &size);
    }
    if (rc < 0) {
        return chassis_error_code(err, rc, "read segment '%s'", path);
    }
    rc = segment_header_decode(header, got, path, seg->number, &seg->size, err);
    if (rc == 0 && size != seg->size) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "segment '%s' is damaged at offset %llu: the file should have %u "
                                 "bytes",
                                 path, (unsigned long long)size, seg->size);
    }
    return rc;
}

int journal_high_water_replace(struct chassis_disk *disk, const char *directory,
                               const struct high_water *hw, struct chassis_error *err)
{
    char path[JOURNAL_PATH_MAX];
    uint8_t bytes[HIGH_WATER_SIZE];
    high_water_encode(bytes, hw);
    journal_path(path, directory, "high-water");
    return chassis_rewrite_file(disk, path, chassis_view(bytes, sizeof bytes), err);
}

/* Skips segments before the high-water mark's first one. They were about to be removed. */
static int skip_removed(struct journal_walk *s, struct chassis_error *err)
{
    unsigned n = 0;
    while (n < s->n_segments && s->segments[n].number < s->high_water.first_segment) {
        n++;
    }
    /* The mark must be durable before they are removed. */
    int rc = s->writable && n != 0
                 ? journal_high_water_replace(s->disk, s->directory, &s->high_water, err)
                 : 0;
    for (unsigned i = 0; rc == 0 && s->writable && i < n; i++) {
        char path[JOURNAL_PATH_MAX];
        journal_segment_path(path, s->directory, s->segments[i].number);
        s->disk->ops->unlink(s->disk, path); /* tried again at the next open */
    }
    s->n_segments -= n;
    if (n != 0) {
        memmove(s->segments, s->segments + n, s->n_segments * sizeof s->segments[0]);
    }
    return rc;
}

static int check_numbers(struct journal_walk *s, struct chassis_error *err)
{
    uint64_t want = s->high_water.first_segment;
    for (unsigned i = 0; i < s->n_segments; i++, want++) {
        if (s->segments[i].number != want) {
            break;
        }
    }
    bool all = want == s->high_water.first_segment + s->n_segments;
    if (all && (s->high_water.sequence == 0 || want > s->high_water.segment)) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_CORRUPT, "segment '%s/%016llx.seg' is missing",
                             s->directory, (unsigned long long)want);
}

int journal_walk_files(struct journal_walk *s, struct chassis_error *err)
{
    int rc = s->disk->ops->list(s->disk, s->directory, note_segment, s);
    if (rc < 0) {
        return chassis_error_code(err, rc, "list '%s'", s->directory);
    }
    rc = read_high_water(s, err);
    if (rc < 0 || s->is_new) {
        return rc;
    }
    rc = skip_removed(s, err);
    rc = rc == 0 ? check_numbers(s, err) : rc;
    for (unsigned i = 0; rc == 0 && i < s->n_segments; i++) {
        rc = open_segment(s, &s->segments[i], err);
    }
    return rc;
}

int journal_record_at(struct journal_window *w, uint32_t size, uint64_t offset,
                      struct record_header *ret, const uint8_t **ret_bytes)
{
    const uint8_t *bytes;
    if (offset + RECORD_HEADER_SIZE > size) {
        return CHASSIS_NOT_FOUND;
    }
    int rc = journal_window_get(w, offset, RECORD_HEADER_SIZE, &bytes);
    if (rc < 0) {
        return rc == CHASSIS_EOF_REACHED ? CHASSIS_NOT_FOUND : rc;
    }
    if (!record_header_decode(bytes, ret) || record_size(ret->length) > size - offset) {
        return CHASSIS_NOT_FOUND;
    }
    rc = journal_window_get(w, offset, RECORD_HEADER_SIZE + (size_t)ret->length, &bytes);
    if (rc < 0) {
        return rc == CHASSIS_EOF_REACHED ? CHASSIS_NOT_FOUND : rc;
    }
    *ret_bytes = bytes;
    return record_crc_ok(bytes, ret->length) ? 0 : CHASSIS_NOT_FOUND;
}

uint32_t journal_record_behind(struct journal_window *w, uint32_t size, uint32_t offset,
                               uint64_t sequence)
{
    const uint8_t *bytes;
    struct record_header h;
    if (journal_window_get(w, offset, RECORD_HEADER_SIZE, &bytes) < 0) {
        return 0;
    }
    uint64_t next = (uint64_t)offset + record_size(chassis_get_le32(bytes + 20) & 0x7fffffff);
    uint64_t want = sequence != 0 ? sequence + 2 : chassis_get_le64(bytes + 24) + 1;
    return journal_record_at(w, size, next, &h, &bytes) == 0 && h.sequence == want ? (uint32_t)next
                                                                                   : 0;
}

/* As journal_record_at, but an entry that is not known to be durable must have its whole body. */
static int entry_at(struct journal_walk *s, struct journal_window *w,
                    const struct walk_segment *seg, uint64_t offset, struct record_header *ret,
                    const uint8_t **ret_bytes)
{
    int rc = journal_record_at(w, seg->size, offset, ret, ret_bytes);
    if (rc != 0 || ret->kind != RECORD_ENTRY || ret->sequence + ret->following <= s->durable) {
        return rc;
    }
    struct record_header h = *ret;
    uint64_t at = offset;
    for (unsigned i = 1; rc == 0 && i <= ret->following; i++) {
        at += record_size(h.length);
        rc = journal_record_at(w, seg->size, at, &h, ret_bytes);
        rc = rc == 0 && h.sequence != ret->sequence + i ? CHASSIS_NOT_FOUND : rc;
    }
    return rc != 0 ? rc : journal_record_at(w, seg->size, offset, ret, ret_bytes);
}

static bool all_zero(const uint8_t *p, size_t len)
{
    return len == 0 || (p[0] == 0 && memcmp(p, p + 1, len - 1) == 0);
}

/* Searches past the tail for a record that proves that more records were durable. */
static int search_beyond(struct journal_walk *s, struct journal_window *w, unsigned i,
                         uint64_t offset, uint64_t *durable)
{
    const struct walk_segment *seg = &s->segments[i];
    journal_window_move(w, seg->file);
    enum { STEP = 4096 };
    while (offset < seg->size) {
        size_t len = seg->size - offset < STEP ? (size_t)(seg->size - offset) : STEP;
        const uint8_t *bytes;
        int rc = journal_window_get(w, offset, len, &bytes);
        if (rc < 0) {
            return rc;
        }
        if (all_zero(bytes, len)) {
            offset += len;
            continue;
        }
        s->torn = true;
        for (uint64_t end = offset + len; offset < end; offset += 8) {
            struct record_header h;
            rc = journal_record_at(w, seg->size, offset, &h, &bytes);
            if (rc == 0 && h.sequence > s->last_sequence && h.durable < h.sequence &&
                h.durable > *durable) {
                *durable = h.durable;
            }
            if (rc < 0 && rc != CHASSIS_NOT_FOUND) {
                return rc;
            }
        }
    }
    return 0;
}

static int judge_tail(struct journal_walk *s, struct journal_window *w, struct chassis_error *err)
{
    uint64_t durable = s->durable;
    s->torn = false;
    /* Open appends another marker after a clean-shutdown marker, if there is room. */
    bool room = s->segments[s->tail].size - s->tail_offset >= RECORD_HEADER_SIZE;
    if (durable <= s->last_sequence && !(s->clean && room)) {
        int rc = search_beyond(s, w, s->tail, s->tail_offset, &durable);
        for (unsigned i = s->tail + 1; rc == 0 && i < s->n_segments; i++) {
            rc = search_beyond(s, w, i, SEGMENT_HEADER_SIZE, &durable);
        }
        if (rc < 0) {
            return chassis_error_code(err, rc, "read the journal in '%s'", s->directory);
        }
    }
    s->durable = durable;
    if (durable <= s->last_sequence) {
        return 0;
    }
    struct position tail = {s->segments[s->tail].number, s->tail_offset};
    return journal_walk_damaged(s, tail, s->last_sequence + 1, durable, err);
}

int journal_walk_damaged(const struct journal_walk *s, struct position at, uint64_t sequence,
                         uint64_t durable, struct chassis_error *err)
{
    char path[JOURNAL_PATH_MAX];
    journal_segment_path(path, s->directory, at.segment);
    return chassis_error_set(err, CHASSIS_CORRUPT,
                             "segment '%s' is damaged at offset %u: record %llu is not readable, "
                             "but all up to %llu were durable",
                             path, at.offset, (unsigned long long)sequence,
                             (unsigned long long)durable);
}

static int take(struct journal_walk *s, const struct record_header *h, uint32_t segment,
                uint32_t offset, struct chassis_error *err)
{
    if (h->format > JOURNAL_FORMAT) {
        char path[JOURNAL_PATH_MAX];
        journal_segment_path(path, s->directory, segment);
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "segment '%s' has a record of format %u at offset %u, this "
                                 "program knows up to %u: run the newer version",
                                 path, h->format, offset, JOURNAL_FORMAT);
    }
    s->last_sequence = h->sequence;
    s->clean = h->kind == RECORD_MARKER && h->type == 1;
    return s->each(s, h, segment, offset, err);
}

/* Rewrites a record that the high-water mark does not cover. Its sync may have been missed or may
 * have failed. After a failure the kernel still returns the data, but the next sync skips it. */
static int write_again(struct journal_walk *s, const struct walk_segment *seg, uint64_t offset,
                       const struct record_header *h, const uint8_t *bytes)
{
    return s->writable && h->sequence > s->high_water.sequence
               ? s->disk->ops->write(seg->file, offset, bytes,
                                     RECORD_HEADER_SIZE + (size_t)h->length)
               : 0;
}

/* Whether the next record was durable, and the walk may skip it. */
static bool may_skip(const struct journal_walk *s)
{
    return s->skipped != NULL && s->last_sequence < s->durable;
}

/* Finds the record that follows the last valid one, at `*offset` or behind one that is damaged. */
static int next_record(struct journal_walk *s, struct journal_window *w, unsigned i,
                       uint32_t *offset, struct record_header *h, const uint8_t **ret_bytes)
{
    const struct walk_segment *seg = &s->segments[i];
    struct position from = {s->segments[s->tail].number, s->tail_offset};
    uint64_t last = s->last_sequence;
    int rc = entry_at(s, w, seg, *offset, h, ret_bytes);
    if (rc == 0 && (h->sequence == last + 1 || (last == 0 && i == 0))) {
        return 0;
    }
    if ((rc < 0 && rc != CHASSIS_NOT_FOUND) || !may_skip(s)) {
        return rc < 0 ? rc : CHASSIS_NOT_FOUND;
    }
    bool begins = *offset == SEGMENT_HEADER_SIZE;
    if (rc != 0 || !begins || h->sequence <= last) { /* else the segment before has lost its end */
        uint32_t next = journal_record_behind(w, seg->size, *offset, begins ? 0 : last);
        rc = next != 0 ? entry_at(s, w, seg, next, h, ret_bytes) : CHASSIS_NOT_FOUND;
        if (rc != 0 || h->sequence < last + 2) {
            return rc < 0 ? rc : CHASSIS_NOT_FOUND;
        }
        from = h->sequence == last + 2 ? (struct position){seg->number, *offset} : from;
        *offset = next;
    }
    s->skipped(s, from, (struct position){seg->number, *offset}, last + 1);
    return 0;
}

static int walk_from_tail(struct journal_walk *s, struct chassis_error *err)
{
    struct journal_window w = {.disk = s->disk};
    bool end = false;
    int rc = 0;
    for (unsigned i = s->tail; rc == 0 && !end && i < s->n_segments; i++) {
        uint32_t offset = i == s->tail ? s->tail_offset : SEGMENT_HEADER_SIZE;
        journal_window_move(&w, s->segments[i].file);
        for (;;) {
            struct record_header h;
            const uint8_t *bytes;
            rc = next_record(s, &w, i, &offset, &h, &bytes);
            if (rc != 0) {
                /* After a record the log may go on in the next segment, else this is its end. */
                end = offset == SEGMENT_HEADER_SIZE && !may_skip(s);
                rc = rc == CHASSIS_NOT_FOUND ? 0 : rc;
                break;
            }
            rc = take(s, &h, s->segments[i].number, offset, err);
            if (rc < 0) {
                chassis_buf_fini(&w.bytes);
                return rc;
            }
            rc = write_again(s, &s->segments[i], offset, &h, bytes);
            if (rc < 0) {
                break;
            }
            offset += (uint32_t)record_size(h.length);
            s->tail = i;
            s->tail_offset = offset;
        }
    }
    if (rc < 0) {
        chassis_error_code(err, rc, "read the journal in '%s'", s->directory);
    } else if (s->n_segments != 0) {
        rc = judge_tail(s, &w, err);
    }
    chassis_buf_fini(&w.bytes);
    return rc;
}

/* After a loss of power the high-water mark may be old. Later records then show what was durable. */
int journal_walk_records(struct journal_walk *s, struct chassis_error *err)
{
    s->tail = 0;
    s->tail_offset = SEGMENT_HEADER_SIZE;
    s->durable = s->high_water.sequence;
    struct chassis_error found = {0};
    int rc;
    for (bool again = true; again;) {
        uint64_t durable = s->durable;
        rc = walk_from_tail(s, &found);
        again = rc == CHASSIS_CORRUPT && s->skipped != NULL && s->durable > durable;
    }
    if (rc < 0 && err != NULL) {
        *err = found;
    }
    return rc;
}

void journal_walk_fini(struct journal_walk *s)
{
    for (unsigned i = 0; i < s->n_segments; i++) {
        s->disk->ops->close(s->segments[i].file);
    }
    free(s->segments);
    s->segments = NULL;
    s->n_segments = 0;
}
