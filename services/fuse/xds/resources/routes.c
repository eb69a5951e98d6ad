/* RouteConfigurations. One resource can have ten thousand routes. Each route is built in its own
 * arena and appended at once, so memory use stays at the size of the result. */
#include <ctype.h>

#include "base/view.h"
#include "envoy/config/route/v3/route.pb-c.h"
#include "fuse/control_plane/checks/ambiguous.h"
#include "fuse/control_plane/checks/shadow.h"
#include "fuse/control_plane/checks/wrong_case.h"
#include "fuse/control_plane/contract.h"
#include "fuse/control_plane/dots.h"
#include "fuse/xds/resources/filters.h"
#include "fuse/xds/resources/names.h"
#include "fuse/xds/resources/part.h"

#include <chassis/message.h>

enum {
    FIELD_VIRTUAL_HOSTS = 2, /* of RouteConfiguration */
    FIELD_ROUTES = 3,        /* of VirtualHost */
    ROUTE_MEMORY = 8192,     /* most routes need no more */
};

/* ---- building ---- */

struct building {
    const struct fuse_resource_source *source;
    const struct fuse_socket_listener *socket; /* NULL: for proxyless clients */
    const char *listener;                      /* likewise */
    const char *plain;                         /* see fuse_listener_plain_selector */
    bool plain_only; /* the present routes are not for requests that were HTTPS */
    struct fuse_entrance entrance;
    enum fuse_audience audience;
    bool has_any_host;
    struct fuse_logins logins;
    struct fuse_host_guards guards; /* of the present host */
    struct chassis_buf *out;
    struct chassis_buf vhost, piece; /* scratch */
    uint64_t revision;
};

static void append_route(struct building *b, ROUTE(Route) * route)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (b->plain_only) {
        fuse_match_exclude(route->match, "x-forwarded-proto", "https", &arena);
    }
    chassis_buf_clear(&b->piece);
    chassis_encode(route, &b->piece);
    chassis_arena_fini(&arena);
    wire_append_bytes(&b->vhost, FIELD_ROUTES, chassis_buf_view(&b->piece));
}

static void append_refusal(struct building *b, ROUTE(RouteMatch) * match)
{
    ROUTE(DirectResponseAction) answer = ENVOY__CONFIG__ROUTE__V3__DIRECT_RESPONSE_ACTION__INIT;
    answer.status = 400;
    ROUTE(Route) route = ENVOY__CONFIG__ROUTE__V3__ROUTE__INIT;
    route.match = match;
    route.action_case = ENVOY__CONFIG__ROUTE__V3__ROUTE__ACTION_DIRECT_RESPONSE;
    route.direct_response = &answer;
    append_route(b, &route);
}

/* See dots.h. In RE2, \C is any byte. */
#define DOTS_TO_THE_END FUSE_DOTS "(?:" FUSE_DOTS_AFTER "\\C*)?"

static ROUTE(RouteMatch) * match_of_paths(const char *pattern, struct chassis_arena *arena)
{
    ROUTE(RouteMatch) *match = ROUTE_NEW(arena, route_match);
    match->path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_SAFE_REGEX;
    match->safe_regex = MATCHER_NEW(arena, regex_matcher);
    match->safe_regex->regex = fuse_message_text(pattern);
    return match;
}

static void refuse_dots(struct building *b)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    append_refusal(b, match_of_paths("\\C*" FUSE_DOTS_BEFORE DOTS_TO_THE_END, &arena));
    chassis_arena_fini(&arena);
}

static void refuse_invalid_host(struct building *b)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    ROUTE(RouteMatch) match = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__INIT;
    match.path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PREFIX;
    match.prefix = fuse_message_text("");
    fuse_match_exclude(&match, ":authority", FUSE_VALID_HOST, &arena);
    append_refusal(b, &match);
    chassis_arena_fini(&arena);
}

/* Envoy limits the size of expressions, so the prefix stays out of it. */
static void refuse_dots_of_rewrite(struct building *b, const struct fuse_route *route,
                                   struct chassis_arena *arena)
{
    static const char *const dots[] = {".", "%2e", "%2E"};
    for (unsigned i = 0; i < 3; i++) {
        ROUTE(RouteMatch) *match = fuse_match_build(route, FUSE_FOR_ENVOY, 0, arena);
        match->prefix = chassis_arena_printf(arena, "%s%s", route->path, dots[i]);
        fuse_match_narrow(match, ":path", "\\C*" DOTS_TO_THE_END, arena);
        append_refusal(b, match);
    }
}

/* One of the routes that Envoy gets for a route of ours. */
struct variant {
    const struct fuse_route *route;
    ROUTE(RouteMatch) match; /* a copy can be narrowed by itself */
    bool side_effects;
    const struct fuse_headers *of_target; /* if the proxy answers for that target */
    enum { AS_IT_IS, ALLOWED_ORIGIN, CLOSED } kind;
};

static void append_for_websockets(struct building *b, ROUTE(Route) route,
                                  struct chassis_arena *arena)
{
    ROUTE(RouteMatch) match = *route.match;
    fuse_match_narrow(&match, "upgrade", "(?i)websocket", arena);
    route.match = &match;
    route.route = fuse_action_copy_for_websocket(route.route, arena);
    append_route(b, &route);
}

static void append_variant(struct building *b, struct variant v, struct chassis_arena *arena)
{
    const struct fuse_filters *f = v.route->filters;
    ROUTE(Route) *route = ROUTE_NEW(arena, route);
    route->name = fuse_message_text(v.route->name);
    route->match = &v.match;
    route->action_case = ENVOY__CONFIG__ROUTE__V3__ROUTE__ACTION_ROUTE;
    if (v.kind == CLOSED) {
        route->route = ROUTE_NEW(arena, route_action);
        route->route->cluster_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__CLUSTER_SPECIFIER_CLUSTER;
        route->route->cluster = fuse_message_text(FUSE_CLOSED_CLUSTER);
    } else if (f->redirect.status != 0) {
        fuse_filters_redirect(route, &f->redirect, v.route, &b->entrance, arena);
    } else if (f->respond.status != 0) {
        fuse_filters_respond(route, &f->respond, arena);
    } else {
        route->route = fuse_action_build(v.route, b->audience, v.side_effects, arena);
    }
    if (v.kind == ALLOWED_ORIGIN) {
        fuse_filters_allow_origin(route, &f->cors, arena);
    }
    struct fuse_header_names removed = fuse_logins_list_removed(&b->logins, v.route, arena);
    if (b->audience == FUSE_FOR_ENVOY && (f != &fuse_no_filters || removed.n != 0)) {
        fuse_filters_headers(route, f, v.of_target, arena);
        fuse_http_filters_configure(route, v.route, b->socket, removed, arena);
    }
    bool forwards = v.kind != CLOSED && f->redirect.status == 0 && f->respond.status == 0;
    if (b->audience == FUSE_FOR_ENVOY && forwards && !v.side_effects &&
        fuse_route_has_websocket_clusters(v.route)) {
        append_for_websockets(b, *route, arena);
    }
    append_route(b, route);
}

/* Envoy's filter for CORS skips a route that does not forward. So preflight requests get a route
 * that does, which they never leave, and each allowed origin gets one with the headers. */
static void append_with_cors(struct building *b, struct variant v, struct chassis_arena *arena)
{
    const struct fuse_filters *f = v.route->filters;
    if (f->cors.n_origins != 0 && (f->redirect.status != 0 || f->respond.status != 0)) {
        struct variant preflight = v;
        preflight.kind = CLOSED;
        fuse_match_narrow(&preflight.match, ":method", "OPTIONS", arena);
        fuse_match_narrow(&preflight.match, "origin", ".+", arena);
        fuse_match_narrow(&preflight.match, "access-control-request-method", ".+", arena);
        append_variant(b, preflight, arena);
        for (unsigned i = 0; i < f->cors.n_origins; i++) {
            struct variant allowed = v;
            allowed.kind = ALLOWED_ORIGIN;
            fuse_match_narrow(&allowed.match, "origin",
                              fuse_http_filters_origin(f->cors.origins[i], arena), arena);
            append_variant(b, allowed, arena);
        }
    }
    append_variant(b, v, arena);
}

/* A weighted cluster cannot change the path or answer, so each target gets a route. Envoy compares
 * one random number of the request with the shares of all routes, so those are running sums. */
static void append_each_target(struct building *b, struct variant v, struct chassis_arena *arena)
{
    enum { MILLION = 1000000 };
    const struct fuse_route *route = v.route;
    uint64_t total = 0, sum = 0;
    for (unsigned i = 0; i < route->n_targets; i++) {
        total += route->targets[i].weight;
    }
    for (unsigned i = 0; i < route->n_targets && sum < total; i++) {
        struct fuse_target targets[FUSE_LIST_MAX];
        for (unsigned k = 0; k < route->n_targets; k++) {
            targets[k] = route->targets[k];
            targets[k].weight = k == i ? targets[k].weight : 0;
        }
        struct fuse_filters filters = fuse_filters_of_target(route->filters, i);
        struct fuse_route only = *route;
        only.targets = targets;
        only.filters = &filters;
        struct variant one = v;
        one.route = &only;
        one.of_target = fuse_target_is_answered(&filters, i) ? &filters.of_targets[i] : NULL;
        sum += targets[i].weight;
        one.match.runtime_fraction =
            sum < total ? fuse_message_share(arena, (uint32_t)(sum * MILLION / total)) : NULL;
        if (targets[i].weight != 0) {
            append_with_cors(b, one, arena);
        }
    }
}

/* A proxyless client cannot ask an authorization server, so its calls of such a route fail. */
static void append_forward(struct building *b, const struct fuse_route *route,
                           ROUTE(RouteMatch) * match, bool side_effects,
                           struct chassis_arena *arena)
{
    struct variant v = {.route = route, .match = *match, .side_effects = side_effects};
    if (b->audience == FUSE_FOR_PROXYLESS) {
        v.kind = route->closed != NULL ? CLOSED : AS_IT_IS;
        append_variant(b, v, arena);
    } else if (route->filters->actions != NULL) {
        append_each_target(b, v, arena);
    } else {
        append_with_cors(b, v, arena);
    }
}

/* Adds a condition on the path with its query string: it begins with `text`, or with `is_whole` it is that. */
static ROUTE(HeaderMatcher) * narrow_path(ROUTE(RouteMatch) * match, struct chassis_view text,
                                          bool is_whole, struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *value = MATCHER_NEW(arena, string_matcher);
    value->match_pattern_case =
        is_whole ? ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_EXACT
                 : ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_PREFIX;
    value->prefix = fuse_message_text(chassis_arena_text(arena, text)); /* a union with exact */
    ROUTE(HeaderMatcher) *matcher = fuse_match_header(":path", value, arena);
    fuse_match_add_header(match, matcher, arena);
    return matcher;
}

/* A match has one expression for the path without its query string. So of `open` only the literal
 * beginning counts. The guarded route has taken the paths in the right case already. */
static void refuse_wrong_case_of_regex(struct building *b, const struct fuse_route *open,
                                       const struct fuse_route *guarded,
                                       struct chassis_arena *arena)
{
    ROUTE(RouteMatch) *match = fuse_match_build(guarded, FUSE_FOR_ENVOY, 0, arena);
    match->safe_regex->regex = chassis_arena_printf(arena, "(?i)%s", match->safe_regex->regex);
    struct chassis_view beginning = fuse_path_beginning(open);
    if (beginning.len != 0) {
        narrow_path(match, beginning, false, arena);
    }
    append_refusal(b, match);
}

/* See wrong_case.h. These routes come directly before `open`. A final "?" also stands for the end. */
static void refuse_wrong_case(struct building *b, const struct fuse_route *open,
                              const struct fuse_wrong_case *c, struct chassis_arena *arena)
{
    if (c->prefix == NULL) {
        refuse_wrong_case_of_regex(b, open, c->guarded, arena);
        return;
    }
    size_t len = strlen(c->prefix), n_forms = c->prefix[len - 1] == '?' ? 2 : 1;
    for (size_t cut = 0; cut < n_forms; cut++) {
        ROUTE(RouteMatch) *match = fuse_match_build(open, FUSE_FOR_ENVOY, 0, arena);
        narrow_path(match, chassis_view(c->prefix, len - cut), cut != 0, arena)
            ->string_match->ignore_case = true;
        narrow_path(match, chassis_view_str(c->right), false, arena)->invert_match = true;
        append_refusal(b, match);
    }
}

/* Envoy can limit only a whole retry policy to some methods, so those get a route of their own. */
static void append_piece(struct building *b, const struct fuse_route *route, unsigned piece,
                         struct chassis_arena *arena)
{
    bool envoy = b->audience == FUSE_FOR_ENVOY;
    bool by_method = envoy && fuse_retry_is_for_safe_methods(&route->retry);
    if (envoy && fuse_dots_may_come_of_rewrite(route)) {
        refuse_dots_of_rewrite(b, route, arena);
    }
    if (by_method) {
        ROUTE(RouteMatch) *safe = fuse_match_build(route, b->audience, piece, arena);
        fuse_match_narrow(safe, ":method", "GET|HEAD|OPTIONS|TRACE", arena);
        append_forward(b, route, safe, false, arena);
    }
    append_forward(b, route, fuse_match_build(route, b->audience, piece, arena), by_method, arena);
}

static bool append_entry(const struct fuse_entry *entry, void *data)
{
    struct building *b = data;
    unsigned n = fuse_match_pieces(entry->route, b->audience);
    for (unsigned piece = 0; piece < n; piece++) {
        _Alignas(16) uint8_t memory[ROUTE_MEMORY];
        struct chassis_arena arena;
        chassis_arena_init(&arena, memory, sizeof memory, 0);
        for (const struct fuse_wrong_case *c = fuse_wrong_case_list(&b->guards, entry, &arena);
             c != NULL; c = c->next) {
            refuse_wrong_case(b, entry->route, c, &arena);
        }
        append_piece(b, entry->route, piece, &arena);
        chassis_arena_fini(&arena);
    }
    b->revision = entry->version > b->revision ? entry->version : b->revision;
    return true;
}

/* Appends a catch-all route to the service of this name. */
static void append_service(struct building *b, const char *service)
{
    ROUTE(RouteMatch) match = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__INIT;
    match.path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PREFIX;
    match.prefix = fuse_message_text("");
    ROUTE(RouteAction) action = ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__INIT;
    action.cluster_specifier_case =
        ENVOY__CONFIG__ROUTE__V3__ROUTE_ACTION__CLUSTER_SPECIFIER_CLUSTER;
    action.cluster = fuse_message_text(service);
    ROUTE(Route) route = ENVOY__CONFIG__ROUTE__V3__ROUTE__INIT;
    route.match = &match;
    route.action_case = ENVOY__CONFIG__ROUTE__V3__ROUTE__ACTION_ROUTE;
    route.route = &action;
    append_route(b, &route);
}

static void begin_host(struct building *b, const char *host, const char *domain)
{
    char *domains[] = {fuse_message_text(domain)};
    ROUTE(VirtualHost) vhost = ENVOY__CONFIG__ROUTE__V3__VIRTUAL_HOST__INIT;
    Google__Protobuf__UInt64Value retry_bytes = GOOGLE__PROTOBUF__UINT64_VALUE__INIT;
    retry_bytes.value = 1 << 20; /* of a body that can be sent again; else the listener's buffer */
    vhost.name = fuse_message_text(host);
    vhost.n_domains = 1;
    vhost.domains = domains;
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    if (b->audience == FUSE_FOR_ENVOY) {
        fuse_http_filters_of_host(&vhost, &arena);
        vhost.retry_policy = fuse_action_retry_connections(&arena);
        vhost.request_body_buffer_limit = &retry_bytes;
    }
    chassis_buf_clear(&b->vhost);
    chassis_encode(&vhost, &b->vhost);
    chassis_arena_fini(&arena);
}

static void append_redirect_to_https(struct building *b)
{
    struct fuse_redirect redirect = fuse_redirect_to_https(&b->entrance);
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    ROUTE(Route) *route = ROUTE_NEW(&arena, route);
    route->match = ROUTE_NEW(&arena, route_match);
    route->match->path_specifier_case =
        ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PREFIX;
    route->match->prefix = fuse_message_text("/");
    fuse_filters_redirect(route, &redirect, NULL, &b->entrance, &arena);
    append_route(b, route);
    chassis_arena_fini(&arena);
}

static void refuse_prefix(const char *prefix, void *data)
{
    ROUTE(RouteMatch) match = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__INIT;
    match.path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PREFIX;
    match.prefix = fuse_message_text(prefix);
    append_refusal(data, &match);
}

/* Appends a byte of a reading (ambiguous.h) in each of its spellings. The first digits of a letter's two
 * cases are written as one range, which is smaller, and lets a few more paths be refused. */
static void append_spellings(uint8_t byte, struct chassis_buf *out)
{
    if (islower(byte)) {
        chassis_buf_printf(out, "(?:[%c%c]|%%[%x-%x][%x%X])", byte, toupper(byte),
                           toupper(byte) >> 4, byte >> 4, byte & 15, byte & 15);
        return;
    }
    chassis_buf_append_str(out, "(?:");
    if (byte > ' ' && byte <= '~' && byte != '%') {
        chassis_buf_printf(out, "\\x%02x|", byte);
    }
    chassis_buf_printf(out, "%%[%x%X][%x%X])", byte >> 4, byte >> 4, byte & 15, byte & 15);
}

/* The paths whose reading leads to the route, as an expression for ":path". Envoy limits its size, so a
 * long stem is cut, and more paths are refused. The costs are instructions of RE2. */
static const char *readings_of(const struct fuse_route *route, struct chassis_arena *arena)
{
#define BOUNDARY "[/\\x5c;]|%2[fF]|%5[cC]|%3[bB]"
    enum { ROOM = 80, SLASH_COST = 21, BYTE_COST = 4, END_COST = 14 };
    struct fuse_stem stem = fuse_ambiguous_stem(route, arena);
    struct chassis_buf regex = {0};
    const char *at = stem.text + (stem.text[0] == '/');
    unsigned depth = 1, cost = 0;
    chassis_buf_append_str(&regex, stem.text[0] == '/' ? "/(?:" BOUNDARY "|" : "(?:");
    for (; *at != '\0' && (cost += *at == '/' ? SLASH_COST : BYTE_COST) <= ROOM; at++) {
        if (*at == '/') {
            chassis_buf_append_str(&regex, "(?:;|%3[bB]|" FUSE_DOTS_BEFORE "(?:" BOUNDARY "|");
            depth += 2;
        } else {
            append_spellings((uint8_t)*at, &regex);
        }
    }
    if (stem.ends_segment && cost + END_COST <= ROOM) {
        chassis_buf_append_str(&regex, "(?:" BOUNDARY "|\\?|%3[fF]|$)");
    }
    for (; depth != 0; depth--) {
        chassis_buf_append_byte(&regex, ')');
    }
    chassis_buf_append_str(&regex, "\\C*");
    return (const char *)chassis_arena_take(arena, &regex).data;
}

static void refuse_ambiguous(const struct fuse_route *route, void *data)
{
    enum fuse_strictness strictness = fuse_ambiguous_of_route(route);
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    ROUTE(RouteMatch) *match =
        match_of_paths(strictness == FUSE_REFUSES_ESCAPES ? "\\C*(?://|[\\x5c;%])\\C*"
                                                          : "\\C*" FUSE_AMBIGUOUS "\\C*",
                       &arena);
    fuse_match_narrow(match, ":path", readings_of(route, &arena), &arena);
    append_refusal(data, match);
    chassis_arena_fini(&arena);
    fuse_ambiguous_each_spelling(route, refuse_prefix, data);
}

/* RE2 cannot name a byte that is no UTF-8, so the expression is for the other paths. */
static void refuse_malformed(struct building *b)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    ROUTE(RouteMatch) match = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__INIT;
    match.path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PREFIX;
    match.prefix = fuse_message_text("/");
    fuse_match_exclude(&match, ":path", FUSE_WELL_FORMED, &arena);
    append_refusal(b, &match);
    chassis_arena_fini(&arena);
}

static void append_candidates(struct building *b, const char *host, const char *listener)
{
    b->guards = fuse_host_guards_collect(b->source->snapshot, host, listener);
    if (b->guards.is_guarded) {
        refuse_malformed(b);
        fuse_ambiguous_each_defended_of_host(b->source->snapshot, host, listener, refuse_ambiguous,
                                             b);
    }
    fuse_snapshot_each_candidate(b->source->snapshot, host, listener, append_entry, b);
    fuse_host_guards_fini(&b->guards);
}

static bool append_host(const char *host, void *data)
{
    struct building *b = data;
    begin_host(b, host, host);
    refuse_invalid_host(b);
    refuse_dots(b);
    if (b->plain != NULL) {
        b->plain_only = true;
        append_candidates(b, host, b->plain);
        append_redirect_to_https(b);
        b->plain_only = false;
    }
    append_candidates(b, host, b->listener);
    if (b->entrance.https_port != 0 && b->plain == NULL) {
        append_redirect_to_https(b);
    }
    b->has_any_host = b->has_any_host || strcmp(host, "*") == 0;
    wire_append_bytes(b->out, FIELD_VIRTUAL_HOSTS, chassis_buf_view(&b->vhost));
    return true;
}

static void append_proxyless(struct building *b, const char *name)
{
    begin_host(b, name, "*");
    fuse_snapshot_each_entry(b->source->snapshot, name, b->listener, append_entry, b);
    if (fuse_model_service(fuse_snapshot_model(b->source->snapshot), name) != NULL) {
        append_service(b, name);
    }
    wire_append_bytes(b->out, FIELD_VIRTUAL_HOSTS, chassis_buf_view(&b->vhost));
}

/* Builds the message piece by piece: fields appended to an encoded message become part of it. */
bool fuse_routes_build(const struct fuse_resource_source *source, const char *name,
                       struct chassis_arena *arena, struct chassis_buf *out, uint64_t *ret_revision)
{
    const struct fuse_socket_listener *listener = fuse_listener_find(source, name);
    if (listener == NULL && !fuse_routes_exist(source, name)) {
        return false;
    }
    struct building b = {.source = source, .out = out, .audience = FUSE_FOR_PROXYLESS};
    ROUTE(RouteConfiguration) head = ENVOY__CONFIG__ROUTE__V3__ROUTE_CONFIGURATION__INIT;
    ROUTE(RouteConfiguration) tail = ENVOY__CONFIG__ROUTE__V3__ROUTE_CONFIGURATION__INIT;
    head.name = fuse_message_text(name);
    chassis_encode(&head, out);
    if (listener != NULL) {
        b.socket = listener;
        b.listener = fuse_listener_selector(listener);
        b.plain = fuse_listener_plain_selector(listener);
        b.entrance = fuse_listener_entrance(listener);
        b.audience = FUSE_FOR_ENVOY;
        fuse_logins_init(&b.logins, fuse_snapshot_model(source->snapshot));
        fuse_snapshot_each_host(source->snapshot, b.listener, append_host, &b);
        if (listener->https_port != 0 && !b.has_any_host) {
            append_host("*", &b);
        }
        tail.ignore_port_in_host_matching = true;
        if (source->statics->upstream.secret != NULL) { /* again, after an authorization server */
            tail.n_request_headers_to_add = 1;
            tail.request_headers_to_add =
                fuse_message_list(arena, fuse_message_header(arena, FUSE_PROXY_HEADER, "1", true));
        }
        chassis_encode(&tail, out);
    } else {
        append_proxyless(&b, name);
    }
    fuse_logins_fini(&b.logins);
    chassis_buf_fini(&b.vhost);
    chassis_buf_fini(&b.piece);
    *ret_revision = b.revision;
    return true;
}

/* ---- queries ---- */

/* Proxyless clients do not get every route: for example, none that is bound to listeners. */
static bool find_proxyless(const struct fuse_entry *entry, void *data)
{
    bool *found = data;
    *found = *found || fuse_match_pieces(entry->route, FUSE_FOR_PROXYLESS) != 0;
    return !*found;
}

bool fuse_routes_exist(const struct fuse_resource_source *source, const char *name)
{
    if (name[0] == '\0' || name[0] == '*') {
        return false;
    }
    bool found = fuse_model_service(fuse_snapshot_model(source->snapshot), name) != NULL;
    fuse_snapshot_each_entry(source->snapshot, name, NULL, find_proxyless, &found);
    return found;
}
