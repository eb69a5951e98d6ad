/* What a server has done since the process began, summed from the metrics of its methods.
 *
 * Invariants: the services that the chassis itself adds are not counted.
 * Threads: any.
 */
#ifndef CHASSIS_RPC_LOAD_H
#define CHASSIS_RPC_LOAD_H

#include <stdbool.h>
#include <stdint.h>

struct chassis_call;
struct chassis_server;

enum { RPC_LOAD_BUCKETS = 18 }; /* of a histogram with the default bounds */

struct rpc_load {
    uint64_t calls, errors, refused;
    uint64_t durations[RPC_LOAD_BUCKETS]; /* of unary calls */
    uint64_t waits[RPC_LOAD_BUCKETS];
};

struct rpc_load rpc_load_total(const struct chassis_server *server);
struct rpc_load rpc_load_since(const struct rpc_load *now, const struct rpc_load *before);
/* In seconds, of `durations` or `waits`; 0 if they are empty. */
double rpc_load_quantile(const struct chassis_server *server,
                         const uint64_t buckets[RPC_LOAD_BUCKETS], double quantile);
/* Whether other machines can reach one of its listeners. */
bool chassis_server_is_exposed(const struct chassis_server *server);
/* Per mille of the calls that arrive now. */
unsigned rpc_load_admitted(const struct chassis_server *server);

/* Both report to metrics/handlers.h: a call that has ended, and the unary calls that have not. */
void rpc_load_add_result(struct chassis_call *call, uint64_t duration_ns);
void rpc_load_add_unfinished(struct chassis_server *server, uint64_t now_ns);

#endif
