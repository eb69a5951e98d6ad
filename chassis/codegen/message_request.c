/* The request that protoc-gen-c gets: protoc's own, without what it cannot or need not compile. */
#include "contract.h"

typedef Google__Protobuf__DescriptorProto message_proto;
typedef Google__Protobuf__FileDescriptorProto file_proto;

enum { PROTOBUF_C_OPTIONS = 1019 }; /* the number of the extensions in protobuf-c.proto */

static void *duplicate(struct codegen *g, const void *from, size_t len)
{
    return len != 0 ? memcpy(chassis_arena_alloc(&g->arena, len), from, len) : NULL;
}

/* ---- names that clash in the struct of a message ---- */

/* Returns how the name of a field's count or presence flag begins; NULL if it has neither. */
static const char *quantifier_prefix(const struct codegen_type *type, const field_proto *field)
{
    if (codegen_is_repeated(field)) {
        return "n_";
    }
    bool has_flag =
        codegen_has_presence(type, field) && !field->has_oneof_index &&
        field->label == GOOGLE__PROTOBUF__FIELD_DESCRIPTOR_PROTO__LABEL__LABEL_OPTIONAL &&
        field->type != FIELD_TYPE(MESSAGE) && field->type != FIELD_TYPE(STRING);
    return has_flag ? "has_" : NULL;
}

/* Such options can give the member `base` another name. */
static bool has_protobuf_c_options(const message_proto *m)
{
    for (unsigned i = 0; m->options != NULL && i < m->options->base.n_unknown_fields; i++) {
        if (m->options->base.unknown_fields[i].tag == PROTOBUF_C_OPTIONS) {
            return true;
        }
    }
    return false;
}

/* The enum of the oneof `test` is called TestCase, which a nested type may be too. */
static void rename_oneofs(struct codegen *g, const struct codegen_type *type, message_proto *m)
{
    m->oneof_decl = duplicate(g, m->oneof_decl, m->n_oneof_decl * sizeof(void *));
    for (size_t i = 0; i < m->n_oneof_decl; i++) {
        const char *name = m->oneof_decl[i]->name;
        if (codegen_type(g, chassis_arena_printf(&g->arena, "%s.%sCase", type->name,
                                                 codegen_type_name(g, name))) != NULL) {
            m->oneof_decl[i] = duplicate(g, m->oneof_decl[i], sizeof *m->oneof_decl[i]);
            m->oneof_decl[i]->name = chassis_arena_printf(&g->arena, "%s_oneof", name);
        }
    }
}

/* Adds the names that no field's member can have. */
static void reserve_members(struct codegen *g, const struct codegen_type *type,
                            const message_proto *m, struct chassis_buf *taken)
{
    chassis_buf_printf(taken, " restrict static_assert typeof %s",
                       has_protobuf_c_options(m) ? "" : "base ");
    for (size_t i = 0; i < m->n_oneof_decl; i++) {
        chassis_buf_printf(taken, "%s_case ", codegen_lower_name(g, m->oneof_decl[i]->name));
    }
    for (size_t i = 0; i < m->n_field; i++) {
        const char *prefix = quantifier_prefix(type, m->field[i]);
        if (prefix != NULL) {
            chassis_buf_printf(taken, "%s%s ", prefix, codegen_derive_member(g, m->field[i]->name));
        }
    }
}

/* Appends underscores to each field whose member is taken. message_code.c restores the contract's
 * names in the descriptors. */
static void rename_fields(struct codegen *g, const struct codegen_type *type, message_proto *m)
{
    struct chassis_buf taken = {0};
    reserve_members(g, type, m, &taken);
    m->field = duplicate(g, m->field, m->n_field * sizeof(void *));
    for (size_t i = 0; i < m->n_field; i++) {
        field_proto *field = m->field[i] = duplicate(g, m->field[i], sizeof *field);
        while (codegen_has_word((const char *)taken.data, codegen_derive_member(g, field->name))) {
            field->name = chassis_arena_printf(&g->arena, "%s_", field->name);
        }
        chassis_buf_printf(&taken, "%s ", codegen_derive_member(g, field->name));
    }
    chassis_buf_fini(&taken);
}

/* ---- copies ---- */

static message_proto **copy_messages(struct codegen *g, const char *scope,
                                     message_proto *const *messages, size_t n)
{
    message_proto **copies = duplicate(g, messages, n * sizeof(void *));
    for (size_t i = 0; i < n; i++) {
        message_proto *m = copies[i] = duplicate(g, messages[i], sizeof *m);
        struct codegen_type *type =
            codegen_type(g, chassis_arena_printf(&g->arena, "%s.%s", scope, m->name));
        m->n_extension = 0;
        m->nested_type = copy_messages(g, type->name, m->nested_type, m->n_nested_type);
        rename_oneofs(g, type, m);
        rename_fields(g, type, m);
        type->renamed = m;
    }
    return copies;
}

/* Omits the imports of options: nobody compiles those files, so their headers do not exist. */
static void copy_imports(struct codegen *g, const file_proto *file, file_proto *copy)
{
    size_t room = file->n_dependency + 1;
    copy->n_dependency = copy->n_public_dependency = copy->n_weak_dependency = 0;
    copy->dependency = chassis_arena_alloc(&g->arena, room * sizeof *copy->dependency);
    copy->public_dependency =
        chassis_arena_alloc(&g->arena, room * sizeof *copy->public_dependency);
    for (size_t i = 0; i < file->n_dependency; i++) {
        bool is_public = false;
        for (size_t k = 0; k < file->n_public_dependency; k++) {
            is_public = is_public || (size_t)file->public_dependency[k] == i;
        }
        if (codegen_only_options(g, file, i)) {
            continue;
        }
        if (is_public) {
            copy->public_dependency[copy->n_public_dependency++] = (int32_t)copy->n_dependency;
        }
        copy->dependency[copy->n_dependency++] = file->dependency[i];
    }
}

/* Omits services and extensions. Service code would be unused, and does not compile for a method
 * called Default. Extensions get no code, but would need the imports of options. */
static file_proto *copy_file(struct codegen *g, const file_proto *file)
{
    file_proto *copy = duplicate(g, file, sizeof *file);
    copy->n_service = copy->n_extension = 0;
    if (file->options != NULL) { /* with CODE_SIZE the descriptors would have no names */
        copy->options = duplicate(g, file->options, sizeof *file->options);
        copy->options->has_optimize_for = false;
    }
    bool has_package = file->package != NULL && file->package[0] != '\0';
    const char *scope = has_package ? chassis_arena_printf(&g->arena, ".%s", file->package) : "";
    copy->message_type = copy_messages(g, scope, file->message_type, file->n_message_type);
    copy_imports(g, file, copy);
    return copy;
}

void codegen_pack_message_request(struct codegen *g, struct chassis_buf *out)
{
    Google__Protobuf__Compiler__CodeGeneratorRequest request = *g->request;
    request.parameter = NULL;
    request.proto_file = duplicate(g, request.proto_file, request.n_proto_file * sizeof(void *));
    for (size_t i = 0; i < request.n_proto_file; i++) {
        request.proto_file[i] = copy_file(g, request.proto_file[i]);
    }
    codegen_pack(&request.base, out);
}

int codegen_refuse_groups(const struct codegen *g, struct chassis_error *err)
{
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        for (size_t i = 0; t->message != NULL && i < t->message->n_field; i++) {
            if (t->message->field[i]->type == FIELD_TYPE(GROUP)) {
                return chassis_error_set(err, CHASSIS_UNIMPLEMENTED,
                                         "%s: field %s.%s is a group, which protobuf-c does not "
                                         "support: remove it from your copy of the file",
                                         t->file->name, t->name + 1, t->message->field[i]->name);
            }
        }
    }
    return 0;
}
