#include "catalyst/broker/size_index.h"

#include <string.h>
#include <sys/param.h>

void cat_size_index_init(struct size_index *w, uint64_t first, uint64_t limit)
{
    w->marks[0] = (struct size_mark){.sequence = first};
    w->n = 1;
    w->bytes = 0;
    w->last = first - 1;
    /* Two stretches in a row exceed the spacing, so a full index can spare its oldest mark. */
    w->spacing = limit / (SIZE_INDEX_MARKS / 2 - 1);
}

void cat_size_index_add(struct size_index *w, uint64_t bytes)
{
    struct size_mark *newest = &w->marks[w->n - 1];
    if (newest->sequence <= w->last && w->bytes + bytes - newest->bytes > w->spacing) {
        if (w->n == SIZE_INDEX_MARKS) {
            cat_size_index_trim(w, w->marks[1].sequence);
        }
        newest = &w->marks[w->n++];
        *newest = (struct size_mark){.sequence = w->last + 1, .bytes = w->bytes};
    }
    newest->largest = MAX(newest->largest, bytes);
    w->bytes += bytes;
    w->last++;
}

void cat_size_index_trim(struct size_index *w, uint64_t first)
{
    uint32_t gone = 0;
    while (gone + 1 < w->n && w->marks[gone + 1].sequence <= first) {
        gone++;
    }
    w->n -= gone;
    memmove(w->marks, w->marks + gone, w->n * sizeof *w->marks);
}

uint64_t cat_size_index_at(const struct size_index *w, uint64_t bytes)
{
    if (w->bytes - w->marks[0].bytes <= bytes) {
        return w->marks[0].sequence;
    }
    if (bytes == 0) {
        return w->last + 1;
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
    const struct size_mark *from = &w->marks[low - 1];
    return from->sequence + howmany(before - from->bytes, from->largest);
}
