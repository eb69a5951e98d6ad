#include "rpc/grpc_call.h"

#include <stdio.h>

#include "base/utf8.h"

static const struct chassis_transport_ops grpc_ops;

static void op_freed(void *transport)
{
    rpc_grpc_call_put(transport);
}

/* ---- sending ---- */

struct batch {
    grpc_op ops[4];
    size_t n;
    grpc_metadata headers[CHASSIS_RPC_PAIRS_MAX + 1], trailers[CHASSIS_RPC_PAIRS_MAX + 2];
    size_t n_headers, n_trailers;
    bool status_alone; /* the answer has neither headers nor messages */
    grpc_slice text;
};

static grpc_op *batch_op(struct batch *b, grpc_op_type type)
{
    grpc_op *op = &b->ops[b->n++];
    memset(op, 0, sizeof *op);
    op->op = type;
    return op;
}

static size_t add_trace_id(grpc_metadata *to, const struct rpc_grpc_call *g)
{
    char id[33];
    if (g->core == NULL || !chassis_call_names_trace(g->core, g->outcome, id)) {
        return 0;
    }
    *to = (grpc_metadata){.key = grpc_slice_from_static_string(CHASSIS_TRACE_ID_HEADER),
                          .value = grpc_slice_from_copied_buffer(id, sizeof id - 1)};
    return 1;
}

static void batch_headers(struct batch *b, struct rpc_grpc_call *g)
{
    if (g->sent_headers) {
        return;
    }
    g->sent_headers = true;
    g->headers_due = false;
    grpc_op *op = batch_op(b, GRPC_OP_SEND_INITIAL_METADATA);
    size_t n = 0;
    const struct chassis_pair *pairs = g->core != NULL ? chassis_call_headers(g->core, &n) : NULL;
    for (size_t i = 0; i < n; i++) {
        b->headers[b->n_headers++] = rpc_metadata_of(pairs[i].key, pairs[i].value);
    }
    /* A status alone must stay one frame: clients and proxies retry only such an answer. */
    b->status_alone = n == 0 && g->queue.count == 0 && g->outcome != NULL;
    b->n_headers += b->status_alone ? 0 : add_trace_id(b->headers + b->n_headers, g);
    if (g->core != NULL && g->core->compress) {
        op->data.send_initial_metadata.maybe_compression_level.is_set = 1;
        op->data.send_initial_metadata.maybe_compression_level.level = GRPC_COMPRESS_LEVEL_MED;
    }
    op->data.send_initial_metadata.count = b->n_headers;
    op->data.send_initial_metadata.metadata = b->headers;
}

static void batch_status(struct batch *b, struct rpc_grpc_call *g)
{
    const struct chassis_outcome *out = g->outcome;
    g->status_sent = true;
    grpc_op *op = batch_op(b, GRPC_OP_SEND_STATUS_FROM_SERVER);
    for (size_t i = 0; i < out->n_trailers; i++) {
        b->trailers[b->n_trailers++] =
            rpc_metadata_of(out->trailers[i].key, out->trailers[i].value);
    }
    if (out->status_bin.len != 0) {
        b->trailers[b->n_trailers++] = rpc_metadata_of("grpc-status-details-bin", out->status_bin);
    }
    int status = chassis_status_to_grpc(out->code);
    if (b->n_trailers == 0 &&
        (status == GRPC_STATUS_CANCELLED || status == GRPC_STATUS_UNAVAILABLE)) {
        b->trailers[b->n_trailers++] =
            rpc_metadata_of(CHASSIS_OWN_STATUS_TRAILER, chassis_view_str("1"));
    }
    b->n_trailers += b->status_alone ? add_trace_id(b->trailers + b->n_trailers, g) : 0;
    op->data.send_status_from_server.trailing_metadata_count = b->n_trailers;
    op->data.send_status_from_server.trailing_metadata = b->trailers;
    op->data.send_status_from_server.status = (grpc_status_code)status;
    if (out->text[0] != '\0') {
        b->text = grpc_slice_from_copied_string(out->text);
        op->data.send_status_from_server.status_details = &b->text;
    }
}

static void batch_close(struct batch *b, struct rpc_grpc_call *g)
{
    if (g->close_started) {
        return;
    }
    /* The close then completes with the send batch. */
    grpc_op *op = batch_op(b, GRPC_OP_RECV_CLOSE_ON_SERVER);
    op->data.recv_close_on_server.cancelled = &g->cancelled;
}

static void batch_start(struct batch *b, grpc_call *call, struct rpc_tag *tag)
{
    rpc_start_batch(call, b->ops, b->n, tag); /* the batch holds its own references */
    rpc_metadata_fini(b->headers, b->n_headers);
    rpc_metadata_fini(b->trailers, b->n_trailers);
    grpc_slice_unref(b->text);
}

/* The call whose handler or callback runs on this thread. */
static _Thread_local struct rpc_grpc_call *corked;

/* Fills `b` with the next batch and sets sending_batch; false if there is none. Under the lock. A
 * message gets the buffer hint only if another follows. The batch with the headers never gets it:
 * that batch would not complete. */
static bool send_next(struct rpc_grpc_call *g, struct batch *b)
{
    b->n = b->n_headers = b->n_trailers = 0;
    b->status_alone = false;
    b->text = grpc_empty_slice();
    if (g->sending_batch || g->status_sent ||
        (g->queue.count == 0 && g->outcome == NULL && !g->headers_due)) {
        return false;
    }
    if (corked == g && g->queue.count == 1 && g->outcome == NULL) {
        g->held_back = true;
        return false;
    }
    bool fresh = !g->sent_headers;
    batch_headers(b, g);
    if (g->queue.count != 0) {
        grpc_slice slice = grpc_slice_buffer_take_first(&g->queue);
        g->sending_len = GRPC_SLICE_LENGTH(slice);
        grpc_slice_buffer_add_indexed(&g->sending.data.raw.slice_buffer, slice);
        grpc_op *op = batch_op(b, GRPC_OP_SEND_MESSAGE);
        op->data.send_message.send_message = &g->sending;
        op->flags = g->queue.count != 0 && !fresh ? GRPC_WRITE_BUFFER_HINT : 0;
    }
    if (g->outcome != NULL && g->queue.count == 0) {
        batch_status(b, g);
        batch_close(b, g);
    }
    g->sending_batch = true;
    return true;
}

void rpc_grpc_cork(struct rpc_grpc_call *g)
{
    corked = g;
    g->corked_bytes = 0;
}

void rpc_grpc_uncork(struct rpc_grpc_call *g)
{
    struct batch b;
    corked = NULL;
    if (!g->held_back) {
        return;
    }
    g->held_back = false;
    pthread_mutex_lock(&g->lock);
    bool start = send_next(g, &b);
    pthread_mutex_unlock(&g->lock);
    if (start) {
        batch_start(&b, g->call, &g->send_tag);
    }
}

/* On the queue's thread only. The flags must cover all pending work of the call. */
void rpc_grpc_release_if_done(struct rpc_grpc_call *g)
{
    pthread_mutex_lock(&g->lock);
    bool done = g->status_sent && !g->sending_batch && !g->reading && !g->released &&
                (g->close_done || !g->close_started);
    g->released = g->released || done;
    pthread_mutex_unlock(&g->lock);
    if (!done) {
        return;
    }
    rpc_inflow_stream_end(&g->inflow);
    if (g->core != NULL) {
        chassis_call_release(g->core);
    } else {
        rpc_grpc_call_put(g);
    }
}

/* Under the lock, after each change. */
static void count_unsent(struct rpc_grpc_call *g)
{
    if (g->core != NULL) {
        chassis_call_unsent(g->core, g->queue.length + g->sending_len);
    }
}

/* The batch under way is complete. Under the lock. */
static void sent(struct rpc_grpc_call *g, bool ok)
{
    grpc_slice_buffer_reset_and_unref(&g->sending.data.raw.slice_buffer);
    g->sending_batch = false;
    g->sending_len = 0;
    g->broken = g->broken || !ok;
    if (g->broken) { /* the client is unreachable */
        grpc_slice_buffer_reset_and_unref(&g->queue);
    }
    count_unsent(g);
}

static void on_sent(struct rpc_tag *tag, bool ok)
{
    struct rpc_grpc_call *g = chassis_container_of(tag, struct rpc_grpc_call, send_tag);
    struct batch b;
    bool writable = false;
    pthread_mutex_lock(&g->lock);
    sent(g, ok);
    if (g->want_writable && g->queue.length * 2 <= chassis_call_queue_max(g->core)) {
        g->want_writable = false;
        writable = g->outcome == NULL;
    }
    bool more = !writable && send_next(g, &b);
    pthread_mutex_unlock(&g->lock);
    if (more) {
        batch_start(&b, g->call, &g->send_tag);
    }
    if (writable) {
        rpc_grpc_cork(g);
        chassis_call_writable(g->core);
        g->held_back = true; /* go on with the queue, whether more was sent or not */
        rpc_grpc_uncork(g);
    }
    if (!more) {
        rpc_grpc_release_if_done(g);
    }
}

/* Starts the batch. For a corked call, batches that complete at once are handled here in a loop, so
 * its messages do not pile up in the queue. */
static void send_batches(struct rpc_grpc_call *g, struct batch *b)
{
    bool more = true, ok;
    while (more) {
        batch_start(b, g->call, &g->send_tag);
        more = false;
        if (corked == g && !g->status_sent && rpc_queue_take(g->cq, &g->send_tag, &ok)) {
            pthread_mutex_lock(&g->lock);
            sent(g, ok);
            more = send_next(g, b);
            pthread_mutex_unlock(&g->lock);
        }
    }
}

static int op_send(struct chassis_call *call, const void *message, struct chassis_view encoded)
{
    struct rpc_grpc_call *g = chassis_call_transport(call);
    grpc_slice slice = rpc_slice_of(message, encoded);
    size_t len = GRPC_SLICE_LENGTH(slice);
    struct batch b;
    int rc = 0;
    bool start = false;
    pthread_mutex_lock(&g->lock);
    size_t queued = g->queue.length + g->sending_len, max = chassis_call_queue_max(call);
    if (g->broken || g->close_done) {
        rc = CHASSIS_CANCELLED;
    } else if ((queued != 0 && queued + len > max) || (corked == g && g->corked_bytes > max)) {
        g->want_writable = true;
        rc = CHASSIS_RESOURCE_EXHAUSTED;
    } else {
        grpc_slice_buffer_add_indexed(&g->queue, slice);
        if (corked == g) {
            g->corked_bytes += len;
        }
        chassis_call_count_out(call, len);
        count_unsent(g);
        start = send_next(g, &b);
    }
    pthread_mutex_unlock(&g->lock);
    if (rc != 0) {
        grpc_slice_unref(slice);
        return rc;
    }
    if (start) {
        send_batches(g, &b);
    }
    return 0;
}

static void op_send_headers(struct chassis_call *call)
{
    struct rpc_grpc_call *g = chassis_call_transport(call);
    struct batch b;
    pthread_mutex_lock(&g->lock);
    g->headers_due = !g->sent_headers && !g->broken;
    bool start = send_next(g, &b);
    pthread_mutex_unlock(&g->lock);
    if (start) {
        send_batches(g, &b);
    }
}

static size_t op_queued(const struct chassis_call *call)
{
    struct rpc_grpc_call *g = chassis_call_transport(call);
    pthread_mutex_lock(&g->lock);
    size_t queued = g->queue.length + g->sending_len;
    pthread_mutex_unlock(&g->lock);
    return queued;
}

static int op_encode(struct chassis_call *call, const struct chassis_outcome *outcome,
                     struct chassis_error *err)
{
    struct rpc_grpc_call *g = chassis_call_transport(call);
    g->answer = rpc_slice_of(outcome->message, outcome->encoded);
    chassis_call_count_out(call, GRPC_SLICE_LENGTH(g->answer));
    return 0;
}

static void op_end(struct chassis_call *call, const struct chassis_outcome *outcome)
{
    struct rpc_grpc_call *g = chassis_call_transport(call);
    struct batch b;
    pthread_mutex_lock(&g->lock);
    if (outcome->has_answer) {
        grpc_slice_buffer_add_indexed(&g->queue, g->answer);
        count_unsent(g);
    }
    g->outcome = outcome;
    bool start = send_next(g, &b);
    grpc_call *own = g->call;
    pthread_mutex_unlock(&g->lock);
    if (start) {
        batch_start(&b, own, &g->send_tag);
    }
}

/* Cancelling makes the batches fail, which frees the queued messages. */
static void op_drop(struct chassis_call *call)
{
    const struct rpc_grpc_call *g = chassis_call_transport(call);
    grpc_call_cancel_with_status(g->call, GRPC_STATUS_RESOURCE_EXHAUSTED,
                                 "the client does not read, and memory for calls is full", NULL);
}

/* ---- cancellation ---- */

/* The close of the call follows, and with it on_close. */
static void op_expire(struct chassis_call *call)
{
    const struct rpc_grpc_call *g = chassis_call_transport(call);
    grpc_call_cancel_with_status(g->call, GRPC_STATUS_DEADLINE_EXCEEDED,
                                 "the time that this method allows has passed", NULL);
}

static void on_close(struct rpc_tag *tag, bool ok)
{
    struct rpc_grpc_call *g = chassis_container_of(tag, struct rpc_grpc_call, close_tag);
    pthread_mutex_lock(&g->lock);
    bool cancelled = g->cancelled != 0;
    g->broken = g->broken || cancelled;
    pthread_mutex_unlock(&g->lock);
    if (cancelled) {
        chassis_call_cancel(g->core);
    }
    pthread_mutex_lock(&g->lock);
    g->close_done = true;
    pthread_mutex_unlock(&g->lock);
    rpc_grpc_release_if_done(g);
}

/* ---- metadata and the vtable ---- */

static bool op_header(struct chassis_call *call, const char *key, struct chassis_view *ret_value)
{
    const struct rpc_grpc_call *g = chassis_call_transport(call);
    size_t len = strlen(key);
    for (size_t i = 0; i < g->metadata.count; i++) {
        const grpc_metadata *md = &g->metadata.metadata[i];
        if (GRPC_SLICE_LENGTH(md->key) == len &&
            memcmp(GRPC_SLICE_START_PTR(md->key), key, len) == 0) {
            *ret_value = rpc_slice_view(&md->value);
            return true;
        }
    }
    return false;
}

static bool op_header_at(const struct chassis_call *call, size_t at, struct chassis_view *ret_key,
                         struct chassis_view *ret_value)
{
    const struct rpc_grpc_call *g = chassis_call_transport(call);
    if (at >= g->metadata.count) {
        return false;
    }
    *ret_key = rpc_slice_view(&g->metadata.metadata[at].key);
    *ret_value = rpc_slice_view(&g->metadata.metadata[at].value);
    return true;
}

static struct chassis_executor *op_executor(const struct chassis_call *call)
{
    const struct rpc_grpc_call *g = chassis_call_transport(call);
    return &g->cq->executor;
}

static void op_cork(struct chassis_call *call, bool on)
{
    struct rpc_grpc_call *g = chassis_call_transport(call);
    if (on) {
        rpc_grpc_cork(g);
    } else {
        rpc_grpc_uncork(g);
    }
}

static const struct chassis_transport_ops grpc_ops = {
    .name = "grpc",
    .executor = op_executor,
    .header = op_header,
    .header_at = op_header_at,
    .send_headers = op_send_headers,
    .peer = rpc_grpc_peer,
    .read = rpc_grpc_read,
    .send = op_send,
    .queued = op_queued,
    .cork = op_cork,
    .encode = op_encode,
    .end = op_end,
    .drop = op_drop,
    .expire = op_expire,
    .freed = op_freed,
};

/* ---- arrival ---- */

static struct rpc_grpc_call *call_take(struct rpc_slot *slot, grpc_call *call)
{
    struct rpc_grpc_call *g = rpc_grpc_call_get(slot->listener->owner);
    g->listener = slot->listener;
    g->call = call;
    g->cq = slot->queue;
    rpc_tag_set(&g->send_tag, on_sent);
    rpc_tag_set(&g->read_tag, rpc_grpc_on_read);
    rpc_tag_set(&g->close_tag, on_close);
    grpc_metadata_array spare = g->metadata; /* keeps its room for the next call of the slot */
    g->metadata = slot->metadata;
    slot->metadata = spare;
    return g;
}

static void start_close(struct rpc_grpc_call *g)
{
    grpc_op receive = {.op = GRPC_OP_RECV_CLOSE_ON_SERVER,
                       .data.recv_close_on_server.cancelled = &g->cancelled};
    rpc_start_batch(g->call, &receive, 1, &g->close_tag);
}

static void watch_close(struct rpc_grpc_call *g)
{
    pthread_mutex_lock(&g->lock);
    bool start = !g->close_started && !g->status_sent && g->outcome == NULL;
    g->close_started = g->close_started || start;
    pthread_mutex_unlock(&g->lock);
    if (start) {
        start_close(g);
    }
}

void rpc_grpc_call_accept(struct rpc_slot *slot, const struct chassis_server_method *method,
                          grpc_call *call, uint64_t deadline_ns, grpc_byte_buffer *payload)
{
    struct rpc_grpc_call *g = call_take(slot, call);
    struct chassis_server *server = slot->listener->owner->server;
    bool generic = slot->method == NULL, unary = method->method->kind == CHASSIS_UNARY;
    bool inline_unary = unary && !generic && method->runs_on == CHASSIS_ON_QUEUE;
    g->core = chassis_call_new(server, method, &grpc_ops, g, deadline_ns);
    g->core->metadata_bytes = rpc_metadata_bytes(g->metadata.metadata, g->metadata.count);
    if (!inline_unary) { /* cancellation must be seen while the handler is elsewhere */
        g->close_started = true;
        start_close(g);
    }
    if (!unary) {
        rpc_grpc_cork(g);
    }
    chassis_call_start(g->core);
    if (!generic) {
        rpc_grpc_take_payload(g, payload);
    } else if (!rpc_client_streams(g->core)) {
        rpc_grpc_read(g->core); /* streams from the client ask themselves */
    }
    if (!unary) {
        rpc_grpc_uncork(g);
    }
    if (inline_unary && !g->core->ignores_cancel) { /* the handler may not have answered yet */
        watch_close(g);
    }
}

void rpc_grpc_call_refuse(struct rpc_slot *slot, grpc_call *call, struct chassis_view path)
{
    struct rpc_grpc_call *g = call_take(slot, call);
    char text[300];
    struct batch b = {.text = grpc_empty_slice()};
    snprintf(text, sizeof text, "unknown method '%.*s'", (int)(path.len < 256 ? path.len : 256),
             (const char *)path.data);
    chassis_utf8_show(text, sizeof text);
    struct chassis_outcome outcome = {.code = CHASSIS_UNIMPLEMENTED, .text = text};
    g->outcome = &outcome;
    batch_headers(&b, g);
    batch_status(&b, g);
    batch_close(&b, g);
    g->sending_batch = true;
    batch_start(&b, call, &g->send_tag);
}
