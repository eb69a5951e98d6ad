/* The compact form: a byte for the type, then varints and blocks. */
#include "drasi/language/codec.h"

#include "drasi/language/decimal.h"
#include "drasi/language/temporal.h"

static uint64_t zigzag(int64_t n)
{
    return n < 0 ? ~((uint64_t)n << 1) : (uint64_t)n << 1;
}

static int64_t unzigzag(uint64_t n)
{
    return (int64_t)(n >> 1 ^ (0 - (n & 1)));
}

static void put_signed(struct chassis_buf *out, int64_t n)
{
    chassis_buf_append_varint(out, zigzag(n));
}

/* Every change decodes and encodes a whole element, so the usual cases of these are inline. */
static inline uint64_t get_varint(struct chassis_reader *in)
{
    const uint8_t *p = in->next;
    if (in->bad || chassis_reader_left(in) < 2 || (p[0] & p[1]) >= 0x80) {
        return chassis_read_varint(in);
    }
    in->next += p[0] < 0x80 ? 1 : 2;
    return p[0] < 0x80 ? p[0] : (p[0] & 0x7fU) | (uint64_t)p[1] << 7;
}

static inline struct chassis_view get_block(struct chassis_reader *in)
{
    const uint8_t *p = in->next;
    if (in->bad || p == in->end || *p >= 0x80 || *p >= chassis_reader_left(in)) {
        return chassis_read_block(in);
    }
    in->next += 1 + *p;
    return chassis_view(p + 1, *p);
}

/* These write into room that was reserved, and return their end. */
static inline uint8_t *write_varint(uint8_t *to, uint64_t n)
{
    for (; n >= 0x80; n >>= 7) {
        *to++ = (uint8_t)(n | 0x80);
    }
    *to = (uint8_t)n;
    return to + 1;
}

static inline uint8_t *write_block(uint8_t *to, struct chassis_view block)
{
    to = write_varint(to, block.len);
    return block.len != 0 ? mempcpy(to, block.data, block.len) : to;
}

static inline int64_t get_signed(struct chassis_reader *in)
{
    return unzigzag(get_varint(in));
}

static void put_map(struct drs_map map, struct chassis_buf *out)
{
    chassis_buf_append_varint(out, map.count);
    for (size_t i = 0; i < map.count; i++) {
        const struct drs_entry *entry = &map.entries[i];
        uint8_t *to = write_block(drs_write_begin(out, entry->key.len + 1, 2), entry->key);
        if (entry->value.type == DRS_INTEGER) {
            *to = DRS_INTEGER;
            drs_write_end(out, write_varint(to + 1, zigzag(entry->value.integer)));
        } else {
            drs_write_end(out, to);
            drs_value_encode(entry->value, out);
        }
    }
}

static void put_reference(const struct drs_element *e, struct chassis_buf *out)
{
    chassis_buf_append_varint(out, e->is_older ? 0 : e->number);
    if (e->is_older) {
        chassis_buf_append_varint(out, 0);
        chassis_buf_append_varint(out, e->number);
        put_signed(out, e->time_ms);
    } else if (e->number == 0) {
        chassis_buf_append_varint(out, e->from);
        chassis_buf_append_varint(out, e->to);
        chassis_buf_append_block(out, e->id);
    }
}

void drs_value_encode(struct drs_value value, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, (uint8_t)value.type);
    switch ((int)value.type) {
    case DRS_NULL:
        break;
    case DRS_BOOLEAN:
        chassis_buf_append_byte(out, value.boolean);
        break;
    case DRS_INTEGER:
        put_signed(out, value.integer);
        break;
    case DRS_FLOAT:
        chassis_buf_append_le64(out, (uint64_t)value.integer); /* its bits */
        break;
    case DRS_TEXT:
    case DRS_DECIMAL:
        chassis_buf_append_block(out, value.text);
        break;
    case DRS_LIST:
        chassis_buf_append_varint(out, value.list.count);
        for (size_t i = 0; i < value.list.count; i++) {
            drs_value_encode(value.list.items[i], out);
        }
        break;
    case DRS_MAP:
        put_map(value.map, out);
        break;
    case DRS_NODE:
    case DRS_RELATION:
        put_reference(value.element, out);
        break;
    default: {
        struct drs_temporal_fields fields = drs_temporal_split(value);
        for (size_t i = 0; i < DRS_TEMPORAL_FIELDS; i++) {
            put_signed(out, fields.at[i]);
        }
        if (drs_zone_name(value) != NULL) {
            chassis_buf_append_block(out, chassis_view_str(value.time.zone));
        }
    }
    }
}

/* Each item takes a byte at least. */
static inline size_t get_count(struct chassis_reader *in)
{
    uint64_t count = get_varint(in);
    in->bad |= count > chassis_reader_left(in);
    return in->bad ? 0 : (size_t)count;
}

/* Room for item `i` of `count`. A large count is believed only as far as items really come. */
static inline void *room(struct drs_decoder *d, void *items, size_t i, size_t count, size_t size)
{
    if (count > 64) {
        return drs_grow(d->arena, items, i, size);
    }
    return i == 0 ? drs_alloc(d->arena, count, size) : items;
}

static struct drs_value get_value(struct drs_decoder *d, unsigned depth);

/* Decodes the usual entry in place: a short key with a small integer or a short text. Returns its end,
 * or NULL for any other. */
static inline const uint8_t *get_plain_entry(const uint8_t *p, size_t left,
                                             struct drs_entry *ret_entry)
{
    if (left < 3 || *p >= 0x80 || *p > left - 3) {
        return NULL;
    }
    ret_entry->key = chassis_view(p + 1, *p);
    left -= *p + 3U;
    p += *p + 3;
    uint64_t n = p[-1];
    if (p[-2] == DRS_TEXT && n < 0x80 && n <= left) {
        ret_entry->value.type = DRS_TEXT;
        ret_entry->value.text = chassis_view(p, (size_t)n);
        return p + n;
    }
    if (p[-2] != DRS_INTEGER || (n >= 0x80 && (left == 0 || *p >= 0x80))) {
        return NULL;
    }
    n = n < 0x80 ? n : (n & 0x7f) | (uint64_t)*p++ << 7;
    ret_entry->value.type = DRS_INTEGER;
    ret_entry->value.integer = unzigzag(n);
    return p;
}

static struct drs_map get_map(struct drs_decoder *d, unsigned depth)
{
    struct chassis_reader *in = d->in;
    struct drs_entry *entries = NULL;
    size_t i = 0;
    for (size_t count = get_count(in); i < count && !in->bad; i++) {
        entries = room(d, entries, i, count, sizeof *entries);
        struct drs_entry *entry = &entries[i];
        const uint8_t *end = depth < DRS_STORED_DEPTH_MAX
                                 ? get_plain_entry(in->next, chassis_reader_left(in), entry)
                                 : NULL;
        if (end != NULL) {
            in->next = end;
        } else {
            entry->key = get_block(in);
            entry->value = get_value(d, depth + 1);
        }
        if (i > 0 && drs_name_order(entry[-1].key, entry->key) >= 0) {
            in->bad = true;
        }
    }
    return (struct drs_map){entries, i};
}

static struct drs_value get_list(struct drs_decoder *d, unsigned depth)
{
    struct drs_value *items = NULL;
    size_t i = 0;
    for (size_t count = get_count(d->in); i < count && !d->in->bad; i++) {
        items = room(d, items, i, count, sizeof *items);
        items[i] = get_value(d, depth + 1);
    }
    return drs_list(items, i);
}

static struct drs_value get_reference(struct drs_decoder *d)
{
    uint64_t number = get_varint(d->in);
    if (number != 0) {
        return drs_decoder_resolve(d, number);
    }
    uint64_t from = get_varint(d->in), to = get_varint(d->in);
    if (from == 0) {
        return drs_decoder_resolve_older(d, to, get_signed(d->in));
    }
    d->in->bad |= to == 0; /* no node has that number */
    return drs_element_value(drs_element_join(get_block(d->in), from, to, d->arena));
}

static struct drs_value get_value(struct drs_decoder *d, unsigned depth)
{
    uint8_t type = chassis_read_byte(d->in);
    d->in->bad |= depth > DRS_STORED_DEPTH_MAX || type > DRS_DECIMAL;
    switch (d->in->bad ? DRS_NULL : type) {
    case DRS_NULL:
        return drs_null();
    case DRS_BOOLEAN:
        return drs_boolean(chassis_read_byte(d->in) != 0);
    case DRS_INTEGER:
        return drs_integer(get_signed(d->in));
    case DRS_FLOAT:
        return drs_decoder_require(d,
                                   drs_float(drs_integer((int64_t)chassis_read_le64(d->in)).real));
    case DRS_TEXT:
        return drs_text(get_block(d->in));
    case DRS_DECIMAL:
        return drs_decoder_require(d, drs_decimal_borrow(get_block(d->in)));
    case DRS_LIST:
        return get_list(d, depth);
    case DRS_MAP:
        return drs_map_value(get_map(d, depth));
    case DRS_NODE:
    case DRS_RELATION:
        return get_reference(d);
    default: {
        struct drs_temporal_fields fields;
        for (size_t i = 0; i < DRS_TEMPORAL_FIELDS; i++) {
            fields.at[i] = get_signed(d->in);
        }
        struct drs_value value = drs_decoder_require(d, drs_temporal_join(type, fields));
        return drs_decoder_awaits_zone(type, fields)
                   ? drs_decoder_name_zone(d, value, get_block(d->in))
                   : value;
    }
    }
}

struct drs_value drs_value_decode(struct chassis_reader *in, const struct drs_resolver *resolver,
                                  struct chassis_arena *arena)
{
    return get_value(&(struct drs_decoder){in, resolver, arena}, 0);
}

void drs_element_encode(const struct drs_element *element, struct chassis_buf *out)
{
    uint8_t *to = drs_write_begin(out, 1 + element->id.len, 3);
    *to++ = element->is_relation;
    to = write_varint(write_varint(to, element->number), zigzag(element->time_ms));
    drs_write_end(out, write_block(to, element->id));
    if (element->is_relation) {
        chassis_buf_append_varint(out, element->from);
        chassis_buf_append_varint(out, element->to);
        chassis_buf_append_block(out, element->from_id);
        chassis_buf_append_block(out, element->to_id);
    }
    chassis_buf_append_varint(out, element->labels.count);
    for (size_t i = 0; i < element->labels.count; i++) {
        chassis_buf_append_block(out, element->labels.items[i]);
    }
    put_map(element->properties, out);
}

/* The struct is filled once, at the end. A processor is slow to copy one that was just written. */
struct drs_element drs_element_decode(struct chassis_reader *in, struct chassis_arena *arena)
{
    bool is_relation = chassis_read_byte(in) != 0;
    uint64_t number = get_varint(in), from = 0, to = 0;
    int64_t time_ms = get_signed(in);
    struct chassis_view id = get_block(in), from_id = {0}, to_id = {0};
    if (is_relation) {
        from = get_varint(in);
        to = get_varint(in);
        from_id = get_block(in);
        to_id = get_block(in);
    }
    size_t count = get_count(in);
    struct chassis_view *labels = DRS_NEW(arena, struct chassis_view, count);
    for (size_t i = 0; i < count; i++) {
        labels[i] = get_block(in);
    }
    struct drs_map properties = get_map(&(struct drs_decoder){in, NULL, arena}, 0);
    return (struct drs_element){
        is_relation, id, {labels, count}, properties, from_id, to_id, number,
        from,        to, time_ms,         false};
}

void drs_change_encode(const struct drs_change *change, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, (uint8_t)change->operation);
    put_signed(out, change->time_ms);
    drs_element_encode(&change->element, out);
}

struct drs_change drs_change_decode(struct chassis_reader *in, struct chassis_arena *arena)
{
    struct drs_change change = {.operation = chassis_read_byte(in)};
    in->bad |= change.operation < DRS_INSERT || change.operation > DRS_DELETE;
    change.time_ms = get_signed(in);
    change.element = drs_element_decode(in, arena);
    return change;
}
