#include "record/record.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/utf8.h"

uint8_t record_id(struct chassis_view encoded)
{
    return encoded.len >= 2 ? encoded.data[1] : 0;
}

uint32_t record_version(const struct record_layout *layout)
{
    uint32_t version = 1;
    for (const struct record_field *f = layout->fields(); f->name != NULL; f++) {
        uint32_t inner = f->of != NULL ? record_version(f->of) : 1;
        version = f->since > version ? f->since : version;
        version = inner > version ? inner : version;
    }
    return version;
}

/* Whether record_version is at least `version`. Every decoding asks, so it stops early, and
 * descends only if it must. */
static bool has_version(const struct record_layout *layout, uint8_t version)
{
    const struct record_field *f = layout->fields();
    while (f->name != NULL && f->since < version) {
        f++;
    }
    return f->name != NULL || record_version(layout) >= version;
}

static uint64_t zigzag(int64_t v)
{
    return (uint64_t)v << 1 ^ (v < 0 ? UINT64_MAX : 0);
}

static int64_t unzigzag(uint64_t v)
{
    return (int64_t)(v >> 1 ^ (0 - (v & 1)));
}

struct encode {
    struct chassis_buf *out;
    uint32_t version; /* newer fields are left out */
    uint8_t written;  /* the greatest `since` so far */
    const struct record_field *lost;
};

static void encode_fields(struct encode *e, const struct record_layout *layout,
                          const uint8_t *record);

__attribute__((always_inline)) static inline void
encode_field(struct encode *e, const struct record_field *f, const void *at)
{
    struct chassis_buf *out = e->out;
    uint64_t n = 0; /* what `max` bounds */
    switch (f->type) {
    case RECORD_BOOL:
        chassis_buf_append_byte(out, *(const bool *)at);
        break;
    case RECORD_U32:
        n = *(const uint32_t *)at;
        chassis_buf_append_varint(out, n);
        break;
    case RECORD_U64:
        n = *(const uint64_t *)at;
        chassis_buf_append_varint(out, n);
        break;
    case RECORD_I64:
        n = zigzag(*(const int64_t *)at);
        chassis_buf_append_varint(out, n);
        break;
    case RECORD_FLOAT: {
        uint32_t bits;
        memcpy(&bits, at, sizeof bits);
        chassis_buf_append_le32(out, bits);
        break;
    }
    case RECORD_BYTES:
    case RECORD_TEXT:
        n = ((const struct chassis_view *)at)->len;
        chassis_buf_append_block(out, *(const struct chassis_view *)at);
        break;
    case RECORD_LIST: {
        const struct record_list *list = at;
        n = list->n;
        chassis_buf_append_varint(out, n);
        for (size_t i = 0; i < list->n; i++) {
            encode_fields(e, f->of, (const uint8_t *)list->items + i * f->of->size);
        }
        break;
    }
    case RECORD_NESTED:
        encode_fields(e, f->of, at);
        break;
    }
    if (f->max != 0 && n > f->max) {
        e->lost = f;
    }
}

/* In every type, only the zero value encodes as all zero bytes. `out` is a scratch buffer. */
__attribute__((noinline)) static bool is_zero(const struct record_field *f, const void *at,
                                              struct chassis_buf *out)
{
    size_t start = out->len;
    bool zero = true;
    encode_field(&(struct encode){.out = out, .version = UINT32_MAX}, f, at);
    for (size_t i = start; zero && i < out->len; i++) {
        zero = out->data[i] == 0;
    }
    out->len = start;
    out->data[start] = 0;
    return zero;
}

static void encode_fields(struct encode *e, const struct record_layout *layout,
                          const uint8_t *record)
{
    for (const struct record_field *f = layout->fields(); f->name != NULL; f++) {
        if (f->since <= e->version) {
            e->written = f->since > e->written ? f->since : e->written;
            encode_field(e, f, record + f->offset);
        } else if (e->written == 0 || !is_zero(f, record + f->offset, e->out)) {
            e->lost = f;
        }
    }
}

const struct record_field *record_encode(const struct record_layout *layout, uint32_t version,
                                         const void *record, struct chassis_buf *out)
{
    CHASSIS_ASSERT(version >= 1);
    struct encode e = {.out = out, .version = version};
    size_t start = out->len;
    chassis_buf_append_byte(out, 0);
    if (layout->id != 0) {
        chassis_buf_append_byte(out, layout->id);
    }
    encode_fields(&e, layout, record);
    out->data[start] = e.written != 0 ? e.written : 1;
    return e.lost;
}

struct decode {
    struct chassis_reader reader;
    struct chassis_arena *arena;
    const struct record_layout *top;
    uint8_t version;
    bool trusted;
    struct chassis_error *err;
};

static bool too_large(const struct decode *d, const struct record_field *f, uint64_t n)
{
    return !d->trusted && f->max != 0 && n > f->max;
}

static int malformed(struct decode *d, const struct record_field *f, const char *what)
{
    return chassis_error_set(d->err, CHASSIS_MALFORMED, "%s: field '%s': %s", d->top->name, f->name,
                             what);
}

static int decode_fields(struct decode *d, const struct record_layout *layout, uint8_t *record);

static int decode_list(struct decode *d, const struct record_field *f, struct record_list *ret_list)
{
    uint64_t n = chassis_read_varint(&d->reader);
    /* An element takes at least one byte, unless all its fields were left out. */
    if (n > (d->trusted ? SIZE_MAX / 2 / f->of->size : chassis_reader_left(&d->reader)) ||
        too_large(d, f, n)) {
        return malformed(d, f, "too many elements");
    }
    uint8_t *items = NULL;
    if (n != 0) {
        items = chassis_arena_zalloc(d->arena, (size_t)n * f->of->size);
        if (items == NULL) {
            return chassis_error_set(
                d->err, d->trusted ? CHASSIS_RESOURCE_EXHAUSTED : CHASSIS_MALFORMED,
                "%s: field '%s': passes the memory limit", d->top->name, f->name);
        }
    }
    for (size_t i = 0; i < n; i++) {
        int r = decode_fields(d, f->of, items + i * f->of->size);
        if (r != 0) {
            return r;
        }
    }
    *ret_list = (struct record_list){items, (size_t)n};
    return 0;
}

static int decode_number(struct decode *d, const struct record_field *f, void *at)
{
    uint64_t v = chassis_read_varint(&d->reader);
    if (too_large(d, f, v) || (f->type == RECORD_U32 && v > UINT32_MAX)) {
        return malformed(d, f, "number out of range");
    }
    if (f->type == RECORD_U32) {
        *(uint32_t *)at = (uint32_t)v;
    } else if (f->type == RECORD_U64) {
        *(uint64_t *)at = v;
    } else {
        *(int64_t *)at = unzigzag(v);
    }
    return 0;
}

static int decode_field(struct decode *d, const struct record_field *f, void *at)
{
    switch (f->type) {
    case RECORD_BOOL: {
        uint8_t v = chassis_read_byte(&d->reader);
        if (v > 1) {
            return malformed(d, f, "neither true nor false");
        }
        *(bool *)at = v == 1;
        return 0;
    }
    case RECORD_U32:
    case RECORD_U64:
    case RECORD_I64:
        return decode_number(d, f, at);
    case RECORD_FLOAT: {
        uint32_t bits = chassis_read_le32(&d->reader);
        memcpy(at, &bits, sizeof bits);
        return 0;
    }
    case RECORD_BYTES:
    case RECORD_TEXT: {
        struct chassis_view v = chassis_read_block(&d->reader);
        if (too_large(d, f, v.len)) {
            return malformed(d, f, "too long");
        }
        if (f->type == RECORD_TEXT && !d->trusted && !chassis_utf8_valid(v)) {
            return malformed(d, f, "not valid UTF-8");
        }
        *(struct chassis_view *)at = v;
        return 0;
    }
    case RECORD_LIST:
        return decode_list(d, f, at);
    case RECORD_NESTED:
        return decode_fields(d, f->of, at);
    }
    CHASSIS_PANIC("field type %d", (int)f->type);
}

static int decode_fields(struct decode *d, const struct record_layout *layout, uint8_t *record)
{
    for (const struct record_field *f = layout->fields(); f->name != NULL; f++) {
        if (f->since > d->version) {
            continue;
        }
        int r = decode_field(d, f, record + f->offset);
        if (r == 0 && d->reader.bad) {
            r = malformed(d, f, "ends too early");
        }
        if (r != 0) {
            return r;
        }
    }
    return 0;
}

static int decode(const struct record_layout *layout, bool trusted, struct chassis_view encoded,
                  struct chassis_arena *arena, void *ret_record, struct chassis_error *err)
{
    struct decode d = {chassis_reader(encoded), arena, layout, 0, trusted, err};
    d.version = chassis_read_byte(&d.reader);
    uint8_t id = layout->id != 0 ? chassis_read_byte(&d.reader) : 0;
    if (d.reader.bad || d.version == 0) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "%s: no version", layout->name);
    }
    if (d.version > 1 && !has_version(layout, d.version)) {
        return chassis_error_set(err, CHASSIS_BAD_VERSION,
                                 "%s has format version %u, this build knows up to %u: upgrade it",
                                 layout->name, d.version, record_version(layout));
    }
    if (id != layout->id) {
        return chassis_error_set(err, CHASSIS_MALFORMED, "not a %s but message %u", layout->name,
                                 id);
    }
    /* Decodes into a temporary, so the caller never sees a partial record. */
    union record_any record;
    memset(&record, 0, layout->size);
    int r = decode_fields(&d, layout, record.bytes);
    if (r == 0 && chassis_reader_left(&d.reader) != 0) {
        r = chassis_error_set(err, CHASSIS_MALFORMED, "%s: %zu bytes too many", layout->name,
                              chassis_reader_left(&d.reader));
    }
    if (r == 0) {
        memcpy(ret_record, &record, layout->size);
    }
    return r;
}

int record_decode(const struct record_layout *layout, struct chassis_view encoded,
                  struct chassis_arena *arena, void *ret_record, struct chassis_error *err)
{
    return decode(layout, false, encoded, arena, ret_record, err);
}

int record_decode_trusted(const struct record_layout *layout, struct chassis_view encoded,
                          struct chassis_arena *arena, void *ret_record, struct chassis_error *err)
{
    return decode(layout, true, encoded, arena, ret_record, err);
}
