/* A look at the client's bytes before nghttp2 gets them, for three things that it cannot do.
 *
 * It does not report the frames that it ignores, so they are counted here for the budget.
 *
 * It ends the connection at the reset of a stream that never began, as RFC 9113, 6.4 asks. But gRPC's C
 * core sends one for a call that is cancelled early, and the client's other calls would fail. Such a
 * frame gets an unknown type, unless an earlier read has passed its type on.
 *
 * And it ends the connection at a header value above 64 KiB, where only the request should be
 * refused. Such a value is overwritten in place by a shorter one and by fields of 16 KiB that have the
 * name HTTP2_TOO_LONG. The frames keep their lengths. HPACK's table stays in step, because either
 * value is too large for it (RFC 7541, 4.4).
 */
#include <sys/param.h>

#include "base/bytes.h"
#include "http/http2/internal.h"

enum {
    VALUE_BYTES_MAX = 64 << 10,
    FILLER_SHIFT = 14,
    FILLER_BYTES = 1 << FILLER_SHIFT,
    PRIORITY_BYTES = 5,
    TYPE_AT = 3,
    UNKNOWN_TYPE = 0xff,
    HUFFMAN_X = 0xfc,
};

/* A literal that is not indexed, up to the length of its value. */
static const char filler[] = "\0\016" HTTP2_TOO_LONG "\x7f\xee\x7e";
_Static_assert(sizeof filler - 1 + 0x7f + 0x6e + (0x7e << 7) == FILLER_BYTES, "its length");

/* ---- a block of headers (RFC 7541, 5 and 6) ---- */

static enum http2_block_state next_part(const struct http2_block *b)
{
    return b->strings != 0 ? HTTP2_BLOCK_LENGTH : HTTP2_BLOCK_FIELD;
}

static enum http2_block_state read_field(struct http2_block *b, uint8_t byte)
{
    uint8_t mask = byte >= 0x80 ? 0x7f : byte >= 0x40 ? 0x3f : byte >= 0x20 ? 0x1f : 0x0f;
    bool literal = mask == 0x3f || mask == 0x0f;
    b->strings = !literal ? 0 : (byte & mask) == 0 ? 2 : 1;
    return (byte & mask) == mask ? HTTP2_BLOCK_INDEX : next_part(b);
}

static enum http2_block_state read_length(struct http2_block *b, uint8_t byte)
{
    b->strings--;
    b->huffman = byte >= 0x80;
    b->left = byte & 0x7f;
    b->shift = 0;
    return b->left == 0x7f ? HTTP2_BLOCK_LONG_LENGTH
           : b->left != 0  ? HTTP2_BLOCK_STRING
                           : next_part(b);
}

/* Only the last byte of a length is changed: nghttp2 may already have the others. */
static enum http2_block_state read_long_length(struct http2_block *b, uint8_t *byte)
{
    b->left += (uint32_t)(*byte & 0x7f) << b->shift;
    if (*byte >= 0x80) {
        b->shift += 7;
        return b->shift <= FILLER_SHIFT ? HTTP2_BLOCK_LONG_LENGTH : HTTP2_BLOCK_NONE;
    }
    if (b->left <= VALUE_BYTES_MAX || b->strings != 0) {
        return HTTP2_BLOCK_STRING;
    }
    b->excess = (uint32_t)(*byte - 1) << FILLER_SHIFT;
    b->left -= b->excess;
    *byte = 1;
    return HTTP2_BLOCK_SHORTENED;
}

static enum http2_block_state fill(struct http2_block *b, uint8_t *byte)
{
    uint32_t at = (0U - b->excess) % FILLER_BYTES;
    *byte = at < sizeof filler - 1 ? (uint8_t)filler[at] : 'X';
    return --b->excess != 0 ? HTTP2_BLOCK_FILLER : HTTP2_BLOCK_FIELD;
}

static enum http2_block_state follow(struct http2_block *b, uint8_t *byte)
{
    switch (b->state) {
    case HTTP2_BLOCK_NONE:
        break;
    case HTTP2_BLOCK_FIELD:
        return read_field(b, *byte);
    case HTTP2_BLOCK_INDEX:
        return *byte >= 0x80 ? HTTP2_BLOCK_INDEX : next_part(b);
    case HTTP2_BLOCK_LENGTH:
        return read_length(b, *byte);
    case HTTP2_BLOCK_LONG_LENGTH:
        return read_long_length(b, byte);
    case HTTP2_BLOCK_STRING:
        return --b->left != 0 ? HTTP2_BLOCK_STRING : next_part(b);
    case HTTP2_BLOCK_SHORTENED:
        *byte = b->huffman ? HUFFMAN_X : 'X';
        return --b->left != 0 ? HTTP2_BLOCK_SHORTENED : HTTP2_BLOCK_FILLER;
    case HTTP2_BLOCK_FILLER:
        return fill(b, byte);
    }
    return HTTP2_BLOCK_NONE;
}

/* ---- frames ---- */

/* `end` is behind the head, whose last `n` bytes can still be changed. */
static void hide_early_reset(struct http2_scanner *s, uint8_t *end, size_t n)
{
    uint32_t id = chassis_get_be32(s->head + 5) & INT32_MAX;
    size_t back = sizeof s->head - TYPE_AT;
    if (s->head[TYPE_AT] == NGHTTP2_HEADERS) {
        s->last_id = MAX(s->last_id, id);
    } else if (s->head[TYPE_AT] == NGHTTP2_RST_STREAM && id > s->last_id && n >= back) {
        *(end - back) = UNKNOWN_TYPE;
    }
}

/* A block of one frame has no long value, and is not followed. Nor is one with padding. Returns whether
 * the frame counts. */
static bool begin_frame(struct http2_scanner *s)
{
    uint8_t type = s->head[TYPE_AT], flags = s->head[4];
    s->left = chassis_get_be32(s->head) >> 8;
    s->head_len = 0;
    if (type == NGHTTP2_HEADERS &&
        (flags & (NGHTTP2_FLAG_END_HEADERS | NGHTTP2_FLAG_PADDED)) == 0) {
        s->block = (flags & NGHTTP2_FLAG_PRIORITY) != 0
                       ? (struct http2_block){.state = HTTP2_BLOCK_STRING, .left = PRIORITY_BYTES}
                       : (struct http2_block){.state = HTTP2_BLOCK_FIELD};
    } else if (type != NGHTTP2_CONTINUATION) {
        s->block.state = HTTP2_BLOCK_NONE;
    }
    return type != NGHTTP2_DATA || s->left == 0;
}

void http2_scanner_init(struct http2_scanner *s)
{
    *s = (struct http2_scanner){.left = NGHTTP2_CLIENT_MAGIC_LEN};
}

size_t http2_scan(struct http2_scanner *s, uint8_t *bytes, size_t len)
{
    size_t frames = 0;
    for (size_t at = 0, n; at < len; at += n) {
        if (s->left == 0) {
            n = MIN(len - at, sizeof s->head - s->head_len);
            memcpy(s->head + s->head_len, bytes + at, n);
            s->head_len += n;
            if (s->head_len == sizeof s->head) {
                hide_early_reset(s, bytes + at + n, n);
                frames += begin_frame(s);
            }
            continue;
        }
        n = MIN(len - at, s->left);
        s->left -= n;
        for (size_t i = 0; i < n && s->block.state != HTTP2_BLOCK_NONE; i++) {
            s->block.state = follow(&s->block, &bytes[at + i]);
        }
    }
    return frames;
}
