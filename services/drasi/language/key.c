/* The form for keys. Texts, lists and maps end with a zero byte, which sorts before any content. */
#include <math.h>

#include "drasi/language/codec.h"
#include "drasi/language/decimal.h"
#include "drasi/language/temporal.h"

enum { END = 0, ESCAPE = 1, ENTRY = 1, KEY_NULL = 15, ZERO = 0x80 };
enum { BELOW = ZERO - 1, ABOVE = ZERO + 15 }; /* where put_whole has the rest of an integer */
static const uint64_t sign_bit = (uint64_t)1 << 63;

/* A byte that tells sign and length, then the significant bytes. */
static void put_whole(struct chassis_buf *out, int64_t n)
{
    uint64_t magnitude = n < 0 ? ~(uint64_t)n : (uint64_t)n;
    size_t len = magnitude != 0 ? 8 - (size_t)__builtin_clzll(magnitude) / 8 : 0;
    uint8_t *to = drs_write_begin(out, 1 + len, 0);
    *to++ = (uint8_t)(n < 0 ? ZERO - 1 - len : ZERO + len);
    while (len-- != 0) {
        *to++ = (uint8_t)((uint64_t)n >> 8 * len);
    }
    drs_write_end(out, to);
}

static int64_t get_whole(struct chassis_reader *in)
{
    uint8_t head = chassis_read_byte(in);
    uint64_t n = head < ZERO ? UINT64_MAX : 0;
    int len = head < ZERO ? ZERO - 1 - head : head - ZERO;
    in->bad |= len > 8;
    for (; len > 0 && !in->bad; len--) {
        n = n << 8 | chassis_read_byte(in);
    }
    return (int64_t)n;
}

static void put_text(struct chassis_buf *out, struct chassis_view text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (text.data[i] <= ESCAPE) {
            chassis_buf_append_byte(out, ESCAPE);
        }
        chassis_buf_append_byte(out, text.data[i] + (text.data[i] <= ESCAPE));
    }
    chassis_buf_append_byte(out, END);
}

static struct chassis_view get_text(struct drs_decoder *d)
{
    size_t left = chassis_reader_left(d->in), len = 0;
    uint8_t *text =
        drs_alloc(d->arena, left != 0 ? strnlen((const char *)d->in->next, left) : 0, 1);
    for (uint8_t c; (c = chassis_read_byte(d->in)) != END;) {
        if (c == ESCAPE) {
            c = chassis_read_byte(d->in) - 1;
            d->in->bad |= c > ESCAPE;
        }
        text[len++] = c;
    }
    return chassis_view(text, len);
}

static void put_double(struct chassis_buf *out, double real)
{
    uint8_t *to = drs_write_begin(out, 8, 0);
    uint64_t bits;
    real = real == 0 ? 0 : real; /* not -0.0 */
    memcpy(&bits, &real, sizeof bits);
    chassis_put_be64(to, real < 0 ? ~bits : bits | sign_bit);
    drs_write_end(out, to + 8);
}

/* A number that no double equals: the nearest double and the side of it, then the count of digits
 * before the point and the text. Of a negative number these two are inverted. */
static void put_digits(struct chassis_buf *out, struct drs_value number)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct chassis_view text = drs_decimal_of(number, &arena).text;
    double real = drs_real_of(number);
    bool negative = text.data[0] == '-';
    const uint8_t *point = memchr(text.data, '.', text.len);
    size_t whole = point != NULL ? (size_t)(point - text.data) : text.len;
    put_double(out, isnan(real) ? (double)INFINITY : real);
    bool below = isfinite(real) && drs_decimal_order(number, drs_float(real)) < 0;
    chassis_buf_append_byte(out, below ? BELOW : ABOVE);
    chassis_buf_append_byte(out, !negative);
    size_t start = out->len;
    whole = drs_decimal_is_finite(number) ? whole : UINT16_MAX;
    chassis_buf_append(out, (uint8_t[]){(uint8_t)(whole >> 8), (uint8_t)whole}, 2);
    put_text(out, text);
    for (size_t i = start; negative && i < out->len; i++) {
        out->data[i] ^= 0xff;
    }
    chassis_arena_fini(&arena);
}

static struct drs_value get_digits(struct drs_decoder *d)
{
    uint8_t mask = chassis_read_byte(d->in) != 0 ? 0 : 0xff;
    chassis_read_bytes(d->in, 2);
    size_t left = d->in->bad ? 0 : chassis_reader_left(d->in);
    const uint8_t *end = left != 0 ? memchr(d->in->next, END ^ mask, left) : NULL;
    if (end == NULL) {
        return drs_null();
    }
    size_t len = (size_t)(end - d->in->next);
    uint8_t *text = drs_alloc(d->arena, len + 1, 1);
    for (size_t i = 0; i <= len; i++) {
        text[i] = chassis_read_byte(d->in) ^ mask;
    }
    struct drs_value decimal = drs_decimal_borrow(chassis_view(text, len));
    return decimal.type == DRS_DECIMAL ? drs_decimal_canonical(decimal) : decimal;
}

/* The greatest double that is not above the number, then what an integer has beyond it. */
static void put_number(struct chassis_buf *out, struct drs_value number, bool ordered)
{
    const int64_t exact = (int64_t)1 << 53;
    if (number.type == DRS_INTEGER && number.integer >= -exact && number.integer <= exact) {
        put_double(out, (double)number.integer);
        put_whole(out, 0);
        return;
    }
    number = number.type == DRS_DECIMAL ? drs_decimal_canonical(number) : number;
    struct drs_value below = number;
    int64_t rest = 0;
    if (number.type == DRS_INTEGER) {
        below = drs_float((double)number.integer);
        if (drs_value_order(below, number) > 0) {
            below.real = nextafter(below.real, -INFINITY);
        }
        rest = number.integer - (int64_t)below.real;
    }
    if (number.type == DRS_DECIMAL || (ordered && rest != 0)) {
        put_digits(out, number);
        return;
    }
    put_double(out, below.real);
    put_whole(out, rest);
}

static struct drs_value get_number(struct drs_decoder *d)
{
    struct chassis_view bytes = chassis_read_bytes(d->in, 8);
    if (chassis_reader_left(d->in) != 0 && (*d->in->next == BELOW || *d->in->next == ABOVE)) {
        d->in->next++;
        return drs_decoder_require(d, get_digits(d));
    }
    int64_t rest = get_whole(d->in);
    uint64_t bits = d->in->bad ? 0 : chassis_get_be64(bytes.data);
    bits = (bits & sign_bit) != 0 ? bits ^ sign_bit : ~bits;
    struct drs_value number = drs_number(drs_integer((int64_t)bits).real);
    if (number.type == DRS_INTEGER) {
        d->in->bad |= __builtin_add_overflow(number.integer, rest, &number.integer);
    }
    return drs_decoder_require(d, number);
}

static void put_key(struct drs_value value, bool ordered, struct chassis_buf *out)
{
    uint8_t tag = value.type == DRS_NULL ? KEY_NULL
                  : drs_is_number(value) ? DRS_INTEGER
                                         : (uint8_t)value.type;
    chassis_buf_append_byte(out, tag);
    if (tag == DRS_INTEGER) {
        put_number(out, value, ordered);
    } else if (tag == DRS_TEXT) {
        put_text(out, value.text);
    } else if (tag == DRS_BOOLEAN) {
        chassis_buf_append_byte(out, value.boolean);
    } else if (drs_is_element(value) && value.element->is_older) {
        put_whole(out, 0);
        put_whole(out, 0);
        put_whole(out, (int64_t)value.element->number);
        put_whole(out, value.element->time_ms);
    } else if (drs_is_element(value)) {
        put_whole(out, (int64_t)value.element->number);
        if (value.element->number == 0) {
            put_whole(out, (int64_t)value.element->from);
            put_whole(out, (int64_t)value.element->to);
            put_text(out, value.element->id);
        }
    } else if (tag == DRS_LIST) {
        for (size_t i = 0; i < value.list.count; i++) {
            put_key(value.list.items[i], ordered, out);
        }
        chassis_buf_append_byte(out, END);
    } else if (tag == DRS_MAP) {
        for (size_t i = 0; i < value.map.count; i++) {
            chassis_buf_append_byte(out, ENTRY);
            put_text(out, value.map.entries[i].key);
            put_key(value.map.entries[i].value, ordered, out);
        }
        chassis_buf_append_byte(out, END);
    } else if (tag != KEY_NULL) {
        struct drs_temporal_fields fields = drs_temporal_split(value);
        for (size_t i = 0; i < DRS_TEMPORAL_FIELDS; i++) {
            put_whole(out, fields.at[i]);
        }
        if (drs_zone_name(value) != NULL) {
            put_text(out, chassis_view_str(value.time.zone));
        }
    }
}

void drs_key_encode(struct drs_value value, struct chassis_buf *out)
{
    put_key(value, false, out);
}

void drs_key_encode_ordered(struct drs_value value, struct chassis_buf *out)
{
    put_key(value, true, out);
}

static struct drs_value get_key(struct drs_decoder *d, uint8_t tag, unsigned depth)
{
    size_t count = 0;
    d->in->bad |= depth > DRS_STORED_DEPTH_MAX;
    switch (tag) {
    case KEY_NULL:
        return drs_null();
    case DRS_INTEGER:
        return get_number(d);
    case DRS_TEXT:
        return drs_text(get_text(d));
    case DRS_BOOLEAN:
        return drs_boolean(chassis_read_byte(d->in) != 0);
    case DRS_NODE:
    case DRS_RELATION: {
        uint64_t number = (uint64_t)get_whole(d->in);
        if (number != 0) {
            return drs_decoder_resolve(d, number);
        }
        uint64_t from = (uint64_t)get_whole(d->in), to = (uint64_t)get_whole(d->in);
        if (from == 0) {
            return drs_decoder_resolve_older(d, to, get_whole(d->in));
        }
        d->in->bad |= to == 0; /* no node has that number */
        return drs_element_value(drs_element_join(get_text(d), from, to, d->arena));
    }
    case DRS_LIST: {
        struct drs_value *items = NULL;
        for (; (tag = chassis_read_byte(d->in)) != END; count++) {
            items = drs_grow(d->arena, items, count, sizeof *items);
            items[count] = get_key(d, tag, depth + 1);
        }
        return drs_list(items, count);
    }
    case DRS_MAP: {
        struct drs_entry *entries = NULL;
        for (; chassis_read_byte(d->in) != END; count++) {
            entries = drs_grow(d->arena, entries, count, sizeof *entries);
            entries[count].key = get_text(d);
            entries[count].value = get_key(d, chassis_read_byte(d->in), depth + 1);
        }
        return drs_map_value(drs_map_make(entries, count));
    }
    default: {
        struct drs_temporal_fields fields;
        for (size_t i = 0; i < DRS_TEMPORAL_FIELDS; i++) {
            fields.at[i] = get_whole(d->in);
        }
        struct drs_value value = drs_decoder_require(d, drs_temporal_join(tag, fields));
        return drs_decoder_awaits_zone(tag, fields) ? drs_decoder_name_zone(d, value, get_text(d))
                                                    : value;
    }
    }
}

struct drs_value drs_key_decode(struct chassis_reader *in, const struct drs_resolver *resolver,
                                struct chassis_arena *arena)
{
    return get_key(&(struct drs_decoder){in, resolver, arena}, chassis_read_byte(in), 0);
}
