/* Values, elements and changes, with their order and their forms as bytes and as text.
 *
 * Invariants: a zeroed value is null. A float is finite. Text is UTF-8. The keys of a map are sorted
 * by their bytes and differ. Results are the same on every machine.
 * Threads: any. Ownership: a value is immutable and borrows what it points to. What is decoded or
 * parsed borrows from the input and from the arena. Arenas given to this folder have no limit.
 */
#ifndef DRASI_LANGUAGE_VALUE_H
#define DRASI_LANGUAGE_VALUE_H

#include <chassis/arena.h>

#include "base/arena_inline.h"
#include "base/assert.h"
#include "base/bytes.h"
#include "base/view.h"

enum {
    DRS_DEPTH_MAX = 32, /* lists and maps inside each other, in input and in expressions */
    DRS_ID_BYTES_MAX = 480,
    DRS_LABELS_MAX = 64, /* of an element in a change */
    DRS_ELEMENT_BYTES_MAX = 64 << 10,
};

/* Versions of the language. A query keeps its meaning in each that was released. 0 is the newest. */
enum {
    DRS_ENGINE_FIRST = 1,
    /* Decimals, and times as PostgreSQL has them; times of different types compare; n:A:B; times
     * made of other times; drs_query_refuse. */
    DRS_ENGINE_EXACT = 2,
    /* More of openCypher. docs/reference/query-language.md lists it under "Versions". */
    DRS_ENGINE_CYPHER = 3,
    /* A query takes no steps for a change that its constants rule out: see interest.h. */
    DRS_ENGINE_SELECTIVE = 4,
    /* The machine knows which elements a pipeline has failed for: see machine/dead.h. */
    DRS_ENGINE_DEAD_CHANGES = 5,
    /* Comparisons with the clock have timers: see clock.h. In a cluster of this version, the timers
     * of all engines wait for their sources: see machine/watermarks.h. */
    DRS_ENGINE_WATERMARKS = 6,
    /* More comparisons have timers, and a timer keeps the transaction time; percentiles. In a cluster
     * of this version, loads keep the times of elements, and machine/order.c dates late changes. */
    DRS_ENGINE_ALARMS = 7,
    /* drasi.trueSince. In a cluster of this version, a grace period postpones only the timers that
     * ran during its outage: see operators/grace.h. */
    DRS_ENGINE_READINGS = 8,
    /* Alternatives that turn less than a second out of order give no warning. In a cluster of this
     * version, changes get the present time while the clock is held, and Debezium stores more. */
    DRS_ENGINE_PRESENT = 9,
    DRS_ENGINE_NEWEST = DRS_ENGINE_PRESENT,
};
static inline bool drs_engine_has(uint32_t engine, uint32_t since)
{
    return engine == 0 || engine >= since;
}

/* In the order of min and max, but for null. The numbers are stored. */
enum drs_type {
    DRS_NULL,
    DRS_MAP,
    DRS_NODE,
    DRS_RELATION,
    DRS_LIST,
    DRS_DATETIME,
    DRS_LOCALDATETIME,
    DRS_DATE,
    DRS_TIME,
    DRS_LOCALTIME,
    DRS_DURATION,
    DRS_TEXT,
    DRS_BOOLEAN,
    DRS_INTEGER,
    DRS_FLOAT,
    DRS_DECIMAL, /* see decimal.h */
};

struct drs_list {
    const struct drs_value *items;
    size_t count;
};
struct drs_map {
    const struct drs_entry *entries;
    size_t count;
};
/* The clock on the wall shows `seconds + offset_s`. Years are 1 to 9999, but see drs_time_parse_wide. */
struct drs_time {
    int64_t seconds; /* since 1970 in UTC; for time and localtime since midnight */
    int32_t nanos;
    int32_t offset_s; /* east of UTC; 0 for types without a zone */
    const char *zone; /* datetime: a name such as "Europe/Rome", or NULL for a fixed offset */
};
struct drs_duration {
    int64_t seconds;
    int32_t nanos; /* 0 to 999,999,999, also when the seconds are negative */
    int32_t months, days;
};

struct drs_value {
    enum drs_type type;
    union {
        bool boolean;
        int64_t integer;
        double real;
        struct chassis_view text; /* also of a decimal */
        struct drs_list list;
        struct drs_map map;
        const struct drs_element *element;
        struct drs_time time; /* DRS_DATETIME to DRS_LOCALTIME */
        struct drs_duration duration;
    };
};
struct drs_entry {
    struct chassis_view key;
    struct drs_value value;
};

struct drs_names {
    const struct chassis_view *items;
    size_t count;
};

struct drs_element {
    bool is_relation;
    struct chassis_view id;
    struct drs_names labels;
    struct drs_map properties;          /* null only in a change, where it removes the property */
    struct chassis_view from_id, to_id; /* relations; expressions do not read them */
    /* The rest is set by whoever keeps the graph. It is 0 in a change. */
    uint64_t number;   /* its identity, from 1; 0 for the virtual relation of a join */
    uint64_t from, to; /* relations: the numbers of the nodes */
    int64_t time_ms;   /* of its last change */
    bool is_older;     /* a former version; its identity is its number and its time */
};

/* Insert and update both create or merge. The numbers are stored. */
enum drs_operation { DRS_INSERT = 1, DRS_UPDATE, DRS_DELETE };

struct drs_change {
    enum drs_operation operation;
    struct drs_element element; /* a delete needs only the id */
    int64_t time_ms;            /* 0 = now */
};

/* ---- making values ---- */

static inline struct drs_value drs_null(void)
{
    return (struct drs_value){.type = DRS_NULL};
}
static inline struct drs_value drs_boolean(bool boolean)
{
    return (struct drs_value){.type = DRS_BOOLEAN, .boolean = boolean};
}
static inline struct drs_value drs_integer(int64_t integer)
{
    return (struct drs_value){.type = DRS_INTEGER, .integer = integer};
}
static inline struct drs_value drs_text(struct chassis_view text)
{
    return (struct drs_value){.type = DRS_TEXT, .text = text};
}
static inline struct drs_value drs_list(const struct drs_value *items, size_t count)
{
    return (struct drs_value){.type = DRS_LIST, .list = {items, count}};
}
static inline struct drs_value drs_map_value(struct drs_map map)
{
    return (struct drs_value){.type = DRS_MAP, .map = map};
}
static inline struct drs_value drs_element_value(const struct drs_element *element)
{
    return (struct drs_value){.type = element->is_relation ? DRS_RELATION : DRS_NODE,
                              .element = element};
}
/* Null for NaN and the infinities. -0.0 becomes 0.0. */
struct drs_value drs_float(double real);
/* As drs_float, but an integer if it has no fraction and fits. For numbers of JSON and protobuf. */
struct drs_value drs_number(double real);
/* Sorts the entries in place. Of equal keys the last one counts. */
struct drs_map drs_map_make(struct drs_entry *entries, size_t count);
/* A copy of `map` with this entry. */
struct drs_map drs_map_with(struct drs_map map, struct drs_entry entry,
                            struct chassis_arena *arena);

/* As chassis_view_cmp, and quicker for names, which are short or differ early. */
static inline int drs_name_order(struct chassis_view a, struct chassis_view b)
{
    enum { SHORT_BYTES = 12 };
    size_t common = a.len < b.len ? a.len : b.len;
    for (size_t i = 0; a.data != b.data && i < common; i++) {
        if (a.data[i] != b.data[i]) {
            return a.data[i] - b.data[i];
        }
        if (i == SHORT_BYTES) {
            return chassis_view_cmp(a, b);
        }
    }
    return (a.len > b.len) - (a.len < b.len);
}

/* As chassis_view_eq, and quicker for names. Up to 16 bytes are compared as two words that overlap. */
static inline bool drs_name_same(struct chassis_view a, struct chassis_view b)
{
    size_t n = a.len;
    if (n != b.len || n == 0) {
        return n == b.len;
    }
    if (n < 4) {
        return a.data[0] == b.data[0] && a.data[n / 2] == b.data[n / 2] &&
               a.data[n - 1] == b.data[n - 1];
    }
    if (n <= 8) {
        return memcmp(a.data, b.data, 4) == 0 && memcmp(a.data + n - 4, b.data + n - 4, 4) == 0;
    }
    return n <= 16
               ? memcmp(a.data, b.data, 8) == 0 && memcmp(a.data + n - 8, b.data + n - 8, 8) == 0
               : chassis_view_eq(a, b);
}

/* An array in an arena, not zeroed. Never NULL. */
static inline void *drs_alloc(struct chassis_arena *arena, size_t count, size_t size)
{
    size_t bytes;
    CHASSIS_ASSERT(!__builtin_mul_overflow(count, size, &bytes));
    void *memory = arena_alloc_inline(arena, bytes);
    CHASSIS_ASSERT(memory != NULL);
    return memory;
}
#define DRS_NEW(arena, type, count) ((type *)drs_alloc(arena, count, sizeof(type)))
/* Makes room for one more item in an array that only this function has allocated, or NULL. */
static inline void *drs_grow(struct chassis_arena *arena, const void *items, size_t count,
                             size_t size)
{
    if ((count & (count - 1)) != 0) { /* it is full at each power of two */
        return (void *)(uintptr_t)items;
    }
    void *larger = drs_alloc(arena, count != 0 ? 2 * count : 1, size);
    return count != 0 ? memcpy(larger, items, count * size) : larger;
}
/* As chassis_arena_copy. */
static inline struct chassis_view drs_copy(struct chassis_arena *arena, struct chassis_view bytes)
{
    uint8_t *copy = drs_alloc(arena, bytes.len + 1, 1);
    copy[bytes.len] = '\0';
    return chassis_view(bytes.len != 0 ? memcpy(copy, bytes.data, bytes.len) : copy, bytes.len);
}
/* A copy that borrows from the arena alone. */
struct drs_value drs_value_copy(struct drs_value value, struct chassis_arena *arena);

/* A new list or map with `change` applied to each item. Other values stay. */
struct drs_value drs_value_map_items(struct drs_value value, struct chassis_arena *arena,
                                     struct drs_value (*change)(struct drs_value,
                                                                struct chassis_arena *));
/* With each element replaced by the map of its properties. */
struct drs_value drs_value_plain(struct drs_value value, struct chassis_arena *arena);

/* ---- looking at values ---- */

static inline bool drs_is_true(struct drs_value value)
{
    return value.type == DRS_BOOLEAN && value.boolean;
}
static inline bool drs_is_number(struct drs_value value)
{
    return value.type >= DRS_INTEGER;
}
static inline bool drs_is_element(struct drs_value value)
{
    return value.type == DRS_NODE || value.type == DRS_RELATION;
}
static inline bool drs_is_time(struct drs_value value)
{
    return value.type >= DRS_DATETIME && value.type <= DRS_LOCALTIME;
}
const char *drs_type_name(enum drs_type type);
/* Null if it is not there. */
struct drs_value drs_map_get(struct drs_map map, struct chassis_view key);
/* The same without a copy. Never NULL. */
const struct drs_value *drs_map_search(struct drs_map map, struct chassis_view key);
/* The same. Most keys of a small map differ in length, which is quicker to see than their order. */
static inline const struct drs_value *drs_map_find(struct drs_map map, struct chassis_view key)
{
    enum { FEW_ENTRIES = 8 };
    const struct drs_entry *entry = map.entries;
    for (size_t left = map.count <= FEW_ENTRIES ? map.count : 0; left != 0; left--, entry++) {
        if (entry->key.len == key.len && drs_name_same(entry->key, key)) {
            return &entry->value;
        }
    }
    return drs_map_search(map, key);
}
/* The same for a value that may be no map. */
struct drs_value drs_value_get(struct drs_value map, const char *key);
static inline bool drs_names_has(struct drs_names names, struct chassis_view name)
{
    for (size_t i = 0; i < names.count; i++) {
        if (drs_name_same(names.items[i], name)) {
            return true;
        }
    }
    return false;
}
/* Is one of the wanted labels there? True also if nothing is wanted. */
static inline bool drs_labels_fit(struct drs_names wanted, struct drs_names labels)
{
    for (size_t i = 0; i < wanted.count; i++) {
        if (drs_names_has(labels, wanted.items[i])) {
            return true;
        }
    }
    return wanted.count == 0;
}
/* The place of `word` in a list such as "a, b" or "a b", or -1. `compare` is like strncmp. */
int drs_word_index(struct chassis_view word, const char *words, const char *separators,
                   int (*compare)(const char *, const char *, size_t));

/* The total order of groups, joins, DISTINCT, min, max and collect: negative, 0 or positive.
 * 1.0 is 1. Elements count by identity. Null is the greatest. */
int drs_value_order(struct drs_value a, struct drs_value b);
/* The one value that stands for all of its rank in that order: 1.0 becomes 1, at any depth. */
struct drs_value drs_value_canonical(struct drs_value value, struct chassis_arena *arena);
/* Equal in type and content: 1.0 is not 1. Elements count by identity. */
bool drs_value_same(struct drs_value a, struct drs_value b);

/* By drs_value_order, and values of one place in it by their types. */
void drs_values_sort(struct drs_value *values, size_t count);

/* ---- elements ---- */

/* Checks ids, ends, UTF-8, depth and size. CHASSIS_INVALID_ARGUMENT. */
int drs_change_validate(const struct drs_change *change, struct chassis_error *err);
/* What an insert or update makes of `stored`, which may be NULL. Numbers and time are those of
 * `stored`. An element that changes between node and relation keeps no labels or properties. */
struct drs_element drs_element_merge(const struct drs_element *stored,
                                     const struct drs_element *change, struct chassis_arena *arena);
struct drs_element *drs_element_copy(const struct drs_element *element,
                                     struct chassis_arena *arena);
/* The virtual relation of a join between the nodes with these numbers, given in any order. */
const struct drs_element *drs_element_join(struct chassis_view label, uint64_t a, uint64_t b,
                                           struct chassis_arena *arena);

/* ---- as bytes ---- */

/* An element inside a value is written as its number. A decoder asks for it here. */
struct drs_resolver {
    const struct drs_element *(*find)(void *data, uint64_t number); /* NULL makes the value null */
    void *data;
    const struct drs_element *(*find_older)(void *data, uint64_t number, int64_t time_ms);
};

/* The compact form. Values have equal bytes exactly if drs_value_same holds.
 * All decoders take any bytes and set `in->bad` for wrong ones. `resolver` may be NULL. */
void drs_value_encode(struct drs_value value, struct chassis_buf *out);
struct drs_value drs_value_decode(struct chassis_reader *in, const struct drs_resolver *resolver,
                                  struct chassis_arena *arena);
/* Every field of an element. */
void drs_element_encode(const struct drs_element *element, struct chassis_buf *out);
struct drs_element drs_element_decode(struct chassis_reader *in, struct chassis_arena *arena);
void drs_change_encode(const struct drs_change *change, struct chassis_buf *out);
struct drs_change drs_change_decode(struct chassis_reader *in, struct chassis_arena *arena);

/* The form for keys: bytes compare as drs_value_order does. No key is the beginning of another, so
 * keys can be joined. The first byte is the type, with DRS_INTEGER for all numbers and 15 for null.
 * Decoding gives the canonical value. Beyond 2^53, decimals may be out of order among integers. */
void drs_key_encode(struct drs_value value, struct chassis_buf *out);
/* Without that exception, and with other bytes for those integers. */
void drs_key_encode_ordered(struct drs_value value, struct chassis_buf *out);
struct drs_value drs_key_decode(struct chassis_reader *in, const struct drs_resolver *resolver,
                                struct chassis_arena *arena);

/* ---- as text ---- */

/* One JSON value and nothing behind it. CHASSIS_MALFORMED, with line and column. */
int drs_json_parse(struct chassis_view text, struct chassis_arena *arena,
                   struct drs_value *ret_value, struct chassis_error *err);
/* The same, but a number that no integer or float equals is a decimal. */
int drs_json_parse_exact(struct chassis_view text, struct chassis_arena *arena,
                         struct drs_value *ret_value, struct chassis_error *err);
/* The same for integers only. A fraction is a float, however many digits its sender has printed. */
int drs_json_parse_exact_integers(struct chassis_view text, struct chassis_arena *arena,
                                  struct drs_value *ret_value, struct chassis_error *err);
/* Times and durations are ISO text. An element is the map of its properties. 2.0 is written 2. */
void drs_json_print(struct drs_value value, struct chassis_buf *out);
struct chassis_view drs_json_text(struct drs_value value, struct chassis_arena *arena);

/* ISO 8601 text as `type`, DRS_DATETIME to DRS_DURATION; null if it is none. It also takes what
 * PostgreSQL prints: a space for the T, the offsets +01 and +01:02:03, and P-1Y2DT-3.5S. */
struct drs_value drs_time_parse(enum drs_type type, struct chassis_view text);
/* Also infinity, -infinity, the time 24:00, and any year: 0044-03-15 BC, -0043-03-15, 10000-01-01. */
struct drs_value drs_time_parse_wide(enum drs_type type, struct chassis_view text);
/* Without quotes. */
void drs_time_print(struct drs_value value, struct chassis_buf *out);
/* In UTC; null outside the years 1 to 9999. */
struct drs_value drs_datetime(int64_t epoch_ms);
/* When a timer is due, rounded up. The moment is a datetime, a localdatetime or date (taken as UTC)
 * or a number of milliseconds. False for anything else. */
bool drs_moment_ms(struct drs_value moment, int64_t *ret_ms);
/* The same for `duration` after `start_ms`. False if it is no duration or leads out of range. */
bool drs_moment_after_ms(int64_t start_ms, struct drs_value duration, int64_t *ret_ms);

#endif
