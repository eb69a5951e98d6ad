#include "consensus/transport_grpc.h"

#include <pthread.h>
#include <stdlib.h>

#include <chassis/call.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "base/list.h"
#include "consensus/hello.h"
#include "consensus/probe.h"
#include "rpc/client/failover.h"

#define PEER_SERVICE "draft.cluster.v1.PeerService"
#define PEER_PATH    "/" PEER_SERVICE "/Frames"
enum { BACKOFF_FIRST_MS = 50, BACKOFF_MAX_MS = 1000, HANDSHAKE_MS = 3000 };

/* Orders a peer's streams: by session within one boot, else by arrival. */
struct stream_order {
    uint64_t boot, session, greeted;
};
/* OUT_GONE: its member was removed or has moved. It is freed when its stream has closed. */
enum outbound_state { OUT_IDLE, OUT_CONNECTING, OUT_UP, OUT_GONE };
/* The stream to one peer. Owned by the loop. */
struct outbound {
    struct chassis_list link;
    struct grpc_transport *t;
    struct chassis_consensus_member member;
    struct chassis_client *client;
    struct chassis_client_stream *stream;
    enum outbound_state state;
    unsigned attempts; /* since it was up */
    struct hello hello;
    struct chassis_timer timer;   /* the next attempt, or the handshake timeout */
    int logged;                   /* code of the failure that was logged last */
    struct stream_order newest;   /* of the streams from this peer */
    char reached[HOST_PORT_SIZE]; /* the address that was connected to last, in numbers */
};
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
struct grpc_transport {
    struct chassis_transport base;
    struct chassis_transport_grpc_options options;
    struct chassis_logger *log;
    /* Set by start, before `serving`; constant afterwards. */
    struct chassis_transport_self self;
    struct chassis_buf secret;
    const struct chassis_transport_events *events;
    void *data;
    /* Loop. */
    struct chassis_list out; /* struct outbound */
    uint64_t session;
    struct chassis_prng prng;
    unsigned probes; /* under way */
    bool stopping;
    void (*stopped)(void *data);
    void *stopped_data;
    struct chassis_task stop_task;
    /* Under lock. */
    pthread_mutex_t lock;
    bool serving;
    uint64_t greeted;  /* streams so far */
    uint64_t removals; /* members removed so far */
};

/* --- sending ----------------------------------------------------------------------------------- */

static void connect_now(struct outbound *o);

static struct outbound *outbound_of(struct chassis_list *link)
{
    return chassis_list_entry(link, struct outbound, link);
}

/* NULL if the peer is not dialed. */
static struct outbound *outbound_find(struct grpc_transport *t, uint64_t peer)
{
    chassis_list_foreach (link, &t->out) {
        if (outbound_of(link)->member.id == peer && outbound_of(link)->state != OUT_GONE) {
            return outbound_of(link);
        }
    }
    return NULL;
}

static void outbound_free(struct outbound *o)
{
    chassis_list_remove(&o->link);
    chassis_client_free(o->client);
    free(o);
}

static void connect_later(struct outbound *o)
{
    /* Half jitter, not full: failover was measured with it. */
    uint64_t half = backoff_ceiling(BACKOFF_FIRST_MS, BACKOFF_MAX_MS, o->attempts++) / 2;
    uint64_t ms = half + chassis_prng_below(&o->t->prng, half + 1);
    chassis_post_after(o->t->self.loop, &o->timer, ms * CHASSIS_NS_PER_MS);
}

static void stop_if_done(struct grpc_transport *t)
{
    chassis_list_foreach (link, &t->out) {
        if (outbound_of(link)->stream != NULL) {
            return;
        }
    }
    if (t->stopping && t->stopped != NULL && t->probes == 0) {
        void (*stopped)(void *) = t->stopped;
        t->stopped = NULL;
        stopped(t->stopped_data);
    }
}

static void on_welcome(struct outbound *o, struct chassis_view encoded)
{
    struct hello got, expected = o->hello;
    struct chassis_error err = {0};
    expected.welcome = true;
    expected.to = o->t->self.id;
    int rc = hello_decode(encoded, &expected, chassis_buf_view(&o->t->secret), &got, &err);
    if (rc == 0 &&
        (got.from != o->member.id || memcmp(got.nonce, o->hello.nonce, sizeof got.nonce) != 0)) {
        rc = chassis_error_set(&err, CHASSIS_PERMISSION_DENIED, "the answer is not to our hello");
    }
    if (rc == 0 && got.removed) {
        chassis_stream_cancel(o->stream);
        o->t->events->removed(o->t->data);
        return;
    }
    rc = rc != 0 ? rc : o->t->events->admit(o->t->data, o->member.id, got.boot, got.version, &err);
    rc = rc == CHASSIS_TRANSPORT_UNKNOWN ? 0 : rc; /* it has introduced itself, or is not dialed */
    if (rc != 0) {
        chassis_log_warn(o->t->log, "a peer was refused", chassis_f_str("peer", o->member.name),
                         chassis_f_err(&err));
        chassis_stream_cancel(o->stream);
        return;
    }
    chassis_cancel(o->t->self.loop, &o->timer);
    o->state = OUT_UP;
    rpc_stream_peer(o->stream, o->reached);
    o->attempts = 0;
    o->t->events->up(o->t->data, o->member.id, got.boot, got.version);
}

static void on_message(struct chassis_client_stream *stream, const void *message,
                       struct chassis_view encoded, void *data)
{
    struct outbound *o = data;
    if (o->state == OUT_CONNECTING && !o->t->stopping) {
        on_welcome(o, encoded);
    }
}

static void on_writable(struct chassis_client_stream *stream, void *data)
{
    struct outbound *o = data;
    if (o->state == OUT_UP && !o->t->stopping) {
        o->t->events->writable(o->t->data, o->member.id);
    }
}

static void on_closed(struct chassis_client_stream *stream, const struct chassis_reply *status,
                      void *data)
{
    struct outbound *o = data;
    struct grpc_transport *t = o->t;
    bool was_up = o->state == OUT_UP;
    if (o->state == OUT_GONE) {
        outbound_free(o);
        stop_if_done(t);
        return;
    }
    o->stream = NULL;
    o->state = OUT_IDLE;
    chassis_cancel(o->t->self.loop, &o->timer);
    if (o->t->stopping) {
        stop_if_done(o->t);
        return;
    }
    if (was_up || o->logged != status->code) {
        o->logged = status->code; /* once per reason, not once per try */
        chassis_log_warn(o->t->log, "no connection to a peer",
                         chassis_f_str("peer", o->member.name),
                         chassis_f_str("address", o->member.address), chassis_f_code(status->code),
                         chassis_f_str("reason", status->text));
    }
    if (was_up) {
        o->t->events->down(o->t->data, o->member.id);
    }
    connect_later(o);
}

static const struct chassis_stream_handlers stream_handlers = {
    .message = on_message, .writable = on_writable, .closed = on_closed};

static void connect_now(struct outbound *o)
{
    struct grpc_transport *t = o->t;
    struct chassis_error err = {0};
    struct chassis_buf bytes = {0};
    o->hello = (struct hello){.from = t->self.id,
                              .to = o->member.id,
                              .boot = t->self.boot,
                              .session = ++t->session,
                              .version = t->self.version};
    memcpy(o->hello.cluster_id, t->self.cluster_id, sizeof t->self.cluster_id);
    chassis_base_random_bytes(o->hello.nonce, sizeof o->hello.nonce);
    t->events->introduce(t->data, &o->hello.introduction);
    struct chassis_client_options co = {.target = o->member.address,
                                        .tls = t->options.tls,
                                        .executor = t->self.loop,
                                        .cluster_secret_file = t->options.cluster_secret_file,
                                        .keepalive_ms = CHASSIS_KEEPALIVE_MS};
    int rc = o->client != NULL ? 0 : chassis_client_new(&co, &o->client, &err);
    rc = rc != 0 ? rc
                 : chassis_stream_open_path(o->client, PEER_PATH, NULL, &stream_handlers, o,
                                            &o->stream, &err);
    if (rc != 0) {
        o->stream = NULL;
        chassis_log_warn(t->log, "cannot open a stream to a peer",
                         chassis_f_str("peer", o->member.name), chassis_f_err(&err));
        connect_later(o);
        return;
    }
    o->state = OUT_CONNECTING;
    chassis_post_after(t->self.loop, &o->timer, HANDSHAKE_MS * CHASSIS_NS_PER_MS);
    hello_encode(&o->hello, chassis_buf_view(&t->secret), &bytes);
    (void)chassis_stream_send_bytes(o->stream, chassis_buf_view(&bytes));
    chassis_buf_fini(&bytes);
}

static void on_timer(struct chassis_timer *timer)
{
    struct outbound *o = chassis_container_of(timer, struct outbound, timer);
    if (o->t->stopping) {
        return;
    }
    if (o->state == OUT_IDLE) {
        connect_now(o);
    } else if (o->state == OUT_CONNECTING) {
        chassis_stream_cancel(o->stream);
    }
}

static void outbound_end(struct outbound *o)
{
    chassis_cancel(o->t->self.loop, &o->timer);
    o->state = OUT_GONE;
    if (o->stream == NULL) {
        outbound_free(o);
    } else {
        chassis_stream_half_close(o->stream);
        chassis_stream_cancel(o->stream);
    }
}

static void transport_add(struct chassis_transport *base,
                          const struct chassis_consensus_member *member)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    struct outbound *old = outbound_find(t, member->id), *o = chassis_base_zalloc(sizeof *o);
    if (old != NULL) {
        o->newest = old->newest;
        outbound_end(old);
    }
    o->t = t;
    o->member = *member;
    o->timer.run = on_timer;
    chassis_list_append(&t->out, &o->link);
    connect_now(o);
}

static void transport_remove(struct chassis_transport *base, uint64_t peer)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    struct outbound *o = outbound_find(t, peer);
    if (o != NULL) {
        outbound_end(o);
    }
    pthread_mutex_lock(&t->lock);
    t->removals++; /* its own stream ends with the next frame */
    pthread_mutex_unlock(&t->lock);
}

static int transport_send(struct chassis_transport *base, uint64_t peer, struct chassis_buf *frame)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    struct outbound *o = outbound_find(t, peer);
    if (o == NULL || o->state != OUT_UP || t->stopping) {
        return CHASSIS_UNAVAILABLE;
    }
    int rc = chassis_stream_send_bytes(o->stream, chassis_buf_view(frame));
    if (rc == 0) {
        chassis_buf_fini(frame);
    }
    return rc == 0 || rc == CHASSIS_RESOURCE_EXHAUSTED ? rc : CHASSIS_UNAVAILABLE;
}

static void on_probed(void *data, uint64_t peer, enum chassis_probe_result result)
{
    struct grpc_transport *t = data;
    t->probes--;
    if (t->stopping) {
        stop_if_done(t);
    } else {
        t->events->probed(t->data, peer, result);
    }
}

/* No name is looked up: the resolver may have died with the peer's machine. */
static bool transport_probe(struct chassis_transport *base, uint64_t peer, unsigned timeout_ms)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    const struct outbound *o = outbound_find(t, peer);
    if (t->options.loop == NULL || t->stopping || o == NULL || o->reached[0] == '\0') {
        return false;
    }
    t->probes++;
    probe_start(t->options.loop, peer, o->reached, timeout_ms, on_probed, t);
    return true;
}

/* --- receiving --------------------------------------------------------------------------------- */

static void on_arrival(struct chassis_task *task)
{
    struct arrival *a = chassis_container_of(task, struct arrival, task);
    struct grpc_transport *t = a->t;
    struct outbound *o = outbound_find(t, a->peer);
    bool old =
        o == NULL || (a->order.boot == o->newest.boot ? a->order.session < o->newest.session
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
    struct hello expected = {.to = t->self.id};
    if (!t->serving) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE,
                                 "this node does not take part yet or any more");
    }
    memcpy(expected.cluster_id, t->self.cluster_id, sizeof expected.cluster_id);
    int rc = hello_decode(data, &expected, chassis_buf_view(&t->secret), &in->hello, err);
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

static void send_welcome(struct inbound *in, struct chassis_call *call, bool removed)
{
    struct grpc_transport *t = in->t;
    struct chassis_buf bytes = {0};
    struct hello welcome = in->hello;
    welcome.welcome = true;
    welcome.removed = removed;
    welcome.from = t->self.id;
    welcome.to = in->hello.from;
    welcome.boot = t->self.boot;
    welcome.version = t->self.version;
    welcome.introduction.revision = 0;
    hello_encode(&welcome, chassis_buf_view(&t->secret), &bytes);
    (void)chassis_call_send_bytes(call, chassis_buf_view(&bytes));
    chassis_buf_fini(&bytes);
}

static void inbound_hello(struct inbound *in, struct chassis_call *call, struct chassis_view data)
{
    struct chassis_error err = {0};
    pthread_mutex_lock(&in->t->lock);
    int rc = check_hello(in, data, &err);
    pthread_mutex_unlock(&in->t->lock);
    if (rc == 0 || rc == CHASSIS_TRANSPORT_REMOVED) {
        send_welcome(in, call, rc != 0);
    } else if (rc != CHASSIS_UNAVAILABLE) {
        chassis_log_warn(
            in->t->log, rc == CHASSIS_BAD_VERSION ? "a peer was refused" : "a stranger was refused",
            chassis_f_str("address", chassis_call_peer(call)->address), chassis_f_err(&err));
    }
    if (rc != 0 && inbound_may_end(in)) {
        chassis_call_fail_error(call, &err);
    }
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
    bool removed =
        serving && in->removals != in->t->removals && admit(in, NULL) == CHASSIS_TRANSPORT_REMOVED;
    if (serving && !removed) {
        post_arrival(in, on_arrival, *data);
    }
    pthread_mutex_unlock(&in->t->lock);
    if ((!serving || removed) && inbound_may_end(in)) {
        chassis_call_fail(call, CHASSIS_UNAVAILABLE, "%s does not take part any more",
                          removed ? "the caller" : "this node");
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

/* --- life -------------------------------------------------------------------------------------- */

static int transport_start(struct chassis_transport *base,
                           const struct chassis_transport_self *self,
                           const struct chassis_transport_events *events, void *data,
                           struct chassis_error *err)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    uint64_t seed;
    chassis_base_random_bytes(&seed, sizeof seed);
    chassis_prng_init(&t->prng, seed);
    t->self = *self;
    chassis_buf_append_view(&t->secret, self->secret);
    t->events = events;
    t->data = data;
    pthread_mutex_lock(&t->lock);
    t->serving = true;
    pthread_mutex_unlock(&t->lock);
    return 0;
}

static void on_stop(struct chassis_task *task)
{
    stop_if_done(chassis_container_of(task, struct grpc_transport, stop_task));
}

static void transport_stop(struct chassis_transport *base, void (*stopped)(void *data), void *data)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    t->stopping = true;
    t->stopped = stopped;
    t->stopped_data = data;
    pthread_mutex_lock(&t->lock);
    t->serving = false;
    pthread_mutex_unlock(&t->lock);
    chassis_list_foreach (link, &t->out) {
        struct outbound *o = outbound_of(link);
        chassis_cancel(t->self.loop, &o->timer);
        if (o->stream != NULL && o->state != OUT_GONE) {
            chassis_stream_half_close(o->stream); /* what was sent still arrives */
            chassis_stream_cancel(o->stream);
        }
    }
    t->stop_task.run = on_stop;
    chassis_post(t->self.loop, &t->stop_task);
}

static const struct chassis_transport_ops transport_ops = {.start = transport_start,
                                                           .add = transport_add,
                                                           .remove = transport_remove,
                                                           .send = transport_send,
                                                           .stop = transport_stop,
                                                           .probe = transport_probe};

struct chassis_transport *
chassis_transport_grpc_new(const struct chassis_transport_grpc_options *options)
{
    struct grpc_transport *t = chassis_base_zalloc(sizeof *t);
    t->base.ops = &transport_ops;
    t->options = *options;
    t->log = options->log != NULL ? options->log : chassis_log_module("consensus");
    chassis_list_init(&t->out);
    pthread_mutex_init(&t->lock, NULL);
    return &t->base;
}

void chassis_transport_grpc_free(struct chassis_transport *transport)
{
    struct grpc_transport *t = (struct grpc_transport *)transport;
    if (t == NULL) {
        return;
    }
    chassis_list_foreach_safe (link, &t->out) {
        outbound_free(outbound_of(link));
    }
    chassis_buf_fini(&t->secret);
    pthread_mutex_destroy(&t->lock);
    free(t);
}
