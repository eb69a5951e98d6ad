#include "fuse/control_plane/effects.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/view.h"
#include "fuse/control_plane/match.h"

/* The headers of the route and of each target, and a few lines more. */
enum { EFFECTS_MAX = (FUSE_LIST_MAX + 1) * 6 * FUSE_LIST_MAX + 4 * FUSE_LIST_MAX };

struct telling {
    const struct fuse_request *request;
    const struct fuse_entrance *entrance;
    struct chassis_arena *arena;
    struct fuse_effects effects;
};

static void CHASSIS_PRINTF(3, 4)
    tell(struct telling *t, const char *filter, const char *format, ...)
{
    char text[2400];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    t->effects.items[t->effects.n++] =
        (struct fuse_effect){filter, chassis_arena_strdup(t->arena, text)};
}

/* The last one, as HAProxy takes it. NULL = absent. */
static const char *header_of(const struct fuse_request *request, const char *name)
{
    for (unsigned i = request->n_headers; i > 0; i--) {
        if (strcmp(request->headers[i - 1].name, name) == 0) {
            return request->headers[i - 1].value;
        }
    }
    return NULL;
}

static const char *location_of(struct telling *t, const struct fuse_redirect *to)
{
    const struct fuse_entrance *entrance = t->entrance;
    const char *proto = header_of(t->request, "x-forwarded-proto");
    bool tls = proto != NULL ? strcmp(proto, "https") == 0 : entrance->tls;
    int port = fuse_redirect_port(to, entrance);
    struct chassis_buf url = {0};
    struct fuse_look look;
    fuse_look_init(&look, t->request);
    chassis_buf_printf(&url, "%s://%s",
                       *to->scheme != '\0' ? to->scheme
                       : tls               ? "https"
                                           : "http",
                       *to->host != '\0'              ? to->host
                       : port == FUSE_PORT_OF_REQUEST ? t->request->host
                                                      : look.host);
    if (port > 0) {
        chassis_buf_printf(&url, ":%d", port);
    }
    fuse_path_change_apply(&to->path, t->request->path, &url);
    const char *location = chassis_arena_text(t->arena, chassis_buf_view(&url));
    fuse_look_fini(&look);
    chassis_buf_fini(&url);
    return location;
}

static void redirect(struct telling *t, const struct fuse_redirect *to)
{
    t->effects.status = to->status;
    t->effects.location = location_of(t, to);
}

static void tell_changes(struct telling *t, const char *filter, const struct fuse_header_changes *c)
{
    for (unsigned i = 0; i < c->n_set; i++) {
        tell(t, filter, "set %s: %s", c->set[i].name, c->set[i].value);
    }
    for (unsigned i = 0; i < c->n_add; i++) {
        tell(t, filter, "add %s: %s", c->add[i].name, c->add[i].value);
    }
    for (unsigned i = 0; i < c->n_remove; i++) {
        tell(t, filter, "remove %s", c->remove[i]);
    }
}

static void tell_cors_header(struct telling *t, const char *name, const char *value,
                             const char *asked)
{
    value = asked != NULL && strcmp(value, "*") == 0 ? header_of(t->request, asked) : value;
    if (value != NULL && *value != '\0') {
        tell(t, "cors", "set access-control-%s: %.2048s", name, value);
    }
}

/* True for a preflight request, which the proxy answers. */
static bool tell_cors(struct telling *t, const struct fuse_cors *cors)
{
    const char *origin = header_of(t->request, "origin");
    bool preflight = origin != NULL && strcmp(t->request->method, "OPTIONS") == 0 &&
                     header_of(t->request, "access-control-request-method") != NULL;
    if (origin == NULL || !fuse_cors_allows(cors, origin)) {
        tell(t, "cors", origin == NULL ? "the request has no origin" : "its origin is not allowed");
        return preflight;
    }
    tell_cors_header(t, "allow-origin", origin, NULL);
    tell_cors_header(t, "allow-credentials", cors->credentials ? "true" : "", NULL);
    tell_cors_header(t, "expose-headers", cors->expose_headers, NULL);
    if (preflight) {
        tell_cors_header(t, "allow-methods", cors->methods, "access-control-request-method");
        tell_cors_header(t, "allow-headers", cors->headers, "access-control-request-headers");
        tell(t, "cors", "set access-control-max-age: %llu", (unsigned long long)cors->max_age_s);
    }
    return preflight;
}

/* False if the client is refused. */
static bool tell_allowed(struct telling *t, const struct fuse_filters *f, const char *client)
{
    if (client == NULL) {
        tell(t, "allow_addresses", "the last entry of x-forwarded-for is no address");
        return false;
    }
    if (client[0] == '\0') {
        tell(t, "allow_addresses", "clients outside %s/%u%s get 403", f->allowed[0].address,
             f->allowed[0].bits, f->n_allowed > 1 ? " and its other networks" : "");
        return true;
    }
    bool allowed = ip_networks_have(f->allowed, f->n_allowed, client);
    tell(t, "allow_addresses", "%s is %sallowed", client, allowed ? "" : "not ");
    return allowed;
}

static void tell_rate_limit(struct telling *t, const struct fuse_rate_limit *limit)
{
    static const char *const keys[] = {"of all clients together", "of each client's address",
                                       "for each value of "};
    tell(t, "rate_limit", "%u in %g s %s%s, then 429", (unsigned)limit->requests,
         (double)limit->per_ms / 1000, keys[limit->key], limit->header);
}

static const char *place_of(struct telling *t, const struct fuse_target *to)
{
    return *to->service != '\0' ? to->service
                                : chassis_arena_printf(t->arena, "%s:%u", to->host, to->port);
}

static void tell_auth(struct telling *t, const struct fuse_auth *auth)
{
    const char *server = place_of(t, &auth->server);
    if (auth->grpc) {
        tell(t, "external_auth", "Envoy asks %s by gRPC; HAProxy cannot, and answers 503", server);
    } else {
        tell(t, "external_auth", "%s must answer %s to %s %s%s", server,
             auth->allows_2xx ? "2xx" : "200", t->request->method, auth->path_prefix,
             t->request->path);
    }
    if (auth->forwards_cookies) {
        tell(t, "external_auth", "the client gets the cookies that it sets");
    }
    if (auth->body_bytes_max != 0) {
        tell(t, "external_auth", "it gets the body; more than %u bytes get 413",
             (unsigned)auth->body_bytes_max);
    }
    struct chassis_buf names = {0};
    for (unsigned i = 0; i < auth->n_response_headers; i++) {
        chassis_buf_printf(&names, " %s", auth->response_headers[i]);
    }
    if (names.len != 0) {
        tell(t, "external_auth", "copied from its answer:%s", (const char *)names.data);
    }
    chassis_buf_fini(&names);
}

static void tell_removed(struct telling *t, struct fuse_header_names removed)
{
    struct chassis_buf names = {0};
    for (unsigned i = 0; i < removed.n; i++) {
        chassis_buf_printf(&names, " %s", removed.items[i]);
    }
    if (names.len != 0) {
        tell(t, "request_headers", "remove what another route's login sets for this target:%s",
             (const char *)names.data);
    }
    chassis_buf_fini(&names);
}

static void tell_action(struct telling *t, const struct fuse_target_action *action, unsigned i)
{
    const char *filter = chassis_arena_printf(t->arena, "targets[%u].%s", i,
                                              action->redirect.status != 0  ? "redirect"
                                              : action->respond.status != 0 ? "respond"
                                                                            : "rewrite");
    if (action->redirect.status != 0) {
        tell(t, filter, "%u %s", action->redirect.status, location_of(t, &action->redirect));
    }
    if (action->respond.status != 0) {
        tell(t, filter, "%u%s%s", action->respond.status, *action->respond.body != '\0' ? " " : "",
             action->respond.body);
    }
    if (*action->rewrite_host != '\0') {
        tell(t, filter, "host %s", action->rewrite_host);
    }
    if (action->rewrite_path.kind != FUSE_PATH_STAYS) {
        struct chassis_buf path = {0};
        fuse_path_change_apply(&action->rewrite_path, t->request->path, &path);
        tell(t, filter, "path %s", (const char *)path.data);
        chassis_buf_fini(&path);
    }
}

static void tell_forwarding(struct telling *t, const struct fuse_route *route)
{
    const struct fuse_filters *f = route->filters;
    t->effects.host = f->rewrite_host;
    for (unsigned i = 0; f->of_targets != NULL && i < route->n_targets; i++) {
        if (f->actions != NULL) {
            tell_action(t, &f->actions[i], i);
        }
        tell_changes(t, chassis_arena_printf(t->arena, "targets[%u].request_headers", i),
                     &f->of_targets[i].request);
        tell_changes(t, chassis_arena_printf(t->arena, "targets[%u].response_headers", i),
                     &f->of_targets[i].response);
    }
    tell_changes(t, "request_headers", &f->headers.request);
    if (*f->sticky.cookie != '\0') {
        tell(t, "sticky", "the cookie %s names the instance; the proxy sets it", f->sticky.cookie);
    }
    for (unsigned i = 0; i < f->n_mirrors; i++) {
        tell(t, "mirror", "%g%% are copied to %s, but not by HAProxy",
             f->mirrors[i].millionths / 1e4, place_of(t, &f->mirrors[i].target));
    }
    if (f->compress) {
        const char *accepted = header_of(t->request, "accept-encoding");
        tell(t, "compress",
             accepted != NULL && strstr(accepted, "gzip") != NULL
                 ? "gzip, if the response is text"
                 : "gzip, but only for a request whose accept-encoding has it");
    }
}

struct fuse_effects fuse_effects_of(const struct fuse_route *route,
                                    const struct fuse_request *request,
                                    const struct fuse_entrance *entrance, const char *client,
                                    const struct fuse_logins *logins, struct chassis_arena *arena)
{
    struct telling t = {request, entrance, arena, {.location = "", .body = "", .host = ""}};
    if (route == NULL && entrance->https_port != 0) {
        struct fuse_redirect to = fuse_redirect_to_https(entrance);
        redirect(&t, &to);
    }
    if (route == NULL) {
        return t.effects;
    }
    const struct fuse_filters *f = route->filters;
    t.effects.items = chassis_arena_alloc(arena, EFFECTS_MAX * sizeof *t.effects.items);
    if (f->n_allowed != 0 && !tell_allowed(&t, f, client)) {
        t.effects.status = 403;
        return t.effects;
    }
    bool preflight = f->cors.n_origins != 0 && tell_cors(&t, &f->cors);
    if (!preflight && f->rate_limit.requests != 0) {
        tell_rate_limit(&t, &f->rate_limit);
    }
    if (!preflight && f->body_bytes_max != 0) {
        tell(&t, "max_body_bytes", "a body of more than %u bytes gets 413",
             (unsigned)f->body_bytes_max);
    }
    if (!preflight) {
        tell_removed(&t, fuse_logins_list_removed(logins, route, arena));
    }
    if (!preflight && f->auth != NULL) {
        tell_auth(&t, f->auth);
    }
    if (preflight) {
        t.effects.status = 200;
    } else if (f->redirect.status != 0) {
        redirect(&t, &f->redirect);
    } else if (f->respond.status != 0) {
        t.effects.status = f->respond.status;
        t.effects.body = f->respond.body;
    } else {
        tell_forwarding(&t, route);
    }
    tell_changes(&t, "response_headers", &f->headers.response);
    return t.effects;
}
