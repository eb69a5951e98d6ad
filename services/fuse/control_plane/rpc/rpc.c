/* The services' tables, and the calls that change routes. */
#include "../logins.h"
#include "parts.h"

#include <chassis/metrics.h>
#include <stdio.h>
#include <stdlib.h>

#include "../convert/convert.h"
#include "../checks/shadow.h"
#include "access.h"
#include "rpc/access/actor.h"
#include "platform/local_route.h"

struct fuse_rpc *fuse_rpc_begin(struct chassis_call *call)
{
    struct fuse_rpc *rpc = chassis_call_data(call);
    if (!rpc->ready) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE,
                          "Fuse has not read all routes and processes from Blueprint yet");
        return NULL;
    }
    return rpc;
}

struct fuse_rpc *fuse_rpc_begin_named(struct chassis_call *call, const char *name)
{
    const char *problem = fuse_check_name(name);
    if (problem != NULL) {
        chassis_call_fail(call, CHASSIS_INVALID_ARGUMENT, "name '%.160s': %s", name, problem);
        return NULL;
    }
    return fuse_rpc_begin(call);
}

static const char *actor_of(const struct chassis_call *call)
{
    return chassis_call_peer(call)->actor;
}

/* Hands a write to the controller. Its callbacks get the call as their data. */
static void submit(struct chassis_call *call, const char *name, fuse_result_cb done,
                   struct fuse_write write)
{
    struct fuse_rpc *rpc = fuse_rpc_begin_named(call, name);
    if (rpc == NULL) {
        return;
    }
    const struct fuse_entry *present = fuse_model_route(rpc->model, name);
    if (write.route != NULL && fuse_declares_only(call, write.route)) {
        if (!fuse_may_declare(call, rpc->model, write.route)) {
            return;
        }
        write.service =
            write.route->targets[0].service; /* others' guards stay, whatever it sends */
        write.keeps_match = true;
    } else if ((present != NULL && !fuse_may_write(call, present->route->host)) ||
               (write.route != NULL &&
                !(fuse_may_write(call, write.route->host) && fuse_may_expose(call, write.route) &&
                  fuse_may_remove_headers(call, write.route)))) {
        return;
    }
    /* The model may be behind, and the stored route may be that of another host. */
    const uint64_t checked = present != NULL ? present->version : 0;
    if (!fuse_writes_all(call)) {
        if (write.expected != NULL && *write.expected != checked) {
            chassis_call_fail(call, CHASSIS_ABORTED, "route '%s' is at version %llu, expected %llu",
                              name, (unsigned long long)checked,
                              (unsigned long long)*write.expected);
            return;
        }
        write.expected = &checked;
    }
    write.name = name;
    write.actor = actor_of(call);
    write.done = done;
    write.data = call;
    fuse_controller_write(rpc->controller, &write);
}

/* Replies with `response` if the write succeeded, else fails the call. */
static void answer(struct chassis_call *call, const struct fuse_result *result,
                   const void *response)
{
    if (result->code == 0) {
        chassis_call_reply(call, response);
    } else {
        chassis_call_fail_error(call, result->err);
    }
}

/* ---- conversion of a received route ---- */

typedef NET(Route) route_message;

/* A registered process may leave out name and target. The model on the loop has them. */
static bool needs_its_sender(const route_message *m, struct chassis_call *call)
{
    bool has_target =
        m->n_targets != 0 || m->redirect != NULL || m->respond != NULL ||
        (m->endpoint != NULL && (m->endpoint->host[0] != '\0' || m->endpoint->port != 0));
    return chassis_call_peer(call)->process[0] != '\0' && (m->name[0] == '\0' || !has_target);
}

/* The state of AddRoute and Validate. */
struct conversion {
    const struct fuse_route *route; /* NULL = refused, or not converted yet */
    struct fuse_problems problems;
};

static void release_route(struct chassis_call *call, void *data)
{
    struct conversion *conversion = data;
    fuse_route_unref(conversion->route);
}

/* On a worker, because regular expressions are compiled. */
static int prepare_route(struct chassis_call *call, const route_message *message)
{
    struct conversion *conversion = chassis_call_state(call);
    chassis_call_on_end(call, release_route, conversion);
    if (message == NULL) {
        fuse_problem_error(&conversion->problems, "route", "is missing");
    } else if (!needs_its_sender(message, call)) {
        conversion->route = fuse_route_of_message(message, NULL, &conversion->problems);
    }
    return 0;
}

/* Converts the route on the loop, if prepare_route has not done so. */
static struct conversion *converted(struct chassis_call *call, const struct fuse_model *model,
                                    const route_message *message)
{
    struct conversion *conversion = chassis_call_state(call);
    if (conversion->route != NULL || conversion->problems.n_errors != 0) {
        return conversion;
    }
    struct fuse_route_defaults defaults = {"", ""};
    char name[FUSE_NAME_MAX * 2 + 2];
    const struct fuse_instance *sender =
        fuse_model_instance(model, chassis_call_peer(call)->process);
    if (sender != NULL) {
        bool has_group = sender->group[0] != '\0';
        snprintf(name, sizeof name, "%s%s%s", sender->group, has_group ? "-" : "", sender->service);
        defaults = (struct fuse_route_defaults){name, sender->service};
    }
    conversion->route = fuse_route_of_message(message, &defaults, &conversion->problems);
    return conversion;
}

/* ---- AddRoute ---- */

/* Adds the problems that the route has with this Fuse's configuration. */
static void review_route(const struct fuse_rpc *rpc, const struct fuse_route *route,
                         struct fuse_problems *problems)
{
    rpc->certificates->ops->review(rpc->certificates, route, problems);
    if (rpc->lacks_certificate(rpc->data, route)) {
        fuse_problem_warning(problems, "match.host", "",
                             "no certificate names '%.100s', so HTTPS fails: turn ACME on (dctl "
                             "setup --domain), or add one to fuse.secrets",
                             route->host);
    }
    const char *removed = fuse_logins_find_removed_by_others(rpc->model, route);
    if (removed !=
        NULL) { /* its author's rights were checked only against the routes of that time */
        fuse_problem_warning(problems, "request_headers", "",
                             "'%.60s' is removed from its requests, because the login of another "
                             "host sets that for the same target",
                             removed);
    }
    if (route->timeout_ms != 0 && rpc->has_envoy(rpc->data)) {
        fuse_problem_warning(problems, "timeout", "",
                             "Envoy also ends a stream or a download when this time is over: use "
                             "attempt_timeout for those");
    }
    if (fuse_route_on_listener(route, LOCAL_LISTENER) &&
        rpc->arrival(rpc->data, LOCAL_LISTENER, "").entrance.port == 0) {
        fuse_problem_warning(problems, "listeners", "",
                             "Fuse has no listener '" LOCAL_LISTENER "': set fuse.local_port");
    }
}

static char **problem_texts(struct chassis_call *call, const struct fuse_problems *const *lists,
                            unsigned n_lists, size_t *ret_n)
{
    const struct fuse_rpc *rpc = chassis_call_data(call);
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    char **texts = chassis_arena_alloc(arena, n_lists * FUSE_PROBLEMS_MAX * sizeof *texts);
    size_t n = 0;
    for (unsigned k = 0; k < n_lists; k++) {
        for (unsigned i = 0; i < lists[k]->n; i++) {
            const struct fuse_problem p =
                fuse_hide_other_route(call, rpc->model, &lists[k]->items[i]);
            texts[n++] = chassis_arena_printf(arena, "%s%s%s", p.field,
                                              p.field[0] != '\0' ? ": " : "", p.text);
        }
    }
    *ret_n = n;
    return texts;
}

static void reply_added(struct chassis_call *call, const char *name, bool ok, uint64_t version,
                        const struct fuse_problems *more)
{
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    const struct conversion *conversion = chassis_call_state(call);
    const struct fuse_problems *lists[] = {&conversion->problems, more};
    NET(AddRouteResponse) res = NET_INIT(ADD_ROUTE_RESPONSE);
    res.code = ok ? CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_RESPONSE_CODE__OK
                  : CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_RESPONSE_CODE__INVALID_REQUEST;
    res.name = chassis_arena_strdup(arena, name);
    res.version = version;
    res.problems = problem_texts(call, lists, more != NULL ? 2 : 1, &res.n_problems);
    const NET(AddRouteRequest) *req = chassis_call_request(call);
    struct fuse_rpc *rpc = chassis_call_data(call);
    rpc->more_follow(rpc->data, req->more_follow);
    networking_add_route_reply(call, &res);
}

static void on_added(const struct fuse_result *result, void *data)
{
    struct chassis_call *call = data;
    const struct conversion *conversion = chassis_call_state(call);
    if (result->code == 0 || result->code == CHASSIS_INVALID_ARGUMENT) {
        reply_added(call, conversion->route->name, result->code == 0, result->version,
                    result->problems);
    } else {
        chassis_call_fail_error(call, result->err);
    }
}

static int prepare_add(struct chassis_call *call, const void *request, struct chassis_error *err)
{
    const NET(AddRouteRequest) *req = request;
    return prepare_route(call, req->route);
}

/* The name of the service that declares its own route; NULL if a person or a tool calls. Services of
 * 0.7.0 do not send it, and are known by their token or by a deployment's certificate. */
static const char *find_declaring_service(struct chassis_call *call)
{
    static const char deployed[] = "app-";
    const struct chassis_peer *peer = chassis_call_peer(call);
    const char *header = chassis_call_metadata(call, CHASSIS_DECLARED_BY_HEADER);
    char name[CHASSIS_ACTOR_BYTES_MAX + 1];
    if (header != NULL && rpc_actor_decode(header, name)) {
        return chassis_arena_strdup(chassis_call_answer_arena(call), name);
    }
    if (chassis_call_metadata(call, CHASSIS_ACTOR_HEADER) != NULL) {
        return NULL;
    }
    if (peer->process[0] != '\0') {
        return peer->actor;
    }
    return strncmp(peer->name, deployed, strlen(deployed)) == 0 ? peer->name + strlen(deployed)
                                                                : NULL;
}

static void add_route(struct chassis_call *call, const NET(AddRouteRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL) {
        return;
    }
    const NET(RouteMatch) *match = req->route != NULL ? req->route->match : NULL;
    struct conversion *conversion = converted(call, rpc->model, req->route);
    if (!fuse_exposes_target(call, req->route) && !fuse_declares_only(call, conversion->route) &&
        !fuse_may_write(call, match != NULL ? match->host : "")) {
        return;
    }
    if (req->more_follow) {
        rpc->more_follow(rpc->data, true);
    }
    if (conversion->route != NULL) {
        review_route(rpc, conversion->route, &conversion->problems);
    }
    if (conversion->route == NULL || conversion->problems.n_errors != 0) {
        const struct fuse_problem *first = &conversion->problems.items[0];
        chassis_log_warn(rpc->log, "route refused",
                         chassis_f_str("route", req->route != NULL ? req->route->name : ""),
                         chassis_f_str("actor", actor_of(call)),
                         chassis_f_str("field", first->field), chassis_f_str("text", first->text));
        chassis_counter_add(chassis_counter("fuse_route_refusals_total",
                                            "Changes of routes that were refused or failed.", NULL,
                                            0),
                            1);
        reply_added(call, req->route != NULL ? req->route->name : "", false, 0, NULL);
        return;
    }
    const uint64_t *expected = req->_expected_version_case != 0 ? &req->expected_version : NULL;
    const char *kept = chassis_call_metadata(call, CHASSIS_KEEP_GUARDS_HEADER);
    submit(call, conversion->route->name, on_added,
           (struct fuse_write){FUSE_WRITE_PUT, .route = conversion->route, .expected = expected,
                               .service = expected == NULL ? find_declaring_service(call) : NULL,
                               .keeps_own_guards = kept != NULL && strcmp(kept, "all") == 0,
                               .certificate = chassis_call_peer(call)->name});
}

/* ---- Validate ---- */

static int prepare_validate(struct chassis_call *call, const void *request,
                            struct chassis_error *err)
{
    const ROUTING(ValidateRequest) *req = request;
    return prepare_route(call, req->route);
}

static void validate(struct chassis_call *call, const ROUTING(ValidateRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin(call);
    if (rpc == NULL) {
        return;
    }
    const NET(RouteMatch) *match = req->route != NULL ? req->route->match : NULL;
    if (!fuse_exposes_target(call, req->route) &&
        !fuse_may_read(call, match != NULL ? match->host : "")) {
        return;
    }
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    ROUTING(ValidateResponse) res = ROUTING_INIT(VALIDATE_RESPONSE);
    struct conversion *conversion = converted(call, rpc->model, req->route);
    if (conversion->route != NULL) {
        review_route(rpc, conversion->route, &conversion->problems);
        fuse_shadow_check(rpc->model, conversion->route, &conversion->problems);
    }
    res.problems = fuse_message_problems(arena, call, &conversion->problems, &res.n_problems);
    routing_validate_reply(call, &res);
}

/* ---- DeleteRoute, Rollback ---- */

static void on_deleted(const struct fuse_result *result, void *call)
{
    NET(DeleteRouteResponse) res = NET_INIT(DELETE_ROUTE_RESPONSE);
    res.code = CORE__CONTROL_PLANE__NETWORKING__V1__DELETE_ROUTE_CODE__DELETE_ROUTE_OK;
    res.version = result->version;
    res.problems = problem_texts(call, &result->problems, 1, &res.n_problems);
    answer(call, result, &res);
}

static void delete_route(struct chassis_call *call, const NET(DeleteRouteRequest) * req)
{
    const uint64_t *expected = req->_expected_version_case != 0 ? &req->expected_version : NULL;
    submit(call, req->name, on_deleted,
           (struct fuse_write){FUSE_WRITE_DELETE, .expected = expected});
}

static void on_rolled_back(const struct fuse_result *result, void *data)
{
    struct chassis_call *call = data;
    struct chassis_arena *arena = chassis_call_answer_arena(call);
    ROUTING(RollbackResponse) res = ROUTING_INIT(ROLLBACK_RESPONSE);
    if (result->code != 0 && result->code != CHASSIS_INVALID_ARGUMENT) {
        chassis_call_fail_error(call, result->err);
        return;
    }
    res.version = result->version;
    res.problems = fuse_message_problems(arena, call, result->problems, &res.n_problems);
    routing_rollback_reply(call, &res);
}

static void roll_back_to(struct chassis_call *call, uint64_t version)
{
    const ROUTING(RollbackRequest) *req = chassis_call_request(call);
    const uint64_t *expected = req->_expected_version_case != 0 ? &req->expected_version : NULL;
    submit(call, req->name, on_rolled_back,
           (struct fuse_write){FUSE_WRITE_ROLLBACK, .to_version = version, .expected = expected});
}

/* The old version may be that of another host. */
static void check_rollback(int code, const struct chassis_error *err,
                           const struct fuse_stored_version *versions, unsigned n, void *call)
{
    const ROUTING(RollbackRequest) *req = chassis_call_request(call);
    const struct fuse_rpc *rpc = chassis_call_data(call);
    const struct fuse_entry *entry = fuse_model_route(rpc->model, req->name);
    unsigned i = req->to_version != 0
                     ? fuse_version_index(versions, n, req->to_version)
                     : fuse_version_before(versions, n, entry != NULL ? entry->version : 0);
    if (code != 0) {
        chassis_call_fail_error(call, err);
    } else if (i >= n) {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "route '%s' has no such version that is kept",
                          req->name);
    } else if (fuse_may_restore(call, &versions[i])) {
        roll_back_to(call, versions[i].version);
    }
}

static void rollback(struct chassis_call *call, const ROUTING(RollbackRequest) * req)
{
    struct fuse_rpc *rpc = fuse_rpc_begin_named(call, req->name);
    if (rpc != NULL && (!access_is_on(call) || access_is_exempt(call))) {
        roll_back_to(call, req->to_version);
    } else if (rpc != NULL) {
        rpc->store->ops->versions(rpc->store, req->name, check_rollback, call);
    }
}

/* ---- lifecycle ---- */

static void on_model_changed(void *data, const struct fuse_change *change)
{
    fuse_watches_changed(data, change);
    fuse_withdrawals_changed(data, change);
}

void fuse_rpc_init(struct fuse_rpc *rpc)
{
    chassis_list_init(&rpc->watches);
    chassis_list_init(&rpc->withdrawals);
    fuse_model_listen(rpc->model, &(struct fuse_model_listener){on_model_changed, rpc});
}

/* ---- tables ---- */

static const struct networking_handlers networking = {
    .add_route = add_route,
    .list_routes = fuse_rpc_list_routes,
    .delete_route = delete_route,
};

/* Routes decide where everybody's requests go, so callers are registered processes or operators. */
#define METHOD(name) .method = (name), .access = CHASSIS_ACCESS_SERVICE, .runs_on = CHASSIS_ON_LOOP

static const struct chassis_method_options networking_options[] = {
    {METHOD("AddRoute"), .idempotent = true, .state_bytes = sizeof(struct conversion),
     .prepare = prepare_add},
    {METHOD("ListRoutes"), .idempotent = true},
    {METHOD("*")},
    {0},
};

struct chassis_service ip_networking_service(struct fuse_rpc *rpc)
{
    struct chassis_service service = networking_service(&networking, rpc);
    service.options = networking_options;
    return service;
}

static const struct routing_handlers routing = {
    .get_route = fuse_rpc_get_route,
    .watch = fuse_rpc_watch,
    .history = fuse_rpc_history,
    .diff = fuse_rpc_diff,
    .rollback = rollback,
    .explain = fuse_rpc_explain,
    .validate = validate,
    .list_proxies = fuse_rpc_list_proxies,
    .get_proxy = fuse_rpc_get_proxy,
    .remove_proxy = fuse_rpc_remove_proxy,
    .await_withdrawn = fuse_rpc_await_withdrawn,
    .list_certificates = fuse_rpc_list_certificates,
    .renew_certificate = fuse_rpc_renew_certificate,
};

/* Only methods that read are idempotent, for that allows HTTP GET. */
static const struct chassis_method_options routing_options[] = {
    {METHOD("GetRoute"), .idempotent = true, .rare = true},
    {METHOD("History"), .idempotent = true, .rare = true},
    {METHOD("Diff"), .idempotent = true, .rare = true},
    {METHOD("Explain"), .idempotent = true, .rare = true},
    {METHOD("ListProxies"), .idempotent = true, .rare = true},
    {METHOD("ListCertificates"), .idempotent = true, .rare = true},
    {METHOD("GetProxy"), .idempotent = true, .rare = true},
    {METHOD("Validate"), .idempotent = true, .rare = true, .state_bytes = sizeof(struct conversion),
     .prepare = prepare_validate},
    {METHOD("Watch"), .idempotent = true, .rare = true, .state_bytes = sizeof(struct fuse_watch)},
    {METHOD("AwaitWithdrawn"), .idempotent = true, .rare = true,
     .state_bytes = sizeof(struct fuse_withdrawal)},
    {METHOD("*"), .rare = true},
    {0},
};

struct chassis_service fuse_routing_service(struct fuse_rpc *rpc)
{
    struct chassis_service service = routing_service(&routing, rpc);
    service.options = routing_options;
    return service;
}
