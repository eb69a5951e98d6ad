/* What rules allow, and the words for it. */
#include "access/order.h"
#include "base/hash.h"

static const struct {
    const char *verb, *resource;
} words[ACCESS_RIGHTS + 1] = {
    {"?", "?"},
    {"read", "records"},
    {"write", "records"},
    {"register", "services"},
    {"find", "services"},
    {"call", "services"},
    {"produce", "streams"},
    {"consume", "streams"},
    {"manage", "streams"},
    {"read", "routes"},
    {"write", "routes"},
    {"expose", "services"},
    {"?", "?"},
};

const char *access_verb(enum access_right right)
{
    return words[right < ACCESS_RIGHTS ? right : ACCESS_RIGHTS].verb;
}

const char *access_resource(enum access_right right)
{
    return words[right < ACCESS_RIGHTS ? right : ACCESS_RIGHTS].resource;
}

enum access_right access_right_of(struct chassis_view verb, struct chassis_view resource)
{
    for (enum access_right r = ACCESS_READ_RECORDS; r < ACCESS_RIGHTS; r++) {
        if (chassis_view_is(verb, words[r].verb) && chassis_view_is(resource, words[r].resource)) {
            return r;
        }
    }
    return ACCESS_NO_RIGHT;
}

/* ---- needs and patterns ---- */

static bool is_of_routes(enum access_right right)
{
    return right == ACCESS_READ_ROUTES || right == ACCESS_WRITE_ROUTES;
}

struct access_need access_need_of_pattern(enum access_right right, struct chassis_view pattern,
                                          struct chassis_view type)
{
    bool prefix = !is_of_routes(right) && pattern.len != 0 && pattern.data[pattern.len - 1] == '*';
    return (struct access_need){right, chassis_view(pattern.data, pattern.len - prefix), type,
                                prefix, 0};
}

void access_pattern_of(const struct access_need *need, struct chassis_buf *out)
{
    chassis_buf_append_view(out, need->name);
    chassis_buf_append_str(out, need->prefix ? "*" : "");
}

#define STARTS(view, text)                                                                         \
    ((view).len >= sizeof(text) - 1 && memcmp((view).data, text, sizeof(text) - 1) == 0)

struct access_need access_need_of_records(bool write, struct chassis_view kind,
                                          struct chassis_view key, bool prefix)
{
    const uint8_t *slash = kind.len != 0 ? memrchr(kind.data, '/', kind.len) : NULL;
    struct chassis_view type =
        slash != NULL ? chassis_view(slash + 1, kind.len - (size_t)(slash + 1 - kind.data)) : kind;
    if (STARTS(type, "draft.routing.") || STARTS(type, "core.control_plane.networking.")) {
        return (struct access_need){write ? ACCESS_WRITE_ROUTES : ACCESS_READ_ROUTES,
                                    .name = chassis_view_str("*")};
    }
    if (!write && chassis_view_is(kind, ACCESS_RULES_KIND)) {
        return (struct access_need){.right = ACCESS_NO_RIGHT};
    }
    bool whole = STARTS(type, "draft.access."); /* their keys say nothing of their content */
    return (struct access_need){write ? ACCESS_WRITE_RECORDS : ACCESS_READ_RECORDS,
                                chassis_view(key.data, whole ? 0 : key.len), type, prefix || whole,
                                0};
}

static bool ends_with_nocase(struct chassis_view text, const uint8_t *end, size_t len)
{
    return text.len >= len && (len == 0 || strncasecmp((const char *)text.data + text.len - len,
                                                       (const char *)end, len) == 0);
}

static bool covers(const struct access_permission *p, const struct access_need *need)
{
    struct chassis_view pattern = p->pattern;
    if ((p->right != need->right && (need->others >> p->right & 1) == 0) || pattern.len == 0) {
        return false;
    }
    if (is_of_routes(p->right)) {
        return pattern.data[0] == '*'
                   ? ends_with_nocase(need->name, pattern.data + 1, pattern.len - 1)
                   : pattern.len == need->name.len &&
                         ends_with_nocase(need->name, pattern.data, pattern.len);
    }
    bool named =
        pattern.data[pattern.len - 1] == '*'
            ? chassis_view_starts_with(need->name, chassis_view(pattern.data, pattern.len - 1))
            : !need->prefix && chassis_view_eq(need->name, pattern);
    return named && (p->type.len == 0 || chassis_view_eq(p->type, need->type));
}

/* ---- the roles of a caller ---- */

/* Being registered is no reason to stay so. */
static bool counts(struct chassis_view name, enum access_right right)
{
    return right != ACCESS_REGISTER_SERVICES || !STARTS(name, "service:");
}

struct walk {
    const struct access_rules *rules;
    const struct access_caller *caller;
    enum access_right right;
    size_t names, at; /* names begun, the last being "anyone"; the next binding */
    struct chassis_view name;
};

static int by_caller(const void *row, struct chassis_view name)
{
    return chassis_view_cmp(((const struct access_binding *)row)->caller, name);
}

/* NULL at the end. */
static const struct access_binding *next_binding(struct walk *w)
{
    const struct access_binding *all = w->rules->bindings;
    size_t n = w->rules->n_bindings;
    while (w->names == 0 || w->at == n || !chassis_view_eq(all[w->at].caller, w->name)) {
        if (w->names > w->caller->n) {
            return NULL;
        }
        w->name =
            w->names < w->caller->n ? w->caller->names[w->names] : chassis_view_str(ACCESS_ANYONE);
        w->names++;
        w->at =
            counts(w->name, w->right) ? access_first(all, n, sizeof *all, by_caller, w->name) : n;
    }
    return &all[w->at++];
}

static bool builtin_has(enum access_builtin role, const struct access_caller *caller,
                        enum access_right right)
{
    return role == ACCESS_OPERATOR ||
           (role == ACCESS_VIEWER && !caller->writes &&
            (right == ACCESS_READ_RECORDS || right == ACCESS_FIND_SERVICES ||
             right == ACCESS_READ_ROUTES || right == ACCESS_CONSUME_STREAMS));
}

/* The binding that allows it, or NULL. */
static const struct access_binding *allowing(const struct access_rules *rules,
                                             const struct access_caller *caller,
                                             const struct access_need *need)
{
    struct walk w = {.rules = rules, .caller = caller, .right = need->right};
    for (const struct access_binding *b; (b = next_binding(&w)) != NULL;) {
        if (builtin_has(b->builtin, caller, need->right)) {
            return b;
        }
        for (size_t i = b->first; i < b->first + b->n; i++) {
            if (covers(&rules->permissions[i], need)) {
                return b;
            }
        }
    }
    return NULL;
}

bool access_allows(const struct access_rules *rules, const struct access_caller *caller,
                   const struct access_need *need)
{
    return need->right == ACCESS_NO_RIGHT ? caller->n != 0 : allowing(rules, caller, need) != NULL;
}

enum access_builtin access_builtin_of(const struct access_rules *rules,
                                      const struct access_caller *caller)
{
    enum access_builtin greatest = ACCESS_NO_BUILTIN;
    struct walk w = {.rules = rules, .caller = caller};
    for (const struct access_binding *b; rules->has_builtins && (b = next_binding(&w)) != NULL;) {
        greatest = b->builtin > greatest ? b->builtin : greatest;
    }
    return greatest;
}

bool access_allows_some_token(const struct access_rules *rules, const struct access_need *need)
{
    for (size_t i = 0; i < rules->n_bindings; i++) {
        const struct chassis_view name = rules->bindings[i].caller;
        if ((STARTS(name, "token:") || STARTS(name, "user:") || STARTS(name, "group:")) &&
            access_allows(rules, &(struct access_caller){&name, 1, true}, need)) {
            return true;
        }
    }
    return false;
}

bool access_is_certified(struct chassis_view registered_as)
{
    return STARTS(registered_as, "cert:") || chassis_view_is(registered_as, ACCESS_CERTIFIED_PEER);
}

uint64_t access_fingerprint(const struct access_rules *rules, const struct access_caller *caller,
                            enum access_right right)
{
    uint64_t sum = 0;
    struct walk w = {.rules = rules, .caller = caller, .right = right};
    for (const struct access_binding *b; (b = next_binding(&w)) != NULL;) {
        sum += builtin_has(b->builtin, caller, right);
        for (size_t i = b->first; i < b->first + b->n; i++) {
            const struct access_permission *p = &rules->permissions[i];
            if (p->right == right) {
                sum += chassis_fnv1a(p->pattern.data, p->pattern.len) *
                       (chassis_fnv1a(p->type.data, p->type.len) | 1);
            }
        }
    }
    return sum;
}

static int by_hash(const void *row, struct chassis_view hash)
{
    return chassis_view_cmp(((const struct access_token *)row)->hash, hash);
}

const struct access_token *access_token_by_hash(const struct access_rules *rules,
                                                const uint8_t hash[ACCESS_HASH_LEN])
{
    struct chassis_view key = chassis_view(hash, ACCESS_HASH_LEN);
    size_t i = access_first(rules->tokens, rules->n_tokens, sizeof *rules->tokens, by_hash, key);
    return i < rules->n_tokens && chassis_view_eq(rules->tokens[i].hash, key) ? &rules->tokens[i]
                                                                              : NULL;
}

const struct access_need access_change_needs[ACCESS_CHANGE_NEEDS] = {
    {.right = ACCESS_READ_RECORDS, .prefix = true},
    {.right = ACCESS_FIND_SERVICES, .prefix = true},
    {.right = ACCESS_READ_ROUTES, .name = {(const uint8_t *)"*", 1}},
};

/* The stream `name`, or one that its name shows to be for the dead letters of that. */
static bool is_or_is_fed_by(struct chassis_view stream, struct chassis_view name)
{
    bool dead = stream.len > 5 && memcmp(stream.data + stream.len - 5, ".dead", 5) == 0;
    return chassis_view_starts_with(stream, name) &&
           (stream.len == name.len || (dead && stream.data[name.len] == '.'));
}

bool access_is_change_stream(const struct access_rules *rules, struct chassis_view stream)
{
    /* Drasi puts records and events that it cannot read there. */
    bool is = is_or_is_fed_by(stream, chassis_view_str("drasi.dead"));
    for (size_t i = 0; i < rules->n_change_streams && !is; i++) {
        is = is_or_is_fed_by(stream, rules->change_streams[i]);
    }
    return is;
}

bool access_is_change_type(struct chassis_view type)
{
    return STARTS(type, "draft.blueprint.") || chassis_view_is(type, "draft.drasi.dead");
}

/* ---- words ---- */

struct chassis_view access_name_of(const struct access_caller *caller, enum access_right right)
{
    for (size_t i = 0; i < caller->n; i++) {
        if (counts(caller->names[i], right)) {
            return caller->names[i];
        }
    }
    return chassis_view_str(ACCESS_ANYONE);
}

/* A long name is cut between two characters. */
static int shown(struct chassis_view text)
{
    size_t len = text.len;
    while (len > 128 || (len != 0 && len < text.len && (text.data[len] & 0xc0) == 0x80)) {
        len--;
    }
    return (int)len;
}

static void describe(const struct access_need *need, struct chassis_buf *out)
{
    if (need->right == ACCESS_NO_RIGHT) {
        chassis_buf_append_str(out, "to read the access rules, which takes a name");
        return;
    }
    chassis_buf_printf(out, "'%s' on %s '", access_verb(need->right), access_resource(need->right));
    chassis_buf_append(out, need->name.data, (size_t)shown(need->name));
    chassis_buf_append_str(out, need->prefix ? "*'" : "'");
}

void access_explain(const struct access_rules *rules, const struct access_caller *caller,
                    const struct access_need *need, struct chassis_buf *out)
{
    const struct access_binding *b = allowing(rules, caller, need);
    if (b != NULL) {
        chassis_buf_printf(out, "the role %.*s, which is bound to %.*s, has ",
                           CHASSIS_VIEW_ARG(b->role), CHASSIS_VIEW_ARG(b->caller));
        describe(need, out);
        return;
    }
    struct walk w = {.rules = rules, .caller = caller, .right = need->right};
    size_t n = 0;
    while ((b = next_binding(&w)) != NULL) {
        if (!chassis_view_is(b->role, ACCESS_STRICT_ROLE)) {
            chassis_buf_printf(out, "%s%.*s", n++ == 0 ? "none of its roles (" : ", ",
                               CHASSIS_VIEW_ARG(b->role));
        }
    }
    chassis_buf_append_str(out, n != 0 ? ") has " : "it has no role, and so not ");
    describe(need, out);
}

int access_refuse(const struct access_caller *caller, const struct access_need *need,
                  struct chassis_error *err)
{
    struct chassis_buf text = {0};
    struct chassis_view name = access_name_of(caller, need->right);
    describe(need, &text);
    chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "caller '%.*s' has no right %s", shown(name),
                      (const char *)name.data, (const char *)text.data);
    chassis_buf_fini(&text);
    return CHASSIS_PERMISSION_DENIED;
}

/* Whether the name means itself within the double quotes of YAML, and is short enough for a message. */
static bool is_quotable(struct chassis_view name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.data[i] <= ' ' || name.data[i] > '~' || strchr("\"\\", name.data[i]) != NULL) {
            return false;
        }
    }
    return name.len <= 128;
}

bool access_suggest_line(struct chassis_view caller, const struct access_need *need,
                         struct chassis_buf *out)
{
    const size_t skipped = strlen(ACCESS_DEPLOYED_CALLER);
    if (!STARTS(caller, ACCESS_DEPLOYED_CALLER) || need->right == ACCESS_NO_RIGHT ||
        !is_quotable(caller) || !is_quotable(need->name)) {
        return false;
    }
    chassis_buf_printf(out, "in draft.yaml, give %.*s rights: [\"%s %s ",
                       (int)(caller.len - skipped), (const char *)caller.data + skipped,
                       access_verb(need->right), access_resource(need->right));
    access_pattern_of(need, out);
    chassis_buf_append_str(out, "\"]");
    return true;
}
