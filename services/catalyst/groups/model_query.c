/* Questions to a consumer state, which change nothing. */
#include "catalyst/groups/model.h"

bool cat_state_key_busy(const struct cat_state *p, uint32_t key)
{
    return p->rules.ordered && key != 0 && cat_keys_first(&p->keys, key) != NULL;
}

uint64_t cat_state_floor(const struct cat_state *p)
{
    return p->n_slots != 0 ? p->slots[p->head].sequence : p->next;
}

uint64_t cat_state_oldest_due(const struct cat_state *p)
{
    for (size_t i = p->head; i < p->head + p->n_slots; i++) {
        const struct cat_entry *e = p->slots[i].entry;
        if (e != NULL && e->state != CAT_ENTRY_BLOCKED &&
            (e->state != CAT_ENTRY_WAITING || e->attempts != 0 || e->unclaimed)) {
            return e->sequence;
        }
    }
    return p->next;
}

uint64_t cat_state_due(const struct cat_state *p)
{
    const struct cat_entry *e = chassis_heap_top(&p->due);
    return e != NULL ? e->due_ns : UINT64_MAX;
}

uint32_t cat_state_entries_max(const struct cat_state *p)
{
    uint32_t max = p->rules.in_flight_max;
    return max + (max > CAT_STATE_BEHIND_MIN ? max : CAT_STATE_BEHIND_MIN);
}

void cat_state_each(const struct cat_state *p, uint64_t now,
                    void (*each)(void *data, const struct cat_state_item *item), void *data)
{
    for (size_t i = p->head; i < p->head + p->n_slots; i++) {
        const struct cat_entry *e = p->slots[i].entry;
        if (e == NULL) {
            continue;
        }
        bool waits = e->state == CAT_ENTRY_WAITING || e->state == CAT_ENTRY_BLOCKED;
        struct cat_state_item item = {
            .sequence = e->sequence,
            .wait_ns = waits && !e->by_centre && e->due_ns > now ? e->due_ns - now : 0,
            .first_ms = e->first_ms,
            .letter = e->letter,
            .key = e->key.hash,
            .attempts = e->attempts,
            .cause = e->cause,
            .by_wall_clock = waits && e->by_wall_clock,
        };
        each(data, &item);
    }
}
