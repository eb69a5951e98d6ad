#include "catalyst/broker/positions.h"

#include <stdlib.h>

#include "base/assert.h"

void cat_positions_fini(struct positions *p)
{
    free(p->slots);
    *p = (struct positions){0};
}

static uint32_t first_slot(const struct positions *p, uint32_t stream)
{
    return (uint32_t)(stream * 0x9e3779b97f4a7c15ULL >> 32) & (p->cap - 1);
}

struct position *cat_positions_find(struct positions *p, uint32_t stream)
{
    if (p->n == 0) {
        return NULL;
    }
    for (uint32_t i = first_slot(p, stream); p->slots[i].stream != 0; i = (i + 1) & (p->cap - 1)) {
        if (p->slots[i].stream == stream) {
            return &p->slots[i];
        }
    }
    return NULL;
}

static void put(struct positions *p, struct position position)
{
    uint32_t i = first_slot(p, position.stream);
    while (p->slots[i].stream != 0) {
        i = (i + 1) & (p->cap - 1);
    }
    p->slots[i] = position;
}

void cat_positions_add(struct positions *p, uint32_t stream, uint64_t next)
{
    if ((p->n + 1) * 2 > p->cap) {
        struct positions before = *p;
        p->cap = before.cap != 0 ? before.cap * 2 : 16;
        p->slots = chassis_base_zalloc(p->cap * sizeof *p->slots);
        for (uint32_t i = 0; i < before.cap; i++) {
            if (before.slots[i].stream != 0) {
                put(p, before.slots[i]);
            }
        }
        free(before.slots);
    }
    put(p, (struct position){stream, next});
    p->n++;
}

void cat_positions_remove(struct positions *p, uint32_t stream)
{
    const struct position *at = cat_positions_find(p, stream);
    if (at == NULL) {
        return;
    }
    uint32_t mask = p->cap - 1, i = (uint32_t)(at - p->slots);
    for (uint32_t j = (i + 1) & mask; p->slots[j].stream != 0; j = (j + 1) & mask) {
        if (((j - first_slot(p, p->slots[j].stream)) & mask) >= ((j - i) & mask)) {
            p->slots[i] = p->slots[j];
            i = j;
        }
    }
    p->slots[i].stream = 0;
    if (--p->n == 0) {
        cat_positions_fini(p);
    }
}

struct position *cat_positions_any(struct positions *p)
{
    if (p->n == 0) {
        return NULL;
    }
    uint32_t i = p->cursor & (p->cap - 1);
    while (p->slots[i].stream == 0) {
        i = (i + 1) & (p->cap - 1);
    }
    p->cursor = i + 1;
    return &p->slots[i];
}
