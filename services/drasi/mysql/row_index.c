#include "drasi/mysql/row_index.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/list.h"
#include "base/prng.h"
#include "base/siphash.h"

enum { OVERHEAD_BYTES = 24 }; /* of the allocator and the table, for each item */

/* Its id and its values follow its links. */
struct row {
    struct chassis_table_link link;
    uint32_t id_len, values_len;
    struct chassis_list in_group[]; /* for each key */
};

/* The rows that have the same key. It is never empty. */
struct group {
    struct chassis_table_link link;
    uint64_t hash;
    size_t k;
    struct chassis_list rows;
};

void my_row_index_init(struct my_row_index *index, size_t n_keys)
{
    *index = (struct my_row_index){.n_keys = n_keys};
    chassis_base_random_bytes(index->secret, sizeof index->secret);
}

void my_row_index_fini(struct my_row_index *index)
{
    chassis_table_fini(&index->rows, free);
    chassis_table_fini(&index->groups, free);
    index->bytes = 0;
}

static uint64_t hash_of(const struct my_row_index *index, struct chassis_view bytes)
{
    uint64_t hash[2];
    chassis_siphash(index->secret, &bytes, 1, hash);
    return hash[0];
}

static struct my_indexed_row content_of(const struct my_row_index *index, const struct row *row)
{
    const uint8_t *id = (const uint8_t *)(row->in_group + index->n_keys);
    return (struct my_indexed_row){{id, row->id_len}, {id + row->id_len, row->values_len}};
}

static size_t size_of(const struct my_row_index *index, struct my_indexed_row content)
{
    return sizeof(struct row) + index->n_keys * sizeof(struct chassis_list) + content.id.len +
           content.values.len;
}

static struct group *find_group(const struct my_row_index *index, size_t k, uint64_t hash)
{
    struct group *group = chassis_table_chain(&index->groups, (uint32_t)hash);
    while (group != NULL && (group->hash != hash || group->k != k)) {
        group = group->link.next;
    }
    return group;
}

static void join_group(struct my_row_index *index, struct row *row, size_t k, uint64_t hash)
{
    struct group *group = find_group(index, k, hash);
    if (group == NULL) {
        group = chassis_base_alloc(sizeof *group);
        *group = (struct group){.hash = hash, .k = k};
        chassis_list_init(&group->rows);
        chassis_table_add(&index->groups, &group->link, (uint32_t)hash);
        index->bytes += sizeof *group + OVERHEAD_BYTES;
    }
    chassis_list_append(&group->rows, &row->in_group[k]);
}

static void leave_group(struct my_row_index *index, struct chassis_list *link)
{
    struct chassis_list *next = link->next;
    chassis_list_remove(link);
    if (next != link && chassis_list_empty(next)) { /* only the head is left */
        struct group *group = chassis_list_entry(next, struct group, rows);
        chassis_table_remove(&index->groups, &group->link);
        index->bytes -= sizeof *group + OVERHEAD_BYTES;
        free(group);
    }
}

void my_row_index_remove(struct my_row_index *index, struct chassis_view id)
{
    struct row *row = chassis_table_chain(&index->rows, (uint32_t)hash_of(index, id));
    while (row != NULL && !chassis_view_eq(content_of(index, row).id, id)) {
        row = row->link.next;
    }
    if (row == NULL) {
        return;
    }
    for (size_t k = 0; k < index->n_keys; k++) {
        leave_group(index, &row->in_group[k]);
    }
    chassis_table_remove(&index->rows, &row->link);
    index->bytes -= size_of(index, content_of(index, row)) + OVERHEAD_BYTES;
    free(row);
}

void my_row_index_put(struct my_row_index *index, struct my_indexed_row content,
                      const struct chassis_view *keys)
{
    my_row_index_remove(index, content.id);
    struct row *row = chassis_base_alloc(size_of(index, content));
    row->id_len = (uint32_t)content.id.len;
    row->values_len = (uint32_t)content.values.len;
    memcpy(mempcpy(row->in_group + index->n_keys, content.id.data, content.id.len),
           content.values.data, content.values.len);
    for (size_t k = 0; k < index->n_keys; k++) {
        chassis_list_init(&row->in_group[k]);
        if (keys[k].len != 0) {
            join_group(index, row, k, hash_of(index, keys[k]));
        }
    }
    chassis_table_add(&index->rows, &row->link, (uint32_t)hash_of(index, content.id));
    index->bytes += size_of(index, content) + OVERHEAD_BYTES;
}

bool my_row_index_find(const struct my_row_index *index, size_t k, struct chassis_view key,
                       struct my_indexed_row *ret_row)
{
    const struct group *group = find_group(index, k, hash_of(index, key));
    if (group == NULL) {
        return false;
    }
    *ret_row = content_of(index, chassis_list_entry(group->rows.next - k, struct row, in_group));
    return true;
}
