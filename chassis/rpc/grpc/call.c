/* A call of the core: its batches, and what gRPC's status says. The transport's table is at the end. */
#include <grpc/byte_buffer_reader.h>
#include <grpc/slice_buffer.h>
#include <grpc/support/alloc.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/view.h"
#include "rpc/client/lines.h"
#include "rpc/grpc/internal.h"
#include "rpc/transport.h"

enum { FEW_HEADERS = 4 };

struct rpc_transport_call {
    struct rpc_poller *poller;
    struct rpc_grpc_core *core;
    grpc_call *call;
    bool started;
    grpc_metadata *headers, few[FEW_HEADERS]; /* `headers` is `few` if they fit */
    size_t n_headers;
    grpc_byte_buffer outgoing;

    grpc_metadata_array initial, trailing;
    grpc_byte_buffer *incoming;
    grpc_slice message; /* `incoming` in one piece */
    grpc_status_code code;
    grpc_slice text;
};

static struct chassis_view view_of(const grpc_slice *slice)
{
    return chassis_view(GRPC_SLICE_START_PTR(*slice), GRPC_SLICE_LENGTH(*slice));
}

static struct rpc_transport_call *new_call(struct rpc_transport_channel *channel, const char *path,
                                           uint64_t *ret_connecting_ns)
{
    /* A slice of zeros is empty. */
    struct rpc_transport_call *c = memset(chassis_base_alloc(sizeof *c), 0, sizeof *c);
    c->poller = rpc_grpc_channel_poller(channel);
    c->call = rpc_grpc_channel_call(channel, path, ret_connecting_ns, &c->core);
    c->outgoing.type = GRPC_BB_RAW;
    c->outgoing.data.raw.compression = GRPC_COMPRESS_NONE;
    grpc_slice_buffer_init(&c->outgoing.data.raw.slice_buffer);
    return c;
}

static void cancel_call(struct rpc_transport_call *c, int code, const char *text)
{
    grpc_call_cancel_with_status(c->call, (grpc_status_code)chassis_status_to_grpc(code), text,
                                 NULL);
}

static void drop_message(struct rpc_transport_call *c)
{
    if (c->incoming != NULL) {
        grpc_byte_buffer_destroy(c->incoming);
        grpc_slice_unref(c->message);
        c->incoming = NULL;
        c->message = (grpc_slice){0};
    }
}

static void free_call(struct rpc_transport_call *c)
{
    drop_message(c);
    grpc_slice_buffer_destroy(&c->outgoing.data.raw.slice_buffer);
    for (size_t i = 0; i < c->n_headers; i++) {
        grpc_slice_unref(c->headers[i].value);
    }
    if (c->headers != c->few) {
        free(c->headers);
    }
    grpc_metadata_array_destroy(&c->initial);
    grpc_metadata_array_destroy(&c->trailing);
    grpc_slice_unref(c->text);
    grpc_call_unref(c->call);
    rpc_grpc_core_unref(c->core);
    free(c);
}

/* ---- sending ---- */

/* gRPC copies a key, but may keep a value in its HPACK table beyond the call. */
static grpc_op headers_op(struct rpc_transport_call *c, const struct chassis_pair *pairs, size_t n)
{
    c->headers = n <= FEW_HEADERS ? c->few : chassis_base_alloc(n * sizeof *c->headers);
    c->n_headers = n;
    for (size_t i = 0; i < n; i++) {
        c->headers[i].key = grpc_slice_from_static_string(pairs[i].key);
        c->headers[i].value =
            grpc_slice_from_copied_buffer((const char *)pairs[i].value.data, pairs[i].value.len);
    }
    return (grpc_op){.op = GRPC_OP_SEND_INITIAL_METADATA,
                     .data.send_initial_metadata = {.count = n, .metadata = c->headers}};
}

static void release_payload(void *payload)
{
    rpc_payload_unref(payload);
}

static grpc_slice slice_of(struct rpc_payload *payload)
{
    if (payload->len <= GRPC_SLICE_INLINED_SIZE) {
        return grpc_slice_from_copied_buffer((const char *)payload->data, payload->len);
    }
    atomic_fetch_add(&payload->refs, 1);
    return grpc_slice_new_with_user_data(payload->data, payload->len, release_payload, payload);
}

static bool send_parts(struct rpc_transport_call *c, const struct rpc_send *send,
                       struct rpc_tag *tag, bool *ret_ok)
{
    grpc_op ops[3];
    size_t n = 0;
    if (!c->started) {
        c->started = true;
        ops[n++] = headers_op(c, send->headers, send->n_headers);
    }
    if (send->message != NULL) {
        grpc_slice_buffer *slices = &c->outgoing.data.raw.slice_buffer;
        grpc_slice_buffer_reset_and_unref(slices);
        grpc_slice_buffer_add_indexed(slices, slice_of(send->message));
        ops[n++] = (grpc_op){.op = GRPC_OP_SEND_MESSAGE,
                             .flags = send->more ? GRPC_WRITE_BUFFER_HINT : 0,
                             .data.send_message = {&c->outgoing}};
    }
    if (send->last) {
        ops[n++] = (grpc_op){.op = GRPC_OP_SEND_CLOSE_FROM_CLIENT};
    }
    rpc_tag_set(tag, rpc_tag_get(tag)); /* hands over what was written here */
    return rpc_grpc_start_batch(c->poller, c->call, ops, n, tag, ret_ok);
}

/* ---- receiving ---- */

static void receive_parts(struct rpc_transport_call *c, unsigned parts, struct rpc_tag *tag)
{
    grpc_op ops[3];
    size_t n = 0;
    if ((parts & RPC_HEADERS) != 0) {
        ops[n++] = (grpc_op){.op = GRPC_OP_RECV_INITIAL_METADATA,
                             .data.recv_initial_metadata = {&c->initial}};
    }
    if ((parts & RPC_MESSAGE) != 0) {
        drop_message(c);
        ops[n++] = (grpc_op){.op = GRPC_OP_RECV_MESSAGE, .data.recv_message = {&c->incoming}};
    }
    if ((parts & RPC_STATUS) != 0) {
        ops[n++] =
            (grpc_op){.op = GRPC_OP_RECV_STATUS_ON_CLIENT,
                      .data.recv_status_on_client = {&c->trailing, &c->code, &c->text, NULL}};
    }
    rpc_tag_set(tag, rpc_tag_get(tag)); /* hands over what was written here */
    rpc_grpc_start_batch(c->poller, c->call, ops, n, tag, NULL);
}

static bool get_message(struct rpc_transport_call *c, struct chassis_view *ret_message)
{
    if (c->incoming == NULL) {
        return false;
    }
    const grpc_slice_buffer *slices = &c->incoming->data.raw.slice_buffer;
    if (slices->count == 1) {
        *ret_message = view_of(&slices->slices[0]);
        return true;
    }
    grpc_byte_buffer_reader reader;
    if (GRPC_SLICE_IS_EMPTY(c->message) && grpc_byte_buffer_reader_init(&reader, c->incoming)) {
        c->message = grpc_byte_buffer_reader_readall(&reader);
        grpc_byte_buffer_reader_destroy(&reader);
    }
    *ret_message = view_of(&c->message);
    return true;
}

/* The server puts that header last. */
static bool has_offer(const struct rpc_transport_call *c)
{
    return c->initial.count != 0 &&
           chassis_view_is(view_of(&c->initial.metadata[c->initial.count - 1].key),
                           RPC_LINES_HEADER);
}

/* An offer of lines is not meant for the caller. */
static size_t count_headers(const struct rpc_transport_call *c)
{
    return c->initial.count - has_offer(c);
}

static bool get_header(const struct rpc_transport_call *c, enum rpc_part part, size_t at,
                       struct chassis_view *ret_key, struct chassis_view *ret_value)
{
    const grpc_metadata_array *array = part == RPC_HEADERS ? &c->initial : &c->trailing;
    if (at >= (part == RPC_HEADERS ? count_headers(c) : array->count)) {
        return false;
    }
    *ret_key = view_of(&array->metadata[at].key);
    *ret_value = view_of(&array->metadata[at].value);
    return true;
}

static bool begins_with(struct chassis_view text, const char *start)
{
    return text.len >= strlen(start) && memcmp(text.data, start, strlen(start)) == 0;
}

/* The words differ by release. A call that may have run names the closed socket first. */
static bool is_goaway(struct chassis_view text)
{
    return chassis_view_is(text, "GOAWAY received") || begins_with(text, "GOAWAY received;") ||
           begins_with(text, "Stream removed (GOAWAY received;");
}

/* gRPC has no code for a stream beyond the last one of a GOAWAY, or for one that was reset without a
 * cause. Should their texts change, such a call counts as one that may have run. */
enum rpc_origin rpc_grpc_origin(int grpc_code, struct chassis_view text, bool has_metadata)
{
    if (has_metadata) {
        return RPC_ANSWERED;
    }
    if (grpc_code == GRPC_STATUS_UNAVAILABLE && is_goaway(text)) {
        return RPC_REFUSED;
    }
    if (grpc_code == GRPC_STATUS_CANCELLED &&
        (text.len == 0 || chassis_view_is_nocase(text, "cancelled"))) {
        return RPC_ABORTED;
    }
    return RPC_BARE;
}

static struct rpc_status get_status(const struct rpc_transport_call *c)
{
    struct chassis_view text = view_of(&c->text);
    bool has_metadata = c->trailing.count != 0 || count_headers(c) != 0;
    return (struct rpc_status){.code = chassis_status_from_grpc((int)c->code),
                               .origin = rpc_grpc_origin((int)c->code, text, has_metadata),
                               .text = text};
}

static bool get_peer(struct rpc_transport_call *c, struct host_port *ret_address)
{
    char *uri = grpc_call_get_peer(c->call);
    bool known = uri != NULL && host_port_of_peer(uri, ret_address);
    gpr_free(uri);
    return known;
}

const struct rpc_client_transport rpc_grpc_transport = {
    .poller_new = rpc_grpc_poller_new,
    .poll = rpc_grpc_poll,
    .post = rpc_grpc_post,
    .poller_shutdown = rpc_grpc_poller_shutdown,
    .poller_free = rpc_grpc_poller_free,
    .channel_new = rpc_grpc_channel_new,
    .is_connected = rpc_grpc_is_connected,
    .channel_free = rpc_grpc_channel_free,
    .name_agent = rpc_grpc_name_agent,
    .has_offer = has_offer,
    .reconnect = rpc_grpc_reconnect,
    .call_new = new_call,
    .send = send_parts,
    .receive = receive_parts,
    .cancel = cancel_call,
    .call_free = free_call,
    .message = get_message,
    .status = get_status,
    .header_at = get_header,
    .peer = get_peer,
};
