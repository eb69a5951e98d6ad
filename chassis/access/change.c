/* Changing rules. Blueprint's state machine runs this, so its results must stay as they are. */
#include <stdlib.h>

#include "access/order.h"
#include "base/array.h"
#include "base/utf8.h"

#define SHORT(view) (int)((view).len < 128 ? (view).len : 128), (const char *)or_empty(view)

static const void *or_empty(struct chassis_view view)
{
    return view.len != 0 ? (const void *)view.data : "";
}

/* ---- what may be added ---- */

static bool is_text(struct chassis_view text)
{
    return text.len != 0 && text.len <= ACCESS_TEXT_MAX && chassis_utf8_valid(text) &&
           memchr(text.data, '\0', text.len) == NULL;
}

static bool is_word(struct chassis_view text, size_t from)
{
    bool valid = text.len > from;
    for (size_t i = from; i < text.len && valid; i++) {
        uint8_t c = text.data[i];
        valid = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
                c == '.' || c == '_' || c == '-';
    }
    return valid;
}

static int check_name(const char *of, struct chassis_view name, struct chassis_error *err)
{
    return is_word(name, 0) && name.len <= ACCESS_NAME_MAX
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "'%.*s' is no name of a %s: 1 to %d letters, digits, '.', '_' "
                                   "and '-'",
                                   SHORT(name), of, ACCESS_NAME_MAX);
}

int access_check_caller(struct chassis_view caller, struct chassis_error *err)
{
    static const char *const kinds[] = {"cert:", "token:", "user:", "group:", "service:"};
    bool valid = chassis_view_is(caller, ACCESS_ANYONE);
    for (size_t i = 0; i < ARRAY_LEN(kinds) && !valid; i++) {
        struct chassis_view kind = chassis_view_str(kinds[i]);
        valid = caller.len > kind.len && chassis_view_starts_with(caller, kind);
    }
    return valid && is_text(caller)
               ? 0
               : chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "'%.*s' is no caller: cert:NAME, token:NAME, user:SUBJECT, "
                                   "group:NAME, service:NAME or anyone, of at most %d bytes",
                                   SHORT(caller), ACCESS_TEXT_MAX);
}

int access_check_permission(enum access_right right, struct chassis_view pattern,
                            struct chassis_view type, struct chassis_error *err)
{
    const int code = CHASSIS_INVALID_ARGUMENT;
    if (right == ACCESS_NO_RIGHT || right >= ACCESS_RIGHTS) {
        return chassis_error_set(err, code, "the right is not known");
    }
    if (!is_text(pattern)) {
        return chassis_error_set(err, code, "a pattern is a text of 1 to %d bytes",
                                 ACCESS_TEXT_MAX);
    }
    bool suffix = chassis_view_starts_with(pattern, chassis_view_str("*."));
    bool of_routes = right == ACCESS_READ_ROUTES || right == ACCESS_WRITE_ROUTES;
    if (of_routes && !chassis_view_is(pattern, "*") && !is_word(pattern, suffix ? 2 : 0)) {
        return chassis_error_set(err, code, "'%.*s': routes are named by a host, '*.suffix' or '*'",
                                 SHORT(pattern));
    }
    if (type.len != 0 && (right > ACCESS_WRITE_RECORDS || !is_text(type) ||
                          memchr(type.data, '/', type.len) != NULL)) {
        return chassis_error_set(err, code,
                                 "type '%.*s': only records have one, and it is the full name of "
                                 "their message, such as shop.v1.Order",
                                 SHORT(type));
    }
    return 0;
}

static int check_added(const struct access_rules *add, struct chassis_error *err)
{
    int rc = 0;
    for (size_t i = 0; i < add->n_permissions && rc == 0; i++) {
        const struct access_permission *p = &add->permissions[i];
        rc = check_name("role", p->role, err);
        rc = rc == 0 ? access_check_permission(p->right, p->pattern, p->type, err) : rc;
        if (rc == 0 && access_builtin_named(p->role) != ACCESS_NO_BUILTIN) {
            rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "the role '%.*s' is built in and cannot be changed",
                                   SHORT(p->role));
        }
    }
    for (size_t i = 0; i < add->n_bindings && rc == 0; i++) {
        const struct access_binding *b = &add->bindings[i];
        rc = check_name("role", b->role, err);
        rc = rc == 0 ? access_check_caller(b->caller, err) : rc;
        if (rc == 0 && access_builtin_named(b->role) == ACCESS_OPERATOR &&
            chassis_view_is(b->caller, ACCESS_ANYONE)) {
            rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                   "the role 'operator' cannot be given to anyone: it would let "
                                   "everybody take over the cluster");
        }
    }
    for (size_t i = 0; i < add->n_tokens && rc == 0; i++) {
        rc = check_name("token", add->tokens[i].name, err);
    }
    return rc;
}

/* ---- tables of rows ---- */

struct table {
    char *rows; /* sorted and distinct */
    size_t n, size;
    int (*compare)(const void *a, const void *b);
};

/* With room for `more` rows. */
static struct table table_of(struct chassis_arena *arena, const void *rows, size_t n, size_t more,
                             size_t size, int (*compare)(const void *a, const void *b))
{
    struct table t = {chassis_arena_alloc(arena, (n + more + 1) * size), n, size, compare};
    if (n != 0) {
        memcpy(t.rows, rows, n * size);
    }
    qsort(t.rows, n, size, compare);
    return t;
}

static bool table_remove(struct table *t, const void *row)
{
    char *found = bsearch(row, t->rows, t->n, t->size, t->compare);
    if (found != NULL) {
        t->n--;
        memmove(found, found + t->size, t->n * t->size - (size_t)(found - t->rows));
    }
    return found != NULL;
}

/* Removes the rows that begin with this view: the role of a permission or of a binding. */
static bool table_remove_role(struct table *t, struct chassis_view role)
{
    size_t kept = 0, before = t->n;
    for (size_t i = 0; i < before; i++) {
        const void *row = t->rows + i * t->size;
        if (!chassis_view_eq(*(const struct chassis_view *)row, role)) {
            memmove(t->rows + kept++ * t->size, row, t->size);
        }
    }
    t->n = kept;
    return kept != before;
}

/* Returns how many of the rows were there already. */
static size_t table_add(struct table *t, const void *rows, size_t n)
{
    size_t all = t->n + n;
    if (n != 0) {
        memcpy(t->rows + t->n * t->size, rows, n * t->size);
    }
    qsort(t->rows, all, t->size, t->compare);
    t->n = 0;
    for (size_t i = 0; i < all; i++) {
        const char *row = t->rows + i * t->size;
        if (t->n == 0 || t->compare(t->rows + (t->n - 1) * t->size, row) != 0) {
            memmove(t->rows + t->n++ * t->size, row, t->size);
        }
    }
    return all - t->n;
}

static int compare_views(const void *a, const void *b)
{
    return chassis_view_cmp(*(const struct chassis_view *)a, *(const struct chassis_view *)b);
}

/* ---- a change ---- */

struct tables {
    struct table permissions, bindings, tokens, streams;
};

static int remove_permission(struct tables *t, const struct access_permission *p,
                             struct chassis_error *err)
{
    if (p->right != ACCESS_NO_RIGHT) {
        return table_remove(&t->permissions, p)
                   ? 0
                   : chassis_error_set(err, CHASSIS_NOT_FOUND,
                                       "role '%.*s' has no permission '%s' on %s '%.*s'",
                                       SHORT(p->role), access_verb(p->right),
                                       access_resource(p->right), SHORT(p->pattern));
    }
    bool had = table_remove_role(&t->permissions, p->role);
    return table_remove_role(&t->bindings, p->role) || had
               ? 0
               : chassis_error_set(err, CHASSIS_NOT_FOUND, "no role '%.*s'", SHORT(p->role));
}

static int remove_rows(struct tables *t, const struct access_rules *remove,
                       struct chassis_error *err)
{
    for (size_t i = 0; i < remove->n_bindings; i++) {
        const struct access_binding *b = &remove->bindings[i];
        if (!table_remove(&t->bindings, b)) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND, "role '%.*s' is not bound to '%.*s'",
                                     SHORT(b->role), SHORT(b->caller));
        }
    }
    for (size_t i = 0; i < remove->n_tokens; i++) {
        if (!table_remove(&t->tokens, &remove->tokens[i])) {
            return chassis_error_set(err, CHASSIS_NOT_FOUND, "no token '%.*s'",
                                     SHORT(remove->tokens[i].name));
        }
    }
    int rc = 0;
    for (size_t i = remove->n_permissions; i-- > 0 && rc == 0;) { /* whole roles last */
        rc = remove_permission(t, &remove->permissions[i], err);
    }
    return rc;
}

static int add_rows(struct tables *t, const struct access_rules *add, struct chassis_error *err)
{
    table_add(&t->permissions, add->permissions, add->n_permissions);
    table_add(&t->bindings, add->bindings, add->n_bindings);
    table_add(&t->streams, add->change_streams, add->n_change_streams);
    return table_add(&t->tokens, add->tokens, add->n_tokens) == 0
               ? 0
               : chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                   "there is a token '%.*s' already: revoke it first, or choose "
                                   "another name",
                                   SHORT(add->tokens[0].name));
}

#define TABLE(field, compare)                                                                      \
    table_of(&arena, rules->field, rules->n_##field, add->n_##field, sizeof *rules->field, compare)

int access_rules_change(const struct access_rules *rules, const struct access_rules *add,
                        const struct access_rules *remove, struct chassis_buf *out,
                        struct chassis_error *err)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    struct tables t = {TABLE(permissions, access_compare_permissions),
                       TABLE(bindings, access_compare_bindings),
                       TABLE(tokens, access_compare_tokens), TABLE(change_streams, compare_views)};
    int rc = check_added(add, err);
    rc = rc == 0 ? remove_rows(&t, remove, err) : rc;
    rc = rc == 0 ? add_rows(&t, add, err) : rc;
    size_t before = out->len;
    if (rc == 0) {
        const struct access_rules changed = {
            .mode = add->mode,
            .permissions = (void *)t.permissions.rows,
            .n_permissions = t.permissions.n,
            .bindings = (void *)t.bindings.rows,
            .n_bindings = t.bindings.n,
            .tokens = (void *)t.tokens.rows,
            .n_tokens = t.tokens.n,
            .change_streams = (void *)t.streams.rows,
            .n_change_streams = t.streams.n,
            .issuer = add->issuer.len != 0 ? add->issuer : rules->issuer,
        };
        access_rules_encode(&changed, out);
    }
    chassis_arena_fini(&arena);
    /* The mode does not count, so that it can always be changed. */
    size_t len = out->len - before - (rc == 0 && add->mode != ACCESS_OFF ? 2 : 0);
    if (rc == 0 && len > ACCESS_RULES_BYTES_MAX - 2) {
        rc = chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                               "the rules would take %zu bytes, the limit is %d: grant prefixes "
                               "instead of single names",
                               len + 2, ACCESS_RULES_BYTES_MAX);
    }
    return rc;
}
