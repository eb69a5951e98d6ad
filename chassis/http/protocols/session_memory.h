/* The allocator of nghttp2's sessions. It keeps small blocks for the next frames.
 *
 * A call takes about twenty blocks on each side, and a batch of calls takes all of its blocks before it
 * frees the first. The C library's cache holds only seven of a size, and its slow path takes a lock.
 * Threads: one at a time, that of its sessions. Ownership: it outlives them.
 */
#ifndef CHASSIS_HTTP_PROTOCOLS_SESSION_MEMORY_H
#define CHASSIS_HTTP_PROTOCOLS_SESSION_MEMORY_H

#include <nghttp2/nghttp2.h>

enum { HTTP2_MEMORY_SIZES = 64 };

/* It begins zeroed. */
struct http2_session_memory {
    size_t kept_bytes;
    void *kept[HTTP2_MEMORY_SIZES]; /* a list for each size */
};

/* For a new session, which copies the result. */
nghttp2_mem http2_session_memory_get_allocator(struct http2_session_memory *memory);
/* Frees the blocks that are kept. Its sessions may go on. */
void http2_session_memory_clear(struct http2_session_memory *memory);

#endif
