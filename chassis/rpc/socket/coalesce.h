/* Write coalescing: the answers of one iteration leave in one TCP segment per connection.
 *
 * gRPC writes after every batch: one system call, packet and client wake-up per answer. Between
 * begin and end, its writes on this thread get MSG_MORE, so the kernel delays them. The end flushes
 * them. They are known by having MSG_NOSIGNAL and no address.
 *
 * Only descriptors are kept here, so no data can be lost. A full socket reports that as usual, and
 * a close flushes. A descriptor that was reused meanwhile gets TCP_NODELAY again, or refuses it. A
 * kernel without MSG_MORE sends at once.
 *
 * Invariants: every iteration that begins ends before the thread waits for anything.
 * Threads: each has its own.
 */
#ifndef CHASSIS_RPC_COALESCE_H
#define CHASSIS_RPC_COALESCE_H

void rpc_coalesce_begin(void);
/* Optional: announces the last write, which then flushes its connection. */
void rpc_coalesce_last(void);
void rpc_coalesce_end(void);

#endif
