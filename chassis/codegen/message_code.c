/* Adds to the message code of protoc-gen-c what JSON needs and its descriptors lack: the option
 * json_name, reserved names and the style. They go into reserved pointers, as proto/schema.h describes.
 * The descriptors are constant, so this is done in their text. So is the part of clashing names that
 * message_request.c cannot do. */
#include "contract.h"

#include <ctype.h>

#include "base/assert.h"
#include "base/view.h"
#include "proto/schema.h"

#define FIELD_POINTERS   "0,NULL,NULL"
#define MESSAGE_POINTERS "NULL,NULL,NULL"

/* The text of one .pb-c.c or .pb-c.h file. */
struct code {
    struct codegen *g;
    char *text;
    struct chassis_error *err;
};

bool codegen_has_json_name(const field_proto *field)
{
    return field->json_name != NULL &&
           !schema_is_derived_name(field->name, chassis_view_str(field->json_name));
}

static const char *after(const char *text, const char *mark)
{
    const char *at = text != NULL ? strstr(text, mark) : NULL;
    return at != NULL ? at + strlen(mark) : NULL;
}

/* Replaces the first `pointers` from `from` on, which may be NULL. */
static int replace(struct code *c, const struct codegen_type *type, const char *from,
                   const char *pointers, struct chassis_buf *with)
{
    const char *rest = after(from, pointers);
    const char *text = (const char *)chassis_arena_take(&c->g->arena, with).data;
    if (rest == NULL) {
        return chassis_error_set(c->err, CHASSIS_INTERNAL,
                                 "%s: message %s: its names and options need descriptors as "
                                 "protoc-gen-c 1.4 and 1.5 write them",
                                 type->file->name, type->name + 1);
    }
    int kept = (int)((size_t)(rest - c->text) - strlen(pointers));
    c->text = chassis_arena_printf(&c->g->arena, "%.*s%s%s", kept, c->text, text, rest);
    return 0;
}

static int add_json_name(struct code *c, const struct codegen_type *type, const field_proto *field)
{
    struct chassis_arena *arena = &c->g->arena;
    const char *table = chassis_arena_printf(arena, " %s__field_descriptors[",
                                             codegen_lower_name(c->g, type->name));
    const char *row = chassis_arena_printf(arena, "\",\n    %d,\n", field->number);
    struct chassis_buf with = {0};
    chassis_buf_append_str(&with, "0,(void *)");
    codegen_literal(chassis_view_str(field->json_name), &with);
    chassis_buf_append_str(&with, ",NULL");
    return replace(c, type, after(after(c->text, table), row), FIELD_POINTERS, &with);
}

static int add_message_pointers(struct code *c, const struct codegen_type *type)
{
    unsigned style;
    bool has_style = codegen_message_style(c->g, type, &style);
    if (type->message->n_reserved_name == 0 && !has_style) {
        return 0;
    }
    const char *definition = chassis_arena_printf(
        &c->g->arena,
        "const ProtobufCMessageDescriptor %s =", codegen_descriptor_name(c->g, type->name));
    struct chassis_buf with = {0};
    chassis_buf_append_str(&with, "NULL,(void *)(const char *const[]){");
    for (size_t i = 0; i < type->message->n_reserved_name; i++) {
        codegen_literal(chassis_view_str(type->message->reserved_name[i]), &with);
        chassis_buf_append_byte(&with, ',');
    }
    if (has_style) {
        chassis_buf_printf(&with, "NULL},(void *)(const unsigned[]){%u}", style);
    } else {
        chassis_buf_append_str(&with, "NULL},NULL");
    }
    return replace(c, type, after(c->text, definition), MESSAGE_POINTERS, &with);
}

/* ---- names that clash ---- */

static int restore_name(struct code *c, const struct codegen_type *type, size_t index)
{
    struct chassis_arena *arena = &c->g->arena;
    const char *table = chassis_arena_printf(arena, " %s__field_descriptors[",
                                             codegen_lower_name(c->g, type->name));
    const field_proto *field = type->message->field[index];
    const char *row = chassis_arena_printf(arena, "\"%s\",\n    %d,\n",
                                           type->renamed->field[index]->name, field->number);
    struct chassis_buf with = {0};
    chassis_buf_printf(&with, "\"%s\",\n    %d,\n", field->name, field->number);
    return replace(c, type, after(c->text, table), row, &with);
}

/* Rewrites the index by name, because "base" sorts before "base64", and "base_" after it. */
static int restore_name_index(struct code *c, const struct codegen_type *type)
{
    struct chassis_arena *arena = &c->g->arena;
    const Google__Protobuf__DescriptorProto *m = type->message;
    const char *rows =
        after(c->text, chassis_arena_printf(arena, " %s__field_indices_by_name[] = {\n",
                                            codegen_lower_name(c->g, type->name)));
    struct chassis_buf with = {0};
    for (size_t i = 0; i < m->n_field; i++) {
        size_t by_name = 0, by_number = 0;
        for (size_t k = 0; k < m->n_field; k++) {
            by_name += strcmp(m->field[k]->name, m->field[i]->name) < 0;
            by_number += m->field[k]->number < m->field[i]->number;
        }
        chassis_buf_printf(&with, "  [%zu] = %zu,\n", by_name, by_number);
    }
    const char *old = rows != NULL ? chassis_arena_strndup(arena, rows, strcspn(rows, "}")) : "";
    return replace(c, type, rows, old, &with);
}

static int restore_names(struct code *c, const struct codegen_type *type)
{
    bool any = false;
    for (size_t i = 0; i < type->message->n_field; i++) {
        if (strcmp(type->message->field[i]->name, type->renamed->field[i]->name) == 0) {
            continue;
        }
        any = true;
        if (restore_name(c, type, i) != 0) {
            return c->err->code;
        }
    }
    return any ? restore_name_index(c, type) : 0;
}

/* Returns the name in a line of the header that declares a member. Empty for most other lines. */
static struct chassis_view find_member(const char *line)
{
    const char *end = strstr(line, " PROTOBUF_C__DEPRECATED;");
    end = end != NULL ? end : strchr(line, ';');
    if (end == NULL || line[0] != ' ' || line[strspn(line, " ")] == '*') {
        return chassis_view(line, 0);
    }
    const char *begin = end;
    while (isalnum((unsigned char)begin[-1]) || begin[-1] == '_') {
        begin--;
    }
    return chassis_view(begin, (size_t)(end - begin));
}

/* Gives members such as `linux` and `export` a suffix only where they cannot be compiled. Programs
 * in which they can be compiled use the plain name. */
static void guard_members(struct code *c)
{
    struct chassis_arena *arena = &c->g->arena;
    struct chassis_buf out = {0};
    for (const char *at = c->text; *at != '\0'; at += *at == '\n') {
        const char *line = chassis_arena_strndup(arena, at, strcspn(at, "\n"));
        struct chassis_view member = find_member(line);
        const char *name = chassis_arena_text(arena, member);
        const char *rest = (const char *)member.data + member.len;
        if (member.len != 0 && (codegen_may_be_macro(name) || codegen_is_newer_keyword(name) ||
                                codegen_is_c23_keyword(name))) {
            chassis_buf_printf(&out, "#if %s\n%.*s_%s\n#else\n%s\n#endif\n",
                               codegen_clash_condition(c->g, name), (int)(rest - line), line, rest,
                               line);
        } else {
            chassis_buf_printf(&out, "%s\n", line);
        }
        at += strlen(line);
    }
    c->text = chassis_arena_strndup(arena, out.data, out.len);
    chassis_buf_fini(&out);
}

/* Makes the __INIT macros zero the whole union of a oneof, because protobuf-c frees what it finds
 * there. From GCC 15 on, {0} sets only the first member; before C23, {} is an extension. */
static void zero_oneofs(struct code *c)
{
    static const char first_only[] = "_NOT_SET, {0}";
    if (strstr(c->text, first_only) == NULL) {
        return;
    }
    struct chassis_buf out = {0};
    chassis_buf_append_str(&out, "#if defined(__GNUC__) && __GNUC__ >= 15\n"
                                 "#define CHASSIS_EMPTY_ONEOF_ {}\n#else\n"
                                 "#define CHASSIS_EMPTY_ONEOF_ {0}\n#endif\n");
    const char *at = c->text;
    for (const char *found; (found = strstr(at, first_only)) != NULL;) {
        chassis_buf_printf(&out, "%.*s_NOT_SET, CHASSIS_EMPTY_ONEOF_", (int)(found - at), at);
        at = found + strlen(first_only);
    }
    chassis_buf_append_str(&out, at);
    c->text = chassis_arena_strndup(&c->g->arena, out.data, out.len);
    chassis_buf_fini(&out);
}

/* Gives the member its suffix in the descriptor too. The macro follows the one #include, because
 * the system's headers use these keywords. */
static void rename_in_source(struct code *c, const char *member)
{
    const char *include = strstr(c->text, "#include");
    CHASSIS_ASSERT(include != NULL);
    const char *rest = include + strcspn(include, "\n");
    c->text = chassis_arena_printf(
        &c->g->arena, "%.*s\n#if %s\n#undef %s\n#define %s %s_\n#endif%s", (int)(rest - c->text),
        c->text, codegen_clash_condition(c->g, member), member, member, member, rest);
}

/* ---- files ---- */

static int complete_message(struct code *c, const struct codegen_type *type)
{
    for (size_t i = 0; i < type->message->n_field; i++) {
        const field_proto *field = type->message->field[i];
        int rc = codegen_has_json_name(field) ? add_json_name(c, type, field) : 0;
        if (rc != 0) {
            return rc;
        }
        const char *member = codegen_derive_member(c->g, field->name);
        if (codegen_may_be_macro(member)) { /* the descriptor has the member's plain name */
            c->text = chassis_arena_printf(&c->g->arena, "#undef %s\n%s", member, c->text);
        } else if (codegen_is_c23_keyword(member)) {
            rename_in_source(c, member);
        }
    }
    int rc = restore_names(c, type);
    return rc != 0 ? rc : add_message_pointers(c, type);
}

/* "a/b.pb-c.c" is the source of "a/b.proto". */
static bool is_source_of(const char *source, const char *proto)
{
    const char *dot = strrchr(proto, '.');
    size_t len = dot != NULL && strcmp(dot, ".proto") == 0 ? (size_t)(dot - proto) : strlen(proto);
    return strncmp(source, proto, len) == 0 && strcmp(source + len, ".pb-c.c") == 0;
}

int codegen_complete_message_code(struct codegen *g, const char *name, char **text,
                                  struct chassis_error *err)
{
    struct code c = {g, *text, err};
    if (name[strlen(name) - 1] == 'h') {
        guard_members(&c);
        zero_oneofs(&c);
    }
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        bool here = t->message != NULL && is_source_of(name, t->file->name);
        int rc = here ? complete_message(&c, t) : 0;
        if (rc != 0) {
            return rc;
        }
    }
    *text = c.text;
    return 0;
}
