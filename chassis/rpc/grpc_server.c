/* gRPC listeners: queues, armed methods, start and drain. */
#include <errno.h>
#include <grpc/grpc_security.h>
#include <grpc/support/time.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/fault.h"
#include "os/future.h"
#include "os/os.h"
#include "rpc/socket/accept.h"
#include "rpc/socket/coalesce.h"
#include "rpc/client/channel.h"
#include "rpc/grpc_call.h"
#include "rpc/socket/disconnect.h"
#include "rpc/grpc_env.h"
#include "rpc/listen.h"

/* ---- armed calls ---- */

static void on_slot(struct rpc_tag *tag, bool ok);

static void hold(struct rpc_grpc *grpc)
{
    pthread_mutex_lock(&grpc->lock);
    grpc->held++;
    pthread_mutex_unlock(&grpc->lock);
}

static void release(struct rpc_grpc *grpc)
{
    pthread_mutex_lock(&grpc->lock);
    if (--grpc->held == 0) {
        pthread_cond_broadcast(&grpc->changed);
    }
    pthread_mutex_unlock(&grpc->lock);
}

static void slot_arm(struct rpc_slot *slot)
{
    /* Hands the slot over to the queue's thread: everything written before is seen there. */
    rpc_tag_set(&slot->tag, on_slot);
    grpc_server *server = slot->listener->server;
    grpc_completion_queue *cq = slot->queue->cq;
    grpc_call_error rc;
    if (slot->method == NULL) {
        rc = grpc_server_request_call(server, &slot->call, &slot->details, &slot->metadata, cq, cq,
                                      &slot->tag);
    } else {
        rc = grpc_server_request_registered_call(server, slot->registered, &slot->call,
                                                 &slot->deadline, &slot->metadata, &slot->payload,
                                                 cq, cq, &slot->tag);
    }
    CHASSIS_ASSERT(rc == GRPC_CALL_OK);
}

/* A call that came by the generic slot. */
static void on_generic(struct rpc_slot *slot, grpc_call *call)
{
    struct rpc_listener *l = slot->listener;
    struct chassis_view path = rpc_slice_view(&slot->details.method);
    const struct chassis_server_method *m = chassis_server_find(l->owner->server, path);
    if (m == NULL || (l->peer_only && m->access != CHASSIS_ACCESS_PEER)) {
        rpc_grpc_call_refuse(slot, call, path);
    } else {
        rpc_grpc_call_accept(slot, m, call, rpc_deadline_from(slot->details.deadline), NULL);
    }
    grpc_slice_unref(slot->details.method);
    grpc_slice_unref(slot->details.host);
    grpc_call_details_init(&slot->details);
}

/* If further calls wait inside gRPC, their answers leave together. */
static void arm_after_quick_call(struct rpc_slot *slot)
{
    rpc_queue_expect(slot->queue);
    slot_arm(slot);
    if (rpc_queue_peek(slot->queue, &slot->tag)) {
        rpc_coalesce_begin();
    }
}

/* No answer waits for a handler that is known to be slow. */
static void arm_after_slow_call(struct rpc_slot *slot)
{
    rpc_coalesce_end();
    rpc_queue_peek(slot->queue, &slot->tag);
    slot_arm(slot);
    if (!rpc_queue_peek(slot->queue, &slot->tag)) { /* no further call waits inside gRPC */
        rpc_shed_thread_caught_up();
    }
}

static void on_slot(struct rpc_tag *tag, bool ok)
{
    struct rpc_slot *slot = chassis_container_of(tag, struct rpc_slot, tag);
    if (!ok) { /* the server shuts down: stays unarmed */
        release(slot->listener->owner);
        return;
    }
    grpc_call *call = slot->call;
    slot->call = NULL;
    if (slot->method == NULL) {
        on_generic(slot, call);
    } else {
        grpc_byte_buffer *payload = slot->payload;
        slot->payload = NULL;
        rpc_inflow_message(slot->listener, call, NULL);
        rpc_grpc_call_accept(slot, slot->method, call, rpc_deadline_from(slot->deadline), payload);
    }
    if (atomic_load(&slot->listener->owner->closing)) {
        release(slot->listener->owner);
    } else if (rpc_shed_thread_is_behind()) {
        arm_after_slow_call(slot);
    } else {
        arm_after_quick_call(slot);
    }
}

static struct rpc_slot *slot_new(struct rpc_listener *listener, struct rpc_queue *queue,
                                 const struct chassis_server_method *method, void *registered)
{
    struct rpc_slot *slot = chassis_base_zalloc(sizeof *slot);
    slot->listener = listener;
    slot->queue = queue;
    slot->method = method;
    slot->registered = registered;
    grpc_metadata_array_init(&slot->metadata);
    grpc_call_details_init(&slot->details);
    return slot;
}

static void slot_free(struct rpc_slot *slot)
{
    grpc_metadata_array_destroy(&slot->metadata);
    grpc_call_details_destroy(&slot->details);
    free(slot);
}

/* A registered method costs 160 bytes in every connection. In return gRPC reads the request by
 * itself, which pays off for frequent unary methods. */
static bool is_registered(const struct rpc_listener *l, const struct chassis_server_method *m)
{
    return m->method->kind == CHASSIS_UNARY && !m->rare &&
           (!l->peer_only || m->access == CHASSIS_ACCESS_PEER);
}

/* One slot of each registered method, and a generic one for the others, on every queue. */
static void listener_register(struct rpc_listener *l)
{
    struct rpc_grpc *grpc = l->owner;
    struct chassis_server *server = grpc->server;
    size_t max = (server->n_methods + 1) * grpc->n_queues;
    l->slots = chassis_base_zalloc(max * sizeof(void *));
    for (size_t i = 0; i < server->n_methods; i++) {
        const struct chassis_server_method *m = server->methods[i];
        if (!is_registered(l, m)) {
            continue;
        }
        void *registered = grpc_server_register_method(
            l->server, m->method->path, NULL, GRPC_SRM_PAYLOAD_READ_INITIAL_BYTE_BUFFER, 0);
        CHASSIS_ASSERT(registered != NULL);
        for (unsigned q = 0; q < grpc->n_queues; q++) {
            l->slots[l->n_slots++] = slot_new(l, grpc->queues[q], m, registered);
        }
    }
    for (unsigned q = 0; q < grpc->n_queues; q++) {
        l->slots[l->n_slots++] = slot_new(l, grpc->queues[q], NULL, NULL);
    }
}

/* ---- listeners ---- */

static grpc_server *server_create(const struct chassis_server_options *o)
{
    grpc_resource_quota *quota = grpc_resource_quota_create("server");
    grpc_resource_quota_resize(quota, o->partial_bytes_max);
    grpc_arg args[] = {
        {.type = GRPC_ARG_POINTER,
         .key = (char *)(uintptr_t)GRPC_ARG_RESOURCE_QUOTA,
         .value.pointer = {quota, grpc_resource_quota_arg_vtable()}},
        rpc_arg_int(GRPC_ARG_ALLOW_REUSEPORT, 0), /* else two processes bind one port silently */
        rpc_arg_int(GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, o->message_bytes_max),
        rpc_arg_int(GRPC_ARG_MAX_METADATA_SIZE,
                    MAX(o->metadata_bytes_max, RPC_METADATA_READ_BYTES)),
        rpc_arg_int(GRPC_ARG_MAX_CONCURRENT_STREAMS, o->streams_max),
        rpc_arg_int(GRPC_ARG_KEEPALIVE_TIME_MS, o->keepalive_ms),
        rpc_arg_int(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, o->keepalive_timeout_ms),
        rpc_arg_int(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1),
        rpc_arg_int(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0),
        rpc_arg_int(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 5000),
        rpc_arg_int(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 5),
        rpc_arg_int(GRPC_ARG_ENABLE_CHANNELZ, 0),
        rpc_arg_int(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, 10000),
        rpc_arg_int(GRPC_ARG_HTTP2_BDP_PROBE, 0), /* else a ping for nearly every read */
        rpc_arg_int(GRPC_ARG_HTTP2_STREAM_LOOKAHEAD_BYTES, RPC_WINDOW_BYTES),
    };
    grpc_channel_args all = {sizeof args / sizeof args[0], args};
    grpc_server *server = grpc_server_create(&all, NULL);
    grpc_resource_quota_unref(quota);
    return server;
}

static int listener_open(struct rpc_listener *l, const struct chassis_listener_options *o,
                         struct chassis_error *err)
{
    if (CHASSIS_FAULT("rpc.listen")) {
        return chassis_error_code(err, -EADDRINUSE, "listen on '%s'", o->address);
    }
    if (o->identity == NULL && !o->plaintext_beyond_loopback && !rpc_address_is_local(o->address)) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "listen on '%s': others could reach it in plaintext; give TLS files, "
            "bind to 127.0.0.1, or allow plaintext beyond loopback",
            o->address);
    }
    l->peer_only = o->peer_only;
    l->encrypted = o->identity != NULL;
    l->server = server_create(&l->owner->server->options);
    for (unsigned q = 0; q < l->owner->n_queues; q++) {
        grpc_server_register_completion_queue(l->server, l->owner->queues[q]->cq, NULL);
    }
    return rpc_listen(l->server, o, &l->listen, &l->port, err);
}

/* ---- lifecycle ---- */

static void on_shutdown(struct rpc_tag *tag, bool ok)
{
    struct rpc_listener *l = chassis_container_of(tag, struct rpc_listener, shutdown_tag);
    struct rpc_grpc *grpc = l->owner;
    pthread_mutex_lock(&grpc->lock);
    grpc->shut++;
    pthread_cond_broadcast(&grpc->changed);
    pthread_mutex_unlock(&grpc->lock);
    release(grpc);
}

static struct rpc_grpc *grpc_new(struct chassis_server *server)
{
    struct rpc_grpc *grpc = chassis_base_zalloc(sizeof *grpc);
    grpc->server = server;
    pthread_mutex_init(&grpc->lock, NULL);
    pthread_cond_init(&grpc->changed, NULL);
    grpc->n_queues = server->options.n_queues;
    grpc->queues = chassis_base_zalloc(grpc->n_queues * sizeof(struct rpc_queue *));
    grpc->queues[0] = rpc_client_env_queue();
    for (unsigned q = 1; q < grpc->n_queues; q++) {
        grpc->queues[q] = chassis_base_zalloc(sizeof *grpc->queues[q]);
        rpc_queue_init(grpc->queues[q]);
    }
    grpc->listeners = chassis_base_zalloc(server->options.n_listeners * sizeof *grpc->listeners);
    return grpc;
}

int rpc_grpc_start(struct chassis_server *server, struct chassis_error *err)
{
    /* The first queue is shared with the clients. gRPC has one poller per process, and two waiting
     * threads would keep handing it and its events to each other. */
    int rc = rpc_client_env_ref(err);
    if (rc != 0) {
        return rc;
    }
    struct rpc_grpc *grpc = grpc_new(server);
    for (unsigned i = 0; i < server->options.n_listeners; i++) {
        struct rpc_listener *l = &grpc->listeners[grpc->n_listeners++];
        l->owner = grpc;
        rpc_tag_set(&l->shutdown_tag, on_shutdown);
        rc = listener_open(l, &server->listeners[i], err);
        if (rc != 0) {
            rpc_grpc_free(grpc);
            return rc;
        }
        listener_register(l);
    }
    for (unsigned q = 1; q < grpc->n_queues; q++) {
        char name[16];
        snprintf(name, sizeof name, "cq%u", q % 1000);
        rc = rpc_queue_start(grpc->queues[q], name, err);
        if (rc != 0) {
            rpc_grpc_free(grpc);
            return rc;
        }
    }
    rpc_accept_init();
    rpc_inflow_start(grpc);
    server->grpc = grpc;
    for (unsigned i = 0; i < grpc->n_listeners; i++) {
        struct rpc_listener *l = &grpc->listeners[i];
        grpc_server_start(l->server);
        l->started = true;
        for (size_t s = 0; s < l->n_slots; s++) {
            hold(grpc);
            slot_arm(l->slots[s]);
        }
    }
    return 0;
}

uint16_t rpc_grpc_port(const struct rpc_grpc *grpc, unsigned listener)
{
    return listener < grpc->n_listeners ? (uint16_t)grpc->listeners[listener].port : 0;
}

static void wait_shut(struct rpc_grpc *grpc, uint64_t grace_ms)
{
    uint64_t until_ns = chassis_os_monotonic_ns() + grace_ms * CHASSIS_NS_PER_MS;
    pthread_mutex_lock(&grpc->lock);
    while (grpc->shut < grpc->n_listeners &&
           chassis_os_cond_wait_until(&grpc->changed, &grpc->lock, until_ns)) {
    }
    bool cancel = grpc->shut < grpc->n_listeners;
    pthread_mutex_unlock(&grpc->lock);
    for (unsigned i = 0; i < grpc->n_listeners && cancel; i++) {
        grpc_server_cancel_all_calls(grpc->listeners[i].server);
    }
    pthread_mutex_lock(&grpc->lock);
    while (grpc->shut < grpc->n_listeners) {
        pthread_cond_wait(&grpc->changed, &grpc->lock);
    }
    pthread_mutex_unlock(&grpc->lock);
}

/* ---- connections ---- */

static void do_nothing(void *data)
{
}

/* Waits until each queue's thread has finished its current work, which may be an accept. */
static void queues_settle(struct rpc_grpc *grpc)
{
    for (unsigned q = 0; q < grpc->n_queues; q++) {
        chassis_os_call(&grpc->queues[q]->executor, do_nothing, NULL);
    }
}

static void disconnect(struct rpc_grpc *grpc, uint64_t wait_ms)
{
    struct chassis_server *server = grpc->server;
    struct rpc_disconnect closing = {0};
    struct chassis_error err = {0};
    int rc = 0;
    for (unsigned i = 0; i < grpc->n_listeners && rc == 0; i++) {
        rc = rpc_disconnect_listening(server->listeners[i].address, grpc->listeners[i].port, &err);
    }
    queues_settle(grpc);
    for (unsigned i = 0; i < grpc->n_listeners && rc == 0; i++) {
        rc = rpc_disconnect_connections(&closing, server->listeners[i].address,
                                        grpc->listeners[i].port, &err);
    }
    if (rc != 0) {
        chassis_log_warn(server->log, "callers may see calls that come late as cancelled",
                         chassis_f_err(&err));
    }
    rpc_disconnect_fini(&closing, wait_ms);
}

void rpc_grpc_drain(struct rpc_grpc *grpc, uint64_t grace_ms)
{
    disconnect(grpc, grace_ms);
    /* gRPC can lose a slot that is armed while it shuts down, and we would wait for it for ever. */
    atomic_store(&grpc->closing, true);
    queues_settle(grpc);
    for (unsigned i = 0; i < grpc->n_listeners; i++) {
        struct rpc_listener *l = &grpc->listeners[i];
        hold(grpc);
        grpc_server_shutdown_and_notify(l->server, grpc->queues[0]->cq, &l->shutdown_tag);
    }
    wait_shut(grpc, grace_ms);
}

void rpc_grpc_free(struct rpc_grpc *grpc)
{
    for (unsigned i = 0; i < grpc->n_listeners; i++) {
        struct rpc_listener *l = &grpc->listeners[i];
        if (l->server != NULL && !l->started) { /* opening failed half-way */
            hold(grpc);
            grpc_server_shutdown_and_notify(l->server, grpc->queues[0]->cq, &l->shutdown_tag);
        }
    }
    pthread_mutex_lock(&grpc->lock);
    while (grpc->held != 0) {
        pthread_cond_wait(&grpc->changed, &grpc->lock);
    }
    pthread_mutex_unlock(&grpc->lock);
    rpc_inflow_free(grpc->inflow);
    for (unsigned q = 1; q < grpc->n_queues; q++) {
        rpc_queue_fini(grpc->queues[q]);
        free(grpc->queues[q]);
    }
    for (unsigned i = 0; i < grpc->n_listeners; i++) {
        struct rpc_listener *l = &grpc->listeners[i];
        if (l->server != NULL) {
            grpc_server_destroy(l->server);
        }
        rpc_listen_free(l->listen);
        for (size_t s = 0; s < l->n_slots; s++) {
            slot_free(l->slots[s]);
        }
        free(l->slots);
    }
    rpc_grpc_pool_free(grpc);
    free(grpc->listeners);
    free(grpc->queues);
    pthread_mutex_destroy(&grpc->lock);
    pthread_cond_destroy(&grpc->changed);
    free(grpc);
    rpc_client_env_unref();
}
