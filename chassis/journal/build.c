#include "journal/build.h"

#include <errno.h>
#include <stdlib.h>

#include "journal/internal.h"

enum { WRITE_BYTES = 1 << 20 };

struct chassis_journal_build {
    struct chassis_disk *disk;
    const char *directory;
    uint64_t segment_bytes, sequence;
    struct chassis_file *lock, *file;
    uint32_t number, size, offset; /* of the segment; `bytes` go to `offset` */
    struct chassis_buf bytes;
};

static int is_of_a_journal(const char *name, void *data)
{
    return strcmp(name, "high-water") == 0 || strstr(name, ".seg") != NULL;
}

static void build_free(struct chassis_journal_build *b)
{
    b->disk->ops->close(b->file);
    b->disk->ops->close(b->lock);
    chassis_buf_fini(&b->bytes);
    free(b);
}

int chassis_journal_build_begin(const struct chassis_journal_options *o,
                                struct chassis_journal_build **ret_build, struct chassis_error *err)
{
    struct chassis_journal_build *b = chassis_base_zalloc(sizeof *b);
    b->disk = o->disk;
    b->directory = o->directory;
    b->segment_bytes = o->segment_bytes != 0 ? o->segment_bytes : 64 << 20;
    int rc = strlen(o->directory) > JOURNAL_PATH_MAX - 64 ? -ENAMETOOLONG : 0;
    rc = rc == 0 ? o->disk->ops->mkdir(o->disk, o->directory) : rc;
    rc = rc == 0 ? o->disk->ops->lock(o->disk, o->directory, &b->lock) : rc;
    rc = rc == 0 ? o->disk->ops->list(o->disk, o->directory, is_of_a_journal, NULL) : rc;
    if (rc == 0) {
        *ret_build = b;
        return 0;
    }
    build_free(b);
    if (rc == -EBUSY) {
        return chassis_error_set(err, rc, "journal '%s' is in use by another process",
                                 o->directory);
    }
    return rc > 0 ? chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                      "'%s' holds a journal: move it away first", o->directory)
                  : chassis_error_code(err, rc, "make the journal's directory '%s'", o->directory);
}

static int write_bytes(struct chassis_journal_build *b, bool sync)
{
    int rc = b->bytes.len != 0
                 ? b->disk->ops->write(b->file, b->offset, b->bytes.data, b->bytes.len)
                 : 0;
    b->offset += (uint32_t)b->bytes.len;
    chassis_buf_clear(&b->bytes);
    return rc == 0 && sync && b->file != NULL ? b->disk->ops->sync(b->file) : rc;
}

static int next_segment(struct chassis_journal_build *b)
{
    int rc = write_bytes(b, true);
    uint64_t size = b->size != 0 ? 2 * (uint64_t)b->size : SEGMENT_FIRST;
    b->disk->ops->close(b->file);
    b->file = NULL;
    b->size = (uint32_t)(size < b->segment_bytes ? size : b->segment_bytes);
    b->offset = SEGMENT_HEADER_SIZE;
    return rc == 0 ? journal_segment_create(b->disk, b->directory, ++b->number, b->size, &b->file)
                   : rc;
}

static int put(struct chassis_journal_build *b, struct record_header h, struct chassis_view payload,
               struct chassis_error *err)
{
    size_t size = record_size(payload.len);
    if (size + SEGMENT_HEADER_SIZE >
        (b->segment_bytes < RECORD_MAX ? b->segment_bytes : RECORD_MAX)) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE,
                                 "a record of %zu bytes does not fit into a segment", payload.len);
    }
    int rc = b->offset + b->bytes.len + size > b->size ? next_segment(b) : 0;
    h.format = JOURNAL_FORMAT_OLDEST;
    h.sequence = ++b->sequence;
    journal_record_encode(&b->bytes, &h, payload);
    rc = rc == 0 && b->bytes.len >= WRITE_BYTES ? write_bytes(b, false) : rc;
    return rc < 0 ? chassis_error_code(err, rc, "write the journal in '%s'", b->directory) : 0;
}

int chassis_journal_build_add(struct chassis_journal_build *b, uint32_t stream,
                              const struct chassis_journal_record *r, struct chassis_error *err)
{
    struct record_header h = {.kind = RECORD_DATA,
                              .type = r->type,
                              .stream = stream,
                              .index = r->index,
                              .term = r->term,
                              .time_ns = r->time_ns};
    return put(b, h, r->payload, err);
}

int chassis_journal_build_reset(struct chassis_journal_build *b, uint32_t stream, uint64_t last,
                                struct chassis_error *err)
{
    struct record_header h = {.kind = RECORD_RESET, .stream = stream, .index = last};
    return put(b, h, chassis_view(NULL, 0), err);
}

int chassis_journal_build_commit(struct chassis_journal_build *b, struct chassis_error *err)
{
    int rc = put(b, (struct record_header){.kind = RECORD_MARKER, .type = 1}, chassis_view(NULL, 0),
                 err);
    if (rc == 0 && (rc = write_bytes(b, true)) < 0) {
        chassis_error_code(err, rc, "write the journal in '%s'", b->directory);
    }
    struct high_water mark = {
        .segment = b->number, .offset = b->offset, .sequence = b->sequence, .first_segment = 1};
    rc = rc == 0 ? journal_high_water_replace(b->disk, b->directory, &mark, err) : rc;
    if (rc < 0) {
        chassis_journal_build_abort(b);
    } else {
        build_free(b);
    }
    return rc;
}

void chassis_journal_build_abort(struct chassis_journal_build *b)
{
    char path[JOURNAL_PATH_MAX];
    journal_path(path, b->directory, "high-water");
    b->disk->ops->unlink(b->disk, path);
    for (; b->number != 0; b->number--) {
        journal_segment_path(path, b->directory, b->number);
        b->disk->ops->unlink(b->disk, path);
    }
    build_free(b);
}
