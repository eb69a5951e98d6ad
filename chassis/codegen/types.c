/* The types of all files of the request, by name; their fields and comments. */
#include "contract.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/utf8.h"
#include "base/view.h"

static void add(struct codegen *g, struct codegen_type type, size_t *cap)
{
    g->types = array_grow(g->types, cap, g->n_types + 1, sizeof type);
    g->types[g->n_types++] = type;
}

/* `number` is that of the list in its descriptor. */
static struct codegen_type within(struct codegen *g, const struct codegen_type *scope,
                                  const char *name, int number, size_t index)
{
    return (struct codegen_type){
        .name = chassis_arena_printf(&g->arena, "%s.%s", scope->name, name),
        .file = scope->file,
        .place = chassis_arena_printf(&g->arena, "%s%d.%zu.", scope->place, number, index)};
}

static void add_scope(struct codegen *g, const struct codegen_type *scope, size_t *cap)
{
    const Google__Protobuf__DescriptorProto *m = scope->message;
    const Google__Protobuf__FileDescriptorProto *f = scope->file;
    for (size_t i = 0; i < (m != NULL ? m->n_enum_type : f->n_enum_type); i++) {
        const Google__Protobuf__EnumDescriptorProto *e =
            (m != NULL ? m->enum_type : f->enum_type)[i];
        struct codegen_type type = within(g, scope, e->name, m != NULL ? 4 : 5, i);
        type.enumeration = e;
        add(g, type, cap);
    }
    for (size_t i = 0; i < (m != NULL ? m->n_nested_type : f->n_message_type); i++) {
        const Google__Protobuf__DescriptorProto *d =
            (m != NULL ? m->nested_type : f->message_type)[i];
        struct codegen_type type = within(g, scope, d->name, m != NULL ? 3 : 4, i);
        type.message = d;
        add(g, type, cap);
        add_scope(g, &type, cap);
    }
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct codegen_type *)a)->name, ((const struct codegen_type *)b)->name);
}

void codegen_index_types(struct codegen *g)
{
    size_t cap = 0;
    for (size_t i = 0; i < g->request->n_proto_file; i++) {
        struct codegen_type scope = {.name = "", .file = g->request->proto_file[i], .place = ""};
        if (scope.file->package != NULL && scope.file->package[0] != '\0') {
            scope.name = chassis_arena_printf(&g->arena, ".%s", scope.file->package);
        }
        add_scope(g, &scope, &cap);
    }
    if (g->n_types != 0) {
        qsort(g->types, g->n_types, sizeof *g->types, by_name);
    }
}

struct codegen_type *codegen_type(const struct codegen *g, const char *name)
{
    struct codegen_type key = {.name = name};
    return g->n_types != 0 ? bsearch(&key, g->types, g->n_types, sizeof key, by_name) : NULL;
}

struct codegen_type *codegen_type_of(const struct codegen *g, const field_proto *field)
{
    return field->type_name != NULL ? codegen_type(g, field->type_name) : NULL;
}

const field_proto *codegen_field(const struct codegen_type *type, struct chassis_view name)
{
    for (size_t i = 0; i < type->message->n_field; i++) {
        if (chassis_view_is(name, type->message->field[i]->name)) {
            return type->message->field[i];
        }
    }
    return NULL;
}

struct codegen_type *codegen_map_entry(const struct codegen *g, const field_proto *field)
{
    struct codegen_type *type = codegen_type_of(g, field);
    bool entry = type != NULL && type->message != NULL && type->message->options != NULL &&
                 type->message->options->map_entry;
    return entry ? type : NULL;
}

bool codegen_is_repeated(const field_proto *field)
{
    return field->label == GOOGLE__PROTOBUF__FIELD_DESCRIPTOR_PROTO__LABEL__LABEL_REPEATED;
}

bool codegen_has_presence(const struct codegen_type *type, const field_proto *field)
{
    bool proto3 = type->file->syntax != NULL && strcmp(type->file->syntax, "proto3") == 0;
    return !codegen_is_repeated(field) &&
           (!proto3 || field->has_oneof_index || field->type == FIELD_TYPE(MESSAGE));
}

const field_proto *codegen_unwrap(const struct codegen *g, const field_proto *field)
{
    const struct codegen_type *type = codegen_type_of(g, field);
    bool wrapper = type != NULL && strcmp(type->file->name, "google/protobuf/wrappers.proto") == 0;
    return wrapper ? type->message->field[0] : field;
}

bool codegen_is_leaf(const struct codegen *g, const field_proto *field)
{
    return codegen_unwrap(g, field)->type != FIELD_TYPE(MESSAGE) ||
           strcmp(field->type_name, ".google.protobuf.Timestamp") == 0 ||
           strcmp(field->type_name, ".google.protobuf.Duration") == 0 ||
           strcmp(field->type_name, ".google.protobuf.FieldMask") == 0;
}

/* ---- text ---- */

static bool is_at(const Google__Protobuf__SourceCodeInfo__Location *location, const char *place)
{
    for (size_t i = 0; i < location->n_path; i++) {
        char *end;
        if (*place == '\0' || strtol(place, &end, 10) != location->path[i]) {
            return false;
        }
        place = end + 1;
    }
    return *place == '\0';
}

/* Without CR, the space that follows "//", and white space at both ends. Always UTF-8. */
static const char *tidied(struct codegen *g, const char *comment)
{
    struct chassis_buf text = {0};
    const char *begin = comment + strspn(comment, " \t\r\n*");
    for (const char *p = begin; *p != '\0';) {
        size_t len = chassis_utf8_len((const uint8_t *)p, strnlen(p, 4));
        if (len == 0) {
            chassis_utf8_append(0xfffd, &text);
        } else if (*p != '\r' && !(*p == ' ' && p != begin && p[-1] == '\n')) {
            chassis_buf_append(&text, p, len);
        }
        p += len != 0 ? len : 1;
    }
    while (text.len != 0 && strchr(" \t\n", text.data[text.len - 1]) != NULL) {
        text.len--;
    }
    const char *kept = chassis_arena_text(&g->arena, chassis_buf_view(&text));
    chassis_buf_fini(&text);
    return kept;
}

const char *codegen_comment(struct codegen *g, const Google__Protobuf__FileDescriptorProto *file,
                            const char *place)
{
    const Google__Protobuf__SourceCodeInfo *info = file->source_code_info;
    for (size_t i = 0; info != NULL && i < info->n_location; i++) {
        const Google__Protobuf__SourceCodeInfo__Location *l = info->location[i];
        const char *text = l->leading_comments != NULL ? l->leading_comments : l->trailing_comments;
        if (text != NULL && is_at(l, place)) {
            return tidied(g, text);
        }
    }
    return "";
}

void codegen_literal(struct chassis_view text, struct chassis_buf *out)
{
    enum { LINE_BYTES = 80 };
    chassis_buf_append_byte(out, '"');
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        if (i != 0 && i % LINE_BYTES == 0) {
            chassis_buf_append_str(out, "\"\n     \"");
        }
        if (c < ' ' || c > '~') {
            chassis_buf_printf(out, "\\%03o", c);
        } else { /* two question marks may begin a trigraph */
            chassis_buf_printf(out, "%s%c", strchr("\"\\?", c) != NULL ? "\\" : "", c);
        }
    }
    chassis_buf_append_byte(out, '"');
}
