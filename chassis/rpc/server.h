/* The RPC server: services, limits, drain.
 *
 *     chassis_server_new(&options, &server, &err)
 *     chassis_server_add(server, echo_service(&handlers, NULL), &err)
 *     chassis_server_start(server, &err)
 *     …
 *     chassis_server_drain(server, grace_ms)     finish what runs, refuse what comes
 *     chassis_server_free(server)
 *
 * Health (grpc.health.v1) and reflection (grpc.reflection.v1 and v1alpha) are built in. The server has
 * no port: it serves the calls that transports (http) make with rpc/transport.h.
 *
 * Invariants: services are added before start; a call is served while the server lives: free after
 * all transports have released their calls.
 * Threads: new, add, start, drain and free on one thread (drain blocks); the rest from any.
 * Ownership: options are copied, except pointers marked "borrowed".
 */
#ifndef CHASSIS_RPC_SERVER_H
#define CHASSIS_RPC_SERVER_H

#include <stdbool.h>
#include <stdint.h>

#include <chassis/error.h>
#include <chassis/executor.h>
#include <chassis/interceptor.h>
#include <chassis/service.h>

#include "auth/auth.h"

struct chassis_server;
struct chassis_access_token;
struct chassis_arena;
struct chassis_recent;

/* A method as registered: everything a transport or a page needs to know of it. Constant. */
struct chassis_server_method {
    const struct chassis_method *method;
    const struct chassis_method_binding *binding;
    const struct chassis_service *service;
    enum chassis_access access;
    const char *scope;
    enum chassis_runs_on runs_on;
    size_t state_bytes;
    chassis_prepare_fn prepare;
    bool prepare_each;
    uint32_t read_ahead; /* at least 1 */
    bool idempotent;
    bool encoded;
    bool rare;
    bool never_shed, allows_fibers;
    bool intercepted;  /* by the author's interceptors */
    bool relayed_only; /* see rpc/relay.h */
    uint32_t timeout_ms;
    size_t request_bytes_max;
    struct chassis_method_metrics *metrics; /* rpc's own */
};

/* Set by the test kit: a handler of the method at `path` has answered twice. */
extern void (*rpc_second_answer_hook)(const char *path);

struct chassis_server_options {
    /* Where handlers that may block run; NULL: on the transport's thread. */
    struct chassis_executor *workers;
    /* For methods with CHASSIS_ON_LOOP. It must run until the server is freed. */
    struct chassis_executor *loop;

    /* Texts inside an Any of these types are checked in requests; NULL = they are not. */
    const struct chassis_type_registry *types;

    size_t message_bytes_max;      /* of a request; 0 = 4 MiB */
    size_t metadata_bytes_max;     /* 0 = 16 KiB */
    uint32_t streams_max;          /* concurrent streams of one connection; 0 = 1,024 */
    uint32_t calls_max;            /* in flight, all transports; 0 = 16,384 */
    size_t call_bytes_max;         /* held by requests and unsent answers, all transports;
                                      0 = 256 MiB */
    size_t partial_bytes_max;      /* held of requests that no handler has yet; 0 = a third of the
                                      memory that this process may use */
    size_t queue_bytes_max;        /* send queue of one call; 0 = 1 MiB */
    size_t arena_bytes_max;        /* memory of one call; 0 = see proto/budget.h */
    uint32_t keepalive_ms;         /* 0 = 30,000 */
    uint32_t keepalive_timeout_ms; /* 0 = 5,000 */
    uint32_t send_timeout_ms;      /* see slow_clients.h; 0 = 15 minutes */
    uint32_t slow_ms;              /* calls at least this long are kept as slow; 0 = 100 */

    /* Overload: overload/README.md. */
    uint32_t wait_ms;     /* calls that wait longer may be refused; 0 = 20 */
    bool waits_for_ever;  /* none is refused because of waiting */
    uint32_t caller_rate; /* calls a second; 0 = no limit */
    const struct chassis_interceptor *interceptors; /* borrowed; a later decision needs `loop` */
    size_t n_interceptors;

    /* Bearer tokens: 0 and the claims, or CHASSIS_UNAUTHENTICATED with the reason. Runs on the
     * transport's thread: must not block. NULL = tokens are not known here. */
    int (*verify_token)(void *data, const char *token, struct chassis_auth_claims *ret_claims,
                        struct chassis_error *err);
    void *verify_token_data;
    /* The same for users' access tokens. It gets `verify_token_data`, too. */
    int (*verify_user)(void *data, struct chassis_view text, struct chassis_arena *arena,
                       struct chassis_access_token *ret_token, struct chassis_error *err);
    struct chassis_view cluster_secret; /* copied; empty = no proof is accepted */
    const char *const *operators; /* certificate names; NULL-terminated, copied; may be NULL */
    const char *const *peers;     /* likewise, of the other nodes */
    bool operator_loopback;       /* every caller from this machine is an operator */
};

int chassis_server_new(const struct chassis_server_options *options,
                       struct chassis_server **ret_server, struct chassis_error *err);
/* CHASSIS_ALREADY_EXISTS for a service that is there; CHASSIS_INVALID_ARGUMENT for an option row
 * that names no method or cannot be met.
 * The tables and handlers are borrowed. */
int chassis_server_add(struct chassis_server *server, struct chassis_service service,
                       struct chassis_error *err);
/* The check of the options that chassis_server_add makes. */
int chassis_server_validate(const struct chassis_server *server,
                            const struct chassis_service *service, struct chassis_error *err);
/* Adds an unlisted method for a transport's own use. No path leads to it. Allowed after start.
 * `service` and `binding` are borrowed for the server's lifetime, and the result lives as long. The
 * method's options come from `service`. */
const struct chassis_server_method *
chassis_server_add_private(struct chassis_server *server, const struct chassis_service *service,
                           const struct chassis_method_binding *binding);
int chassis_server_start(struct chassis_server *server, struct chassis_error *err);
/* Refuse new calls with UNAVAILABLE, let those in flight finish for `grace_ms`, then cancel them
 * and wait until every transport has released its calls. */
void chassis_server_drain(struct chassis_server *server, uint64_t grace_ms);
/* The first step of a drain. New calls of every transport get UNAVAILABLE. Calls on the loop are
 * notified by tasks that are posted before this returns. */
void chassis_server_refuse(struct chassis_server *server);
/* The same, but only the chassis' clients are refused, which go elsewhere by themselves. Others are
 * served until the drain ends, so the transports must send them away. */
void chassis_server_leave(struct chassis_server *server);
/* Waits while unary calls are in flight, and before `streams_until_ns` for streams too. */
void chassis_server_await_calls(struct chassis_server *server, uint64_t streams_until_ns,
                                uint64_t until_ns);
/* NULL is fine; drains with no grace if that was not done. */
void chassis_server_free(struct chassis_server *server);
unsigned chassis_server_calls_in_flight(const struct chassis_server *server);

/* What is served, for reflection, transcoding, registration and pages. */
size_t chassis_server_services(const struct chassis_server *server,
                               const struct chassis_service *const **ret_services);
const struct chassis_server_method *chassis_server_method_at(const struct chassis_server *server,
                                                             size_t index);
size_t chassis_server_method_count(const struct chassis_server *server);

/* Sets the grpc.health.v1 status. "" is the whole server, which begins as NOT_SERVING. A service
 * without its own status follows the server. */
void chassis_server_set_serving(struct chassis_server *server, const char *service, bool serving);

/* Calls that have not ended, oldest first; returns how many were written. */
struct chassis_open_call {
    const char *path, *transport; /* as in rpc/recent.h */
    uint64_t age_ns;
    uint32_t messages_out;
};
size_t chassis_server_open_calls(struct chassis_server *server, struct chassis_open_call *out,
                                 size_t max);
/* Logs one warning for each unary call older than `age_ms`: its handler probably forgot to end it.
 * Call this periodically. */
void chassis_server_name_late_calls(struct chassis_server *server, uint64_t age_ms);

/* Whether calls were refused for overload within the last `ms`, or their limit is reached. */
bool chassis_server_was_overloaded(const struct chassis_server *server, uint64_t ms);

/* Recent and slow requests (rpc/recent.h). */
struct chassis_recent *chassis_server_recent(struct chassis_server *server);

#endif
