#include <stdio.h>
#include <stdlib.h>

#include <chassis/buf.h>

#include "base/assert.h"
#include "base/bytes.h"

bool chassis_view_eq(struct chassis_view a, struct chassis_view b)
{
    return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}

int chassis_view_cmp(struct chassis_view a, struct chassis_view b)
{
    size_t common = a.len < b.len ? a.len : b.len;
    int order = common != 0 ? memcmp(a.data, b.data, common) : 0;
    if (order != 0) {
        return order;
    }
    return a.len < b.len ? -1 : a.len > b.len;
}

bool chassis_view_starts_with(struct chassis_view v, struct chassis_view prefix)
{
    return v.len >= prefix.len && (prefix.len == 0 || memcmp(v.data, prefix.data, prefix.len) == 0);
}

void chassis_buf_init(struct chassis_buf *buf)
{
    *buf = (struct chassis_buf){0};
}

void chassis_buf_fini(struct chassis_buf *buf)
{
    if (buf->data != NULL) { /* most are empty, and this saves a call into the C library */
        free(buf->data);
    }
    *buf = (struct chassis_buf){0};
}

struct chassis_buf chassis_buf_move(struct chassis_buf *from)
{
    struct chassis_buf taken = *from;
    *from = (struct chassis_buf){0};
    return taken;
}

void chassis_buf_reserve(struct chassis_buf *buf, size_t more)
{
    CHASSIS_ASSERT(more < SIZE_MAX / 4 && buf->len < SIZE_MAX / 4);
    size_t need = buf->len + more + 1; /* one for the NUL after the data */
    if (need <= buf->cap) {
        return;
    }
    size_t cap = buf->cap < 64 ? 64 : buf->cap;
    while (cap < need) {
        cap += cap / 2 + 1;
    }
    buf->data = chassis_base_realloc(buf->data, cap);
    buf->cap = cap;
}

void chassis_buf_clear(struct chassis_buf *buf)
{
    buf->len = 0;
}

static inline void append(struct chassis_buf *buf, const void *data, size_t len)
{
    if (buf->cap <= buf->len || len >= buf->cap - buf->len) {
        chassis_buf_reserve(buf, len);
    }
    if (len != 0) {
        memcpy(buf->data + buf->len, data, len);
    }
    buf->len += len;
    buf->data[buf->len] = '\0';
}

void chassis_buf_append(struct chassis_buf *buf, const void *data, size_t len)
{
    append(buf, data, len);
}

void chassis_buf_append_view(struct chassis_buf *buf, struct chassis_view view)
{
    append(buf, view.data, view.len);
}

void chassis_buf_append_str(struct chassis_buf *buf, const char *text)
{
    chassis_buf_append_view(buf, chassis_view_str(text));
}

/* The functions that grow a buffer are out of line, so that the usual paths save no registers. */
__attribute__((noinline)) static void append_byte_growing(struct chassis_buf *buf, uint8_t byte)
{
    append(buf, &byte, 1);
}

void chassis_buf_append_byte(struct chassis_buf *buf, uint8_t byte)
{
    size_t len = buf->len;
    if (len + 1 >= buf->cap) {
        append_byte_growing(buf, byte);
        return;
    }
    uint8_t *next = buf->data + len;
    buf->len = len + 1;
    next[0] = byte;
    next[1] = '\0';
}

void chassis_buf_vprintf(struct chassis_buf *buf, const char *format, va_list args)
{
    va_list again;
    va_copy(again, args);
    chassis_buf_reserve(buf, 128);
    size_t room = buf->cap - buf->len;
    int n = vsnprintf((char *)buf->data + buf->len, room, format, args);
    CHASSIS_ASSERT(n >= 0);
    if ((size_t)n >= room) {
        chassis_buf_reserve(buf, (size_t)n);
        vsnprintf((char *)buf->data + buf->len, buf->cap - buf->len, format, again);
    }
    va_end(again);
    buf->len += (size_t)n;
}

void chassis_buf_printf(struct chassis_buf *buf, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    chassis_buf_vprintf(buf, format, args);
    va_end(args);
}

void chassis_buf_consume(struct chassis_buf *buf, size_t len)
{
    CHASSIS_ASSERT(len <= buf->len);
    if (len != 0) {
        memmove(buf->data, buf->data + len, buf->len - len);
        buf->len -= len;
        buf->data[buf->len] = '\0';
    }
}

void chassis_buf_append_le32(struct chassis_buf *buf, uint32_t v)
{
    uint8_t b[4];
    chassis_put_le32(b, v);
    append(buf, b, sizeof b);
}

void chassis_buf_append_le64(struct chassis_buf *buf, uint64_t v)
{
    uint8_t b[8];
    chassis_put_le64(b, v);
    append(buf, b, sizeof b);
}

enum { VARINT_BYTES_MAX = 10 };

/* Returns its end. */
static inline uint8_t *put_varint(uint8_t *next, uint64_t v)
{
    for (; v >= 0x80; v >>= 7) {
        *next++ = (uint8_t)(v | 0x80);
    }
    *next = (uint8_t)v;
    return next + 1;
}

/* The buffer has room for it. */
static inline void append_varint(struct chassis_buf *buf, uint64_t v)
{
    uint8_t *data = buf->data, *end = put_varint(data + buf->len, v);
    buf->len = (size_t)(end - data);
    *end = '\0';
}

__attribute__((noinline)) static void append_varint_growing(struct chassis_buf *buf, uint64_t v)
{
    chassis_buf_reserve(buf, VARINT_BYTES_MAX);
    append_varint(buf, v);
}

void chassis_buf_append_varint(struct chassis_buf *buf, uint64_t v)
{
    if (buf->cap <= buf->len + VARINT_BYTES_MAX) {
        append_varint_growing(buf, v);
    } else {
        append_varint(buf, v);
    }
}

__attribute__((noinline)) static void append_block_growing(struct chassis_buf *buf,
                                                           struct chassis_view view)
{
    chassis_buf_append_varint(buf, view.len);
    append(buf, view.data, view.len);
}

void chassis_buf_append_block(struct chassis_buf *buf, struct chassis_view view)
{
    if (buf->cap <= buf->len + VARINT_BYTES_MAX ||
        view.len >= buf->cap - buf->len - VARINT_BYTES_MAX) {
        append_block_growing(buf, view);
        return;
    }
    uint8_t *data = buf->data, *next = put_varint(data + buf->len, view.len);
    buf->len = (size_t)(next - data) + view.len;
    next[view.len] = '\0';
    if (view.len != 0) {
        memcpy(next, view.data, view.len);
    }
}

/* The next `len` bytes, or NULL (and `bad`) if they are not there. */
static const uint8_t *take(struct chassis_reader *r, size_t len)
{
    if (r->bad || chassis_reader_left(r) < len) {
        r->bad = true;
        r->next = r->end;
        return NULL;
    }
    const uint8_t *p = r->next;
    r->next += len;
    return p;
}

uint8_t chassis_read_byte(struct chassis_reader *r)
{
    const uint8_t *p = take(r, 1);
    return p != NULL ? *p : 0;
}

uint32_t chassis_read_le32(struct chassis_reader *r)
{
    const uint8_t *p = take(r, 4);
    return p != NULL ? chassis_get_le32(p) : 0;
}

uint64_t chassis_read_le64(struct chassis_reader *r)
{
    const uint8_t *p = take(r, 8);
    return p != NULL ? chassis_get_le64(p) : 0;
}

static uint64_t read_long_varint(struct chassis_reader *r)
{
    const uint8_t *p = r->bad ? r->end : r->next;
    uint64_t v = 0;
    for (unsigned shift = 0; p != r->end && (shift < 63 || *p <= 1); shift += 7, p++) {
        v |= (uint64_t)(*p & 0x7f) << shift;
        if ((*p & 0x80) == 0) {
            r->next = p + 1;
            return v;
        }
    }
    r->bad = true; /* it is cut off, or has more than 64 bits */
    r->next = r->end;
    return 0;
}

static inline uint64_t read_varint(struct chassis_reader *r)
{
    return !r->bad && r->next != r->end && *r->next < 0x80 ? *r->next++ : read_long_varint(r);
}

uint64_t chassis_read_varint(struct chassis_reader *r)
{
    return read_varint(r);
}

struct chassis_view chassis_read_bytes(struct chassis_reader *r, size_t len)
{
    const uint8_t *p = len != 0 ? take(r, len) : r->next;
    return chassis_view(p, p != NULL ? len : 0);
}

struct chassis_view chassis_read_block(struct chassis_reader *r)
{
    uint64_t len = read_varint(r);
    if (len > chassis_reader_left(r)) {
        r->bad = true;
        r->next = r->end;
        return chassis_view(NULL, 0);
    }
    const uint8_t *start = r->next;
    r->next = len != 0 ? start + len : start;
    return chassis_view(start, (size_t)len);
}
