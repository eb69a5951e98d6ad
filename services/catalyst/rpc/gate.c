#include "catalyst/rpc/gate.h"

#include <pthread.h>
#include <stdlib.h>

#include <chassis/chassis.h>
#include <chassis/interceptor.h>

#include "base/assert.h"
#include "catalyst/rpc/relay.h"
#include "rpc/relay.h"
#include "rpc/transport.h"
#include "streams/space.h"

#define LOOK_AGAIN_NS (5 * CHASSIS_NS_PER_MS)

struct cat_gate {
    struct chassis *chassis;
    struct cat_service *service;
    const void *devices;
    struct cat_relays *relays;
    struct chassis_list waiting; /* tickets */
    struct chassis_timer timer;
    struct chassis_list barriers;

    pthread_mutex_t mutex; /* guards what follows; only the loop changes `open` */
    bool open;
    struct chassis_list running; /* tickets */
    size_t n_running;
    struct chassis_task *idle;
};

struct ticket { /* in the call's arena */
    struct cat_gate *gate;
    struct chassis_call *call;
    struct chassis_task task;
    struct chassis_list waiting, running;
    uint64_t until_ns; /* of its wait for a leader */
    bool ended;        /* under the mutex */
};

struct barrier {
    struct chassis_streams_barrier base;
    struct chassis_list link;
    struct ticket *ticket; /* NULL once the gate has closed */
};

/* ---- calls that run here ---- */

/* Any thread. */
static bool admit(struct ticket *t)
{
    struct cat_gate *g = t->gate;
    pthread_mutex_lock(&g->mutex);
    bool open = g->open;
    if (open && !t->ended) {
        chassis_list_append(&g->running, &t->running);
        g->n_running++;
    }
    pthread_mutex_unlock(&g->mutex);
    if (open && rpc_relay_is_relayed(t->call)) {
        cat_relay_taken(t->call);
    }
    return open;
}

static void on_end(struct chassis_call *call, int code, uint64_t duration_ns, void *data)
{
    struct cat_gate *g = data;
    struct ticket *t = *rpc_relay_slot(call);
    if (t == NULL) {
        return;
    }
    pthread_mutex_lock(&g->mutex);
    t->ended = true;
    g->n_running -= !chassis_list_empty(&t->running);
    chassis_list_remove(&t->running);
    if (g->n_running == 0 && g->idle != NULL) {
        chassis_post(g->service->loop, g->idle);
        g->idle = NULL;
    }
    pthread_mutex_unlock(&g->mutex);
}

/* ---- deciding ---- */

static void refuse(struct ticket *t, int code, const char *text)
{
    struct chassis_error err = {0};
    chassis_error_set(&err, code, "%s", text);
    if (code == CHASSIS_NOT_LEADER && !chassis_call_ended(t->call)) {
        chassis_call_set_trailer(t->call, CHASSIS_NOT_RUN_TRAILER, chassis_view_str("1"));
    }
    chassis_call_decide(t->call, &err);
}

/* A publish follows a commit, or asks for a barrier when it is refused. No other call leaves the
 * loop. */
static bool is_publish(const struct chassis_call *call)
{
    return rpc_relay_method(call)->runs_on != CHASSIS_ON_LOOP;
}

/* A node that has won an election serves only once a majority has stored all of its log. */
static void refuse_without_leader(struct ticket *t)
{
    struct chassis_streams *streams = t->gate->service->streams;
    struct chassis_error err = {0};
    chassis_error_set(&err, CHASSIS_NOT_LEADER, "%s",
                      chassis_streams_is_blocked(streams)
                          ? "Catalyst has no leader until there is room"
                          : CAT_NO_LEADER);
    refuse(t, chassis_streams_explain_block(streams, &err), err.text);
}

static void route(struct ticket *t);

static void wait_for_leader(struct ticket *t)
{
    struct cat_gate *g = t->gate;
    if (chassis_now_ns(g->service->loop) >= t->until_ns || rpc_relay_is_draining(t->call)) {
        refuse_without_leader(t);
        return;
    }
    chassis_list_append(&g->waiting, &t->waiting);
    if (g->timer.due_ns == 0) {
        chassis_post_after(g->service->loop, &g->timer, LOOK_AGAIN_NS);
    }
}

static void on_confirmed(struct chassis_streams_barrier *base)
{
    struct barrier *b = chassis_container_of(base, struct barrier, base);
    struct ticket *t = b->ticket;
    bool leads = base->status == 0;
    chassis_list_remove(&b->link);
    free(b);
    if (t != NULL && leads && admit(t)) {
        chassis_call_decide(t->call, NULL);
    } else if (t != NULL) {
        wait_for_leader(t);
    }
}

static void confirm(struct ticket *t)
{
    struct barrier *b = chassis_base_alloc(sizeof *b);
    *b = (struct barrier){.base.done = on_confirmed, .ticket = t};
    chassis_list_append(&t->gate->barriers, &b->link);
    if (is_publish(t->call) || chassis_streams_confirm(t->gate->service->streams, &b->base)) {
        on_confirmed(&b->base);
    }
}

static void route(struct ticket *t)
{
    struct cat_gate *g = t->gate;
    if (chassis_call_time_left_ns(t->call) == 0) {
        refuse(t, CHASSIS_DEADLINE_EXCEEDED, "the deadline passed while no node led");
    } else if (chassis_call_cancelled(t->call) || chassis_call_ended(t->call)) {
        refuse(t, CHASSIS_CANCELLED, "the client went away");
    } else if (g->open) {
        confirm(t);
    } else if (rpc_relay_is_relayed(t->call)) { /* the other node tries again */
        refuse_without_leader(t);
    } else if (!cat_relays_divert(g->relays, t->call)) {
        wait_for_leader(t);
    }
}

static void route_waiting(struct chassis_timer *timer)
{
    struct cat_gate *g = chassis_container_of(timer, struct cat_gate, timer);
    struct chassis_list *last = g->waiting.prev;
    for (bool more = last != &g->waiting; more;) {
        struct chassis_list *link = g->waiting.next;
        more = link != last;
        chassis_list_remove(link);
        route(chassis_list_entry(link, struct ticket, waiting));
    }
}

static void run_ticket(struct chassis_task *task)
{
    struct ticket *t = chassis_container_of(task, struct ticket, task);
    t->until_ns = chassis_now_ns(t->gate->service->loop) + CAT_LEADER_WAIT_MS * CHASSIS_NS_PER_MS;
    route(t);
}

static int on_begin(struct chassis_call *call, void *data, struct chassis_error *err)
{
    struct cat_gate *g = data;
    if (chassis_call_data(call) != g->service && chassis_call_data(call) != g->devices) {
        return 0;
    }
    struct ticket *t = chassis_arena_alloc(chassis_call_arena(call), sizeof *t);
    if (t == NULL) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the request needs more memory than a call may use");
    }
    *t = (struct ticket){.gate = g, .call = call, .task.run = run_ticket};
    chassis_list_init(&t->waiting);
    chassis_list_init(&t->running);
    *rpc_relay_slot(call) = t;
    chassis_call_peer(call); /* while only this thread has the call */
    if (is_publish(call) && admit(t)) {
        return 0;
    }
    chassis_post(g->service->loop, &t->task);
    return CHASSIS_BUSY;
}

/* ---- opening and closing ---- */

void cat_gate_open(struct cat_gate *g)
{
    pthread_mutex_lock(&g->mutex);
    g->open = true;
    pthread_mutex_unlock(&g->mutex);
    route_waiting(&g->timer);
}

static void dismiss(struct cat_gate *g, enum rpc_dismissal how, struct chassis_task *idle)
{
    size_t n = 0;
    pthread_mutex_lock(&g->mutex);
    struct chassis_call **calls =
        chassis_base_alloc((g->n_running + 1) * sizeof(struct chassis_call *));
    g->open = false;
    chassis_list_foreach_safe (link, &g->running) {
        calls[n] = chassis_list_entry(link, struct ticket, running)->call;
        chassis_call_ref(calls[n++]);
        if (how == RPC_DISMISS_NOW) {
            chassis_list_remove(link);
            g->n_running--;
        }
    }
    g->idle = n != 0 ? idle : NULL;
    pthread_mutex_unlock(&g->mutex);
    for (size_t i = 0; i < n; i++) {
        rpc_relay_dismiss(calls[i], how);
        chassis_call_unref(calls[i]);
    }
    free(calls);
    chassis_list_foreach_safe (link, &g->barriers) { /* without a majority they take long */
        struct barrier *b = chassis_list_entry(link, struct barrier, link);
        chassis_list_remove(link);
        wait_for_leader(b->ticket);
        b->ticket = NULL;
    }
    if (n == 0 && idle != NULL) {
        chassis_post(g->service->loop, idle);
    }
}

void cat_gate_close(struct cat_gate *g, struct chassis_task *idle)
{
    dismiss(g, RPC_DISMISS_GENTLY, idle);
}

void cat_gate_dismiss(struct cat_gate *g)
{
    dismiss(g, RPC_DISMISS_NOW, NULL);
}

struct cat_gate *cat_gate_new(struct chassis *c, struct cat_service *service, const void *devices)
{
    struct cat_gate *g = chassis_base_zalloc(sizeof *g);
    g->chassis = c;
    g->service = service;
    g->devices = devices;
    g->timer.run = route_waiting;
    chassis_list_init(&g->waiting);
    chassis_list_init(&g->running);
    chassis_list_init(&g->barriers);
    pthread_mutex_init(&g->mutex, NULL);
    chassis_with_interceptor(c, &(struct chassis_interceptor){"leader", on_begin, on_end, g});
    return g;
}

void cat_gate_start(struct cat_gate *g)
{
    g->relays = cat_relays_new(g->chassis);
}

void cat_gate_stop(struct cat_gate *g)
{
    if (g->relays != NULL) {
        chassis_cancel(g->service->loop, &g->timer);
        cat_relays_stop(g->relays);
    }
}

void cat_gate_free(struct cat_gate *g)
{
    if (g != NULL) {
        cat_relays_free(g->relays);
        pthread_mutex_destroy(&g->mutex);
        free(g);
    }
}
