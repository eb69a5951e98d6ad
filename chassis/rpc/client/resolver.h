/* Resolvers: from a target to its endpoints, now and whenever they change.
 *
 * Threads: `start` and `stop` from any; `update` may be called from any thread until stop returned.
 */
#ifndef CHASSIS_RPC_RESOLVER_H
#define CHASSIS_RPC_RESOLVER_H

#include <stdbool.h>
#include <stddef.h>

#include <chassis/error.h>

struct chassis_resolution; /* one running resolution, the resolver's own */

struct chassis_endpoint {
    const char *address;     /* "host:port"; "https://host:port" if it is known to have TLS */
    const char *server_name; /* to expect in its certificate; NULL or "" = the host */
    bool foreign;            /* it does not run the chassis, and so may refuse frequent pings */
};
/* n = 0 means: nothing is known to serve this name; `why` says so for the callers' errors. */
typedef void (*chassis_endpoints_cb)(const struct chassis_endpoint *endpoints, size_t n,
                                     const char *why, void *data);

struct chassis_resolver {
    int (*start)(struct chassis_resolver *resolver, const char *name, chassis_endpoints_cb update,
                 void *data, struct chassis_resolution **ret_resolution, struct chassis_error *err);
    void (*stop)(struct chassis_resolver *resolver, struct chassis_resolution *resolution);
};

#endif
