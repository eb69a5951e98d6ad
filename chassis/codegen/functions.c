/* The part of <file>.chassis.h for handlers that return their status. All of it is inline, so it costs a
 * service that does not use it nothing. */
#include "contract.h"

/* A method may have the name that this part needs. */
static bool can_have_functions(const struct codegen_service *s)
{
    bool has_unary = false;
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (strcmp(m->member, "service_from") == 0) {
            return false;
        }
        has_unary = has_unary || m->kind == CHASSIS_UNARY;
    }
    return has_unary;
}

static void write_struct(const struct codegen_service *s, struct chassis_buf *out)
{
    chassis_buf_printf(
        out,
        "\n/* Handlers that return their status, and so answer exactly once. 0 sends `res`, which "
        "is "
        "initialised.\n * It is sent after the function has returned, so it must not point into "
        "the "
        "function's stack: use\n * chassis_call_answer_arena(). Any other status fails the call "
        "with "
        "`err`. */\n"
        "struct %s_functions {\n"
        "    struct %s_handlers handlers; /* for streams, and for methods that answer later */\n",
        s->prefix, s->prefix);
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (m->kind == CHASSIS_UNARY) {
            chassis_buf_printf(out,
                               "    int (*%s)(struct chassis_call *call, const %s *req,\n"
                               "        %s *res, struct chassis_error *err);\n",
                               m->member, m->request, m->response);
        }
    }
    chassis_buf_append_str(out, "};\n");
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
        "    int rc = CHASSIS_CATCH(&err, ((const struct %s_functions *)functions)->%s(\n"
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
    write_struct(s, out);
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (m->kind == CHASSIS_UNARY) {
            write_thunk(s, m, out);
        }
    }
    chassis_buf_printf(out,
                       "/* As %s_service(). */\n"
                       "static inline struct chassis_service\n"
                       "%s_service_from(const struct %s_functions *functions, void *data)\n"
                       "{\n"
                       "    const chassis_invoke_fn invoke[] = {\n",
                       s->prefix, s->prefix, s->prefix);
    for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        if (m->kind == CHASSIS_UNARY) {
            chassis_buf_printf(out, "        functions->%s != NULL ? %s__invoke : NULL,\n",
                               m->member, m->symbol);
        } else {
            chassis_buf_append_str(out, "        NULL,\n");
        }
    }
    chassis_buf_printf(
        out,
        "    };\n"
        "    return chassis_service_rebind(&%s_service_type, invoke, functions, data);\n"
        "}\n",
        s->prefix);
}
