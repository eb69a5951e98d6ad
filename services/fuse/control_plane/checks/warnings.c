#include "fuse/control_plane/checks/warnings.h"

#include <stdio.h>
#include <string.h>

#include "base/array.h"
#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/dots.h"
#include "fuse/control_plane/forwarding.h"
#include "fuse/control_plane/pattern.h"
#include "fuse/control_plane/regex.h"

/* ---- whole routes ---- */

/* An xDS data plane picks a target at random. The key only picks an instance of that target. */
static bool hash_of_several(const struct fuse_route *r)
{
    unsigned n = 0;
    for (unsigned i = 0; i < r->n_targets; i++) {
        n += fuse_target_is_used(r, i);
    }
    return r->hash_kind != FUSE_HASH_NONE && n > 1;
}

/* "/api/" and "/v2": "/api/x" becomes "/v2x". */
static bool rewrite_joins(const struct fuse_route *r)
{
    size_t path = strlen(r->path), rewrite = strlen(r->prefix_rewrite);
    return r->path_kind == FUSE_PATH_PREFIX && rewrite != 0 &&
           (r->path[path - 1] == '/') != (r->prefix_rewrite[rewrite - 1] == '/');
}

static bool never_repeats(const struct fuse_route *r)
{
    bool takes_safe = false;
    for (unsigned i = 0; i < FUSE_SAFE_METHODS && !r->grpc; i++) {
        takes_safe = takes_safe || fuse_list_admits(r->methods, r->n_methods, fuse_safe_methods[i]);
    }
    return fuse_retry_is_for_safe_methods(&r->retry) && !takes_safe;
}

/* A service on the chassis notices a cancellation and marks its streams. An address may be any server. */
static bool may_lack_chassis(const struct fuse_route *r)
{
    bool has_address = false;
    for (unsigned i = 0; i < r->n_targets; i++) {
        has_address = has_address || *r->targets[i].host != '\0';
    }
    return r->http2 && has_address;
}

/* Patterns of other routers, which are plain text here. */
static void advise_path(const struct fuse_route *r, struct fuse_problems *problems)
{
    bool exact = r->path_kind == FUSE_PATH_EXACT;
    const char *field = exact            ? "match.path"
                        : r->by_segments ? "match.path_prefix"
                                         : "match.prefix";
    if (r->path_kind == FUSE_PATH_REGEX) {
        return;
    }
    if (strchr(r->path, '*') != NULL) {
        fuse_problem_warning(problems, field, NULL,
                             "'*' is no wildcard here and matches only a '*': use the prefix "
                             "'%.*s', or match.regex",
                             (int)strcspn(r->path, "*"), r->path);
    } else if (strstr(r->path, "/:") != NULL) {
        fuse_problem_warning(
            problems, field, NULL,
            "':name' is no parameter here and matches only itself: use match.regex");
    }
    char longer[1032]; /* a prefix "/." matches "/.well-known" */
    snprintf(longer, sizeof longer, "%s%s", r->path, exact || r->by_segments ? "" : "x");
    if (fuse_dots_in_path(longer)) {
        fuse_problem_warning(problems, field, NULL,
                             "has a segment '.' or '..': such requests are refused, so the route "
                             "never matches");
    }
}

static void advise_route(const struct fuse_route *r, struct fuse_problems *problems)
{
    const struct fuse_breaker *b = &r->breaker;
    bool on_grpc = (r->retry.on & FUSE_RETRY_GRPC) != 0;
    const struct {
        bool holds;
        const char *field, *text;
    } warnings[] = {
        {on_grpc, "retry.on", "HAProxy does not see gRPC's trailers: it does not retry on GRPC_*"},
        {r->http2 && r->retry.on != 0 && !on_grpc, "retry.on",
         "proxyless gRPC clients retry on the GRPC_* conditions only, so never on these"},
        {never_repeats(r), "retry.all_methods",
         "is off, so requests with side effects (POST, gRPC) are not repeated once they were sent"},
        {r->retry.per_try_timeout_ms != 0, "retry.per_try_timeout",
         "HAProxy and proxyless gRPC clients have no time limit of a single attempt"},
        {r->timeout_ms != 0 && r->retry.per_try_timeout_ms >= r->timeout_ms,
         "retry.per_try_timeout",
         "is not shorter than the timeout of the whole request, so it never ends an attempt"},
        {r->retry.backoff_base_ms != 0 || r->retry.backoff_max_ms != 0, "retry",
         "HAProxy chooses its own pauses between attempts"},
        {r->http2 && r->n_queries != 0, "match.query_matches",
         "proxyless gRPC clients have no query strings: they do not take this route"},
        {r->http2 && *r->prefix_rewrite != '\0', "prefix_rewrite",
         "proxyless gRPC clients do not rewrite paths"},
        {r->http2 && r->hash_kind != FUSE_HASH_NONE && r->hash_kind != FUSE_HASH_HEADER, "hash_key",
         "proxyless gRPC clients hash by header only: this key has no effect there"},
        {hash_of_several(r), "hash_key",
         "Envoy and gRPC clients choose among several targets by chance: a key stays at its "
         "instance with one target only"},
        {r->http2 &&
             (b->max_connections != 0 || b->max_pending_requests != 0 || b->max_retries != 0),
         "circuit_breaker",
         "proxyless gRPC clients know max_requests only: the other limits have no effect there"},
        {b->max_retries != 0, "circuit_breaker.max_retries", "HAProxy does not limit retries"},
        {r->http2 && r->outlier.set, "outlier_detection",
         "proxyless gRPC clients do not count errors in a row: they leave no instance out"},
        {r->grpc && !r->http2 && r->n_targets != 0, "enable_http2",
         "is off, so gRPC requests are sent on in HTTP/1.1, where their trailers get lost: set it"},
        {r->grpc && !fuse_list_admits(r->methods, r->n_methods, "POST"), "match.methods",
         "gRPC requests are POST: the route never matches"},
        {may_lack_chassis(r), "targets",
         "unless built on the chassis 0.7, an unread stream can stop others of its method and "
         "channel, and it needs HAProxy 3.0 to tell a cancelled stream from a finished one"},
        {rewrite_joins(r), "prefix_rewrite",
         "ends with '/' where the matched prefix does not, or the other way round: '/a/' to '/b' "
         "makes '/bx' of '/a/x'"},
    };
    for (size_t i = 0; i < ARRAY_LEN(warnings); i++) {
        if (warnings[i].holds) {
            fuse_problem_warning(problems, warnings[i].field, NULL, "%s", warnings[i].text);
        }
    }
}

static void advise_filters(const struct fuse_route *r, struct fuse_problems *problems)
{
    static const char ignored[] = "proxyless gRPC clients take the route without it";
    static const char left_out[] = "proxyless gRPC clients do not take this route";
    const struct fuse_filters *f = r->filters;
    bool cors = f->cors.n_origins != 0, sticky = *f->sticky.cookie != '\0';
    bool grpc = r->http2 || r->grpc;
    const struct {
        bool holds;
        const char *field, *text;
    } warnings[] = {
        {f->n_mirrors != 0, "mirror",
         "HAProxy and proxyless gRPC clients send no copies: they only serve the request"},
        {cors && !fuse_list_admits(r->methods, r->n_methods, "OPTIONS"), "cors",
         "preflight requests are OPTIONS, which match.methods does not have"},
        {cors && f->cors.credentials && fuse_list_admits(f->cors.origins, f->cors.n_origins, "*"),
         "cors.credentials",
         "with the origin '*', every site can read answers in the name of your users"},
        {f->auth != NULL && f->auth->grpc, "external_auth.grpc",
         "HAProxy cannot ask such a server: it answers every request of the route with 503"},
        {f->auth != NULL && f->auth->allows_2xx, "external_auth.allow_2xx",
         "Envoy lets a request pass only after 200; HAProxy does as the route says"},
        {fuse_ambiguous_of_route(r) == FUSE_REFUSES_ESCAPES, "match.regex",
         "could miss a percent-encoded character, so with external_auth or allow_addresses its "
         "host answers 400 to every path that has '%' and the same literal beginning"},
        {f->auth != NULL && grpc, "external_auth",
         "proxyless gRPC clients cannot ask the server: their calls of this route fail"},
        {f->rate_limit.requests != 0 && f->actions != NULL && r->n_targets > 1, "rate_limit",
         "Envoy counts for each target by itself, if one has a rewrite or an answer"},
        {sticky && r->n_targets > 1, "sticky",
         "Envoy chooses among several targets by chance: a client stays at its instance with one "
         "target only"},
        {grpc && (f->rewrite_path.kind != FUSE_PATH_STAYS || *f->rewrite_host != '\0'), "rewrite",
         left_out},
        {grpc && f->redirect.status != 0, "redirect", left_out},
        {grpc && f->respond.status != 0, "respond", left_out},
        {grpc && fuse_changes_any(&f->headers.request), "request_headers", ignored},
        {grpc && fuse_changes_any(&f->headers.response), "response_headers", ignored},
        {grpc && f->of_targets != NULL, "targets",
         f->actions != NULL ? left_out : "proxyless gRPC clients change no headers"},
        {grpc && f->rate_limit.requests != 0, "rate_limit", ignored},
        {grpc && sticky, "sticky", ignored},
        {grpc && r->attempt_timeout_ms != 0, "attempt_timeout", ignored},
    };
    for (size_t i = 0; i < ARRAY_LEN(warnings); i++) {
        if (warnings[i].holds) {
            fuse_problem_warning(problems, warnings[i].field, NULL, "%s", warnings[i].text);
        }
    }
}

static void advise_guards(const struct fuse_route *r, struct fuse_problems *problems)
{
    const struct fuse_filters *f = r->filters;
    bool grpc = r->http2 || r->grpc;
    if (f->n_allowed != 0 && grpc) {
        fuse_problem_warning(
            problems, "allow_addresses", NULL,
            "proxyless gRPC clients cannot check it: their calls of this route fail");
    }
    if (ip_networks_have(f->allowed, f->n_allowed, "::ffff:0.0.0.0")) {
        fuse_problem_warning(problems, "allow_addresses", NULL,
                             "has a network that includes ::ffff:0:0, so HAProxy allows IPv4 too");
    }
    if (f->body_bytes_max != 0 && grpc) {
        fuse_problem_warning(problems, "max_body_bytes", NULL,
                             "counts all messages of a gRPC stream together. Envoy holds a request "
                             "until it has ended, and proxyless gRPC clients have no limit");
    }
}

/* ---- parts ---- */

static void advise_regex(const struct fuse_regex *regex, const char *field,
                         struct fuse_problems *problems)
{
    if (regex != NULL && fuse_regex_size(regex) > FUSE_PATTERN_SIZE_ENVOY) {
        fuse_problem_warning(
            problems, field, NULL,
            "is about %u instructions; Envoy takes 100 unless its runtime key "
            "re2.max_program_size.error_level is higher, as dctl proxies bootstrap sets it",
            fuse_regex_size(regex));
    }
}

/* matches[first] is element [0] of the user's list. */
static void advise_matches(const char *list, const struct fuse_named_match *matches, unsigned first,
                           unsigned n, struct fuse_problems *problems)
{
    for (unsigned i = first; i < n; i++) {
        char field[80];
        snprintf(field, sizeof field, "%s[%u].value.regex", list, i - first);
        advise_regex(matches[i].value.regex, field, problems);
    }
}

/* Envoy sets or removes these headers before it matches routes. */
static bool is_written_by_envoy(const char *name)
{
    static const char *const names[] = {"x-forwarded-for", "x-forwarded-client-cert",
                                        "x-request-id"};
    return fuse_list_admits(names, ARRAY_LEN(names), name) || strncmp(name, "x-envoy-", 8) == 0;
}

static bool is_hidden_by_grpc(const char *name)
{
    size_t len = strlen(name);
    return strncmp(name, "grpc-", 5) == 0 || (len > 4 && strcmp(name + len - 4, "-bin") == 0);
}

static void advise_header(const char *field, const char *name, bool http2,
                          struct fuse_problems *problems)
{
    if (is_written_by_envoy(name)) {
        fuse_problem_warning(problems, field, NULL,
                             "Envoy writes '%.64s' itself or takes it off: what the client sent is "
                             "not seen there",
                             name);
    } else if (fuse_is_forwarding_header(name)) {
        fuse_problem_warning(
            problems, field, NULL,
            "HAProxy and Envoy write '%.64s' themselves or take it off, unless the "
            "client is in the listener's trusted_proxies",
            name);
    }
    if (http2 && is_hidden_by_grpc(name)) {
        fuse_problem_warning(problems, field, NULL,
                             "proxyless gRPC clients do not match '%.64s': headers 'grpc-...' and "
                             "'...-bin' count as absent there",
                             name);
    }
}

static void advise_headers(const struct fuse_route *route, struct fuse_problems *problems)
{
    for (unsigned i = 0; i < route->n_headers; i++) {
        char field[80] = "match.headers.key";
        if (i >= route->by_header_option) {
            snprintf(field, sizeof field, "match.header_matches[%u].name",
                     i - route->by_header_option);
        }
        advise_header(field, route->headers[i].name, route->http2, problems);
    }
    if (route->hash_kind == FUSE_HASH_HEADER) {
        advise_header("hash_key.header", route->hash_name, route->http2, problems);
    }
}

/* ---- settings that another one undoes ---- */

static bool names(const char *const *list, unsigned n, const char *header)
{
    return n != 0 && fuse_list_admits(list, n, header);
}

static bool is_copied(const struct fuse_auth *auth, const char *header)
{
    /* A server that gets a header may check it, and copy it back. */
    return strcmp(header, "authorization") != 0 &&
           !names(auth->request_headers, auth->n_request_headers, header) &&
           names(auth->response_headers, auth->n_response_headers, header);
}

static void advise_too_early(const struct fuse_auth *auth, const char *field, const char *header,
                             struct fuse_problems *problems)
{
    if (is_copied(auth, header)) {
        fuse_problem_warning(problems, field, NULL,
                             "'%.64s' is read before external_auth sets it, so the client chooses "
                             "its value",
                             header);
    }
}

static void advise_copied(const struct fuse_route *r, struct fuse_problems *problems)
{
    const struct fuse_auth *auth = r->filters->auth;
    const struct fuse_rate_limit *limit = &r->filters->rate_limit;
    if (limit->key == FUSE_RATE_BY_HEADER) {
        advise_too_early(auth, "rate_limit.by.header", limit->header, problems);
    }
    for (unsigned i = 0; i < r->n_headers; i++) {
        advise_too_early(auth, "match", r->headers[i].name, problems);
    }
    for (unsigned i = 0; i < auth->n_request_headers; i++) {
        if (names(fuse_withheld_headers, FUSE_WITHHELD_HEADERS, auth->request_headers[i])) {
            fuse_problem_warning(problems, "external_auth.request_headers", NULL,
                                 "Envoy never sends '%s' to an authorization server",
                                 auth->request_headers[i]);
        }
    }
    if (is_copied(auth, "set-cookie")) {
        fuse_problem_warning(problems, "external_auth.response_headers", NULL,
                             "'set-cookie' is copied into the request: the client does not get it");
    }
}

static bool replaces(const struct fuse_header_changes *changes, const char *header)
{
    bool found = names(changes->remove, changes->n_remove, header);
    for (unsigned i = 0; i < changes->n_set; i++) {
        found = found || strcmp(changes->set[i].name, header) == 0;
    }
    return found;
}

/* Names the first header that the target changes in vain. */
static void advise_changes(unsigned target, const char *member, const struct fuse_header_changes *c,
                           const struct fuse_header_changes *of_route,
                           struct fuse_problems *problems)
{
    for (unsigned i = 0; i < c->n_set + c->n_add + c->n_remove; i++) {
        const char *name = i < c->n_set              ? c->set[i].name
                           : i < c->n_set + c->n_add ? c->add[i - c->n_set].name
                                                     : c->remove[i - c->n_set - c->n_add];
        if (replaces(of_route, name)) {
            char field[80];
            snprintf(field, sizeof field, "targets[%u].%s", target, member);
            fuse_problem_warning(problems, field, NULL,
                                 "has no effect on '%.64s', which the route's own %s then set or "
                                 "remove: change it in each target instead",
                                 name, member);
            return;
        }
    }
}

static void advise_credentials(const struct fuse_header_changes *c, const char *field,
                               struct fuse_problems *problems)
{
    static const char *const credentials[] = {"authorization", "cookie", "proxy-authorization"};
    for (unsigned i = 0; i < c->n_set + c->n_add; i++) {
        const char *name = i < c->n_set ? c->set[i].name : c->add[i - c->n_set].name;
        if (names(credentials, ARRAY_LEN(credentials), name)) {
            fuse_problem_warning(
                problems, field, NULL,
                "the value of '%s' is no secret here: whoever may read routes sees "
                "it, as viewers do, and the route's history keeps it",
                name);
        }
    }
}

static void advise_targets(const struct fuse_route *r, struct fuse_problems *problems)
{
    const struct fuse_filters *f = r->filters;
    for (unsigned i = 0; i < r->n_targets; i++) {
        if (r->n_targets > 1 && r->targets[i].weight == 0) {
            char field[80];
            snprintf(field, sizeof field, "targets[%u].weight", i);
            fuse_problem_warning(problems, field, NULL,
                                 "is 0 or left out, so the target gets no request");
        }
        if (f->of_targets != NULL) {
            char field[80];
            snprintf(field, sizeof field, "targets[%u].request_headers", i);
            advise_credentials(&f->of_targets[i].request, field, problems);
            advise_changes(i, "request_headers", &f->of_targets[i].request, &f->headers.request,
                           problems);
            advise_changes(i, "response_headers", &f->of_targets[i].response, &f->headers.response,
                           problems);
        }
    }
}

void fuse_route_warnings(const struct fuse_route *route, struct fuse_problems *problems)
{
    advise_route(route, problems);
    advise_filters(route, problems);
    advise_guards(route, problems);
    advise_path(route, problems);
    advise_regex(route->path_regex, "match.regex", problems);
    advise_matches("match.header_matches", route->headers, route->by_header_option,
                   route->n_headers, problems);
    advise_matches("match.query_matches", route->queries, 0, route->n_queries, problems);
    advise_headers(route, problems);
    advise_targets(route, problems);
    advise_credentials(&route->filters->headers.request, "request_headers", problems);
    if (route->filters->auth != NULL) {
        advise_copied(route, problems);
    }
}
