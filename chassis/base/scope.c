#include "base/scope.h"

#include <errno.h>
#include <linux/futex.h>
#include <string.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/arena_checks.h"

enum {
    ORIGINS_MAX = 256,
    SECOND_BOUND = 4 << 20,
    TURN_BYTES = 8 << 10, /* of the copies of one origin */
    TURN_COPIES_MIN = 2 * SCOPE_ORIGIN_COPIES,
    TURN_COPIES_MAX = 256,
    ROOMS = 4,
    ROOM_BYTES = 32 << 10, /* for literals, and as much for the answer arena */
};

struct scope_rooms {
    bool is_used[ROOMS];
    unsigned next;
    _Alignas(max_align_t) uint8_t memory[ROOMS][2][ROOM_BYTES];
};

_Thread_local struct scope *scope_current;

/* Such as that of a coroutine, whose blocks may outlast the scope. */
static bool runs_on_other_stack(void)
{
    return dead_stack_below(__builtin_frame_address(0)).size == 0;
}

static void open_arena(struct scope *scope)
{
    if (scope->arena.limit == 0) {
        arena_init_checked(&scope->arena, scope->first, sizeof scope->first, SCOPE_BYTES_MAX);
        scope->is_full = false;
        scope->origins = NULL;
        scope->rooms = NULL;
        scope->literals = NULL;
    }
}

struct chassis_arena *scope_get_arena(void)
{
    struct scope *scope = scope_current;
    if (scope == NULL || !scope->keeps || runs_on_other_stack()) {
        return NULL;
    }
    open_arena(scope);
    return &scope->arena;
}

void scope_note_literal(void *message)
{
    enum { HALF = SCOPE_LITERALS / 2 };
    struct scope *scope = scope_current;
    if (scope->literals == NULL) {
        scope->literals = chassis_arena_zalloc(&scope->arena, sizeof *scope->literals);
    }
    if (scope->literals != NULL) {
        size_t n = scope->literals->n_made++;
        scope->literals->items[n < HALF ? n : HALF + n % HALF] = message;
    }
}

void scope_watch(unsigned what)
{
    struct scope *scope = scope_current;
    if (scope != NULL) {
        scope->cause = scope->watches != 0 ? scope->cause : NULL;
        scope->watches |= (uint8_t)what;
    }
}

/* ---- copies after the bound ---- */

struct scope_origin *scope_get_origin(const void *address, size_t len)
{
    struct scope *scope = scope_current;
    if (scope == NULL || runs_on_other_stack()) {
        return NULL;
    }
    CHASSIS_ASSERT(!scope->keeps);
    open_arena(scope);
    scope->arena.limit = MAX(scope->arena.limit, (size_t)SECOND_BOUND);
    unsigned n = 0;
    for (struct scope_origin *o = scope->origins; o != NULL; o = o->next, n++) {
        if (o->address == address && o->len == len) {
            return o;
        }
    }
    struct scope_origin *added =
        n < ORIGINS_MAX ? chassis_arena_alloc(&scope->arena, sizeof *added) : NULL;
    if (added != NULL) {
        *added = (struct scope_origin){.next = scope->origins, .address = address, .len = len};
        scope->origins = added;
    }
    return added;
}

static size_t get_step(const struct scope_origin *origin)
{
    return roundup(origin->len, _Alignof(max_align_t));
}

void *scope_take_copy(struct scope_origin *origin)
{
    size_t step = get_step(origin);
    CHASSIS_ASSERT(step != 0);
    if (origin->copies == NULL) {
        origin->n_copies = MAX(MIN(TURN_BYTES / step, TURN_COPIES_MAX), TURN_COPIES_MIN);
        origin->copies = chassis_arena_alloc(&scope_current->arena, origin->n_copies * step);
    }
    if (origin->copies == NULL) {
        return NULL;
    }
    if (origin->is_literal || origin->uses >= SCOPE_ORIGIN_COPIES) {
        scope_watch(SCOPE_WATCHES_COPIES);
    }
    return origin->copies + origin->uses++ % origin->n_copies * step;
}

/* An old pointer may meet a copy that is alive again. For an answer that is ruled out, since its literals
 * then end with their variables. */
static bool is_ended_copy(const struct scope *scope, const void *pointer, struct dead_stack stack)
{
    for (const struct scope_origin *o = scope->origins; o != NULL; o = o->next) {
        size_t at = (uintptr_t)pointer - (uintptr_t)o->copies;
        if (o->copies != NULL && at < o->n_copies * get_step(o)) {
            size_t age = (o->uses - 1 - at / get_step(o)) % o->n_copies;
            return age >= SCOPE_ORIGIN_COPIES ||
                   (o->is_literal && (scope->watches & SCOPE_WATCHES_ANSWER) != 0 &&
                    dead_stack_has(stack, o->address));
        }
    }
    return false;
}

/* ---- blocks ---- */

/* NULL if there is no scope. They do not count towards its bound. */
static struct scope_rooms *get_rooms(void)
{
    struct scope *scope = scope_current;
    if (scope == NULL) {
        return NULL;
    }
    open_arena(scope);
    if (scope->rooms == NULL) {
        scope->arena.limit += sizeof *scope->rooms;
        scope->rooms = chassis_arena_alloc(&scope->arena, sizeof *scope->rooms);
        CHASSIS_ASSERT(scope->rooms != NULL);
        memset(scope->rooms, 0, offsetof(struct scope_rooms, memory));
    }
    return scope->rooms;
}

void scope_begin_block(struct scope_block *block)
{
    struct scope_rooms *rooms = get_rooms();
    uint8_t *for_answer = NULL, *for_literals = NULL;
    block->room_is_used = NULL;
    for (unsigned tries = 0; rooms != NULL && for_answer == NULL && tries < ROOMS; tries++) {
        unsigned i = rooms->next++ % ROOMS;
        if (!rooms->is_used[i]) {
            rooms->is_used[i] = true;
            block->room_is_used = &rooms->is_used[i];
            for_answer = rooms->memory[i][0];
            for_literals = rooms->memory[i][1];
        }
    }
    struct scope *scope = &block->scope;
    scope_begin(scope, true);
    open_arena(scope);
    scope->rooms = rooms;
    arena_init_checked(&scope->arena, for_literals, ROOM_BYTES, SCOPE_BYTES_MAX);
    arena_init_checked(&block->arena, for_answer, ROOM_BYTES, 0);
    if (scope->outer != NULL && scope->outer->watches != 0) {
        scope_watch(scope->outer->watches);
    }
}

void scope_end_block(struct scope_block *block)
{
    struct scope *scope = &block->scope;
    scope_end(scope);
    chassis_arena_fini(&block->arena);
    if (block->room_is_used != NULL) {
        CHASSIS_ASSERT(*block->room_is_used);
        *block->room_is_used = false;
    }
    scope_watch(SCOPE_WATCHES_BLOCKS | (scope->watches & SCOPE_WATCHES_ONEOFS));
    if (scope_current != NULL && scope->watches != 0 && scope->cause != NULL) {
        scope_current->cause = scope->cause;
    }
}

static bool is_in_ended_block(const struct scope_rooms *rooms, const void *pointer)
{
    size_t at = (uintptr_t)pointer - (uintptr_t)rooms->memory;
    return at < sizeof rooms->memory && !rooms->is_used[at / sizeof rooms->memory[0]];
}

/* ---- the search ---- */

/* A futex call that wakes nobody lets the kernel read the page. The pages that were found lately save
 * most of those calls. */
static bool is_readable(const void *pointer)
{
    enum { PAGES = 16, PAGE_BYTES_MIN = 4096 };
    static _Thread_local uintptr_t found[PAGES];
    uintptr_t page = (uintptr_t)pointer / PAGE_BYTES_MIN;
    if (page == 0 || found[page % PAGES] == page) {
        return page != 0;
    }
    int before = errno;
    uintptr_t word = (uintptr_t)pointer / sizeof(uint32_t) * sizeof(uint32_t);
    bool is_there = syscall(SYS_futex, word, FUTEX_CMP_REQUEUE_PRIVATE, 0, NULL, &before, 0) >= 0 ||
                    errno != EFAULT;
    errno = before;
    found[page % PAGES] = is_there ? page : 0;
    return is_there;
}

const char *scope_explain_end(const void *pointer, struct dead_stack stack)
{
    for (const struct scope *scope = scope_current; scope != NULL; scope = scope->outer) {
        if (scope->arena.limit == 0) {
            continue;
        }
        if (scope->rooms != NULL && is_in_ended_block(scope->rooms, pointer)) {
            return "points into a CHASSIS_BLOCK_ARENA that has ended";
        }
        if (is_ended_copy(scope, pointer, stack)) {
            return "points to a literal or query that has ended: in a stream, and after 1 MiB of "
                   "them, a loop keeps only its last 16";
        }
    }
    bool has_set_oneof =
        scope_current != NULL && (scope_current->watches & SCOPE_WATCHES_ONEOFS) != 0;
    return has_set_oneof && !is_readable(pointer)
               ? "points to no memory: set each field of a oneof by CHASSIS_SET"
               : NULL;
}
