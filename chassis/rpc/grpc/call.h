/* One attempt of a call: a call of the core (call.c), or a member of a bundle (bundle.c). */
#ifndef CHASSIS_RPC_GRPC_CALL_H
#define CHASSIS_RPC_GRPC_CALL_H

#include "rpc/bundle.h"
#include "rpc/grpc/internal.h"

enum { RPC_FEW_HEADERS = 4 };

/* Guarded by the lock of bundles until `tag` runs. */
struct rpc_member {
    bool joined;
    uint8_t index;
    struct rpc_bundle *bundle; /* NULL again once `tag` is due */
    struct rpc_tag *tag;
    struct rpc_bundle_answer answer;
    enum rpc_origin origin;
};

struct rpc_transport_call {
    struct rpc_poller *poller;
    struct rpc_transport_channel *channel;
    bool deferred;    /* it was made without `call`, so that it could join a bundle */
    const char *path; /* of such a one; borrowed */
    struct rpc_member member;

    grpc_call *call; /* this and the rest are unused in a member */
    bool started;
    grpc_metadata *headers, few[RPC_FEW_HEADERS]; /* `headers` is `few` if they fit */
    size_t n_headers;
    grpc_byte_buffer outgoing;

    grpc_metadata_array initial, trailing;
    grpc_byte_buffer *incoming;
    grpc_slice message; /* `incoming` in one piece */
    grpc_status_code code;
    grpc_slice text;
};

/* call.c: those of rpc/client/transport.h, for a call of the core. */
struct rpc_transport_call *rpc_grpc_call_new(struct rpc_transport_channel *channel,
                                             const char *path, uint64_t *ret_connecting_ns);
void rpc_grpc_call_free(struct rpc_transport_call *c);
bool rpc_grpc_send(struct rpc_transport_call *c, const struct rpc_send *send, struct rpc_tag *tag,
                   bool *ret_ok);
void rpc_grpc_receive(struct rpc_transport_call *c, unsigned parts, struct rpc_tag *tag);
bool rpc_grpc_message(struct rpc_transport_call *c, struct chassis_view *ret_message);
struct rpc_status rpc_grpc_status(const struct rpc_transport_call *c);
bool rpc_grpc_header_at(const struct rpc_transport_call *c, enum rpc_part part, size_t at,
                        struct chassis_view *ret_key, struct chassis_view *ret_value);
bool rpc_grpc_peer(struct rpc_transport_call *c, struct host_port *ret_address);
/* Makes one that has no call of the core yet. */
struct rpc_transport_call *rpc_grpc_call_alloc(struct rpc_transport_channel *channel);
/* Gives a deferred call its call of the core, unless it has one. */
void rpc_grpc_go_plain(struct rpc_transport_call *c);
/* Whether the head of the answer has RPC_BUNDLE_HEADER. */
bool rpc_grpc_names_bundles(const struct rpc_transport_call *c);
enum rpc_origin rpc_grpc_origin(int grpc_code, struct chassis_view text, bool has_metadata);

/* bundle.c */
uint32_t rpc_grpc_send_bundle(const struct rpc_unary_send *calls, size_t n);
/* Both are for a deferred call. The first is false if that is in no bundle. It will then join none. */
bool rpc_grpc_bundle_cancel(struct rpc_transport_call *c, int code, const char *text);
void rpc_grpc_bundle_stay_out(struct rpc_transport_call *c);

#endif
