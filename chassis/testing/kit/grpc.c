/* The part of gRPC's core that the client uses: completion queues, channels and calls, over
 * exchange.h. So the real client runs, with its retries and deadlines, and gRPC is never started. */
#include <grpc/byte_buffer.h>
#include <grpc/grpc_security.h>
#include <grpc/support/alloc.h>
#include <stdlib.h>

#include "base/view.h"
#include "rpc/grpc_env.h"
#include "testing/kit/kit.h"
#include "testing/kit/wrap.h"

enum { OPS_MAX = 8 };

const char wrap_grpc = 0;

struct batch {
    struct chassis_list link; /* in its call, then in the queue */
    grpc_op ops[OPS_MAX];
    size_t n;
    void *tag;
};

struct grpc_completion_queue {
    struct chassis_list done;
    bool shut;
};

struct grpc_channel {
    char *address; /* NULL: a channel whose calls only take empty batches */
};

struct grpc_call {
    grpc_completion_queue *cq;
    struct exchange *ex;
    struct chassis_list batches;
};

/* ---- the library ---- */

WRAP(void, grpc_init, (void))
{
}

WRAP(void, grpc_shutdown, (void))
{
}

WRAP(gpr_timespec, gpr_now, (gpr_clock_type clock))
{
    return gpr_time_from_nanos((int64_t)threads_now_ns(), clock);
}

WRAP(grpc_channel_credentials *, grpc_insecure_credentials_create, (void))
{
    return NULL;
}

WRAP(grpc_channel_credentials *, grpc_ssl_credentials_create_ex,
     (const char *roots, grpc_ssl_pem_key_cert_pair *pair,
      const grpc_ssl_verify_peer_options *options, void *reserved))
{
    return NULL;
}

WRAP(void, grpc_channel_credentials_release, (grpc_channel_credentials * credentials))
{
}

/* ---- completion queues ---- */

WRAP(grpc_completion_queue *, grpc_completion_queue_create_for_next, (void *reserved))
{
    grpc_completion_queue *cq = chassis_base_zalloc(sizeof *cq);
    chassis_list_init(&cq->done);
    return cq;
}

WRAP(grpc_event, grpc_completion_queue_next,
     (grpc_completion_queue * cq, gpr_timespec until, void *reserved))
{
    uint64_t until_ns = until.tv_sec >= INT64_MAX / (int64_t)CHASSIS_NS_PER_S
                            ? THREADS_NEVER
                            : (uint64_t)until.tv_sec * CHASSIS_NS_PER_S + (uint64_t)until.tv_nsec;
    while (chassis_list_empty(&cq->done) && !cq->shut && threads_wait(cq, until_ns)) {
    }
    if (chassis_list_empty(&cq->done)) {
        return (grpc_event){.type = cq->shut ? GRPC_QUEUE_SHUTDOWN : GRPC_QUEUE_TIMEOUT};
    }
    struct batch *b = chassis_list_entry(cq->done.next, struct batch, link);
    grpc_event event = {.type = GRPC_OP_COMPLETE, .success = 1, .tag = b->tag};
    chassis_list_remove(&b->link);
    free(b);
    return event;
}

WRAP(void, grpc_completion_queue_shutdown, (grpc_completion_queue * cq))
{
    cq->shut = true;
    threads_wake(cq);
}

WRAP(void, grpc_completion_queue_destroy, (grpc_completion_queue * cq))
{
    free(cq);
}

WRAP(void, grpc_completion_queue_thread_local_cache_init, (grpc_completion_queue * cq))
{
}

WRAP(int, grpc_completion_queue_thread_local_cache_flush,
     (grpc_completion_queue * cq, void **ret_tag, int *ret_ok))
{
    return 0;
}

/* ---- channels ---- */

WRAP(grpc_channel *, grpc_channel_create,
     (const char *target, grpc_channel_credentials *credentials, const grpc_channel_args *args))
{
    static const char scheme[] = "dns:///";
    grpc_channel *channel = chassis_base_zalloc(sizeof *channel);
    target += strncmp(target, scheme, strlen(scheme)) == 0 ? strlen(scheme) : 0;
    channel->address = chassis_base_strdup(target);
    return channel;
}

WRAP(grpc_channel *, grpc_lame_client_channel_create,
     (const char *target, grpc_status_code status, const char *text))
{
    return chassis_base_zalloc(sizeof(grpc_channel));
}

WRAP(grpc_connectivity_state, grpc_channel_check_connectivity_state,
     (grpc_channel * channel, int connect))
{
    return GRPC_CHANNEL_READY;
}

WRAP(void, grpc_channel_destroy, (grpc_channel * channel))
{
    free(channel->address);
    free(channel);
}

/* ---- receiving ---- */

/* The status comes after the last message was read. */
static bool can_complete(const struct exchange *ex, const struct batch *b)
{
    size_t unread = ex != NULL ? ex->answers.n - ex->answers.n_read : 0;
    bool can = true, reads = false;
    for (size_t i = 0; ex != NULL && i < b->n; i++) {
        if (b->ops[i].op == GRPC_OP_RECV_INITIAL_METADATA) {
            can = can && (ex->has_headers || ex->ended);
        } else if (b->ops[i].op == GRPC_OP_RECV_MESSAGE) {
            can = can && (unread != 0 || ex->ended);
            reads = true;
        } else if (b->ops[i].op == GRPC_OP_RECV_STATUS_ON_CLIENT) {
            can = can && ex->ended && (unread == 0 || reads);
        }
    }
    return can;
}

static void fill_metadata(const struct exchange_pairs *pairs, grpc_metadata_array *array)
{
    array->metadata = gpr_zalloc(pairs->n * sizeof *array->metadata);
    array->count = array->capacity = pairs->n;
    for (size_t i = 0; i < pairs->n; i++) {
        struct chassis_view value = pairs->items[i].value;
        array->metadata[i].key = grpc_slice_from_static_string(pairs->items[i].key);
        array->metadata[i].value = grpc_slice_from_static_buffer(value.data, value.len);
    }
}

static void receive(struct exchange *ex, const grpc_op *op)
{
    struct chassis_view message;
    if (op->op == GRPC_OP_RECV_INITIAL_METADATA) {
        fill_metadata(&ex->answer_headers, op->data.recv_initial_metadata.recv_initial_metadata);
    } else if (op->op == GRPC_OP_RECV_MESSAGE && exchange_read(ex, &message)) {
        grpc_slice slice = rpc_slice_of(NULL, message);
        *op->data.recv_message.recv_message = grpc_raw_byte_buffer_create(&slice, 1);
        grpc_slice_unref(slice);
    } else if (op->op == GRPC_OP_RECV_MESSAGE) {
        *op->data.recv_message.recv_message = NULL;
    } else if (op->op == GRPC_OP_RECV_STATUS_ON_CLIENT) {
        fill_metadata(&ex->trailers, op->data.recv_status_on_client.trailing_metadata);
        *op->data.recv_status_on_client.status = (grpc_status_code)chassis_status_to_grpc(ex->code);
        *op->data.recv_status_on_client.status_details = grpc_slice_from_copied_string(ex->text);
    }
}

static void complete(grpc_call *call)
{
    for (struct chassis_list *it = call->batches.next; it != &call->batches; it = it->next) {
        struct batch *b = chassis_list_entry(it, struct batch, link);
        if (can_complete(call->ex, b)) {
            for (size_t i = 0; i < b->n; i++) {
                receive(call->ex, &b->ops[i]);
            }
            chassis_list_remove(it);
            chassis_list_append(&call->cq->done, it);
            threads_wake(call->cq);
            it = &call->batches; /* an earlier batch may have waited for this one */
        }
    }
}

static void on_changed(struct exchange *ex)
{
    complete(ex->data);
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

static void send_headers(struct exchange *ex, const grpc_metadata *items, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct chassis_view key = rpc_slice_view(&items[i].key);
        struct chassis_view value = rpc_slice_view(&items[i].value);
        if (chassis_view_is(key, "grpc-timeout")) {
            ex->deadline_ns = deadline_of(value);
        } else {
            exchange_add_pair(ex, &ex->headers, key, value);
        }
    }
    fakes_route(ex);
    exchange_start(ex);
}

static void send_op(struct exchange *ex, const grpc_op *op)
{
    if (op->op == GRPC_OP_SEND_INITIAL_METADATA) {
        send_headers(ex, op->data.send_initial_metadata.metadata,
                     op->data.send_initial_metadata.count);
    } else if (op->op == GRPC_OP_SEND_MESSAGE) {
        struct rpc_bytes bytes;
        rpc_bytes_init(&bytes, op->data.send_message.send_message);
        exchange_send(ex, bytes.view);
        rpc_bytes_fini(&bytes);
    } else if (op->op == GRPC_OP_SEND_CLOSE_FROM_CLIENT) {
        exchange_half_close(ex);
    }
}

/* ---- calls ---- */

WRAP(grpc_call *, grpc_channel_create_call,
     (grpc_channel * channel, grpc_call *parent, uint32_t mask, grpc_completion_queue *cq,
      grpc_slice method, const grpc_slice *host, gpr_timespec deadline, void *reserved))
{
    grpc_call *call = chassis_base_zalloc(sizeof *call);
    call->cq = cq;
    chassis_list_init(&call->batches);
    if (channel->address != NULL) {
        call->ex = exchange_new(fakes_name_of(channel->address),
                                chassis_arena_text(&kit.arena, rpc_slice_view(&method)));
        call->ex->changed = on_changed;
        call->ex->data = call;
    }
    return call;
}

WRAP(grpc_call_error, grpc_call_start_batch,
     (grpc_call * call, const grpc_op *ops, size_t n, void *tag, void *reserved))
{
    struct exchange *ex = call->ex;
    struct batch *b = chassis_base_zalloc(sizeof *b);
    CHASSIS_ASSERT(n <= OPS_MAX);
    b->n = n;
    b->tag = tag;
    for (size_t i = 0; i < n; i++) {
        b->ops[i] = ops[i];
        send_op(ex, &ops[i]);
    }
    chassis_list_append(&call->batches, &b->link);
    complete(call);
    if (ex != NULL && ex->served.wants_room) {
        exchange_look(ex);
    }
    return GRPC_CALL_OK;
}

WRAP(grpc_call_error, grpc_call_cancel_with_status,
     (grpc_call * call, grpc_status_code status, const char *text, void *reserved))
{
    exchange_cancel(call->ex, chassis_status_from_grpc((int)status), text);
    return GRPC_CALL_OK;
}

WRAP(void, grpc_call_unref, (grpc_call * call))
{
    CHASSIS_ASSERT(chassis_list_empty(&call->batches));
    if (call->ex != NULL) {
        call->ex->changed = NULL;
        exchange_cancel(call->ex, CHASSIS_CANCELLED, "CANCELLED");
    }
    free(call);
}
