#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <chassis/arena.h>

#include "base/arena_checks.h"
#include "base/assert.h"

enum { ALIGNMENT = _Alignof(max_align_t) /* as malloc */, BLOCK_MIN = 4096, BLOCK_MAX = 1 << 20 };
enum { RED_ZONE = 32 };

struct chassis_arena_block {
    struct chassis_arena_block *next;
    size_t room;
    size_t taken; /* only with the sanitizer */
    _Alignas(max_align_t) uint8_t data[];
};

void (*chassis_arena_free_hook)(void *block, size_t len);

void chassis_arena_init(struct chassis_arena *arena, void *first, size_t first_len, size_t limit)
{
    *arena = (struct chassis_arena){.limit = limit != 0 ? limit : SIZE_MAX};
    uintptr_t start = ((uintptr_t)first + ALIGNMENT - 1) & ~(uintptr_t)(ALIGNMENT - 1);
    if (first != NULL && start < (uintptr_t)first + first_len) {
        arena->next = (uint8_t *)first + (start - (uintptr_t)first);
        arena->end = (uint8_t *)first + first_len;
    }
}

void chassis_arena_fini(struct chassis_arena *arena)
{
    struct chassis_arena_block *block = arena->blocks;
    while (block != NULL) {
        struct chassis_arena_block *next = block->next;
        if (chassis_arena_free_hook != NULL) {
            chassis_arena_free_hook(block, sizeof *block + block->room);
        } else {
            free(block);
        }
        block = next;
    }
    *arena = (struct chassis_arena){0};
}

static void *take(struct chassis_arena *arena, size_t step)
{
    void *p = arena->next;
    arena->next += step;
    arena->used += step;
    return p;
}

/* A block of its own for a large piece, else a block as large as all that is used so far. */
static struct chassis_arena_block *add_block(struct chassis_arena *arena, size_t step)
{
    size_t room = MAX(arena->used, BLOCK_MIN);
    room = MAX(MIN(room, BLOCK_MAX), step);
    struct chassis_arena_block *block = chassis_base_alloc(sizeof *block + room);
    *block = (struct chassis_arena_block){.next = arena->blocks, .room = room};
    arena->blocks = block;
    return block;
}

/* The arena shows no free room, so every allocation comes here and the usual path has no test for
 * the sanitizer. Red zones do not count towards the limit. */
static void *take_with_red_zone(struct chassis_arena *arena, size_t len, size_t step)
{
    struct chassis_arena_block *block = arena->blocks;
    if (block == NULL || step + RED_ZONE > block->room - block->taken) {
        block = add_block(arena, step + RED_ZONE);
        asan_poison(block->data, block->room);
    }
    void *p = block->data + block->taken;
    asan_unpoison(p, len);
    block->taken += step + RED_ZONE;
    arena->used += step;
    arena->next = arena->end = NULL;
    return p;
}

/* Out of line, so that the usual path saves no registers. */
__attribute__((noinline)) static void *take_without_room(struct chassis_arena *arena, size_t len,
                                                         size_t step)
{
    if (arena_has_sanitizer()) {
        return take_with_red_zone(arena, len, step);
    }
    struct chassis_arena_block *block = add_block(arena, step);
    arena->next = block->data;
    arena->end = block->data + block->room;
    return take(arena, step);
}

static inline void *alloc(struct chassis_arena *arena, size_t len)
{
    size_t step = (len + ALIGNMENT - 1) & ~(size_t)(ALIGNMENT - 1);
    if (len > SIZE_MAX / 2 || step > arena->limit - arena->used) {
        return NULL;
    }
    return arena->next != NULL && step <= (size_t)(arena->end - arena->next)
               ? take(arena, step)
               : take_without_room(arena, len, step);
}

void *chassis_arena_alloc(struct chassis_arena *arena, size_t len)
{
    return alloc(arena, len);
}

void *chassis_arena_zalloc(struct chassis_arena *arena, size_t len)
{
    void *p = chassis_arena_alloc(arena, len);
    return p != NULL ? memset(p, 0, len) : NULL;
}

char *chassis_arena_strndup(struct chassis_arena *arena, const void *text, size_t len)
{
    char *p = alloc(arena, len + 1);
    if (p == NULL) {
        return NULL;
    }
    p[len] = '\0';
    return len != 0 ? memcpy(p, text, len) : p;
}

char *chassis_arena_strdup(struct chassis_arena *arena, const char *text)
{
    return text != NULL ? chassis_arena_strndup(arena, text, strlen(text)) : NULL;
}

char *chassis_arena_printf(struct chassis_arena *arena, const char *format, ...)
{
    va_list args, again;
    va_start(args, format);
    va_copy(again, args);
    int n = vsnprintf(NULL, 0, format, args);
    va_end(args);
    CHASSIS_ASSERT(n >= 0);
    char *p = chassis_arena_alloc(arena, (size_t)n + 1);
    if (p != NULL) {
        vsnprintf(p, (size_t)n + 1, format, again);
    }
    va_end(again);
    return p;
}

struct chassis_view chassis_arena_copy(struct chassis_arena *arena, struct chassis_view view)
{
    const char *p = chassis_arena_strndup(arena, view.data, view.len);
    return chassis_view(p, p != NULL ? view.len : 0);
}
