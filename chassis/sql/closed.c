#include "sql/closed.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/view.h"

static bool has_text(const char *const *texts, size_t n, struct chassis_view text)
{
    for (size_t i = 0; i < n; i++) {
        if (chassis_view_is(text, texts[i])) {
            return true;
        }
    }
    return false;
}

static void add_text(const char ***texts, size_t *n, struct chassis_view text)
{
    char *copy = chassis_base_zalloc(text.len + 1);
    memcpy(copy, text.data, text.len);
    *texts = chassis_base_realloc(*texts, (*n + 1) * sizeof **texts);
    (*texts)[(*n)++] = copy;
}

static bool has_topic(const struct sql_closed *closed, const char *topic)
{
    return has_text(closed->topics, closed->n_topics, chassis_view_str(topic));
}

static void list_type(struct sql_closed *closed, struct chassis_view type)
{
    if (closed->n_types < SQL_CLOSED_TYPES_MAX && memchr(type.data, 0, type.len) == NULL &&
        !has_text(closed->types, closed->n_types, type)) {
        add_text(&closed->types, &closed->n_types, type);
    }
}

void sql_closed_review_batch(struct sql_closed *closed, struct sql_batch *b)
{
    struct sql_outgoing *end = b->items + b->n;
    for (const struct sql_outgoing *s = b->items; s < end; s++) {
        if (s->topic != NULL && sql_closes_topic(s->status) && !has_topic(closed, s->topic)) {
            add_text(&closed->topics, &closed->n_topics, chassis_view_str(s->topic));
        }
    }
    for (struct sql_outgoing *s = b->items; closed->n_topics != 0 && s < end; s++) {
        bool is_unsent = s->state == SQL_UNSENT;
        if (s->topic != NULL && (is_unsent || sql_closes_topic(s->status)) &&
            has_topic(closed, s->topic)) {
            s->state = is_unsent ? SQL_KEPT : s->state;
            s->status = is_unsent ? CHASSIS_BUSY : s->status;
            s->is_left_out = true;
            list_type(closed, s->event->type);
            s->topic = NULL; /* it is reviewed once, because its event ends with the last wave */
        }
    }
}

static void free_texts(const char **texts, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        free((char *)(uintptr_t)texts[i]);
    }
    free(texts);
}

void sql_closed_clear(struct sql_closed *closed)
{
    free_texts(closed->topics, closed->n_topics);
    free_texts(closed->types, closed->n_types);
    *closed = (struct sql_closed){0};
}
