/* A FileDescriptorSet by names: see descriptors.h. */
#include "descriptors.h"

#include <stdlib.h>

#include "base/view.h"
#include "base/wire.h"
#include "proto/message.h"

enum { HTTP_OPTION = 72295728, JSON_OPTION = 58460, JSON_IGNORE_UNKNOWN = 4 };
enum { RULE_GET = 2, RULE_PATCH = 6, RULE_BODY, RULE_CUSTOM, RULE_MORE = 11, RULE_RESPONSE_BODY };

static const char *full_name(struct dctl *d, const char *scope, const char *name)
{
    bool scoped = scope != NULL && scope[0] != '\0';
    return RELEASE_TEXT(d, "%s%s%s", scoped ? scope : "", scoped ? "." : "",
                        name != NULL ? name : "");
}

static void add(struct dctl *d, struct release_symbols *all, struct release_symbol symbol)
{
    all->items = host_grow(d, all->items, &all->cap, all->n, sizeof symbol);
    all->items[all->n++] = symbol;
}

/* `options` are those of a service or a message, or NULL. */
static bool ignores_unknown(const void *options)
{
    struct chassis_buf bytes = {0};
    struct wire_field option, f;
    bool ignores = false;
    if (options != NULL) {
        chassis_message_encode(options, &bytes);
    }
    for (struct chassis_reader all = chassis_reader(chassis_buf_view(&bytes));
         wire_read(&all, &option);) {
        struct chassis_reader json = chassis_reader(option.bytes);
        while (option.number == JSON_OPTION && wire_read(&json, &f)) {
            ignores |= f.number == JSON_IGNORE_UNKNOWN && f.value != 0;
        }
    }
    chassis_buf_fini(&bytes);
    return ignores;
}

static void add_enums(struct dctl *d, struct release_symbols *all, const char *file,
                      const char *scope, PB(Enum) *const *enums, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        add(d, all,
            (struct release_symbol){full_name(d, scope, enums[i]->name), file,
                                    .enumeration = enums[i]});
    }
}

static void add_messages(struct dctl *d, struct release_symbols *all, const char *file,
                         const char *scope, PB() *const *messages, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const PB() *m = messages[i];
        const char *name = full_name(d, scope, m->name);
        add(d, all,
            (struct release_symbol){name, file, .message = m,
                                    .ignores_unknown = ignores_unknown(m->options)});
        add_enums(d, all, file, name, m->enum_type, m->n_enum_type);
        add_messages(d, all, file, name, m->nested_type, m->n_nested_type);
    }
}

static void add_file(struct dctl *d, struct release_symbols *all, const PB(File) * f)
{
    if (f->name == NULL || strncmp(f->name, "google/", 7) == 0 ||
        strncmp(f->name, "buf/", 4) == 0) {
        return;
    }
    host_words_add(d, &all->files, f->name);
    add_enums(d, all, f->name, f->package, f->enum_type, f->n_enum_type);
    add_messages(d, all, f->name, f->package, f->message_type, f->n_message_type);
    for (size_t i = 0; i < f->n_service; i++) {
        const char *service = full_name(d, f->package, f->service[i]->name);
        for (size_t k = 0; k < f->service[i]->n_method; k++) {
            const PB(Method) *m = f->service[i]->method[k];
            add(d, all,
                (struct release_symbol){full_name(d, service, m->name), f->name, .method = m,
                                        .ignores_unknown =
                                            ignores_unknown(f->service[i]->options)});
        }
    }
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct release_symbol *)a)->name,
                  ((const struct release_symbol *)b)->name);
}

struct release_symbol *release_symbol_find(const struct release_symbols *symbols, const char *name)
{
    if (name == NULL || symbols->n == 0) {
        return NULL;
    }
    struct release_symbol key = {.name = name + (name[0] == '.')};
    return bsearch(&key, symbols->items, symbols->n, sizeof key, by_name);
}

enum use { IN_REQUEST, IN_STRICT_REQUEST, IN_RESPONSE };

static void mark_used(struct dctl *d, const struct release_symbols *all, enum use use)
{
    struct host_words due = {0};
    bool strict = use == IN_STRICT_REQUEST;
    for (const struct release_symbol *s = all->items; s != all->items + all->n; s++) {
        if (s->method != NULL && !(strict && s->ignores_unknown)) {
            host_words_add(d, &due,
                           use == IN_RESPONSE ? s->method->output_type : s->method->input_type);
        }
    }
    for (size_t i = 0; i < due.n; i++) {
        struct release_symbol *s = release_symbol_find(all, due.items[i]);
        if (s == NULL || s->message == NULL || (strict && s->ignores_unknown)) {
            continue;
        }
        bool *const marks[] = {&s->in_request, &s->in_strict_request, &s->in_response};
        if (*marks[use]) {
            continue;
        }
        *marks[use] = true;
        for (size_t k = 0; k < s->message->n_field; k++) {
            host_words_add(d, &due, s->message->field[k]->type_name);
        }
    }
}

int release_symbols_read(struct dctl *d, struct chassis_view set,
                         struct release_symbols *ret_symbols, struct chassis_error *err)
{
    struct release_symbols all = {0};
    const struct chassis_decode_limits limits = {.fields_max = CHASSIS_ANSWER_FIELDS_MAX};
    ProtobufCMessage *message;
    int rc = chassis_message_decode(&google__protobuf__file_descriptor_set__descriptor, set,
                                    &limits, &d->arena, &message, err);
    if (rc != 0) {
        chassis_error_wrap(err, "read the descriptors of a contract");
        return rc;
    }
    const Google__Protobuf__FileDescriptorSet *files = (const void *)message;
    for (size_t i = 0; i < files->n_file; i++) {
        add_file(d, &all, files->file[i]);
    }
    if (all.n != 0) {
        qsort(all.items, all.n, sizeof *all.items, by_name);
        mark_used(d, &all, IN_REQUEST);
        mark_used(d, &all, IN_STRICT_REQUEST);
        mark_used(d, &all, IN_RESPONSE);
    }
    *ret_symbols = all;
    return 0;
}

/* A variable becomes its pattern, and one without a pattern an asterisk. */
static const char *without_names(struct dctl *d, const char *text)
{
    struct chassis_buf out = {0};
    for (const char *p = text; *p != '\0'; p++) {
        if (*p == '{') {
            p += strcspn(p + 1, "=}");
            chassis_buf_append_str(&out, p[1] == '=' ? "" : "*");
            p += p[1] == '=';
        } else if (*p != '}') {
            chassis_buf_append_byte(&out, (uint8_t)*p);
        }
    }
    return (const char *)chassis_arena_take(&d->arena, &out).data;
}

struct bindings {
    struct release_binding *items;
    size_t n, cap;
};

static const char *custom_text(struct dctl *d, struct chassis_view pattern)
{
    struct chassis_reader reader = chassis_reader(pattern);
    struct chassis_view parts[2] = {0};
    struct wire_field f;
    while (wire_read(&reader, &f)) {
        parts[f.number != 1] = f.bytes;
    }
    return RELEASE_TEXT(d, "%.*s %.*s", CHASSIS_VIEW_ARG(parts[0]), CHASSIS_VIEW_ARG(parts[1]));
}

/* Additional bindings have none of their own. */
static void add_rule(struct dctl *d, struct chassis_view rule, bool top, struct bindings *all)
{
    static const char *const verbs[] = {"GET", "PUT", "POST", "DELETE", "PATCH"};
    struct chassis_reader reader = chassis_reader(rule);
    struct chassis_view body = {0}, response_body = {0};
    struct wire_field f;
    const char *text = NULL;
    while (wire_read(&reader, &f)) {
        if (f.number >= RULE_GET && f.number <= RULE_PATCH) {
            text =
                RELEASE_TEXT(d, "%s %.*s", verbs[f.number - RULE_GET], CHASSIS_VIEW_ARG(f.bytes));
        } else if (f.number == RULE_CUSTOM) {
            text = custom_text(d, f.bytes);
        } else if (f.number == RULE_BODY || f.number == RULE_RESPONSE_BODY) {
            *(f.number == RULE_BODY ? &body : &response_body) = f.bytes;
        } else if (f.number == RULE_MORE && top) {
            add_rule(d, f.bytes, false, all);
        }
    }
    if (text != NULL) {
        all->items = host_grow(d, all->items, &all->cap, all->n, sizeof *all->items);
        all->items[all->n++] = (struct release_binding){
            text, without_names(d, text),
            RELEASE_TEXT(d, "%.*s %.*s", CHASSIS_VIEW_ARG(body), CHASSIS_VIEW_ARG(response_body))};
    }
}

const struct release_binding *release_bindings(struct dctl *d, const PB(Method) * method)
{
    static const struct release_binding none[1];
    struct bindings all = {0};
    struct chassis_buf options = {0}, rule = {0};
    struct wire_field f;
    if (method->options != NULL) {
        chassis_message_encode(&method->options->base, &options);
    }
    /* `option (google.api.http).get = …` and `….body = …` are two parts of one rule. */
    for (struct chassis_reader r = chassis_reader(chassis_buf_view(&options)); wire_read(&r, &f);) {
        if (f.number == HTTP_OPTION) {
            chassis_buf_append_view(&rule, f.bytes);
        }
    }
    add_rule(d, chassis_buf_view(&rule), true, &all);
    chassis_buf_fini(&options);
    chassis_buf_fini(&rule);
    return all.n != 0 ? all.items : none;
}
