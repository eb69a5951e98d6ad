/* What a client asks of lines, which http/lines/ implements.
 *
 * A line is a plain connection of HTTP/2 to a server of the chassis. The caller of a blocking call
 * borrows one, writes its request and reads its answer. No other thread takes part, so the kernel wakes
 * the caller itself. The transport (transport.h) makes all other attempts, and those that find no line.
 *
 *     call_new ──▶ send ──▶ flush, wait … ──▶ on_over ──▶ call_free
 *
 * Invariants: a set of borrowed lines belongs to one thread at a time, and is empty when its last call is
 * over. Like a transport, lines keep no deadline and retry nothing.
 * Threads: `cancel` and the functions of a pool on any. Ownership: a pool outlives its calls' attempts.
 */
#ifndef CHASSIS_RPC_CLIENT_LINES_H
#define CHASSIS_RPC_CLIENT_LINES_H

#include <poll.h>

#include "rpc/client/transport.h"

/* A client that could use lines ends its user agent with the first. A server of the chassis that has no
 * proxy in front then ends the head of some answers with the second, which callers do not see. */
#define RPC_LINES_AGENT  "draft-lines/1"
#define RPC_LINES_HEADER "draft-lines"

enum { RPC_LINES_OTHER_FDS = 2 }; /* that a wait can watch besides */

struct rpc_line_pool; /* the lines of one channel */

struct rpc_line_set {
    struct http_line *first; /* NULL = it is empty */
    /* `unsent`: the server cannot have got the whole request, now or later. */
    void (*on_over)(void *owner, bool unsent);
};

struct rpc_line_pool_options {
    const struct rpc_channel_options *channel;
    const char *user_agent;
    /* A line has broken under its calls. On the thread that has read it. */
    void (*on_loss)(void *data);
    void *data;
};

struct rpc_line_request {
    const char *path; /* this and what `send` names are valid until call_free */
    struct rpc_send send;
    uint64_t deadline_ns;
    void *owner;
};

struct rpc_lines {
    /* Only `cancel`, `call_free`, `message`, `status` and `header_at`. */
    struct rpc_client_transport calls;

    /* NULL if such a channel can have no lines. */
    struct rpc_line_pool *(*pool_new)(const struct rpc_line_pool_options *options);
    void (*pool_free)(struct rpc_line_pool *pool);
    /* The server at this address has offered lines. The address is ignored for a Unix socket. */
    void (*accept_offer)(struct rpc_line_pool *pool, const struct host_port *address);
    void (*forget_offer)(struct rpc_line_pool *pool);
    bool (*has_offer)(const struct rpc_line_pool *pool);

    /* Uses the set's line of that pool, or adds an idle one. NULL if there is none, or if the request
     * has headers that gRPC's core treats in its own way. */
    struct rpc_transport_call *(*call_new)(struct rpc_line_pool *pool, struct rpc_line_set *set,
                                           const struct chassis_pair *headers, size_t n_headers);
    void (*send)(struct rpc_transport_call *call, const struct rpc_line_request *request);
    /* Writes what the sockets take, and reports the calls that are over. */
    void (*flush)(struct rpc_line_set *set);
    /* Waits for the lines, a cancellation or `others`, for at most `ms` (-1 = no limit). Then it reads
     * and flushes. */
    void (*wait)(struct rpc_line_set *set, struct pollfd *others, size_t n_others, int ms);
};

/* NULL = the process uses none. Set before the first client is made. */
extern const struct rpc_lines *rpc_lines;

#endif
