/* Routes bring requests from outside to a service. chassis_with_route sends them to Fuse.
 *
 *     chassis_with_route(c, &(struct chassis_route){.prefix = "/examples.echo.v1.EchoService/"});
 *     chassis_with_route(c, &(struct chassis_route){
 *                               .name = "echo-grpc", .grpc_service = "examples.echo.v1.EchoService"});
 *
 * Requests go to the healthy instances registered under the service's own name, as they come and go;
 * proxies leave an instance out before it closes. The order among routes is written in
 * docs/guide/routes.md.
 *
 * Invariants: a route is sent when the process is ready, and replaces a route of the same name. It
 * is sent again if it disappears. Changes by others stay until the next start. If Fuse rejects a
 * route, its reason is logged as an error and the service keeps running.
 * Ownership: texts are borrowed until chassis_run returns.
 */
#ifndef CHASSIS_ROUTE_H
#define CHASSIS_ROUTE_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>

#ifdef __cplusplus
extern "C" {
#endif

struct chassis_route {
    const char *name; /* its identity among all routes; NULL = "<service.domain>-<service.name>" */
    const char *host; /* "shop.example.com", "*.example.com"; NULL = every host */

    /* At most one of these four; none = every path. */
    const char *prefix;       /* "/api/" */
    const char *path;         /* exactly */
    const char *regex;        /* of the whole path */
    const char *grpc_service; /* gRPC calls of "examples.echo.v1.EchoService"; implies http2 */

    const char *const *methods; /* "GET", …; NULL-terminated, NULL = any */
    int priority;               /* higher goes first: -1,000..1,000 */

    bool http2; /* to the address of the RPC listener; else to that of HTTP */
    /* Another target than all instances of this service. Set at most one. */
    const char *service; /* the instances of another one */
    const char *address; /* "host:port" */
    bool this_process; /* only here; the route goes when the process drains. Name it accordingly */

    const char *prefix_rewrite; /* replaces the matched prefix or path */
    uint32_t timeout_ms;        /* of a whole request; 0 = none */
    unsigned retries; /* where no connection was made or it broke before an answer; 0..10 */

    /* For other features: an encoded core.control_plane.networking.v1.Route. `name` and the target
     * fill in missing fields. The other members above are ignored. */
    struct chassis_view encoded;
};

#ifdef __cplusplus
}
#endif

#endif
