/* Values as people write and read them: see value.h. */
#include <string.h>
#include <time.h>

#include <google/protobuf/wrappers.pb-c.h>

#include "base/array.h"
#include "base/json_lex.h"
#include "base/text.h"
#include "base/utf8.h"
#include "core/control_plane/networking/v1/networking.pb-c.h"
#include "core/registry/key_value/v1/key_value.pb-c.h"
#include "core/registry/service_discovery/v1/service_discovery.pb-c.h"
#include "draft/access/v1/access.pb-c.h"
#include "draft/deploy/v1/deploy.pb-c.h"
#include "draft/machines/v1/machines.pb-c.h"
#include "draft/routing/v1/routing.pb-c.h"
#include "examples/crud/v1/crud.pb-c.h"
#include "value.h"
#include "proto/new.h"
#include "proto/schema.h"

static const char prefix[] = "type.googleapis.com/";
static const char plain[] = "core.registry.key_value.v1.Value";

int dctl_read_stream(FILE *f, struct chassis_buf *out)
{
    for (;;) {
        chassis_buf_reserve(out, 65536);
        size_t n = fread(out->data + out->len, 1, 65535, f);
        out->len += n;
        if (out->len > DCTL_INPUT_MAX) {
            return CHASSIS_TOO_LARGE;
        }
        if (n == 0) {
            return ferror(f) ? CHASSIS_UNKNOWN : 0;
        }
    }
}

static const char *input_name(const char *argument)
{
    return strcmp(argument, "-") == 0 ? "standard input"
           : argument[0] == '@'       ? argument + 1
                                      : "the argument";
}

static int read_bytes(const char *argument, struct chassis_buf *bytes, struct chassis_error *err)
{
    bool standard = strcmp(argument, "-") == 0;
    if (!standard && argument[0] != '@') {
        chassis_buf_append_str(bytes, argument);
        return 0;
    }
    FILE *f = standard ? stdin : fopen(argument + 1, "re");
    if (f == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "cannot open '%s'", argument + 1);
    }
    int rc = dctl_read_stream(f, bytes);
    if (!standard) {
        fclose(f);
    }
    return rc == 0 ? 0
                   : chassis_error_set(err, rc, "read '%s': %s", input_name(argument),
                                       rc == CHASSIS_TOO_LARGE ? "more than 64 MiB"
                                                               : "the file cannot be read");
}

int dctl_read_input(struct dctl *d, const char *argument, struct chassis_view *ret_bytes,
                    struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    int rc = read_bytes(argument, &bytes, err);
    if (rc == 0) {
        *ret_bytes = chassis_arena_copy(&d->arena, chassis_buf_view(&bytes));
    }
    chassis_buf_fini(&bytes);
    return rc;
}

int dctl_read_text(struct dctl *d, const char *argument, struct chassis_view *ret_text,
                   struct chassis_error *err)
{
    struct chassis_buf text = {0};
    int rc = read_bytes(argument, &text, err);
    rc = rc == 0 ? chassis_text_decode(input_name(argument), &text, err) : rc;
    if (rc == 0) {
        chassis_text_unify_lines(&text);
        *ret_text = chassis_arena_copy(&d->arena, chassis_buf_view(&text));
    }
    chassis_buf_fini(&text);
    return rc;
}

const char *dctl_file_input(struct dctl *d, const char *file)
{
    bool named = file != NULL && strcmp(file, "-") != 0;
    return named ? chassis_arena_printf(&d->arena, "@%s", file) : file;
}

const struct chassis_type_registry *dctl_types(void)
{
    static const ProtobufCMessageDescriptor *const known[] = {
        &core__registry__key_value__v1__value__descriptor,
        &core__registry__key_value__v1__id__descriptor,
        &core__registry__service_discovery__v1__process__descriptor,
        &core__control_plane__networking__v1__route__descriptor,
        &draft__access__v1__rules__descriptor,
        &draft__deploy__v1__lock__descriptor,
        &draft__deploy__v1__record__descriptor,
        &draft__deploy__v1__summary__descriptor,
        &draft__deploy__v1__damage__descriptor,
        &draft__machines__v1__backup__descriptor,
        &draft__machines__v1__notifications__descriptor,
        &draft__routing__v1__route_version__descriptor,
        &draft__routing__v1__known_envoy__descriptor,
        &draft__routing__v1__quarantine__descriptor,
        &examples__crud__v1__name__descriptor,
    };
    static struct chassis_type_registry *types;
    if (types == NULL) {
        types = chassis_type_registry_new();
        for (size_t i = 0; i < ARRAY_LEN(known); i++) {
            chassis_type_registry_add(types, known[i]);
        }
    }
    return types;
}

const char *dctl_type_name(const char *type_url)
{
    const char *slash = strrchr(type_url, '/');
    return slash != NULL ? slash + 1 : type_url;
}

static const char *type_option(const struct dctl *d)
{
    const char *type = dctl_string(d, "type");
    return dctl_flag(d, "bytes") ? google__protobuf__bytes_value__descriptor.name
           : type != NULL        ? type
                                 : plain;
}

int dctl_kind(struct dctl *d, Google__Protobuf__Any **ret_kind, struct chassis_error *err)
{
    const char *type = type_option(d);
    if (dctl_type_name(type)[0] == '\0') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%s' names no message type", type);
    }
    *ret_kind = chassis_message_new(&d->arena, &google__protobuf__any__descriptor);
    (*ret_kind)->type_url =
        chassis_arena_printf(&d->arena, "%s%s", strchr(type, '/') != NULL ? "" : prefix, type);
    return 0;
}

static void pack(struct dctl *d, const ProtobufCMessage *message, Google__Protobuf__Any *any)
{
    struct chassis_buf bytes = {0};
    chassis_message_encode(message, &bytes);
    struct chassis_view copy = chassis_arena_copy(&d->arena, chassis_buf_view(&bytes));
    any->value.len = copy.len;
    any->value.data = (uint8_t *)(uintptr_t)copy.data;
    chassis_buf_fini(&bytes);
}

static int parse_plain(struct dctl *d, struct chassis_view text, Google__Protobuf__Any *any,
                       struct chassis_error *err)
{
    Core__Registry__KeyValue__V1__Value value = CORE__REGISTRY__KEY_VALUE__V1__VALUE__INIT;
    if (!chassis_utf8_valid(text)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the value is no text, it has a zero byte or is not UTF-8: save "
                                 "it as UTF-8, or store its bytes as "
                                 "they are with --bytes");
    }
    value.data = chassis_arena_strndup(&d->arena, text.data, text.len);
    pack(d, &value.base, any);
    return 0;
}

static void pack_bytes(struct dctl *d, struct chassis_view bytes, Google__Protobuf__Any *any)
{
    Google__Protobuf__BytesValue value = GOOGLE__PROTOBUF__BYTES_VALUE__INIT;
    value.value.len = bytes.len;
    value.value.data = (uint8_t *)(uintptr_t)bytes.data;
    pack(d, &value.base, any);
}

static int parse_json(struct dctl *d, const char *name, struct chassis_view text,
                      Google__Protobuf__Any *any, struct chassis_error *err)
{
    const ProtobufCMessageDescriptor *type =
        schema_type_of_any(dctl_types(), chassis_view_str(name));
    struct chassis_buf json = {0};
    void *message;
    if (type == NULL) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "--type '%s' is not known to dctl: use dctl call %s", name,
                                 "core.registry.key_value.v1.KeyValueService/Set");
    }
    chassis_buf_append_view(&json, text);
    int rc = chassis_text_decode("the value", &json, err);
    text = chassis_arena_copy(&d->arena, chassis_buf_view(&json));
    chassis_buf_fini(&json);
    rc = rc == 0 ? dctl_message_parse(d, type, text, &message, err) : rc;
    if (rc == 0) {
        pack(d, message, any);
    }
    return rc;
}

int dctl_value_of_content(struct dctl *d, struct chassis_view bytes,
                          Google__Protobuf__Any **ret_any, struct chassis_error *err)
{
    const char *name = dctl_type_name(type_option(d));
    const ProtobufCMessageDescriptor *type =
        schema_type_of_any(dctl_types(), chassis_view_str(name));
    Google__Protobuf__Any *any;
    ProtobufCMessage *message;
    int rc = dctl_kind(d, &any, err);
    if (rc != 0) {
        return rc;
    }
    if (type == &core__registry__key_value__v1__value__descriptor) {
        rc = parse_plain(d, bytes, any, err);
    } else if (type == &google__protobuf__bytes_value__descriptor) {
        pack_bytes(d, bytes, any);
    } else if (type != NULL &&
               chassis_message_decode(type, bytes, NULL, &d->arena, &message, err) != 0) {
        rc = chassis_error_wrap(err, "the value is no encoded '%s'", name);
    } else {
        any->value = (ProtobufCBinaryData){bytes.len, (uint8_t *)(uintptr_t)bytes.data};
    }
    if (rc == 0) {
        *ret_any = any;
    }
    return rc;
}

int dctl_value_parse(struct dctl *d, struct chassis_view text, Google__Protobuf__Any **ret_any,
                     struct chassis_error *err)
{
    const char *name = dctl_type_name(type_option(d));
    Google__Protobuf__Any *any;
    int rc = dctl_kind(d, &any, err);
    if (rc != 0) {
        return rc;
    }
    if (dctl_flag(d, "bytes")) {
        pack_bytes(d, text, any);
    } else {
        /* Text that is no object stays text also where --type names the plain type. */
        struct lexer l = lex_init(text, NULL, NULL);
        bool json = strcmp(name, plain) != 0 || (dctl_flag(d, "type") && lex_peek(&l) == '{');
        rc = json ? parse_json(d, name, text, any, err) : parse_plain(d, text, any, err);
    }
    if (rc == 0) {
        *ret_any = any;
    }
    return rc;
}

/* The message inside; NULL when its type is not known or its bytes are not of that type. */
static const ProtobufCMessage *unpack(struct dctl *d, const Google__Protobuf__Any *any)
{
    ProtobufCMessage *message = NULL;
    const ProtobufCMessageDescriptor *type =
        schema_type_of_any(dctl_types(), chassis_view_str(any->type_url));
    if (type == NULL || chassis_message_decode(type, chassis_view(any->value.data, any->value.len),
                                               NULL, &d->arena, &message, NULL) != 0) {
        return NULL;
    }
    return message;
}

struct chassis_view dctl_any_content(struct dctl *d, const Google__Protobuf__Any *any)
{
    const void *message = unpack(d, any);
    const ProtobufCMessageDescriptor *type =
        message != NULL ? ((const ProtobufCMessage *)message)->descriptor : NULL;
    if (type == &core__registry__key_value__v1__value__descriptor) {
        return chassis_view_str(((const Core__Registry__KeyValue__V1__Value *)message)->data);
    }
    if (type == &google__protobuf__bytes_value__descriptor) {
        const Google__Protobuf__BytesValue *value = message;
        return chassis_view(value->value.data, value->value.len);
    }
    return chassis_view(any->value.data, any->value.len);
}

void dctl_add_any(struct dctl *d, struct dctl_node *parent, const char *key,
                  const Google__Protobuf__Any *any)
{
    if (any == NULL) {
        dctl_add_text(&d->arena, parent, key, NULL);
        return;
    }
    const ProtobufCMessage *message = unpack(d, any);
    if (message != NULL &&
        message->descriptor == &core__registry__key_value__v1__value__descriptor) {
        const void *value = message;
        dctl_add_text(&d->arena, parent, key,
                      ((const Core__Registry__KeyValue__V1__Value *)value)->data);
        return;
    }
    struct chassis_error err = {0};
    const ProtobufCMessage *shown = message != NULL ? message : &any->base;
    struct dctl_node *tree = dctl_message_json(&d->arena, shown, dctl_types(), &err);
    if (tree != NULL) {
        dctl_add(parent, key, tree);
    } else {
        dctl_add_text(
            &d->arena, parent, key,
            chassis_arena_printf(&d->arena, "(cannot be shown: %s)", chassis_error_text(&err)));
    }
}

static void add_time(struct chassis_arena *a, struct dctl_node *parent, const char *key,
                     const Google__Protobuf__Timestamp *time)
{
    char text[48];
    struct tm tm;
    time_t seconds = time != NULL ? (time_t)time->seconds : 0;
    if (time == NULL || gmtime_r(&seconds, &tm) == NULL) {
        dctl_add_text(a, parent, key, NULL);
        return;
    }
    size_t n = strftime(text, sizeof text - 8, "%Y-%m-%dT%H:%M:%S", &tm);
    snprintf(text + n, sizeof text - n, ".%03dZ", (int)(time->nanos / 1000000) % 1000);
    dctl_add_text(a, parent, key, text);
}

void dctl_add_time(struct dctl *d, struct dctl_node *parent, const char *key,
                   const Google__Protobuf__Timestamp *time)
{
    add_time(&d->arena, parent, key, time);
}

void dctl_add_time_ns(struct chassis_arena *a, struct dctl_node *map, const char *key,
                      uint64_t time_ns)
{
    const Google__Protobuf__Timestamp time = {.seconds = (int64_t)(time_ns / 1000000000),
                                              .nanos = (int32_t)(time_ns % 1000000000)};
    add_time(a, map, key, time_ns != 0 ? &time : NULL);
}
