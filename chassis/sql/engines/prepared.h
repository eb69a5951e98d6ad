/* The prepared statements of one connection, by a key that holds their text. */
#ifndef CHASSIS_SQL_ENGINES_PREPARED_H
#define CHASSIS_SQL_ENGINES_PREPARED_H

#include <chassis/buf.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/table.h"

/* Further or longer statements are parsed each time. */
enum { PREPARED_MAX = 256, PREPARED_KEY_MAX = 16 << 10 };

struct prepared {
    struct chassis_table_link link;
    union {
        void *handle;
        unsigned number;
    };
    size_t len;
    uint8_t key[];
};

static inline struct prepared *prepared_find(const struct chassis_table *table,
                                             struct chassis_view key)
{
    struct prepared *p = chassis_table_chain(table, (uint32_t)chassis_fnv1a(key.data, key.len));
    while (p != NULL && !chassis_view_eq(chassis_view(p->key, p->len), key)) {
        p = p->link.next;
    }
    return p;
}

static inline struct prepared *prepared_add(struct chassis_table *table, struct chassis_view key)
{
    struct prepared *p = chassis_base_zalloc(sizeof *p + key.len);
    p->len = key.len;
    memcpy(p->key, key.data, key.len);
    chassis_table_add(table, &p->link, (uint32_t)chassis_fnv1a(key.data, key.len));
    return p;
}

#endif
