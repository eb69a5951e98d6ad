/* The service's own HTTP routes: which one takes a request, and how its code is run. */
#include <chassis/web.h>

#include "http/internal.h"
#include "http/route_answer.h"
#include "http/route_path.h"
#include "http/upgrade.h"
#include "rpc/call_impl.h"

enum { BYTES_PER_S_MIN = 1024 };

const char http_upgrade_method[] = "WebSocket";

struct http_route {
    struct chassis_http_route route;
    char *name; /* "POST /events": stands for the method in logs and metrics */
    struct route_path path;
    size_t rank; /* from 1; a higher one comes first, and paths of one shape have the same */
    struct chassis_method method;
    struct chassis_method_binding binding;
    struct chassis_method_options options[2];
    struct chassis_service_type type;
    struct chassis_service service;
    const struct chassis_server_method *registered;
};

const char http_unary_get[] = "GET";

static struct http_exchange *of(const struct chassis_call *call)
{
    return chassis_call_transport(call);
}

/* ---- the code of routes ---- */

void http_form_mark(struct chassis_call *call, const struct chassis_http_request *request)
{
    CHASSIS_PANIC("a form route gets its body in pieces");
}

static int call_function(void *call, struct chassis_error *err)
{
    return of(call)->route->route.function(call, &of(call)->request, err);
}

static void invoke(const void *handlers, struct chassis_call *call, const void *request)
{
    const struct chassis_http_route *route = &((const struct http_route *)handlers)->route;
    pthread_mutex_t *entered = http_route_enter(of(call));
    if (route->function != NULL) {
        http_run_function(call, call_function, call);
    } else {
        route->handle(call, request);
    }
    http_route_leave(entered);
}

static void invoke_open(const void *handlers, struct chassis_call *call, const void *nothing)
{
    pthread_mutex_t *entered = http_route_enter(of(call));
    ((const struct http_route *)handlers)->route.open(call, &of(call)->request);
    http_route_leave(entered);
}

static void invoke_piece(const void *handlers, struct chassis_call *call, const void *piece)
{
    pthread_mutex_t *entered = http_route_enter(of(call));
    ((const struct http_route *)handlers)->route.piece(call, *(const struct chassis_view *)piece);
    http_route_leave(entered);
}

static void invoke_end(const void *handlers, struct chassis_call *call, const void *nothing)
{
    pthread_mutex_t *entered = http_route_enter(of(call));
    ((const struct http_route *)handlers)->route.end(call);
    http_route_leave(entered);
}

/* ---- matching ---- */

static struct http_route *route_new(struct chassis_http *http,
                                    const struct chassis_http_route *route)
{
    struct http_route *r = chassis_base_zalloc(sizeof *r);
    struct chassis_buf name = {0};
    chassis_buf_printf(&name, "%s %s", route->method, route->path);
    r->route = *route;
    r->name = (char *)name.data;
    if (route->function != NULL && route->reach == CHASSIS_REACH_USUAL) {
        r->route.reach = CHASSIS_REACH_EXACT;
    }
    route_path_init(&r->path, route->path, route->method != http_unary_get);
    /* The chassis ends streams on the loop itself. Only a lasting route expects that. */
    bool unary =
        (route->runs_on == CHASSIS_ON_LOOP && !route->lasting) || route->method == http_unary_get;
    r->method = (struct chassis_method){.name = r->name,
                                        .path = r->name,
                                        .service = "http",
                                        .kind = unary ? CHASSIS_UNARY : CHASSIS_SERVER_STREAM};
    r->binding = (struct chassis_method_binding){.method = &r->method, .message = invoke};
    if (route->piece != NULL) {
        CHASSIS_ASSERT(route->open != NULL && route->end != NULL && route->prepare == NULL);
        r->method.kind = CHASSIS_BIDI_STREAM;
        r->binding = (struct chassis_method_binding){&r->method, invoke_open, invoke_piece,
                                                     invoke_end, NULL};
    }
    r->options[0] = (struct chassis_method_options){.method = r->name,
                                                    .access = route->access,
                                                    .scope = route->scope,
                                                    .never_blocks = route->never_blocks,
                                                    .runs_on = route->runs_on,
                                                    .state_bytes = route->state_bytes,
                                                    .prepare = route->prepare,
                                                    .request_bytes_max = route->body_bytes_max};
    r->type = (struct chassis_service_type){.name = "http", .methods = &r->binding, .n_methods = 1};
    r->service = (struct chassis_service){
        .type = &r->type, .handlers = r, .options = r->options, .data = route->data};
    if (route->method == http_upgrade_method) {
        const struct http_upgrade *upgrade = route->data;
        r->service.data = upgrade->data;
        r->options[0].encoded = true; /* so that its calls keep no room for a message */
    }
    r->registered = chassis_server_add_private(http->options.server, &r->service, &r->binding);
    return r;
}

static int by_precedence(const void *a, const void *b)
{
    const struct http_route *const *x = a, *const *y = b;
    return chassis_view_cmp(chassis_buf_view(&(*y)->path.shape),
                            chassis_buf_view(&(*x)->path.shape));
}

static void rank_routes(struct http_route **routes, size_t n)
{
    qsort(routes, n, sizeof(struct http_route *), by_precedence);
    for (size_t i = 0; i < n; i++) {
        bool is_tied = i != 0 && by_precedence(&routes[i - 1], &routes[i]) == 0;
        routes[i]->rank = is_tied ? routes[i - 1]->rank : n - i;
    }
}

static bool is_root(const struct http_route *r)
{
    return r->path.shape.len == 0;
}

static bool is_root_folder(const struct http_route *r)
{
    return is_root(r) && r->route.method == http_unary_get;
}

/* Says why the newest of `n` routes will not do what its author expects, or returns NULL. */
static const char *find_mistake(const struct chassis_http *http, size_t n)
{
    const struct http_route *r = http->routes[n - 1];
    for (size_t i = 0; i < n - 1; i++) {
        const struct http_route *other = http->routes[i];
        if (strcmp(other->route.method, r->route.method) == 0 &&
            chassis_view_eq(chassis_buf_view(&other->path.key), chassis_buf_view(&r->path.key))) {
            return "two routes have the same method and path, and only one of them is used";
        }
    }
    if (is_root_folder(r) && http->options.n_files != 0) {
        return "a folder at / hides the files of chassis_with_client_application";
    }
    return r->path.mistake;
}

/* Warns of "DELETE /cart" beside "DELETE /cart/{item}". It would take "/cart/7/", which is meant for the other. */
static void warn_of_wide_routes(const struct chassis_http *http, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct http_route *r = http->routes[i];
        bool is_wide = r->route.reach == CHASSIS_REACH_USUAL && !r->path.has_parameters &&
                       !is_root(r) && r->route.method != http_unary_get;
        for (size_t k = 0; is_wide && k < n; k++) {
            const struct http_route *below = http->routes[k];
            if (below->path.has_parameters && strcmp(below->route.method, r->route.method) == 0 &&
                route_path_covers(&r->path, below->route.path)) {
                chassis_log_warn(
                    http->log,
                    "a route also takes each path below it that a route with parameters does not: "
                    "set its reach to CHASSIS_REACH_EXACT or CHASSIS_REACH_PREFIX",
                    chassis_f_str("route", r->name), chassis_f_str("below", below->name));
                break;
            }
        }
    }
}

static int check_newest_route(const struct chassis_http *http, size_t n, struct chassis_error *err)
{
    const struct http_route *r = http->routes[n - 1];
    const char *mistake = find_mistake(http, n);
    if (r->route.path[0] != '/') {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the path of the route '%s' must begin with /", r->name);
    }
    if (r->route.function != NULL && (r->route.handle != NULL || r->route.piece != NULL)) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "the route '%s' has a function, so it needs no handle or piece",
                                 r->name);
    }
    if (mistake != NULL) {
        chassis_log_warn(http->log, mistake, chassis_f_str("route", r->name));
    }
    return chassis_server_validate(http->options.server, &r->service, err);
}

int http_routes_init(struct chassis_http *http, struct chassis_error *err)
{
    int rc = 0;
    size_t n = http->options.n_routes;
    CHASSIS_ASSERT(n == 0 || http->options.server != NULL);
    /* A handler may dispatch to the loop, and so come to run another one. */
    http->routes_mutex = (pthread_mutex_t)PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
    http->routes = chassis_base_alloc((n + 1) * sizeof(struct http_route *));
    for (size_t i = 0; i < n; i++) {
        http->routes[i] = route_new(http, &http->options.routes[i]);
        if (rc == 0) {
            rc = check_newest_route(http, i + 1, err);
        }
    }
    warn_of_wide_routes(http, n);
    rank_routes(http->routes, n);
    return rc;
}

void http_routes_fini(struct chassis_http *http)
{
    for (size_t i = 0; i < http->options.n_routes; i++) {
        route_path_fini(&http->routes[i]->path);
        free(http->routes[i]->name);
        free(http->routes[i]);
    }
    free(http->routes);
    pthread_mutex_destroy(&http->routes_mutex);
}

static bool path_fits(const struct http_route *r, const struct http_exchange *x)
{
    if (r->path.has_parameters) {
        return route_path_match(&r->path, http_sent_path(x), NULL);
    }
    return r->route.reach == CHASSIS_REACH_EXACT ? strcmp(x->path, r->route.path) == 0
                                                 : route_path_covers(&r->path, x->path);
}

/* Finds the route with `method` on the best matching path. *ret_rank is that path's rank, or 0. */
static const struct http_route *find(const struct http_exchange *x, const char *method,
                                     size_t *ret_rank)
{
    *ret_rank = 0;
    for (size_t i = 0; i < x->http->options.n_routes; i++) {
        const struct http_route *r = x->http->routes[i];
        if (*ret_rank != 0 && r->rank < *ret_rank) {
            break;
        }
        if (path_fits(r, x)) {
            *ret_rank = r->rank;
            if (strcmp(r->route.method, method) == 0) {
                return r;
            }
        }
    }
    return NULL;
}

/* The route that takes the request. A WebSocket also takes a plain GET that no route of its path
 * wants, to say what is wrong. */
static const struct http_route *select_route(const struct http_exchange *x, size_t *ret_rank)
{
    const struct http_route *r = find(x, x->method, ret_rank);
    if (r == NULL && http_has_method(x, "HEAD")) {
        return find(x, "GET", ret_rank); /* the wire leaves the body out */
    }
    if (*ret_rank == 0 || !http_has_method(x, "GET")) {
        return r;
    }
    const char *upgrade = r != NULL ? http_header(x, "Upgrade") : http_upgrade_method;
    if (upgrade == NULL || strcasestr(upgrade, http_upgrade_method) == NULL) {
        return r;
    }
    const struct http_route *socket = find(x, http_upgrade_method, ret_rank);
    return socket != NULL ? socket : r;
}

bool http_route_takes_options(const struct http_exchange *x)
{
    size_t rank;
    bool preflight = http_header(x, "Access-Control-Request-Method") != NULL;
    return !preflight && !x->listener->admin && find(x, x->method, &rank) != NULL;
}

size_t http_route_reach(const struct http_exchange *x)
{
    size_t rank;
    const struct http_route *r = select_route(x, &rank);
    return r != NULL ? r->path.fixed_len : 0;
}

void http_route_methods(const struct http_exchange *x, struct chassis_buf *out)
{
    size_t rank;
    bool has_get = find(x, "GET", &rank) != NULL;
    for (size_t i = 0; i < x->http->options.n_routes && rank != 0; i++) {
        const struct http_route *r = x->http->routes[i];
        bool upgrades = r->route.method == http_upgrade_method;
        if (r->rank == rank && path_fits(r, x) && !(upgrades && has_get)) {
            chassis_buf_printf(out, "%s%s", out->len != 0 ? ", " : "",
                               upgrades ? "GET" : r->route.method);
            chassis_buf_append_str(out, strcmp(r->route.method, "GET") == 0 ? ", HEAD" : "");
        }
    }
}

static void copy_request(struct http_exchange *x)
{
    const struct route_path *path = &x->route->path;
    const char *rest =
        path->has_parameters ? "" : x->path + (is_root(x->route) ? 0 : path->fixed_len);
    x->request = (struct chassis_http_request){.method = x->route->route.method,
                                               .path = x->path,
                                               .rest = rest[0] == '/' ? rest + 1 : rest,
                                               .body = chassis_buf_view(&x->body),
                                               .headers = x->headers,
                                               .n_headers = x->n_headers};
}

static int deliver(struct http_exchange *x, struct chassis_error *err)
{
    copy_request(x);
    chassis_call_deliver_message(x->call, &x->request, x->body.len);
    return 0;
}

static enum http_result accept_upload(struct http_exchange *x)
{
    const struct chassis_http_route *route = &x->route->route;
    x->body_max = route->body_bytes_max;
    enum http_result result = x->body_max != 0 ? http_check_length(x, x->body_max) : HTTP_CONTINUE;
    if (x->phase != HTTP_HEAD) {
        return result; /* answered */
    }
    x->bytes_per_s_min = route->bytes_per_s_min != 0 ? route->bytes_per_s_min : BYTES_PER_S_MIN;
    http_call_new(x, UINT64_MAX);
    copy_request(x);
    return http_rpc_open(x, UINT64_MAX);
}

static enum http_result accept_upgrade(struct http_exchange *x)
{
    const struct http_upgrade *upgrade = x->route->route.data;
    enum http_result result = upgrade->check(x);
    if (x->phase != HTTP_HEAD) {
        return result; /* answered */
    }
    x->upgrade = upgrade;
    http_call_new(x, UINT64_MAX);
    upgrade->attach(x);
    copy_request(x);
    x->request.method = x->method;
    return http_rpc_open(x, UINT64_MAX);
}

/* Whether a path such as "/{page}" shows that the service expects every name at the top. */
static bool takes_top_names(const struct chassis_http *http)
{
    for (size_t i = 0; i < http->options.n_routes; i++) {
        const struct route_path *path = &http->routes[i]->path;
        if (path->has_parameters && path->shape.len == 1) {
            return true;
        }
    }
    return false;
}

bool http_has_root_route(const struct chassis_http *http)
{
    size_t n = http->options.n_routes;
    return n != 0 && (is_root(http->routes[n - 1]) || takes_top_names(http));
}

/* A folder at "/" fits every path. A call of an unknown RPC must still get 404, not 405. */
static bool is_post_past_root_folder(const struct http_exchange *x)
{
    size_t rank;
    if (!http_has_method(x, "POST") || x->path[1] == '\0') {
        return false;
    }
    const struct http_route *r = find(x, "GET", &rank);
    return r != NULL && is_root_folder(r);
}

static enum http_guard select_guard(const struct chassis_http_route *route)
{
    if (route->any_origin) {
        return HTTP_GUARD_NEVER;
    }
    if (route->method == http_upgrade_method) {
        return HTTP_GUARD_SOCKET;
    }
    return route->handle == http_form_mark ? HTTP_GUARD_ALWAYS : HTTP_GUARD_BY_SCOPE;
}

static void assign_route(struct http_exchange *x, const struct http_route *r)
{
    x->route = r;
    x->in_root_folder = is_root_folder(r);
    x->lasts = r->route.lasting;
    x->is_private = r->route.scope != NULL && r->route.method != http_upgrade_method;
    x->guard = select_guard(&r->route);
    x->deliver = deliver;
    x->rpc = r->registered;
    if (r->path.has_parameters) {
        route_path_match(&r->path, http_sent_path(x), &x->parameters);
    }
}

static bool lacks_handshake(const struct http_exchange *x, const struct http_route *r)
{
    return r != NULL && r->route.method == http_upgrade_method && http_header(x, "Upgrade") == NULL;
}

enum http_match http_route_match(struct http_exchange *x)
{
    size_t rank;
    const struct http_route *r = select_route(x, &rank);
    if (rank == 0 || (r == NULL && is_post_past_root_folder(x))) {
        return HTTP_MATCH_NONE;
    }
    if (r == NULL || lacks_handshake(x, r)) {
        return HTTP_MATCH_PATH;
    }
    assign_route(x, r);
    return HTTP_MATCH_WHOLE;
}

bool http_route_select_folder(struct http_exchange *x)
{
    for (size_t i = 0; i < x->http->options.n_routes; i++) {
        const struct http_route *r = x->http->routes[i];
        if (r->route.method == http_unary_get && path_fits(r, x)) {
            assign_route(x, r);
            return true;
        }
    }
    return false;
}

bool http_route_refuse_handshake(struct http_exchange *x, enum http_result *ret_result)
{
    size_t rank;
    const struct http_route *r = select_route(x, &rank);
    if (!lacks_handshake(x, r)) {
        return false;
    }
    const struct http_upgrade *upgrade = r->route.data;
    x->rpc = x->rpc != NULL ? x->rpc : r->registered;
    *ret_result = upgrade->check(x);
    return true;
}

enum http_result http_route_accept(struct http_exchange *x)
{
    const struct http_route *r = x->route;
    if (r->route.method == http_upgrade_method) {
        return accept_upgrade(x);
    }
    if (r->route.piece != NULL) {
        return accept_upload(x);
    }
    size_t limit = x->http->options.body_bytes_max;
    x->body_max = x->rpc->request_bytes_max < limit ? x->rpc->request_bytes_max : limit;
    return http_check_length(x, x->body_max);
}

const char *http_route_path(const struct chassis_call *call)
{
    return of(call)->route->route.path;
}
