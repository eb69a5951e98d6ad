/* A scope is one run of an author's code on this thread, such as a handler. It has the memory in which
 * literals and the values of queries outlive their blocks.
 *
 * Memory that ends sooner stays with the scope, and is used again only after a while. So a pointer
 * to it can be told from a good one.
 *
 * Invariants: scopes end in the reverse order of their beginnings.
 * Threads: each has its own scopes.
 */
#ifndef CHASSIS_BASE_SCOPE_H
#define CHASSIS_BASE_SCOPE_H

#include <chassis/arena.h>

#include "base/assert.h"
#include "base/dead_stack.h"

enum { SCOPE_BYTES_MAX = 1 << 20, SCOPE_ORIGIN_COPIES = 16, SCOPE_LITERALS = 32 };

/* Where values come from after the bound: a place in the code or on the stack. Each origin gets a few
 * more copies, so a long loop does not shorten the life of what other code makes. */
struct scope_origin {
    struct scope_origin *next;
    const void *address;
    size_t len;
    size_t uses;
    uint8_t *copies; /* used in turn; the newest SCOPE_ORIGIN_COPIES are alive */
    size_t n_copies;
    bool is_literal;
};

/* For the test kit: the first and the latest literals of a scope, half and half. */
struct scope_literals {
    size_t n_made;
    unsigned n_searches;
    void *items[SCOPE_LITERALS];
};

/* Why pointers need a search. */
enum {
    SCOPE_WATCHES_COPIES = 1,
    SCOPE_WATCHES_BLOCKS = 2,
    SCOPE_WATCHES_ONEOFS = 4, /* an assignment may have put a number in the place of a pointer */
    SCOPE_WATCHES_ANSWER = 8, /* the handler's own variables have ended */
};

struct scope {
    struct scope *outer;
    bool keeps; /* false in a stream, which would fill it, and once it is full */
    uint8_t watches;
    const char *cause;          /* of the last finding; set once it watches */
    struct chassis_arena arena; /* its limit is 0 until the first use */
    bool is_full;               /* this and the next three are set at the first use of the arena */
    struct scope_origin *origins;
    struct scope_rooms *rooms; /* for blocks; theirs are those of the outer scope */
    struct scope_literals *literals;
    _Alignas(max_align_t) uint8_t first[512];
};

extern _Thread_local struct scope *scope_current; /* NULL = none */

static inline void scope_begin(struct scope *scope, bool keeps)
{
    scope->outer = scope_current;
    scope->keeps = keeps;
    scope->watches = 0;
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

/* The scope of a CHASSIS_BLOCK_ARENA, and its answer arena. Both begin in a room of the outer scope. */
struct scope_block {
    struct scope scope;
    struct chassis_arena arena;
    bool *room_is_used; /* NULL = it has none */
};
void scope_begin_block(struct scope_block *block);
void scope_end_block(struct scope_block *block);

/* The arena of the present scope. NULL if there is none, or if it keeps nothing. */
struct chassis_arena *scope_get_arena(void);
/* For a scope that keeps nothing. Its arena then has room for the copies of origins, up to a second
 * bound. NULL if there is no scope, or if it has too many origins. */
struct scope_origin *scope_get_origin(const void *address, size_t len);
/* The next copy of a variable. NULL beyond the second bound. */
void *scope_take_copy(struct scope_origin *origin);

/* Adds a literal that lies in the arena of the present scope to its `literals`. */
void scope_note_literal(void *message);

/* Without a scope it does nothing. */
void scope_watch(unsigned what);
/* What dead_stack_get_cause says of this pointer. NULL if it may be good. */
const char *scope_explain_end(const void *pointer, struct dead_stack stack);

#endif
