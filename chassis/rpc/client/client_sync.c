/* The blocking forms of unary calls: one, and several at the same time. */
#include <chassis/fanout.h>

#include <sys/param.h>

#include "base/default_arena.h"
#include "os/os.h"
#include "proto/message.h"
#include "rpc/blocking.h"
#include "rpc/call_impl.h"
#include "rpc/client/batch.h"

struct waiter {
    const struct chassis_method *method;
    const struct chassis_decode_limits *limits;
    struct chassis_arena *arena;
    void *response;
    int code;
    struct chassis_error *err;
    struct rpc_unary *unary;
    bool after_failure; /* of an earlier call of its fan-out */
};

/* A parent passes on the details of its latest failure. That must be the one which is returned. */
static void make_latest_failure(const struct rpc_unary *u, const struct chassis_reply *reply)
{
    struct chassis_call *parent = u->out.child.parent;
    if (parent != NULL && reply->code != 0) {
        rpc_call_child_failed(parent, reply->code, reply->details);
        parent->children.callee = u->out.child.callee;
    }
}

/* Decodes the answer. One that cannot be read is the callee's fault, not that of this call's caller. */
static int decode_response(struct waiter *w, const struct chassis_reply *reply)
{
    ProtobufCMessage *message = NULL;
    struct chassis_error why;
    int code = chassis_message_decode(chassis_message_descriptor(w->method->response),
                                      reply->encoded, w->limits, w->arena, &message, &why);
    w->response = message;
    if (code == 0) {
        return 0;
    }
    chassis_error_wrap(&why, "response of '%s'", w->method->path);
    const struct chassis_reply failure = {
        .code = CHASSIS_INTERNAL, .text = why.text, .endpoint = reply->endpoint};
    rpc_log_failure(&w->unary->out, &failure);
    if (!w->after_failure) {
        make_latest_failure(w->unary, &failure);
    }
    return chassis_error_set(w->err, CHASSIS_INTERNAL, "%s", why.text);
}

static void sync_done(const struct chassis_reply *reply, void *data)
{
    struct waiter *w = data;
    int code = reply->code;
    if (code != 0) {
        chassis_error_set(w->err, code, "%s",
                          reply->text[0] != '\0' ? reply->text : chassis_status_text(code));
    } else {
        code = decode_response(w, reply);
        rpc_outgoing_report(&w->unary->out, code);
    }
    w->code = code;
}

void rpc_client_set_resolving_loop(struct chassis_client *client, struct chassis_executor *loop)
{
    client->resolving_loop = loop;
}

/* The queue brings every answer. The loop finds the endpoints of a name. */
int rpc_client_check_may_wait(struct chassis_client *client, const char *path,
                              struct chassis_error *err)
{
    pthread_mutex_lock(&client->lock);
    struct chassis_executor *loop = client->resolved ? NULL : client->resolving_loop;
    pthread_mutex_unlock(&client->lock);
    if (rpc_client_on_queue() || (loop != NULL && chassis_is_current(loop))) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "call of '%s' " RPC_CANNOT_BLOCK,
                                 path);
    }
    return 0;
}

TAKES_DEAD_STACK int chassis_client_call_sync(struct chassis_client *client,
                                              const struct chassis_method *method,
                                              const void *request,
                                              const struct chassis_call_options *options,
                                              struct chassis_arena *arena, void **ret_response,
                                              struct chassis_error *err)
{
    CHASSIS_TRY(rpc_client_use(&client, method->path, err));
    CHASSIS_TRY(arena_use_default(&arena, err));
    struct waiter w = {
        .method = method, .limits = rpc_client_decode_limits(client), .arena = arena, .err = err};
    int rc = rpc_client_check_may_wait(client, method->path, err);
    if (rc != 0) {
        return rc;
    }
    struct rpc_wait_group group = {.pending = 1};
    const struct rpc_request r = {method, method->path, request, .waiter = &group,
                                  .dead = DEAD_STACK()};
    struct rpc_unary *u = rpc_unary_start(client, &r, options, sync_done, &w);
    w.unary = u;
    struct chassis_queue one;
    chassis_queue_init(&one);
    chassis_queue_push(&one, &u->task);
    rpc_batch_send_and_wait(&one, &group);
    rpc_unary_collect(u);
    if (w.code == 0 && ret_response != NULL) {
        *ret_response = w.response;
    }
    return w.code;
}

/* ---- fan-out ---- */

struct chassis_fanout_call {
    struct chassis_fanout_call *next;
    struct chassis_client *client;
    struct chassis_call_options options;
    struct waiter waiter;
    struct rpc_unary *unary;
    struct rpc_window window; /* in the first call of a target: for all of that target */
    struct chassis_fanout_call *next_target;
    void *ret_response;
    struct chassis_error *err;
    bool after_refusal; /* a call before it could not be added */
    size_t len;
    uint8_t request[];
};

static void refuse(struct chassis_fanout *fanout, const struct chassis_error *why,
                   struct chassis_error *err)
{
    chassis_error_set(err, why->code, "%s", why->text);
    if (fanout->refusal.code == 0) {
        fanout->refusal = *why;
    }
}

static bool copy_header(struct chassis_arena *arena, const char *key, struct chassis_view value,
                        struct chassis_pair *ret_copy)
{
    ret_copy->key = chassis_arena_strdup(arena, key != NULL ? key : "");
    ret_copy->value = chassis_arena_copy(arena, value);
    return ret_copy->key != NULL && ret_copy->value.data != NULL;
}

/* Replaces both lists of headers by one in the arena. False if that is full. */
static bool copy_headers(struct chassis_call_options *o, struct chassis_arena *arena)
{
    size_t n = o->n_metadata + o->n_headers;
    if (n == 0) {
        return true;
    }
    struct chassis_pair *all = chassis_arena_alloc(arena, n * sizeof *all), *next = all;
    bool fits = all != NULL;
    for (size_t i = 0; fits && i < o->n_metadata; i++) {
        fits =
            copy_header(arena, o->metadata[i].key, chassis_view_str(o->metadata[i].value), next++);
    }
    for (size_t i = 0; fits && i < o->n_headers; i++) {
        fits = copy_header(arena, o->headers[i].key, o->headers[i].value, next++);
    }
    o->metadata = NULL;
    o->n_metadata = 0;
    o->headers = all;
    o->n_headers = n;
    return fits;
}

TAKES_DEAD_STACK void chassis_fanout_add(struct chassis_fanout *fanout,
                                         const struct chassis_method *method,
                                         struct chassis_client *client, const void *request,
                                         const struct chassis_call_options *options,
                                         struct chassis_arena *arena, void *ret_response,
                                         struct chassis_error *err)
{
    struct chassis_error why = {0};
    if (ret_response != NULL) {
        memset(ret_response, 0, sizeof(void *));
    }
    if (rpc_client_use(&client, method->path, &why) != 0 || arena_use_default(&arena, &why) != 0 ||
        rpc_client_check_may_wait(client, method->path, &why) != 0 ||
        rpc_request_check_headers(options, DEAD_STACK(), &why) != 0 ||
        (request != NULL && rpc_request_check(request, DEAD_STACK(), method->path, &why) != 0)) {
        refuse(fanout, &why, err);
        return;
    }
    size_t len = request != NULL ? chassis_message_size(request) : 0;
    struct chassis_fanout_call *call = chassis_arena_alloc(arena, sizeof *call + len);
    struct chassis_call_options own = options != NULL ? *options : (struct chassis_call_options){0};
    if (call == NULL || !copy_headers(&own, arena)) {
        chassis_error_set(&why, CHASSIS_RESOURCE_EXHAUSTED, "the request of '%s' fills its arena",
                          method->path);
        refuse(fanout, &why, err);
        return;
    }
    *call = (struct chassis_fanout_call){
        .client = client,
        .options = own,
        .waiter = {.method = method, .limits = rpc_client_decode_limits(client), .arena = arena},
        .ret_response = ret_response,
        .err = err,
        .after_refusal = fanout->refusal.code != 0,
        .len = len,
    };
    if (len != 0) {
        protobuf_c_message_pack(request, call->request);
    }
    if (fanout->last != NULL) {
        fanout->last->next = call;
    } else {
        fanout->first = call;
    }
    fanout->last = call;
}

/* Begins the calls and their deadlines, and queues each at its target. No call waits for more than
 * half of its time. */
static void start_calls(const struct chassis_fanout *fanout, struct rpc_wait_group *group)
{
    for (struct chassis_fanout_call *call = fanout->first; call != NULL; call = call->next) {
        const struct rpc_request r = {.method = call->waiter.method,
                                      .path = call->waiter.method->path,
                                      .encoded = chassis_view(call->request, call->len),
                                      .waiter = group};
        struct rpc_unary *u = call->unary =
            rpc_unary_start(call->client, &r, &call->options, sync_done, &call->waiter);
        struct chassis_fanout_call *target = fanout->first;
        for (; target->client != call->client; target = target->next_target) {
            if (target->next_target == NULL) {
                target->next_target = call;
            }
        }
        struct rpc_window *w = &target->window;
        if (target == call) {
            chassis_queue_init(&w->waiting);
            w->send = rpc_batch_send;
            w->urgent_ns = UINT64_MAX;
        }
        if (!u->failed) {
            w->urgent_ns = MIN(w->urgent_ns, u->out.started_ns / 2 + u->out.deadline_ns / 2);
        }
        chassis_queue_push(&w->waiting, &u->task);
        group->pending++;
    }
}

/* Moves the calls that go at once to `ret_first`. */
static void open_window(struct rpc_window *w, struct chassis_queue *ret_first)
{
    if (w->waiting.n <= RPC_WINDOW_MIN) {
        while (w->waiting.n != 0) {
            chassis_queue_push(ret_first, chassis_queue_pop(&w->waiting));
        }
        return;
    }
    for (struct chassis_task *task = w->waiting.head; task != NULL; task = task->next) {
        chassis_container_of(task, struct rpc_unary, task)->window = w;
    }
    rpc_window_open(w, ret_first);
}

static void start_and_wait(const struct chassis_fanout *fanout)
{
    struct rpc_wait_group group = {.is_fanout = true};
    struct chassis_queue first;
    chassis_queue_init(&first);
    start_calls(fanout, &group);
    for (struct chassis_fanout_call *t = fanout->first; t != NULL; t = t->next_target) {
        open_window(&t->window, &first);
    }
    rpc_batch_send_and_wait(&first, &group);
    for (struct chassis_fanout_call *t = fanout->first; t != NULL; t = t->next_target) {
        if (t->unary->window != NULL) {
            rpc_window_close(&t->window);
        }
    }
}

int chassis_fanout_run(struct chassis_fanout *fanout, struct chassis_error *err)
{
    struct chassis_error first = fanout->refusal, why = {0};
    bool failed = false;
    if (fanout->first != NULL) {
        start_and_wait(fanout);
    }
    for (struct chassis_fanout_call *call = fanout->first; call != NULL; call = call->next) {
        failed = failed || call->after_refusal;
        if (!failed) {
            make_latest_failure(call->unary, &call->unary->decided->received.reply);
        }
        call->waiter.err = &why;
        call->waiter.unary = call->unary;
        call->waiter.after_failure = failed;
        rpc_unary_collect(call->unary);
        if (call->waiter.code == 0) {
            if (call->ret_response != NULL) {
                memcpy(call->ret_response, (const void *)&call->waiter.response, sizeof(void *));
            }
            continue;
        }
        chassis_error_set(call->err, why.code, "%s", why.text);
        first = failed ? first : why;
        failed = true;
    }
    *fanout = (struct chassis_fanout){0};
    return first.code != 0 ? chassis_error_set(err, first.code, "%s", first.text) : 0;
}
