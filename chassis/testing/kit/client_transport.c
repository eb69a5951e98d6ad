/* The clients' transport (rpc/client/transport.h) over exchange.h. So the real client runs, with its
 * retries and deadlines, and gRPC is never started. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/view.h"
#include "rpc/client/transport.h"
#include "testing/kit/kit.h"

enum { RECEIVES_MAX = 3 }; /* one of each part */

struct rpc_poller {
    struct rpc_tag *first, **last;
    bool shut;
};

struct rpc_transport_channel {
    struct rpc_poller *poller;
    char *address;
};

struct receive {
    unsigned parts;
    struct rpc_tag *tag;
};

struct rpc_transport_call {
    struct rpc_poller *poller;
    struct exchange *ex;
    bool started;
    struct receive waiting[RECEIVES_MAX];
    size_t n_waiting;
    bool has_message;
    struct chassis_view message;
    struct rpc_status status;
};

/* ---- the poller ---- */

static struct rpc_poller *poller_new(void)
{
    struct rpc_poller *poller = chassis_base_zalloc(sizeof *poller);
    poller->last = &poller->first;
    return poller;
}

static bool poller_poll(struct rpc_poller *poller, uint64_t until_ns)
{
    while (poller->first == NULL && !poller->shut && threads_wait(poller, until_ns)) {
    }
    struct rpc_tag *tag = poller->first;
    if (tag == NULL) {
        return !poller->shut;
    }
    poller->first = tag->next;
    if (poller->first == NULL) {
        poller->last = &poller->first;
    }
    rpc_tag_get(tag)(tag, true);
    return true;
}

static void poller_post(struct rpc_poller *poller, struct rpc_tag *tag)
{
    tag->next = NULL;
    *poller->last = tag;
    poller->last = &tag->next;
    threads_wake(poller);
}

static void poller_shutdown(struct rpc_poller *poller)
{
    poller->shut = true;
    threads_wake(poller);
}

static void poller_free(struct rpc_poller *poller)
{
    free(poller);
}

/* ---- channels ---- */

static struct rpc_transport_channel *channel_new(struct rpc_poller *poller,
                                                 const struct rpc_channel_options *options)
{
    struct rpc_transport_channel *channel = chassis_base_zalloc(sizeof *channel);
    channel->poller = poller;
    channel->address = chassis_base_strdup(options->address);
    return channel;
}

static bool channel_is_connected(struct rpc_transport_channel *channel)
{
    return true;
}

static void channel_free(struct rpc_transport_channel *channel)
{
    free(channel->address);
    free(channel);
}

/* ---- receiving ---- */

/* The status comes after the last message was read. */
static bool has_arrived(const struct exchange *ex, unsigned parts)
{
    size_t unread = ex->answers.n - ex->answers.n_read;
    bool reads = (parts & RPC_MESSAGE) != 0;
    if ((parts & RPC_STATUS) != 0) {
        return ex->ended && (unread == 0 || reads);
    }
    return ex->ended ||
           (((parts & RPC_HEADERS) == 0 || ex->has_headers) && (!reads || unread != 0));
}

static void take(struct rpc_transport_call *call, unsigned parts)
{
    struct exchange *ex = call->ex;
    if ((parts & RPC_MESSAGE) != 0) {
        call->has_message = exchange_read(ex, &call->message);
    }
    if ((parts & RPC_STATUS) != 0) {
        call->status = (struct rpc_status){
            .code = chassis_status_from_grpc(chassis_status_to_grpc(ex->code)),
            .origin = ex->answer_headers.n + ex->trailers.n != 0 ? RPC_ANSWERED : RPC_BARE,
            .text = chassis_view_str(ex->text)};
    }
}

static void complete(struct rpc_transport_call *call)
{
    size_t i = 0;
    while (i < call->n_waiting) {
        struct receive r = call->waiting[i];
        if (!has_arrived(call->ex, r.parts)) {
            i++;
            continue;
        }
        call->n_waiting--;
        memmove(&call->waiting[i], &call->waiting[i + 1], (call->n_waiting - i) * sizeof r);
        take(call, r.parts);
        poller_post(call->poller, r.tag);
        i = 0; /* an earlier one may have waited for this one */
    }
}

static void on_changed(struct exchange *ex)
{
    complete(ex->data);
}

static void call_receive(struct rpc_transport_call *call, unsigned parts, struct rpc_tag *tag)
{
    struct exchange *ex = call->ex;
    CHASSIS_ASSERT(call->n_waiting < RECEIVES_MAX);
    call->waiting[call->n_waiting++] = (struct receive){parts, tag};
    complete(call);
    if (ex->served.wants_room) {
        exchange_look(ex);
    }
}

static bool call_message(struct rpc_transport_call *call, struct chassis_view *ret_message)
{
    if (call->has_message) {
        *ret_message = call->message;
    }
    return call->has_message;
}

static struct rpc_status call_status(const struct rpc_transport_call *call)
{
    return call->status;
}

static bool call_header_at(const struct rpc_transport_call *call, enum rpc_part part, size_t at,
                           struct chassis_view *ret_key, struct chassis_view *ret_value)
{
    const struct exchange_pairs *pairs =
        part == RPC_HEADERS ? &call->ex->answer_headers : &call->ex->trailers;
    if (at >= pairs->n) {
        return false;
    }
    *ret_key = chassis_view_str(pairs->items[at].key);
    *ret_value = pairs->items[at].value;
    return true;
}

static bool call_peer(struct rpc_transport_call *call, struct host_port *ret_address)
{
    return false;
}

/* ---- sending ---- */

/* The client writes milliseconds, or seconds for a long time. */
static uint64_t deadline_of(struct chassis_view timeout)
{
    uint64_t n;
    if (timeout.len == 0 ||
        !chassis_view_decimal(chassis_view(timeout.data, timeout.len - 1), UINT32_MAX, &n)) {
        return THREADS_NEVER;
    }
    return threads_now_ns() +
           n * (timeout.data[timeout.len - 1] == 'S' ? CHASSIS_NS_PER_S : CHASSIS_NS_PER_MS);
}

static void send_headers(struct exchange *ex, const struct chassis_pair *headers, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        if (strcmp(headers[i].key, "grpc-timeout") == 0) {
            ex->deadline_ns = deadline_of(headers[i].value);
        } else {
            exchange_add_pair(ex, &ex->headers, chassis_view_str(headers[i].key), headers[i].value);
        }
    }
    fakes_route(ex);
    exchange_start(ex);
}

static bool call_send(struct rpc_transport_call *call, const struct rpc_send *send,
                      struct rpc_tag *tag, bool *ret_ok)
{
    if (!call->started) {
        call->started = true;
        send_headers(call->ex, send->headers, send->n_headers);
    }
    if (send->message != NULL) {
        exchange_send(call->ex, chassis_view(send->message->data, send->message->len));
    }
    if (send->last) {
        exchange_half_close(call->ex);
    }
    poller_post(call->poller, tag);
    return false;
}

/* ---- calls ---- */

static struct rpc_transport_call *call_new(struct rpc_transport_channel *channel, const char *path,
                                           uint64_t *ret_connecting_ns)
{
    struct rpc_transport_call *call = chassis_base_zalloc(sizeof *call);
    call->poller = channel->poller;
    call->ex = exchange_new(fakes_name_of(channel->address), path);
    call->ex->changed = on_changed;
    call->ex->data = call;
    *ret_connecting_ns = 0;
    return call;
}

static void call_cancel(struct rpc_transport_call *call, int code, const char *text)
{
    exchange_cancel(call->ex, code, text);
}

static void call_free(struct rpc_transport_call *call)
{
    CHASSIS_ASSERT(call->n_waiting == 0);
    call->ex->changed = NULL;
    exchange_cancel(call->ex, CHASSIS_CANCELLED, "CANCELLED");
    free(call);
}

const struct rpc_client_transport kit_client_transport = {
    .poller_new = poller_new,
    .poll = poller_poll,
    .post = poller_post,
    .poller_shutdown = poller_shutdown,
    .poller_free = poller_free,
    .channel_new = channel_new,
    .is_connected = channel_is_connected,
    .channel_free = channel_free,
    .call_new = call_new,
    .send = call_send,
    .receive = call_receive,
    .cancel = call_cancel,
    .call_free = call_free,
    .message = call_message,
    .status = call_status,
    .header_at = call_header_at,
    .peer = call_peer,
};
