/* Channels to endpoints, shared within the process by address, TLS identity and limits; and the
 * client side's completion queue, which lives as long as any channel user.
 *
 * Threads: any. Ownership: acquire/release count.
 */
#ifndef CHASSIS_RPC_CHANNEL_H
#define CHASSIS_RPC_CHANNEL_H

#include "auth/identity.h"
#include "os/timers.h"
#include "rpc/blocking.h"
#include "rpc/grpc_env.h"
#include "rpc/queue.h"

struct rpc_channel {
    struct rpc_channel *next;
    grpc_channel *channel;
    char *key;
    unsigned refs;
};

struct rpc_channel_options {
    const char *address;
    const struct chassis_auth_tls *tls; /* borrowed for the call; NULL = plaintext */
    const char *server_name;
    size_t response_bytes_max;
    uint32_t keepalive_ms;
    uint32_t window_bytes; /* of each stream */
};

/* The first ref starts the queue's thread. The last unref waits for it to end. */
int rpc_client_env_ref(struct chassis_error *err);
void rpc_client_env_unref(void);
/* For code that shares the queue's thread. Valid while the caller holds a reference. */
struct rpc_queue *rpc_client_env_queue(void);

/* A timer runs on the queue's thread, once per start. `due_ns` is monotonic time. With UINT64_MAX
 * only rpc_timer_expire makes it run. */
void rpc_timer_start(struct chassis_timer *timer, uint64_t due_ns);
/* Makes a started timer due now. Ignores any other. */
void rpc_timer_expire(struct chassis_timer *timer);
/* Waits if the timer is running on another thread, so hold no lock that its callback takes. */
void rpc_timer_stop(struct chassis_timer *timer);

struct rpc_channel *rpc_channel_acquire(const struct rpc_channel_options *options);
void rpc_channel_release(struct rpc_channel *channel);

#endif
