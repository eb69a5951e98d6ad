/* Values, rows and events as protobuf messages. */
#include <inttypes.h>

#include "drasi/formats/formats.h"
#include "drasi/language/decimal.h"

#define KIND(name) GOOGLE__PROTOBUF__VALUE__KIND_##name##_VALUE

static char *time_text(struct drs_value value, struct chassis_arena *arena)
{
    struct chassis_buf text = {0};
    drs_time_print(value, &text);
    char *copy = chassis_arena_text(arena, chassis_buf_view(&text));
    chassis_buf_fini(&text);
    return copy;
}

static Google__Protobuf__Value *value_message(struct drs_value v, struct chassis_arena *arena)
{
    const int64_t exact = INT64_C(1) << 53;
    Google__Protobuf__Value *m = chassis_message_new(arena, &google__protobuf__value__descriptor);
    if (v.type == DRS_NULL) {
        m->kind_case = KIND(NULL);
    } else if (v.type == DRS_BOOLEAN) {
        m->kind_case = KIND(BOOL);
        m->bool_value = v.boolean;
    } else if (v.type == DRS_INTEGER && (v.integer > exact || v.integer < -exact)) {
        m->kind_case = KIND(STRING);
        m->string_value = chassis_arena_printf(arena, "%" PRId64, v.integer);
    } else if (v.type == DRS_DECIMAL && (drs_decimal_order(v, drs_integer(exact)) > 0 ||
                                         drs_decimal_order(v, drs_integer(-exact)) < 0)) {
        m->kind_case = KIND(STRING);
        m->string_value = chassis_arena_text(arena, v.text);
    } else if (drs_is_number(v)) {
        m->kind_case = KIND(NUMBER);
        m->number_value = drs_real_of(v);
    } else if (v.type == DRS_MAP || drs_is_element(v)) {
        m->kind_case = KIND(STRUCT);
        m->struct_value = drs_map_message(v.type == DRS_MAP ? v.map : v.element->properties, arena);
    } else if (v.type == DRS_LIST) {
        m->kind_case = KIND(LIST);
        m->list_value = chassis_message_new(arena, &google__protobuf__list_value__descriptor);
        m->list_value->values = DRS_NEW(arena, Google__Protobuf__Value *, v.list.count);
        m->list_value->n_values = v.list.count;
        for (size_t i = 0; i < v.list.count; i++) {
            m->list_value->values[i] = value_message(v.list.items[i], arena);
        }
    } else {
        m->kind_case = KIND(STRING);
        m->string_value =
            v.type == DRS_TEXT ? chassis_arena_text(arena, v.text) : time_text(v, arena);
    }
    return m;
}

static Google__Protobuf__Struct *struct_new(size_t n, struct chassis_arena *arena)
{
    Google__Protobuf__Struct *m = chassis_message_new(arena, &google__protobuf__struct__descriptor);
    m->fields = DRS_NEW(arena, Google__Protobuf__Struct__FieldsEntry *, n);
    return m;
}

static void struct_add(Google__Protobuf__Struct *m, struct chassis_view key, struct drs_value value,
                       struct chassis_arena *arena)
{
    Google__Protobuf__Struct__FieldsEntry *entry =
        chassis_message_new(arena, &google__protobuf__struct__fields_entry__descriptor);
    entry->key = chassis_arena_text(arena, key);
    entry->value = value_message(value, arena);
    m->fields[m->n_fields++] = entry;
}

Google__Protobuf__Struct *drs_map_message(struct drs_map map, struct chassis_arena *arena)
{
    Google__Protobuf__Struct *m = struct_new(map.count, arena);
    for (size_t i = 0; i < map.count; i++) {
        struct_add(m, map.entries[i].key, map.entries[i].value, arena);
    }
    return m;
}

Google__Protobuf__Struct *drs_row_message(const struct drs_header *header,
                                          const struct drs_value *row, struct chassis_arena *arena)
{
    Google__Protobuf__Struct *m = struct_new(header->n, arena);
    for (size_t i = 0; i < header->n; i++) {
        struct_add(m, header->names[i], row[i], arena);
    }
    return m;
}

char **drs_header_names(const struct drs_header *header, struct chassis_arena *arena)
{
    char **names = DRS_NEW(arena, char *, header->n);
    for (size_t i = 0; i < header->n; i++) {
        names[i] = chassis_arena_text(arena, header->names[i]);
    }
    return names;
}

/* The decoder of messages has bounded their depth. */
static struct drs_value value_of(const Google__Protobuf__Value *m, struct chassis_arena *arena)
{
    switch (m != NULL ? (int)m->kind_case : 0) {
    case KIND(BOOL):
        return drs_boolean(m->bool_value);
    case KIND(NUMBER):
        return drs_number(m->number_value);
    case KIND(STRING):
        return drs_text(chassis_view_str(m->string_value));
    case KIND(STRUCT):
        return drs_map_value(drs_map_of_message(m->struct_value, arena));
    case KIND(LIST): {
        struct drs_value *items = DRS_NEW(arena, struct drs_value, m->list_value->n_values);
        for (size_t i = 0; i < m->list_value->n_values; i++) {
            items[i] = value_of(m->list_value->values[i], arena);
        }
        return drs_list(items, m->list_value->n_values);
    }
    default:
        return drs_null();
    }
}

struct drs_map drs_map_of_message(const Google__Protobuf__Struct *m, struct chassis_arena *arena)
{
    size_t n = m != NULL ? m->n_fields : 0;
    struct drs_entry *entries = DRS_NEW(arena, struct drs_entry, n);
    for (size_t i = 0; i < n; i++) {
        entries[i].key = chassis_view_str(m->fields[i]->key);
        entries[i].value = value_of(m->fields[i]->value, arena);
    }
    return drs_map_make(entries, n);
}

static DQ(Update) * update_message(const struct drs_header *header, const struct drs_diff *diff,
                                   struct chassis_arena *arena)
{
    DQ(Update) *m = DQ_NEW(arena, update);
    m->before = drs_row_message(header, diff->before, arena);
    m->after = drs_row_message(header, diff->after, arena);
    m->row_signature = diff->signature;
    m->grouping_keys = DRS_NEW(arena, char *, header->n);
    for (size_t i = 0; i < header->n; i++) {
        if (header->grouping[i]) {
            m->grouping_keys[m->n_grouping_keys++] = m->after->fields[i]->key;
        }
    }
    return m;
}

DQ(Event) * drs_event_message(const char *query, const struct drs_header *header,
                              const struct drs_event *event, struct chassis_arena *arena)
{
    DQ(Event) *m = DQ_NEW(arena, event);
    m->kind = chassis_arena_strdup(arena, event->signal == DRS_SIGNAL_NONE ? "change" : "control");
    m->query_id = chassis_arena_strdup(arena, query);
    m->sequence = event->sequence;
    m->source_time_ms = event->time_ms > 0 ? (uint64_t)event->time_ms : 0;
    if (event->signal != DRS_SIGNAL_NONE) {
        m->control_signal = DQ_NEW(arena, signal);
        m->control_signal->kind = chassis_arena_strdup(arena, drs_signal_text(event->signal));
        return m;
    }
    m->added_results = DRS_NEW(arena, Google__Protobuf__Struct *, event->n);
    m->deleted_results = DRS_NEW(arena, Google__Protobuf__Struct *, event->n);
    m->updated_results = DRS_NEW(arena, DQ(Update) *, event->n);
    m->added_signatures = DRS_NEW(arena, uint64_t, event->n);
    m->deleted_signatures = DRS_NEW(arena, uint64_t, event->n);
    for (size_t i = 0; i < event->n; i++) {
        const struct drs_diff *d = &event->diffs[i];
        if (d->before == NULL) {
            m->added_results[m->n_added_results++] = drs_row_message(header, d->after, arena);
            m->added_signatures[m->n_added_signatures++] = d->signature;
        } else if (d->after == NULL) {
            m->deleted_results[m->n_deleted_results++] = drs_row_message(header, d->before, arena);
            m->deleted_signatures[m->n_deleted_signatures++] = d->signature;
        } else {
            m->updated_results[m->n_updated_results++] = update_message(header, d, arena);
        }
    }
    return m;
}
