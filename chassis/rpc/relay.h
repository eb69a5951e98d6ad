/* For a service whose calls only one node may run, and whose other nodes relay them there.
 *
 * An interceptor decides where a call runs. It may hand the call to other code, which passes it on.
 * A relayed call says who made it, and proves that with the cluster secret:
 *
 *     draft-caller-bin   class 1 · flags 1 · blocks: address, name, process, actor
 *     draft-relay        a proof (access.h) for: path, "\n", the header above in hexadecimal
 *
 * Without TLS the proof holds for 60 s, and for an operator's method once. With TLS nobody can have
 * overheard it, so the clocks of the nodes do not matter.
 *
 * Threads: as marked. Ownership: the caller keeps the call alive.
 */
#ifndef CHASSIS_RPC_RELAY_H
#define CHASSIS_RPC_RELAY_H

#include <chassis/client.h>

#include "rpc/server.h"

/* The trailer of a relayed call that failed: its chassis status, which gRPC's is too coarse for. */
#define CHASSIS_STATUS_TRAILER "draft-status"

/* Before the server starts: adds a service that only relayed calls reach. Reflection and the
 * registry do not show it. `service` is borrowed. */
void rpc_relay_serve(struct chassis_server *server, const struct chassis_service *service);

/* ---- for the interceptor ---- */

const struct chassis_server_method *rpc_relay_method(const struct chassis_call *call);
bool rpc_relay_is_relayed(const struct chassis_call *call);
bool rpc_relay_is_draining(const struct chassis_call *call);
/* What the interceptor keeps for the call; NULL at first. */
void **rpc_relay_slot(struct chassis_call *call);
/* As chassis_call_decide without an error, but `method` runs in place of the call's own. It must be
 * of the same kind, run on the loop without `prepare` and `state_bytes`, and outlive the call. */
void rpc_relay_divert(struct chassis_call *call, const struct chassis_server_method *method);

enum rpc_dismissal {
    RPC_DISMISS_NONE,
    RPC_DISMISS_GENTLY, /* as in a drain */
    RPC_DISMISS_NOW,    /* and a method that has not begun is refused */
};
/* This node stops running such calls. On the loop, outside the steps of any call. The steps that
 * follow for calls on the loop are posted before this returns. */
void rpc_relay_dismiss(struct chassis_call *call, enum rpc_dismissal how);

/* ---- for the code that passes a call on ---- */

/* As chassis_client_new, with a small flow-control window. Each caller that does not read costs one
 * window of memory, which no limit of the server counts. */
enum { RPC_RELAY_WINDOW_BYTES = 128 << 10 };
int rpc_relay_client_new(const struct chassis_client_options *options,
                         struct chassis_client **ret_client, struct chassis_error *err);

/* The monotonic clock of the node that calls go to. A node whose wall clock differs from ours refuses
 * the first call and sends this. Zeroed, it is unknown; the owner zeroes it for another node. */
struct rpc_relay_clock {
    char id[33];
    int64_t ahead_s; /* of ours */
};
/* Takes the clock from a reply to an attempt for `call`, if it has one. */
void rpc_relay_learn_clock(struct chassis_call *call, const struct chassis_reply *reply,
                           struct rpc_relay_clock *clock);

enum { RPC_RELAY_HEADERS = 4 };
/* The headers of one attempt at `path`, in `arena`. Returns their count. */
size_t rpc_relay_headers(struct chassis_call *call, const char *path,
                         const struct rpc_relay_clock *clock, struct chassis_arena *arena,
                         struct chassis_pair ret_headers[RPC_RELAY_HEADERS]);
/* Inside the handler `message`: no further message is read, and `closed` waits, until the resume.
 * That may come from any thread. */
void rpc_stream_hold(struct chassis_client_stream *stream);
void rpc_stream_resume(struct chassis_client_stream *stream);

/* ---- for the module ---- */

/* True if the call was relayed by a node of the cluster: call->peer is then the first caller.
 * `err` has CHASSIS_UNAVAILABLE if only the time of its proof was wrong. */
bool rpc_relay_resolve(struct chassis_call *call, struct chassis_error *err);

#endif
