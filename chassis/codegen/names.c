/* Naming rules: ours, and those of protobuf-c, which generated code must match exactly. */
#include "codegen.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"

/* protobuf-c drops each underscore and capitalises the next letter. */
static void to_camel(struct chassis_buf *out, const char *part, size_t len)
{
    bool upper = true;
    for (size_t i = 0; i < len; i++) {
        if (part[i] == '_') {
            upper = true;
        } else {
            chassis_buf_append_byte(out, (uint8_t)(upper ? toupper(part[i]) : part[i]));
            upper = false;
        }
    }
}

/* protobuf-c: an underscore before each upper-case letter that does not follow another. */
static void to_lower(struct chassis_buf *out, const char *part, size_t len)
{
    bool was_upper = true;
    for (size_t i = 0; i < len; i++) {
        bool is_upper = isupper((unsigned char)part[i]) != 0;
        if (is_upper && !was_upper) {
            chassis_buf_append_byte(out, '_');
        }
        chassis_buf_append_byte(out, (uint8_t)tolower(part[i]));
        was_upper = is_upper;
    }
}

static const char *join_parts(struct codegen *g, const char *full_name,
                              void (*convert)(struct chassis_buf *, const char *, size_t),
                              const char *suffix)
{
    struct chassis_buf buf = {0};
    const char *p = full_name[0] == '.' ? full_name + 1 : full_name;
    while (*p != '\0') {
        size_t len = strcspn(p, ".");
        if (buf.len != 0) {
            chassis_buf_append_str(&buf, "__");
        }
        convert(&buf, p, len);
        p += len + (p[len] == '.');
    }
    chassis_buf_append_str(&buf, suffix);
    const char *name = chassis_arena_strndup(&g->arena, buf.data, buf.len);
    chassis_buf_fini(&buf);
    return name;
}

const char *codegen_type_name(struct codegen *g, const char *full_name)
{
    return join_parts(g, full_name, to_camel, "");
}

const char *codegen_lower_name(struct codegen *g, const char *full_name)
{
    return join_parts(g, full_name, to_lower, "");
}

const char *codegen_descriptor_name(struct codegen *g, const char *full_name)
{
    return join_parts(g, full_name, to_lower, "__descriptor");
}

const char *codegen_snake(struct codegen *g, const char *name)
{
    struct chassis_buf buf = {0};
    for (size_t i = 0; name[i] != '\0'; i++) {
        unsigned char c = (unsigned char)name[i], last = i > 0 ? (unsigned char)name[i - 1] : '_';
        bool word = isupper(c) && last != '_' && last != '.' &&
                    (!isupper(last) || islower((unsigned char)name[i + 1]));
        if (word) {
            chassis_buf_append_byte(&buf, '_');
        }
        chassis_buf_append_byte(&buf, (uint8_t)(isalnum(c) ? tolower(c) : '_'));
    }
    const char *snake = chassis_arena_strndup(&g->arena, buf.data, buf.len);
    chassis_buf_fini(&buf);
    return snake;
}

/* ---- keywords ---- */

static const char c_keywords[] =
    " auto bool break case char const continue default do double else enum extern false float for"
    " goto if inline int long register return short signed sizeof static struct switch true typedef"
    " union unsigned void volatile while ";
static const char cxx_keywords[] =
    " and and_eq asm bitand bitor catch class compl const_cast delete dynamic_cast explicit friend"
    " mutable namespace new not not_eq operator or or_eq private protected public reinterpret_cast"
    " static_cast template this throw try typeid typename using virtual wchar_t xor xor_eq ";

bool codegen_has_word(const char *words, const char *word)
{
    size_t len = strlen(word);
    CHASSIS_ASSERT(len != 0 && words[0] == ' ');
    for (const char *at = words; (at = strstr(at + 1, word)) != NULL;) {
        if (at[-1] == ' ' && at[len] == ' ') {
            return true;
        }
    }
    return false;
}

bool codegen_is_escaped_keyword(const char *name)
{
    return codegen_has_word(c_keywords, name) || codegen_has_word(cxx_keywords, name);
}

const char *codegen_derive_member(struct codegen *g, const char *field)
{
    char *lower = chassis_arena_strdup(&g->arena, field);
    for (char *p = lower; *p != '\0'; p++) {
        *p = (char)tolower((unsigned char)*p);
    }
    return codegen_is_escaped_keyword(lower) ? chassis_arena_printf(&g->arena, "%s_", lower)
                                             : lower;
}

bool codegen_is_newer_keyword(const char *name)
{
    return codegen_has_word(
        " alignas alignof co_await co_return co_yield concept consteval constexpr"
        " constinit decltype export noexcept nullptr requires thread_local ",
        name);
}

bool codegen_is_c23_keyword(const char *name)
{
    return codegen_has_word(" alignas alignof constexpr nullptr thread_local typeof_unqual ", name);
}

const char *codegen_clash_condition(struct codegen *g, const char *name)
{
    if (codegen_may_be_macro(name)) {
        return chassis_arena_printf(&g->arena, "defined(%s)", name);
    }
    if (codegen_has_word(" co_await co_return co_yield concept consteval constinit requires ",
                         name)) {
        return "defined(__cplusplus) && __cplusplus > 201703L";
    }
    if (codegen_is_c23_keyword(name)) {
        return codegen_is_newer_keyword(name)
                   ? "defined(__cplusplus) || __STDC_VERSION__ > 201710L"
                   : "!defined(__cplusplus) && __STDC_VERSION__ > 201710L";
    }
    return "defined(__cplusplus)";
}

bool codegen_may_be_macro(const char *name)
{
    return codegen_has_word(" errno i386 linux unix ", name);
}

/* ---- services ---- */

const Google__Protobuf__FileDescriptorProto *codegen_find_file(const struct codegen *g,
                                                               const char *name)
{
    for (size_t i = 0; i < g->request->n_proto_file; i++) {
        if (strcmp(g->request->proto_file[i]->name, name) == 0) {
            return g->request->proto_file[i];
        }
    }
    return NULL;
}

static const char *service_prefix(struct codegen *g, const struct codegen_file *file,
                                  const char *service, const char *full_name)
{
    if (g->prefix[0] == '\0') {
        return codegen_snake(g, full_name);
    }
    if (file->proto->n_service == 1) {
        return g->prefix;
    }
    return chassis_arena_printf(&g->arena, "%s_%s", g->prefix, codegen_snake(g, service));
}

static enum chassis_idempotency idempotency_of(const Google__Protobuf__MethodOptions *options)
{
    if (options == NULL || !options->has_idempotency_level) {
        return CHASSIS_IDEMPOTENCY_UNKNOWN;
    }
    switch (options->idempotency_level) {
    case GOOGLE__PROTOBUF__METHOD_OPTIONS__IDEMPOTENCY_LEVEL__NO_SIDE_EFFECTS:
        return CHASSIS_NO_SIDE_EFFECTS;
    case GOOGLE__PROTOBUF__METHOD_OPTIONS__IDEMPOTENCY_LEVEL__IDEMPOTENT:
        return CHASSIS_IDEMPOTENT;
    case GOOGLE__PROTOBUF__METHOD_OPTIONS__IDEMPOTENCY_LEVEL__IDEMPOTENCY_UNKNOWN:
    default:
        return CHASSIS_IDEMPOTENCY_UNKNOWN;
    }
}

static void method_init(struct codegen *g, const struct codegen_service *service,
                        const Google__Protobuf__MethodDescriptorProto *proto,
                        struct codegen_method *m)
{
    const char *snake = codegen_snake(g, proto->name);
    m->proto = proto;
    m->name = proto->name;
    m->member = snake;
    m->symbol = chassis_arena_printf(&g->arena, "%s_%s", service->prefix, snake);
    m->request = codegen_type_name(g, proto->input_type);
    m->response = codegen_type_name(g, proto->output_type);
    m->request_descriptor = codegen_descriptor_name(g, proto->input_type);
    m->response_descriptor = codegen_descriptor_name(g, proto->output_type);
    bool in = proto->has_client_streaming && proto->client_streaming;
    bool out = proto->has_server_streaming && proto->server_streaming;
    m->kind = in ? (out ? CHASSIS_BIDI_STREAM : CHASSIS_CLIENT_STREAM)
                 : (out ? CHASSIS_SERVER_STREAM : CHASSIS_UNARY);
    m->idempotency = idempotency_of(proto->options);
}

/* Appends underscores to the members of the struct of handlers that are keywords, or come twice. */
static void separate_members(struct codegen *g, struct codegen_service *s)
{
    struct chassis_buf taken = {0};
    chassis_buf_printf(&taken, "%shandlers restrict static_assert typeof ", c_keywords);
    for (struct codegen_method *m = s->methods; m < s->methods + s->n_methods; m++) {
        while (codegen_has_word((const char *)taken.data, m->member)) {
            m->member = chassis_arena_printf(&g->arena, "%s_", m->member);
        }
        chassis_buf_printf(&taken, "%s ", m->member);
        if (codegen_is_c23_keyword(m->member)) {
            m->keyword = m->member;
            m->member = chassis_arena_printf(&g->arena, "CHASSIS_MEMBER_%s", m->keyword);
        } else if (codegen_has_word(cxx_keywords, m->member) ||
                   codegen_is_newer_keyword(m->member)) {
            m->member = chassis_arena_printf(&g->arena, "CHASSIS_MEMBER(%s)", m->member);
        }
    }
    chassis_buf_fini(&taken);
}

/* Adds all names that are generated for a method to `taken`, unless one of them is there. */
static bool claim_symbols(struct codegen *g, const struct codegen_method *m,
                          struct chassis_buf *taken)
{
#define OF_ALL        "_method", "_present", "_do_message"
#define OF_STREAMS_IN "_open", "_stream_send", "_do_open", "_do_end"
    static const char *const endings[][10] = {
        [CHASSIS_UNARY] = {OF_ALL, "", "_sync", "_reply", "_response", "__invoke"},
        [CHASSIS_SERVER_STREAM] = {OF_ALL, "_open", "_send"},
        [CHASSIS_CLIENT_STREAM] = {OF_ALL, OF_STREAMS_IN, "_reply", "_response"},
        [CHASSIS_BIDI_STREAM] = {OF_ALL, OF_STREAMS_IN, "_send"},
    };
    for (const char *const *ending = endings[m->kind]; *ending != NULL; ending++) {
        if (codegen_has_word((const char *)taken->data,
                             chassis_arena_printf(&g->arena, "%s%s", m->symbol, *ending))) {
            return false;
        }
    }
    for (const char *const *ending = endings[m->kind]; *ending != NULL; ending++) {
        chassis_buf_printf(taken, "%s%s ", m->symbol, *ending);
    }
    return true;
}

struct claimant {
    struct codegen_method *method;
    size_t position; /* in the file */
};

static int by_symbol(const void *first, const void *second)
{
    const struct claimant *a = first, *b = second;
    int order = strcmp(a->method->symbol, b->method->symbol);
    return order != 0 ? order : (a->position > b->position) - (a->position < b->position);
}

/* Appends underscores to the symbols of methods until no name is generated twice. In sorted order
 * Exec keeps x_exec_sync and ExecSync yields, wherever the two stand in the file. */
static void separate_symbols(struct codegen *g, struct codegen_file *file)
{
    struct chassis_buf taken = {0};
    struct claimant *all = NULL;
    size_t n = 0, cap = 0;
    chassis_buf_printf(&taken, " %s ", file->symbol);
    for (struct codegen_service *s = file->services; s < file->services + file->n_services; s++) {
        chassis_buf_printf(&taken, "%s_service %s_service_type %s_handlers %s_bindings ", s->prefix,
                           s->prefix, s->prefix, s->prefix);
        for (size_t i = 0; i < s->n_methods; i++, n++) {
            all = array_grow(all, &cap, n + 1, sizeof *all);
            all[n] = (struct claimant){&s->methods[i], n};
        }
    }
    if (n != 0) {
        qsort(all, n, sizeof *all, by_symbol);
    }
    for (size_t i = 0; i < n; i++) {
        while (!claim_symbols(g, all[i].method, &taken)) {
            all[i].method->symbol = chassis_arena_printf(&g->arena, "%s_", all[i].method->symbol);
        }
    }
    file->symbols = chassis_arena_strndup(&g->arena, taken.data, taken.len);
    free(all);
    chassis_buf_fini(&taken);
}

void codegen_file_init(struct codegen *g, const Google__Protobuf__FileDescriptorProto *proto,
                       struct codegen_file *ret_file)
{
    struct codegen_file file = {.proto = proto, .n_services = proto->n_service};
    size_t len = strlen(proto->name);
    if (len > 6 && strcmp(proto->name + len - 6, ".proto") == 0) {
        len -= 6;
    }
    file.base = chassis_arena_strndup(&g->arena, proto->name, len);
    file.symbol = chassis_arena_printf(&g->arena, "%s_file", codegen_snake(g, file.base));
    file.services = chassis_arena_zalloc(&g->arena, (file.n_services + 1) * sizeof *file.services);
    for (size_t i = 0; i < file.n_services; i++) {
        const Google__Protobuf__ServiceDescriptorProto *sp = proto->service[i];
        struct codegen_service *s = &file.services[i];
        const char *package = proto->package != NULL ? proto->package : "";
        s->full_name = chassis_arena_printf(&g->arena, "%s%s%s", package,
                                            package[0] != '\0' ? "." : "", sp->name);
        s->prefix = service_prefix(g, &file, sp->name, s->full_name);
        s->n_methods = sp->n_method;
        s->methods = chassis_arena_zalloc(&g->arena, (s->n_methods + 1) * sizeof *s->methods);
        for (size_t m = 0; m < s->n_methods; m++) {
            method_init(g, s, sp->method[m], &s->methods[m]);
        }
        separate_members(g, s);
    }
    separate_symbols(g, &file);
    *ret_file = file;
}
