/* The part of <file>.chassis.h for handlers that return their status. All of it is inline, so it costs a
 * service that does not use it nothing. */
#include "contract.h"

static bool is_function(const struct codegen_method *m)
{
    return !streams_in(m);
}

static bool has_method_of_kind(const struct codegen_service *s, enum chassis_method_kind kind)
{
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (m->kind == kind) {
            return true;
        }
    }
    return false;
}

/* A method may have the name that this part needs. */
static bool can_have_functions(const struct codegen_service *s)
{
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (strcmp(m->member, "service_from") == 0) {
            return false;
        }
    }
    return has_method_of_kind(s, CHASSIS_UNARY) || has_method_of_kind(s, CHASSIS_SERVER_STREAM);
}

/* Streams come last, so that an initialiser without names means what it did without them. */
static void write_struct(const struct codegen_service *s, struct chassis_buf *out)
{
    chassis_buf_printf(
        out,
        "\n/* Functions that return their status, and so answer exactly once. 0 sends `res`, which "
        "is initialised,\n * or finishes a stream. Any other status fails the call with `err`. "
        "`res` is sent after the function\n * has returned, so it must not point into the "
        "function's stack: use chassis_call_answer_arena(). */\n"
        "struct %s_functions {\n"
        "    struct %s_handlers handlers; /* for streams from the client, and later answers */\n",
        s->prefix, s->prefix);
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (m->kind == CHASSIS_UNARY) {
            chassis_buf_printf(out,
                               "    int (*%s)(struct chassis_call *call, const %s *req,\n"
                               "        %s *res, struct chassis_error *err);\n",
                               m->member, m->request, m->response);
        }
    }
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (m->kind == CHASSIS_SERVER_STREAM) {
            chassis_buf_printf(out,
                               "    int (*%s)(struct chassis_call *call, const %s *req,\n"
                               "        struct chassis_error *err);\n",
                               m->member, m->request);
        }
    }
    chassis_buf_append_str(out, "};\n");
}

static void write_stream_thunk(const struct codegen_service *s, const struct codegen_method *m,
                               struct chassis_buf *out)
{
    chassis_buf_printf(
        out,
        "static inline void %s__stream(\n"
        "    const void *functions, struct chassis_call *call, const void *request)\n"
        "{\n"
        "    struct chassis_error err;\n"
        "    chassis_error_clear(&err);\n"
        "    int rc = CHASSIS_CATCH(&err, (((const struct %s_functions *)functions)->%s)(\n"
        "        call, (const %s *)request, &err));\n"
        "    chassis_call_end(call, rc, NULL, &err);\n"
        "}\n",
        m->symbol, s->prefix, m->member, m->request);
}

static void write_thunk(const struct codegen_service *s, const struct codegen_method *m,
                        struct chassis_buf *out)
{
    chassis_buf_printf(
        out,
        "static inline void %s__invoke(\n"
        "    const void *functions, struct chassis_call *call, const void *request)\n"
        "{\n"
        "    %s res;\n"
        "    struct chassis_error err;\n"
        "    %s.message_init(&res.base);\n"
        "    chassis_error_clear(&err);\n"
        "    int rc = CHASSIS_CATCH(&err, (((const struct %s_functions *)functions)->%s)(\n"
        "        call, (const %s *)request, &res, &err));\n"
        "    chassis_call_end(call, rc, &res, &err);\n"
        "}\n",
        m->symbol, m->response, m->response_descriptor, s->prefix, m->member, m->request);
}

void codegen_functions(const struct codegen_service *s, struct chassis_buf *out)
{
    if (!can_have_functions(s)) {
        return;
    }
    bool is_optional = !has_method_of_kind(s, CHASSIS_UNARY); /* a program may have these names */
    chassis_buf_append_str(out, is_optional ? "\n#ifdef CHASSIS_SHORT_NAMES" : "");
    write_struct(s, out);
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (m->kind == CHASSIS_UNARY) {
            write_thunk(s, m, out);
        } else if (m->kind == CHASSIS_SERVER_STREAM) {
            write_stream_thunk(s, m, out);
        }
    }
    chassis_buf_printf(
        out,
        "/* For chassis_with_rpc_handler(); `data` comes back from chassis_call_data(). */\n"
        "static inline struct chassis_service\n"
        "%s_service_from(const struct %s_functions *functions, void *data)\n"
        "{\n"
        "    const chassis_invoke_fn invoke[] = {\n",
        s->prefix, s->prefix);
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (is_function(m)) {
            chassis_buf_printf(out, "        functions->%s != NULL ? %s__%s : NULL,\n", m->member,
                               m->symbol, m->kind == CHASSIS_UNARY ? "invoke" : "stream");
        } else {
            chassis_buf_append_str(out, "        NULL,\n");
        }
    }
    chassis_buf_printf(
        out,
        "    };\n"
        "    return chassis_service_rebind(&%s_service_type, invoke, functions, data);\n"
        "}\n%s",
        s->prefix, is_optional ? "#endif\n" : "");
}
