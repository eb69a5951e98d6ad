#include "fuse/control_plane/invalid.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/hash.h"
#include "core/control_plane/networking/v1/networking.chassis.h"
#include "fuse/control_plane/contract.h"
#include "fuse/control_plane/convert/convert.h"
#include "fuse/control_plane/pattern.h"

enum { PRIORITY_MAX = 1000, BEGINNING_MAX = 256, DECODED_MAX = 64 * FUSE_ROUTE_BYTES_MAX };

void fuse_invalid_name(const char *key, char ret_name[FUSE_NAME_MAX + 1])
{
    if (fuse_check_name(key) == NULL) {
        snprintf(ret_name, FUSE_NAME_MAX + 1, "%s", key);
    } else {
        snprintf(ret_name, FUSE_NAME_MAX + 1, "invalid-%016llx",
                 (unsigned long long)chassis_fnv1a(key, strlen(key)));
    }
}

/* NULL unless it is a Route whose host is known. Initialises the arena. */
static NET(Route) * decode(struct chassis_view encoded, struct chassis_arena *arena)
{
    NET(Route) *m = NULL;
    chassis_arena_init(arena, NULL, 0, DECODED_MAX);
    if (core__control_plane__networking__v1__route__decode(encoded, arena, &m, NULL) != 0) {
        return NULL;
    }
    arena->limit = SIZE_MAX;
    bool known = m->match == NULL
                     ? *m->name != '\0'
                     : *m->match->host == '\0' || fuse_check_host(m->match->host) == NULL;
    return known ? m : NULL;
}

bool fuse_invalid_has_match(struct chassis_view encoded)
{
    struct chassis_arena arena;
    const NET(Route) *m = decode(encoded, &arena);
    bool has = m != NULL && m->match != NULL;
    chassis_arena_fini(&arena);
    return has;
}

/* ---- the match: each part is kept if a route may have it ---- */

/* A substitute makes its host refuse ambiguous paths, so the limits of external_auth hold for it. */
static bool is_valid(NET(RouteMatch) * match, struct chassis_arena *arena)
{
    struct fuse_problems problems = {0};
    NET(Route) m = NET_INIT(ROUTE);
    m.match = match;
    m.external_auth = ROUTING_NEW(arena, external_auth);
    m.external_auth->service = chassis_arena_strdup(arena, "any");
    struct fuse_route *route =
        fuse_route_of_message(&m, &(struct fuse_route_defaults){"any", "any"}, &problems);
    fuse_route_unref(route);
    return problems.n_errors == 0;
}

/* The part of a path that is plain in a route and in a regular expression, without a final "/". */
static char *plain_beginning(struct chassis_view path, struct chassis_arena *arena)
{
    static const char plain[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~/";
    char *text = chassis_arena_strndup(arena, path.data,
                                       path.len < BEGINNING_MAX ? path.len : BEGINNING_MAX);
    char *empty_segment = strstr(text, "//");
    if (empty_segment != NULL) {
        *empty_segment = '\0';
    }
    size_t len = text[0] == '/' ? strspn(text, plain) : 0;
    text[len - (len != 0 && text[len - 1] == '/')] = '\0';
    return text;
}

static void keep_path(const NET(RouteMatch) * from, NET(RouteMatch) * to,
                      struct chassis_arena *arena)
{
    NET(RouteMatch) with = *to;
    with.prefix = from->prefix;
    with.path = from->path;
    with.path_prefix = from->path_prefix;
    with.regex = from->regex;
    with._grpc_match_options_case = from->_grpc_match_options_case;
    with.grpc_match_options = from->grpc_match_options;
    const char *path = *from->prefix != '\0' ? from->prefix
                       : *from->path != '\0' ? from->path
                                             : from->path_prefix;
    if (is_valid(&with, arena)) {
        *to = with;
    } else if (*path == '\0' && *from->regex != '\0') { /* as a prefix it would rank higher */
        to->regex = chassis_arena_printf(
            arena, "%s.*", plain_beginning(fuse_pattern_beginning(from->regex), arena));
    } else {
        to->prefix = plain_beginning(chassis_view_str(path), arena);
    }
}

static void keep_conditions(const NET(RouteMatch) * from, NET(RouteMatch) * to,
                            struct chassis_arena *arena)
{
    NET(RouteMatch) with = *to;
    with.methods = from->methods;
    with.n_methods = from->n_methods;
    *to = is_valid(&with, arena) ? with : *to;
    with = *to;
    with._headers_case = from->_headers_case;
    with.headers = from->headers;
    with.header_matches = from->header_matches;
    with.n_header_matches = from->n_header_matches;
    *to = is_valid(&with, arena) ? with : *to;
    with = *to;
    with.query_matches = from->query_matches;
    with.n_query_matches = from->n_query_matches;
    *to = is_valid(&with, arena) ? with : *to;
}

/* 0, which stands for all, unless the list is valid. */
static size_t n_kept(char *const *names, size_t n)
{
    bool valid = n <= FUSE_LIST_MAX;
    for (size_t i = 0; i < n && valid; i++) {
        valid = fuse_check_name(names[i]) == NULL &&
                (i == 0 || !fuse_list_admits((const char *const *)names, (unsigned)i, names[i]));
    }
    return valid ? n : 0;
}

static struct fuse_route *substitute(const char *name, const char *cause, const NET(Route) * from,
                                     struct chassis_arena *arena)
{
    struct fuse_problems problems = {0};
    NET(Route) m = NET_INIT(ROUTE);
    bool widened = from->match != NULL && !is_valid(from->match, arena);
    m.match = from->match;
    if (widened) {
        m.match = NET_NEW(arena, route_match);
        m.match->host = from->match->host;
        keep_path(from->match, m.match, arena);
        keep_conditions(from->match, m.match, arena);
    }
    m.priority = from->priority > PRIORITY_MAX    ? PRIORITY_MAX
                 : from->priority < -PRIORITY_MAX ? -PRIORITY_MAX
                                                  : from->priority;
    m.gateway_api = from->gateway_api;
    m.listeners = from->listeners;
    m.n_listeners = n_kept(from->listeners, from->n_listeners);
    m.groups = from->groups;
    m.n_groups = n_kept(from->groups, from->n_groups);
    m.respond = ROUTING_NEW(arena, respond);
    m.respond->status = 503;
    m.respond->body = chassis_arena_strdup(arena, "the record of the route is invalid");
    struct fuse_route *route =
        fuse_route_of_message(&m, &(struct fuse_route_defaults){name, ""}, &problems);
    if (route != NULL) {
        fuse_route_make_substitute(route, cause, widened);
    }
    return route;
}

struct fuse_route *fuse_invalid_covering(const char *name, const char *cause,
                                         struct chassis_view encoded)
{
    struct chassis_arena arena;
    const NET(Route) *m = decode(encoded, &arena);
    struct fuse_route *route = m != NULL ? substitute(name, cause, m, &arena) : NULL;
    chassis_arena_fini(&arena);
    return route;
}

struct fuse_route *fuse_invalid_covering_nothing(const char *name, const char *cause)
{
    struct chassis_arena arena;
    chassis_arena_init(&arena, NULL, 0, 0);
    NET(Route) m = NET_INIT(ROUTE);
    m.match = NET_NEW(&arena, route_match);
    m.match->host = chassis_arena_strdup(&arena, "unknown.invalid");
    struct fuse_route *route = substitute(name, cause, &m, &arena);
    CHASSIS_ASSERT(route != NULL);
    chassis_arena_fini(&arena);
    return route;
}
