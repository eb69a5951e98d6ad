/* Estimates the LMDB pages needed for records that are inserted in key order. */
#ifndef CHASSIS_CONSENSUS_PACKING_H
#define CHASSIS_CONSENSUS_PACKING_H

#include <stddef.h>
#include <stdint.h>

struct packing {
    uint64_t pages;
    size_t left; /* free bytes in the newest leaf */
    uint8_t table;
};

static inline void pack(struct packing *p, uint8_t table, size_t key_len, size_t value_len)
{
    enum { PAGE = 4096, HEADER = 16, NODE_HEADER = 8, NODE_MAX = 2038, NUMBER = 8, SLOT = 2 };
    size_t node = NODE_HEADER + key_len + value_len;
    if (node > NODE_MAX) { /* overflow pages; the leaf holds the page number */
        p->pages += (HEADER + value_len + PAGE - 1) / PAGE;
        node = NODE_HEADER + key_len + NUMBER;
    }
    node += (node & 1) + SLOT;
    if (table != p->table || node > p->left) {
        p->pages++;
        p->left = PAGE - HEADER;
        p->table = table;
    }
    p->left -= node;
}

static inline uint64_t packed_bytes(const struct packing *p)
{
    return (p->pages + p->pages / 32 + 64) * 4096; /* including branch pages */
}

#endif
