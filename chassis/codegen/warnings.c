/* Warns of options that a contract has and the chassis does not act on. protoc passes on what a
 * plugin writes to standard error. */
#include "contract.h"

#include <stdio.h>

#include "base/array.h"

struct review {
    struct codegen *g;
    const Google__Protobuf__FileDescriptorProto *file;
    struct chassis_buf named; /* the options that were reported, each between spaces */
};

/* By the beginning of their names: options that we read, and those that are for other tools and
 * leave the meaning of the contract as it is. */
static const char *const harmless[] = {
    "buf.validate.",
    "draft.api.",
    "google.api.http",
    "google.api.default_host",
    "google.api.field_behavior",
    "google.api.method_signature",
    "google.api.oauth_scopes",
    "google.api.resource",
    "gnostic.",
    "grpc.gateway.",
    "nanopb",
};

void codegen_print_warning(const struct codegen *g, const char *file, const char *where,
                           const char *text)
{
    if (g->document == NULL) { /* the run that makes the code prints the same */
        fprintf(stderr, "%s: warning: %s: %s\n", file, where, text);
    }
}

static void warn(const struct review *r, const char *where, const char *text)
{
    codegen_print_warning(r->g, r->file->name, where, text);
}

static void review_extension(struct review *r, const char *where, const char *name)
{
    const char *word = chassis_arena_printf(&r->g->arena, " %s ", name);
    for (size_t i = 0; i < ARRAY_LEN(harmless); i++) {
        if (strncmp(name, harmless[i], strlen(harmless[i])) == 0) {
            return;
        }
    }
    if (r->named.len == 0 || strstr((const char *)r->named.data, word) == NULL) {
        chassis_buf_append_str(&r->named, word);
        warn(r, where,
             chassis_arena_printf(&r->g->arena,
                                  "the chassis does not support the option (%s): what it states "
                                  "is neither checked nor applied, here or elsewhere in the file",
                                  name));
    }
}

/* protobuf-c keeps custom options as unknown fields. `options` may be NULL. */
static void review_options(struct review *r, const char *where, const void *options)
{
    const ProtobufCMessage *m = options;
    for (unsigned i = 0; m != NULL && i < m->n_unknown_fields; i++) {
        const char *name = codegen_extension_name(r->g, m->descriptor, m->unknown_fields[i].tag);
        review_extension(r, where, name);
    }
}

static void review_field(struct review *r, const struct codegen_type *type, size_t index)
{
    struct chassis_arena *arena = &r->g->arena;
    const field_proto *field = type->message->field[index];
    const char *where = chassis_arena_printf(arena, "field %s.%s", type->name + 1, field->name);
    review_options(r, where, field->options);
    if (codegen_has_behavior(r->g, field, BEHAVIOR_REQUIRED) &&
        !codegen_has_option(r->g, field->options, "buf.validate.field")) {
        review_extension(r, where, "field_behavior = REQUIRED");
    }
    if (codegen_has_behavior(r->g, field, BEHAVIOR_IMMUTABLE)) {
        review_extension(r, where, "field_behavior = IMMUTABLE");
    }
    for (size_t i = 0; i < index; i++) {
        const field_proto *other = type->message->field[i];
        if (strcmp(schema_name_of(r->g, field), schema_name_of(r->g, other)) == 0) {
            warn(r, where,
                 chassis_arena_printf(arena, "'%s' has the same name in JSON: change a json_name",
                                      other->name));
        }
    }
}

static void review_message(struct review *r, const struct codegen_type *type)
{
    const Google__Protobuf__DescriptorProto *m = type->message;
    const char *where = chassis_arena_printf(&r->g->arena, "message %s", type->name + 1);
    review_options(r, where, m->options);
    if (m->options != NULL && m->options->message_set_wire_format) {
        warn(r, where, "the chassis does not support the option message_set_wire_format");
    }
    for (size_t i = 0; i < m->n_field; i++) {
        review_field(r, type, i);
    }
    for (size_t i = 0; i < m->n_oneof_decl; i++) {
        review_options(r, where, m->oneof_decl[i]->options);
    }
}

static void review_enum(struct review *r, const struct codegen_type *type)
{
    const char *where = chassis_arena_printf(&r->g->arena, "enum %s", type->name + 1);
    review_options(r, where, type->enumeration->options);
    for (size_t i = 0; i < type->enumeration->n_value; i++) {
        review_options(r, where, type->enumeration->value[i]->options);
    }
}

static void review_service(struct review *r, const Google__Protobuf__ServiceDescriptorProto *s)
{
    struct chassis_arena *arena = &r->g->arena;
    review_options(r, chassis_arena_printf(arena, "service %s", s->name), s->options);
    for (size_t i = 0; i < s->n_method; i++) {
        review_options(r, chassis_arena_printf(arena, "method %s.%s", s->name, s->method[i]->name),
                       s->method[i]->options);
    }
}

static void review_binding(const struct review *r, const struct codegen_service *s,
                           const struct codegen_method *m, const struct chassis_rest_binding *b)
{
    const char *where = chassis_arena_printf(&r->g->arena, "%s %s", b->method, b->pattern);
    if (m->resource != NULL && !(s->json & CHASSIS_STYLE_MASK_FROM_BODY) &&
        (b->body[0] == '*' ||
         (strcmp(b->body, m->resource->name) == 0 && strcmp(b->method, "PATCH") != 0))) {
        warn(r, where,
             "without a mask this partial update drops false, 0, \"\" and null: give the "
             "service the option (draft.api.json) = {mask_from_body: true}");
    }
    if (streams_out(m) &&
        codegen_is_raw(r->g, codegen_type(r->g, m->proto->output_type), b->response_body)) {
        warn(r, where,
             "a stream of HttpBody is sent as JSON: to send bytes in pieces, use "
             "chassis_with_http_route");
    }
}

void codegen_warn_of_bindings(struct codegen *g, const struct codegen_file *file)
{
    const struct review r = {.g = g, .file = file->proto};
    for (const struct codegen_service *s = file->services; s < file->services + file->n_services;
         s++) {
        for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
            for (size_t i = 0; i < m->n_bindings; i++) {
                review_binding(&r, s, m, &m->bindings[i].is);
            }
        }
    }
}

void codegen_warn(struct codegen *g, const Google__Protobuf__FileDescriptorProto *file)
{
    struct review r = {.g = g, .file = file};
    review_options(&r, "the file", file->options);
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        if (t->file == file) {
            (t->message != NULL ? review_message : review_enum)(&r, t);
        }
    }
    for (size_t i = 0; i < file->n_service; i++) {
        review_service(&r, file->service[i]);
    }
    chassis_buf_fini(&r.named);
}
