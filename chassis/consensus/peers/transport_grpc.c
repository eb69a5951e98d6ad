#include "consensus/peers/transport_grpc.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/backoff.h"
#include "consensus/peers/probe.h"
#include "consensus/peers/transport_state.h"
#include "rpc/client/failover.h"

enum { BACKOFF_FIRST_MS = 50, BACKOFF_MAX_MS = 1000, HANDSHAKE_MS = 3000 };

/* --- sending ----------------------------------------------------------------------------------- */

static void connect_now(struct outbound *o);

static void outbound_free(struct outbound *o)
{
    pthread_mutex_lock(&o->t->lock);
    chassis_list_remove(&o->link);
    pthread_mutex_unlock(&o->t->lock);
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
    if (t->stopping && t->stopped != NULL && t->probes == 0 && !t->stop_task_queued) {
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
    int rc = hello_verify(encoded, &expected, o->t->keyring, &got, &err);
    if (rc == 0 &&
        (got.from != o->member.id || memcmp(got.nonce, o->hello.nonce, sizeof got.nonce) != 0)) {
        rc = chassis_error_set(&err, CHASSIS_PERMISSION_DENIED, "the answer is not to our hello");
    }
    if (rc == 0 && got.superseded) {
        chassis_stream_cancel(o->stream);
        if (o->t->succession.superseded != NULL) {
            o->t->succession.superseded(o->t->succession.data, o->member.address);
        }
        return;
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

/* A node that has lost its data has lost the secret too. */
static void warn_of_stranger(const struct outbound *o)
{
    chassis_log_warn(
        o->t->log, "a member runs, and does not know this cluster or this node",
        chassis_f_str("peer", o->member.name), chassis_f_str("address", o->member.address),
        chassis_f_str(
            "advice",
            "if it was restored, this node serves old data: stop this one. If it has lost its data "
            "directory, it serves callers from an empty one: stop it, and replace it"));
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
        if (status->code == CHASSIS_UNAUTHENTICATED || status->code == CHASSIS_PERMISSION_DENIED) {
            warn_of_stranger(o);
        }
    }
    if (status->code == CHASSIS_PERMISSION_DENIED && t->events->refused != NULL) {
        t->events->refused(t->data, o->member.id, status->text);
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
                                        .tls = t->tls,
                                        .executor = t->self.loop,
                                        .cluster_secret_file = t->cluster_secret_file,
                                        .keepalive_ms = CHASSIS_KEEPALIVE_MS};
    struct chassis_pair member = {PEER_MEMBER_HEADER, chassis_view_str(o->member.name)};
    struct chassis_call_options options = {.headers = &member, .n_headers = 1};
    int rc = o->client != NULL ? 0 : chassis_client_new(&co, &o->client, &err);
    rc = rc != 0 ? rc
                 : chassis_stream_open_path(o->client, PEER_PATH, &options, &stream_handlers, o,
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
    hello_sign(&o->hello, t->keyring, &bytes);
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

/* Ends the member's stream, if it is known. The result is not dialed yet. */
static struct outbound *outbound_renew(struct grpc_transport *t,
                                       const struct chassis_consensus_member *member)
{
    struct outbound *old = outbound_find(t, member->id), *o = chassis_base_zalloc(sizeof *o);
    o->member = *member;
    o->t = t;
    o->timer.run = on_timer;
    o->paused_at = old != NULL ? old->paused_at : 0;
    pthread_mutex_lock(&t->lock);
    chassis_list_append(&t->out, &o->link);
    pthread_mutex_unlock(&t->lock);
    if (old != NULL) {
        o->newest = old->newest;
        outbound_end(old);
    }
    return o;
}

static void transport_add(struct chassis_transport *base,
                          const struct chassis_consensus_member *member)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    struct outbound *o = outbound_renew(t, member);
    if (!t->paused) {
        connect_now(o);
    }
}

void transport_grpc_dial(struct chassis_transport *transport, uint64_t peer)
{
    connect_now(outbound_find((struct grpc_transport *)transport, peer));
}

void transport_grpc_pause(struct chassis_transport *transport, uint64_t peer)
{
    struct grpc_transport *t = (struct grpc_transport *)transport;
    const struct outbound *old = outbound_find(t, peer);
    char reached[HOST_PORT_SIZE];
    memcpy(reached, old->reached, sizeof reached);
    struct outbound *o = outbound_renew(t, &old->member);
    memcpy(o->reached, reached, sizeof reached);
    pthread_mutex_lock(&t->lock);
    o->paused_at = t->greeted;
    pthread_mutex_unlock(&t->lock);
}

void transport_grpc_set_reached(struct chassis_transport *transport, uint64_t peer,
                                const char *address)
{
    struct outbound *o = outbound_find((struct grpc_transport *)transport, peer);
    snprintf(o->reached, sizeof o->reached, "%s", address);
}

static void transport_remove(struct chassis_transport *base, uint64_t peer)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    struct outbound *o = outbound_find(t, peer);
    if (o != NULL) {
        outbound_end(o);
    }
    pthread_mutex_lock(&t->lock);
    t->removals++; /* streams from peers are admitted again with their next frames */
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
    if (t->loop == NULL || t->stopping || o == NULL || o->reached[0] == '\0') {
        return false;
    }
    t->probes++;
    probe_start(t->loop, peer, o->reached, timeout_ms, on_probed, t);
    return true;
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
    t->keyring = hello_keyring(self);
    t->events = events;
    t->data = data;
    pthread_mutex_lock(&t->lock);
    t->serving = true;
    pthread_mutex_unlock(&t->lock);
    return 0;
}

static void on_stop(struct chassis_task *task)
{
    struct grpc_transport *t = chassis_container_of(task, struct grpc_transport, stop_task);
    t->stop_task_queued = false;
    stop_if_done(t);
}

static void transport_stop(struct chassis_transport *base, void (*stopped)(void *data), void *data)
{
    struct grpc_transport *t = (struct grpc_transport *)base;
    t->stopping = true;
    t->stop_task_queued = true;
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
    t->tls = options->tls;
    t->cluster_secret_file = options->cluster_secret_file;
    t->loop = options->loop;
    t->paused = options->paused;
    t->succession = options->succession;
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
    keyring_unref(t->keyring);
    pthread_mutex_destroy(&t->lock);
    free(t);
}
