/* The option google.api.http: read, checked against the method's messages, and written as a table.
 * A mistake is an error. A binding that the chassis cannot serve is left out with a warning. */
#include "contract.h"

#include <ctype.h>

#include "base/view.h"

#define FAIL(...)     chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, __VA_ARGS__)
#define UNSERVED(...) chassis_error_set(err, CHASSIS_UNIMPLEMENTED, __VA_ARGS__)

const field_proto *codegen_field_at(const struct codegen *g, struct codegen_type **type,
                                    struct chassis_view path)
{
    const uint8_t *dot = memchr(path.data, '.', path.len);
    size_t len = dot != NULL ? (size_t)(dot - path.data) : path.len;
    const field_proto *field = codegen_field(*type, chassis_view(path.data, len));
    if (field == NULL || dot == NULL) {
        return field;
    }
    if (codegen_is_leaf(g, field) || codegen_is_repeated(field)) {
        return NULL;
    }
    *type = codegen_type_of(g, field);
    return codegen_field_at(g, type, chassis_view(dot + 1, path.len - len - 1));
}

bool codegen_is_raw(const struct codegen *g, const struct codegen_type *type, const char *name)
{
    const field_proto *field = codegen_field(type, chassis_view_str(name));
    if (field != NULL && (field->type_name == NULL || codegen_is_repeated(field))) {
        return false;
    }
    type = field != NULL ? codegen_type(g, field->type_name) : type;
    if (type == NULL || type->message == NULL || strcmp(type->name, ".google.api.HttpBody") != 0) {
        return false;
    }
    for (size_t i = 0; i < type->message->n_reserved_name; i++) {
        if (strcmp(type->message->reserved_name[i], "draft_raw_body") == 0) {
            return true;
        }
    }
    return false; /* a project's own copy, as in rest_is_raw */
}

static int check_variables(const struct codegen *g, const struct codegen_method *m,
                           const struct codegen_binding *b, struct chassis_error *err)
{
    for (unsigned i = 0; i < b->path.n_variables; i++) {
        struct chassis_view name = b->path.variables[i].field;
        struct codegen_type *type = codegen_type(g, m->proto->input_type);
        const field_proto *field = codegen_field_at(g, &type, name);
        const char *fault = NULL;
        if (field == NULL) {
            fault = "is no field of the request";
        } else if (codegen_is_repeated(field) || !codegen_is_leaf(g, field)) {
            fault = "is a list, a map or a message";
        } else if (chassis_view_is(name, b->is.body)) {
            fault = "is also the body";
        }
        for (unsigned k = 0; k < i; k++) {
            fault = chassis_view_eq(name, b->path.variables[k].field) ? "comes twice" : fault;
        }
        if (fault != NULL) {
            return FAIL("path '%s': '%.*s' %s", b->is.pattern, CHASSIS_VIEW_ARG(name), fault);
        }
    }
    return 0;
}

static bool has_field(const struct codegen *g, const char *type, const char *name)
{
    return codegen_field(codegen_type(g, type), chassis_view_str(name)) != NULL &&
           strncmp(type, ".google.protobuf.", 17) != 0;
}

static int check(const struct codegen *g, const struct codegen_method *m, struct codegen_binding *b,
                 struct chassis_error *err)
{
    const struct chassis_rest_binding *is = &b->is;
    if (is->method[0] == '\0') {
        return FAIL("a binding needs one of get, put, post, delete, patch and custom");
    }
    if (strcmp(is->method, "*") != 0 &&
        is->method[strspn(is->method, "ABCDEFGHIJKLMNOPQRSTUVWXYZ-")] != '\0') {
        return FAIL("'%s' is no HTTP method in capitals", is->method);
    }
    if (is->body[0] != '\0' &&
        (strcmp(is->method, "GET") == 0 || strcmp(is->method, "HEAD") == 0)) {
        return UNSERVED("path '%s': a %s has no body", is->pattern, is->method);
    }
    if (is->body[0] != '\0' && strcmp(is->body, "*") != 0 &&
        !has_field(g, m->proto->input_type, is->body)) {
        return FAIL("body '%s' is no field at the top of the request", is->body);
    }
    if (is->response_body[0] != '\0' && !has_field(g, m->proto->output_type, is->response_body)) {
        return FAIL("response_body '%s' is no field at the top of the response", is->response_body);
    }
    if (is->pattern[0] == '/' &&
        codegen_has_word(" /livez /readyz /version /metrics ", is->pattern)) {
        return UNSERVED("path '%s' is a page of the chassis", is->pattern);
    }
    int rc = template_parse(is->pattern, &b->path, err);
    return rc != 0 ? rc : check_variables(g, m, b, err);
}

static void read_pattern(struct codegen *g, const struct option_field *given,
                         struct chassis_rest_binding *to)
{
    if (strcmp(given->name, "custom") != 0) {
        char *method = chassis_arena_strdup(&g->arena, given->name);
        for (char *p = method; *p != '\0'; p++) {
            *p = (char)toupper((unsigned char)*p);
        }
        to->method = method;
        to->pattern = chassis_arena_text(&g->arena, given->wire.bytes);
        return;
    }
    struct option custom = codegen_option_within(g, given, 1);
    for (size_t i = 0; i < custom.n; i++) {
        *(strcmp(custom.fields[i].name, "kind") == 0 ? &to->method : &to->pattern) =
            chassis_arena_text(&g->arena, custom.fields[i].wire.bytes);
    }
}

static bool is_additional(const struct option_field *given)
{
    return strcmp(given->name, "additional_bindings") == 0;
}

static int read_binding(struct codegen *g, struct option option, const struct codegen_method *m,
                        struct codegen_binding *b, struct chassis_error *err)
{
    b->is = (struct chassis_rest_binding){"", "", "", ""};
    for (const struct option_field *f = option.fields; f < option.fields + option.n; f++) {
        if (f->field != NULL && f->field->has_oneof_index) {
            if (b->is.pattern[0] != '\0' && strcmp(f->name, "custom") != 0) {
                return FAIL("a binding has one path: put the others into additional_bindings");
            }
            read_pattern(g, f, &b->is);
        } else if (strcmp(f->name, "body") == 0) {
            b->is.body = chassis_arena_text(&g->arena, f->wire.bytes);
        } else if (strcmp(f->name, "response_body") == 0) {
            b->is.response_body = chassis_arena_text(&g->arena, f->wire.bytes);
        } else if (!is_additional(f) && strcmp(f->name, "selector") != 0) {
            return UNSERVED("the chassis does not know '%s' of google.api.http", f->name);
        }
    }
    return check(g, m, b, err);
}

static int check_distinct(const struct codegen_service *s, const struct codegen_binding *b,
                          struct chassis_error *err)
{
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        for (size_t i = 0; i < m->n_bindings; i++) {
            if (strcmp(m->bindings[i].is.method, b->is.method) == 0 &&
                template_compare(&m->bindings[i].path, &b->path) == 0) {
                return UNSERVED("'%s %s' takes the same requests as a binding of %s", b->is.method,
                                b->is.pattern, m->name);
            }
        }
    }
    return 0;
}

/* Adds the binding in `option` and its additional ones to the method. */
static int add_bindings(struct codegen *g, const char *file, const struct codegen_service *s,
                        struct codegen_method *m, struct option option, struct chassis_error *err)
{
    const char *where = chassis_arena_printf(&g->arena, "method %s.%s", s->full_name, m->name);
    struct codegen_binding b = {0};
    if (read_binding(g, option, m, &b, err) == 0 && check_distinct(s, &b, err) == 0) {
        struct codegen_binding *all =
            chassis_arena_alloc(&g->arena, (m->n_bindings + 1) * sizeof b);
        for (size_t i = 0; i < m->n_bindings; i++) {
            all[i] = m->bindings[i];
        }
        all[m->n_bindings++] = b;
        m->bindings = all;
    } else if (err->code == CHASSIS_UNIMPLEMENTED) {
        chassis_error_wrap(err, "a REST binding is left out");
        codegen_print_warning(g, file, where, err->text);
        chassis_error_clear(err);
    } else {
        return chassis_error_wrap(err, "%s", where);
    }
    for (const struct option_field *f = option.fields; f < option.fields + option.n; f++) {
        if (is_additional(f) &&
            add_bindings(g, file, s, m, codegen_option_within(g, f, 1), err) != 0) {
            return err->code;
        }
    }
    return 0;
}

int codegen_read_bindings(struct codegen *g, struct codegen_file *file, struct chassis_error *err)
{
    for (struct codegen_service *s = file->services; s < file->services + file->n_services; s++) {
        for (struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
            struct option option = codegen_option(g, m->proto->options, "google.api.http");
            if (option.n != 0 && add_bindings(g, file->proto->name, s, m, option, err) != 0) {
                return err->code;
            }
        }
    }
    return 0;
}

void codegen_bindings_source(const struct codegen_method *m, struct chassis_buf *out)
{
    if (m->n_bindings == 0) {
        return;
    }
    chassis_buf_append_str(out, "    .rest = (const struct chassis_rest_binding[]){\n");
    for (size_t i = 0; i < m->n_bindings; i++) { /* the checks have left nothing to escape */
        const struct chassis_rest_binding *b = &m->bindings[i].is;
        chassis_buf_printf(out, "        {\"%s\", \"%s\", \"%s\", \"%s\"},\n", b->method,
                           b->pattern, b->body, b->response_body);
    }
    chassis_buf_printf(out, "    },\n    .n_rest = %zu,\n", m->n_bindings);
}
