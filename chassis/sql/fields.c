#include "sql/fields.h"

#include <float.h>
#include <inttypes.h>
#include <math.h>

#include "base/hex.h"
#include "base/json_text.h"
#include "base/utf8.h"
#include "base/view.h"
#include "google/protobuf/timestamp.pb-c.h"
#include "proto/new.h"
#include "proto/schema.h"
#include "sql/internal.h"
#include "sql/nested.h"
#include "sql/times.h"

size_t sql_value_size(const ProtobufCFieldDescriptor *field)
{
    switch ((int)field->type) {
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_SINT64:
    case PROTOBUF_C_TYPE_SFIXED64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return sizeof(int64_t);
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_BYTES:
        return sizeof(ProtobufCBinaryData);
    default:
        return sizeof(int32_t);
    }
}

static bool set_integer(const struct chassis_sql_value *v, int64_t min, int64_t max, size_t size,
                        void *place)
{
    int64_t number;
    if (!sql_value_i64(v, &number) || number < min || number > max) {
        return false;
    }
    if (size == sizeof number) {
        *(int64_t *)place = number;
    } else {
        *(uint32_t *)place = (uint32_t)number;
    }
    return true;
}

static bool as_double(const struct chassis_sql_value *v, double *ret_number)
{
    if (v->type == CHASSIS_SQL_F64 || v->type == CHASSIS_SQL_I64) {
        *ret_number = v->type == CHASSIS_SQL_F64 ? v->f64 : (double)v->i64;
        return true;
    }
    return v->type == CHASSIS_SQL_TEXT && text_parse_double(v->view, true, ret_number);
}

static bool set_float(const struct chassis_sql_value *v, float *place)
{
    double number;
    /* The shortest text of FLT_MAX is a little larger than it. */
    if (!as_double(v, &number) || (isfinite(number) && fabs(number) >= 0x1.ffffffp127)) {
        return false;
    }
    *place = isfinite(number) && fabs(number) > FLT_MAX ? (number < 0 ? -FLT_MAX : FLT_MAX)
                                                        : (float)number;
    return true;
}

static bool set_enum(const ProtobufCEnumDescriptor *type, const struct chassis_sql_value *v,
                     int *place)
{
    const ProtobufCEnumValue *named =
        v->type == CHASSIS_SQL_TEXT ? schema_similar_value(type, v->view) : NULL;
    if (named != NULL) {
        *place = named->value;
        return true;
    }
    return set_integer(v, INT32_MIN, INT32_MAX, sizeof *place, place);
}

static bool set_string(const struct chassis_sql_value *v, struct chassis_arena *arena,
                       const char **place)
{
    struct chassis_buf text = {0};
    if (v->type == CHASSIS_SQL_TEXT || v->type == CHASSIS_SQL_BYTES) {
        bool valid = chassis_utf8_valid(v->view);
        *place = valid ? (const char *)v->view.data : *place;
        return valid;
    }
    if (v->type == CHASSIS_SQL_TIME) {
        int64_t seconds = sql_time_seconds(v->time_us);
        text_print_timestamp(seconds, (v->time_us - seconds * SQL_US_PER_S) * 1000, &text);
    } else if (v->type == CHASSIS_SQL_F64) {
        text_print_double(v->f64, &text);
    } else {
        chassis_buf_printf(&text, "%" PRId64, v->i64);
    }
    size_t quote = text.len != 0 && text.data[0] == '"';
    const char *copy = chassis_arena_strndup(arena, text.data + quote, text.len - 2 * quote);
    chassis_buf_fini(&text);
    *place = copy != NULL ? copy : *place;
    return copy != NULL;
}

/* An integer is seconds since the epoch, as SQLite's unixepoch() gives them. */
static bool set_timestamp(const struct chassis_sql_value *v, Google__Protobuf__Timestamp *t)
{
    int64_t time_us = v->time_us;
    if (v->type == CHASSIS_SQL_I64
            ? __builtin_mul_overflow(v->i64, SQL_US_PER_S, &time_us) || !sql_time_valid(time_us)
        : v->type == CHASSIS_SQL_TEXT ? !sql_time_parse(v->view, &time_us)
                                      : v->type != CHASSIS_SQL_TIME) {
        return false;
    }
    t->seconds = sql_time_seconds(time_us);
    t->nanos = (int32_t)(time_us - t->seconds * SQL_US_PER_S) * 1000;
    return true;
}

static bool set_scalar(const ProtobufCFieldDescriptor *field, const struct chassis_sql_value *v,
                       struct chassis_arena *arena, void *place)
{
    size_t size = sql_value_size(field);
    switch ((int)field->type) {
    case PROTOBUF_C_TYPE_UINT32:
    case PROTOBUF_C_TYPE_FIXED32:
        return set_integer(v, 0, UINT32_MAX, size, place);
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        return v->type == CHASSIS_SQL_TEXT ? text_parse_u64(v->view, UINT64_MAX, place)
                                           : set_integer(v, 0, INT64_MAX, size, place);
    case PROTOBUF_C_TYPE_BOOL:
        return set_integer(v, 0, 1, size, place);
    case PROTOBUF_C_TYPE_DOUBLE:
        return as_double(v, place);
    case PROTOBUF_C_TYPE_FLOAT:
        return set_float(v, place);
    case PROTOBUF_C_TYPE_ENUM:
        return set_enum(field->descriptor, v, place);
    case PROTOBUF_C_TYPE_STRING:
        return set_string(v, arena, (const char **)place);
    case PROTOBUF_C_TYPE_BYTES:
        if (v->type != CHASSIS_SQL_TEXT && v->type != CHASSIS_SQL_BYTES) {
            return false;
        }
        *(ProtobufCBinaryData *)place =
            (ProtobufCBinaryData){v->view.len, (uint8_t *)(uintptr_t)v->view.data};
        return true;
    default:
        return size == sizeof(int64_t) ? set_integer(v, INT64_MIN, INT64_MAX, size, place)
                                       : set_integer(v, INT32_MIN, INT32_MAX, size, place);
    }
}

static bool set_message(const ProtobufCFieldDescriptor *field, const struct chassis_sql_value *v,
                        struct chassis_arena *arena, void *place)
{
    const ProtobufCMessageDescriptor *type = field->descriptor;
    enum schema_form form = schema_form(type);
    ProtobufCMessage *inner = NULL;
    bool fits;
    if (form == FORM_TIMESTAMP || form == FORM_WRAPPER) {
        inner = chassis_message_new(arena, type);
        fits = inner != NULL &&
               (form == FORM_TIMESTAMP
                    ? set_timestamp(v, (Google__Protobuf__Timestamp *)(void *)inner)
                    : set_scalar(type->fields, v, arena, (char *)inner + type->fields->offset));
    } else {
        fits = v->type == CHASSIS_SQL_TEXT && sql_parse_nested(type, v->view, arena, &inner);
    }
    if (fits) {
        *(ProtobufCMessage **)place = inner;
    }
    return fits;
}

bool sql_set_value(const ProtobufCFieldDescriptor *field, const struct chassis_sql_value *v,
                   struct chassis_arena *arena, void *place)
{
    if (v->type == CHASSIS_SQL_NULL) {
        return false;
    }
    return field->type == PROTOBUF_C_TYPE_MESSAGE ? set_message(field, v, arena, place)
                                                  : set_scalar(field, v, arena, place);
}

/* In an array, truth values and bytes are texts too. False if the arena is full. */
static bool retype_item(const ProtobufCFieldDescriptor *field, struct chassis_sql_value *item,
                        struct chassis_arena *arena)
{
    struct chassis_view text = item->view;
    if (field->type == PROTOBUF_C_TYPE_BOOL) {
        bool yes = chassis_view_is(text, "t") || chassis_view_is(text, "true");
        bool no = chassis_view_is(text, "f") || chassis_view_is(text, "false");
        *item = yes || no ? chassis_sql_bool(yes) : *item;
    } else if (field->type == PROTOBUF_C_TYPE_BYTES && text.len % 2 == 0 &&
               chassis_view_starts_with(text, chassis_view_str("\\x"))) {
        uint8_t *bytes = chassis_arena_alloc(arena, text.len / 2);
        *item = chassis_sql_bytes(bytes, text.len / 2 - 1);
        return bytes != NULL && hex_decode(text.data + 2, item->view.len, HEX_ANY_CASE, bytes);
    }
    return true;
}

/* Each item is taken as a column of its own would be. */
static bool set_from_array(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                           struct chassis_view text, struct chassis_arena *arena)
{
    struct chassis_sql_value *items;
    size_t n, size = sql_value_size(field);
    char *values =
        sql_split_array(text, arena, &items, &n) ? chassis_arena_zalloc(arena, n * size + 1) : NULL;
    if (values == NULL) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        if (!retype_item(field, &items[i], arena) ||
            !sql_set_value(field, &items[i], arena, values + i * size)) {
            return false;
        }
    }
    memcpy((char *)message + field->offset, (const void *)&values, sizeof values);
    memcpy((char *)message + field->quantifier_offset, &n, sizeof n);
    return true;
}

/* The list or map is parsed as the only member of a message of this type. */
static bool set_repeated(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                         const struct chassis_sql_value *v, struct chassis_arena *arena)
{
    struct chassis_buf json = {0};
    ProtobufCMessage *parsed = NULL;
    if (v->type != CHASSIS_SQL_TEXT) {
        return false;
    }
    if (schema_map_entry(message->descriptor, field) == NULL && v->view.data[0] == '{') {
        return set_from_array(message, field, v->view, arena);
    }
    chassis_buf_printf(&json, "{\"%s\":", field->name);
    chassis_buf_append_view(&json, v->view);
    chassis_buf_append_byte(&json, '}');
    bool fits = sql_parse_nested(message->descriptor, chassis_buf_view(&json), arena, &parsed);
    chassis_buf_fini(&json);
    if (fits) {
        memcpy((char *)message + field->offset, (char *)parsed + field->offset, sizeof(void *));
        memcpy((char *)message + field->quantifier_offset,
               (char *)parsed + field->quantifier_offset, sizeof(size_t));
    }
    /* The items of an array of truth values may also be texts, such as "t". */
    return fits ||
           (field->type == PROTOBUF_C_TYPE_BOOL && set_from_array(message, field, v->view, arena));
}

static bool is_oneof(const ProtobufCFieldDescriptor *field)
{
    return (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

/* The case of a oneof, or has_… of proto2. */
static uint32_t *presence_of(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    return (uint32_t *)(void *)((char *)message + field->quantifier_offset);
}

static void mark_present(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    if (field->quantifier_offset != 0) {
        *presence_of(message, field) = is_oneof(field) ? field->id : 1;
    }
}

/* NULL if the arena is full. */
static ProtobufCMessage *enter(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                               struct chassis_arena *arena)
{
    ProtobufCMessage **place = (ProtobufCMessage **)(void *)((char *)message + field->offset);
    if ((is_oneof(field) && *presence_of(message, field) != field->id) || *place == NULL) {
        *place = chassis_message_new(arena, field->descriptor);
        mark_present(message, field);
    }
    return *place;
}

static struct sql_path make_path(const char *name, const ProtobufCFieldDescriptor *field)
{
    struct sql_path path = {
        .name = name, .field = field, .usual = CHASSIS_SQL_NULL, .offset = field->offset};
    if (field->quantifier_offset != 0) {
        return path;
    }
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        path.usual = CHASSIS_SQL_TEXT;
    } else if (field->type == PROTOBUF_C_TYPE_DOUBLE) {
        path.usual = CHASSIS_SQL_F64;
    } else if (field->type == PROTOBUF_C_TYPE_INT64) {
        path.usual = CHASSIS_SQL_I64;
    } else if (field->type == PROTOBUF_C_TYPE_INT32 || field->type == PROTOBUF_C_TYPE_BOOL) {
        path.usual = CHASSIS_SQL_I64;
        path.narrow_max = field->type == PROTOBUF_C_TYPE_BOOL ? 1 : INT32_MAX;
    }
    return path;
}

int sql_find_path(const ProtobufCMessageDescriptor *type, const char *name,
                  struct chassis_arena *arena, struct sql_path *path, struct chassis_error *err)
{
    for (const char *rest = name; path != NULL; rest++) {
        size_t len = (size_t)(strchrnul(rest, '.') - rest);
        const ProtobufCFieldDescriptor *field = schema_find_field(type, chassis_view(rest, len));
        rest += len;
        if (field == NULL || (*rest == '.' && (field->type != PROTOBUF_C_TYPE_MESSAGE ||
                                               field->label == PROTOBUF_C_LABEL_REPEATED))) {
            return chassis_error_set(err, CHASSIS_INTERNAL,
                                     "column '%s' is no field of %s: name it with AS", name,
                                     type->name);
        }
        *path = make_path(name, field);
        if (*rest == '\0') {
            return 0;
        }
        type = field->descriptor;
        path->inner = chassis_arena_alloc(arena, sizeof *path);
        path = path->inner;
    }
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED, "the result fills its arena");
}

static __attribute__((noinline)) int
set_cell(ProtobufCMessage *message, const struct sql_path *path, const struct chassis_sql_value *v,
         struct chassis_arena *arena, struct chassis_error *err)
{
    for (; path->inner != NULL; path = path->inner) {
        if ((message = enter(message, path->field, arena)) == NULL) {
            return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED, "the result fills its arena");
        }
    }
    const ProtobufCFieldDescriptor *field = path->field;
    bool repeated = field->label == PROTOBUF_C_LABEL_REPEATED;
    if (repeated ? !set_repeated(message, field, v, arena)
                 : !sql_set_value(field, v, arena, (char *)message + field->offset)) {
        return chassis_error_set(err, CHASSIS_INTERNAL,
                                 "a value of column '%s' does not fit the field %s.%s", path->name,
                                 message->descriptor->name, field->name);
    }
    if (!repeated) {
        mark_present(message, field);
    }
    return 0;
}

/* The fast path of set_cell, for a cell that needs no conversion. False for others. */
static inline bool set_usual(ProtobufCMessage *message, const struct sql_path *path,
                             const struct chassis_sql_value *v)
{
    void *place = (char *)message + path->offset;
    if (v->type != path->usual) {
        return false;
    }
    if (path->narrow_max != 0 && v->u64 <= path->narrow_max) {
        *(int32_t *)place = (int32_t)v->i64;
    } else if (v->type == CHASSIS_SQL_TEXT && chassis_utf8_valid(v->view)) {
        *(const char **)place = (const char *)v->view.data;
    } else if (v->type == CHASSIS_SQL_F64 ||
               (v->type == CHASSIS_SQL_I64 && path->narrow_max == 0)) {
        memcpy(place, &v->u64, sizeof v->u64);
    } else {
        return false;
    }
    return true;
}

int sql_set_row(ProtobufCMessage *message, const struct sql_path *paths,
                const struct chassis_sql_value *cells, size_t n, struct chassis_arena *arena,
                struct chassis_error *err)
{
    for (const struct chassis_sql_value *v = cells; v < cells + n; v++, paths++) {
        if (!set_usual(message, paths, v) && v->type != CHASSIS_SQL_NULL) {
            CHASSIS_TRY(set_cell(message, paths, v, arena, err));
        }
    }
    return 0;
}

int sql_set_field(ProtobufCMessage *message, const char *name, const struct chassis_sql_value *v,
                  struct chassis_arena *arena, struct chassis_error *err)
{
    struct sql_path path;
    int rc = sql_find_path(message->descriptor, name, arena, &path, err);
    return rc != 0 ? rc : sql_set_row(message, &path, v, 1, arena, err);
}
