/* Blocks of one size that wait for the next request.
 *
 * A loop reads many requests and then answers them all. The C library's cache holds only seven
 * blocks of a size, so most of them would take its slow path. A block comes from malloc, and anybody
 * may free or resize it instead of giving it back.
 * Threads: one at a time.
 */
#ifndef CHASSIS_HTTP_SPARES_H
#define CHASSIS_HTTP_SPARES_H

#include <stdlib.h>

#include "base/arena_checks.h"
#include "base/assert.h"

enum { HTTP_SPARES_MAX = 96, HTTP_SPARE_BUF_BYTES = 512 };

struct http_spares {
    unsigned n;
    void *blocks[HTTP_SPARES_MAX];
};

static inline void *http_spare_take(struct http_spares *spares, size_t size)
{
    return spares->n != 0 ? spares->blocks[--spares->n] : chassis_base_alloc(size);
}

/* The sanitizer sees the use of an old block only if that is freed. */
static inline void http_spare_give(struct http_spares *spares, void *block)
{
    if (spares->n < HTTP_SPARES_MAX && !arena_has_sanitizer()) {
        spares->blocks[spares->n++] = block;
    } else {
        free(block);
    }
}

static inline void http_spares_fini(struct http_spares *spares)
{
    while (spares->n != 0) {
        free(spares->blocks[--spares->n]);
    }
}

/* Gives a buffer its first block, unless it has one. */
static inline void http_buf_prepare(struct http_spares *spares, struct chassis_buf *buf)
{
    if (buf->data == NULL) {
        *buf = (struct chassis_buf){.data = http_spare_take(spares, HTTP_SPARE_BUF_BYTES),
                                    .cap = HTTP_SPARE_BUF_BYTES};
        buf->data[0] = '\0';
    }
}

/* As chassis_buf_fini, but keeps a block of the right size. */
static inline void http_buf_recycle(struct http_spares *spares, struct chassis_buf *buf)
{
    if (buf->cap == HTTP_SPARE_BUF_BYTES) {
        http_spare_give(spares, buf->data);
    } else if (buf->data != NULL) {
        free(buf->data);
    }
    *buf = (struct chassis_buf){0};
}

#endif
