#include "rpc/access/authenticator.h"

#include <sys/param.h>
#include <time.h>

#include "auth/jose.h"
#include "base/scope.h"
#include "base/view.h"
#include "log/mistake.h"
#include "os/blocked.h"
#include "os/current.h"
#include "os/os.h"
#include "rpc/access/guard_impl.h"
#include "rpc/exceptions.h"
#include "rpc/server_impl.h"

enum { CLOCK_SKEW_S = 60 };

struct authentication { /* in the call's arena */
    struct chassis_task task;
    struct chassis_call *call;
    const struct rpc_authenticator *authenticator;
    uint64_t posted_ns;
    struct chassis_json *claims;
    struct chassis_access_token user;
};

static int check_scope(struct chassis_call *call, struct chassis_error *err)
{
    const char *scope = call->method->scope;
    return scope != NULL ? chassis_call_check_scope(call, scope, err) : 0;
}

/* A lookup that finds nobody gives empty values, or zeros. But a zero may also be meant. */
enum evidence {
    EVIDENCE_NONE, /* null, "", and lists and objects with nothing else */
    EVIDENCE_WEAK, /* also false or 0 */
    EVIDENCE_FULL,
};

/* `json` is valid and has no white space between its tokens. */
static enum evidence weigh_value(struct chassis_view json)
{
    enum evidence found = EVIDENCE_NONE;
    for (size_t i = 0; i < json.len; i++) {
        uint8_t c = json.data[i];
        if (c == '"') {
            size_t begin = ++i;
            while (json.data[i] != '"') {
                i += json.data[i] == '\\' ? 2 : 1;
            }
            bool is_name = i + 1 < json.len && json.data[i + 1] == ':';
            if (i != begin && !is_name) {
                return EVIDENCE_FULL;
            }
        } else if (c == 't' || (c >= '1' && c <= '9')) {
            return EVIDENCE_FULL;
        } else if (c == 'f' || c == '0') {
            found = EVIDENCE_WEAK;
        }
    }
    return found;
}

static enum evidence weigh_claims(const struct chassis_jwt_object *claims)
{
    enum evidence best = EVIDENCE_NONE;
    for (size_t i = 0; i < claims->n; i++) {
        struct chassis_view name = claims->members[i].name;
        enum evidence found = weigh_value(claims->members[i].json);
        if (chassis_view_is(name, "sub")) {
            return found;
        }
        if (chassis_view_is(name, "exp") || chassis_view_is(name, "nbf") ||
            chassis_view_is(name, "iat")) {
            found = MIN(found, EVIDENCE_WEAK);
        }
        best = MAX(best, found);
    }
    return best;
}

static bool read_optional_time(const struct chassis_jwt *jwt, const char *name, int64_t *seconds)
{
    return jose_member(&jwt->claims, name).len == 0 || chassis_jwt_seconds(jwt, name, seconds);
}

static int take_claims(struct authentication *a, struct chassis_error *err)
{
    struct chassis_access_token *user = &a->user;
    struct chassis_view text;
    int64_t not_before_s = 0;
    user->expires_s = INT64_MAX;
    if (chassis_json_finish(a->claims, &text, NULL) != 0 ||
        !jose_object_parse(text, &a->call->arena, &user->jwt.claims) ||
        !read_optional_time(&user->jwt, "exp", &user->expires_s) ||
        !read_optional_time(&user->jwt, "nbf", &not_before_s)) {
        return chassis_error_set(err, CHASSIS_INTERNAL,
                                 "the authenticator's claims must be valid JSON, with each name "
                                 "once, and with seconds in 'exp' and 'nbf'");
    }
    enum evidence evidence = weigh_claims(&user->jwt.claims);
    if (evidence == EVIDENCE_NONE) {
        return 0;
    }
    if (evidence == EVIDENCE_WEAK) {
        log_mistake(
            "the authenticator has named a caller only by false, 0 or a time, and that caller "
            "is authenticated: add a text as 'sub' for a known caller, and no claim for others",
            "method", a->call->method->method->path);
    }
    if (not_before_s > time(NULL) + CLOCK_SKEW_S) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED,
                                 "token refused: it is not valid yet");
    }
    user->n_scopes = chassis_jwt_list(&user->jwt, "scope", &user->scopes);
    a->call->user = user;
    return rpc_user_verify(a->call, err); /* it may have expired */
}

static int invoke_check(void *data, struct chassis_error *err)
{
    const struct authentication *a = data;
    return a->authenticator->check(a->call, a->claims, a->authenticator->data, err);
}

static int authenticate(struct authentication *a, struct chassis_error *err)
{
    struct chassis_call *call = a->call;
    if (chassis_call_time_left_ns(call) == 0) {
        return chassis_error_code(err, CHASSIS_DEADLINE_EXCEEDED, "wait for the authenticator");
    }
    if (chassis_call_cancelled(call) || chassis_call_ended(call)) {
        return chassis_error_code(err, CHASSIS_CANCELLED, "wait for the authenticator");
    }
    chassis_call_waited(call, chassis_os_monotonic_ns() - a->posted_ns);
    a->claims = chassis_json_new(&call->arena);
    atomic_store_explicit(&call->thread, os_thread_id(), memory_order_relaxed);
    int rc = rpc_run_catching(invoke_check, a, err);
    atomic_store_explicit(&call->thread, 0, memory_order_relaxed);
    if (rc != 0 && rc != err->code) {
        return chassis_error_code(err, rc < 0 ? rc : CHASSIS_UNKNOWN, "authenticate");
    }
    CHASSIS_TRY(rc);
    CHASSIS_TRY(take_claims(a, err));
    return check_scope(call, err);
}

/* A cancellation ends a stream that is not busy, on another thread and with the call's arena. */
static void set_busy(struct chassis_call *call, bool busy)
{
    pthread_mutex_lock(&call->lock);
    call->busy = busy;
    pthread_mutex_unlock(&call->lock);
}

static void run(struct chassis_task *task)
{
    struct authentication *a = chassis_container_of(task, struct authentication, task);
    struct chassis_call *call = a->call, *before = chassis_current_swap(call);
    struct scope scope;
    scope_begin(&scope, true);
    struct chassis_error err = {0};
    int rc = authenticate(a, &err);
    scope_end(&scope);
    chassis_current_swap(before);
    set_busy(call, false);
    if (rc == 0 && chassis_call_cancelled(call)) {
        rc = chassis_error_code(&err, CHASSIS_CANCELLED, "authenticate");
    }
    chassis_call_decide(call, rc != 0 ? &err : NULL);
}

int rpc_authenticator_begin(struct chassis_call *call, void *authenticator,
                            struct chassis_error *err)
{
    if (!rpc_authenticator_sees(call)) {
        return 0;
    }
    chassis_call_peer(call); /* now, so that access rules do not take the claims for the issuer's */
    if (rpc_user_verify(call, NULL) == 0) {
        return check_scope(call, err);
    }
    struct authentication *a = chassis_arena_alloc(&call->arena, sizeof *a);
    if (a == NULL) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the call's memory limit is reached");
    }
    *a = (struct authentication){.task = {.run = run},
                                 .call = call,
                                 .authenticator = authenticator,
                                 .posted_ns = chassis_os_monotonic_ns()};
    set_busy(call, true);
    chassis_post(call->server->options.workers, &a->task);
    return CHASSIS_BUSY;
}
