/* dctl routes add, validate: from files and options to Fuse. */
#include "cli/connect.h"
#include "route_await.h"
#include "route_batch.h"

typedef Core__ControlPlane__Networking__V1__AddRouteRequest add_request;

/* What has become of the routes of one command. */
struct batch {
    struct dctl_routes routes;
    struct dctl_node *list; /* for json and yaml */
    struct dctl_added_route *added;
    size_t n_added;
    struct dctl_guarded_routes guarded;
    bool omits_warnings;
};

static const char *name_of(const route_message *route)
{
    return route->name[0] != '\0' ? route->name : "(no name)";
}

/* A row for json and yaml, lines for people. */
static void show_problems(struct dctl *d, struct dctl_node *list, const add_response *res)
{
    bool ok = dctl_route_is_accepted(res);
    const char *name = res->name;
    if (d->format == DCTL_TABLE) {
        for (size_t i = 0; i < res->n_problems; i++) {
            dctl_printf(d->err, "dctl: route '%s': %s: %s\n", name, ok ? "warning" : "error",
                        res->problems[i]);
        }
        if (!ok && res->n_problems == 0) {
            dctl_printf(d->err, "dctl: route '%s': refused\n", name);
        }
        return;
    }
    dctl_add(list, NULL, dctl_message_node(&d->arena, res));
}

/* A Fuse before 0.6.0 would drop these fields without a word. It lacks the method that came with them. */
static int refuse_old_fuse(struct dctl *d, const struct dctl_routes *routes,
                           struct chassis_error *err)
{
    const route_message *route = NULL;
    for (size_t i = 0; i < routes->n && route == NULL; i++) {
        const route_message *r = routes->items[i];
        route = r->certificate[0] != '\0' || dctl_route_is_guarded(r) ? r : NULL;
    }
    if (route == NULL) {
        return 0;
    }
    Draft__Routing__V1__ListCertificatesRequest req =
        DRAFT__ROUTING__V1__LIST_CERTIFICATES_REQUEST__INIT;
    Draft__Routing__V1__ListCertificatesResponse *res;
    struct chassis_error failure = {0};
    if (DCTL_READ(d, routing_list_certificates, &req, &res, &failure) != CHASSIS_UNIMPLEMENTED) {
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "route '%s': this Fuse is too old for certificate, allow_addresses and "
        "max_body_bytes: upgrade it",
        name_of(route));
}

static int add_one(struct dctl *d, route_message *route, bool more, struct batch *b)
{
    struct chassis_error err = {0};
    add_request req = CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_REQUEST__INIT;
    add_response *res;
    dctl_route_mark(d, route, true); /* the call may go to another Fuse than was asked */
    req.route = route;
    req.more_follow = more;
    if (dctl_flag(d, "expect")) {
        req._expected_version_case =
            CORE__CONTROL_PLANE__NETWORKING__V1__ADD_ROUTE_REQUEST___EXPECTED_VERSION_EXPECTED_VERSION;
        req.expected_version = dctl_number(d, "expect", 0);
    }
    const route_message *before = dctl_find_route(d, route->name);
    if (DCTL_WRITE(d, networking_add_route, &req, &res, &err) != 0) {
        chassis_error_wrap(&err, "route '%s'", name_of(route));
        return dctl_fail(d, &err);
    }
    res->name = res->name[0] != '\0' ? res->name : (char *)(uintptr_t)name_of(route);
    b->added[b->n_added++] = (struct dctl_added_route){route, before, res};
    if (!dctl_route_is_accepted(res)) {
        return DCTL_FAILED;
    }
    if (d->format == DCTL_TABLE) {
        dctl_printf(d->out, "%s  version %llu\n", res->name, (unsigned long long)res->version);
    }
    dctl_warn_of_dropped_guards(d, before, route);
    if (dctl_route_has_guard(d, route)) {
        b->guarded.items[b->guarded.n++] = (struct dctl_awaited_route){res->name, res->version};
    }
    return DCTL_OK;
}

/* Validates a route at Fuse. With `diff`, also shows what would change. */
static int try_one(struct dctl *d, route_message *route, bool diff, struct batch *b)
{
    struct chassis_error err = {0};
    Draft__Routing__V1__ValidateRequest req = DRAFT__ROUTING__V1__VALIDATE_REQUEST__INIT;
    Draft__Routing__V1__GetRouteRequest get = DRAFT__ROUTING__V1__GET_ROUTE_REQUEST__INIT;
    Draft__Routing__V1__ValidateResponse *res = NULL;
    route_state *present = NULL;
    struct dctl_node *changes = NULL;
    req.route = route;
    get.name = route->name;
    int rc = DCTL_READ(d, routing_validate, &req, &res, &err);
    if (rc == 0 && diff && route->name[0] != '\0') {
        rc = DCTL_READ(d, routing_get_route, &get, &present, &err);
        rc = rc == CHASSIS_NOT_FOUND ? 0 : rc;
    }
    if (rc == 0 && diff) {
        dctl_route_mark(d, route, false);
        dctl_route_mark(d, present != NULL ? present->route : NULL, false);
        const struct dctl_node *was = present != NULL && present->route != NULL
                                          ? dctl_message_input(&d->arena, present->route)
                                          : NULL;
        changes = dctl_node_diff(d, was, dctl_message_input(&d->arena, route));
    }
    if (rc != 0) {
        chassis_error_wrap(&err, "route '%s'", name_of(route));
        return dctl_fail(d, &err);
    }
    b->omits_warnings |= dctl_remove_outdated_warnings(d, &b->routes, res);
    bool refused = dctl_print_problems(d, name_of(route), res->problems, res->n_problems);
    if (d->format != DCTL_TABLE) {
        struct dctl_node *row = dctl_add(b->list, NULL, dctl_message_node(&d->arena, res));
        dctl_add_text(&d->arena, row, "name", route->name);
        dctl_add_bool(&d->arena, row, "accepted", !refused);
        if (diff) {
            dctl_add_bool(&d->arena, row, "new", present == NULL);
            dctl_add(row, "changes", changes);
        }
    } else {
        dctl_printf(d->out, "%s  %s%s\n", name_of(route),
                    refused                  ? "would be refused"
                    : !diff                  ? "valid"
                    : present == NULL        ? "would be new"
                    : changes->first == NULL ? "would stay as it is"
                                             : "would change",
                    diff && !refused ? " (dry run)" : "");
        if (diff && changes->first != NULL) {
            dctl_print_table(d, changes, DCTL_DIFF_COLUMNS);
        }
    }
    return refused ? DCTL_FAILED : DCTL_OK;
}

static void show_batch(struct dctl *d, const struct batch *b)
{
    dctl_refresh_warnings(d, b->added, b->n_added);
    for (size_t i = 0; i < b->n_added; i++) {
        show_problems(d, b->list, b->added[i].answer);
    }
    if (b->omits_warnings) {
        dctl_printf(d->err, "dctl: warning: the changed routes of this file are compared with each "
                            "other only when they are added\n");
    }
    if (d->format != DCTL_TABLE && b->list->first != NULL) {
        dctl_print(d, b->list, NULL);
    }
}

static int for_each(struct dctl *d, const char *name, bool validate, struct chassis_error *err)
{
    struct dctl_routes routes = {0};
    bool diff = !validate && dctl_flag(d, "dry-run");
    int code = dctl_routes_given(d, name, &routes, err);
    if (code != 0) {
        return code;
    }
    if (!dctl_connect(d, &networking_add_route_method, err) ||
        refuse_old_fuse(d, &routes, err) != 0) {
        return err->code;
    }
    struct batch b = {.routes = routes,
                      .list = dctl_list(&d->arena),
                      .added = chassis_arena_alloc(&d->arena, (routes.n + 1) * sizeof *b.added),
                      .guarded.items =
                          chassis_arena_alloc(&d->arena, (routes.n + 1) * sizeof *b.guarded.items)};
    for (size_t i = 0; i < routes.n; i++) {
        int one = validate || diff ? try_one(d, routes.items[i], diff, &b)
                                   : add_one(d, routes.items[i], i + 1 < routes.n, &b);
        code = one > code ? one : code;
        if (one == DCTL_UNAVAILABLE) {
            break; /* the remaining routes would fail too */
        }
    }
    show_batch(d, &b);
    int confirmed = dctl_confirm_guards(d, &b.guarded);
    return confirmed > code ? confirmed : code;
}

static int cmd_add(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    return for_each(d, argc != 0 ? argv[0] : NULL, false, err);
}

static int cmd_validate(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    return for_each(d, argc != 0 ? argv[0] : NULL, true, err);
}

/* clang-format off */
#define ROUTE \
    {"file", 'f', DCTL_FILE, "FILE", \
     "Routes as YAML (several documents) or JSON instead; - = standard input.", NULL, false}, \
    {"host", 0, DCTL_STRING, "HOST", "Only requests for it: a name, *.suffix, or * (default).", \
     NULL, false}, \
    {"prefix", 0, DCTL_STRING, "PATH", "Paths that begin so.", NULL, false}, \
    {"path-prefix", 0, DCTL_STRING, "PATH", \
     "This path and all below it, by whole segments.", NULL, false}, \
    {"path", 0, DCTL_STRING, "PATH", "Exactly this path.", NULL, false}, \
    {"regex", 0, DCTL_STRING, "REGEX", "Paths that match as a whole.", NULL, false}, \
    {"grpc", 0, DCTL_STRING, "SERVICE[/METHOD]", "gRPC calls of it; sets --http2.", NULL, false}, \
    {"method", 0, DCTL_STRING, "METHOD", "Only GET, POST, …; several: any.", NULL, true}, \
    {"header", 'H', DCTL_STRING, "NAME[: VALUE]", "Only with this request header.", NULL, true}, \
    {"service", 's', DCTL_STRING, "NAME[=WEIGHT]", \
     "To the instances registered under this name; several share by weight (1).", NULL, true}, \
    {"address", 0, DCTL_STRING, "HOST:PORT[=WEIGHT]", \
     "To a fixed address; with https:// before it, by TLS.", NULL, true}, \
    {"http2", 0, DCTL_FLAG, NULL, "Speak HTTP/2 to the targets (gRPC does).", NULL, false}, \
    {"priority", 0, DCTL_STRING, "N", "Higher goes first: -1000 to 1000 (0).", NULL, false}, \
    {"rewrite", 0, DCTL_STRING, "PATH", "Replaces the matched prefix or path.", NULL, false}, \
    {"request-timeout", 0, DCTL_DURATION, "TIME", "Of a whole request (none).", NULL, false}, \
    {"group", 0, DCTL_STRING, "GROUP", "Only for proxies of this node group.", NULL, true}, \
    {"listener", 0, DCTL_STRING, "NAME", "Only on this listener.", NULL, true}, \
    {"gateway-api", 0, DCTL_FLAG, NULL, \
     "Rank it, and fall back to it, as the Gateway API says.", NULL, false}, \
    {"public", 0, DCTL_FLAG, NULL, \
     "It is meant to lack the guards of other routes to its target: do not warn.", NULL, false}, \
    {"rewrite-path", 0, DCTL_STRING, "PATH", \
     "Replaces the whole path.", NULL, false}, \
    {"rewrite-host", 0, DCTL_STRING, "HOST", \
     "Replaces the header Host.", NULL, false}, \
    {"set-header", 0, DCTL_STRING, "NAME: VALUE", \
     "Replaces a header of the request.", NULL, true}, \
    {"add-header", 0, DCTL_STRING, "NAME: VALUE", \
     "Adds a header to the request.", NULL, true}, \
    {"remove-header", 0, DCTL_STRING, "NAME", \
     "Removes a header from the request.", NULL, true}, \
    {"set-response-header", 0, DCTL_STRING, "NAME: VALUE", \
     "Replaces a header of the response.", NULL, true}, \
    {"add-response-header", 0, DCTL_STRING, "NAME: VALUE", \
     "Adds a header to the response.", NULL, true}, \
    {"remove-response-header", 0, DCTL_STRING, "NAME", \
     "Removes a header from the response.", NULL, true}, \
    {"redirect-scheme", 0, DCTL_STRING, "SCHEME", \
     "Redirect to http or https, instead of targets.", NULL, false}, \
    {"redirect-host", 0, DCTL_STRING, "HOST", \
     "Redirect to this host.", NULL, false}, \
    {"redirect-port", 0, DCTL_NUMBER, "PORT", \
     "Redirect to this port.", NULL, false}, \
    {"redirect-path", 0, DCTL_STRING, "PATH", \
     "Redirect to this path.", NULL, false}, \
    {"redirect-prefix", 0, DCTL_STRING, "PATH", \
     "Redirect with this in the place of --path-prefix.", NULL, false}, \
    {"redirect-status", 0, DCTL_NUMBER, "STATUS", \
     "301, 302 (default), 303, 307 or 308.", NULL, false}, \
    {"respond", 0, DCTL_NUMBER, "STATUS", \
     "Answer with this status, instead of targets.", NULL, false}, \
    {"respond-body", 0, DCTL_STRING, "TEXT", \
     "The body of that answer.", NULL, false}, \
    {"respond-type", 0, DCTL_STRING, "TYPE", \
     "Its content type (text/plain).", NULL, false}, \
    {"cors-origin", 0, DCTL_STRING, "ORIGIN", \
     "Pages of this origin may call; * = all.", NULL, true}, \
    {"cors-method", 0, DCTL_STRING, "METHOD", \
     "A method that they may use.", NULL, true}, \
    {"cors-header", 0, DCTL_STRING, "NAME", \
     "A header that they may send.", NULL, true}, \
    {"cors-expose", 0, DCTL_STRING, "NAME", \
     "A header that they may read.", NULL, true}, \
    {"cors-credentials", 0, DCTL_FLAG, NULL, \
     "They may send cookies.", NULL, false}, \
    {"cors-max-age", 0, DCTL_DURATION, "TIME", \
     "How long browsers remember that (5s).", NULL, false}, \
    {"rate-limit", 0, DCTL_STRING, "REQUESTS/TIME", \
     "Such as 100/1s; further requests get 429.", NULL, false}, \
    {"rate-limit-by", 0, DCTL_STRING, "KEY", \
     "Count for each address, or for each value of header:NAME.", NULL, false}, \
    {"auth", 0, DCTL_STRING, "NAME|HOST:PORT", \
     "Ask it whether a request may pass; with https:// before an address, by TLS.", NULL, false}, \
    {"auth-prefix", 0, DCTL_STRING, "PATH", \
     "Put before the path that it gets.", NULL, false}, \
    {"auth-send", 0, DCTL_STRING, "NAME", \
     "A header that it gets besides Authorization.", NULL, true}, \
    {"auth-copy", 0, DCTL_STRING, "NAME", \
     "A header of its answer that the target gets.", NULL, true}, \
    {"auth-2xx", 0, DCTL_FLAG, NULL, \
     "Any status from 200 to 299 lets the request pass; not in Envoy.", NULL, false}, \
    {"auth-cookies", 0, DCTL_FLAG, NULL, \
     "The client gets the cookies that it sets when it lets a request pass.", NULL, false}, \
    {"auth-grpc", 0, DCTL_FLAG, NULL, \
     "It speaks Envoy's gRPC protocol; not in HAProxy.", NULL, false}, \
    {"allow", 0, DCTL_STRING, "NETWORK", \
     "Only clients at this address or in this network (10.0.0.0/8); others get 403.", NULL, true}, \
    {"max-body", 0, DCTL_SIZE, "SIZE", \
     "A request with a larger body gets 413.", NULL, false}, \
    {"certificate", 0, DCTL_STRING, "auto", \
     "Obtain a certificate for --host by ACME, and renew it; not in Envoy.", NULL, false}, \
    {"sticky", 0, DCTL_STRING, "COOKIE", \
     "Keep a client at its instance by this cookie.", NULL, false}, \
    {"mirror", 0, DCTL_STRING, "NAME[=PERCENT]", \
     "Copy requests to this service; not in HAProxy.", NULL, true}, \
    {"compress", 0, DCTL_FLAG, NULL, \
     "Compress responses that are text.", NULL, false}
static const struct dctl_option routes_add_options[] = {
    ROUTE,
    {"expect", 0, DCTL_NUMBER, "VERSION", "Only if the route is at this version; 0 = is new.",
     NULL, false},
    {"dry-run", 0, DCTL_FLAG, NULL,
     "Change nothing: say what Fuse would, and what would differ.", NULL, false},
    DCTL_WITHOUT_FUSE,
    {0},
};
static const struct dctl_option routes_validate_options[] = {ROUTE, {0}};

const struct dctl_command dctl_route_add_commands[] = {
    {"routes add", "[NAME]", "Create or replace routes.",
     "dctl routes add api --prefix /api/ --service shop=90 --service shop-next=10\n"
     "dctl routes get api -o yaml > api.yaml; dctl routes add -f api.yaml\n"
     "Warnings and what is wrong are told with the name of the field. Each route stands alone:\n"
     "of a file, those that are accepted are in force. A route with a guard is awaited at every\n"
     "Fuse for up to 20 s, and the exit code is 1 if one lacks it.", 0, 1, routes_add_options, cmd_add},
    {0},
};

const struct dctl_command dctl_routes_validate_commands[] = {
    {"routes validate", "[NAME]", "What routes add would say; changes nothing.", NULL, 0, 1,
     routes_validate_options, cmd_validate},
    {0},
};
/* clang-format on */
