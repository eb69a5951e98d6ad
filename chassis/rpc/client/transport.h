/* What a client asks of the library that speaks gRPC: channels, and one attempt of a call on a channel.
 * rpc/grpc/ implements it on gRPC's core, and the test kit in memory. A transport has no policy: it
 * keeps no deadline and retries nothing.
 *
 *     call_new ──▶ send, receive, cancel … ──▶ every tag has run ──▶ call_free
 *
 * Invariants: each send and receive completes its tag once. A call has one send under way at most, and
 * one receive of each part.
 * Threads: `poll` on the queue's thread, which runs the tags. All else on any.
 * Ownership: a poller outlives its channels. A channel outlives the tags of its calls.
 */
#ifndef CHASSIS_RPC_CLIENT_TRANSPORT_H
#define CHASSIS_RPC_CLIENT_TRANSPORT_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/call.h>

#include "auth/identity.h"
#include "base/host_port.h"

/* Each transport defines these. */
struct rpc_poller;
struct rpc_transport_channel;
struct rpc_transport_call;

/* Stands for one operation at a time, and is embedded in the object that it is about. */
struct rpc_tag;
typedef void (*rpc_tag_fn)(struct rpc_tag *tag, bool ok);
struct rpc_tag {
    _Atomic(rpc_tag_fn) run;
    struct rpc_tag *next; /* this and `failed` are the transport's */
    bool failed;
};

/* A hand-over inside gRPC is invisible to a race checker. So `run` is stored (release) just before the
 * operation starts, and loaded (acquire) when it is complete. */
static inline void rpc_tag_set(struct rpc_tag *tag, rpc_tag_fn run)
{
    atomic_store_explicit(&tag->run, run, memory_order_release);
}

static inline rpc_tag_fn rpc_tag_get(struct rpc_tag *tag)
{
    return atomic_load_explicit(&tag->run, memory_order_acquire);
}

/* An encoded message to send. The attempts of a call share it, and a transport may keep a reference. */
struct rpc_payload {
    struct rpc_payload *next; /* in the queue of a stream */
    atomic_uint refs;
    size_t len;
    uint8_t data[];
};
/* Of a protobuf-c message, or of `encoded` if that is NULL. */
struct rpc_payload *rpc_payload_new(const void *message, struct chassis_view encoded);
void rpc_payload_unref(struct rpc_payload *payload); /* may be NULL */

struct rpc_channel_options {
    const char *address;                /* "host:port" or "unix:…" */
    const struct chassis_auth_tls *tls; /* NULL = plaintext */
    const char *server_name;
    size_t response_bytes_max;
    uint32_t keepalive_ms;
    uint32_t window_bytes; /* of each stream */
};

struct rpc_send {
    const struct chassis_pair
        *headers; /* in the first send only; legal, and valid until call_free */
    size_t n_headers;
    struct rpc_payload *message; /* may be NULL */
    bool more;                   /* another message follows at once */
    bool last;                   /* half-closes */
};

enum rpc_part { RPC_HEADERS = 1, RPC_MESSAGE = 2, RPC_STATUS = 4 };

/* Who ended a call, which tells whether its request may have reached a handler. */
enum rpc_origin {
    RPC_ANSWERED, /* the server, with metadata */
    RPC_BARE,     /* either side, without metadata; it may have run unless its first send failed */
    RPC_ABORTED,  /* CHASSIS_CANCELLED without metadata or a cause; it may have run */
    RPC_REFUSED,  /* the server said that it has not seen the call (RFC 9113, 6.8) */
};

struct rpc_status {
    int code; /* a chassis status */
    enum rpc_origin origin;
    struct chassis_view text;
};

struct rpc_client_transport {
    struct rpc_poller *(*poller_new)(void);
    /* Waits until `until_ns` (monotonic) for a complete tag, and runs it. False: the poller was shut
     * down, and all tags have run. */
    bool (*poll)(struct rpc_poller *poller, uint64_t until_ns);
    /* Completes a tag that stands for no operation. */
    void (*post)(struct rpc_poller *poller, struct rpc_tag *tag);
    /* Nothing may be started or posted afterwards. */
    void (*poller_shutdown)(struct rpc_poller *poller);
    void (*poller_free)(struct rpc_poller *poller);

    /* It connects when a call needs it. `options` is borrowed for the call. */
    struct rpc_transport_channel *(*channel_new)(struct rpc_poller *poller,
                                                 const struct rpc_channel_options *options);
    bool (*is_connected)(struct rpc_transport_channel *channel);
    void (*channel_free)(struct rpc_transport_channel *channel);

    /* For lines (lines.h); the three are NULL in a transport without them. The first writes the user
     * agent of all calls. False if the process can have no lines. */
    bool (*name_agent)(char *ret_text, size_t size);
    bool (*has_offer)(const struct rpc_transport_call *call); /* in its received head */
    /* Later calls get a new connection. */
    void (*reconnect)(struct rpc_transport_channel *channel);

    /* If the call will wait for a connection, `ret_connecting_ns` is when the channel began to make
     * it. Otherwise it is 0: the channel has one, or is failing and fails the call at once. */
    struct rpc_transport_call *(*call_new)(struct rpc_transport_channel *channel, const char *path,
                                           uint64_t *ret_connecting_ns);
    /* The tag is not ok if what was sent did not leave whole. With `ret_ok` (may be NULL) the send may
     * be complete at once. Then the result is true, and the tag does not run. */
    bool (*send)(struct rpc_transport_call *call, const struct rpc_send *send, struct rpc_tag *tag,
                 bool *ret_ok);
    /* `parts` is a set of enum rpc_part. The status comes after the last message was received. */
    void (*receive)(struct rpc_transport_call *call, unsigned parts, struct rpc_tag *tag);
    /* Ends the call with this status, unless it has one. */
    void (*cancel)(struct rpc_transport_call *call, int code, const char *text);
    void (*call_free)(struct rpc_transport_call *call);

    /* What was received. A message is valid until the next is asked for, the rest until call_free. */
    bool (*message)(struct rpc_transport_call *call, struct chassis_view *ret_message);
    struct rpc_status (*status)(const struct rpc_transport_call *call);
    /* Of RPC_HEADERS, or the trailers of RPC_STATUS. False behind the last. */
    bool (*header_at)(const struct rpc_transport_call *call, enum rpc_part part, size_t at,
                      struct chassis_view *ret_key, struct chassis_view *ret_value);
    /* False if the call has no connection over IP. */
    bool (*peer)(struct rpc_transport_call *call, struct host_port *ret_address);
};

extern const struct rpc_client_transport rpc_grpc_transport;
/* That of all clients. The test kit replaces it before the first client is made. */
extern const struct rpc_client_transport *rpc_client_transport;

#endif
