#include "broker/kafka/filters.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/percent.h"
#include "base/view.h"

#define KEPT PERCENT_UNRESERVED "/"
#define MARK "draft1:"

/* Takes the text before the next separator, and the separator, from `rest`. */
static struct chassis_view cut_part(struct chassis_view *rest, char separator)
{
    const uint8_t *end = rest->len != 0 ? memchr(rest->data, separator, rest->len) : NULL;
    struct chassis_view part =
        end != NULL ? chassis_view(rest->data, (size_t)(end - rest->data)) : *rest;
    *rest = end != NULL ? chassis_view(end + 1, rest->len - part.len - 1) : chassis_view("", 0);
    return part;
}

static struct chassis_view decode_part(struct chassis_arena *arena, struct chassis_view text)
{
    uint8_t *out = chassis_arena_alloc(arena, text.len + 1);
    size_t n = 0;
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t *p = text.data + i;
        if (p[0] == '%' && i + 2 < text.len && isxdigit(p[1]) && isxdigit(p[2])) {
            out[n++] = (uint8_t)strtoul((const char[]){(char)p[1], (char)p[2], '\0'}, NULL, 16);
            i += 2;
        } else {
            out[n++] = p[0];
        }
    }
    return chassis_view(out, n);
}

static struct kafka_filter *parse_item(struct chassis_arena *arena, struct chassis_view item)
{
    struct kafka_filter *filter = chassis_arena_zalloc(arena, sizeof *filter);
    filter->item = chassis_arena_copy(arena, item);
    filter->types = kafka_types_parse(cut_part(&item, ';'));
    filter->types.text = decode_part(arena, filter->types.text);
    size_t room = 1;
    for (size_t i = 0; i < item.len; i++) {
        room += item.data[i] == ';';
    }
    filter->tags = chassis_arena_alloc(arena, room * sizeof *filter->tags);
    while (item.len != 0) {
        struct chassis_view value = cut_part(&item, ';'), name = cut_part(&value, '=');
        filter->tags[filter->n_tags++] =
            (struct chassis_event_attribute){decode_part(arena, name), decode_part(arena, value)};
    }
    return filter;
}

static bool is_retired(struct kafka_types types, const struct chassis_config_list *retired)
{
    for (size_t i = 0; retired != NULL && i < retired->n; i++) {
        struct kafka_types other = kafka_types_parse(chassis_view_str(retired->items[i]));
        if (other.prefix == types.prefix && chassis_view_eq(other.text, types.text)) {
            return true;
        }
    }
    return false;
}

void kafka_filters_init(struct kafka_filters *f)
{
    *f = (struct kafka_filters){0};
    chassis_arena_init(&f->arena, NULL, 0, 0);
}

void kafka_filters_fini(struct kafka_filters *f)
{
    chassis_arena_fini(&f->arena);
    chassis_buf_fini(&f->text);
}

void kafka_filters_merge(struct kafka_filters *f, struct chassis_view text,
                         const struct chassis_config_list *retired)
{
    while (text.len != 0) {
        struct chassis_view item = cut_part(&text, ',');
        struct kafka_filter **end = &f->first;
        while (*end != NULL && !chassis_view_eq((*end)->item, item)) {
            end = &(*end)->next;
        }
        struct kafka_filter *filter =
            *end == NULL && item.len != 0 ? parse_item(&f->arena, item) : NULL;
        if (filter != NULL && !is_retired(filter->types, retired)) {
            *end = filter;
            chassis_buf_append_str(&f->text, f->text.len != 0 ? "," : "");
            chassis_buf_append_view(&f->text, item);
        }
    }
}

void kafka_filters_add(struct kafka_filters *f, struct kafka_types types,
                       const struct chassis_event_attribute *tags, size_t n_tags)
{
    struct chassis_buf item = {0};
    percent_encode(types.text, KEPT, &item);
    chassis_buf_append_str(&item, types.prefix ? "*" : "");
    for (size_t i = 0; i < n_tags; i++) {
        chassis_buf_append_byte(&item, ';');
        percent_encode(tags[i].name, KEPT, &item);
        chassis_buf_append_byte(&item, '=');
        percent_encode(tags[i].value, KEPT, &item);
    }
    kafka_filters_merge(f, chassis_buf_view(&item), NULL);
    chassis_buf_fini(&item);
}

static bool has_tag(const struct chassis_event *e, const struct chassis_event_attribute *tag)
{
    const struct chassis_event_attribute fields[] = {
        {chassis_view_str("id"), e->id},
        {chassis_view_str("source"), e->source},
        {chassis_view_str("type"), e->type},
        {chassis_view_str("subject"), e->subject},
        {chassis_view_str("datacontenttype"), e->content_type},
        {chassis_view_str("specversion"), chassis_view_str("1.0")}};
    size_t n_fields = sizeof fields / sizeof fields[0];
    for (size_t i = 0; i < n_fields + e->n_attributes; i++) {
        const struct chassis_event_attribute *a =
            i < n_fields ? &fields[i] : &e->attributes[i - n_fields];
        if (chassis_view_eq(a->name, tag->name)) {
            return chassis_view_eq(a->value, tag->value);
        }
    }
    return false;
}

const struct kafka_filter *kafka_filters_match(const struct kafka_filters *f,
                                               const struct chassis_event *event)
{
    for (const struct kafka_filter *filter = f->first; filter != NULL; filter = filter->next) {
        bool matches = kafka_types_match(filter->types, event->type);
        for (size_t i = 0; matches && i < filter->n_tags; i++) {
            matches = has_tag(event, &filter->tags[i]);
        }
        if (matches) {
            return filter;
        }
    }
    return NULL;
}

bool kafka_filters_name_type(const struct kafka_filters *f, struct chassis_view type)
{
    for (const struct kafka_filter *filter = f->first; filter != NULL; filter = filter->next) {
        if (!filter->types.prefix && chassis_view_eq(filter->types.text, type)) {
            return true;
        }
    }
    return false;
}

void kafka_note_write(const char *word, const struct kafka_filters *f, struct chassis_buf *out)
{
    chassis_buf_append_str(out, MARK);
    percent_encode(chassis_view_str(word), KEPT, out);
    chassis_buf_append_byte(out, ':');
    chassis_buf_append_view(out, chassis_buf_view(&f->text));
}

bool kafka_note_read(struct chassis_view note, struct chassis_view *ret_word,
                     struct chassis_view *ret_filters)
{
    if (!chassis_view_starts_with(note, chassis_view_str(MARK))) {
        return false;
    }
    cut_part(&note, ':');
    *ret_word = cut_part(&note, ':');
    *ret_filters = note;
    return true;
}

void kafka_beginning_merge(struct kafka_beginning *b, struct chassis_view word)
{
    uint64_t since_ms = 0, n_partitions = 0;
    (void)chassis_view_decimal(cut_part(&word, '/'), INT64_MAX, &since_ms);
    (void)chassis_view_decimal(word, INT32_MAX, &n_partitions);
    b->since_ms = MIN(b->since_ms, (int64_t)since_ms);
    b->n_partitions = MIN(b->n_partitions, (int32_t)n_partitions);
}
