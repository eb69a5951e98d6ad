#include "fuse/xds/resources/names.h"

#include <string.h>

#include "base/host_port.h"
#include "base/view.h"
#include "fuse/control_plane/filters.h"

static const char route_prefix[] = "route/";
static const char http_suffix[] = "/http";
static const char websocket_suffix[] = "/websocket";

/* Digits without a leading zero, at most `max`. */
static bool number_parse(const char *text, unsigned max, unsigned *ret_number)
{
    uint64_t number;
    if ((text[0] == '0' && text[1] != '\0') ||
        !chassis_view_decimal(chassis_view_str(text), max, &number)) {
        return false;
    }
    *ret_number = (unsigned)number;
    return true;
}

bool fuse_address_parse(const char *text, struct chassis_arena *arena, const char **ret_host,
                        uint16_t *ret_port)
{
    struct host_port at;
    if (!host_port_parse(text, &at) || strrchr(text, ':')[1] == '0') { /* no leading zero */
        return false;
    }
    if (at.bracketed ? !fuse_is_ip(at.host) : !fuse_is_host_name(at.host)) {
        return false;
    }
    *ret_host = chassis_arena_strdup(arena, at.host);
    *ret_port = at.port;
    return true;
}

const char *fuse_endpoints_name(const struct fuse_target *target, bool http2,
                                struct chassis_arena *arena)
{
    const char *suffix = http2 ? "" : http_suffix;
    if (target->service[0] != '\0') {
        return chassis_arena_printf(arena, "%s%s", target->service, suffix);
    }
    char address[HOST_PORT_SIZE];
    return chassis_arena_printf(
        arena, "%s%s", host_port_join(target->host, target->port, address, sizeof address), suffix);
}

const char *fuse_cluster_name(const struct fuse_route *route, unsigned i,
                              struct chassis_arena *arena)
{
    if (fuse_route_has_policies(route)) {
        return chassis_arena_printf(arena, "%s%s/%u", route_prefix, route->name, i);
    }
    return fuse_endpoints_name(&route->targets[i], route->http2, arena);
}

bool fuse_route_has_websocket_clusters(const struct fuse_route *route)
{
    return route->http2 && !route->grpc &&
           fuse_list_admits(route->methods, route->n_methods, "GET");
}

const char *fuse_websocket_cluster_name(const char *cluster, struct chassis_arena *arena)
{
    return chassis_arena_printf(arena, "%s%s", cluster, websocket_suffix);
}

const char *fuse_auth_cluster_name(const struct fuse_route *route, struct chassis_arena *arena)
{
    const struct fuse_auth *auth = route->filters->auth;
    if (auth->server.tls_name[0] != '\0') {
        return chassis_arena_printf(arena, "%s%s/%d", route_prefix, route->name, FUSE_AUTH_TARGET);
    }
    return fuse_endpoints_name(&auth->server, auth->grpc, arena);
}

static bool cut_suffix(const char **name, const char *suffix, struct chassis_arena *arena)
{
    size_t len = strlen(*name), n = strlen(suffix);
    if (len <= n || strcmp(*name + len - n, suffix) != 0) {
        return false;
    }
    *name = chassis_arena_strndup(arena, *name, len - n);
    return true;
}

bool fuse_cluster_parse(const struct fuse_model *model, const char *name,
                        struct chassis_arena *arena, struct fuse_cluster_name *ret_name)
{
    struct fuse_cluster_name parsed = {.http2 = true};
    if (strcmp(name, FUSE_CLOSED_CLUSTER) == 0) {
        *ret_name = (struct fuse_cluster_name){.kind = FUSE_CLUSTER_CLOSED, .http2 = true};
        return true;
    }
    parsed.websocket = cut_suffix(&name, websocket_suffix, arena);
    if (strncmp(name, route_prefix, sizeof route_prefix - 1) == 0) {
        const char *begin = name + sizeof route_prefix - 1, *slash = strrchr(begin, '/');
        if (slash == NULL || slash == begin ||
            !number_parse(slash + 1, FUSE_AUTH_TARGET, &parsed.target)) {
            return false;
        }
        parsed.kind = FUSE_CLUSTER_OF_ROUTE;
        parsed.route = chassis_arena_strndup(arena, begin, (size_t)(slash - begin));
        *ret_name = parsed;
        return true;
    }
    parsed.http2 = parsed.websocket || !cut_suffix(&name, http_suffix, arena);
    if (fuse_model_service(model, name) != NULL) {
        parsed.kind = FUSE_CLUSTER_OF_SERVICE;
        parsed.service = name;
    } else if (fuse_address_parse(name, arena, &parsed.host, &parsed.port)) {
        parsed.kind = FUSE_CLUSTER_OF_ADDRESS;
    } else {
        return false;
    }
    *ret_name = parsed;
    return true;
}
