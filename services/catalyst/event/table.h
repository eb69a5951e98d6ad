/* A hash table with chaining. Its links are embedded in the items, as their first member.
 * The table knows only hashes: the caller walks a chain and compares the keys.
 *
 * Invariants: there are at least as many chains as items.
 * Threads: one owner. Ownership: the items are the caller's.
 */
#ifndef CAT_EVENT_TABLE_H
#define CAT_EVENT_TABLE_H

#include <stdint.h>

struct cat_table_link {
    void *next; /* item of the same chain */
    uint32_t hash;
};
struct cat_table {
    void **chains;
    uint32_t n, n_chains; /* the latter is a power of two */
};

void cat_table_init(struct cat_table *table);
void cat_table_fini(struct cat_table *table, void (*free_item)(void *item));
/* The first item of the chain for `hash`, or NULL. The low bits choose the chain. */
static inline void *cat_table_chain(const struct cat_table *table, uint32_t hash)
{
    return table->chains[hash & (table->n_chains - 1)];
}
void cat_table_add(struct cat_table *table, struct cat_table_link *link, uint32_t hash);
/* The item must be in the table. */
void cat_table_remove(struct cat_table *table, const struct cat_table_link *link);

#endif
