/* The size index: how many bytes a stream has from a sequence on. It serves limits on bytes.
 * It keeps a few marks, which reach back as far as the limit. Between two marks lies one event,
 * or at most `spacing` bytes: about 3 % of the limit.
 *
 * Invariants: at most SIZE_INDEX_MARKS marks, rising. Threads: one owner.
 */
#ifndef CAT_BROKER_SIZE_INDEX_H
#define CAT_BROKER_SIZE_INDEX_H

#include <stddef.h>
#include <stdint.h>

enum { SIZE_INDEX_MARKS = 64 };

struct size_mark {
    uint64_t sequence, bytes; /* bytes counted before the sequence */
    uint64_t largest;         /* event between this mark and the next */
};
struct size_index {
    struct size_mark marks[SIZE_INDEX_MARKS];
    uint32_t n;
    uint64_t bytes, last; /* total bytes, counted through sequence `last` */
    uint64_t spacing;     /* of the marks, in bytes */
};

/* Starts empty. The next event is `first`. */
void cat_size_index_init(struct size_index *size_index, uint64_t first, uint64_t limit);
/* Counts one more event at the end. */
void cat_size_index_add(struct size_index *size_index, uint64_t bytes);
/* The events before `first` were removed. */
void cat_size_index_trim(struct size_index *size_index, uint64_t first);
/* The first sequence such that it and all later events take at most `bytes` (up to the limit).
 * With mixed sizes the result may be early by `spacing` bytes. It is never late. */
uint64_t cat_size_index_at(const struct size_index *size_index, uint64_t bytes);

#endif
