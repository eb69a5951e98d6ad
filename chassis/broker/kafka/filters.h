/* The events that the members of a group ask for, as a text that they can exchange through Kafka.
 * Pure.
 *
 * The text is a list with commas. An item is a type or `PREFIX*`, followed by `;name=value` for
 * each tag. All parts are percent-encoded.
 * Threads: one at a time.
 */
#ifndef CHASSIS_BROKER_KAFKA_FILTERS_H
#define CHASSIS_BROKER_KAFKA_FILTERS_H

#include "broker/kafka/settings.h"

struct kafka_filter {
    struct chassis_view item; /* as in the text */
    struct kafka_types types;
    struct chassis_event_attribute *tags;
    size_t n_tags;
    struct kafka_filter *next;
};

/* An event matches if it matches one of them. */
struct kafka_filters {
    struct chassis_arena arena;
    struct kafka_filter *first;
    struct chassis_buf text;
};

void kafka_filters_init(struct kafka_filters *f);
void kafka_filters_fini(struct kafka_filters *f);
/* Adds the filter of a subscription. */
void kafka_filters_add(struct kafka_filters *f, struct kafka_types types,
                       const struct chassis_event_attribute *tags, size_t n_tags);
/* Adds the items of a text that are new, unless their type is in `retired`, which may be NULL. */
void kafka_filters_merge(struct kafka_filters *f, struct chassis_view text,
                         const struct chassis_config_list *retired);
/* The first filter that matches, or NULL. */
const struct kafka_filter *kafka_filters_match(const struct kafka_filters *f,
                                               const struct chassis_event *event);
/* Whether a filter has exactly this type, with any tags. */
bool kafka_filters_name_type(const struct kafka_filters *f, struct chassis_view type);

/* A note is `draft1:WORD:FILTERS`. A member's client id is one, with `SERVICE/TOPIC` as its
 * word. The metadata of a committed offset is one, with the group's beginning. */
void kafka_note_write(const char *word, const struct kafka_filters *f, struct chassis_buf *out);
/* False if another program has written the text. */
bool kafka_note_read(struct chassis_view note, struct chassis_view *ret_word,
                     struct chassis_view *ret_filters);

/* When a group began, and how many partitions its topic had. Its word is `TIME/PARTITIONS`. */
struct kafka_beginning {
    int64_t since_ms; /* 0 = at the oldest record */
    int32_t n_partitions;
};

/* Lowers both values to those of the word. What the word lacks counts as 0. */
void kafka_beginning_merge(struct kafka_beginning *b, struct chassis_view word);

#endif
