#include "http/protocols/gzip.h"

#include <limits.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>
#include <unistd.h>

#define ZLIB_CONST
#include <zlib.h>

#include "base/assert.h"
#include "base/view.h"

enum { GZIP = 16, GZIP_OR_ZLIB = 32, MEMORY_LEVEL = 8, STEP_BYTES = 16 << 10 };

enum http_coding http_coding_of(const char *name)
{
    if (name == NULL || name[0] == '\0' || strcasecmp(name, "identity") == 0) {
        return HTTP_IDENTITY;
    }
    return strcasecmp(name, "gzip") == 0 || strcasecmp(name, "deflate") == 0 ? HTTP_COMPRESSED
                                                                             : HTTP_UNKNOWN_CODING;
}

/* "q=0" excludes a coding (RFC 9110, 12.4.2). */
static bool is_excluded(const char *parameters)
{
    const char *q = parameters + strspn(parameters, "; \t");
    return strncasecmp(q, "q=", 2) == 0 && strchr(", \t", q[2 + strspn(q + 2, "0.")]) != NULL;
}

static bool accepts(const char *list, const char *name)
{
    for (const char *at = list; at != NULL; at = strchr(at, ',')) {
        at += strspn(at, ", \t");
        size_t len = strcspn(at, ",; \t");
        if (chassis_view_is_nocase(chassis_view(at, len), name)) {
            return !is_excluded(at + len);
        }
    }
    return false;
}

bool http_accepts_gzip(const char *list)
{
    return accepts(list, "gzip");
}

enum http_format http_best_format(const char *list)
{
    return accepts(list, "gzip") ? HTTP_GZIP : accepts(list, "deflate") ? HTTP_DEFLATE : HTTP_PLAIN;
}

int http_inflate(struct chassis_view data, size_t max, struct chassis_buf *out,
                 struct chassis_error *err)
{
    CHASSIS_ASSERT(data.len <= UINT_MAX);
    z_stream z = {.next_in = data.data, .avail_in = (uInt)data.len};
    int rc = inflateInit2(&z, MAX_WBITS + GZIP_OR_ZLIB);
    CHASSIS_ASSERT(rc == Z_OK);
    size_t len = 0;
    while (rc == Z_OK && len <= max) {
        size_t room = MIN(MAX(len, STEP_BYTES), max - len + 1);
        chassis_buf_reserve(out, room);
        z.next_out = out->data + out->len;
        z.avail_out = (uInt)room;
        rc = inflate(&z, Z_NO_FLUSH);
        len += room - z.avail_out;
        out->len += room - z.avail_out;
        out->data[out->len] = '\0';
        if (rc == Z_STREAM_END && z.avail_in != 0) { /* gzip may have several members */
            rc = inflateReset(&z);
        }
    }
    inflateEnd(&z);
    if (len > max) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the message is larger than the limit of %zu bytes when it is "
                                 "decompressed: a retry is of no use",
                                 max);
    }
    return rc == Z_STREAM_END ? 0
                              : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                                  "the compressed message is damaged or cut short");
}

void http_compress(struct chassis_view data, enum http_format format, struct chassis_buf *out)
{
    CHASSIS_ASSERT(data.len <= INT_MAX && format != HTTP_PLAIN);
    int bits = MAX_WBITS + (format == HTTP_GZIP ? GZIP : 0);
    z_stream z = {.next_in = data.data, .avail_in = (uInt)data.len};
    int rc = deflateInit2(&z, Z_BEST_SPEED, Z_DEFLATED, bits, MEMORY_LEVEL, Z_DEFAULT_STRATEGY);
    CHASSIS_ASSERT(rc == Z_OK);
    z.avail_out = (uInt)deflateBound(&z, z.avail_in);
    chassis_buf_reserve(out, z.avail_out);
    z.next_out = out->data + out->len;
    rc = deflate(&z, Z_FINISH);
    CHASSIS_ASSERT(rc == Z_STREAM_END);
    out->len += z.total_out;
    out->data[out->len] = '\0';
    deflateEnd(&z);
}

struct http_gzip_stream {
    z_stream z;
};

/* A stream may stay open for long, so it takes 70 KiB instead of zlib's usual 262. */
struct http_gzip_stream *http_gzip_stream_new(void)
{
    enum { WINDOW_BITS = 13, SMALL_MEMORY_LEVEL = 6 };
    struct http_gzip_stream *s = chassis_base_zalloc(sizeof *s);
    int rc = deflateInit2(&s->z, Z_BEST_SPEED, Z_DEFLATED, WINDOW_BITS + GZIP, SMALL_MEMORY_LEVEL,
                          Z_DEFAULT_STRATEGY);
    CHASSIS_ASSERT(rc == Z_OK);
    return s;
}

void http_gzip_stream_add(struct http_gzip_stream *s, struct chassis_view data, bool is_last,
                          struct chassis_buf *out)
{
    enum { FRAMING_BYTES = 64 };
    CHASSIS_ASSERT(data.len <= INT_MAX);
    s->z.next_in = data.data;
    s->z.avail_in = (uInt)data.len;
    do {
        size_t room = data.len + FRAMING_BYTES;
        chassis_buf_reserve(out, room);
        s->z.next_out = out->data + out->len;
        s->z.avail_out = (uInt)room;
        int rc = deflate(&s->z, is_last ? Z_FINISH : Z_SYNC_FLUSH);
        CHASSIS_ASSERT(rc != Z_STREAM_ERROR);
        out->len += room - s->z.avail_out;
    } while (s->z.avail_out == 0);
    out->data[out->len] = '\0';
}

void http_gzip_stream_free(struct http_gzip_stream *s)
{
    deflateEnd(&s->z);
    free(s);
}

/* Clients differ in whether they read a second member, so one counts as a difference. */
bool http_gzip_file_holds(int packed_fd, int plain_fd)
{
    uint8_t packed[STEP_BYTES / 2], unpacked[STEP_BYTES] = {0}, plain[STEP_BYTES];
    z_stream z = {0};
    int rc = inflateInit2(&z, GZIP + MAX_WBITS);
    while (rc == Z_OK) {
        if (z.avail_in == 0) {
            ssize_t n = pread(packed_fd, packed, sizeof packed, (off_t)z.total_in);
            z.next_in = packed;
            z.avail_in = n > 0 ? (uInt)n : 0; /* without input, inflate fails */
        }
        off_t at = (off_t)z.total_out;
        z.next_out = unpacked;
        z.avail_out = sizeof unpacked;
        rc = inflate(&z, Z_NO_FLUSH);
        size_t len = sizeof unpacked - z.avail_out;
        if (pread(plain_fd, plain, len, at) != (ssize_t)len || memcmp(plain, unpacked, len) != 0) {
            rc = Z_DATA_ERROR;
        }
    }
    bool holds = rc == Z_STREAM_END && pread(packed_fd, packed, 1, (off_t)z.total_in) == 0 &&
                 pread(plain_fd, plain, 1, (off_t)z.total_out) == 0;
    inflateEnd(&z);
    return holds;
}
