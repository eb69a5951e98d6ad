#include "drasi/machine/omissions.h"

bool drs_omissions_add(struct record_list *list, struct drs_omission omission,
                       struct chassis_arena *arena)
{
    const struct drs_omission *old = list->items;
    bool fits = omission.label.len <= DRS_WORD_MAX && omission.property.len <= DRS_WORD_MAX;
    for (size_t i = 0; i < list->n; i++) {
        if (old[i].label.len == 0 || (chassis_view_eq(old[i].label, omission.label) &&
                                      chassis_view_eq(old[i].property, omission.property))) {
            return false;
        }
    }
    struct drs_omission *items = DRS_NEW(arena, struct drs_omission, list->n + 1);
    for (size_t i = 0; i < list->n; i++) {
        items[i] = old[i];
    }
    items[list->n] = (struct drs_omission){0};
    if (fits && list->n < DRS_OMISSIONS_MAX) {
        items[list->n] = (struct drs_omission){chassis_arena_copy(arena, omission.label),
                                               chassis_arena_copy(arena, omission.property)};
    }
    *list = (struct record_list){items, list->n + 1};
    return true;
}

bool drs_omissions_remove(struct record_list *list, struct chassis_view label,
                          struct chassis_arena *arena)
{
    const struct drs_omission *old = list->items;
    size_t n = 0;
    while (n < list->n && !chassis_view_eq(old[n].label, label)) {
        n++;
    }
    if (n == list->n) {
        return false;
    }
    struct drs_omission *items = DRS_NEW(arena, struct drs_omission, list->n);
    n = 0;
    for (size_t i = 0; i < list->n; i++) {
        if (!chassis_view_eq(old[i].label, label)) {
            items[n++] = old[i];
        }
    }
    *list = (struct record_list){items, n};
    return true;
}

/* As drs_change_validate counts. */
static size_t size_of(struct drs_value value)
{
    size_t bytes = 2;
    if (value.type == DRS_TEXT || value.type == DRS_DECIMAL) {
        return bytes + value.text.len;
    }
    for (size_t i = 0; value.type == DRS_LIST && i < value.list.count; i++) {
        bytes += size_of(value.list.items[i]);
    }
    for (size_t i = 0; value.type == DRS_MAP && i < value.map.count; i++) {
        bytes += 2 + value.map.entries[i].key.len + size_of(value.map.entries[i].value);
    }
    bool plain = value.type == DRS_NULL || value.type == DRS_BOOLEAN || value.type == DRS_LIST ||
                 value.type == DRS_MAP;
    return plain ? bytes : bytes + 6;
}

bool drs_omit_largest(struct drs_element *node, struct chassis_arena *arena,
                      struct drs_omission *ret_omission)
{
    struct drs_map old = node->properties;
    if (node->labels.count != 1 ||
        node->id.len + 1 + node->labels.items[0].len + size_of(drs_map_value(old)) <=
            DRS_ELEMENT_BYTES_MAX) {
        return false;
    }
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, old.count);
    size_t largest = old.count, most = size_of(drs_null());
    for (size_t i = 0; i < old.count; i++) {
        size_t bytes = size_of(old.entries[i].value);
        entries[i] = old.entries[i];
        largest = bytes > most ? i : largest;
        most = bytes > most ? bytes : most;
    }
    if (largest == old.count) {
        return false;
    }
    entries[largest].value = drs_null();
    node->properties.entries = entries;
    *ret_omission = (struct drs_omission){node->labels.items[0], entries[largest].key};
    return true;
}
