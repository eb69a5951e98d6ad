/* When a slow client is cut off, and the record of each cut. Transports and waiting senders only
 * measure, and ask here.
 *
 * Buffers of kernels and proxies hold megabytes, and hide a steady reader's progress for minutes. So
 * a reader has long, unless others need its thread, call or connection.
 * memory.c frees memory sooner still.
 *
 * Threads: any. `server` is NULL for a port that has only pages.
 */
#ifndef CHASSIS_RPC_SLOW_CLIENTS_H
#define CHASSIS_RPC_SLOW_CLIENTS_H

#include <stdbool.h>
#include <stdint.h>

struct chassis_call;
struct chassis_server;

enum rpc_cut_reason {
    RPC_CUT_READING,
    RPC_CUT_SENDING,
    RPC_CUT_PING,
    RPC_CUT_THREADS,
    RPC_CUT_ANSWER_MEMORY,
    RPC_CUT_REQUEST_MEMORY,
    RPC_CUT_TOPIC,
};

/* Whether to cut off a client that has taken none of its answer since `since_ns`. Without a server,
 * the caller's own interval between checks is the limit. */
bool rpc_reader_is_too_slow(const struct chassis_server *server, uint64_t since_ns);
/* Whether to cut off a client that has sent `bytes` of its request in `waited_ms`.
 * `bytes_per_s_min` 0 = the default. */
bool rpc_sender_is_too_slow(uint64_t bytes, uint64_t waited_ms, uint32_t bytes_per_s_min);
/* Logs and counts a cut. `method` and `peer` may be NULL. */
void rpc_report_cut(enum rpc_cut_reason reason, const char *method, const char *peer);

/* Marks a call whose client takes work that others could do. It must answer pings in time, even
 * behind unread answers: a frozen process looks like a slow reader. */
void rpc_call_set_takes_work(struct chassis_call *call);
bool rpc_call_takes_work(const struct chassis_call *call); /* false for NULL */

void rpc_note_refused_connection(struct chassis_server *server);
bool rpc_has_refused_connection(const struct chassis_server *server, uint64_t within_ms);

#endif
