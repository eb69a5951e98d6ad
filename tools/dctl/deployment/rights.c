#include "rights.h"

#include "access/rules.h"
#include "draft/access/v1/access.chassis.h"
#include "host/words.h"
#include "member/member.h"

#define AC(name)      Draft__Access__V1__##name
#define AC_INIT(name) DRAFT__ACCESS__V1__##name##__INIT

/* The platform's own records and streams. A service of such a name does not get them unasked. */
#define PLATFORM_RECORDS                                                                           \
    "device,device-class,site,site-class,fuse_acme,fuse_address,"                                  \
    "draft,leader,events_position,site-records"
#define PLATFORM_STREAMS "default,devices,sites,executions,blueprint,drasi"

/* A set of permissions and bindings. Zero is empty. */
struct rows {
    AC(Permission) * *permissions;
    AC(Binding) * *bindings;
    size_t n_permissions, n_bindings, permissions_cap, bindings_cap;
};

static bool has_permission(const struct rows *rows, const AC(Permission) * p)
{
    for (size_t i = 0; i < rows->n_permissions; i++) {
        const AC(Permission) *q = rows->permissions[i];
        if (q->right == p->right && strcmp(q->role, p->role) == 0 &&
            strcmp(q->pattern, p->pattern) == 0 && strcmp(q->type, p->type) == 0) {
            return true;
        }
    }
    return false;
}

/* `caller` NULL = any. */
static bool has_binding(const struct rows *rows, const char *role, const char *caller)
{
    for (size_t i = 0; i < rows->n_bindings; i++) {
        const AC(Binding) *b = rows->bindings[i];
        if (strcmp(b->role, role) == 0 && (caller == NULL || strcmp(b->caller, caller) == 0)) {
            return true;
        }
    }
    return false;
}

static bool has_role(const struct rows *rows, const char *role)
{
    for (size_t i = 0; i < rows->n_permissions; i++) {
        if (strcmp(rows->permissions[i]->role, role) == 0) {
            return true;
        }
    }
    return false;
}

static void add_permission(struct dctl *d, struct rows *rows, AC(Permission) * p)
{
    if (!has_permission(rows, p)) {
        rows->permissions = host_grow(d, rows->permissions, &rows->permissions_cap,
                                      rows->n_permissions, sizeof(AC(Permission) *));
        rows->permissions[rows->n_permissions++] = p;
    }
}

static void add_binding(struct dctl *d, struct rows *rows, const char *role, const char *caller)
{
    AC(Binding) *b = chassis_message_new(&d->arena, &draft__access__v1__binding__descriptor);
    b->role = DEPLOY_TEXT(d, "%s", role);
    b->caller = DEPLOY_TEXT(d, "%s", caller);
    rows->bindings =
        host_grow(d, rows->bindings, &rows->bindings_cap, rows->n_bindings, sizeof(AC(Binding) *));
    rows->bindings[rows->n_bindings++] = b;
}

/* --- what a deployment needs --- */

/* Adds the permissions of a text such as "read,write records limits". */
static int parse_right(struct dctl *d, const char *role, const char *text, struct rows *rows,
                       struct chassis_error *err)
{
    char *rest;
    char *verbs = strtok_r(DEPLOY_TEXT(d, "%s", text), " \t", &rest);
    char *resource = strtok_r(NULL, " \t", &rest), *pattern = strtok_r(NULL, " \t", &rest);
    if (pattern == NULL || strtok_r(NULL, " \t", &rest) != NULL ||
        strpbrk(pattern, "'\"\r\n") != NULL) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT,
            "'%.80s' is no right: write three words within one pair of quotes, "
            "as in \"read,write records billing/*\"",
            text);
    }
    while (verbs != NULL) {
        const char *verb = strsep(&verbs, ",");
        enum access_right right =
            access_right_of(chassis_view_str(verb), chassis_view_str(resource));
        if (right == ACCESS_NO_RIGHT) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "'%.40s %.40s' is no right: see dctl help access role", verb,
                                     resource);
        }
        CHASSIS_TRY(
            access_check_permission(right, chassis_view_str(pattern), chassis_view_str(""), err));
        AC(Permission) *p =
            chassis_message_new(&d->arena, &draft__access__v1__permission__descriptor);
        p->role = DEPLOY_TEXT(d, "%s", role);
        p->right = (AC(Right))right;
        p->pattern = pattern;
        add_permission(d, rows, p);
    }
    return 0;
}

int deploy_check_right(struct dctl *d, const char *text, struct chassis_error *err)
{
    return parse_right(d, "", text, &(struct rows){0}, err);
}

static void list_default_rights(struct dctl *d, const deploy_deployment *p,
                                struct host_words *texts)
{
    const char *name = p->service;
    host_words_add(d, texts, DEPLOY_TEXT(d, "register,find,call,expose services %s", name));
    if (!machine_listed(PLATFORM_RECORDS, name)) {
        host_words_add(d, texts, DEPLOY_TEXT(d, "read,write records %s", name));
        host_words_add(d, texts, DEPLOY_TEXT(d, "read,write records %s/*", name));
    }
    if (!machine_listed(PLATFORM_STREAMS, name)) {
        host_words_add(d, texts, DEPLOY_TEXT(d, "produce,consume,manage streams %s", name));
        host_words_add(d, texts, DEPLOY_TEXT(d, "produce,consume,manage streams %s.*", name));
    }
    const char *prefix = p->program != NULL ? strchr(p->program->route, '/') : NULL;
    if (prefix != NULL && strcmp(p->program->route, "/") != 0) {
        int len = (int)strlen(prefix);
        host_words_add(d, texts,
                       DEPLOY_TEXT(d, "expose services %s:%s%.*s", name,
                                   dctl_lower(&d->arena, deploy_route_host(d, p->program)),
                                   len - (prefix[len - 1] == '/'), prefix));
    }
}

static int add_needs(struct dctl *d, const deploy_deployment *p, const char *caller,
                     const struct rows *present, struct rows *wanted, struct chassis_error *err)
{
    const char *own = DEPLOY_TEXT(d, ACCESS_DEPLOYED_ROLE "%s", p->service);
    const char *shared = DEPLOY_TEXT(d, ACCESS_ENVIRONMENT_ROLE "%s", p->environment);
    struct host_words texts = {0};
    if (p->isolate) {
        list_default_rights(d, p, &texts);
        add_binding(d, wanted, shared, caller);
    } else if (has_role(present, ACCESS_UNISOLATED_ROLE)) {
        add_binding(d, wanted, ACCESS_UNISOLATED_ROLE, caller);
    }
    for (size_t i = 0; i < p->n_rights; i++) {
        host_words_add(d, &texts, p->rights[i]);
    }
    if (texts.n != 0) {
        add_binding(d, wanted, own, caller);
    }
    for (size_t i = 0; i < texts.n; i++) {
        CHASSIS_TRY(parse_right(d, own, texts.items[i], wanted, err));
    }
    for (size_t i = 0; i < p->n_environment_services; i++) {
        const char *text = DEPLOY_TEXT(d, "find,call services %s", p->environment_services[i]);
        CHASSIS_TRY(parse_right(d, shared, text, wanted, err));
    }
    return 0;
}

/* --- changing the rules --- */

struct change {
    bool rules_are_off;
    struct rows present, wanted, surplus;
};

static int read_rules(struct dctl *d, struct change *ret_change, struct chassis_error *err)
{
    AC(GetRulesRequest) req = AC_INIT(GET_RULES_REQUEST);
    AC(GetRulesResponse) * res;
    CHASSIS_TRY(DCTL_READ(d, access_service_get_rules, &req, &res, err));
    const AC(Rules) *r = res->rules;
    *ret_change =
        (struct change){.rules_are_off = r == NULL || (enum access_mode)r->mode == ACCESS_OFF};
    if (r != NULL) {
        ret_change->present = (struct rows){r->permissions, r->bindings, r->n_permissions,
                                            .n_bindings = r->n_bindings};
    }
    return 0;
}

static int write_rules(struct dctl *d, const struct change *c, struct chassis_error *err)
{
    struct rows missing = {0};
    for (size_t i = 0; i < c->wanted.n_permissions; i++) {
        if (!has_permission(&c->present, c->wanted.permissions[i])) {
            add_permission(d, &missing, c->wanted.permissions[i]);
        }
    }
    for (size_t i = 0; i < c->wanted.n_bindings; i++) {
        const AC(Binding) *b = c->wanted.bindings[i];
        if (!has_binding(&c->present, b->role, b->caller)) {
            add_binding(d, &missing, b->role, b->caller);
        }
    }
    AC(ChangeRulesRequest) req = AC_INIT(CHANGE_RULES_REQUEST);
    AC(ChangeRulesResponse) * res;
    req.grant = missing.permissions;
    req.n_grant = missing.n_permissions;
    req.bind = missing.bindings;
    req.n_bind = missing.n_bindings;
    req.revoke = c->surplus.permissions;
    req.n_revoke = c->surplus.n_permissions;
    req.unbind = c->surplus.bindings;
    req.n_unbind = c->surplus.n_bindings;
    if (req.n_grant + req.n_bind + req.n_revoke + req.n_unbind == 0) {
        return 0;
    }
    int rc = DCTL_CALL(d, access_service_change_rules, dctl_request_id(d), &req, &res, err);
    if (c->rules_are_off) {
        chassis_error_clear(err);
        return 0;
    }
    return rc;
}

static const char *name_caller(struct dctl *d, const char *service, bool by_token)
{
    return DEPLOY_TEXT(d, "%s%s", by_token ? "service:" : ACCESS_DEPLOYED_CALLER, service);
}

int deploy_grant_rights(struct dctl *d, const deploy_deployment *p, bool by_token,
                        struct chassis_error *err)
{
    struct change c;
    CHASSIS_TRY(read_rules(d, &c, err));
    CHASSIS_TRY(add_needs(d, p, name_caller(d, p->service, by_token), &c.present, &c.wanted, err));
    return write_rules(d, &c, err);
}

static void find_surplus(struct dctl *d, const char *service, struct change *c)
{
    const char *own = DEPLOY_TEXT(d, ACCESS_DEPLOYED_ROLE "%s", service);
    const char *certificate = name_caller(d, service, false),
               *token = name_caller(d, service, true);
    for (size_t i = 0; i < c->present.n_permissions; i++) {
        AC(Permission) *p = c->present.permissions[i];
        if (strcmp(p->role, own) == 0 && !has_permission(&c->wanted, p)) {
            add_permission(d, &c->surplus, p);
        }
    }
    for (size_t i = 0; i < c->present.n_bindings; i++) {
        const AC(Binding) *b = c->present.bindings[i];
        bool is_ours =
            strcmp(b->role, own) == 0 || strcmp(b->role, ACCESS_UNISOLATED_ROLE) == 0 ||
            strncmp(b->role, ACCESS_ENVIRONMENT_ROLE, strlen(ACCESS_ENVIRONMENT_ROLE)) == 0;
        if (is_ours && (strcmp(b->caller, certificate) == 0 || strcmp(b->caller, token) == 0) &&
            !has_binding(&c->wanted, b->role, NULL)) {
            add_binding(d, &c->surplus, b->role, b->caller);
        }
    }
}

int deploy_settle_rights(struct dctl *d, const char *service, const deploy_state *const *states,
                         size_t n_states, struct chassis_error *err)
{
    struct change c;
    CHASSIS_TRY(read_rules(d, &c, err));
    for (size_t i = 0; i < 2 * n_states; i++) {
        const deploy_instance *instance = i % 2 == 0 ? states[i / 2]->good : states[i / 2]->trial;
        if (instance == NULL) {
            continue;
        }
        const deploy_deployment *p = instance->deployment;
        if (!p->isolate && p->restores != 0 && !has_role(&c.present, ACCESS_UNISOLATED_ROLE)) {
            return 0; /* a rollback to before `isolate` may have no other rights than these */
        }
        CHASSIS_TRY(add_needs(d, p, name_caller(d, service, false), &c.present, &c.wanted, err));
    }
    find_surplus(d, service, &c);
    return write_rules(d, &c, err);
}
