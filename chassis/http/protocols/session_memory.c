#include "http/protocols/session_memory.h"

#include <malloc.h>
#include <stdlib.h>

#include "base/arena_checks.h"

/* The blocks of list `i` have at least FIRST_BYTES + i * STEP_BYTES, which are glibc's own sizes. */
enum { FIRST_BYTES = 24, STEP_BYTES = 16, KEPT_BYTES_MAX = 64 << 10 };

static size_t get_block_bytes(size_t list)
{
    return FIRST_BYTES + list * STEP_BYTES;
}

static void *take_block(size_t size, void *data)
{
    struct http2_session_memory *m = data;
    if (size > get_block_bytes(HTTP2_MEMORY_SIZES - 1) || arena_has_sanitizer()) {
        return malloc(size);
    }
    size_t list = size <= FIRST_BYTES ? 0 : (size - FIRST_BYTES - 1) / STEP_BYTES + 1;
    void **block = m->kept[list];
    if (block == NULL) {
        return malloc(get_block_bytes(list));
    }
    m->kept[list] = *block;
    m->kept_bytes -= get_block_bytes(list);
    return block;
}

/* At the limit all blocks go, so that sizes which are no longer asked for do not hold the room. The
 * sanitizer sees the use of an old block only if that is freed. */
static void give_block(void *block, void *data)
{
    struct http2_session_memory *m = data;
    size_t size = block != NULL && !arena_has_sanitizer() ? malloc_usable_size(block) : 0;
    if (size < FIRST_BYTES || size >= get_block_bytes(HTTP2_MEMORY_SIZES)) {
        free(block);
        return;
    }
    if (m->kept_bytes + size > KEPT_BYTES_MAX) {
        http2_session_memory_clear(m);
    }
    size_t list = (size - FIRST_BYTES) / STEP_BYTES;
    *(void **)block = m->kept[list];
    m->kept[list] = block;
    m->kept_bytes += get_block_bytes(list);
}

static void *allocate_zeroed(size_t n, size_t size, void *data)
{
    return calloc(n, size);
}

static void *resize_block(void *block, size_t size, void *data)
{
    return realloc(block, size);
}

nghttp2_mem http2_session_memory_get_allocator(struct http2_session_memory *m)
{
    return (nghttp2_mem){m, take_block, give_block, allocate_zeroed, resize_block};
}

void http2_session_memory_clear(struct http2_session_memory *m)
{
    for (size_t list = 0; list < HTTP2_MEMORY_SIZES; list++) {
        while (m->kept[list] != NULL) {
            void **block = m->kept[list];
            m->kept[list] = *block;
            free((void *)block);
        }
    }
    m->kept_bytes = 0;
}
