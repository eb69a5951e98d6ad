#include <string.h>
#include <strings.h>

#include "fuse/control_plane/order.h"

/* The criteria of precedence. The first that differs decides. */
enum reason { PRIORITY, PATH_KIND, PATH_LENGTH, CONDITIONS, SEGMENTS, AGE, NAME };

static int compare(uint64_t a, uint64_t b)
{
    return a < b ? -1 : a > b;
}

/* A gRPC method of any service ranks as a prefix: after every service, and before "/". */
static enum fuse_path_kind path_kind(const struct fuse_route *route)
{
    return route->by_method ? FUSE_PATH_PREFIX : route->path_kind;
}

static uint64_t path_length(const struct fuse_route *route)
{
    return route->by_method ? 2 : route->path_kind == FUSE_PATH_PREFIX ? strlen(route->path) : 0;
}

static int order(const struct fuse_entry *a, const struct fuse_entry *b, enum reason *ret_reason)
{
    const struct fuse_route *x = a->route, *y = b->route;
    *ret_reason = PRIORITY;
    if (x->priority != y->priority) {
        return x->priority > y->priority ? -1 : 1;
    }
    *ret_reason = PATH_KIND;
    if (path_kind(x) != path_kind(y)) {
        return path_kind(x) < path_kind(y) ? -1 : 1;
    }
    *ret_reason = PATH_LENGTH;
    int by = compare(path_length(y), path_length(x));
    if (by != 0) {
        return by;
    }
    *ret_reason = CONDITIONS;
    by = compare(fuse_route_rank(y), fuse_route_rank(x));
    if (by != 0) {
        return by;
    }
    *ret_reason = SEGMENTS;
    by = compare(fuse_route_needs_boundary(y), fuse_route_needs_boundary(x));
    if (by != 0) {
        return by;
    }
    *ret_reason = AGE;
    by = compare(a->created_version, b->created_version);
    if (by != 0) {
        return by;
    }
    *ret_reason = NAME;
    return strcmp(x->name, y->name);
}

int fuse_order(const struct fuse_entry *a, const struct fuse_entry *b)
{
    enum reason reason;
    return order(a, b, &reason);
}

static const char *const path_kinds[] = {
    [FUSE_PATH_EXACT] = "an exact path",
    [FUSE_PATH_PREFIX] = "a prefix",
    [FUSE_PATH_REGEX] = "a regular expression",
};

void fuse_order_reason(const struct fuse_entry *a, const struct fuse_entry *b,
                       struct chassis_buf *out)
{
    const struct fuse_route *x = a->route, *y = b->route;
    enum reason reason;
    if (strcmp(x->host, y->host) != 0) {
        chassis_buf_printf(out, "its host '%s' is more exact than '%s'", x->host, y->host);
        return;
    }
    order(a, b, &reason);
    switch (reason) {
    case PRIORITY:
        chassis_buf_printf(out, "its priority %d is higher than %d", (int)x->priority,
                           (int)y->priority);
        return;
    case PATH_KIND:
        chassis_buf_printf(out, "%s goes before %s", path_kinds[path_kind(x)],
                           path_kinds[path_kind(y)]);
        return;
    case PATH_LENGTH:
        if (x->by_method || y->by_method) {
            chassis_buf_append_str(out,
                                   "a gRPC method of any service goes before the prefix '/' only");
            return;
        }
        chassis_buf_printf(out, "its prefix '%s' is longer than '%s'", x->path, y->path);
        return;
    case SEGMENTS:
        chassis_buf_append_str(out, "a prefix of whole segments goes before a plain one");
        return;
    case CONDITIONS:
        if (x->widened) {
            chassis_buf_append_str(out, "its record is invalid, and may have more conditions");
            return;
        }
        if (fuse_route_conditions(x) <= fuse_route_conditions(y)) {
            chassis_buf_printf(
                out, "with %s a method goes before headers, and those before query parameters",
                x->gateway_api || y->gateway_api ? "gateway_api" : "path_prefix");
            return;
        }
        chassis_buf_printf(out, "it has more conditions than the other: %u, not %u",
                           fuse_route_conditions(x), fuse_route_conditions(y));
        return;
    case AGE:
        chassis_buf_append_str(out, "it is older");
        return;
    case NAME:
        chassis_buf_printf(out, "its name '%s' comes before '%s'", x->name, y->name);
        return;
    }
}

bool fuse_host_matches(const char *pattern, const char *host)
{
    if (pattern[0] != '*') {
        return strcasecmp(pattern, host) == 0;
    }
    size_t suffix = strlen(pattern + 1), len = strlen(host);
    return suffix == 0 || (len > suffix && strcasecmp(host + len - suffix, pattern + 1) == 0);
}
