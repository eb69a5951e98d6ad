/* Plain C arrays.
 *
 * Threads: any. Ownership: the caller frees a grown array with free().
 */
#ifndef CHASSIS_BASE_ARRAY_H
#define CHASSIS_BASE_ARRAY_H

#include <stdint.h>

#include "base/assert.h"

#define ARRAY_LEN(array) (sizeof(array) / sizeof(array)[0])

/* Returns `items` with room for `n` elements of `size` bytes. The capacity doubles from 4.
 *
 *     l->items = array_grow(l->items, &l->cap, l->n + 1, sizeof *l->items);
 */
static inline void *array_grow(void *items, size_t *cap, size_t n, size_t size)
{
    if (n <= *cap) {
        return items;
    }
    CHASSIS_ASSERT(n <= SIZE_MAX / 2 / size);
    while (*cap < n) {
        *cap = *cap != 0 ? *cap * 2 : 4;
    }
    return chassis_base_realloc(items, *cap * size);
}

#endif
