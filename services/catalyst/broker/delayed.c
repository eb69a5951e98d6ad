#include "catalyst/broker/delayed.h"

#include <stdlib.h>

#include "base/assert.h"

void cat_delayed_fini(struct delayed *l)
{
    free(l->heap);
    *l = (struct delayed){0};
}

static void swap(struct delayed *l, uint32_t a, uint32_t b)
{
    struct delayed_event event = l->heap[a];
    l->heap[a] = l->heap[b];
    l->heap[b] = event;
}

/* Events that are due at the same time keep their order. */
static bool is_before(const struct delayed *l, uint32_t a, uint32_t b)
{
    const struct delayed_event *x = &l->heap[a], *y = &l->heap[b];
    return x->due_ns != y->due_ns ? x->due_ns < y->due_ns : x->sequence < y->sequence;
}

static void up(struct delayed *l, uint32_t i)
{
    while (i != 0 && is_before(l, i, (i - 1) / 2)) {
        swap(l, i, (i - 1) / 2);
        i = (i - 1) / 2;
    }
}

static void down(struct delayed *l, uint32_t i)
{
    for (;;) {
        uint32_t least = i;
        for (uint32_t child = 2 * i + 1; child <= 2 * i + 2 && child < l->n; child++) {
            least = is_before(l, child, least) ? child : least;
        }
        if (least == i) {
            return;
        }
        swap(l, i, least);
        i = least;
    }
}

static void find_lowest(struct delayed *l)
{
    l->lowest = UINT64_MAX;
    for (uint32_t i = 0; i < l->n; i++) {
        l->lowest = l->heap[i].sequence < l->lowest ? l->heap[i].sequence : l->lowest;
    }
}

void cat_delayed_add(struct delayed *l, struct delayed_event event)
{
    CHASSIS_ASSERT(!cat_delayed_full(l));
    if (l->n == l->cap) {
        l->cap = l->cap != 0 ? l->cap * 2 : 8;
        l->heap = chassis_base_realloc(l->heap, l->cap * sizeof *l->heap);
    }
    l->lowest = l->n == 0 || event.sequence < l->lowest ? event.sequence : l->lowest;
    l->heap[l->n] = event;
    up(l, l->n++);
}

void cat_delayed_pin(struct delayed *l)
{
    l->heap[0].due_ns = 0;
    l->heap[0].by_wall_clock = l->heap[0].by_centre = false;
}

void cat_delayed_pop(struct delayed *l)
{
    CHASSIS_ASSERT(l->n != 0);
    uint64_t sequence = l->heap[0].sequence;
    l->heap[0] = l->heap[--l->n];
    down(l, 0);
    if (sequence == l->lowest) {
        find_lowest(l);
    }
    if (l->n == 0) {
        cat_delayed_fini(l);
    }
}

static void order(struct delayed *l)
{
    for (uint32_t i = l->n / 2; i-- > 0;) {
        down(l, i);
    }
}

void cat_delayed_clock_set(struct delayed *l, int64_t by_ns)
{
    for (uint32_t i = 0; i < l->n; i++) {
        int64_t *due_ns = &l->heap[i].due_ns;
        if (l->heap[i].by_wall_clock && __builtin_sub_overflow(*due_ns, by_ns, due_ns)) {
            *due_ns = INT64_MAX; /* still out of range */
        }
    }
    order(l);
}

void cat_delayed_centre_time_changed(struct delayed *l)
{
    for (uint32_t i = 0; i < l->n; i++) {
        if (l->heap[i].by_centre) {
            l->heap[i].due_ns = 1; /* behind one that is pinned */
        }
    }
    order(l);
}

void cat_delayed_drop_stream(struct delayed *l, uint32_t stream)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < l->n; i++) {
        if (l->heap[i].stream != stream) {
            l->heap[n++] = l->heap[i];
        }
    }
    l->n = n;
    order(l);
    find_lowest(l);
}
