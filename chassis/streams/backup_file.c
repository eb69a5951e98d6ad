#include "streams/backup_file.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/hash.h"
#include "journal/build.h"
#include "journal/operations.h"

#define INDEX_END (UINT64_C(1) << 61)

void backup_append_block(struct chassis_buf *out, uint32_t *crc, enum backup_block kind,
                         struct chassis_view content)
{
    uint8_t byte = (uint8_t)kind;
    *crc = chassis_crc32c(chassis_crc32c(*crc, &byte, 1), content.data, content.len);
    chassis_buf_append_le32(out, (uint32_t)content.len + 1);
    chassis_buf_append_le32(out, *crc);
    chassis_buf_append_byte(out, byte);
    chassis_buf_append_view(out, content);
}

/* ---- reading ---- */

struct reading {
    struct chassis_disk *disk;
    struct chassis_file *file;
    const char *path;
    const struct backup_visitor *visitor;
    struct chassis_error *err;
    uint64_t at, offset; /* of the present block, and of the next byte */
    uint32_t crc;
    struct chassis_buf bytes;
    struct chassis_streams_backup_summary summary;
    struct chassis_journal_range *streams; /* `from` rises as the records come */
    size_t n, cap, current;
};

static int damaged(struct reading *r, const char *why)
{
    return chassis_error_set(r->err, CHASSIS_CORRUPT, "'%s' is damaged at offset %llu: %s", r->path,
                             (unsigned long long)r->at, why);
}

/* Fewer bytes at the end of the file. */
static int read_bytes(struct reading *r, size_t len)
{
    chassis_buf_clear(&r->bytes);
    chassis_buf_reserve(&r->bytes, len);
    int rc = r->disk->ops->read(r->file, r->offset, r->bytes.data, len, &r->bytes.len);
    r->offset += r->bytes.len;
    return rc < 0 ? chassis_error_code(r->err, rc, "read '%s'", r->path) : 0;
}

/* Returns its kind. */
static int read_block(struct reading *r, struct chassis_reader *ret_content)
{
    r->at = r->offset;
    int rc = read_bytes(r, BACKUP_BLOCK_HEAD);
    if (rc < 0 || r->bytes.len < BACKUP_BLOCK_HEAD) {
        return rc < 0 ? rc : damaged(r, "the file ends early");
    }
    uint32_t len = chassis_get_le32(r->bytes.data), crc = chassis_get_le32(r->bytes.data + 4);
    if (len == 0 || len > BACKUP_BLOCK_MAX) {
        return damaged(r, "no valid block");
    }
    rc = read_bytes(r, len);
    if (rc < 0 || r->bytes.len < len) {
        return rc < 0 ? rc : damaged(r, "the file ends early");
    }
    r->crc = chassis_crc32c(r->crc, r->bytes.data, len);
    *ret_content = chassis_reader(chassis_view(r->bytes.data + 1, len - 1));
    return r->crc == crc ? r->bytes.data[0] : damaged(r, "wrong checksum");
}

static int read_magic(struct reading *r, const char *service)
{
    int rc = read_bytes(r, BACKUP_MAGIC_LEN);
    struct chassis_view magic = chassis_buf_view(&r->bytes);
    if (rc < 0 || chassis_view_eq(magic, chassis_view_str(BACKUP_MAGIC))) {
        return rc;
    }
    const char *why = "it does not begin as one; if it is compressed, unpack it first";
    if (chassis_view_eq(magic, chassis_view_str("DRFTCHKP"))) {
        why = "it belongs to another service, as `dctl cluster backup` was run without --service";
    }
    return chassis_error_set(r->err, CHASSIS_CONFIG, "'%s' is no backup of %s: %s", r->path,
                             service, magic.len == 0 ? "it is empty" : why);
}

static int read_head(struct reading *r, const char *service)
{
    struct chassis_reader head;
    int kind = read_block(r, &head);
    if (kind != BACKUP_HEAD) {
        return kind < 0 ? kind : damaged(r, "the head is missing");
    }
    uint64_t format = chassis_read_varint(&head);
    if (format > BACKUP_FORMAT) {
        return chassis_error_set(r->err, CHASSIS_BAD_VERSION,
                                 "'%s' has format %llu, this program knows up to %u: run the newer "
                                 "version",
                                 r->path, (unsigned long long)format, BACKUP_FORMAT);
    }
    struct chassis_view name = chassis_read_block(&head);
    r->summary.time_ns = (int64_t)chassis_read_varint(&head);
    r->summary.n_streams = chassis_read_varint(&head);
    if (head.bad) {
        return damaged(r, "no valid head");
    }
    return chassis_view_eq(name, chassis_view_str(service))
               ? 0
               : chassis_error_set(r->err, CHASSIS_CONFIG, "'%s' is a backup of %.*s, not of %s",
                                   r->path, CHASSIS_VIEW_ARG(name), service);
}

static int skip(struct reading *r, uint32_t stream, uint64_t last)
{
    const struct backup_visitor *v = r->visitor;
    return v->skip != NULL ? v->skip(v->data, stream, last, r->err) : 0;
}

/* The streams rise, but for the first, which may have any number. */
static int take_bounds(struct reading *r, struct chassis_reader *content)
{
    int rc = 0;
    while (rc == 0 && chassis_reader_left(content) != 0) {
        uint64_t stream = chassis_read_varint(content), first = chassis_read_varint(content);
        uint64_t n = chassis_read_varint(content);
        bool ordered = r->n == 0 || (stream != r->streams[0].stream &&
                                     (r->n == 1 || stream > r->streams[r->n - 1].stream));
        if (content->bad || !ordered || stream > UINT32_MAX || first == 0 || first > INDEX_END ||
            n > INDEX_END - first || r->n == r->summary.n_streams) {
            return damaged(r, "no valid bounds");
        }
        r->streams = array_grow(r->streams, &r->cap, r->n + 1, sizeof *r->streams);
        r->streams[r->n++] = (struct chassis_journal_range){(uint32_t)stream, first, first + n - 1};
        rc = first > 1 ? skip(r, (uint32_t)stream, first - 1) : 0;
    }
    return rc;
}

/* The stream whose records are due. NULL: all are whole. */
static struct chassis_journal_range *due(struct reading *r)
{
    while (r->current < r->n && r->streams[r->current].from > r->streams[r->current].to) {
        r->current++;
    }
    return r->current < r->n ? &r->streams[r->current] : NULL;
}

static int take_records(struct reading *r, struct chassis_reader *content)
{
    const struct backup_visitor *v = r->visitor;
    struct operations_reader ops;
    if (operations_open(chassis_read_bytes(content, chassis_reader_left(content)), &ops) < 0 ||
        operations_check_body(&ops) < 0) {
        return damaged(r, "no valid records");
    }
    int rc = 0;
    for (struct operation o; rc == 0 && operations_next(&ops, &o);) {
        struct chassis_journal_range *s = due(r);
        bool appends = o.kind == OPERATION_APPEND;
        uint64_t last = appends ? o.index + o.n_records - 1 : o.index;
        if (s == NULL || s->stream != o.stream || o.kind == OPERATION_FORGET || last < s->from ||
            last > s->to || (appends && o.index != s->from)) {
            return damaged(r, "records are out of order");
        }
        s->from = last + 1;
        r->summary.n_records += o.n_records;
        rc = appends ? 0 : skip(r, o.stream, last);
        for (uint32_t i = 0; rc == 0 && i < o.n_records; i++) {
            struct chassis_journal_record record = operations_record(&ops, &o, i);
            rc = v->record != NULL ? v->record(v->data, o.stream, &record, r->err) : 0;
        }
    }
    return rc;
}

static int take_end(struct reading *r, struct chassis_reader *content)
{
    if (chassis_read_varint(content) != r->summary.n_records || content->bad || due(r) != NULL) {
        return damaged(r, "records are missing");
    }
    r->at = r->offset;
    int rc = read_bytes(r, 1);
    return rc == 0 && r->bytes.len != 0 ? damaged(r, "bytes follow the end") : rc;
}

static int read_blocks(struct reading *r)
{
    int rc = 0;
    while (rc == 0) {
        struct chassis_reader content;
        int kind = read_block(r, &content);
        bool bounded = r->n == r->summary.n_streams;
        if (kind == BACKUP_END && bounded) {
            return take_end(r, &content);
        }
        if (kind == BACKUP_BOUNDS && !bounded) {
            rc = take_bounds(r, &content);
        } else if (kind == BACKUP_RECORDS && bounded) {
            rc = take_records(r, &content);
        } else {
            rc = kind < 0 ? kind : damaged(r, "a block is out of order");
        }
    }
    return rc;
}

int backup_read(struct chassis_disk *disk, const char *path, const char *service,
                const struct backup_visitor *visitor,
                struct chassis_streams_backup_summary *ret_summary, struct chassis_error *err)
{
    struct reading r = {.disk = disk, .path = path, .visitor = visitor, .err = err};
    int rc = disk->ops->open(disk, path, CHASSIS_DISK_READ, &r.file);
    if (rc < 0) {
        return chassis_error_code(err, rc, "open '%s'", path);
    }
    rc = read_magic(&r, service);
    rc = rc == 0 ? read_head(&r, service) : rc;
    rc = rc == 0 ? read_blocks(&r) : rc;
    disk->ops->close(r.file);
    chassis_buf_fini(&r.bytes);
    free(r.streams);
    if (rc == 0) {
        *ret_summary = r.summary;
    }
    return rc;
}

/* ---- restoring ---- */

static int build_reset(void *build, uint32_t stream, uint64_t last, struct chassis_error *err)
{
    return chassis_journal_build_reset(build, stream, last, err);
}

static int build_add(void *build, uint32_t stream, const struct chassis_journal_record *record,
                     struct chassis_error *err)
{
    return chassis_journal_build_add(build, stream, record, err);
}

int chassis_streams_restore(const char *path, const char *service,
                            const struct chassis_journal_options *journal,
                            struct chassis_streams_backup_summary *ret_summary,
                            struct chassis_error *err)
{
    struct chassis_journal_build *build;
    int rc = chassis_journal_build_begin(journal, &build, err);
    if (rc < 0) {
        return rc;
    }
    const struct backup_visitor checker = {0}, builder = {build_reset, build_add, build};
    rc = backup_read(journal->disk, path, service, &checker, ret_summary, err);
    rc = rc == 0 ? backup_read(journal->disk, path, service, &builder, ret_summary, err) : rc;
    if (rc < 0) {
        chassis_journal_build_abort(build);
        return rc;
    }
    return chassis_journal_build_commit(build, err);
}
