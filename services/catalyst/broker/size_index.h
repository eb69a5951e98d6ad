/* The size index: how many bytes a stream has from a sequence on. It serves limits on bytes.
 * It keeps a few marks. Between two marks, events are taken to be of equal size.
 *
 * Invariants: at most SIZE_INDEX_MARKS marks, rising. Threads: one owner.
 */
#ifndef CAT_BROKER_SIZE_INDEX_H
#define CAT_BROKER_SIZE_INDEX_H

#include <stddef.h>
#include <stdint.h>

enum { SIZE_INDEX_MARKS = 64 };

struct size_mark {
    uint64_t sequence, bytes; /* before the sequence, since the beginning of the count */
};
struct size_index {
    struct size_mark *marks; /* NULL: nobody has asked yet */
    uint32_t n;
    uint64_t bytes, last;          /* of all counted, up to this sequence */
    uint64_t spacing, spacing_min; /* of the marks, in bytes */
};

/* Begin: events first … last take `bytes`. */
void cat_size_index_init(struct size_index *size_index, uint64_t first, uint64_t last,
                         uint64_t bytes, uint64_t spacing);
void cat_size_index_fini(struct size_index *size_index);
/* One more event behind the last. */
void cat_size_index_add(struct size_index *size_index, uint64_t bytes);
/* Those before `first` are gone. */
void cat_size_index_trim(struct size_index *size_index, uint64_t first);
/* The first sequence from which on all take at most `bytes`. */
uint64_t cat_size_index_at(const struct size_index *size_index, uint64_t bytes);

#endif
