#include "fuse/control_plane/route.h"

#include <limits.h>
#include <stdlib.h>

#include "base/assert.h"
#include "fuse/control_plane/filters.h"
#include "fuse/control_plane/regex.h"
#include "platform/local_route.h"

/* ---- copying: arrays first, then the encoded bytes, then texts, in one allocation ---- */

struct copy {
    struct fuse_route *route; /* NULL while measuring */
    uint8_t *arrays;
    char *texts;
    size_t arrays_len, texts_len;
};

static size_t aligned(size_t len)
{
    return (len + 7) & ~(size_t)7;
}

static void copy_text(struct copy *c, const char **text)
{
    if (*text == NULL || **text == '\0') {
        if (c->route != NULL) {
            *text = "";
        }
        return;
    }
    size_t len = strlen(*text) + 1;
    c->texts_len += len;
    if (c->route != NULL) {
        *text = memcpy(c->texts, *text, len);
        c->texts += len;
    }
}

/* Returns the writable copy of an array, or NULL while measuring. */
static void *copy_array(struct copy *c, const void *array, size_t len)
{
    c->arrays_len += aligned(len);
    if (c->route == NULL || len == 0) {
        return NULL;
    }
    void *here = memcpy(c->arrays, array, len);
    c->arrays += aligned(len);
    return here;
}

static void copy_list(struct copy *c, const char *const **list, unsigned n)
{
    const char **copied = copy_array(c, *list, n * sizeof **list);
    for (unsigned i = 0; i < n; i++) {
        const char *text = (*list)[i];
        copy_text(c, copied != NULL ? &copied[i] : &text);
    }
    if (c->route != NULL) {
        *list = copied;
    }
}

static void copy_matches(struct copy *c, const struct fuse_named_match **matches, unsigned n)
{
    struct fuse_named_match *copied = copy_array(c, *matches, n * sizeof **matches);
    for (unsigned i = 0; i < n; i++) {
        struct fuse_named_match match = (*matches)[i];
        copy_text(c, copied != NULL ? &copied[i].name : &match.name);
        copy_text(c, copied != NULL ? &copied[i].value.text : &match.value.text);
    }
    if (c->route != NULL) {
        *matches = copied;
    }
}

static void copy_targets(struct copy *c, const struct fuse_target **targets, unsigned n)
{
    struct fuse_target *copied = copy_array(c, *targets, n * sizeof **targets);
    for (unsigned i = 0; i < n; i++) {
        struct fuse_target target = (*targets)[i];
        copy_text(c, copied != NULL ? &copied[i].service : &target.service);
        copy_text(c, copied != NULL ? &copied[i].host : &target.host);
        copy_text(c, copied != NULL ? &copied[i].tls_name : &target.tls_name);
    }
    if (c->route != NULL) {
        *targets = copied;
    }
}

/* Copies everything a route points to. `r` is the new route, or a temporary while measuring. */
static void copy_parts(struct copy *c, struct fuse_route *r)
{
    copy_matches(c, &r->headers, r->n_headers);
    copy_matches(c, &r->queries, r->n_queries);
    copy_targets(c, &r->targets, r->n_targets);
    copy_list(c, &r->methods, r->n_methods);
    copy_list(c, &r->listeners, r->n_listeners);
    copy_list(c, &r->groups, r->n_groups);
    void *encoded = copy_array(c, r->encoded.data, r->encoded.len);
    if (c->route != NULL) {
        r->encoded.data = encoded;
    }
    copy_text(c, &r->name);
    copy_text(c, &r->host);
    copy_text(c, &r->path);
    copy_text(c, &r->prefix_rewrite);
    copy_text(c, &r->hash_name);
}

static struct fuse_route *copy_route(const struct fuse_route *from)
{
    struct copy c = {0};
    struct fuse_route measured = *from;
    copy_parts(&c, &measured);
    size_t head = aligned(sizeof *from), arrays_len = c.arrays_len, texts_len = c.texts_len;
    uint8_t *memory = chassis_base_alloc(head + arrays_len + texts_len);
    struct fuse_route *route = (struct fuse_route *)(void *)memory;
    *route = *from;
    c = (struct copy){
        .route = route, .arrays = memory + head, .texts = (char *)memory + head + arrays_len};
    copy_parts(&c, route);
    CHASSIS_ASSERT(c.arrays_len == arrays_len && c.texts_len == texts_len);
    if (*route->host == '\0') {
        route->host = "*";
    }
    if (route->path_kind == FUSE_PATH_PREFIX && *route->path == '\0') {
        route->path = "/";
    }
    route->filters = route->filters != NULL ? route->filters : &fuse_no_filters;
    route->closed = NULL;
    route->invalid = NULL;
    route->refs = 1;
    return route;
}

/* A regular expression may be what a proxy has refused, so the closed form matches without any. Envoy
 * needs one for an inverted query parameter too. */
static struct fuse_route *closed_form(const struct fuse_route *route)
{
    struct fuse_named_match headers[FUSE_LIST_MAX + 1], queries[FUSE_LIST_MAX];
    bool by_regex = route->path_kind == FUSE_PATH_REGEX;
    struct fuse_route draft = {
        .name = route->name,
        .host = route->host,
        .path_kind = by_regex ? FUSE_PATH_PREFIX : route->path_kind,
        .path = by_regex ? "/" : route->path,
        .grpc = route->grpc,
        .by_segments = route->by_segments,
        .methods = route->methods,
        .n_methods = route->n_methods,
        .headers = headers,
        .queries = queries,
        .gateway_api = route->gateway_api,
        .automatic_certificate = route->automatic_certificate,
        .priority = route->priority,
        .filters = &fuse_closed_filters,
        .listeners = route->listeners,
        .n_listeners = route->n_listeners,
        .groups = route->groups,
        .n_groups = route->n_groups,
    };
    for (unsigned i = 0; i < route->n_headers; i++) {
        if (route->headers[i].value.kind != FUSE_MATCH_REGEX) {
            headers[draft.n_headers++] = route->headers[i];
        }
    }
    for (unsigned i = 0; i < route->n_queries; i++) {
        if (route->queries[i].value.kind != FUSE_MATCH_REGEX && !route->queries[i].value.invert) {
            queries[draft.n_queries++] = route->queries[i];
        }
    }
    struct fuse_route *closed = copy_route(&draft);
    closed->closed = closed;
    return closed;
}

struct fuse_route *fuse_route_new(const struct fuse_route *from)
{
    struct fuse_route *route = copy_route(from);
    route->closed = fuse_route_has_access_control(route) ? closed_form(route) : NULL;
    return route;
}

void fuse_route_make_substitute(struct fuse_route *route, const char *cause, bool widened)
{
    CHASSIS_ASSERT(route->refs == 1 && route->closed == NULL);
    route->invalid = chassis_base_strdup(cause);
    route->widened = widened;
    route->closed = closed_form(route);
}

/* ---- lifecycle ---- */

struct fuse_route *fuse_route_ref(const struct fuse_route *route)
{
    struct fuse_route *r = (struct fuse_route *)(uintptr_t)route; /* only the count changes */
    uint32_t before = __atomic_fetch_add(&r->refs, 1, __ATOMIC_RELAXED);
    CHASSIS_ASSERT(before != 0);
    return r;
}

void fuse_route_free_parts(const struct fuse_route *route)
{
    fuse_filters_free(route->filters);
    fuse_regex_free(route->path_regex);
    for (unsigned i = 0; i < route->n_headers; i++) {
        fuse_regex_free(route->headers[i].value.regex);
    }
    for (unsigned i = 0; i < route->n_queries; i++) {
        fuse_regex_free(route->queries[i].value.regex);
    }
}

void fuse_route_unref(const struct fuse_route *route)
{
    struct fuse_route *r = (struct fuse_route *)(uintptr_t)route;
    if (r == NULL) {
        return;
    }
    uint32_t before = __atomic_fetch_sub(&r->refs, 1, __ATOMIC_ACQ_REL);
    CHASSIS_ASSERT(before != 0);
    if (before == 1) {
        fuse_route_unref(r->closed != r ? r->closed : NULL);
        fuse_route_free_parts(r);
        free(r->invalid);
        free(r);
    }
}

/* ---- queries ---- */

unsigned fuse_route_conditions(const struct fuse_route *route)
{
    return (route->n_methods != 0) + route->n_headers + route->n_queries + route->grpc;
}

unsigned fuse_route_rank(const struct fuse_route *route)
{
    enum { HEADER = 100, METHOD = 100 * HEADER };
    if (route->widened) {
        return UINT_MAX;
    }
    if (!route->by_segments && !route->gateway_api) {
        return HEADER * fuse_route_conditions(route);
    }
    return METHOD * (route->n_methods != 0) + HEADER * (route->n_headers + route->grpc) +
           route->n_queries;
}

bool fuse_route_is_fallback(const struct fuse_route *route)
{
    return route->gateway_api && route->host[0] == '*';
}

bool fuse_route_is_for_challenges(const struct fuse_route *route)
{
    const size_t len = sizeof FUSE_CHALLENGE_PATH - 1;
    return route->path_kind != FUSE_PATH_REGEX &&
           strncmp(route->path, FUSE_CHALLENGE_PATH, len) == 0 &&
           (route->path[len] == '\0' || route->path[len] == '/');
}

bool fuse_route_has_access_control(const struct fuse_route *route)
{
    return route->filters->auth != NULL || route->filters->n_allowed != 0;
}

bool fuse_route_has_guard(const struct fuse_route *route)
{
    return fuse_route_has_access_control(route) || route->filters->rate_limit.requests != 0;
}

const char *fuse_route_access_field(const struct fuse_route *route)
{
    const struct fuse_filters *f = route->filters;
    return f->auth == NULL && f->n_allowed != 0 ? "allow_addresses" : "external_auth";
}

bool fuse_route_needs_boundary(const struct fuse_route *route)
{
    return route->by_segments && route->path[1] != '\0';
}

const struct fuse_target *fuse_route_destination(const struct fuse_route *route, unsigned i)
{
    if (i < route->n_targets) {
        return &route->targets[i];
    }
    i -= route->n_targets;
    const struct fuse_filters *f = route->filters;
    if (i < f->n_mirrors) {
        return &f->mirrors[i].target;
    }
    return i == f->n_mirrors && f->auth != NULL ? &f->auth->server : NULL;
}

const uint16_t fuse_retry_statuses[FUSE_RETRY_STATUSES] = {401, 403, 404, 408, 425,
                                                           500, 501, 502, 503, 504};

bool fuse_route_keeps_out(const struct fuse_route *route)
{
    return fuse_route_has_guard(route) || route->filters->respond.status >= 400;
}

bool fuse_route_has_policies(const struct fuse_route *route)
{
    for (unsigned i = 0; i < route->n_targets; i++) {
        if (route->targets[i].tls_name[0] != '\0') {
            return true;
        }
    }
    return route->hash_kind != FUSE_HASH_NONE || route->breaker.set || route->outlier.set;
}

const char *const fuse_safe_methods[FUSE_SAFE_METHODS] = {"GET", "HEAD", "OPTIONS", "TRACE"};

bool fuse_retry_is_for_safe_methods(const struct fuse_retry *retry)
{
    return (retry->on & FUSE_RETRY_SENT) != 0 && !retry->all_methods;
}

bool fuse_target_is_used(const struct fuse_route *route, unsigned i)
{
    return (route->n_targets == 1 || route->targets[i].weight != 0) &&
           !fuse_target_is_answered(route->filters, i);
}

bool fuse_list_admits(const char *const *list, unsigned n, const char *text)
{
    bool found = n == 0;
    for (unsigned i = 0; i < n && !found; i++) {
        found = strcmp(list[i], text) == 0;
    }
    return found;
}

bool fuse_route_in_group(const struct fuse_route *route, const char *group)
{
    return fuse_list_admits(route->groups, route->n_groups, group);
}

bool fuse_route_on_listener(const struct fuse_route *route, const char *listener)
{
    bool named_only = listener[0] == FUSE_NAMED_ONLY[0];
    return route->n_listeners == 0
               ? !named_only && strcmp(listener, LOCAL_LISTENER) != 0
               : fuse_list_admits(route->listeners, route->n_listeners, listener + named_only);
}

bool fuse_route_is_local(const struct fuse_route *route)
{
    return route->n_listeners == 1 && strcmp(route->listeners[0], LOCAL_LISTENER) == 0;
}

bool fuse_targets_are_same(const struct fuse_route *a, unsigned i, const struct fuse_route *b,
                           unsigned k)
{
    const struct fuse_target *x = &a->targets[i], *y = &b->targets[k];
    return x->port == y->port && strcmp(x->service, y->service) == 0 &&
           strcmp(x->host, y->host) == 0 && fuse_target_is_used(a, i) && fuse_target_is_used(b, k);
}

bool fuse_routes_share_a_target(const struct fuse_route *a, const struct fuse_route *b)
{
    for (unsigned i = 0; i < a->n_targets; i++) {
        for (unsigned k = 0; k < b->n_targets; k++) {
            if (fuse_targets_are_same(a, i, b, k)) {
                return true;
            }
        }
    }
    return false;
}
