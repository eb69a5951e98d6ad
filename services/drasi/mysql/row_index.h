/* Rows in memory, found by their ids and by each of a fixed number of keys.
 *
 * Invariants: only the hashes of keys are kept, so the caller checks a row that it finds by one.
 * Threads: one owner. Ownership: all is copied; a result lives until the next change.
 */
#ifndef DRS_MYSQL_ROW_INDEX_H
#define DRS_MYSQL_ROW_INDEX_H

#include <stdbool.h>

#include "base/table.h"
#include "base/view.h"

struct my_row_index {
    size_t n_keys;
    size_t bytes; /* of memory, roughly */
    uint8_t secret[16];
    struct chassis_table rows, groups;
};

struct my_indexed_row {
    struct chassis_view id, values;
};

void my_row_index_init(struct my_row_index *index, size_t n_keys);
void my_row_index_fini(struct my_row_index *index);

/* Replaces the row with that id. It cannot be found by a key that is empty. */
void my_row_index_put(struct my_row_index *index, struct my_indexed_row row,
                      const struct chassis_view *keys);
void my_row_index_remove(struct my_row_index *index, struct chassis_view id);
/* Any row whose key number `k` is `key`. False if there is none. */
bool my_row_index_find(const struct my_row_index *index, size_t k, struct chassis_view key,
                       struct my_indexed_row *ret_row);

#endif
