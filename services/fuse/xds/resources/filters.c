/* The filters that are fields of Envoy's route: redirects, answers, rewrites, headers, mirrors. */
#include "fuse/xds/resources/filters.h"

#include "base/array.h"
#include "base/view.h"
#include "fuse/xds/resources/names.h"

/* ---- paths ---- */

static MATCHER(RegexMatchAndSubstitute) *
    substitute(const char *pattern, const char *text, struct chassis_arena *arena)
{
    MATCHER(RegexMatchAndSubstitute) *m = MATCHER_NEW(arena, regex_match_and_substitute);
    m->pattern = MATCHER_NEW(arena, regex_matcher);
    m->pattern->regex = fuse_message_text(pattern);
    m->substitution = fuse_message_text(text);
    return m;
}

/* Envoy swaps the text that was matched, and cannot swap it for nothing. One of the two is set. */
struct prefix_change {
    char *swap;
    MATCHER(RegexMatchAndSubstitute) * regex;
};

static struct prefix_change prefix_change_of(const struct fuse_route *route,
                                             const struct fuse_path_change *change,
                                             struct chassis_arena *arena)
{
    if (route->path[change->matched] == '/') {
        return (struct prefix_change){.swap = chassis_arena_printf(arena, "%s/", change->text)};
    }
    if (change->text[0] != '\0') {
        return (struct prefix_change){.swap = fuse_message_text(change->text)};
    }
    const char *pattern =
        chassis_arena_printf(arena, "^%s/?", fuse_match_quote(route->path, arena));
    return (struct prefix_change){.regex = substitute(pattern, "/", arena)};
}

/* ---- answers of the proxy ---- */

#define REDIRECT(name) ENVOY__CONFIG__ROUTE__V3__REDIRECT_ACTION__##name

static void redirect_path(ROUTE(RedirectAction) * to, const struct fuse_path_change *path,
                          const struct fuse_route *route, struct chassis_arena *arena)
{
    if (path->kind == FUSE_PATH_REPLACED) {
        to->path_rewrite_specifier_case = REDIRECT(PATH_REWRITE_SPECIFIER_PATH_REDIRECT);
        to->path_redirect = fuse_message_text(path->text);
    } else if (path->kind == FUSE_PREFIX_REPLACED) {
        struct prefix_change change = prefix_change_of(route, path, arena);
        if (change.swap != NULL) {
            to->path_rewrite_specifier_case = REDIRECT(PATH_REWRITE_SPECIFIER_PREFIX_REWRITE);
            to->prefix_rewrite = change.swap;
        } else {
            to->path_rewrite_specifier_case = REDIRECT(PATH_REWRITE_SPECIFIER_REGEX_REWRITE);
            to->regex_rewrite = change.regex;
        }
    }
}

/* Envoy keeps an unusual port of the request's host, unless it is given another host or port. */
static uint32_t port_of(const struct fuse_redirect *redirect, const struct fuse_entrance *entrance)
{
    int port = fuse_redirect_port(redirect, entrance);
    bool usual = entrance->behind_proxies || entrance->port == (entrance->tls ? 443 : 80);
    if (port != FUSE_PORT_OMITTED || redirect->host[0] != '\0' || usual) {
        return port > 0 ? (uint32_t)port : 0;
    }
    bool tls = redirect->scheme[0] != '\0' ? strcmp(redirect->scheme, "https") == 0 : entrance->tls;
    return tls ? 443 : 80;
}

void fuse_filters_redirect(ROUTE(Route) * to, const struct fuse_redirect *redirect,
                           const struct fuse_route *route, const struct fuse_entrance *entrance,
                           struct chassis_arena *arena)
{
    ROUTE(RedirectAction) *action = ROUTE_NEW(arena, redirect_action);
    if (redirect->scheme[0] != '\0') {
        action->scheme_rewrite_specifier_case = REDIRECT(SCHEME_REWRITE_SPECIFIER_SCHEME_REDIRECT);
        action->scheme_redirect = fuse_message_text(redirect->scheme);
    }
    action->host_redirect = fuse_message_text(redirect->host);
    action->port_redirect = port_of(redirect, entrance);
    redirect_path(action, &redirect->path, route, arena);
    /* Envoy numbers 301, 302, 303, 307 and 308 from 0. */
    action->response_code = (ROUTE(RedirectAction__RedirectResponseCode))(
        redirect->status - (redirect->status <= 303 ? 301 : 304));
    to->action_case = ENVOY__CONFIG__ROUTE__V3__ROUTE__ACTION_REDIRECT;
    to->redirect = action;
}

void fuse_filters_respond(ROUTE(Route) * to, const struct fuse_respond *respond,
                          struct chassis_arena *arena)
{
    ROUTE(DirectResponseAction) *action = ROUTE_NEW(arena, direct_response_action);
    action->status = respond->status;
    if (respond->body[0] != '\0') {
        action->body = CORE_NEW(arena, data_source);
        action->body->specifier_case =
            ENVOY__CONFIG__CORE__V3__DATA_SOURCE__SPECIFIER_INLINE_STRING;
        action->body->inline_string = fuse_message_text(respond->body);
    }
    to->action_case = ENVOY__CONFIG__ROUTE__V3__ROUTE__ACTION_DIRECT_RESPONSE;
    to->direct_response = action;
}

/* ---- on the way to a target ---- */

static void add_mirrors(ROUTE(RouteAction) * to, const struct fuse_route *route,
                        struct chassis_arena *arena)
{
    const struct fuse_filters *f = route->filters;
    to->n_request_mirror_policies = f->n_mirrors;
    to->request_mirror_policies = chassis_arena_alloc(arena, (f->n_mirrors + 1) * sizeof(void *));
    for (unsigned i = 0; i < f->n_mirrors; i++) {
        ROUTE(RouteAction__RequestMirrorPolicy) *policy =
            ROUTE_NEW(arena, route_action__request_mirror_policy);
        policy->cluster =
            fuse_message_text(fuse_endpoints_name(&f->mirrors[i].target, route->http2, arena));
        policy->runtime_fraction = fuse_message_share(arena, f->mirrors[i].millionths);
        policy->disable_shadow_host_suffix_append = true;
        to->request_mirror_policies[i] = policy;
    }
}

void fuse_filters_of_action(ROUTE(RouteAction) * to, const struct fuse_route *route,
                            struct chassis_arena *arena)
{
    const struct fuse_filters *f = route->filters;
    if (f->rewrite_path.kind == FUSE_PATH_REPLACED) {
        to->regex_rewrite = substitute("^/\\C*$", f->rewrite_path.text, arena);
    } else if (f->rewrite_path.kind == FUSE_PREFIX_REPLACED) {
        struct prefix_change change = prefix_change_of(route, &f->rewrite_path, arena);
        to->prefix_rewrite = change.swap != NULL ? change.swap : to->prefix_rewrite;
        to->regex_rewrite = change.regex;
    }
    if (f->rewrite_host[0] != '\0') {
        to->host_rewrite_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__HOST_REWRITE_SPECIFIER_HOST_REWRITE_LITERAL;
        to->host_rewrite_literal = fuse_message_text(f->rewrite_host);
    }
    add_mirrors(to, route, arena);
}

/* ---- headers ---- */

/* Envoy takes a value as a format, in which "%%" stands for "%". */
static CORE(HeaderValueOption) *
    option_of(const struct fuse_header *header, bool replace, struct chassis_arena *arena)
{
    char *value = chassis_arena_zalloc(arena, 2 * strlen(header->value) + 1), *at = value;
    for (const char *c = header->value; *c != '\0'; c++) {
        *at++ = *c;
        if (*c == '%') {
            *at++ = '%';
        }
    }
    CORE(HeaderValueOption) *option = fuse_message_header(arena, header->name, value, true);
    if (!replace) {
        option->append_action =
            ENVOY__CONFIG__CORE__V3__HEADER_VALUE_OPTION__HEADER_APPEND_ACTION__APPEND_IF_EXISTS_OR_ADD;
    }
    return option;
}

/* The options that a message has so far. */
struct options {
    CORE(HeaderValueOption) * **items;
    size_t *n;
};
#define OPTIONS(message, field) ((struct options){&(message)->field, &(message)->n_##field})

static void append_option(struct options to, CORE(HeaderValueOption) * option,
                          struct chassis_arena *arena)
{
    CORE(HeaderValueOption) **items = chassis_arena_alloc(arena, (*to.n + 1) * sizeof(void *));
    for (size_t i = 0; i < *to.n; i++) {
        items[i] = (*to.items)[i];
    }
    items[(*to.n)++] = option;
    *to.items = items;
}

static void append_changes(struct options to, const struct fuse_header_changes *changes,
                           struct chassis_arena *arena)
{
    for (unsigned i = 0; i < changes->n_set; i++) {
        append_option(to, option_of(&changes->set[i], true, arena), arena);
    }
    for (unsigned i = 0; i < changes->n_add; i++) {
        append_option(to, option_of(&changes->add[i], false, arena), arena);
    }
}

static char **removals_of(const struct fuse_header_changes *changes, size_t *ret_n)
{
    *ret_n = changes->n_remove;
    return (char **)(uintptr_t)changes->remove;
}

void fuse_filters_allow_origin(ROUTE(Route) * to, const struct fuse_cors *cors,
                               struct chassis_arena *arena)
{
    struct options response = OPTIONS(to, response_headers_to_add);
    const struct fuse_header others[] = {
        {"access-control-allow-credentials", cors->credentials ? "true" : ""},
        {"access-control-expose-headers", cors->expose_headers}};
    append_option(response,
                  fuse_message_header(arena, "access-control-allow-origin", "%REQ(origin)%", true),
                  arena);
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        if (others[i].value[0] != '\0') {
            append_option(response, option_of(&others[i], true, arena), arena);
        }
    }
}

/* The route alone says which origins are allowed. Envoy's filter would leave what the target says. */
static void remove_allowances(ROUTE(Route) * to, struct chassis_arena *arena)
{
    static const char *const names[] = {
        "access-control-allow-origin", "access-control-allow-credentials",
        "access-control-allow-methods", "access-control-allow-headers",
        "access-control-allow-private-network"};
    size_t n = to->n_response_headers_to_remove;
    char **all = chassis_arena_alloc(arena, (n + ARRAY_LEN(names)) * sizeof *all);
    for (size_t i = 0; i < n + ARRAY_LEN(names); i++) {
        all[i] = i < n ? to->response_headers_to_remove[i] : fuse_message_text(names[i - n]);
    }
    to->response_headers_to_remove = all;
    to->n_response_headers_to_remove = n + ARRAY_LEN(names);
}

void fuse_filters_headers(ROUTE(Route) * to, const struct fuse_filters *filters,
                          const struct fuse_headers *of_target, struct chassis_arena *arena)
{
    const struct fuse_headers *h = &filters->headers;
    struct options response = OPTIONS(to, response_headers_to_add);
    if (filters->respond.body[0] != '\0') {
        const struct fuse_header type = {"content-type", filters->respond.content_type};
        append_option(response, option_of(&type, true, arena), arena);
    }
    if (filters->cors.n_origins != 0) { /* Envoy's filter does not tell caches */
        append_option(response, option_of(&(struct fuse_header){"vary", "Origin"}, false, arena),
                      arena);
    }
    if (of_target != NULL) {
        append_changes(response, &of_target->response, arena);
    }
    append_changes(response, &h->response, arena);
    append_changes(OPTIONS(to, request_headers_to_add), &h->request, arena);
    to->request_headers_to_remove = removals_of(&h->request, &to->n_request_headers_to_remove);
    to->response_headers_to_remove = removals_of(&h->response, &to->n_response_headers_to_remove);
    if (filters->cors.n_origins != 0) {
        remove_allowances(to, arena);
    }
}

void fuse_filters_target_headers(ROUTE(WeightedCluster__ClusterWeight) * to,
                                 const struct fuse_headers *h, struct chassis_arena *arena)
{
    append_changes(OPTIONS(to, request_headers_to_add), &h->request, arena);
    append_changes(OPTIONS(to, response_headers_to_add), &h->response, arena);
    to->request_headers_to_remove = removals_of(&h->request, &to->n_request_headers_to_remove);
    to->response_headers_to_remove = removals_of(&h->response, &to->n_response_headers_to_remove);
}

MUTATION *fuse_filters_remove_matching(const char *regex, struct chassis_arena *arena)
{
    MUTATION *removal = MUTATION_NEW(arena);
    removal->action_case = MUTATION_ACTION(REMOVE_ON_MATCH);
    removal->remove_on_match =
        ENVOY_NEW(arena, config__common__mutation_rules__v3__header_mutation__remove_on_match);
    removal->remove_on_match->key_matcher = fuse_filters_match_regex(regex, arena);
    return removal;
}

MATCHER(StringMatcher) * fuse_filters_match_regex(const char *regex, struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *matcher = MATCHER_NEW(arena, string_matcher);
    matcher->match_pattern_case =
        ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_SAFE_REGEX;
    matcher->safe_regex = MATCHER_NEW(arena, regex_matcher);
    matcher->safe_regex->regex = fuse_message_text(regex);
    return matcher;
}

static const char *spell_header(const char *name, struct chassis_arena *arena)
{
    struct chassis_buf regex = {0};
    fuse_forwarding_append_spellings(name, &regex);
    return (const char *)chassis_arena_take(arena, &regex).data;
}

size_t fuse_filters_count_steps(const char *name)
{
    enum { STEPS_OF_SIGN = 3 };
    size_t steps = 0;
    for (; *name != '\0'; name++) {
        steps += strchr("-_.", *name) != NULL ? STEPS_OF_SIGN : 1;
    }
    return steps;
}

MUTATION *fuse_filters_remove_spellings(const char *name, struct chassis_arena *arena)
{
    size_t steps = fuse_filters_count_steps(name);
    if (steps == strlen(name) || steps > FUSE_STEPS_MAX) {
        MUTATION *removal = MUTATION_NEW(arena);
        removal->action_case = MUTATION_ACTION(REMOVE);
        removal->remove = fuse_message_text(name);
        return removal;
    }
    return fuse_filters_remove_matching(spell_header(name, arena), arena);
}
