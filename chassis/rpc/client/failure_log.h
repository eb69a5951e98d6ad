/* Logs the failed calls of a client, for each method at growing intervals.
 *
 * Threads: any, without the client's lock.
 */
#ifndef CHASSIS_RPC_FAILURE_LOG_H
#define CHASSIS_RPC_FAILURE_LOG_H

#include <stdint.h>

struct chassis_outgoing;
struct chassis_reply;

/* Starts as zeros. */
struct rpc_failure_log {
    uint64_t last_ns; /* of the latest failure */
    uint64_t next_ns; /* no record is written before */
    uint64_t unlogged;
    unsigned records; /* in this series of failures */
};

/* Counts a failure. If a record is due, returns the number of failures that it stands for; else 0. */
uint64_t rpc_failure_log_count(struct rpc_failure_log *log, uint64_t now_ns);
/* For a call or stream that has ended with a status other than OK. */
void rpc_log_failure(const struct chassis_outgoing *out, const struct chassis_reply *reply);

#endif
