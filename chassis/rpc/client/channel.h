/* Channels to endpoints, shared within the process by address, TLS identity and limits; and the
 * clients' queue, which lives as long as any channel user.
 *
 * Threads: any. Ownership: acquire/release count.
 */
#ifndef CHASSIS_RPC_CHANNEL_H
#define CHASSIS_RPC_CHANNEL_H

#include "os/timers.h"
#include "rpc/blocking.h"
#include "rpc/client/lines.h"
#include "rpc/client/queue.h"

struct rpc_channel {
    struct rpc_channel *next;
    struct rpc_transport_channel *channel;
    struct rpc_line_pool *lines; /* may be NULL */
    char *key;
    unsigned refs;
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
/* Learns from the head of an answer whether the server offers lines. */
void rpc_channel_note_offer(struct rpc_channel *channel, struct rpc_transport_call *call);
/* Whether it has, and the connection that brought the offer lasts. */
bool rpc_channel_has_lines(struct rpc_channel *channel);

#endif
