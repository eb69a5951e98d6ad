/* Things in memory that are found by a key and can be walked in the order in which they came.
 *
 * A balanced tree holds them, so no choice of keys makes it slow.
 * Threads: none of its own. Ownership: the index allocates its elements and their keys.
 */
#ifndef DRACO_NODE_INDEX_H
#define DRACO_NODE_INDEX_H

#include <chassis/buf.h>

#include "base/list.h"

/* The first member of every element. So a link of `all` is also the address of its element. */
struct draco_entry {
    struct chassis_list link;
    struct chassis_view key;
};
struct draco_index {
    struct chassis_list all;
    size_t n;
    void *tree;
};

void draco_index_init(struct draco_index *index);
/* Frees all elements. The index can be used again. */
void draco_index_clear(struct draco_index *index);
/* NULL if there is none. */
void *draco_index_find(const struct draco_index *index, struct chassis_view key);
/* A zeroed element of `size` bytes. The key must be new. */
void *draco_index_add(struct draco_index *index, struct chassis_view key, size_t size);
void draco_index_remove(struct draco_index *index, void *element);

#endif
