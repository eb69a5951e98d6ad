/* Custom options. protobuf-c keeps them as unknown fields. They are read by the descriptors that
 * protoc sent, so a rule of a newer validate.proto has its name too, and none is overlooked. */
#include "contract.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/view.h"

static bool is_named(const Google__Protobuf__FileDescriptorProto *file, const field_proto *field,
                     const char *full_name)
{
    size_t len = file->package != NULL ? strlen(file->package) : 0;
    return len != 0 && strncmp(full_name, file->package, len) == 0 && full_name[len] == '.' &&
           strcmp(full_name + len + 1, field->name) == 0;
}

/* By its full name, or if that is NULL by its number in `extendee`. */
static const field_proto *find_extension(const struct codegen *g, const char *full_name,
                                         const char *extendee, uint32_t number)
{
    for (size_t i = 0; i < g->request->n_proto_file; i++) {
        const Google__Protobuf__FileDescriptorProto *file = g->request->proto_file[i];
        for (size_t k = 0; k < file->n_extension; k++) {
            const field_proto *e = file->extension[k];
            if (full_name != NULL
                    ? is_named(file, e, full_name)
                    : (uint32_t)e->number == number && strcmp(e->extendee, extendee) == 0) {
                return e;
            }
        }
    }
    return NULL;
}

static struct option_field named(struct codegen *g, const struct codegen_type *type,
                                 struct wire_field wire)
{
    for (size_t i = 0; i < type->message->n_field; i++) {
        const field_proto *field = type->message->field[i];
        if ((uint32_t)field->number == wire.number) {
            return (struct option_field){field->name, field, wire};
        }
    }
    const field_proto *extension = find_extension(g, NULL, type->name, wire.number);
    const char *name = extension != NULL ? chassis_arena_printf(&g->arena, "(%s)", extension->name)
                                         : chassis_arena_printf(&g->arena, "(%u)", wire.number);
    return (struct option_field){name, NULL, wire};
}

struct option codegen_option_within(struct codegen *g, const struct option_field *fields, size_t n)
{
    struct option option = {0};
    size_t bytes = 0;
    for (size_t i = 0; i < n; i++) {
        bytes += fields[i].wire.bytes.len;
    }
    option.fields = chassis_arena_zalloc(&g->arena, (bytes / 2 + 1) * sizeof *option.fields);
    for (size_t i = 0; i < n; i++) {
        const struct codegen_type *type = codegen_type_of(g, fields[i].field);
        struct chassis_reader reader = chassis_reader(fields[i].wire.bytes);
        for (struct wire_field wire; wire_read(&reader, &wire); option.n++) {
            size_t at = option.n;
            for (; at != 0 && option.fields[at - 1].wire.number > wire.number; at--) {
                option.fields[at] = option.fields[at - 1];
            }
            option.fields[at] = named(g, type, wire);
        }
        CHASSIS_ASSERT(!reader.bad);
    }
    return option;
}

/* Each time that the extension is given, in their order. */
static struct option occurrences(struct codegen *g, const void *options, const char *extension)
{
    const field_proto *field = options != NULL ? find_extension(g, extension, "", 0) : NULL;
    if (field == NULL) {
        return (struct option){0};
    }
    struct chassis_buf packed = {0};
    codegen_pack(options, &packed);
    struct chassis_view bytes = chassis_arena_take(&g->arena, &packed);
    struct option_field *found =
        chassis_arena_alloc(&g->arena, (bytes.len / 2 + 1) * sizeof *found);
    struct chassis_reader reader = chassis_reader(bytes);
    size_t n = 0;
    for (struct wire_field wire; wire_read(&reader, &wire);) {
        if (wire.number == (uint32_t)field->number) {
            found[n++] = (struct option_field){field->name, field, wire};
        }
    }
    return (struct option){found, n};
}

struct option codegen_option(struct codegen *g, const void *options, const char *extension)
{
    struct option given = occurrences(g, options, extension);
    return codegen_option_within(g, given.fields, given.n);
}

bool codegen_has_option(struct codegen *g, const void *options, const char *extension)
{
    return occurrences(g, options, extension).n != 0;
}

struct wire_field codegen_option_value(struct codegen *g, const void *options,
                                       const char *extension)
{
    struct option given = occurrences(g, options, extension);
    return given.n != 0 ? given.fields[given.n - 1].wire : (struct wire_field){0};
}

bool codegen_option_is_set(struct codegen *g, const void *options, const char *extension)
{
    return codegen_option_value(g, options, extension).value != 0;
}

/* Older copies of field_behavior.proto pack the list. Each value is then one byte. */
bool codegen_has_behavior(struct codegen *g, const field_proto *field, enum field_behavior behavior)
{
    struct option given = occurrences(g, field->options, "google.api.field_behavior");
    for (size_t i = 0; i < given.n; i++) {
        const struct wire_field *wire = &given.fields[i].wire;
        if (wire->type == WIRE_BYTES
                ? memchr(wire->bytes.data, (int)behavior, wire->bytes.len) != NULL
                : wire->value == behavior) {
            return true;
        }
    }
    return false;
}

size_t codegen_option_run(struct option option, size_t at)
{
    size_t end = at;
    while (end < option.n && option.fields[end].wire.number == option.fields[at].wire.number) {
        end++;
    }
    return end - at;
}

const char *codegen_extension_name(struct codegen *g, const ProtobufCMessageDescriptor *options,
                                   uint32_t number)
{
    for (size_t i = 0; i < g->request->n_proto_file; i++) {
        const Google__Protobuf__FileDescriptorProto *file = g->request->proto_file[i];
        const char *package = file->package != NULL ? file->package : "";
        for (size_t k = 0; k < file->n_extension; k++) {
            const field_proto *e = file->extension[k];
            if ((uint32_t)e->number == number && strcmp(e->extendee + 1, options->name) == 0) {
                return chassis_arena_printf(&g->arena, "%s%s%s", package,
                                            package[0] != '\0' ? "." : "", e->name);
            }
        }
    }
    return chassis_arena_printf(&g->arena, "%u", number);
}

/* ---- imports ---- */

static bool is_from(const struct codegen *g, const char *type_name, const char *file)
{
    const struct codegen_type *type = type_name != NULL ? codegen_type(g, type_name) : NULL;
    return type != NULL && strcmp(type->file->name, file) == 0;
}

static bool uses_types(const struct codegen *g, const Google__Protobuf__FileDescriptorProto *file,
                       const char *name)
{
    bool uses = false;
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        for (size_t i = 0; t->file == file && t->message != NULL && i < t->message->n_field; i++) {
            uses = uses || is_from(g, t->message->field[i]->type_name, name);
        }
    }
    for (size_t i = 0; i < file->n_service; i++) {
        for (size_t k = 0; k < file->service[i]->n_method; k++) {
            uses = uses || is_from(g, file->service[i]->method[k]->input_type, name) ||
                   is_from(g, file->service[i]->method[k]->output_type, name);
        }
    }
    return uses;
}

bool codegen_only_options(const struct codegen *g,
                          const Google__Protobuf__FileDescriptorProto *file, size_t dependency)
{
    /* cmake/ProtoImports.cmake has the same list. */
    static const char *const files[] = {
        "google/api/annotations.proto", "google/api/http.proto",
        "google/api/client.proto",      "google/api/field_behavior.proto",
        "google/api/resource.proto",    "buf/validate/validate.proto",
        "draft/api/options.proto"};
    const char *name = file->dependency[dependency];
    for (size_t i = 0; i < ARRAY_LEN(files); i++) {
        if (strcmp(name, files[i]) == 0) {
            return !uses_types(g, file, name);
        }
    }
    return false;
}
