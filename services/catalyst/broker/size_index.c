#include "catalyst/broker/size_index.h"

#include <string.h>

void cat_size_index_init(struct size_index *w, uint64_t first, uint64_t spacing)
{
    w->marks[0] = (struct size_mark){first, 0};
    w->n = 1;
    w->bytes = 0;
    w->last = first - 1;
    w->spacing = w->spacing_min = spacing != 0 ? spacing : 1;
}

/* Drops every second mark, but keeps the first and the last. */
static void thin(struct size_index *w)
{
    uint32_t n = 1;
    for (uint32_t i = 2; i + 1 < w->n; i += 2) {
        w->marks[n++] = w->marks[i];
    }
    w->marks[n++] = w->marks[w->n - 1];
    w->n = n;
    w->spacing *= 2;
}

void cat_size_index_add(struct size_index *w, uint64_t bytes)
{
    w->bytes += bytes;
    w->last++;
    if (w->bytes - w->marks[w->n - 1].bytes >= w->spacing) {
        if (w->n == SIZE_INDEX_MARKS) {
            thin(w);
        }
        w->marks[w->n++] = (struct size_mark){w->last + 1, w->bytes};
    }
}

void cat_size_index_trim(struct size_index *w, uint64_t first)
{
    uint32_t gone = 0;
    while (gone + 1 < w->n && w->marks[gone + 1].sequence <= first) {
        gone++;
    }
    w->n -= gone;
    memmove(w->marks, w->marks + gone, w->n * sizeof *w->marks);
    if (gone != 0 && w->spacing > w->spacing_min && w->n < SIZE_INDEX_MARKS / 2) {
        w->spacing /= 2;
    }
}

uint64_t cat_size_index_at(const struct size_index *w, uint64_t bytes)
{
    if (w->bytes - w->marks[0].bytes <= bytes) {
        return w->marks[0].sequence;
    }
    uint64_t before = w->bytes - bytes; /* bytes that must precede the result */
    uint32_t low = 0, high = w->n;
    while (low < high) { /* find the first mark with at least that many bytes before it */
        uint32_t mid = (low + high) / 2;
        if (w->marks[mid].bytes < before) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    struct size_mark to = low < w->n ? w->marks[low] : (struct size_mark){w->last + 1, w->bytes};
    struct size_mark from = w->marks[low != 0 ? low - 1 : 0];
    if (to.bytes <= from.bytes) {
        return to.sequence;
    }
    double part = (double)(before - from.bytes) / (double)(to.bytes - from.bytes);
    uint64_t more = (uint64_t)(part * (double)(to.sequence - from.sequence) + 0.999999);
    return from.sequence + more < to.sequence ? from.sequence + more : to.sequence;
}
