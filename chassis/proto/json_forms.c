/* The JSON forms of google.protobuf's own types, as the protobuf language guide gives them. */
#include "base/assert.h"
#include "base/base64.h"
#include "base/bytes.h"
#include "base/view.h"
#include "proto/json_parse.h"
#include "base/json_text.h"
#include "proto/wire.h"

/* Where the values of an Any's members begin; NULL for one that is absent. */
struct any_members {
    const uint8_t *type, *value, *bytes, *error;
    struct chassis_view other; /* the name of a further member */
    const uint8_t *end;        /* of the object */
};

/* Looks through the next object without consuming it. */
static int find_members(struct parser *p, unsigned depth, struct any_members *m)
{
    struct lexer l = p->l;
    struct chassis_view key;
    int rc = lex_expect(&l, '{');
    if (rc == 0 && !lex_take(&l, '}')) {
        do {
            if ((rc = lex_string(&l, &key)) != 0 || (rc = lex_expect(&l, ':')) != 0) {
                return rc;
            }
            const uint8_t **place = chassis_view_is(key, "@type")    ? &m->type
                                    : chassis_view_is(key, "value")  ? &m->value
                                    : chassis_view_is(key, "@bytes") ? &m->bytes
                                    : chassis_view_is(key, "@error") ? &m->error
                                                                     : NULL;
            if (place != NULL && *place == NULL) {
                *place = l.p;
            } else {
                m->other = key;
            }
            rc = lex_skip(&l, depth);
        } while (rc == 0 && lex_take(&l, ','));
        rc = rc == 0 ? lex_expect(&l, '}') : rc;
    }
    m->end = l.p;
    return rc;
}

static int parse_any_bytes(struct parser *p, const uint8_t *at)
{
    static const ProtobufCFieldDescriptor field = {.name = "@bytes", .type = PROTOBUF_C_TYPE_BYTES};
    struct chassis_view bytes;
    p->l.p = at;
    int rc = parse_base64(p, &field, &bytes);
    if (rc == 0) {
        chassis_buf_append_view(p->out, bytes);
    }
    return rc;
}

/* Whether `text` is an encoded message as the printer writes it, and no word such as "data" or
 * "Cafe". Appends the message to `out`. */
static bool take_printed_message(struct chassis_view text, struct chassis_buf *out)
{
    size_t before = out->len;
    bool word = text.len != 0;
    for (size_t i = 1; i < text.len; i++) {
        word = word && text.data[i] != '=' && (text.data[i] < 'A' || text.data[i] > 'Z');
    }
    if (word || !base64_decode(text, BASE64_LENIENT, out)) {
        return false;
    }
    const uint8_t *at = out->data + before, *end = out->data + out->len;
    for (struct wire_field field; at != NULL && at < end;) {
        const uint8_t *next = wire_next(at, end, &field);
        at = next != NULL ? next : wire_skip_group(at, end);
    }
    return at != NULL;
}

/* Without the type, "value" may as well be one of its fields. */
static int parse_unknown_type(struct parser *p, const struct any_members *m,
                              struct chassis_view url)
{
    struct lexer l = {p->l.start, m->value, m->end, p->l.arena, NULL};
    struct chassis_view text = chassis_view_str("");
    if (m->other.data == NULL && (m->value == NULL || lex_string(&l, &text) == 0) &&
        take_printed_message(text, p->out)) {
        return 0;
    }
    return lex_fail(&p->l, CHASSIS_NOT_FOUND,
                    "type '%.*s' is not known here, so its JSON cannot be read: give the encoded "
                    "message in base64 as \"@bytes\"",
                    CHASSIS_VIEW_ARG(url));
}

/* The "value" of a type with a form of its own. "" is the empty message, by which requests name a
 * type. */
static int parse_any_value(struct parser *p, const ProtobufCMessageDescriptor *type,
                           const struct any_members *m, unsigned depth)
{
    if (m->value == NULL) {
        return lex_fail(&p->l, CHASSIS_MALFORMED,
                        "an Any of '%s' needs a \"value\"; \"\" is the empty one", type->name);
    }
    p->l.p = m->value;
    if (schema_form(type) != FORM_VALUE && lex_peek(&p->l) == '"' && p->l.p[1] == '"') {
        return 0;
    }
    return parse_message(p, type, depth + 1);
}

static int parse_any_content(struct parser *p, const struct any_members *m, struct chassis_view url,
                             unsigned depth)
{
    const ProtobufCMessageDescriptor *type = schema_type_of_any(p->types, url);
    if (m->bytes != NULL && (m->value != NULL || m->other.data != NULL)) {
        return lex_fail(&p->l, CHASSIS_MALFORMED, "an Any with \"@bytes\" has no other content");
    }
    if (m->bytes != NULL || (m->error != NULL && m->value != NULL)) { /* see print_any */
        return parse_any_bytes(p, m->bytes != NULL ? m->bytes : m->value);
    }
    if (type == NULL) {
        return parse_unknown_type(p, m, url);
    }
    if (schema_form(type) != FORM_PLAIN) {
        return parse_any_value(p, type, m, depth);
    }
    /* Some libraries give an Empty a "value". */
    return strcmp(type->name, "google.protobuf.Empty") == 0 && m->other.data == NULL
               ? 0
               : parse_object(p, type, true, depth + 1);
}

static int parse_any(struct parser *p, unsigned depth)
{
    struct any_members m = {0};
    struct chassis_view url;
    int rc = find_members(p, depth, &m);
    if (rc != 0) {
        return rc;
    }
    if (m.type == NULL) {
        lex_expect(&p->l, '{');
        return lex_take(&p->l, '}')
                   ? 0
                   : lex_fail(&p->l, CHASSIS_MALFORMED, "an Any needs an \"@type\"");
    }
    struct lexer at_type = p->l;
    at_type.p = m.type;
    rc = lex_string(&at_type, &url);
    if (rc != 0) {
        return rc;
    }
    wire_append_tag(p->out, 1, WIRE_BYTES);
    chassis_buf_append_block(p->out, url);
    wire_append_tag(p->out, 2, WIRE_BYTES);
    size_t begin = parse_block_begin(p->out);
    rc = parse_any_content(p, &m, url, depth);
    parse_block_end(p->out, begin);
    p->l.p = rc == 0 ? m.end : p->l.p;
    return rc;
}

static void append_i64_field(struct parser *p, uint32_t number, int64_t value)
{
    if (value != 0) {
        wire_append_tag(p->out, number, WIRE_VARINT);
        chassis_buf_append_varint(p->out, (uint64_t)value);
    }
}

static int parse_time(struct parser *p, const ProtobufCMessageDescriptor *type, bool duration)
{
    struct chassis_view text;
    int64_t seconds = 0;
    int32_t nanos = 0;
    int rc = lex_string(&p->l, &text);
    if (rc != 0) {
        return rc;
    }
    if (!(duration ? text_parse_duration : text_parse_timestamp)(text, &seconds, &nanos)) {
        return lex_fail(&p->l, CHASSIS_MALFORMED, "'%.*s' is not a %s (%s)", CHASSIS_VIEW_ARG(text),
                        type->name,
                        duration ? "such as \"1.5s\"" : "such as \"2024-05-06T07:08:09Z\"");
    }
    append_i64_field(p, 1, seconds);
    append_i64_field(p, 2, nanos);
    return 0;
}

/* "a.bC,d" → the paths a.b_c and d. */
static int parse_field_mask(struct parser *p)
{
    bool any_names =
        p->style & (CHASSIS_STYLE_PROTO_NAMES | SCHEMA_STYLE_FIXED | SCHEMA_STYLE_UPDATE);
    struct chassis_view text;
    int rc = lex_string(&p->l, &text);
    if (rc == 0 && text.len == 1 && text.data[0] == '*') { /* all fields (AIP-134) */
        wire_append_bytes(p->out, 1, text);
        return 0;
    }
    for (size_t from = 0, to; rc == 0 && from < text.len; from = to + 1) {
        wire_append_tag(p->out, 1, WIRE_BYTES);
        size_t begin = parse_block_begin(p->out);
        for (to = from; to < text.len && text.data[to] != ','; to++) {
            uint8_t c = text.data[to];
            bool upper = c >= 'A' && c <= 'Z';
            bool joint = c == '.' || (c == '_' && any_names);
            if (!upper && !(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') && !joint) {
                return lex_fail(&p->l, CHASSIS_MALFORMED,
                                "a field mask is lowerCamelCase paths with commas between them, "
                                "such as \"pageSize,price.cents\"");
            }
            if (upper) {
                chassis_buf_append_byte(p->out, '_');
                c = (uint8_t)(c - 'A' + 'a');
            }
            chassis_buf_append_byte(p->out, c);
        }
        if (to == from || to + 1 == text.len) {
            return lex_fail(&p->l, CHASSIS_MALFORMED, "an empty path in a field mask");
        }
        parse_block_end(p->out, begin);
    }
    return rc;
}

/* google.protobuf.Value: the kind of JSON value says which member. */
static int parse_value(struct parser *p, const ProtobufCMessageDescriptor *type, unsigned depth)
{
    static const struct {
        char first;
        unsigned index; /* of the member in the type: null, number, string, bool, struct, list */
    } rows[] = {{'n', 0}, {'-', 1}, {'"', 2}, {'t', 3}, {'f', 3}, {'{', 4}, {'[', 5}};
    char c = lex_peek(&p->l);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        if (rows[i].first == c) {
            return parse_one(p, &type->fields[rows[i].index], true, depth);
        }
    }
    return lex_fail(&p->l, CHASSIS_MALFORMED, "a value is expected");
}

int parse_form(struct parser *p, const ProtobufCMessageDescriptor *type, enum schema_form form,
               unsigned depth)
{
    switch (form) {
    case FORM_ANY:
        return parse_any(p, depth);
    case FORM_TIMESTAMP:
        return parse_time(p, type, false);
    case FORM_DURATION:
        return parse_time(p, type, true);
    case FORM_WRAPPER:
        return parse_one(p, &type->fields[0], false, depth);
    case FORM_STRUCT:
        return parse_map(p, &type->fields[0],
                         (const ProtobufCMessageDescriptor *)type->fields[0].descriptor, depth);
    case FORM_LIST:
        return parse_array(p, &type->fields[0], depth);
    case FORM_VALUE:
        return parse_value(p, type, depth);
    case FORM_FIELD_MASK:
        return parse_field_mask(p);
    case FORM_PLAIN:
        break;
    }
    CHASSIS_PANIC("%s has no form of its own", type->name);
}
