/* A gRPC port for a server that a test has made, without the runtime. Link chassis_http. */
#ifndef DRAFT_TESTS_LIB_SERVE_H
#define DRAFT_TESTS_LIB_SERVE_H

#include "http/http.h"
#include "rpc/server.h"

/* Starts `server` and serves it at `address`. */
static inline int serve_grpc(struct chassis_server *server, const char *address,
                             struct chassis_http **ret_http, struct chassis_error *err)
{
    const struct chassis_http_options options = {.server = server, .grpc_address = address};
    int rc = chassis_server_start(server, err);
    return rc == 0 ? chassis_http_start(&options, ret_http, err) : rc;
}

/* Drains and frees both. Either may be NULL. */
static inline void serve_end(struct chassis_server *server, struct chassis_http *http,
                             uint64_t grace_ms)
{
    if (server != NULL) {
        chassis_server_drain(server, grace_ms);
    }
    chassis_http_stop(http);
    chassis_server_free(server);
}

#endif
