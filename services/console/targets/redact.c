#include "console/targets/redact.h"

#include "base/array.h"
#include "base/view.h"
#include "base/wire.h"
#include "config/redact.h"
#include "proto/schema.h"

enum { DEPTH_MAX = 128 }; /* nothing that deep has a JSON form */

#define FIELD(number) (UINT64_C(1) << (number))

/* By number, since a record's type may have no descriptor here. */
static const struct {
    const char *type;
    uint64_t fields;
} secrets[] = {
    {"draft.certificates.v1.Authority", UINT64_MAX},
    {"core.authentication.basic.v1.Entity", FIELD(3)},             /* password */
    {"core.authentication.basic.v1.Session", FIELD(3) | FIELD(4)}, /* token, refresh_token */
    {"draft.extensions.v1.Execution", FIELD(21)},                  /* token */
    {"draft.extensions.v1.Object", FIELD(10)},                     /* to_upload */
    {"draft.extensions.v1.Profile", FIELD(11)},                    /* extension_settings */
    {"draft.extensions.v1.Job", FIELD(24)},                        /* execution_parameters */
};

/* The fields in which every text that is a URL, at any depth, is cut down to its origin. */
static const struct {
    const char *type;
    uint32_t field;
} urls[] = {
    {"draft.events.v1.Push", 1},      /* url */
    {"draft.events.v1.Member", 2},    /* address */
    {"draft.queries.v1.Reaction", 5}, /* properties */
};

static bool holds_urls(struct chassis_view type, uint32_t field)
{
    for (size_t i = 0; i < ARRAY_LEN(urls); i++) {
        if (urls[i].field == field && chassis_view_is(type, urls[i].type)) {
            return true;
        }
    }
    return false;
}

static bool is_url(struct chassis_view text)
{
    return chassis_view_starts_with(text, chassis_view_str("http://")) ||
           chassis_view_starts_with(text, chassis_view_str("https://"));
}

/* A change event of Blueprint holds the record as JSON. Its attributes name the type. */
static uint64_t secrets_of_event(struct chassis_view encoded)
{
    enum { ATTRIBUTES = 5, BINARY_DATA = 6, TEXT_DATA = 7 };
    struct chassis_reader reader = chassis_reader(encoded);
    for (struct wire_field field; wire_read(&reader, &field);) {
        for (size_t i = 0; field.number == ATTRIBUTES && i < ARRAY_LEN(secrets); i++) {
            if (field.bytes.len != 0 && memmem(field.bytes.data, field.bytes.len, secrets[i].type,
                                               strlen(secrets[i].type)) != NULL) {
                return FIELD(BINARY_DATA) | FIELD(TEXT_DATA);
            }
        }
    }
    return 0;
}

static uint64_t secrets_of(struct chassis_view type, struct chassis_view encoded)
{
    for (size_t i = 0; i < ARRAY_LEN(secrets); i++) {
        if (chassis_view_is(type, secrets[i].type)) {
            return secrets[i].fields;
        }
    }
    return chassis_view_is(type, "core.message_broker.actors.v1.CloudEvent")
               ? secrets_of_event(encoded)
               : 0;
}

struct shape {
    struct chassis_view name;               /* empty = no message */
    const ProtobufCMessageDescriptor *type; /* may be NULL */
    bool hides_urls;                        /* it is a part of a field that holds URLs */
};

static struct shape content_of_any(struct chassis_view encoded,
                                   const struct chassis_type_registry *types)
{
    struct chassis_reader reader = chassis_reader(encoded);
    struct chassis_view url = {0};
    for (struct wire_field field; wire_read(&reader, &field);) {
        url = field.number == 1 && field.type == WIRE_BYTES ? field.bytes : url;
    }
    return url.len != 0
               ? (struct shape){schema_type_name(url), .type = schema_type_of_any(types, url)}
               : (struct shape){0};
}

static struct shape shape_of_field(const ProtobufCMessageDescriptor *type, uint32_t number)
{
    for (unsigned i = 0; type != NULL && i < type->n_fields; i++) {
        if (type->fields[i].id == number && type->fields[i].type == PROTOBUF_C_TYPE_MESSAGE) {
            const ProtobufCMessageDescriptor *inner = type->fields[i].descriptor;
            return (struct shape){chassis_view_str(inner->name), .type = inner};
        }
    }
    return (struct shape){0};
}

/* Bytes that are no message are kept, unless their type has secrets. */
static void redact(struct shape shape, struct chassis_view encoded,
                   const struct chassis_type_registry *types, unsigned depth,
                   struct chassis_buf *out)
{
    uint64_t hidden = secrets_of(shape.name, encoded);
    bool any = shape.type != NULL && schema_form(shape.type) == FORM_ANY;
    struct shape content = any ? content_of_any(encoded, types) : (struct shape){0};
    const uint8_t *p = encoded.data, *end = wire_end(encoded), *next;
    struct wire_field field;
    if (hidden == UINT64_MAX || depth == DEPTH_MAX) {
        return;
    }
    for (; p != end && (next = wire_next(p, end, &field)) != NULL; p = next) {
        struct shape inner =
            any && field.number == 2 ? content : shape_of_field(shape.type, field.number);
        if (field.number < 64 && (hidden & FIELD(field.number)) != 0) {
            continue;
        }
        inner.hides_urls = shape.hides_urls || holds_urls(shape.name, field.number);
        bool is_message = inner.name.len != 0;
        if (field.type != WIRE_BYTES ||
            !(is_message || (inner.hides_urls && is_url(field.bytes)))) {
            chassis_buf_append(out, p, (size_t)(next - p));
            continue;
        }
        struct chassis_buf part = {0};
        if (is_message) {
            redact(inner, field.bytes, types, depth + 1, &part);
        } else {
            config_redact_to_origin(field.bytes, &part);
        }
        wire_append_bytes(out, field.number, chassis_buf_view(&part));
        chassis_buf_fini(&part);
    }
    if (hidden == 0 && p != end) {
        chassis_buf_append(out, p, (size_t)(end - p));
    }
}

void console_redact(const ProtobufCMessageDescriptor *type, struct chassis_view encoded,
                    const struct chassis_type_registry *types, struct chassis_buf *out)
{
    redact((struct shape){chassis_view_str(type->name), .type = type}, encoded, types, 0, out);
}
