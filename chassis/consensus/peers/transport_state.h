/* What the sending and the receiving half of the gRPC transport share.
 *
 * Threads: as marked. Ownership: the transport owns its outbound streams.
 */
#ifndef CHASSIS_CONSENSUS_TRANSPORT_STATE_H
#define CHASSIS_CONSENSUS_TRANSPORT_STATE_H

#include <pthread.h>

#include <chassis/client.h>
#include <chassis/log.h>

#include "base/host_port.h"
#include "base/list.h"
#include "base/prng.h"
#include "consensus/peers/hello.h"
#include "consensus/peers/transport.h"

/* Orders a peer's streams: by session within one boot, else by arrival. */
struct stream_order {
    uint64_t boot, session, greeted;
};
/* OUT_GONE: its member was removed or has moved. It is freed when its stream has closed. */
enum outbound_state { OUT_IDLE, OUT_CONNECTING, OUT_UP, OUT_GONE };
/* The stream to one peer. Owned by the loop. */
struct outbound {
    struct chassis_list link;
    struct grpc_transport *t;
    struct chassis_consensus_member member;
    struct chassis_client *client;
    struct chassis_client_stream *stream;
    enum outbound_state state;
    unsigned attempts; /* since it was up */
    struct hello hello;
    struct chassis_timer timer;   /* the next attempt, or the handshake timeout */
    int logged;                   /* code of the failure that was logged last */
    struct stream_order newest;   /* of the streams from this peer */
    char reached[HOST_PORT_SIZE]; /* the address that was connected to last, in numbers */
    uint64_t paused_at; /* its streams greeted up to this one are over; written under the lock */
};
struct grpc_transport {
    struct chassis_transport base;
    const struct chassis_tls_files *tls; /* this and the next five: of the options */
    const char *cluster_secret_file;
    struct chassis_loop *loop;
    struct chassis_logger *log;
    bool paused;
    struct transport_succession succession;
    /* Set by start, before `serving`; constant afterwards. */
    struct chassis_transport_self self;
    struct keyring *keyring;
    const struct chassis_transport_events *events;
    void *data;
    /* Loop. */
    struct chassis_list out; /* struct outbound; changed under the lock */
    uint64_t session;
    struct chassis_prng prng;
    unsigned probes; /* under way */
    bool stopping;
    void (*stopped)(void *data);
    void *stopped_data;
    struct chassis_task stop_task;
    bool stop_task_queued; /* the transport must outlive that task */
    /* Under lock. */
    pthread_mutex_t lock;
    bool serving;
    uint64_t greeted;  /* streams so far */
    uint64_t removals; /* members removed so far */
};

static inline struct outbound *outbound_of(struct chassis_list *link)
{
    return chassis_list_entry(link, struct outbound, link);
}

/* NULL if the peer is not dialed. */
static inline struct outbound *outbound_find(struct grpc_transport *t, uint64_t peer)
{
    chassis_list_foreach (link, &t->out) {
        if (outbound_of(link)->member.id == peer && outbound_of(link)->state != OUT_GONE) {
            return outbound_of(link);
        }
    }
    return NULL;
}

#endif
