#include "catalyst/groups/ranges.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"

void cat_ranges_fini(struct cat_ranges *ranges)
{
    free(ranges->items);
    *ranges = (struct cat_ranges){0};
}

/* The first range that ends at or after `sequence`. */
static size_t find(const struct cat_ranges *ranges, uint64_t sequence)
{
    size_t low = 0, high = ranges->n;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (ranges->items[mid].to < sequence) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

bool cat_ranges_has(const struct cat_ranges *ranges, uint64_t sequence)
{
    size_t i = find(ranges, sequence);
    return i < ranges->n && ranges->items[i].from <= sequence;
}

bool cat_ranges_add(struct cat_ranges *ranges, uint64_t from, uint64_t to)
{
    CHASSIS_ASSERT(from != 0 && from <= to && to != UINT64_MAX);
    size_t first = find(ranges, from - 1), after = first; /* ranges it touches: first … after - 1 */
    while (after < ranges->n && ranges->items[after].from <= to + 1) {
        from = ranges->items[after].from < from ? ranges->items[after].from : from;
        to = ranges->items[after].to > to ? ranges->items[after].to : to;
        after++;
    }
    if (after == first && ranges->n == CAT_RANGES_MAX) {
        return false;
    }
    ranges->items = array_grow(ranges->items, &ranges->cap, ranges->n + 1, sizeof *ranges->items);
    memmove(&ranges->items[first + 1], &ranges->items[after],
            (ranges->n - after) * sizeof *ranges->items);
    ranges->n -= after - first;
    ranges->n++;
    ranges->items[first] = (struct cat_range){from, to};
    return true;
}

void cat_ranges_cut(struct cat_ranges *ranges, uint64_t below)
{
    size_t first = find(ranges, below);
    if (first == ranges->n) {
        cat_ranges_fini(ranges);
        return;
    }
    memmove(ranges->items, &ranges->items[first], (ranges->n - first) * sizeof *ranges->items);
    ranges->n -= first;
    if (ranges->items[0].from < below) {
        ranges->items[0].from = below;
    }
}

uint64_t cat_ranges_count(const struct cat_ranges *ranges)
{
    uint64_t count = 0;
    for (size_t i = 0; i < ranges->n; i++) {
        count += ranges->items[i].to - ranges->items[i].from + 1;
    }
    return count;
}
