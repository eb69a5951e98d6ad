/* The methods of a service as operations of OpenAPI 3.1. proto/openapi.h joins them to a document. */
#include "contract.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/json_text.h"
#include "base/view.h"
#include "proto/openapi.h"
#include "proto/rest.h"

#define ERROR_REF    "{\"$ref\":\"" OPENAPI_SCHEMAS OPENAPI_ERROR "\"}"
#define JSON_CONTENT "\"content\":{\"application/json\":{\"schema\":%s}}"
#define RAW_CONTENT  "\"content\":{\"*/*\":{\"schema\":{\"type\":\"string\",\"format\":\"binary\"}}}"

enum { QUERY_DEPTH_MAX = 4 }; /* deeper fields can be given, but are not listed */

/* One binding, while it is written. */
struct operation {
    struct codegen *g;
    struct schemas *schemas;
    const struct codegen_binding *binding;
    struct codegen_type *request, *response;
    const struct codegen_method *method;
    unsigned style; /* of the service */
    bool is_rest;   /* else it is the method's JSON call */
    struct chassis_buf path, parameters;
};

/* ---- parameters ---- */

static void begin_parameter(struct operation *o, const char *name, const char *in, bool required)
{
    text_print_comma(&o->parameters);
    chassis_buf_printf(&o->parameters, "{\"name\":\"%s\",\"in\":\"%s\",%s\"schema\":", name, in,
                       required ? "\"required\":true," : "");
}

static const struct template_variable *variable_at(const struct path_template *t, unsigned segment)
{
    for (const struct template_variable *v = t->variables; v < t->variables + t->n_variables; v++) {
        if (segment >= v->first && segment < v->first + v->n) {
            return v;
        }
    }
    return NULL;
}

/* The field's name if it is this segment alone; else with the number of the segment. */
static const char *name_at(struct codegen *g, const struct path_template *t, unsigned segment)
{
    const struct template_variable *v = variable_at(t, segment);
    struct chassis_view field = v != NULL ? v->field : chassis_view_str("segment");
    return v != NULL && v->n == 1
               ? chassis_arena_text(&g->arena, field)
               : chassis_arena_printf(&g->arena, "%.*s_%u", CHASSIS_VIEW_ARG(field), segment + 1);
}

/* OpenAPI forbids two paths that differ only in their names. So the file's first one gives them. */
static const struct path_template *namer_of(const struct codegen_file *file,
                                            const struct path_template *t)
{
    for (size_t s = 0; s < file->n_services; s++) {
        for (size_t i = 0; i < file->services[s].n_methods; i++) {
            const struct codegen_method *m = &file->services[s].methods[i];
            for (size_t k = 0; k < m->n_bindings; k++) {
                if (template_compare(&m->bindings[k].path, t) == 0) {
                    return &m->bindings[k].path;
                }
            }
        }
    }
    return t;
}

static void write_path(struct operation *o, const struct path_template *namer)
{
    const struct path_template *t = &o->binding->path;
    chassis_buf_append_str(&o->path, t->n_segments == 0 ? "/" : "");
    for (unsigned i = 0; i < t->n_segments; i++) {
        if (t->segments[i].kind == SEGMENT_LITERAL) {
            chassis_buf_printf(&o->path, "/%.*s", CHASSIS_VIEW_ARG(t->segments[i].text));
            continue;
        }
        const struct template_variable *v = variable_at(t, i);
        chassis_buf_printf(&o->path, "/{%s}", name_at(o->g, namer, i));
        begin_parameter(o, name_at(o->g, namer, i), "path", true);
        if (v != NULL && v->n == 1) {
            struct codegen_type *type = o->request;
            const field_proto *field = codegen_field_at(o->g, &type, v->field);
            schema_of_field(o->schemas, type, field, (struct bound){NULL, ""}, &o->parameters);
        } else {
            chassis_buf_append_str(&o->parameters, "{\"type\":\"string\"}");
        }
        if (t->segments[i].kind == SEGMENT_ANY) {
            schema_text("description", "The rest of the path. Its slashes are not encoded.",
                        &o->parameters);
        }
        chassis_buf_append_byte(&o->parameters, '}');
    }
    if (t->verb.len != 0) {
        chassis_buf_printf(&o->path, ":%.*s", CHASSIS_VIEW_ARG(t->verb));
    }
}

/* A message on the way from the request to a query parameter. */
struct level {
    const struct level *outer;
    struct codegen_type *type;
    const char *prefix, *json_prefix;
    bool needed; /* every request has this message */
};

static bool may_enter(const struct level *level, const struct codegen_type *type)
{
    unsigned depth = 0;
    for (; level != NULL && level->type != type; level = level->outer) {
        depth++;
    }
    return level == NULL && depth < QUERY_DEPTH_MAX &&
           strncmp(type->name, ".google.protobuf.", 17) != 0;
}

static void write_query(struct operation *o, const struct level *level)
{
    struct bound bound = {&o->binding->path, level->prefix};
    struct chassis_arena *arena = &o->g->arena;
    struct schema_view outer = schema_enter(o->schemas, level->type);
    for (size_t i = 0; i < level->type->message->n_field; i++) {
        const field_proto *field = level->type->message->field[i];
        enum binding_extent extent = schema_bound(o->g, bound, field);
        bool needed = level->needed && schema_is_needed(level->type, field);
        const char *name = chassis_arena_printf(arena, "%s%s", level->json_prefix,
                                                schema_member_name(o->schemas, field));
        if (extent == BOUND ||
            (level->outer == NULL && strcmp(field->name, o->binding->is.body) == 0)) {
            continue;
        }
        if (codegen_is_leaf(o->g, field)) {
            begin_parameter(o, name, "query", needed);
            schema_of_field(o->schemas, level->type, field, bound, &o->parameters);
            chassis_buf_append_byte(&o->parameters, '}');
        } else if (!codegen_is_repeated(field) && may_enter(level, codegen_type_of(o->g, field))) {
            write_query(
                o, &(struct level){level, codegen_type_of(o->g, field),
                                   chassis_arena_printf(arena, "%s%s.", level->prefix, field->name),
                                   chassis_arena_printf(arena, "%s.", name),
                                   needed || extent == PARTLY_BOUND});
        }
    }
    o->schemas->view = outer;
}

/* ---- bodies ---- */

/* Of the field `name`, or of the whole message if that is "*" or "". */
static const char *body_schema(struct operation *o, struct codegen_type *type, const char *name,
                               const struct path_template *path, enum schema_use use)
{
    o->schemas->view = (struct schema_view){o->style, use};
    schema_enter(o->schemas, type);
    struct chassis_buf json = {0};
    const field_proto *field = codegen_field(type, chassis_view_str(name));
    if (field != NULL) {
        schema_of_field(o->schemas, type, field, (struct bound){path, ""}, &json);
    } else {
        schema_of_message(o->schemas, type, (struct bound){path, ""}, &json);
    }
    return (const char *)chassis_arena_take(&o->g->arena, &json).data;
}

static void write_request_body(struct operation *o, struct chassis_buf *out)
{
    const struct chassis_rest_binding *b = &o->binding->is;
    if (b->body[0] != '\0' && o->is_rest && codegen_is_raw(o->g, o->request, b->body)) {
        chassis_buf_append_str(out, ",\"requestBody\":{" RAW_CONTENT "}");
    } else if (b->body[0] != '\0') {
        const field_proto *resource = o->method->resource;
        bool is_resource = resource != NULL && strcmp(b->body, resource->name) == 0;
        bool partial = is_resource || (resource != NULL && strcmp(b->body, "*") == 0);
        const char *body =
            body_schema(o, o->request, b->body, &o->binding->path, partial ? USE_PATCH : USE_INPUT);
        chassis_buf_printf(out,
                           ",\"requestBody\":{\"required\":true,\"content\":{\"application/json\":{"
                           "\"schema\":%s}",
                           body);
        if (is_resource && strcmp(b->method, "PATCH") == 0) {
            chassis_buf_printf(out, ",\"application/merge-patch+json\":{\"schema\":%s}", body);
        }
        chassis_buf_append_str(out, "}}");
    }
}

/* `error_type` may be NULL. */
static void write_responses(struct operation *o, struct codegen_type *error_type,
                            struct chassis_buf *out)
{
    const char *name = o->binding->is.response_body;
    const char *error = o->is_rest && error_type != NULL
                            ? body_schema(o, error_type, "", NULL, USE_OUTPUT)
                            : ERROR_REF;
    unsigned status = o->is_rest && o->method->http_status != 0 ? o->method->http_status : 200;
    chassis_buf_printf(out, ",\"responses\":{\"%u\":{\"description\":", status);
    if (streams_out(o->method)) {
        const char *answer = body_schema(o, o->response, name, NULL, USE_OUTPUT);
        chassis_buf_printf(out,
                           "\"A stream. The schema is that of one line, or of one event's data.\","
                           "\"content\":{\"application/x-ndjson\":{\"schema\":{\"type\":\"object\","
                           "\"properties\":{\"result\":%s,\"error\":%s}}},"
                           "\"text/event-stream\":{\"schema\":%s}}}",
                           answer, error, answer);
    } else if (rest_has_no_body(status)) {
        chassis_buf_append_str(out, "\"Success.\"}");
    } else if (o->is_rest && codegen_is_raw(o->g, o->response, name)) {
        chassis_buf_append_str(out, "\"Success.\"," RAW_CONTENT "}");
    } else {
        chassis_buf_printf(out, "\"Success.\"," JSON_CONTENT "}",
                           body_schema(o, o->response, name, NULL, USE_OUTPUT));
    }
    chassis_buf_printf(out,
                       ",\"4XX\":{\"description\":\"A wrong request.\"," JSON_CONTENT
                       "},\"default\":{\"description\":\"An error.\"," JSON_CONTENT "}}",
                       error, error);
}

/* ---- operations ---- */

/* NULL if OpenAPI has no word for the method. */
static const char *verb_of(const struct chassis_rest_binding *b)
{
    static const char *const verbs[] = {"get",   "put",  "post",    "delete",
                                        "patch", "head", "options", "trace"};
    for (size_t i = 0; i < ARRAY_LEN(verbs); i++) {
        if (strcasecmp(b->method, verbs[i]) == 0) {
            return verbs[i];
        }
    }
    return strcmp(b->method, "*") != 0 ? NULL : b->body[0] != '\0' ? "post" : "get";
}

struct writer {
    struct codegen *g;
    const struct codegen_file *file;
    size_t service;
    struct schemas schemas;
    struct chassis_openapi_operation *operations;
    size_t n;
};

static void add_operation(struct writer *w, size_t method, const struct codegen_binding *binding,
                          size_t number)
{
    struct codegen *g = w->g;
    const struct codegen_service *s = &w->file->services[w->service];
    const struct codegen_method *m = &s->methods[method];
    struct operation o = {
        .g = g, .schemas = &w->schemas, .binding = binding, .method = m, .style = s->json};
    w->schemas.view = (struct schema_view){s->json, USE_INPUT};
    struct chassis_buf out = {0};
    o.is_rest = number < m->n_bindings && binding == &m->bindings[number];
    o.request = codegen_type(g, m->proto->input_type);
    o.response = codegen_type(g, m->proto->output_type);
    write_path(&o, namer_of(w->file, &binding->path));
    if (strcmp(binding->is.body, "*") != 0) {
        write_query(&o, &(struct level){NULL, o.request, "", "", true});
    }
    chassis_buf_printf(&out, "\"tags\":[\"%s\"],\"operationId\":\"%s.%s%s\",\"summary\":\"%s\"",
                       s->full_name, s->full_name, m->name,
                       number != 0 ? chassis_arena_printf(&g->arena, ".%zu", number + 1) : "",
                       m->name);
    const char *place = chassis_arena_printf(&g->arena, "6.%zu.2.%zu.", w->service, method);
    schema_text("description", codegen_comment(g, w->file->proto, place), &out);
    if (m->proto->options != NULL && m->proto->options->deprecated) {
        chassis_buf_append_str(&out, ",\"deprecated\":true");
    }
    if (o.parameters.len != 0) {
        chassis_buf_printf(&out, ",\"parameters\":[%s]", o.parameters.data);
    }
    write_request_body(&o, &out);
    write_responses(&o, s->error, &out);
    chassis_buf_fini(&o.parameters);
    w->operations[w->n++] = (struct chassis_openapi_operation){
        m->name, (const char *)chassis_arena_take(&g->arena, &o.path).data, verb_of(&binding->is),
        (const char *)chassis_arena_take(&g->arena, &out).data};
}

/* A unary method without a binding is described as its JSON call. False if nothing describes it. */
static bool add_method(struct writer *w, size_t method)
{
    const struct codegen_service *s = &w->file->services[w->service];
    const struct codegen_method *m = &s->methods[method];
    size_t before = w->n;
    for (size_t i = 0; !streams_in(m) && i < m->n_bindings; i++) {
        if (verb_of(&m->bindings[i].is) != NULL) {
            add_operation(w, method, &m->bindings[i], i);
        }
    }
    if (w->n == before && m->kind == CHASSIS_UNARY) {
        const char *path = chassis_arena_printf(&w->g->arena, "/%s/%s", s->full_name, m->name);
        struct codegen_binding call = {.is = {"POST", path, "*", ""}};
        int rc = template_parse(path, &call.path, NULL);
        CHASSIS_ASSERT(rc == 0);
        add_operation(w, method, &call, 0);
    }
    return w->n != before;
}

static const char *add_methods(struct writer *w)
{
    struct codegen *g = w->g;
    const struct codegen_service *s = &w->file->services[w->service];
    struct chassis_buf text = {0}, tag = {0};
    const char *place = chassis_arena_printf(&g->arena, "6.%zu.", w->service);
    chassis_buf_printf(&text, "%s", codegen_comment(g, w->file->proto, place));
    for (size_t i = 0; i < s->n_methods; i++) {
        if (!add_method(w, i)) {
            chassis_buf_printf(&text, "%sThe stream %s needs %s.", text.len != 0 ? "\n\n" : "",
                               s->methods[i].name,
                               streams_in(&s->methods[i]) ? "gRPC" : "gRPC or Connect");
        }
    }
    chassis_buf_printf(&tag, "{\"name\":\"%s\"", s->full_name);
    if (text.len == 0) {
        chassis_buf_printf(&text, "The methods of %s.", w->file->proto->service[w->service]->name);
    }
    schema_text("description", (const char *)text.data, &tag);
    chassis_buf_append_byte(&tag, '}');
    chassis_buf_fini(&text);
    return (const char *)chassis_arena_take(&g->arena, &tag).data;
}

const struct chassis_openapi *codegen_openapi(struct codegen *g, const struct codegen_file *file,
                                              size_t service)
{
    const struct codegen_service *s = &file->services[service];
    struct writer w = {.g = g, .file = file, .service = service};
    schemas_init(&w.schemas, g, s->json);
    struct chassis_openapi *api = chassis_arena_zalloc(&g->arena, sizeof *api);
    size_t most = 1;
    for (size_t i = 0; i < s->n_methods; i++) {
        most += s->methods[i].n_bindings + 1;
    }
    api->operations = w.operations = chassis_arena_zalloc(&g->arena, most * sizeof *w.operations);
    api->tag = add_methods(&w);
    codegen_describe_api(g, file->proto->service[service], api);
    struct chassis_buf schemas = {0};
    for (size_t i = 0; i < w.schemas.n; i++) { /* the list grows meanwhile */
        struct chassis_buf json = {0};
        w.schemas.view = w.schemas.used[i].view;
        schema_define(&w.schemas, w.schemas.used[i].type, &json);
        const struct chassis_openapi_schema row = {
            w.schemas.used[i].name, (const char *)chassis_arena_take(&g->arena, &json).data};
        chassis_buf_append(&schemas, &row, sizeof row);
    }
    chassis_buf_append(&schemas, &(struct chassis_openapi_schema){0}, sizeof *api->schemas);
    free(w.schemas.used);
    api->schemas = (const void *)chassis_arena_take(&g->arena, &schemas).data;
    return api;
}

static void write_optional(const char *text, struct chassis_buf *out)
{
    chassis_buf_append_str(out, text != NULL ? "    " : "    NULL");
    if (text != NULL) {
        codegen_literal(chassis_view_str(text), out);
    }
    chassis_buf_append_str(out, ",\n");
}

void codegen_openapi_source(const struct chassis_openapi *api, const char *prefix,
                            struct chassis_buf *out)
{
    chassis_buf_printf(out, "\nstatic const struct chassis_openapi %s__openapi = {\n    ", prefix);
    codegen_literal(chassis_view_str(api->tag), out);
    chassis_buf_append_str(out, ",\n    (const struct chassis_openapi_operation[]){\n");
    for (const struct chassis_openapi_operation *o = api->operations; o->rpc != NULL; o++) {
        chassis_buf_printf(out, "    {\"%s\", \"%s\", \"%s\",\n     ", o->rpc, o->path, o->verb);
        codegen_literal(chassis_view_str(o->members), out);
        chassis_buf_append_str(out, "},\n");
    }
    chassis_buf_append_str(out, "    {0}},\n    (const struct chassis_openapi_schema[]){\n");
    for (const struct chassis_openapi_schema *s = api->schemas; s->name != NULL; s++) {
        chassis_buf_printf(out, "    {\"%s\",\n     ", s->name);
        codegen_literal(chassis_view_str(s->json), out);
        chassis_buf_append_str(out, "},\n");
    }
    chassis_buf_append_str(out, "    {0}},\n");
    write_optional(api->servers, out);
    write_optional(api->license, out);
    write_optional(api->security, out);
    chassis_buf_append_str(out, "};\n");
}
