/* The pre-scan validates wire bytes before protobuf-c sees them. protobuf-c has no depth limit,
 * accepts any bytes as a string, and lets a hostile message allocate many times its size. */
#include "proto/budget.h"
#include "proto/message.h"
#include "proto/schema.h"
#include "proto/wire.h"

#include <stdio.h>

#include "base/array.h"
#include "base/bytes.h"
#include "base/utf8.h"

/* Without a limit from the caller, a message may have further fields while it fits its budget. That
 * is checked after every FIELDS_STEP of them. */
enum { DEPTH_MAX = 64, FIELDS_MAX = 100000, FIELDS_STEP = 1000 };

/* Where in the message the scan stands, for the text of an error. */
struct frame {
    const struct frame *parent;
    const ProtobufCFieldDescriptor *field; /* that holds this message; NULL at the top */
};
struct scan {
    unsigned depth_max;
    uint32_t fields_left, fields_max;
    const ProtobufCMessageDescriptor *type; /* of the whole message */
    uint64_t bytes;                         /* a low estimate of the memory that decoding takes */
    size_t budget;                          /* for `bytes`; 0 = `fields_max` is final */
    bool repeats;  /* some message has more singular fields than its type */
    bool unknown;  /* there are fields that protobuf-c refuses */
    bool bad_text; /* a string was refused */
    const struct chassis_type_registry *types;
    struct chassis_error *err;
};

static size_t path_of(const struct frame *frame, char *out, size_t cap)
{
    if (frame == NULL || frame->field == NULL) {
        return 0;
    }
    size_t len = path_of(frame->parent, out, cap);
    if (len < cap) {
        int n = snprintf(out + len, cap - len, "%s%s", len != 0 ? "." : "", frame->field->name);
        len += n > 0 ? (size_t)n : 0;
    }
    return len;
}

static int fail(const struct scan *s, int code, const struct frame *frame,
                const ProtobufCFieldDescriptor *field, const char *what)
{
    char path[256] = "";
    struct frame here = {frame, field};
    if (s->err == NULL) {
        return code;
    }
    if (path_of(field != NULL ? &here : frame, path, sizeof path) == 0) {
        return chassis_error_set(s->err, code, "message %s", what);
    }
    return chassis_error_set(s->err, code, "field '%s' %s", path, what);
}

/* The platform stores and passes on what it accepts. Nodes and clients of earlier releases must be
 * able to decode that, and they stop at FIELDS_MAX. */
static bool is_platform_type(const ProtobufCMessageDescriptor *type)
{
    static const char *const packages[] = {
        "core.consensus.", "core.control_plane.", "core.message_broker.",    "core.registry.",
        "draft.",          "drasi.v1.",           "envoy.service.discovery."};
    for (size_t i = 0; i < ARRAY_LEN(packages); i++) {
        if (strncmp(type->name, packages[i], strlen(packages[i])) == 0) {
            return true;
        }
    }
    return false;
}

/* protobuf-c copies the lists of a message each time that it comes again. `bytes` leaves that out,
 * so such input gets no further fields. */
static int allow_more_fields(struct scan *s, const struct frame *frame,
                             const ProtobufCFieldDescriptor *field)
{
    char what[80];
    if (s->budget == 0 || s->repeats || is_platform_type(s->type)) {
        snprintf(what, sizeof what, "holds more than %u fields", s->fields_max);
        return fail(s, CHASSIS_TOO_LARGE, frame, field, what);
    }
    s->bytes += FIELDS_STEP * sizeof(uint64_t);
    if (s->bytes > s->budget) {
        snprintf(what, sizeof what, "takes more than %zu bytes of memory when decoded", s->budget);
        return fail(s, CHASSIS_TOO_LARGE, frame, field, what);
    }
    s->fields_left = FIELDS_STEP - 1;
    return 0;
}

static int count(struct scan *s, const struct frame *frame, const ProtobufCFieldDescriptor *field)
{
    if (s->fields_left == 0) {
        return allow_more_fields(s, frame, field);
    }
    s->fields_left--;
    return 0;
}

static int scan_packed(struct scan *s, const struct frame *frame,
                       const ProtobufCFieldDescriptor *field, struct chassis_view bytes)
{
    const uint8_t *p = bytes.data, *end = wire_end(bytes);
    uint64_t value;
    while (p < end) {
        int rc = count(s, frame, field);
        if (rc != 0) {
            return rc;
        }
        p = wire_packed_next(p, end, wire_type_of(field->type), &value);
        if (p == NULL) {
            return fail(s, CHASSIS_MALFORMED, frame, field, "is a packed array that is cut off");
        }
    }
    return 0;
}

static int scan_message(struct scan *s, const ProtobufCMessageDescriptor *type,
                        struct chassis_view encoded, const struct frame *frame, unsigned depth);

/* A field with the wrong wire type counts as unknown, whatever its number. */
static bool has_other_type(const ProtobufCFieldDescriptor *field, const struct wire_field *got)
{
    return got->type != wire_type_of(field->type) &&
           !(got->type == WIRE_BYTES && field->label == PROTOBUF_C_LABEL_REPEATED);
}

/* Refuses invalid strings inside an Any, because every reader of the value would get them. Other
 * mismatches with the type are left to the code that interprets the value. */
static int scan_any(struct scan *s, struct chassis_view bytes, const struct frame *frame,
                    unsigned depth)
{
    struct chassis_view parts[3] = {{NULL, 0}};
    const uint8_t *p = bytes.data, *end = wire_end(bytes);
    while (p < end) {
        struct wire_field got;
        const uint8_t *next = wire_next(p, end, &got);
        if (next == NULL) {
            return 0; /* a group */
        }
        if (got.type == WIRE_BYTES && got.number < 3) {
            parts[got.number] = got.bytes;
        }
        p = next;
    }
    const ProtobufCMessageDescriptor *type =
        chassis_type_registry_find(s->types, schema_type_name(parts[1]));
    struct chassis_error err = {0};
    struct scan inner = *s;
    inner.fields_left = s->fields_max;
    inner.err = &err;
    if (type == NULL || scan_message(&inner, type, parts[2], frame, depth) == 0 ||
        !inner.bad_text) {
        return 0;
    }
    s->bad_text = true;
    return chassis_error_set(s->err, err.code, "%s", err.text);
}

/* Its fields rule out most types, which is quicker than comparing names. */
static bool is_any(const ProtobufCMessageDescriptor *type)
{
    return type->n_fields == 2 && type->fields[1].type == PROTOBUF_C_TYPE_BYTES &&
           schema_form(type) == FORM_ANY;
}

static int scan_known(struct scan *s, const struct frame *frame,
                      const ProtobufCFieldDescriptor *field, const struct wire_field *got,
                      unsigned depth)
{
    if (has_other_type(field, got)) {
        s->unknown = true;
        return 0;
    }
    if (got->type != wire_type_of(field->type)) {
        return scan_packed(s, frame, field, got->bytes);
    }
    if (field->type == PROTOBUF_C_TYPE_STRING && !chassis_utf8_valid(got->bytes)) {
        s->bad_text = true;
        return fail(s, CHASSIS_MALFORMED, frame, field,
                    memchr(got->bytes.data, 0, got->bytes.len) != NULL ? "holds a NUL"
                                                                       : "is not valid UTF-8");
    }
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        struct frame inner = {frame, field};
        int rc = scan_message(s, field->descriptor, got->bytes, &inner, depth + 1);
        return rc == 0 && s->types != NULL && is_any(field->descriptor)
                   ? scan_any(s, got->bytes, &inner, depth + 1)
                   : rc;
    }
    return 0;
}

static int scan_message(struct scan *s, const ProtobufCMessageDescriptor *type,
                        struct chassis_view encoded, const struct frame *frame, unsigned depth)
{
    if (depth > s->depth_max) {
        char what[64];
        snprintf(what, sizeof what, "is nested deeper than %u messages", s->depth_max);
        return fail(s, CHASSIS_TOO_LARGE, frame, NULL, what);
    }
    const uint8_t *p = encoded.data, *end = wire_end(encoded);
    unsigned hint = 0, n_singular = 0;
    s->bytes += type->sizeof_message;
    while (p < end) {
        struct wire_field got;
        const uint8_t *next = wire_next(p, end, &got);
        bool group = next == NULL && (next = wire_skip_group(p, end)) != NULL;
        if (next == NULL) {
            return fail(s, CHASSIS_MALFORMED, frame, NULL, "is not protobuf wire format");
        }
        p = next;
        s->unknown |= group;
        const ProtobufCFieldDescriptor *field = group ? NULL : wire_find(type, got.number, &hint);
        int rc = count(s, frame, field);
        if (rc == 0 && field != NULL) {
            rc = scan_known(s, frame, field, &got, depth);
            bool singular = field->label != PROTOBUF_C_LABEL_REPEATED;
            hint += singular;
            n_singular += singular;
            s->repeats |= n_singular > type->n_fields;
        }
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

/* Copies a scanned message without the fields that protobuf-c refuses. */
static void copy_known(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                       struct chassis_buf *out)
{
    const uint8_t *p = encoded.data, *end = wire_end(encoded);
    unsigned hint = 0;
    while (p < end) {
        struct wire_field got;
        const uint8_t *next = wire_next(p, end, &got);
        const ProtobufCFieldDescriptor *field =
            next != NULL ? wire_find(type, got.number, &hint) : NULL;
        if (next == NULL) {
            next = wire_skip_group(p, end);
        } else if (field == NULL ||
                   (field->type != PROTOBUF_C_TYPE_MESSAGE && !has_other_type(field, &got))) {
            chassis_buf_append(out, p, (size_t)(next - p));
        } else if (got.type == WIRE_BYTES && field->type == PROTOBUF_C_TYPE_MESSAGE) {
            struct chassis_buf inner = {0};
            copy_known(field->descriptor, got.bytes, &inner);
            wire_append_tag(out, got.number, WIRE_BYTES);
            chassis_buf_append_block(out, chassis_buf_view(&inner));
            chassis_buf_fini(&inner);
        }
        p = next;
    }
}

int chassis_message_scan(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                         const struct chassis_decode_limits *limits, struct chassis_buf *room,
                         struct chassis_view *ret_known, struct chassis_error *err)
{
    struct scan s = {.depth_max = DEPTH_MAX,
                     .fields_left = FIELDS_MAX,
                     .fields_max = FIELDS_MAX,
                     .type = type,
                     .budget = budget_for_decoding(encoded.len),
                     .err = err};
    *ret_known = encoded;
    if (limits != NULL && limits->depth_max != 0) {
        s.depth_max = limits->depth_max;
    }
    if (limits != NULL && limits->fields_max != 0) {
        s.fields_left = s.fields_max = limits->fields_max;
        s.budget = 0;
    }
    s.types = limits != NULL ? limits->types : NULL;
    if (encoded.len == 0) {
        return 0;
    }
    struct frame top = {NULL, NULL};
    int rc = scan_message(&s, type, encoded, &top, 1);
    if (rc == 0 && s.unknown) {
        copy_known(type, encoded, room);
        *ret_known = chassis_buf_view(room);
    }
    return rc;
}
