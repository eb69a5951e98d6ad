/* A scope is one run of an author's code on this thread, such as a handler. It has the memory in which
 * literals and the values of queries outlive their blocks.
 *
 * Invariants: scopes end in the reverse order of their beginnings.
 * Threads: each has its own scopes.
 */
#ifndef CHASSIS_BASE_SCOPE_H
#define CHASSIS_BASE_SCOPE_H

#include <chassis/arena.h>

#include "base/assert.h"

enum { SCOPE_BYTES_MAX = 1 << 20, SCOPE_ORIGIN_COPIES = 16 };

/* Where values come from after the bound: a place in the code or on the stack. Each origin gets a few
 * more copies, so a long loop does not shorten the life of what other code makes. */
struct scope_origin {
    struct scope_origin *next;
    const void *address;
    size_t len;
    size_t uses;
    void *copies[SCOPE_ORIGIN_COPIES];
};

struct scope {
    struct scope *outer;
    bool keeps;                 /* false in a stream, which would fill it, and once it is full */
    struct chassis_arena arena; /* its limit is 0 until the first use */
    bool is_full;               /* this and `origins` are set at the first use of the arena */
    struct scope_origin *origins;
    _Alignas(max_align_t) uint8_t first[512];
};

extern _Thread_local struct scope *scope_current; /* NULL = none */

static inline void scope_begin(struct scope *scope, bool keeps)
{
    scope->outer = scope_current;
    scope->keeps = keeps;
    scope->arena.limit = 0;
    scope_current = scope;
}

static inline void scope_end(struct scope *scope)
{
    CHASSIS_ASSERT(scope_current == scope);
    scope_current = scope->outer;
    if (scope->arena.limit != 0) {
        chassis_arena_fini(&scope->arena);
    }
}

/* The arena of the present scope. NULL if there is none, or if it keeps nothing. */
struct chassis_arena *scope_get_arena(void);
/* For a scope that keeps nothing. Its arena then has room for the copies of origins, up to a second
 * bound. NULL if there is no scope, or if it has too many origins. */
struct scope_origin *scope_get_origin(const void *address, size_t len);

#endif
