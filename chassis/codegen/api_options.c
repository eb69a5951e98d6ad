/* The options of draft/api/options.proto: styles of JSON, partial updates, and the OpenAPI document. */
#include "contract.h"

#include "base/array.h"
#include "base/json_text.h"
#include "base/view.h"
#include "proto/rest.h"

#define FAIL(...) chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, __VA_ARGS__)

static const struct {
    const char *field, *constant;
    enum chassis_json_style bit;
} styles[] = {
    {"ignore_unknown", "CHASSIS_STYLE_IGNORE_UNKNOWN", CHASSIS_STYLE_IGNORE_UNKNOWN},
    {"zero_values", "CHASSIS_STYLE_ZERO_VALUES", CHASSIS_STYLE_ZERO_VALUES},
    {"proto_names", "CHASSIS_STYLE_PROTO_NAMES", CHASSIS_STYLE_PROTO_NAMES},
    {"int64_numbers", "CHASSIS_STYLE_INT64_NUMBERS", CHASSIS_STYLE_INT64_NUMBERS},
    {"nulls", "CHASSIS_STYLE_NULLS", CHASSIS_STYLE_NULLS},
    {"refuse_near_misses", "CHASSIS_STYLE_REFUSE_NEAR_MISSES", CHASSIS_STYLE_REFUSE_NEAR_MISSES},
    {"mask_from_body", "CHASSIS_STYLE_MASK_FROM_BODY", CHASSIS_STYLE_MASK_FROM_BODY},
};

/* NULL if the option lacks this field. */
static const struct wire_field *part_of(struct option option, const char *name)
{
    for (size_t i = option.n; i-- > 0;) {
        if (strcmp(option.fields[i].name, name) == 0) {
            return &option.fields[i].wire;
        }
    }
    return NULL;
}

static int check_style(struct option option, struct chassis_error *err)
{
    const struct wire_field *digits = part_of(option, "time_digits");
    return digits != NULL && digits->value > 9 ? FAIL("time_digits must be from 0 to 9") : 0;
}

static unsigned style_of(struct option option)
{
    const struct wire_field *digits = part_of(option, "time_digits");
    unsigned style = digits != NULL ? ((unsigned)digits->value + 1) * CHASSIS_STYLE_TIME_DIGITS : 0;
    for (const struct option_field *f = option.fields; f < option.fields + option.n; f++) {
        for (size_t i = 0; i < ARRAY_LEN(styles); i++) {
            style |=
                f->wire.value != 0 && strcmp(f->name, styles[i].field) == 0 ? styles[i].bit : 0;
        }
    }
    return style;
}

unsigned codegen_service_style(struct codegen *g, const Google__Protobuf__ServiceDescriptorProto *s)
{
    return style_of(codegen_option(g, s->options, "draft.api.json"));
}

bool codegen_message_style(struct codegen *g, const struct codegen_type *type, unsigned *ret_style)
{
    static const char name[] = "draft.api.message_json";
    if (type->message == NULL || !codegen_has_option(g, type->message->options, name)) {
        return false;
    }
    *ret_style = style_of(codegen_option(g, type->message->options, name));
    return true;
}

int codegen_check_message_styles(struct codegen *g, struct chassis_error *err)
{
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        struct option option = codegen_option(g, t->message != NULL ? t->message->options : NULL,
                                              "draft.api.message_json");
        if (part_of(option, "mask_from_body") != NULL) {
            return FAIL("message %s: mask_from_body is an option of a service", t->name + 1);
        }
        if (check_style(option, err) != 0) {
            return chassis_error_wrap(err, "message %s", t->name + 1);
        }
    }
    return 0;
}

/* ---- partial updates ---- */

static bool is_body(const struct codegen_method *m, const field_proto *field)
{
    for (size_t i = 0; i < m->n_bindings; i++) {
        if (strcmp(m->bindings[i].is.method, "PATCH") == 0 &&
            strcmp(m->bindings[i].is.body, field->name) == 0) {
            return true;
        }
    }
    return false;
}

/* The resource is the body of the PATCH, or else the only message of the author's in the request. */
static int read_update(struct codegen *g, struct codegen_method *m, struct chassis_error *err)
{
    const Google__Protobuf__DescriptorProto *request =
        codegen_type(g, m->proto->input_type)->message;
    const field_proto *body = NULL;
    size_t n_masks = 0, n_messages = 0;
    for (size_t i = 0; i < request->n_field; i++) {
        const field_proto *field = request->field[i];
        if (field->type != FIELD_TYPE(MESSAGE) || codegen_is_repeated(field)) {
            continue;
        }
        if (strcmp(field->type_name, ".google.protobuf.FieldMask") == 0) {
            m->mask = n_masks++ == 0 || strcmp(field->name, "update_mask") == 0 ? field : m->mask;
        } else if (strncmp(field->type_name, ".google.protobuf.", 17) != 0) {
            n_messages++;
            m->resource = field;
            body = is_body(m, field) ? field : body;
        }
    }
    m->resource = body != NULL ? body : n_messages == 1 ? m->resource : NULL;
    if (m->kind != CHASSIS_UNARY) {
        return FAIL("a partial update is no stream");
    }
    if (m->mask == NULL || (n_masks > 1 && strcmp(m->mask->name, "update_mask") != 0)) {
        return FAIL("the request of a partial update needs the field google.protobuf.FieldMask "
                    "update_mask");
    }
    if (m->resource == NULL) {
        return FAIL(
            "the request of a partial update needs one field that is the resource: its only "
            "message, or the body of its `patch`");
    }
    return 0;
}

/* ---- the options of a file ---- */

static int read_method(struct codegen *g, struct codegen_method *m, struct chassis_error *err)
{
    static const char status[] = "draft.api.http_status";
    if (codegen_option_is_set(g, m->proto->options, "draft.api.partial_update")) {
        CHASSIS_TRY(read_update(g, m, err));
    }
    if (!codegen_has_option(g, m->proto->options, status)) {
        return 0;
    }
    m->http_status = (unsigned)codegen_option_value(g, m->proto->options, status).value;
    if (m->http_status < 200 || m->http_status > 399) {
        return FAIL("http_status is that of a success, from 200 to 399: a failure gets its own "
                    "from chassis_with_rest_errors");
    }
    if (codegen_option(g, m->proto->options, "google.api.http").n == 0) {
        return FAIL("http_status needs a REST path: add the option google.api.http");
    }
    if (streams_out(m) && rest_has_no_body(m->http_status)) {
        return FAIL("http_status %u has no body, which a stream needs", m->http_status);
    }
    return 0;
}

static int read_service(struct codegen *g, const Google__Protobuf__ServiceDescriptorProto *proto,
                        struct codegen_service *s, struct chassis_error *err)
{
    CHASSIS_TRY(check_style(codegen_option(g, proto->options, "draft.api.json"), err));
    s->json = codegen_service_style(g, proto);
    const struct wire_field *error =
        part_of(codegen_option(g, proto->options, "draft.api.openapi"), "error");
    if (error == NULL) {
        return 0;
    }
    const char *name = chassis_arena_printf(&g->arena, ".%.*s", CHASSIS_VIEW_ARG(error->bytes));
    s->error = codegen_type(g, name);
    if (s->error == NULL || s->error->message == NULL) {
        return FAIL("error '%s' is not the full name of a message of this file or its imports",
                    name + 1);
    }
    return 0;
}

static int read_c_prefix(struct codegen *g, struct codegen_file *file, struct chassis_error *err)
{
    static const char name[] = "draft.api.c_prefix";
    if (!codegen_has_option(g, file->proto->options, name)) {
        return 0;
    }
    const char *p =
        chassis_arena_text(&g->arena, codegen_option_value(g, file->proto->options, name).bytes);
    if (p[0] < 'a' || p[strspn(p, "abcdefghijklmnopqrstuvwxyz0123456789_")] != '\0') {
        return FAIL("c_prefix '%s' must be a lower-case letter, then such letters, digits and '_'",
                    p);
    }
    file->c_prefix = p;
    return 0;
}

int codegen_read_api_options(struct codegen *g, struct codegen_file *file,
                             struct chassis_error *err)
{
    for (size_t i = 0; i < file->n_services; i++) {
        struct codegen_service *s = &file->services[i];
        if (read_service(g, file->proto->service[i], s, err) != 0) {
            return chassis_error_wrap(err, "service %s", s->full_name);
        }
        for (struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
            if (read_method(g, m, err) != 0) {
                return chassis_error_wrap(err, "method %s.%s", s->full_name, m->name);
            }
        }
    }
    return read_c_prefix(g, file, err);
}

static void write_keys(const struct codegen_method *m, struct chassis_buf *out)
{
    struct chassis_view name = chassis_view_str(m->resource->name);
    for (const struct codegen_binding *b = m->bindings; b < m->bindings + m->n_bindings; b++) {
        for (unsigned i = 0; i < b->path.n_variables; i++) {
            struct chassis_view path = b->path.variables[i].field;
            if (chassis_view_starts_with(path, name) && path.len > name.len &&
                path.data[name.len] == '.') {
                codegen_literal(chassis_view(path.data + name.len + 1, path.len - name.len - 1),
                                out);
                chassis_buf_append_str(out, ", ");
            }
        }
    }
}

void codegen_api_options_source(const struct codegen_service *s, const struct codegen_method *m,
                                struct chassis_buf *out)
{
    if (m->resource != NULL) {
        chassis_buf_printf(out,
                           "    .update = &(const struct chassis_update){\n"
                           "        &chassis_update_ops, %d, %d, (const char *const[]){",
                           m->resource->number, m->mask->number);
        write_keys(m, out);
        chassis_buf_append_str(out, "NULL}},\n");
    }
    if (m->http_status != 0) {
        chassis_buf_printf(out, "    .http_status = %u,\n", m->http_status);
    }
    const char *before = "    .json = ";
    for (size_t i = 0; i < ARRAY_LEN(styles); i++) {
        if (s->json & styles[i].bit) {
            chassis_buf_printf(out, "%s%s", before, styles[i].constant);
            before = " | ";
        }
    }
    if (s->json >= CHASSIS_STYLE_TIME_DIGITS) {
        chassis_buf_printf(out, "%s%u * CHASSIS_STYLE_TIME_DIGITS", before,
                           s->json / CHASSIS_STYLE_TIME_DIGITS);
    }
    chassis_buf_append_str(out, s->json != 0 ? ",\n" : "");
}

/* ---- OpenAPI ---- */

void codegen_describe_api(struct codegen *g, const Google__Protobuf__ServiceDescriptorProto *s,
                          struct chassis_openapi *api)
{
    struct option option = codegen_option(g, s->options, "draft.api.openapi");
    struct chassis_buf servers = {0};
    for (const struct option_field *f = option.fields; f < option.fields + option.n; f++) {
        struct chassis_buf text = {0};
        text_print_string(f->wire.bytes, &text);
        if (strcmp(f->name, "servers") == 0) {
            chassis_buf_printf(&servers, "%s{\"url\":%s}", servers.len != 0 ? "," : "", text.data);
        } else if (strcmp(f->name, "license") == 0) {
            api->license = chassis_arena_printf(&g->arena, "{\"name\":%s,\"identifier\":%s}",
                                                text.data, text.data);
        } else if (strncmp(f->name, "credentials_", 12) == 0) {
            api->security =
                chassis_arena_printf(&g->arena, "{\"type\":\"apiKey\",\"in\":\"%s\",\"name\":%s}",
                                     f->name + 12, text.data);
        }
        chassis_buf_fini(&text);
    }
    if (servers.len != 0) {
        api->servers = chassis_arena_printf(&g->arena, "[%s]", servers.data);
    }
    chassis_buf_fini(&servers);
}
