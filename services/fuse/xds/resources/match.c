#include "base/assert.h"
#include "fuse/control_plane/filters.h"
#include "fuse/xds/resources/route_message.h"

#include <string.h>

enum { INVERTED_MAX = 4 }; /* headers of a proxyless route: 16 pieces */

/* ---- regular expressions ---- */

static bool is_plain(char c)
{
    return (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') ||
           (unsigned char)c >= 0x80;
}

static void append_quoted(struct chassis_buf *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (!is_plain(*text)) {
            chassis_buf_append_byte(out, '\\');
        }
        chassis_buf_append_byte(out, (uint8_t)*text);
    }
}

/* Appends a regex for a whole matching value. `any` stands for the characters it may contain. */
static void append_value(struct chassis_buf *out, const struct fuse_string_match *value,
                         const char *any)
{
    enum fuse_match_kind kind = value->kind;
    if (kind == FUSE_MATCH_REGEX) {
        chassis_buf_printf(out, "(?:%s)", value->text);
        return;
    }
    CHASSIS_ASSERT(kind != FUSE_MATCH_PRESENT);
    bool anywhere = kind == FUSE_MATCH_CONTAINS;
    chassis_buf_append_str(out, anywhere || kind == FUSE_MATCH_SUFFIX ? any : "");
    append_quoted(out, value->text);
    chassis_buf_append_str(out, anywhere || kind == FUSE_MATCH_PREFIX ? any : "");
}

static MATCHER(RegexMatcher) * regex_of(const char *pattern, struct chassis_arena *arena)
{
    MATCHER(RegexMatcher) *regex = MATCHER_NEW(arena, regex_matcher);
    regex->regex = fuse_message_text(pattern);
    return regex;
}

/* Moves a pattern to the arena. */
static const char *take(struct chassis_buf *pattern, struct chassis_arena *arena)
{
    const char *text = chassis_arena_strndup(arena, pattern->data, pattern->len);
    chassis_buf_fini(pattern);
    return text;
}

const char *fuse_match_quote(const char *text, struct chassis_arena *arena)
{
    struct chassis_buf pattern = {0};
    append_quoted(&pattern, text);
    return take(&pattern, arena);
}

/* ---- values ---- */

static MATCHER(StringMatcher) *
    string_of(const struct fuse_string_match *value, struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *matcher = MATCHER_NEW(arena, string_matcher);
    static const MATCHER(StringMatcher__MatchPatternCase) cases[] = {
        [FUSE_MATCH_EXACT] = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_EXACT,
        [FUSE_MATCH_PREFIX] = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_PREFIX,
        [FUSE_MATCH_SUFFIX] = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_SUFFIX,
        [FUSE_MATCH_CONTAINS] = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_CONTAINS,
        [FUSE_MATCH_REGEX] = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_SAFE_REGEX,
    };
    CHASSIS_ASSERT(value->kind != FUSE_MATCH_PRESENT); /* has a field of its own */
    matcher->match_pattern_case = cases[value->kind];
    if (value->kind == FUSE_MATCH_REGEX) {
        matcher->safe_regex = regex_of(value->text, arena);
    } else {
        matcher->exact = fuse_message_text(value->text); /* the strings share a union */
    }
    return matcher;
}

/* ---- headers ---- */

static ROUTE(HeaderMatcher) * header_new(const char *name, struct chassis_arena *arena)
{
    ROUTE(HeaderMatcher) *header = ROUTE_NEW(arena, header_matcher);
    header->name = fuse_message_text(name);
    return header;
}

static void header_string(ROUTE(HeaderMatcher) * header, const struct fuse_string_match *value,
                          struct chassis_arena *arena)
{
    header->header_match_specifier_case =
        ENVOY__CONFIG__ROUTE__V3__HEADER_MATCHER__HEADER_MATCH_SPECIFIER_STRING_MATCH;
    header->string_match = string_of(value, arena);
}

/* Uses only fields that all gRPC clients know. C core has no string_match. grpc-js has no
 * contains_match, and puts "^" and "$" around an expression without adding parentheses. */
static void header_proxyless(ROUTE(HeaderMatcher) * header, const struct fuse_string_match *value,
                             struct chassis_arena *arena)
{
    struct chassis_buf pattern = {0};
    char *text = fuse_message_text(value->text);
    switch (value->kind) {
    case FUSE_MATCH_EXACT:
        header->header_match_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__HEADER_MATCHER__HEADER_MATCH_SPECIFIER_EXACT_MATCH;
        header->exact_match = text;
        return;
    case FUSE_MATCH_PREFIX:
        header->header_match_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__HEADER_MATCHER__HEADER_MATCH_SPECIFIER_PREFIX_MATCH;
        header->prefix_match = text;
        return;
    case FUSE_MATCH_SUFFIX:
        header->header_match_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__HEADER_MATCHER__HEADER_MATCH_SPECIFIER_SUFFIX_MATCH;
        header->suffix_match = text;
        return;
    case FUSE_MATCH_CONTAINS:
    case FUSE_MATCH_REGEX:
        append_value(&pattern, value, ".*");
        header->header_match_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__HEADER_MATCHER__HEADER_MATCH_SPECIFIER_SAFE_REGEX_MATCH;
        header->safe_regex_match = regex_of(take(&pattern, arena), arena);
        return;
    case FUSE_MATCH_PRESENT:
        CHASSIS_ASSERT(false);
    }
}

static bool is_inverted_value(const struct fuse_named_match *match)
{
    return match->value.invert && match->value.kind != FUSE_MATCH_PRESENT;
}

/* `absent`: this piece is about requests without the header; the match is an inverted one. */
static ROUTE(HeaderMatcher) * header_of(const struct fuse_named_match *match,
                                        enum fuse_audience audience, bool absent,
                                        struct chassis_arena *arena)
{
    ROUTE(HeaderMatcher) *header = header_new(match->name, arena);
    if (match->value.kind == FUSE_MATCH_PRESENT || absent) {
        header->header_match_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__HEADER_MATCHER__HEADER_MATCH_SPECIFIER_PRESENT_MATCH;
        header->present_match = true;
    } else if (audience == FUSE_FOR_PROXYLESS) {
        header_proxyless(header, &match->value, arena);
    } else {
        header_string(header, &match->value, arena);
        header->treat_missing_header_as_empty = match->value.invert;
    }
    header->invert_match = match->value.invert;
    return header;
}

static ROUTE(HeaderMatcher) *
    header_of_methods(const struct fuse_route *route, struct chassis_arena *arena)
{
    ROUTE(HeaderMatcher) *header = header_new(":method", arena);
    if (route->n_methods == 1) {
        struct fuse_string_match only = {.kind = FUSE_MATCH_EXACT, .text = route->methods[0]};
        header_string(header, &only, arena);
        return header;
    }
    struct chassis_buf pattern = {0};
    for (unsigned i = 0; i < route->n_methods; i++) {
        chassis_buf_append_str(&pattern, i != 0 ? "|" : "");
        append_quoted(&pattern, route->methods[i]);
    }
    struct fuse_string_match value = {.kind = FUSE_MATCH_REGEX, .text = take(&pattern, arena)};
    header_string(header, &value, arena);
    return header;
}

/* Envoy cannot invert a query match, so this inverts a match on the header ":path". Every
 * occurrence of a repeated parameter counts here, not only the first. */
static ROUTE(HeaderMatcher) *
    header_of_query(const struct fuse_named_match *query, struct chassis_arena *arena)
{
    ROUTE(HeaderMatcher) *header = header_new(":path", arena);
    struct chassis_buf pattern = {0};
    chassis_buf_append_str(&pattern, "[^?]*\\?(?:[^&]*&)*");
    append_quoted(&pattern, query->name);
    if (query->value.kind == FUSE_MATCH_PRESENT) {
        chassis_buf_append_str(&pattern, "(?:[=&].*)?");
    } else {
        chassis_buf_append_str(&pattern, "=");
        append_value(&pattern, &query->value, "[^&]*");
        chassis_buf_append_str(&pattern, "(?:&.*)?");
    }
    struct fuse_string_match value = {.kind = FUSE_MATCH_REGEX, .text = take(&pattern, arena)};
    header_string(header, &value, arena);
    header->invert_match = true;
    return header;
}

static void add_headers(ROUTE(RouteMatch) * match, const struct fuse_route *route,
                        enum fuse_audience audience, unsigned piece, struct chassis_arena *arena)
{
    size_t most = 1 + (size_t)route->n_headers + route->n_queries;
    match->headers = chassis_arena_alloc(arena, most * sizeof *match->headers);
    CHASSIS_ASSERT(match->headers != NULL);
    if (route->n_methods != 0 && audience == FUSE_FOR_ENVOY) {
        match->headers[match->n_headers++] = header_of_methods(route, arena);
    }
    for (unsigned i = 0; i < route->n_headers; i++) {
        const struct fuse_named_match *header = &route->headers[i];
        bool absent = false;
        if (audience == FUSE_FOR_PROXYLESS && is_inverted_value(header)) {
            absent = piece & 1;
            piece >>= 1;
        }
        match->headers[match->n_headers++] = header_of(header, audience, absent, arena);
    }
    for (unsigned i = 0; i < route->n_queries; i++) {
        if (route->queries[i].value.invert) {
            match->headers[match->n_headers++] = header_of_query(&route->queries[i], arena);
        }
    }
}

/* ---- query parameters ---- */

static void add_queries(ROUTE(RouteMatch) * match, const struct fuse_route *route,
                        struct chassis_arena *arena)
{
    match->query_parameters = chassis_arena_alloc(arena, ((size_t)route->n_queries + 1) *
                                                             sizeof *match->query_parameters);
    CHASSIS_ASSERT(match->query_parameters != NULL);
    for (unsigned i = 0; i < route->n_queries; i++) {
        const struct fuse_named_match *query = &route->queries[i];
        if (query->value.invert) {
            continue;
        }
        ROUTE(QueryParameterMatcher) *matcher = ROUTE_NEW(arena, query_parameter_matcher);
        matcher->name = fuse_message_text(query->name);
        if (query->value.kind == FUSE_MATCH_PRESENT) {
            matcher->query_parameter_match_specifier_case =
                ENVOY__CONFIG__ROUTE__V3__QUERY_PARAMETER_MATCHER__QUERY_PARAMETER_MATCH_SPECIFIER_PRESENT_MATCH;
            matcher->present_match = true;
        } else {
            matcher->query_parameter_match_specifier_case =
                ENVOY__CONFIG__ROUTE__V3__QUERY_PARAMETER_MATCHER__QUERY_PARAMETER_MATCH_SPECIFIER_STRING_MATCH;
            matcher->string_match = string_of(&query->value, arena);
        }
        match->query_parameters[match->n_query_parameters++] = matcher;
    }
}

/* ---- the whole match ---- */

/* A gRPC path is "/service/method". C core ignores a route that cannot match one, and rejects a
 * virtual host that has only such routes. */
static bool may_be_grpc_path(const struct fuse_route *route)
{
    bool is_prefix = route->path_kind == FUSE_PATH_PREFIX;
    if (route->path_kind == FUSE_PATH_REGEX || route->path[0] == '\0') {
        return true;
    }
    const char *service = route->path + 1, *slash = strchr(service, '/');
    if (slash == NULL) {
        return is_prefix;
    }
    return slash != service && strchr(slash + 1, '/') == NULL && (is_prefix || slash[1] != '\0');
}

unsigned fuse_match_pieces(const struct fuse_route *route, enum fuse_audience audience)
{
    if (audience == FUSE_FOR_ENVOY) {
        return 1;
    }
    unsigned n_inverted = 0;
    for (unsigned i = 0; i < route->n_headers; i++) {
        n_inverted += is_inverted_value(&route->headers[i]);
    }
    const struct fuse_filters *f = route->filters;
    bool forwards = route->http2 && route->prefix_rewrite[0] == '\0' && route->n_targets != 0 &&
                    f->rewrite_path.kind == FUSE_PATH_STAYS && f->rewrite_host[0] == '\0' &&
                    f->actions == NULL;
    bool followed = (forwards || route->closed != NULL) && route->n_listeners == 0 &&
                    route->n_queries == 0 &&
                    fuse_list_admits(route->methods, route->n_methods, "POST") &&
                    may_be_grpc_path(route) && n_inverted <= INVERTED_MAX;
    return followed ? 1U << n_inverted : 0;
}

/* A proxyless client knows no prefix of whole segments. For it one segment is a service, and two
 * are a method. */
static void match_segments(ROUTE(RouteMatch) * match, const char *path, enum fuse_audience audience,
                           struct chassis_arena *arena)
{
    if (audience == FUSE_FOR_ENVOY) {
        match->path_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PATH_SEPARATED_PREFIX;
        match->path_separated_prefix = fuse_message_text(path);
    } else if (strchr(path + 1, '/') == NULL) {
        match->prefix = chassis_arena_printf(arena, "%s/", path);
    } else {
        match->path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PATH;
        match->path = fuse_message_text(path);
    }
}

ROUTE(RouteMatch) * fuse_match_build(const struct fuse_route *route, enum fuse_audience audience,
                                     unsigned piece, struct chassis_arena *arena)
{
    ROUTE(RouteMatch) *match = ROUTE_NEW(arena, route_match);
    switch (route->path_kind) {
    case FUSE_PATH_EXACT:
        match->path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PATH;
        match->path = fuse_message_text(route->path);
        break;
    case FUSE_PATH_PREFIX:
        match->path_specifier_case = ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_PREFIX;
        match->prefix = fuse_message_text(route->path);
        if (fuse_route_needs_boundary(route)) {
            match_segments(match, route->path, audience, arena);
        }
        break;
    case FUSE_PATH_REGEX:
        match->path_specifier_case =
            ENVOY__CONFIG__ROUTE__V3__ROUTE_MATCH__PATH_SPECIFIER_SAFE_REGEX;
        match->safe_regex = regex_of(chassis_arena_printf(arena, "(?:%s)", route->path), arena);
        break;
    }
    add_headers(match, route, audience, piece, arena);
    if (audience == FUSE_FOR_ENVOY) {
        add_queries(match, route, arena);
        if (route->grpc) {
            match->grpc = ROUTE_NEW(arena, route_match__grpc_route_match_options);
        }
    }
    return match;
}

ROUTE(HeaderMatcher) * fuse_match_header(const char *header, MATCHER(StringMatcher) * value,
                                         struct chassis_arena *arena)
{
    ROUTE(HeaderMatcher) *matcher = ROUTE_NEW(arena, header_matcher);
    matcher->name = fuse_message_text(header);
    matcher->header_match_specifier_case =
        ENVOY__CONFIG__ROUTE__V3__HEADER_MATCHER__HEADER_MATCH_SPECIFIER_STRING_MATCH;
    matcher->string_match = value;
    return matcher;
}

void fuse_match_add_header(ROUTE(RouteMatch) * match, ROUTE(HeaderMatcher) * matcher,
                           struct chassis_arena *arena)
{
    ROUTE(HeaderMatcher) **headers =
        chassis_arena_alloc(arena, (match->n_headers + 1) * sizeof(void *));
    for (size_t i = 0; i < match->n_headers; i++) {
        headers[i] = match->headers[i];
    }
    headers[match->n_headers++] = matcher;
    match->headers = headers;
}

void fuse_match_narrow(ROUTE(RouteMatch) * match, const char *header, const char *regex,
                       struct chassis_arena *arena)
{
    MATCHER(StringMatcher) *value = MATCHER_NEW(arena, string_matcher);
    value->match_pattern_case = ENVOY__TYPE__MATCHER__V3__STRING_MATCHER__MATCH_PATTERN_SAFE_REGEX;
    value->safe_regex = regex_of(regex, arena);
    fuse_match_add_header(match, fuse_match_header(header, value, arena), arena);
}

void fuse_match_exclude(ROUTE(RouteMatch) * match, const char *header, const char *regex,
                        struct chassis_arena *arena)
{
    fuse_match_narrow(match, header, regex, arena);
    match->headers[match->n_headers - 1]->invert_match = true;
    match->headers[match->n_headers - 1]->treat_missing_header_as_empty = true;
}
