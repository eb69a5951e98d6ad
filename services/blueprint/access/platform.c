#include "platform.h"

#include "../service_discovery/model.h"
#include "base/array.h"
#include "base/view.h"

enum { ADDED_MAX = 512 };

/* A service's role is "draft." and its name. */
static const struct {
    const char *role;
    enum access_right right;
    const char *pattern;
} defaults[] = {
    {"draft.catalyst", ACCESS_REGISTER_SERVICES, "catalyst"},
    {"draft.catalyst", ACCESS_READ_RECORDS, "device*"},
    {"draft.catalyst", ACCESS_READ_RECORDS, "site*"},
    {"draft.fuse", ACCESS_REGISTER_SERVICES, "fuse"},
    {"draft.fuse", ACCESS_FIND_SERVICES, "*"},
    {"draft.fuse", ACCESS_READ_ROUTES, "*"},
    {"draft.fuse", ACCESS_WRITE_ROUTES, "*"},
    {"draft.fuse", ACCESS_READ_RECORDS, "fuse_address*"},
    {"draft.fuse", ACCESS_WRITE_RECORDS, "fuse_address"},
    {"draft.fuse", ACCESS_READ_RECORDS, "fuse_acme/*"},
    {"draft.fuse", ACCESS_WRITE_RECORDS, "fuse_acme/*"},
    {"draft.draco", ACCESS_REGISTER_SERVICES, "draco"},
    {"draft.draco", ACCESS_FIND_SERVICES, "*"},
    {"draft.draco", ACCESS_CALL_SERVICES, "*"},
    {"draft.draco", ACCESS_WRITE_ROUTES, "*"}, /* its route /objects/ has no host */
    {"draft.draco", ACCESS_PRODUCE_STREAMS, "executions"},
    {"draft.draco", ACCESS_CONSUME_STREAMS, "executions"},
    {"draft.draco", ACCESS_MANAGE_STREAMS, "executions"},
    {"draft.drasi", ACCESS_REGISTER_SERVICES, "drasi"},
    {"draft.drasi", ACCESS_FIND_SERVICES, "*"},
    {"draft.drasi", ACCESS_CALL_SERVICES, "*"},
    {"draft.drasi", ACCESS_READ_RECORDS, "*"},
    {"draft.drasi", ACCESS_READ_ROUTES, "*"},
    {"draft.drasi", ACCESS_PRODUCE_STREAMS, "*"},
    {"draft.drasi", ACCESS_CONSUME_STREAMS, "*"},
    {"draft.drasi", ACCESS_MANAGE_STREAMS, "*"},
    {"draft.clients", ACCESS_FIND_SERVICES, "catalyst"},
    {"draft.clients", ACCESS_FIND_SERVICES, "fuse"},
    {"draft.clients", ACCESS_FIND_SERVICES, "draco"},
    {"draft.clients", ACCESS_FIND_SERVICES, "drasi"},
    {"draft.clients", ACCESS_READ_RECORDS, "fuse_address*"},
};

struct survey {
    const struct access_rules *rules;
    struct access_rules *add;
    /* The bindings of roles to the `service:` names of processes with and without a certificate. */
    struct access_rules certified, uncertified;
    struct chassis_arena *arena;
    struct chassis_error *err;
};

static bool has_role(const struct access_rules *rules, struct chassis_view role)
{
    for (size_t i = 0; i < rules->n_permissions; i++) {
        if (chassis_view_eq(rules->permissions[i].role, role)) {
            return true;
        }
    }
    return false;
}

static bool is_bound(const struct access_rules *rules, const struct access_binding *b)
{
    for (size_t i = 0; i < rules->n_bindings; i++) {
        if (chassis_view_eq(rules->bindings[i].role, b->role) &&
            chassis_view_eq(rules->bindings[i].caller, b->caller)) {
            return true;
        }
    }
    return false;
}

static void insert_binding(struct access_rules *set, struct access_binding b)
{
    if (!is_bound(set, &b) && set->n_bindings < ADDED_MAX) {
        set->bindings[set->n_bindings++] = b;
    }
}

static struct access_binding make_binding(const char *role, const char *caller)
{
    return (struct access_binding){chassis_view_str(role), .caller = chassis_view_str(caller)};
}

static void add_binding(struct survey *s, struct access_binding b)
{
    if (!is_bound(s->rules, &b)) {
        insert_binding(s->add, b);
    }
}

static void add_permission(struct survey *s, const char *role, enum access_right right,
                           const char *pattern)
{
    if (s->add->n_permissions < ADDED_MAX) {
        s->add->permissions[s->add->n_permissions++] = (struct access_permission){
            chassis_view_str(role), chassis_view_str(pattern), .right = right};
    }
}

static int refuse(struct survey *s, const struct bp_sd_process *p, const char *why)
{
    return chassis_error_set(s->err, CHASSIS_FAILED_PRECONDITION, "%.*s at %.*s %s",
                             CHASSIS_VIEW_ARG(p->name), CHASSIS_VIEW_ARG(p->details.address), why);
}

static bool anyone_registers(const struct access_rules *rules, struct chassis_view name)
{
    return access_allows(rules, &(struct access_caller){0},
                         &(struct access_need){ACCESS_REGISTER_SERVICES, .name = name});
}

static int each_process(const struct bp_sd_process *p, void *data)
{
    struct survey *s = data;
    if (p->left_ns != 0 || !bp_sd_is_of_platform(&p->details)) {
        return 0;
    }
    struct chassis_view caller = bp_sd_metadata_value(&p->details, ACCESS_METADATA);
    if (caller.len == 0) {
        return refuse(s, p,
                      "is of an older release, which cannot enforce access rules: upgrade it");
    }
    bool nameless = chassis_view_is(caller, ACCESS_ANYONE);
    if (nameless && s->add->mode == ACCESS_ON &&
        !(anyone_registers(s->rules, p->name) && anyone_registers(s->rules, p->details.group))) {
        return refuse(
            s, p,
            "has no name by which it could register under the rules: give it a client "
            "certificate, or service.token_file with a token of dctl access token create");
    }
    const char *role =
        chassis_arena_printf(s->arena, "draft.%.*s", CHASSIS_VIEW_ARG(p->details.group));
    const char *name = chassis_arena_text(s->arena, p->name);
    if (!nameless && access_check_caller(caller, NULL) == 0) {
        add_binding(s, make_binding(role, chassis_arena_text(s->arena, caller)));
    }
    if (!chassis_view_eq(p->name, p->details.group)) {
        add_permission(s, role, ACCESS_REGISTER_SERVICES, name);
    }
    insert_binding(access_is_certified(caller) ? &s->certified : &s->uncertified,
                   make_binding(role, chassis_arena_printf(s->arena, "service:%s", name)));
    return 0;
}

/* A service of an earlier release ignores the audience of a token, so its neighbour could call it under
 * a `service:` name. That name gets a role only while some process has no certificate to take its place. */
static void settle_service_names(struct survey *s, struct access_rules *remove)
{
    for (size_t i = 0; i < s->uncertified.n_bindings; i++) {
        add_binding(s, s->uncertified.bindings[i]);
    }
    for (size_t i = 0; i < s->certified.n_bindings; i++) {
        const struct access_binding *b = &s->certified.bindings[i];
        if (is_bound(s->rules, b) && !is_bound(&s->uncertified, b)) {
            insert_binding(remove, *b);
        }
    }
}

static struct access_binding *allocate_bindings(struct chassis_arena *arena)
{
    return chassis_arena_alloc(arena, ADDED_MAX * sizeof(struct access_binding));
}

int bp_access_platform_roles(struct chassis_txn *txn, const struct access_rules *rules,
                             struct chassis_arena *arena, struct access_rules *add,
                             struct access_rules *remove, struct chassis_error *err)
{
    struct survey s = {.rules = rules, .add = add, .arena = arena, .err = err};
    add->permissions = chassis_arena_alloc(arena, ADDED_MAX * sizeof *add->permissions);
    add->bindings = allocate_bindings(arena);
    remove->bindings = allocate_bindings(arena);
    s.certified.bindings = allocate_bindings(arena);
    s.uncertified.bindings = allocate_bindings(arena);
    for (size_t i = 0; i < ARRAY_LEN(defaults); i++) {
        if (!has_role(rules, chassis_view_str(defaults[i].role))) {
            add_permission(&s, defaults[i].role, defaults[i].right, defaults[i].pattern);
        }
    }
    if (!has_role(rules, chassis_view_str("draft.clients"))) {
        add_binding(&s, make_binding("draft.clients", ACCESS_ANYONE));
    }
    /* Services may depend on what rules allow that stay on. */
    if (rules->mode != ACCESS_ON || add->mode != ACCESS_ON) {
        add_binding(&s, make_binding(ACCESS_STRICT_ROLE, ACCESS_ANYONE));
    }
    CHASSIS_TRY(bp_sd_each(txn, chassis_view(NULL, 0), arena, each_process, &s, err));
    settle_service_names(&s, remove);
    return 0;
}
