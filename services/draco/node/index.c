#include "draco/node/index.h"

#include <search.h>
#include <stdlib.h>

#include "base/assert.h"

static int compare(const void *a, const void *b)
{
    return chassis_view_cmp(((const struct draco_entry *)a)->key,
                            ((const struct draco_entry *)b)->key);
}

void draco_index_init(struct draco_index *index)
{
    *index = (struct draco_index){0};
    chassis_list_init(&index->all);
}

void draco_index_clear(struct draco_index *index)
{
    tdestroy(index->tree, free);
    draco_index_init(index);
}

void *draco_index_find(const struct draco_index *index, struct chassis_view key)
{
    void **found = tfind(&(struct draco_entry){.key = key}, &index->tree, compare);
    return found != NULL ? *found : NULL;
}

void *draco_index_add(struct draco_index *index, struct chassis_view key, size_t size)
{
    struct draco_entry *entry = chassis_base_zalloc(size + key.len);
    entry->key = chassis_view(memcpy((char *)entry + size, key.data, key.len), key.len);
    void **added = tsearch(entry, &index->tree, compare);
    CHASSIS_ASSERT(added != NULL && *added == entry);
    chassis_list_append(&index->all, &entry->link);
    index->n++;
    return entry;
}

void draco_index_remove(struct draco_index *index, void *element)
{
    tdelete(element, &index->tree, compare);
    chassis_list_remove(element);
    index->n--;
    free(element);
}
