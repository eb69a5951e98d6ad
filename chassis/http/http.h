/* The ports of a service: its RPCs as gRPC, gRPC-Web, Connect and JSON, health, metrics, admin
 * pages and an embedded web application.
 *
 *     POST /package.Service/Method   application/json, application/proto          unary
 *                                    application/connect+json, …connect+proto     streams
 *                                    application/grpc, …grpc-web, …grpc-web-text  any method
 *     GET  /package.Service/Method?encoding=json&message=…                       idempotent unary
 *     GET  /livez /readyz /version /metrics
 *     a binding's method and path    REST (google/api/http.proto)
 *     a route's method and path      the service's own (<chassis/http_route.h>)
 *     GET  anything else             the web application's file, else its index
 * and on the admin address only: / /requests /config /loglevel /metrics /openapi.json.
 *
 * Connect: https://connectrpc.com/docs/protocol. The public listener of a server speaks HTTP/1.1 and
 * HTTP/2, unless it has `psk` or `only`. gRPC and streams from the client need HTTP/2. The gRPC port
 * serves only methods, /livez and /readyz. The port of peers speaks only gRPC.
 *
 * Invariants: a request that waits for its handler costs no thread; body, headers, connections and
 * time of a request are bounded.
 * Threads: start, quiesce and stop on one thread, the rest from any.
 * Ownership: what options point to is borrowed and must outlive the server.
 */
#ifndef CHASSIS_HTTP_HTTP_H
#define CHASSIS_HTTP_HTTP_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/config.h>
#include <chassis/error.h>
#include <chassis/http_route.h>
#include <chassis/rest.h>

#include "auth/identity.h"
#include "net/peers.h"

struct chassis_http;
struct chassis_loop;
struct chassis_route;
struct chassis_server;
struct chassis_server_method;
struct chassis_type_registry;

enum { CHASSIS_HTTP_PSK_LEN = 32 };

struct chassis_http_file {
    const char *path; /* "/index.html" */
    const char *content_type;
    const void *data;
    size_t len;
};
/* The code that serves them. Only a program that names it links it. */
extern const struct chassis_http_file_server chassis_http_file_server;

struct chassis_http_options {
    /* The listeners: "127.0.0.1:0", "[::1]:8091", "unix:/path"; NULL = none. */
    const char *address; /* the public one */
    const char *admin_address;
    const char *grpc_address;
    const char *peer_address; /* serves only methods of access class peer */
    /* Gets the peers that come to `peer_address`, else to `grpc_address`, else to `address`. */
    struct net_peers peers;
    /* Of all but the admin listener; NULL = plaintext. With a ca client certificates are asked for.
     * New connections use its current certificates. */
    struct chassis_auth_identity *identity;
    /* Without one, the public listener answers 403, and the others fail the handshake. */
    bool client_certificate_required;
    bool plaintext_beyond_loopback; /* else a plaintext address others can reach is refused */
    struct chassis_server *server;  /* whose methods are served; NULL = none */
    const struct chassis_type_registry *types; /* for Any in JSON; NULL = those the methods use */
    const struct chassis_http_route *routes;   /* copied; need a server */
    size_t n_routes;
    const struct chassis_route
        *edge_routes; /* at Fuse; they decide whether visitors see /metrics */
    size_t n_edge_routes;
    const struct chassis_http_file *files; /* the web application */
    size_t n_files;
    const struct chassis_http_file_server *file_server; /* needed with files */
    const char *const *origins; /* allowed for browsers (CORS), "*" = any; may be NULL */
    size_t n_origins;
    chassis_rest_error_fn rest_errors; /* may be NULL */
    void *rest_errors_data;
    chassis_error_page_fn error_page; /* may be NULL */
    void *error_page_data;

    /* Instead of `identity`: TLS 1.2 with pre-shared keys (RFC 4279, RFC 5489). Runs on one thread.
     * False = there is no such key. The client's identity becomes the name of the peer. */
    bool (*psk)(void *data, const char *identity, uint8_t ret_key[CHASSIS_HTTP_PSK_LEN]);
    void *psk_data;
    /* Serve only this method of `server`, for any Host. It must authenticate its callers itself. */
    const struct chassis_server_method *only;

    const char *name, *version;          /* of the service */
    const char *console_url;             /* for links; NULL = port 2300 of the same host */
    bool links_to_console;               /* at "/" of the public listener, if nothing else is */
    const struct chassis_config *config; /* for /config; may be NULL */
    /* Append one JSON object of all checks ({"store":true,…}) and, if there are problems, one of
     * their causes. True = ready. NULL = always ready. */
    bool (*ready)(void *data, struct chassis_buf *ret_checks, struct chassis_buf *ret_problems);
    /* What /readyz?registered asks for besides. NULL = nothing. */
    bool (*registered)(void *data);
    void *ready_data; /* of both */

    /* The public listener is the gRPC port, too: connections of HTTP/2 are limited by the open files
     * alone. */
    bool checks_owner;   /* local users are strangers, but for root and that of this process */
    uint32_t also_owner; /* the id of one more user that is no stranger; 0 = none */
    bool one_port;
    /* Runs the connections of HTTP/2 of the port of peers and the gRPC port, or without that of the
     * public one. NULL = the threads below do. */
    struct chassis_loop *loop;
    /* At most so many threads for each version of HTTP. They are started as connections come.
     * 0 = half the processors, from 1 to 8. */
    unsigned n_threads;

    /* Per HTTP listener and version, and as many again for the sockets and streams of HTTP/1.1.
     * 0 = 1,024. Further ones get 503. */
    uint32_t connections_max;
    size_t header_bytes_max;    /* of a request, with its URL; 0 = 32 KiB */
    size_t body_bytes_max;      /* 0 = 4 MiB; a method's own limit may be lower */
    uint32_t idle_timeout_ms;   /* for the next request's headers, all of them; 0 = 30,000 */
    uint32_t upload_timeout_ms; /* over which the rate of a request body is measured; 0 = 30,000 */
    uint32_t call_timeout_ms;   /* of unary calls that ask for none; 0 = 60,000 */
};

/* For the test kit, which brings its own wire: the paths, without ports and threads. */
int chassis_http_new(const struct chassis_http_options *options, struct chassis_http **ret_http,
                     struct chassis_error *err);
void chassis_http_free(struct chassis_http *http);

/* Binds the ports. Connections wait until chassis_http_serve. */
int chassis_http_open(const struct chassis_http_options *options, struct chassis_http **ret_http,
                      struct chassis_error *err);
int chassis_http_serve(struct chassis_http *http, struct chassis_error *err);
/* Both at once. */
int chassis_http_start(const struct chassis_http_options *options, struct chassis_http **ret_http,
                       struct chassis_error *err);
/* The bound ports; 0 where there is no listener. */
uint16_t chassis_http_port(const struct chassis_http *http);
uint16_t chassis_http_admin_port(const struct chassis_http *http);
uint16_t chassis_http_grpc_port(const struct chassis_http *http); /* with one_port the public one */
uint16_t chassis_http_peer_port(const struct chassis_http *http);
/* Starts the drain: each answer now closes its connection. Calls and unread answers are abandoned
 * after `grace_ms`. */
void chassis_http_quiesce(struct chassis_http *http, uint64_t grace_ms);
/* Sends clients elsewhere and fails no request: the public and the gRPC port stop accepting, and
 * clients of HTTP/2 get GOAWAY, except the chassis' own. */
void chassis_http_leave(struct chassis_http *http);
/* After that: waits until the requests that were on their way have become calls. */
void chassis_http_await_requests(struct chassis_http *http, uint64_t until_ns);
/* Cancel what is left, wait until handlers have ended their calls, close. NULL is fine. */
void chassis_http_stop(struct chassis_http *http);

#endif
