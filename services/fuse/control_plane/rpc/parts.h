/* Internals of NetworkingService and RoutingService.
 *
 * Threads: the loop. */
#ifndef FUSE_CONTROL_PLANE_RPC_PARTS_H
#define FUSE_CONTROL_PLANE_RPC_PARTS_H

#include "../contract.h"
#include "core/control_plane/networking/v1/networking.chassis.h"
#include "draft/routing/v1/routing.chassis.h"
#include "rpc.h"

enum {
    FUSE_ANSWER_MAX = 3500 << 10, /* bytes: clients take messages of 4 MiB by default */
    FUSE_ENDPOINTS_MAX = 10000,   /* of all targets of a route in one answer */
};

/* Every handler begins with one of these. They return NULL after failing the call. */

/* Fails while Fuse is loading. */
struct fuse_rpc *fuse_rpc_begin(struct chassis_call *call);
/* Also fails for a name that no route can have, so that it reaches no store. */
struct fuse_rpc *fuse_rpc_begin_named(struct chassis_call *call, const char *name);

/* --- the states of calls that wait --- */

enum fuse_watch_state { FUSE_WATCH_LISTING, FUSE_WATCH_LIVE, FUSE_WATCH_BEHIND };
struct fuse_watch {
    struct chassis_list link;
    struct chassis_call *call;
    struct fuse_rpc *rpc;
    enum fuse_watch_state state;
    bool full;                      /* waits for room in the send queue */
    const char *only;               /* the one route; "" = all */
    char cursor[FUSE_NAME_MAX + 1]; /* while listing: the last name that was sent */
    struct chassis_timer next_batch;
};

/* AwaitWithdrawn, for a process that drains. */
struct fuse_withdrawal {
    struct chassis_list link;   /* while the registry has the process */
    struct chassis_timer timer; /* likewise */
    struct chassis_call *call;
    struct fuse_rpc *rpc;
    const char *pid;
    uint64_t due_ns;
};

/* --- messages (messages.c); all live in the arena, which has no limit --- */

ROUTING(Problem) * *fuse_message_problems(struct chassis_arena *arena, struct chassis_call *call,
                                          const struct fuse_problems *problems, size_t *ret_n);
ROUTING(TargetState) * *fuse_message_targets(struct chassis_arena *arena,
                                             const struct fuse_model *model,
                                             const struct fuse_route *route, size_t *ret_n);
/* NULL if the route has no authorization server. */
ROUTING(TargetState) * fuse_message_auth(struct chassis_arena *arena,
                                         const struct fuse_model *model,
                                         const struct fuse_route *route);
enum { FUSE_WITH_PROBLEMS = 1, FUSE_WITH_TARGETS = 2 };
ROUTING(RouteState) * fuse_message_state(struct chassis_arena *arena, struct chassis_call *call,
                                         const struct fuse_entry *entry, unsigned with);

/* --- handlers --- */

void fuse_rpc_list_routes(struct chassis_call *call, const NET(ListRoutesRequest) * req);
void fuse_rpc_get_route(struct chassis_call *call, const ROUTING(GetRouteRequest) * req);
void fuse_rpc_history(struct chassis_call *call, const ROUTING(HistoryRequest) * req);
void fuse_rpc_diff(struct chassis_call *call, const ROUTING(DiffRequest) * req);
void fuse_rpc_explain(struct chassis_call *call, const ROUTING(ExplainRequest) * req);
void fuse_rpc_watch(struct chassis_call *call, const ROUTING(WatchRequest) * req);
void fuse_rpc_list_proxies(struct chassis_call *call, const ROUTING(ListProxiesRequest) * req);
void fuse_rpc_remove_proxy(struct chassis_call *call, const ROUTING(RemoveProxyRequest) * req);
void fuse_rpc_get_proxy(struct chassis_call *call, const ROUTING(GetProxyRequest) * req);
void fuse_rpc_list_certificates(struct chassis_call *call,
                                const ROUTING(ListCertificatesRequest) * req);
void fuse_rpc_renew_certificate(struct chassis_call *call,
                                const ROUTING(RenewCertificateRequest) * req);
void fuse_rpc_await_withdrawn(struct chassis_call *call,
                              const ROUTING(AwaitWithdrawnRequest) * req);

/* The model changed. */
void fuse_watches_changed(struct fuse_rpc *rpc, const struct fuse_change *change);
void fuse_withdrawals_changed(struct fuse_rpc *rpc, const struct fuse_change *change);

#endif
