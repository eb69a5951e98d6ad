#include "fuse/control_plane/checks/methods.h"

#include <ctype.h>
#include <stdio.h>
#include <string.h>

/* The last dot of a name such as "shop.v1.Catalog", which a capital follows. NULL if it is no such name. */
static const char *find_last_dot(const char *name, size_t len)
{
    const char *dot = memrchr(name, '.', len);
    return dot != NULL && dot != name && dot + 1 < name + len && isupper((uint8_t)dot[1]) ? dot
                                                                                          : NULL;
}

bool fuse_methods_is_rpc_route(const struct fuse_route *route)
{
    if (route->grpc || route->path_kind == FUSE_PATH_REGEX) {
        return route->grpc;
    }
    const char *service = route->path + 1;
    size_t len = strcspn(service, "/");
    return (service[len] == '/' || route->path_kind == FUSE_PATH_PREFIX) &&
           find_last_dot(service, len) != NULL;
}

bool fuse_methods_find_bound(const struct fuse_route *route, char ret_path[FUSE_METHOD_PATH_SIZE])
{
    const char *end = strrchr(route->name, '-');
    if (end == NULL || end[1] == '\0' || end[1 + strspn(end + 1, "0123456789")] != '\0') {
        return false;
    }
    const char *dash = memrchr(route->name, '-', (size_t)(end - route->name));
    const char *dot = dash != NULL ? find_last_dot(dash + 1, (size_t)(end - dash - 1)) : NULL;
    if (dot == NULL) {
        return false;
    }
    snprintf(ret_path, FUSE_METHOD_PATH_SIZE, "/%.*s/%.*s", (int)(dot - dash - 1), dash + 1,
             (int)(end - dot - 1), dot + 1);
    return true;
}
