/* The part of <file>.chassis.h that CHASSIS_SHORT_NAMES turns on: <chassis/short_names.h> describes it.
 *
 * A name that is taken gets underscores until it is free. The other names of the header come first, then
 * the readers of streams, the file's own types, and those that it imports. For an imported type there are
 * only a typedef and macros, which the header of its own file may repeat. */
#include "contract.h"

#include <ctype.h>

#include "base/hash.h"
#include "base/table.h"

struct name {
    struct chassis_table_link link;
    const char *text;
};

struct writer {
    struct codegen *g;
    const struct codegen_file *file;
    const char *prefix;
    struct chassis_table taken;
    struct chassis_buf *out;
};

/* ---- free names ---- */

static uint32_t hash_name(const char *text)
{
    return (uint32_t)chassis_fnv1a(text, strlen(text));
}

static bool is_taken(const struct writer *w, const char *text)
{
    const struct name *name = chassis_table_chain(&w->taken, hash_name(text));
    while (name != NULL && strcmp(name->text, text) != 0) {
        name = name->link.next;
    }
    return name != NULL;
}

static void take_name(struct writer *w, const char *text)
{
    struct name *name = chassis_arena_alloc(&w->g->arena, sizeof *name);
    name->text = text;
    chassis_table_add(&w->taken, &name->link, hash_name(text));
}

/* Returns `stem` with as many underscores as it needs to be free with each of the endings. */
static const char *claim_name(struct writer *w, const char *stem, const char *const *endings)
{
    struct chassis_arena *arena = &w->g->arena;
    for (const char *const *ending = endings; *ending != NULL;) {
        if (is_taken(w, chassis_arena_printf(arena, "%s%s", stem, *ending++))) {
            stem = chassis_arena_printf(arena, "%s_", stem);
            ending = endings;
        }
    }
    for (const char *const *ending = endings; *ending != NULL; ending++) {
        take_name(w, chassis_arena_printf(arena, "%s%s", stem, *ending));
    }
    return stem;
}

static const char *const alone[] = {"", NULL};

static void take_other_names(struct writer *w)
{
    struct chassis_arena *arena = &w->g->arena;
    char *rest = chassis_arena_strdup(arena, w->file->symbols);
    for (char *word; (word = strsep(&rest, " ")) != NULL;) {
        take_name(w, word);
    }
    for (size_t i = 0; i < w->file->n_services; i++) {
        take_name(w, chassis_arena_printf(arena, "%s_functions", w->file->services[i].prefix));
        take_name(w, chassis_arena_printf(arena, "%s_service_from", w->file->services[i].prefix));
    }
}

char *codegen_short_name(struct codegen *g, const char *prefix, const struct codegen_type *type)
{
    const char *package = type->file->package;
    size_t skipped = package != NULL && package[0] != '\0' ? strlen(package) + 1 : 0;
    char *name = chassis_arena_printf(&g->arena, "%s%s", prefix, type->name + skipped);
    for (char *dot; (dot = strchr(name, '.')) != NULL;) {
        *dot = '_';
    }
    return name;
}

/* As protobuf-c writes a name in its constants. */
static const char *make_upper_name(struct codegen *g, const char *name)
{
    char *upper = chassis_arena_strdup(&g->arena, codegen_lower_name(g, name));
    for (char *p = upper; *p != '\0'; p++) {
        *p = (char)toupper((unsigned char)*p);
    }
    return upper;
}

/* ---- which types get names ---- */

/* <chassis/well_known.h> names the types of these files. */
static bool is_well_known(const struct codegen_type *type)
{
    return codegen_has_word(" google/protobuf/any.proto google/protobuf/duration.proto"
                            " google/protobuf/empty.proto google/protobuf/field_mask.proto"
                            " google/protobuf/timestamp.proto google/protobuf/wrappers.proto ",
                            type->file->name);
}

static void visit_type(struct codegen *g, struct codegen_type *type)
{
    if (type == NULL || type->visited == g->walks) {
        return;
    }
    type->visited = g->walks;
    for (size_t i = 0; type->message != NULL && i < type->message->n_field; i++) {
        visit_type(g, codegen_type_of(g, type->message->field[i]));
    }
}

/* Visits the types of the file, of its direct imports and of its methods, and all within them. */
static void visit_types(struct codegen *g, const struct codegen_file *file)
{
    const Google__Protobuf__FileDescriptorProto *proto = file->proto;
    g->walks++;
    for (size_t i = 0; i <= proto->n_dependency; i++) {
        if (i < proto->n_dependency && codegen_only_options(g, proto, i)) {
            continue;
        }
        const void *from =
            i < proto->n_dependency ? codegen_find_file(g, proto->dependency[i]) : proto;
        for (struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
            visit_type(g, t->file == from ? t : NULL);
        }
    }
    for (const struct codegen_service *s = file->services; s < file->services + file->n_services;
         s++) {
        for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
            visit_type(g, codegen_type(g, m->proto->input_type));
            visit_type(g, codegen_type(g, m->proto->output_type));
        }
    }
}

/* ---- the text ---- */

static void write_reader(struct writer *w, const struct codegen_method *m)
{
    const char *stem = claim_name(w, m->symbol, (const char *const[]){"_read", "_next", NULL});
    chassis_buf_printf(w->out,
                       "\n/* Read the stream in a loop; see chassis_stream_read(). */\n"
                       "CHASSIS_INLINE_ struct chassis_stream_reader *%s_read(\n"
                       "    struct chassis_client *client, const %s *req,\n"
                       "    const struct chassis_call_options *options)\n"
                       "{\n"
                       "    return chassis_stream_read(client, &%s_method, req, options);\n"
                       "}\n"
                       "static inline const %s *%s_next(struct chassis_stream_reader *reader)\n"
                       "{\n"
                       "    return (const %s *)chassis_stream_reader_next(reader, &%s_method);\n"
                       "}\n",
                       stem, m->request, m->symbol, m->response, stem, m->response, m->symbol);
}

static void write_functions(struct writer *w, const struct codegen_type *type, const char *name)
{
    const char *lower = codegen_lower_name(w->g, type->name);
    const char *rules = codegen_rules_symbol(w->g, w->file, type);
    chassis_buf_printf(w->out,
                       "#define %s_decode %s__decode\n#define %s_from_json %s__from_json\n"
                       "CHASSIS_MESSAGE_FUNCTIONS_(%s, %s__descriptor, %s%s)\n",
                       name, lower, name, lower, name, lower, rules != NULL ? "&" : "",
                       rules != NULL ? rules : "NULL");
}

static void write_message(struct writer *w, const struct codegen_type *type)
{
    static const char *const endings[] = {
        "",          "_new",     "_descriptor", "_decode",       "_from_json",
        "_validate", "_consume", "_consume_fn", "_consume_once", "_consume_once_fn",
        "_cached",   "_load_fn", NULL};
    struct codegen *g = w->g;
    const char *name = claim_name(w, codegen_short_name(g, w->prefix, type), endings);
    const char *own = codegen_type_name(g, type->name);
    const char *descriptor = codegen_descriptor_name(g, type->name);
    chassis_buf_printf(w->out,
                       "\ntypedef %s %s;\n#define %s_descriptor %s\n"
                       "#define %s(...) CHASSIS_LITERAL_(%s, %s, __VA_ARGS__)\n"
                       "#define %s_new(...) CHASSIS_NEW_(%s, %s, __VA_ARGS__)\n",
                       own, name, name, descriptor, name, own, descriptor, name, own, descriptor);
    const Google__Protobuf__DescriptorProto *m = type->renamed;
    if (type->file == w->file->proto && (m->options == NULL || !m->options->map_entry)) {
        write_functions(w, type, name);
    }
    for (size_t i = 0; i < m->n_field; i++) {
        const field_proto *field = m->field[i];
        if (field->has_oneof_index) {
            const char *stem = chassis_arena_printf(&g->arena, "%s_%s_case", name, field->name);
            chassis_buf_printf(w->out, "#define %s %s__%s_%s\n", claim_name(w, stem, alone),
                               make_upper_name(g, type->name),
                               make_upper_name(g, m->oneof_decl[field->oneof_index]->name),
                               make_upper_name(g, field->name));
        }
    }
}

/* The values of an enum are its siblings, as in the contract. */
static void write_enum(struct writer *w, const struct codegen_type *type)
{
    struct codegen *g = w->g;
    const char *wanted = codegen_short_name(g, w->prefix, type);
    int scope_len = (int)(strlen(wanted) - strlen(type->enumeration->name));
    chassis_buf_printf(w->out, "\ntypedef %s %s;\n", codegen_type_name(g, type->name),
                       claim_name(w, wanted, alone));
    for (size_t i = 0; i < type->enumeration->n_value; i++) {
        const char *value = type->enumeration->value[i]->name;
        const char *stem = chassis_arena_printf(&g->arena, "%.*s%s", scope_len, wanted, value);
        chassis_buf_printf(w->out, "#define %s %s__%s\n", claim_name(w, stem, alone),
                           make_upper_name(g, type->name), value);
    }
}

static void write_types(struct writer *w, bool own)
{
    struct codegen *g = w->g;
    for (const struct codegen_type *t = g->types; t < g->types + g->n_types; t++) {
        if (t->visited == g->walks && (t->file == w->file->proto) == own && !is_well_known(t)) {
            (t->message != NULL ? write_message : write_enum)(w, t);
        }
    }
}

void codegen_short_names(struct codegen *g, const struct codegen_file *file,
                         struct chassis_buf *out)
{
    struct writer w = {g, file, file->c_prefix != NULL ? file->c_prefix : g->prefix, .out = out};
    take_other_names(&w);
    chassis_buf_append_str(out, "\n#ifdef CHASSIS_SHORT_NAMES\n#include <chassis/well_known.h>\n"
                                "\n/* --- with short names: <chassis/short_names.h> --- */\n");
    for (const struct codegen_service *s = file->services; s < file->services + file->n_services;
         s++) {
        for (const struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
            if (m->kind == CHASSIS_SERVER_STREAM) {
                write_reader(&w, m);
            }
        }
    }
    if (w.prefix[0] != '\0') {
        visit_types(g, file);
        write_types(&w, true);
        write_types(&w, false);
    }
    chassis_buf_append_str(out, "#endif\n");
    chassis_table_fini(&w.taken, NULL);
}
