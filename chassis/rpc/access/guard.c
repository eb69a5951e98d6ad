#include "rpc/access/guard.h"

#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/view.h"
#include "base/wire.h"
#include "rpc/access/access.h"
#include "rpc/deliver.h"
#include "rpc/transport.h"
#include "rpc/access/guard_impl.h"

enum { SEEN_S = 10 }; /* the same denial is reported again after so long */

/* ---- the guard ---- */

struct rpc_guard *rpc_guard_new(void)
{
    struct rpc_guard *g = chassis_base_zalloc(sizeof *g);
    g->name = "";
    pthread_mutex_init(&g->lock, NULL);
    return g;
}

void rpc_guard_free(struct rpc_guard *g)
{
    if (g->memory != NULL) {
        explicit_bzero(g->memory, sizeof *g->memory);
    }
    free(g->memory);
    access_rules_free(g->rules);
    chassis_buf_fini(&g->denials);
    pthread_mutex_destroy(&g->lock);
    free(g);
}

void access_guard_set_name(struct chassis_server *server, const char *name)
{
    server->guard->name = name;
}

void access_guard_set_methods(struct chassis_server *server, const char *const *paths,
                              unsigned rights)
{
    server->guard->paths = paths;
    server->guard->rights = rights;
}

void access_guard_set_issuer(struct chassis_server *server, const char *issuer, const char *groups)
{
    server->guard->issuer = issuer != NULL && issuer[0] != '\0' ? issuer : NULL;
    server->guard->groups = groups != NULL ? groups : "groups";
}

const char *access_guard_issuer(const struct chassis_server *server)
{
    return server->guard->issuer;
}

enum access_mode access_guard_mode(const struct chassis_server *server)
{
    return guard_mode(server);
}

bool access_guard_is_strict(struct chassis_server *server)
{
    struct rpc_guard *g = server->guard;
    if (guard_mode(server) == ACCESS_OFF) {
        return false;
    }
    pthread_mutex_lock(&g->lock);
    bool is_strict = g->rules == NULL || g->rules->is_strict;
    pthread_mutex_unlock(&g->lock);
    return is_strict;
}

void access_guard_change_streams(struct chassis_server *server, struct chassis_buf *out)
{
    struct rpc_guard *g = server->guard;
    pthread_mutex_lock(&g->lock);
    for (size_t i = 0; g->rules != NULL && i < g->rules->n_change_streams; i++) {
        chassis_buf_append_view(out, g->rules->change_streams[i]);
        chassis_buf_append_byte(out, '\0');
    }
    pthread_mutex_unlock(&g->lock);
}

void access_guard_set_origins(struct chassis_server *server, access_has_changes_fn *has_changes,
                              void *data)
{
    server->guard->has_changes = has_changes;
    server->guard->has_changes_data = data;
}

static int not_known(struct chassis_error *err)
{
    return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                             "this process has not read the access rules yet: try again");
}

static bool has_changes(const struct rpc_guard *g, struct chassis_view stream)
{
    return access_is_change_stream(g->rules, stream) ||
           (g->has_changes != NULL && g->has_changes(g->has_changes_data, g->rules, stream));
}

int access_guard_has_changes(struct chassis_server *server, struct chassis_view stream,
                             struct chassis_error *err)
{
    struct rpc_guard *g = server->guard;
    pthread_mutex_lock(&g->lock);
    int rc = g->rules != NULL ? has_changes(g, stream) : not_known(err);
    pthread_mutex_unlock(&g->lock);
    return rc;
}

/* ---- denials ---- */

void access_guard_prove_denials(struct chassis_server *server)
{
    server->guard->proves_denials = true;
}

/* `token` proves `name`; it may be empty. */
static void note_denial(struct rpc_guard *g, struct chassis_view name, struct chassis_view token,
                        const struct access_need *need)
{
    struct chassis_buf pattern = {0}, denial = {0};
    chassis_counter_add(g->memory->denied, 1);
    if (g->n_denials == ACCESS_REPORT_MAX || need->name.len + need->prefix > ACCESS_TEXT_MAX) {
        return;
    }
    access_pattern_of(need, &pattern);
    wire_append_bytes(&denial, 1, name);
    wire_append_varint(&denial, 2, need->right);
    wire_append_bytes(&denial, 3, chassis_buf_view(&pattern));
    wire_append_bytes(&denial, 4, need->type);
    if (token.len != 0) {
        wire_append_bytes(&denial, 8, token);
    }
    uint64_t hash = chassis_fnv1a(denial.data, denial.len);
    int64_t now_s = time(NULL);
    size_t slot = hash % GUARD_SEEN;
    if ((g->memory->seen[slot].hash != hash || g->memory->seen[slot].until_s <= now_s) &&
        access_check_caller(name, NULL) == 0 &&
        access_check_permission(need->right, chassis_buf_view(&pattern), need->type, NULL) == 0) {
        g->memory->seen[slot].hash = hash;
        g->memory->seen[slot].until_s = now_s + SEEN_S;
        wire_append_bytes(&g->denials, 1, chassis_buf_view(&denial));
        g->n_denials++;
    }
    chassis_buf_fini(&pattern);
    chassis_buf_fini(&denial);
}

/* Only tokens that Blueprint has made are sent to it. They can be read during the admission alone. */
static void note_denial_of(struct chassis_call *call, const struct access_need *need)
{
    struct rpc_guard *g = call->server->guard;
    const struct guard_call *gc = call->guard;
    bool proves = g->proves_denials && need->right == ACCESS_CALL_SERVICES && !gc->admitted &&
                  gc->caller.n != 0;
    if (proves && gc->has_hash) {
        note_denial(g, gc->caller.names[0], rpc_bearer_of(call), need);
    } else if (proves && call->service != NULL) {
        note_denial(g, gc->caller.names[gc->caller.n - 1], rpc_bearer_of(call), need);
    } else {
        note_denial(g, access_name_of(&gc->caller, need->right), chassis_view(NULL, 0), need);
    }
}

void access_guard_take_denials(struct chassis_server *server, struct chassis_buf *out)
{
    struct rpc_guard *g = server->guard;
    pthread_mutex_lock(&g->lock);
    if (g->n_denials != 0) {
        chassis_buf_append_view(out, chassis_buf_view(&g->denials));
        chassis_buf_fini(&g->denials);
        g->n_denials = 0;
    }
    pthread_mutex_unlock(&g->lock);
}

/* ---- deciding; under the lock ---- */

/* Without the rules the caller would get so far, and they are not enforced. */
static bool is_lenient(const struct chassis_call *call)
{
    return guard_mode(call->server) != ACCESS_ON && call->guard->access >= call->method->access;
}

/* Refuses a caller below the method's class with the status that it gets while the rules are off.
 * A process that is not registered yet tries again after UNAUTHENTICATED, and a dry run must not
 * turn that into a denial. */
static int refuse_by_class(const struct chassis_call *call, const struct access_need *need,
                           struct chassis_error *err)
{
    struct chassis_error denial;
    int code = call->guard->access == CHASSIS_ACCESS_PUBLIC ? CHASSIS_UNAUTHENTICATED
                                                            : CHASSIS_PERMISSION_DENIED;
    access_refuse(&call->guard->caller, need, &denial);
    return chassis_error_set(err, code,
                             "'%s' is for callers of class %s, as without access rules, and %s",
                             call->method->method->path, rpc_access_name(call->method->access),
                             chassis_error_text(&denial));
}

/* Refuses the call, and tells a deployed service how to get the right. That is no part of
 * access_refuse, whose text is a result of Blueprint's state machine. */
static int refuse_with_advice(const struct access_caller *caller, const struct access_need *need,
                              struct chassis_error *err)
{
    struct chassis_error denial;
    struct chassis_buf line = {0};
    if (!access_suggest_line(access_name_of(caller, need->right), need, &line)) {
        return access_refuse(caller, need, err);
    }
    int code = access_refuse(caller, need, &denial);
    chassis_error_set(err, code, "%s; %.*s", chassis_error_text(&denial), CHASSIS_VIEW_ARG(line));
    chassis_buf_fini(&line);
    return code;
}

static int decide_one(struct chassis_call *call, const struct access_need *need, bool note,
                      struct chassis_error *err)
{
    struct rpc_guard *g = call->server->guard;
    const struct guard_call *gc = call->guard;
    bool on = guard_mode(call->server) != ACCESS_OFF;
    if (on && access_allows(g->rules, &gc->caller, need)) {
        return 0;
    }
    if (on && note && (gc->failure == 0 || gc->caller.n != 0)) {
        note_denial_of(call, need);
    }
    if (is_lenient(call)) {
        return 0;
    }
    if (err == NULL) {
        return CHASSIS_PERMISSION_DENIED;
    }
    if (gc->failure != 0) {
        return chassis_error_set(err, gc->failure, "%s", gc->why);
    }
    return guard_mode(call->server) == ACCESS_DRY_RUN ? refuse_by_class(call, need, err)
                                                      : refuse_with_advice(&gc->caller, need, err);
}

int guard_decide(struct chassis_call *call, const struct access_need *need, bool note,
                 struct chassis_error *err)
{
    const struct access_rules *rules = call->server->guard->rules;
    if (call->guard->access >= CHASSIS_ACCESS_OPERATOR) {
        return 0;
    }
    if (rules == NULL) {
        return not_known(err);
    }
    int rc = decide_one(call, need, note, err);
    if (need->right == ACCESS_CONSUME_STREAMS && need->others == 0 &&
        has_changes(call->server->guard, need->name)) {
        for (size_t i = 0; i < ACCESS_CHANGE_NEEDS && rc == 0; i++) {
            rc = decide_one(call, &access_change_needs[i], note, err);
        }
    }
    return rc;
}

static bool checks_itself(const struct rpc_guard *g, const struct chassis_server_method *m)
{
    enum { UNKNOWN, NO, YES };
    if (m->metrics->checks_rights == UNKNOWN) {
        const char *const *path = g->paths;
        while (path != NULL && *path != NULL && strcmp(*path, m->method->path) != 0) {
            path++;
        }
        m->metrics->checks_rights = path != NULL && *path != NULL ? YES : NO;
    }
    return m->metrics->checks_rights == YES;
}

static bool anyone_has_rights(const struct rpc_guard *g)
{
    for (enum access_right r = ACCESS_READ_RECORDS; r < ACCESS_RIGHTS; r++) {
        if ((g->rights >> r & 1) != 0 &&
            access_fingerprint(g->rules, &(struct access_caller){0}, r) != 0) {
            return true;
        }
    }
    return false;
}

int guard_admit(struct chassis_call *call, struct chassis_error *err)
{
    const struct rpc_guard *g = call->server->guard;
    const struct guard_call *gc = call->guard;
    const struct chassis_server_method *m = call->method;
    if (guard_mode(call->server) == ACCESS_OFF || gc->access >= CHASSIS_ACCESS_OPERATOR) {
        return GUARD_BY_CLASS;
    }
    if (g->rules == NULL) {
        return not_known(err);
    }
    bool own = checks_itself(g, m);
    if (own && (gc->caller.n != 0 || anyone_has_rights(g))) {
        return 0;
    }
    enum access_builtin role = access_builtin_of(g->rules, &gc->caller);
    if (role == ACCESS_OPERATOR ||
        (role == ACCESS_VIEWER && m->method->idempotency == CHASSIS_NO_SIDE_EFFECTS)) {
        return 0;
    }
    const struct access_need need = {ACCESS_CALL_SERVICES, .name = chassis_view_str(g->name)};
    if (!own && m->access == CHASSIS_ACCESS_SERVICE &&
        (gc->caller.n != 0 || access_allows(g->rules, &gc->caller, &need))) {
        return decide_one(call, &need, true, err);
    }
    return gc->failure != 0 ? chassis_error_set(err, gc->failure, "%s", gc->why) : GUARD_BY_CLASS;
}

uint64_t guard_fingerprint(struct chassis_call *call)
{
    const struct access_rules *rules = call->server->guard->rules;
    return is_lenient(call) || rules == NULL
               ? is_lenient(call)
               : access_fingerprint(rules, &call->guard->caller, call->guard->filtered) + 2;
}

/* ---- checks ---- */

/* The flag is set before the mode is read again, so a change of the mode cannot miss the call. */
static bool is_on(struct chassis_call *call, bool operators_too)
{
    if (guard_mode(call->server) != ACCESS_OFF) {
        return true;
    }
    bool exempt = !operators_too && call->peer_known && call->guard == NULL &&
                  call->peer.access >= CHASSIS_ACCESS_OPERATOR;
    if (!exempt && (rpc_is_stream(call) || call->lasts) &&
        !atomic_exchange(&call->unchecked, true) && guard_mode(call->server) != ACCESS_OFF) {
        atomic_store(&call->unchecked, false);
        return true;
    }
    /* A caller that only the rules have let in stays subject to them. */
    return call->guard != NULL && call->guard->access < call->method->access;
}

bool access_is_on(struct chassis_call *call)
{
    return is_on(call, false) && (guard_call_of(call), true);
}

void access_end_when_on(struct chassis_call *call)
{
    is_on(call, true);
}

void access_lasts(struct chassis_call *call)
{
    call->lasts = true;
}

/* NULL: `err` says why. Else the guard is locked. */
static struct guard_call *lock(struct chassis_call *call, struct chassis_error *err)
{
    if (call->guard == NULL) {
        chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED, "the call's memory limit is reached");
        return NULL;
    }
    pthread_mutex_lock(&call->server->guard->lock);
    return call->guard;
}

static int unlock(struct chassis_call *call, int rc)
{
    pthread_mutex_unlock(&call->server->guard->lock);
    return rc;
}

int rpc_guard_admit(struct chassis_call *call, struct chassis_error *err)
{
    if (!access_is_on(call)) {
        return GUARD_BY_CLASS;
    }
    struct guard_call *gc = lock(call, err);
    if (gc == NULL) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    guard_keep(call, NULL);
    int rc = guard_admit(call, err);
    gc->admitted = true;
    return unlock(call, rc);
}

static int check(struct chassis_call *call, const struct access_need *need, bool remember,
                 struct chassis_error *err)
{
    if (!access_is_on(call)) {
        return 0;
    }
    if (lock(call, err) == NULL) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    int rc = guard_decide(call, need, remember || is_lenient(call), err);
    if (rc == 0 && remember) {
        guard_keep(call, need);
    }
    return unlock(call, rc);
}

int access_check(struct chassis_call *call, const struct access_need *need,
                 struct chassis_error *err)
{
    return check(call, need, true, err);
}

bool access_shows(struct chassis_call *call, const struct access_need *need, bool remember)
{
    return check(call, need, remember, NULL) == 0;
}

bool access_passes(struct chassis_call *call, const struct access_need *need)
{
    return !access_is_on(call) ||
           (lock(call, NULL) != NULL && unlock(call, guard_decide(call, need, false, NULL)) == 0);
}

bool access_is_granted(struct chassis_call *call, const struct access_need *need)
{
    if (!access_is_on(call) || lock(call, NULL) == NULL) {
        return false;
    }
    const struct access_rules *rules = call->server->guard->rules;
    return unlock(call, rules != NULL && access_allows(rules, &call->guard->caller, need));
}

/* The certificate of the connection counts here, even if a header says that it is a proxy's. */
static bool is_other_deployed_service(struct chassis_call *call, struct chassis_view service)
{
    const char *prefix = &ACCESS_DEPLOYED_CALLER[strlen("cert:")];
    struct chassis_transport_peer from = {0};
    call->ops->peer(call, &from);
    return from.name != NULL && strncmp(from.name, prefix, strlen(prefix)) == 0 &&
           !chassis_view_is(service, from.name + strlen(prefix));
}

bool access_is_holder(struct chassis_call *call, struct chassis_view service)
{
    const struct access_need need = {ACCESS_REGISTER_SERVICES, .name = service};
    if (access_passes(call, &need)) {
        return true;
    }
    if (is_other_deployed_service(call, service) || lock(call, NULL) == NULL) {
        return false;
    }
    /* A process that has registered by a token sends only its process token afterwards. */
    const struct access_rules *rules = call->server->guard->rules;
    return unlock(call, rules != NULL && access_allows_some_token(rules, &need));
}

bool access_require(struct chassis_call *call, enum access_right right, struct chassis_view name)
{
    struct chassis_error err;
    if (access_check(call, &(struct access_need){right, .name = name}, &err) == 0) {
        return true;
    }
    chassis_call_fail_error(call, &err);
    return false;
}

int access_begin_filter(struct chassis_call *call, enum access_right right,
                        struct chassis_error *err)
{
    if (!access_is_on(call)) {
        return 0;
    }
    struct guard_call *gc = lock(call, err);
    if (gc == NULL) {
        return CHASSIS_RESOURCE_EXHAUSTED;
    }
    if (gc->access >= CHASSIS_ACCESS_OPERATOR) {
        return unlock(call, 0);
    }
    if (call->server->guard->rules == NULL) {
        return unlock(call, not_known(err));
    }
    if (gc->failure != 0 && gc->caller.n == 0 && !is_lenient(call)) {
        return unlock(call, chassis_error_set(err, gc->failure, "%s", gc->why));
    }
    gc->filtered = right;
    gc->fingerprint = guard_fingerprint(call);
    guard_keep(call, NULL);
    return unlock(call, 0);
}

enum access_builtin access_builtin_role(struct chassis_call *call)
{
    /* The class that a binding has given stays with the call, but the binding may go. */
    if (chassis_call_peer(call)->access >= CHASSIS_ACCESS_OPERATOR &&
        (call->guard == NULL || call->guard->access >= CHASSIS_ACCESS_OPERATOR)) {
        return ACCESS_OPERATOR;
    }
    if (!access_is_on(call) || lock(call, NULL) == NULL) {
        return ACCESS_NO_BUILTIN;
    }
    const struct access_rules *rules = call->server->guard->rules;
    call->guard->raised = false;
    guard_renew(call->server->guard, call->guard, (uint64_t)time(NULL));
    enum access_builtin role =
        rules != NULL ? access_builtin_of(rules, &call->guard->caller) : ACCESS_NO_BUILTIN;
    unlock(call, 0);
    return role;
}

struct chassis_server *access_server_of(const struct chassis_call *call)
{
    return call->server;
}

bool access_is_exempt(struct chassis_call *call)
{
    const struct guard_call *gc = guard_call_of(call);
    return gc != NULL && gc->access >= CHASSIS_ACCESS_OPERATOR;
}

bool access_guard_shows_anyone(struct chassis_server *server, const struct access_need *need)
{
    static const struct access_caller anyone;
    struct rpc_guard *g = server->guard;
    if (guard_mode(server) == ACCESS_OFF) {
        return true;
    }
    pthread_mutex_lock(&g->lock);
    bool allowed = g->rules != NULL && access_allows(g->rules, &anyone, need);
    if (!allowed) {
        note_denial(g, chassis_view_str(ACCESS_ANYONE), chassis_view(NULL, 0), need);
    }
    allowed = allowed || guard_mode(server) != ACCESS_ON;
    pthread_mutex_unlock(&g->lock);
    return allowed;
}
