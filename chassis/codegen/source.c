/* The text of <file>.chassis.c: methods, thunks, bindings and the serialised descriptors. */
#include "contract.h"

#include "base/assert.h"

static const char *const kind_names[] = {
    [CHASSIS_UNARY] = "CHASSIS_UNARY",
    [CHASSIS_SERVER_STREAM] = "CHASSIS_SERVER_STREAM",
    [CHASSIS_CLIENT_STREAM] = "CHASSIS_CLIENT_STREAM",
    [CHASSIS_BIDI_STREAM] = "CHASSIS_BIDI_STREAM",
};

static void method_data(const struct codegen_service *s, const struct codegen_method *m,
                        const char *rules, struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "const struct chassis_method %s_method = {\n"
                       "    .name = \"%s\",\n"
                       "    .path = \"/%s/%s\",\n"
                       "    .service = \"%s\",\n"
                       "    .kind = %s,\n",
                       m->symbol, m->name, s->full_name, m->name, s->full_name,
                       kind_names[m->kind]);
    chassis_buf_printf(out,
                       "    .request = (const struct chassis_message_type *)(const void *)\n"
                       "        &%s,\n"
                       "    .response = (const struct chassis_message_type *)(const void *)\n"
                       "        &%s,\n"
                       "    .handler_offset = offsetof(struct %s_handlers, %s),\n",
                       m->request_descriptor, m->response_descriptor, s->prefix, m->member);
    if (m->idempotency != CHASSIS_IDEMPOTENCY_UNKNOWN) {
        chassis_buf_printf(out, "    .idempotency = %s,\n",
                           m->idempotency == CHASSIS_IDEMPOTENT ? "CHASSIS_IDEMPOTENT"
                                                                : "CHASSIS_NO_SIDE_EFFECTS");
    }
    if (rules != NULL) {
        chassis_buf_printf(out, "    .rules = &%s,\n", rules);
    } else if (m->resource != NULL) { /* the mask is checked where the rules are */
        chassis_buf_append_str(out, "    .rules = &(const struct chassis_message_rules){0},\n");
    }
    codegen_bindings_source(m, out);
    codegen_api_options_source(s, m, out);
    chassis_buf_append_str(out, "};\n");
}

/* Emits a function that restores the real types and calls one handler. */
static void thunk(const struct codegen_service *s, const struct codegen_method *m, const char *what,
                  struct chassis_buf *out)
{
    bool message = strcmp(what, "message") == 0;
    bool guarded = streams_in(m) && !message;
    chassis_buf_printf(out,
                       "static void %s_do_%s(const void *handlers, struct chassis_call *call,\n"
                       "    const void *request)\n"
                       "{\n"
                       "    const struct %s_handlers *h = (const struct %s_handlers *)handlers;\n",
                       m->symbol, what, s->prefix, s->prefix);
    if (guarded) {
        chassis_buf_printf(out,
                           "    (void)request;\n"
                           "    if (h->%s.%s != NULL) {\n"
                           "        h->%s.%s(call);\n"
                           "    }\n"
                           "}\n",
                           m->member, what, m->member, what);
    } else {
        /* The parentheses keep a macro such as unreachable() from replacing the member. */
        chassis_buf_printf(out, "    (h->%s%s)(call, (const %s *)request);\n}\n", m->member,
                           streams_in(m) ? ".message" : "", m->request);
    }
}

static void method_code(const struct codegen_service *s, const struct codegen_method *m,
                        const char *rules, struct chassis_buf *out)
{
    chassis_buf_append_byte(out, '\n');
    method_data(s, m, rules, out);
    thunk(s, m, "message", out);
    if (streams_in(m)) {
        thunk(s, m, "open", out);
        thunk(s, m, "end", out);
    }
    chassis_buf_printf(out,
                       "static bool %s_present(const void *handlers)\n"
                       "{\n"
                       "    return ((const struct %s_handlers *)handlers)->%s%s != NULL;\n"
                       "}\n",
                       m->symbol, s->prefix, m->member, streams_in(m) ? ".message" : "");
}

static void service_data(const struct codegen_file *file, const struct codegen_service *s,
                         bool openapi, struct chassis_buf *out)
{
    if (s->n_methods != 0) {
        chassis_buf_printf(out, "\nstatic const struct chassis_method_binding %s_bindings[] = {\n",
                           s->prefix);
        for (size_t i = 0; i < s->n_methods; i++) {
            const struct codegen_method *m = &s->methods[i];
            chassis_buf_printf(out, "    {.method = &%s_method,\n", m->symbol);
            if (streams_in(m)) {
                chassis_buf_printf(out, "     .open = %s_do_open,\n     .end = %s_do_end,\n",
                                   m->symbol, m->symbol);
            }
            chassis_buf_printf(out,
                               "     .message = %s_do_message,\n     .present = %s_present},\n",
                               m->symbol, m->symbol);
        }
        chassis_buf_append_str(out, "};\n");
    }
    chassis_buf_printf(out,
                       "\nconst struct chassis_service_type %s_service_type = {\n"
                       "    .name = \"%s\",\n",
                       s->prefix, s->full_name);
    if (s->n_methods != 0) {
        chassis_buf_printf(out, "    .methods = %s_bindings,\n", s->prefix);
    }
    if (openapi) {
        chassis_buf_printf(out, "    .openapi = &%s__openapi,\n", s->prefix);
    }
    chassis_buf_printf(out, "    .n_methods = %zu,\n    .file = &%s,\n};\n", s->n_methods,
                       file->symbol);
}

static size_t index_of(const struct codegen *g, const char *name)
{
    for (size_t i = 0; i < g->request->n_proto_file; i++) {
        if (strcmp(g->request->proto_file[i]->name, name) == 0) {
            return i;
        }
    }
    CHASSIS_PANIC("protoc did not send '%s'", name);
}

static void bytes(const uint8_t *data, size_t len, struct chassis_buf *out)
{
    for (size_t i = 0; i < len; i++) {
        chassis_buf_printf(out, "%s0x%02x,", i % 16 == 0 ? "\n    " : " ", data[i]);
    }
}

/* Emits a file after its imports, without comments. protoc refuses import cycles, so this ends. */
static void descriptor(struct codegen *g, const char *name, const char *symbol, bool *written,
                       struct chassis_buf *out)
{
    size_t at = index_of(g, name);
    if (written[at]) {
        return;
    }
    written[at] = true;
    Google__Protobuf__FileDescriptorProto file = *g->request->proto_file[at];
    for (size_t i = 0; i < file.n_dependency; i++) {
        descriptor(g, file.dependency[i], NULL, written, out);
    }
    file.source_code_info = NULL;
    struct chassis_buf packed = {0};
    codegen_pack(&file.base, &packed);
    chassis_buf_printf(out, "\n/* %s */\nstatic const uint8_t file_%zu_data[] = {", name, at);
    bytes(packed.data, packed.len, out);
    chassis_buf_printf(
        out, "\n};\nstatic const struct chassis_file_descriptor *const file_%zu_imports[] = {\n",
        at);
    for (size_t i = 0; i < file.n_dependency; i++) {
        chassis_buf_printf(out, "    &file_%zu,\n", index_of(g, file.dependency[i]));
    }
    chassis_buf_append_str(out, "    NULL,\n};\n");
    if (symbol == NULL) {
        chassis_buf_printf(out, "static const struct chassis_file_descriptor file_%zu = {\n", at);
    } else {
        chassis_buf_printf(out, "const struct chassis_file_descriptor %s = {\n", symbol);
    }
    chassis_buf_printf(out,
                       "    .name = \"%s\",\n"
                       "    .data = file_%zu_data,\n"
                       "    .len = sizeof file_%zu_data,\n"
                       "    .imports = file_%zu_imports,\n"
                       "};\n",
                       name, at, at, at);
    chassis_buf_fini(&packed);
}

void codegen_source(struct codegen *g, const struct codegen_file *file, struct chassis_buf *out)
{
    chassis_buf_printf(out,
                       "/* Generated by protoc-gen-chassis from %s. Do not edit. */\n"
                       "#include \"%s.chassis.h\"\n\n"
                       "#include <stddef.h>\n",
                       file->proto->name, file->base);
    bool *written = chassis_arena_zalloc(&g->arena, g->request->n_proto_file + 1); /* by index */
    descriptor(g, file->proto->name, file->symbol, written, out);
    codegen_rules_source(g, file, out);
    for (size_t i = 0; i < file->n_services; i++) {
        const struct codegen_service *s = &file->services[i];
        for (size_t m = 0; m < s->n_methods; m++) {
            const struct codegen_type *request = codegen_type(g, s->methods[m].proto->input_type);
            method_code(s, &s->methods[m], codegen_rules_symbol(g, file, request), out);
        }
        if (g->openapi) {
            codegen_openapi_source(codegen_openapi(g, file, i), s->prefix, out);
        }
        service_data(file, s, g->openapi, out);
    }
}
