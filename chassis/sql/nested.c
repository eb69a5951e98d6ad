#include "sql/nested.h"

#include "base/hex.h"
#include "base/json_lex.h"
#include "base/json_text.h"
#include "base/view.h"
#include "log/mistake.h"
#include "proto/schema.h"
#include "sql/times.h"

/* ---- single values; each function returns false if it has written nothing ---- */

/* An unknown name may be a value that the contract once had, so stored JSON stays readable. */
static bool write_enum(const ProtobufCEnumDescriptor *type, struct chassis_view text,
                       struct chassis_buf *out)
{
    const ProtobufCEnumValue *value = schema_similar_value(type, text);
    if (value != NULL) {
        chassis_buf_printf(out, "%d", value->value);
        return true;
    }
    if (text_is_number(text)) {
        chassis_buf_append_view(out, text);
        return true;
    }
    log_mistake("JSON from the database has a name that its enum lacks, and the value is left out",
                "enum", type->name);
    return false;
}

static bool write_time(struct chassis_view text, bool quoted, struct chassis_buf *out)
{
    int64_t seconds, time_us;
    int32_t nanos;
    if (!quoted) {
        return text_parse_i64(text, INT64_MIN, INT64_MAX, &seconds) &&
               text_print_timestamp(seconds, 0, out);
    }
    if (text_parse_timestamp(text, &seconds, &nanos) || !sql_time_parse(text, &time_us)) {
        return false;
    }
    seconds = sql_time_seconds(time_us);
    return text_print_timestamp(seconds, (time_us - seconds * SQL_US_PER_S) * 1000, out);
}

/* PostgreSQL's "\x00ff". */
static bool write_bytes(struct chassis_view text, struct chassis_arena *scratch,
                        struct chassis_buf *out)
{
    if (text.len % 2 != 0 || !chassis_view_starts_with(text, chassis_view_str("\\x"))) {
        return false;
    }
    size_t len = text.len / 2 - 1;
    uint8_t *bytes = chassis_arena_alloc(scratch, len + 1);
    if (!hex_decode(text.data + 2, len, HEX_ANY_CASE, bytes)) {
        return false;
    }
    text_print_base64(chassis_view(bytes, len), out);
    return true;
}

/* `text` is a number, or the content of a string. */
static bool write_scalar(const ProtobufCFieldDescriptor *field, struct chassis_view text,
                         bool quoted, struct chassis_arena *scratch, struct chassis_buf *out)
{
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        const ProtobufCMessageDescriptor *type = field->descriptor;
        if (schema_form(type) == FORM_WRAPPER) {
            return write_scalar(type->fields, text, quoted, scratch, out);
        }
        return schema_form(type) == FORM_TIMESTAMP && write_time(text, quoted, out);
    }
    if (field->type == PROTOBUF_C_TYPE_BOOL &&
        (chassis_view_is(text, "0") || chassis_view_is(text, "1"))) {
        chassis_buf_append_str(out, text.data[0] == '1' ? "true" : "false");
        return true;
    }
    if (field->type == PROTOBUF_C_TYPE_STRING && !quoted) {
        text_print_string(text, out);
        return true;
    }
    if (field->type == PROTOBUF_C_TYPE_ENUM) {
        return write_enum(field->descriptor, text, out);
    }
    return field->type == PROTOBUF_C_TYPE_BYTES && write_bytes(text, scratch, out);
}

/* ---- the walk; each function returns false if the JSON is malformed ---- */

/* What a value of the JSON is meant to be. */
struct target {
    enum { TARGET_UNKNOWN, TARGET_SCALAR, TARGET_LIST, TARGET_MAP, TARGET_MESSAGE } kind;
    const ProtobufCFieldDescriptor *field;  /* of a map: that of its values */
    const ProtobufCMessageDescriptor *type; /* of a message */
    unsigned style;
};

static struct target single_target(const ProtobufCFieldDescriptor *field, unsigned style)
{
    if (field->type == PROTOBUF_C_TYPE_MESSAGE && schema_form(field->descriptor) == FORM_PLAIN) {
        return (struct target){TARGET_MESSAGE, field, field->descriptor,
                               schema_style(field->descriptor, style)};
    }
    return (struct target){TARGET_SCALAR, field, NULL, style};
}

static struct target target_within(struct target outer, struct chassis_view key)
{
    if (outer.kind != TARGET_MESSAGE) {
        return single_target(outer.field, outer.style);
    }
    const ProtobufCFieldDescriptor *field = schema_find_styled(outer.type, key, outer.style);
    if (field == NULL) {
        return (struct target){.kind = TARGET_UNKNOWN};
    }
    const ProtobufCMessageDescriptor *entry = schema_map_entry(outer.type, field);
    if (entry != NULL) {
        return (struct target){TARGET_MAP, &entry->fields[1], NULL, outer.style};
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return (struct target){TARGET_LIST, field, NULL, outer.style};
    }
    return single_target(field, outer.style);
}

static bool copy_value(struct lexer *l, struct target target, unsigned depth,
                       struct chassis_buf *out);

/* After the opening bracket. */
static bool copy_items(struct lexer *l, struct target target, unsigned depth,
                       struct chassis_buf *out)
{
    const char *brackets = target.kind == TARGET_LIST ? "[]" : "{}";
    chassis_buf_append(out, brackets, 1);
    for (bool more = lex_peek(l) != brackets[1]; more; more = lex_take(l, ',')) {
        struct chassis_view key = {0};
        if (target.kind == TARGET_LIST) {
            text_print_comma(out);
        } else if (lex_string(l, &key) == 0 && lex_take(l, ':')) {
            text_print_key(key, out);
        } else {
            return false;
        }
        if (!copy_value(l, target_within(target, key), depth + 1, out)) {
            return false;
        }
    }
    chassis_buf_append(out, brackets + 1, 1);
    return lex_take(l, brackets[1]);
}

static bool copy_value(struct lexer *l, struct target target, unsigned depth,
                       struct chassis_buf *out)
{
    bool has_items = target.kind != TARGET_UNKNOWN && target.kind != TARGET_SCALAR;
    if (depth > 2 * LEX_DEPTH_MAX) { /* the parser counts a list and its messages as one level */
        return false;
    }
    if (has_items && lex_take(l, target.kind == TARGET_LIST ? '[' : '{')) {
        return copy_items(l, target, depth, out);
    }
    char first = lex_peek(l);
    const uint8_t *begin = l->p;
    bool is_text = target.kind != TARGET_UNKNOWN && first == '"';
    struct chassis_view text = {0};
    if ((is_text ? lex_string(l, &text) : lex_skip_verbatim(l)) != 0) {
        return false;
    }
    if (has_items && is_text) { /* SQLite quotes a column that holds JSON */
        struct lexer inner = lex_init(text, l->arena, NULL);
        return copy_value(&inner, target, depth + 1, out) && lex_at_end(&inner);
    }
    struct chassis_view json = chassis_view(begin, (size_t)(l->p - begin));
    bool may_differ = target.kind == TARGET_SCALAR && (is_text || first == '-');
    if (!may_differ || !write_scalar(target.field, is_text ? text : json, is_text, l->arena, out)) {
        chassis_buf_append_view(out, json);
    }
    return true;
}

static bool encode_rewritten(const ProtobufCMessageDescriptor *type, struct chassis_view json,
                             struct chassis_arena *scratch, struct chassis_buf *out)
{
    const struct target target = {.kind = schema_form(type) == FORM_PLAIN ? TARGET_MESSAGE
                                                                          : TARGET_UNKNOWN,
                                  .type = type,
                                  .style = schema_style(type, 0)};
    struct chassis_buf standard = {0};
    struct lexer l = lex_init(json, scratch, NULL);
    bool fits = copy_value(&l, target, 0, &standard) && lex_at_end(&l) &&
                chassis_json_parse_bytes(type, chassis_buf_view(&standard), NULL,
                                         CHASSIS_STYLE_IGNORE_UNKNOWN, scratch, out, NULL) == 0;
    chassis_buf_fini(&standard);
    return fits;
}

/* Most JSON needs no rewriting. The style of an update makes the parser stop at an unknown name of an
 * enum value, as it does at the other spellings of columns. */
bool sql_parse_nested(const ProtobufCMessageDescriptor *type, struct chassis_view json,
                      struct chassis_arena *arena, ProtobufCMessage **ret_message)
{
    const unsigned exact = CHASSIS_STYLE_IGNORE_UNKNOWN | SCHEMA_STYLE_UPDATE;
    struct chassis_buf encoded = {0};
    struct chassis_arena scratch;
    chassis_arena_init(&scratch, NULL, 0, 0);
    bool fits = (chassis_json_parse_bytes(type, json, NULL, exact, &scratch, &encoded, NULL) == 0 ||
                 encode_rewritten(type, json, &scratch, &encoded)) &&
                chassis_message_decode(type, chassis_buf_view(&encoded), NULL, arena, ret_message,
                                       NULL) == 0;
    chassis_arena_fini(&scratch);
    chassis_buf_fini(&encoded);
    return fits;
}
