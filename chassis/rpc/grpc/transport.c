/* The table of the transport. It leads each operation to a call of the core, or to a bundle. */
#include <stdlib.h>

#include "base/assert.h"
#include "rpc/grpc/call.h"

static struct rpc_transport_call *defer_call(struct rpc_transport_channel *channel,
                                             const char *path)
{
    if (!rpc_grpc_channel_bundling(channel)->offered || !rpc_grpc_is_connected(channel)) {
        return NULL;
    }
    struct rpc_transport_call *c = rpc_grpc_call_alloc(channel);
    c->deferred = true;
    c->path = path;
    return c;
}

static void note_offer(struct rpc_transport_call *c)
{
    if (!c->member.joined && rpc_grpc_names_bundles(c)) {
        struct rpc_bundling *bundling = rpc_grpc_channel_bundling(c->channel);
        bundling->offered = bundling->response_bytes_max != 0;
    }
}

static bool send_plain(struct rpc_transport_call *c, const struct rpc_send *send,
                       struct rpc_tag *tag, bool *ret_ok)
{
    if (c->deferred) {
        rpc_grpc_bundle_stay_out(c);
    }
    return rpc_grpc_send(c, send, tag, ret_ok);
}

static void cancel_call(struct rpc_transport_call *c, int code, const char *text)
{
    if (!c->deferred || !rpc_grpc_bundle_cancel(c, code, text)) {
        grpc_call_cancel_with_status(c->call, (grpc_status_code)chassis_status_to_grpc(code), text,
                                     NULL);
    }
}

static void free_call(struct rpc_transport_call *c)
{
    if (!c->member.joined) {
        rpc_grpc_call_free(c);
        return;
    }
    CHASSIS_ASSERT(c->member.bundle == NULL);
    chassis_buf_fini(&c->member.answer.bytes);
    free(c);
}

static bool get_message(struct rpc_transport_call *c, struct chassis_view *ret_message)
{
    if (!c->member.joined) {
        return rpc_grpc_message(c, ret_message);
    }
    *ret_message = c->member.answer.message;
    return c->member.answer.head.has_message;
}

static struct rpc_status get_status(const struct rpc_transport_call *c)
{
    const struct rpc_bundle_head *head = &c->member.answer.head;
    if (!c->member.joined) {
        return rpc_grpc_status(c);
    }
    return (struct rpc_status){chassis_status_from_grpc(head->code), c->member.origin, head->text};
}

static bool get_header(const struct rpc_transport_call *c, enum rpc_part part, size_t at,
                       struct chassis_view *ret_key, struct chassis_view *ret_value)
{
    if (!c->member.joined) {
        return rpc_grpc_header_at(c, part, at, ret_key, ret_value);
    }
    return rpc_bundle_find_field(c->member.answer.head.fields, part != RPC_HEADERS, at, ret_key,
                                 ret_value);
}

const struct rpc_client_transport rpc_grpc_transport = {
    .poller_new = rpc_grpc_poller_new,
    .poll = rpc_grpc_poll,
    .poll_for = rpc_grpc_poll_for,
    .post = rpc_grpc_post,
    .poller_shutdown = rpc_grpc_poller_shutdown,
    .poller_free = rpc_grpc_poller_free,
    .channel_new = rpc_grpc_channel_new,
    .is_connected = rpc_grpc_is_connected,
    .channel_free = rpc_grpc_channel_free,
    .cork = rpc_grpc_channel_cork,
    .uncork = rpc_cork_end,
    .defer_call = defer_call,
    .send_bundle = rpc_grpc_send_bundle,
    .note_offer = note_offer,
    .call_new = rpc_grpc_call_new,
    .send = send_plain,
    .receive = rpc_grpc_receive,
    .cancel = cancel_call,
    .call_free = free_call,
    .message = get_message,
    .status = get_status,
    .header_at = get_header,
    .peer = rpc_grpc_peer,
};
