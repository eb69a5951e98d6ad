/* Finds mistakes with the memory of arenas.
 *
 * In a program with AddressSanitizer, each allocation from a block is followed by a red zone. The
 * references to the sanitizer are weak, so one build of the library serves programs with and without
 * it. The memory `first` of an arena is never checked.
 * Threads: any.
 */
#ifndef CHASSIS_BASE_ARENA_CHECKS_H
#define CHASSIS_BASE_ARENA_CHECKS_H

#include <chassis/arena.h>

__attribute__((weak)) void asan_poison(const volatile void *memory,
                                       size_t len) __asm__("__asan_poison_memory_region");
__attribute__((weak)) void asan_unpoison(const volatile void *memory,
                                         size_t len) __asm__("__asan_unpoison_memory_region");

/* Set by the test kit before it starts threads: takes a block in the place of free(). */
extern void (*chassis_arena_free_hook)(void *block, size_t len);

static inline bool arena_has_sanitizer(void)
{
    return asan_poison != NULL;
}

/* As chassis_arena_init, for an arena that a service's code sees. If mistakes are looked for,
 * `first` stays unused. */
static inline void arena_init_checked(struct chassis_arena *arena, void *first, size_t first_len,
                                      size_t limit)
{
    bool checked = arena_has_sanitizer() || chassis_arena_free_hook != NULL;
    chassis_arena_init(arena, checked ? NULL : first, first_len, limit);
}

#endif
