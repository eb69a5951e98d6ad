/* Reads a stream from a server on a thread that may block.
 *
 * The stream's callbacks append each message to `arrived`, still encoded. The reading thread swaps that
 * buffer with `taken` when it has used that up, so a fast stream wakes it once for many messages. A full
 * `arrived` holds the stream, and flow control then stops the server. */
#include <stdlib.h>

#include "base/arena_checks.h"
#include "base/assert.h"
#include "log/mistake.h"
#include "os/backlog.h"
#include "os/os.h"
#include "os/short_tasks.h"
#include "proto/message.h"
#include "rpc/call_impl.h"
#include "rpc/client/client_call.h"
#include "rpc/client/client_stream.h"
#include "rpc/run_time.h"

enum {
    ARRIVED_BYTES_MAX = 64 << 10,
    ARENA_BYTES_MAX = 64 << 20,
    BRIEF_MS = 10, /* a reader that is done by then costs no thread */
};

struct chassis_stream_reader {
    struct chassis_method undecoded; /* the method without its response type */

    pthread_mutex_t lock; /* guards all up to `status` */
    pthread_cond_t changed;
    struct chassis_client_stream *stream; /* NULL unless it is open */
    struct chassis_buf arrived;           /* each message after its length, a size_t */
    bool is_held;                         /* the stream waits for rpc_stream_resume */
    bool is_abandoned;                    /* the stream's end frees the reader */
    struct chassis_error status;

    const struct chassis_method *method; /* from here on: of the reading thread */
    const struct chassis_decode_limits *limits;
    struct rpc_child child; /* of the call that owns the reader, if one does */
    uint64_t brief_until_ns;
    bool has_left_pool;
    struct chassis_buf taken;
    size_t offset; /* in `taken` */
    bool is_over;
    struct chassis_error failure;
    atomic_int unheeded; /* its status, once a loop has ended by it */
    struct chassis_arena arena;
    _Alignas(max_align_t) uint8_t first[2048];
};

static void free_reader(struct chassis_stream_reader *r)
{
    chassis_buf_fini(&r->arrived);
    chassis_buf_fini(&r->taken);
    chassis_arena_fini(&r->arena);
    pthread_cond_destroy(&r->changed);
    pthread_mutex_destroy(&r->lock);
    free(r);
}

/* ---- the stream's callbacks ---- */

static void keep_message(struct chassis_client_stream *stream, const void *message,
                         struct chassis_view encoded, void *data)
{
    struct chassis_stream_reader *r = data;
    pthread_mutex_lock(&r->lock);
    if (!r->is_abandoned) {
        chassis_buf_append(&r->arrived, &encoded.len, sizeof encoded.len);
        chassis_buf_append_view(&r->arrived, encoded);
        r->is_held = r->arrived.len >= ARRIVED_BYTES_MAX;
        if (r->is_held) {
            rpc_stream_hold(stream);
        }
        pthread_cond_signal(&r->changed);
    }
    pthread_mutex_unlock(&r->lock);
}

static void keep_status(struct chassis_client_stream *stream, const struct chassis_reply *status,
                        void *data)
{
    struct chassis_stream_reader *r = data;
    pthread_mutex_lock(&r->lock);
    r->stream = NULL;
    chassis_error_set(&r->status, status->code, "%s",
                      status->text[0] != '\0' ? status->text : chassis_status_text(status->code));
    bool is_abandoned = r->is_abandoned;
    pthread_cond_signal(&r->changed);
    pthread_mutex_unlock(&r->lock);
    if (is_abandoned) {
        free_reader(r);
    }
}

/* ---- the end ---- */

/* Lets a held stream go on, and releases the lock. Such a stream cannot close before its resume. */
static void resume_and_unlock(struct chassis_stream_reader *r)
{
    struct chassis_client_stream *held = r->is_held ? r->stream : NULL;
    r->is_held = false;
    pthread_mutex_unlock(&r->lock);
    if (held != NULL) {
        rpc_stream_resume(held);
    }
}

/* Frees the reader, now or when its stream has closed. */
static void abandon(struct chassis_stream_reader *r)
{
    pthread_mutex_lock(&r->lock);
    bool is_open = r->stream != NULL;
    r->is_abandoned = true;
    if (is_open) {
        chassis_stream_cancel(r->stream);
    }
    resume_and_unlock(r);
    if (!is_open) {
        free_reader(r);
    }
}

static void release_with_call(struct rpc_child *child)
{
    struct chassis_stream_reader *r =
        chassis_container_of(child, struct chassis_stream_reader, child);
    if (r->unheeded != 0) {
        log_mistake("a stream has failed unnoticed: return the status of chassis_stream_reader_end",
                    "method", r->method->path);
    }
    abandon(r);
}

/* The failure of any other reader of the call, or 0. Under the lock of its children. */
static int find_unheeded(struct chassis_call *call)
{
    chassis_list_foreach (it, &call->children.list) {
        const struct rpc_child *child = chassis_list_entry(it, struct rpc_child, link);
        const struct chassis_stream_reader *r =
            chassis_list_entry(it, struct chassis_stream_reader, child.link);
        if (child->release == release_with_call && r->unheeded != 0) {
            return r->unheeded;
        }
    }
    return 0;
}

int chassis_stream_reader_end(struct chassis_stream_reader *r, struct chassis_error *err)
{
    int code = r->failure.code;
    if (code != 0) {
        chassis_error_set(err, code, "%s", r->failure.text);
    }
    struct chassis_call *owner = r->child.parent;
    pthread_mutex_t *lock = r->child.lock;
    rpc_child_end(&r->child, 0, chassis_view(NULL, 0));
    if (code != 0 && owner != NULL) {
        pthread_mutex_lock(lock);
        atomic_store(&owner->children.unheeded, find_unheeded(owner));
        pthread_mutex_unlock(lock);
    }
    abandon(r);
    return code;
}

/* ---- the beginning ---- */

/* The stream is a child too, and is cancelled as such. */
static void ignore_cancel(struct rpc_child *child)
{
}

static int open_stream(struct chassis_stream_reader *r, struct chassis_client *client,
                       const void *request, struct dead_stack dead,
                       struct chassis_call_options options)
{
    static const struct chassis_stream_handlers handlers = {.message = keep_message,
                                                            .closed = keep_status};
    struct chassis_error *err = &r->failure;
    CHASSIS_ASSERT(r->method->kind == CHASSIS_SERVER_STREAM);
    CHASSIS_TRY(rpc_client_use(&client, r->method->path, err));
    CHASSIS_TRY(rpc_client_check_may_wait(client, r->method->path, err));
    CHASSIS_TRY(chassis_check_may_block(client->executor, "a stream's reader", err));
    CHASSIS_TRY(rpc_request_check_headers(&options, dead, err));
    bool is_bound;
    const struct chassis_call *from =
        rpc_inherit_from(options.parent, options.detached, true, &is_bound);
    options.parent = is_bound ? from : NULL;
    options.on_headers = NULL;
    r->limits = rpc_client_decode_limits(client);
    CHASSIS_TRY(
        chassis_stream_open(client, &r->undecoded, &options, &handlers, r, &r->stream, err));
    chassis_error_clear(err); /* it may have told of the wait for the resolver */
    struct chassis_client_stream *stream = r->stream; /* it stays open until the half-close */
    (void)rpc_stream_send(stream, request, dead);     /* `closed` tells of a refusal */
    chassis_stream_half_close(stream);
    return 0;
}

TAKES_DEAD_STACK struct chassis_stream_reader *
chassis_stream_read(struct chassis_client *client, const struct chassis_method *method,
                    const void *request, const struct chassis_call_options *options)
{
    static const struct chassis_call_options none;
    struct chassis_stream_reader *r = chassis_base_zalloc(sizeof *r);
    struct chassis_call *owner = options != NULL && options->detached ? NULL : chassis_current();
    r->method = method;
    r->undecoded = *method;
    r->undecoded.response = NULL;
    r->brief_until_ns = chassis_os_monotonic_ns() + BRIEF_MS * CHASSIS_NS_PER_MS;
    pthread_mutex_init(&r->lock, NULL);
    pthread_cond_init(&r->changed, NULL);
    chassis_arena_init(&r->arena, r->first, sizeof r->first, ARENA_BYTES_MAX);
    if (owner != NULL) {
        r->child.release = release_with_call;
        rpc_child_begin(&r->child, owner, ignore_cancel);
    }
    r->failure.code =
        open_stream(r, client, request, DEAD_STACK(), options != NULL ? *options : none);
    chassis_short_tasks_hand_over();
    rpc_note_handler_waits(chassis_current());
    return r;
}

/* ---- reading ---- */

/* Takes what has arrived, or the stream's status after all of it. False if neither came by `until_ns`. */
static bool take_arrived(struct chassis_stream_reader *r, uint64_t until_ns)
{
    pthread_mutex_lock(&r->lock);
    while (r->arrived.len == 0 && r->stream != NULL &&
           chassis_os_cond_wait_until(&r->changed, &r->lock, until_ns)) {
    }
    struct chassis_buf used = r->taken;
    chassis_buf_clear(&used);
    r->taken = r->arrived;
    r->arrived = used;
    r->offset = 0;
    r->is_over = r->taken.len == 0 && r->stream == NULL;
    if (r->is_over) {
        r->failure = r->status;
    }
    resume_and_unlock(r);
    return r->taken.len != 0 || r->is_over;
}

/* A reader that lasts gives its place among the workers to a new thread, so that other calls get one. */
static bool leave_pool(struct chassis_stream_reader *r)
{
    r->has_left_pool = r->has_left_pool || chassis_os_pool_replace_worker();
    return r->has_left_pool;
}

/* Leaves a message in `taken`, unless the stream is over. */
static int await_message(struct chassis_stream_reader *r)
{
    if (!r->has_left_pool && chassis_os_monotonic_ns() >= r->brief_until_ns) {
        leave_pool(r);
    }
    if (r->offset < r->taken.len ||
        take_arrived(r, r->has_left_pool ? UINT64_MAX : r->brief_until_ns)) {
        return r->failure.code;
    }
    if (!leave_pool(r)) {
        return chassis_error_set(&r->failure, CHASSIS_RESOURCE_EXHAUSTED,
                                 "no thread is left to wait for '%s' (service.workers_max)",
                                 r->method->path);
    }
    take_arrived(r, UINT64_MAX);
    return r->failure.code;
}

/* NULL if the message cannot be read. That is the server's fault, not that of our caller. */
static const void *decode_message(struct chassis_stream_reader *r)
{
    size_t len;
    memcpy(&len, r->taken.data + r->offset, sizeof len);
    struct chassis_view encoded = chassis_view(r->taken.data + r->offset + sizeof len, len);
    r->offset += sizeof len + len;
    ProtobufCMessage *message = NULL;
    if (chassis_message_decode(chassis_message_descriptor(r->method->response), encoded, r->limits,
                               &r->arena, &message, &r->failure) != 0) {
        r->failure.code = CHASSIS_INTERNAL;
        chassis_error_wrap(&r->failure, "message of '%s'", r->method->path);
        return NULL;
    }
    return message;
}

const void *chassis_stream_reader_next(struct chassis_stream_reader *r,
                                       const struct chassis_method *method)
{
    if (r->is_over) {
        return NULL;
    }
    chassis_arena_fini(&r->arena);
    arena_init_checked(&r->arena, r->first, sizeof r->first, ARENA_BYTES_MAX);
    if (method->response != r->method->response) {
        chassis_error_set(&r->failure, CHASSIS_INTERNAL, "the reader of '%s' is used for '%s'",
                          r->method->path, method->path);
    }
    bool has_message = r->failure.code == 0 && await_message(r) == 0 && !r->is_over;
    const void *message = has_message ? decode_message(r) : NULL;
    r->is_over = message == NULL;
    if (r->failure.code != 0 && r->child.parent != NULL) {
        r->unheeded = r->failure.code;
        atomic_store(&r->child.parent->children.unheeded, r->failure.code);
    }
    return message;
}

struct chassis_arena *chassis_stream_reader_arena(struct chassis_stream_reader *r)
{
    return &r->arena;
}
