/* What a server says about itself: gRPC server reflection, v1 and, for older servers, v1alpha.
 *
 * Threads: any that may block. Ownership: texts live in the arena; `dynamic` is the caller's.
 */
#ifndef CHASSIS_RPC_CLIENT_REFLECT_H
#define CHASSIS_RPC_CLIENT_REFLECT_H

#include <chassis/client.h>

#include "proto/dynamic.h"

struct rpc_reflect {
    struct chassis_client *client;
    struct chassis_arena *arena;
    uint64_t deadline_ns; /* for all calls together, in chassis_os_monotonic_ns() */
};

/* The full names of the services, ending with NULL. */
int rpc_reflect_services(const struct rpc_reflect *r, const char *const **ret_names,
                         struct chassis_error *err);
/* Adds the files that declare `symbol`, with all they import, and links them. */
int rpc_reflect_load(const struct rpc_reflect *r, const char *symbol,
                     struct chassis_dynamic *dynamic, struct chassis_error *err);

#endif
