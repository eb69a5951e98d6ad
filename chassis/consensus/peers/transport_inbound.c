/* The gRPC transport's streams from peers: the hello is checked, and frames go to the loop. */
#include <stdlib.h>

#include <chassis/call.h>

#include "base/assert.h"
#include "consensus/peers/transport_grpc.h"
#include "consensus/peers/transport_state.h"

/* The stream from one peer; in the call's arena. Messages come one at a time, but the end may be
 * concurrent. The thread that sets `ended`, under the lock, ends the call. */
struct inbound {
    struct grpc_transport *t;
    bool greeted, ended;
    struct hello hello;
    struct stream_order order;
    uint64_t removals; /* of the transport, when the peer was admitted last */
};
/* A frame or an introduction on its way to the loop. */
struct arrival {
    struct chassis_task task;
    struct grpc_transport *t;
    uint64_t peer;
    struct stream_order order;
    struct chassis_buf data;
};

static void on_arrival(struct chassis_task *task)
{
    struct arrival *a = chassis_container_of(task, struct arrival, task);
    struct grpc_transport *t = a->t;
    struct outbound *o = outbound_find(t, a->peer);
    bool old = o == NULL || a->order.greeted <= o->paused_at ||
               (a->order.boot == o->newest.boot ? a->order.session < o->newest.session
                                                : a->order.greeted < o->newest.greeted);
    if (!old && !t->stopping) {
        o->newest = a->order;
        t->events->frame(t->data, a->peer, chassis_buf_view(&a->data));
    }
    chassis_buf_fini(&a->data);
    free(a);
}

static void on_introduction(struct chassis_task *task)
{
    struct arrival *a = chassis_container_of(task, struct arrival, task);
    struct chassis_transport_introduction introduction;
    memcpy(&introduction, a->data.data, sizeof introduction);
    if (!a->t->stopping) {
        a->t->events->introduced(a->t->data, a->peer, &introduction);
    }
    chassis_buf_fini(&a->data);
    free(a);
}

/* Under the lock, so that nothing is posted once stop has begun. */
static void post_arrival(struct inbound *in, chassis_task_fn run, struct chassis_view data)
{
    struct arrival *a = chassis_base_zalloc(sizeof *a);
    a->t = in->t;
    a->peer = in->hello.from;
    a->order = in->order;
    chassis_buf_append_view(&a->data, data);
    a->task.run = run;
    chassis_post(in->t->self.loop, &a->task);
}

/* Under the lock, while it serves: the node may be gone afterwards. */
static int admit(struct inbound *in, struct chassis_error *err)
{
    struct grpc_transport *t = in->t;
    const struct hello *h = &in->hello;
    in->removals = t->removals;
    int rc = t->events->admit(t->data, h->from, h->boot, h->version, err);
    if (rc == CHASSIS_TRANSPORT_UNKNOWN && h->introduction.revision != 0) {
        return 0;
    }
    return rc != CHASSIS_TRANSPORT_UNKNOWN
               ? rc
               : chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "node %llu is no other member",
                                   (unsigned long long)h->from);
}

static bool inbound_may_end(struct inbound *in)
{
    pthread_mutex_lock(&in->t->lock);
    bool first = !in->ended;
    in->ended = true;
    pthread_mutex_unlock(&in->t->lock);
    return first;
}

/* Under the lock. */
static int check_hello(struct inbound *in, struct chassis_view data, struct chassis_error *err)
{
    struct grpc_transport *t = in->t;
    if (!t->serving) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "this node does not take part yet or any more");
    }
    struct hello expected = {.to = t->self.id};
    memcpy(expected.cluster_id, t->self.cluster_id, sizeof expected.cluster_id);
    int rc = hello_verify(data, &expected, t->keyring, &in->hello, err);
    rc = rc != 0 ? rc : admit(in, err);
    if (rc == 0) {
        in->greeted = true;
        in->order = (struct stream_order){in->hello.boot, in->hello.session, ++t->greeted};
    }
    if (rc == 0 && in->hello.introduction.revision != 0) {
        post_arrival(in, on_introduction,
                     chassis_view(&in->hello.introduction, sizeof in->hello.introduction));
    }
    return rc;
}

/* Under the lock. It sets the stream's hello. */
static bool is_from_predecessor(struct inbound *in, struct chassis_view data)
{
    struct grpc_transport *t = in->t;
    struct hello claimed = {0};
    return t->serving && t->succession.is_successor && hello_peek(data, &claimed) &&
           memcmp(claimed.cluster_id, t->self.cluster_id, sizeof claimed.cluster_id) != 0 &&
           hello_verify(data, &claimed, t->keyring, &in->hello, NULL) == 0;
}

static void send_welcome(struct inbound *in, struct chassis_call *call, bool removed,
                         bool superseded)
{
    struct grpc_transport *t = in->t;
    struct chassis_buf bytes = {0};
    struct hello welcome = in->hello;
    welcome.welcome = true;
    welcome.removed = removed;
    welcome.superseded = superseded;
    welcome.from = in->hello.to;
    welcome.to = in->hello.from;
    welcome.boot = t->self.boot;
    welcome.version = t->self.version;
    welcome.introduction.revision = 0;
    hello_sign(&welcome, t->keyring, &bytes);
    (void)chassis_call_send_bytes(call, chassis_buf_view(&bytes));
    chassis_buf_fini(&bytes);
}

static void inbound_hello(struct inbound *in, struct chassis_call *call, struct chassis_view data)
{
    struct chassis_error err = {0};
    pthread_mutex_lock(&in->t->lock);
    int rc = check_hello(in, data, &err);
    bool superseded = rc != 0 && is_from_predecessor(in, data);
    pthread_mutex_unlock(&in->t->lock);
    if (rc == 0 || rc == CHASSIS_TRANSPORT_REMOVED || superseded) {
        send_welcome(in, call, rc == CHASSIS_TRANSPORT_REMOVED, superseded);
    } else if (rc != CHASSIS_UNAVAILABLE) {
        chassis_log_warn(in->t->log,
                         rc == CHASSIS_BAD_VERSION
                             ? "a peer was refused"
                             : "refused a connection that is not from a member of this cluster",
                         chassis_f_str("address", chassis_call_peer(call)->address),
                         chassis_f_err(&err));
    }
    if (rc != 0 && inbound_may_end(in)) {
        chassis_call_fail_error(call, &err);
    }
}

/* Under the lock. Its frames would come after newer ones, also if the other connection has ended. */
static bool is_superseded(const struct inbound *in)
{
    chassis_list_foreach (link, &in->t->out) {
        const struct outbound *o = outbound_of(link);
        if (o->member.id == in->hello.from && in->order.greeted <= o->paused_at) {
            return true;
        }
    }
    return false;
}

static void peer_message(const void *handlers, struct chassis_call *call, const void *request)
{
    struct inbound *in = chassis_call_state(call);
    const struct chassis_view *data = request;
    if (!in->greeted) {
        inbound_hello(in, call, *data);
        return;
    }
    pthread_mutex_lock(&in->t->lock);
    bool serving = in->t->serving;
    int rc = is_superseded(in)                            ? CHASSIS_UNAVAILABLE
             : serving && in->removals != in->t->removals ? admit(in, NULL)
                                                          : 0;
    bool removed = rc == CHASSIS_TRANSPORT_REMOVED || rc == CHASSIS_UNAVAILABLE;
    if (serving && !removed) {
        post_arrival(in, on_arrival, *data);
    }
    pthread_mutex_unlock(&in->t->lock);
    if ((!serving || removed) && inbound_may_end(in)) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE, "%s",
                          rc == CHASSIS_UNAVAILABLE ? "the caller is connected in another way"
                          : removed                 ? "the caller does not take part any more"
                                                    : "this node does not take part any more");
    }
}

static void peer_end(const void *handlers, struct chassis_call *call, const void *request)
{
    if (inbound_may_end(chassis_call_state(call))) {
        chassis_call_finish(call);
    }
}

static void peer_cancelled(struct chassis_call *call, void *data)
{
    if (inbound_may_end(data)) {
        chassis_call_fail(call, CHASSIS_CANCELLED, "the peer is gone");
    }
}

static void peer_open(const void *handlers, struct chassis_call *call, const void *request)
{
    struct inbound *in = chassis_arena_zalloc(chassis_call_arena(call), sizeof *in);
    CHASSIS_ASSERT(in != NULL); /* the first allocation of the call's arena */
    in->t = (struct grpc_transport *)(uintptr_t)handlers;
    chassis_call_set_state(call, in);
    chassis_call_on_cancel(call, peer_cancelled, in);
}

static bool peer_present(const void *handlers)
{
    return true;
}

static const struct chassis_method peer_method = {
    .name = "Frames", .path = PEER_PATH, .service = PEER_SERVICE, .kind = CHASSIS_BIDI_STREAM};
static const struct chassis_method_binding peer_binding = {&peer_method, peer_open, peer_message,
                                                           peer_end, peer_present};
static const struct chassis_service_type peer_type = {
    .name = PEER_SERVICE, .methods = &peer_binding, .n_methods = 1};
static const struct chassis_method_options peer_options[] = {
    {.method = "Frames", .access = CHASSIS_ACCESS_PEER, .never_blocks = true}, {.method = NULL}};

struct chassis_service chassis_transport_grpc_service(struct chassis_transport *transport)
{
    return (struct chassis_service){
        .type = &peer_type, .handlers = transport, .options = peer_options, .data = transport};
}
