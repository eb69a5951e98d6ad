/* The network between simulated nodes: ordered sessions with delays that break, never reorder. */
#include <stdlib.h>

#include "internal.h"

enum kind { K_FRAME, K_UP, K_DOWN, K_PROBED, K_INTRODUCED, K_REMOVED };
struct message {
    struct chassis_list link;
    struct chassis_task task;
    struct cluster *c;
    enum kind kind;
    unsigned from, to; /* the link */
    unsigned at;       /* whose loop gets it */
    uint64_t session, incarnation;
    uint64_t peer; /* the member at the other end */
    bool posted;
    enum chassis_probe_result result;
    struct chassis_buf data;
};

static void message_free(struct message *m)
{
    chassis_list_remove(&m->link);
    chassis_buf_fini(&m->data);
    free(m);
}

static void on_delivered(struct chassis_task *task)
{
    struct message *m = chassis_container_of(task, struct message, task);
    struct node *node = &m->c->nodes[m->at];
    if (node->events != NULL) {
        struct node *other = &m->c->nodes[m->at == m->to ? m->from : m->to];
        switch (m->kind) {
        case K_FRAME:
            node->events->frame(node->events_data, m->peer, chassis_buf_view(&m->data));
            break;
        case K_INTRODUCED:
            node->events->introduced(node->events_data, m->peer, (const void *)m->data.data);
            break;
        case K_REMOVED:
            node->events->removed(node->events_data);
            break;
        case K_UP:
            if (m->session == m->c->links[m->from][m->to].session) {
                node->events->up(node->events_data, m->peer, other->boot, other->version);
            }
            break;
        case K_PROBED:
            node->events->probed(node->events_data, m->peer, m->result);
            break;
        case K_DOWN:
            node->events->down(node->events_data, m->peer);
            break;
        }
    }
    message_free(m);
}

static void post(struct message *m)
{
    struct node *node = &m->c->nodes[m->at];
    if (node->consensus == NULL || node->incarnation != m->incarnation) {
        message_free(m);
        return;
    }
    m->posted = true;
    m->task.run = on_delivered;
    chassis_post(node->loop, &m->task);
}

static struct message *message_new(struct cluster *c, enum kind kind, unsigned from, unsigned to)
{
    struct message *m = chassis_base_zalloc(sizeof *m);
    m->c = c;
    m->kind = kind;
    m->from = from;
    m->to = to;
    m->at = kind == K_FRAME || kind == K_INTRODUCED ? to : from;
    m->peer = m->at == to ? c->nodes[from].id : c->links[from][to].peer;
    m->session = c->links[from][to].session;
    m->incarnation = c->nodes[m->at].incarnation;
    chassis_list_append(&c->messages, &m->link);
    return m;
}

/* Frames from `a` to `b` arrive. */
static bool passes(const struct cluster *c, unsigned a, unsigned b)
{
    return c->side[a] == c->side[b] && !c->blocked[a][b] && c->nodes[a].consensus != NULL &&
           c->nodes[b].consensus != NULL;
}

/* A session can be begun. */
static bool reachable(const struct cluster *c, unsigned a, unsigned b)
{
    return passes(c, a, b) && passes(c, b, a);
}

static int admit(struct node *node, const struct node *other)
{
    return node->events->admit(node->events_data, other->id, other->boot, other->version, NULL);
}

/* As the real transport does it: after a removal, the next frame has its sender checked again. */
static bool still_admitted(struct cluster *c, unsigned from, unsigned to)
{
    struct node *node = &c->nodes[to];
    bool due = node->events != NULL && c->links[from][to].removals != node->removals;
    c->links[from][to].removals = node->removals;
    return !due || admit(node, &c->nodes[from]) != CHASSIS_TRANSPORT_REMOVED;
}

static void arrive(void *data)
{
    struct message *m = data;
    struct net_link *link = &m->c->links[m->from][m->to];
    if (m->session != link->session || link->broken) {
        message_free(m);
        return;
    }
    if (!passes(m->c, m->from, m->to) || !still_admitted(m->c, m->from, m->to)) {
        link->broken = true;
        message_free(m);
        return;
    }
    post(m);
}

static uint64_t delay(struct cluster *c, unsigned from, unsigned to)
{
    uint64_t ns = 20000 + chassis_prng_below(&c->prng, 500000);
    uint64_t lag = c->nodes[from].lag_ns + c->nodes[to].lag_ns;
    ns += lag != 0 ? chassis_prng_below(&c->prng, lag) : 0;
    if (c->faults && chassis_prng_chance(&c->prng, 0.01)) {
        ns += chassis_prng_below(&c->prng, 200 * CHASSIS_NS_PER_MS);
    }
    return ns;
}

static struct dial *dial_of(struct node *node, uint64_t peer)
{
    for (unsigned i = 0; i < SIM_DIALS_MAX; i++) {
        if (node->dials[i].id == peer) {
            return &node->dials[i];
        }
    }
    return NULL;
}

static unsigned machine_of(const struct dial *dial)
{
    CHASSIS_ASSERT(dial != NULL);
    return (unsigned)atoi(strchr(dial->address, ':') + 1) - 1;
}

static int net_send(struct chassis_transport *transport, uint64_t peer, struct chassis_buf *frame)
{
    struct node *node = chassis_container_of(transport, struct node, transport);
    struct cluster *c = node->c;
    unsigned to = machine_of(dial_of(node, peer));
    struct net_link *link = &c->links[node->index][to];
    if (!link->up || link->peer != peer) {
        return CHASSIS_UNAVAILABLE;
    }
    if (c->config->members) {
        members_check_frame(node, chassis_buf_view(frame));
    }
    if (c->faults && chassis_prng_chance(&c->prng, 0.0005)) {
        link->broken = true; /* a connection reset: this frame and all behind it are lost */
    }
    struct message *m = message_new(c, K_FRAME, node->index, to);
    link->bytes += frame->len;
    m->data = chassis_buf_move(frame);
    uint64_t at = chassis_sim_now_ns(c->sim) + delay(c, node->index, to);
    at = at > link->last_ns ? at : link->last_ns + 1;
    link->last_ns = at;
    chassis_sim_at(c->sim, at - chassis_sim_now_ns(c->sim), arrive, m);
    return 0;
}

static void post_later(void *message)
{
    post(message);
}

/* The kernel answers, however busy the process is. Amid faults one answer in ten is a lie. */
static bool net_probe(struct chassis_transport *transport, uint64_t peer, unsigned timeout_ms)
{
    struct node *node = chassis_container_of(transport, struct node, transport);
    struct cluster *c = node->c;
    unsigned a = node->index, b = machine_of(dial_of(node, peer));
    struct message *m = message_new(c, K_PROBED, a, b);
    m->peer = peer;
    bool way = c->side[a] == c->side[b] && !c->blocked[a][b] && !c->blocked[b][a];
    m->result = !way || c->nodes[b].without_power ? CHASSIS_PROBE_NO_ANSWER
                : c->nodes[b].consensus == NULL   ? CHASSIS_PROBE_REFUSED
                                                  : CHASSIS_PROBE_ACCEPTED;
    if (c->faults && chassis_prng_chance(&c->prng, 0.1)) {
        m->result = (enum chassis_probe_result)chassis_prng_below(&c->prng, 3);
    }
    uint64_t ns = m->result == CHASSIS_PROBE_NO_ANSWER ? timeout_ms * CHASSIS_NS_PER_MS
                                                       : delay(c, a, b) + delay(c, b, a);
    chassis_sim_at(c->sim, ns, post_later, m);
    return true;
}

static int net_start(struct chassis_transport *transport, const struct chassis_transport_self *self,
                     const struct chassis_transport_events *events, void *data,
                     struct chassis_error *err)
{
    struct node *node = chassis_container_of(transport, struct node, transport);
    memset(node->dials, 0, sizeof node->dials);
    node->events = events;
    node->events_data = data;
    node->boot = self->boot;
    node->version = self->version;
    return 0;
}

static void net_stop(struct chassis_transport *transport, void (*stopped)(void *data), void *data)
{
    struct node *node = chassis_container_of(transport, struct node, transport);
    node->events = NULL;
    stopped(data);
}

static void hang_up(struct node *node, struct dial *dial)
{
    struct net_link *link = &node->c->links[node->index][machine_of(dial)];
    if (link->peer == dial->id) {
        link->up = false;
        link->session++;
    }
    dial->id = 0;
}

static void net_add(struct chassis_transport *transport,
                    const struct chassis_consensus_member *member)
{
    struct node *node = chassis_container_of(transport, struct node, transport);
    if (dial_of(node, member->id) != NULL) {
        hang_up(node, dial_of(node, member->id));
    }
    struct dial *dial = dial_of(node, 0);
    dial->id = member->id;
    memcpy(dial->address, member->address, sizeof dial->address);
}

static void net_remove(struct chassis_transport *transport, uint64_t peer)
{
    struct node *node = chassis_container_of(transport, struct node, transport);
    hang_up(node, dial_of(node, peer));
    node->removals++;
}

const struct chassis_transport_ops network_ops = {.start = net_start,
                                                  .add = net_add,
                                                  .remove = net_remove,
                                                  .send = net_send,
                                                  .stop = net_stop,
                                                  .probe = net_probe};

/* The hello and its answer. Old copies and old builds are to be found out by the nodes themselves,
 * so only runs with changing members have them admitted. */
static bool greet(struct cluster *c, struct node *from, struct node *to)
{
    const struct dial *dial = dial_of(from, to->id);
    struct chassis_transport_introduction self = {0};
    if (dial == NULL || strcmp(dial->address, to->address) != 0) {
        return false;
    }
    c->links[from->index][to->index].peer = to->id;
    if (!c->config->members) {
        return true;
    }
    from->events->introduce(from->events_data, &self);
    int rc = admit(to, from);
    if (rc == CHASSIS_TRANSPORT_REMOVED) {
        post(message_new(c, K_REMOVED, from->index, to->index));
    }
    if (rc != 0 && (rc != CHASSIS_TRANSPORT_UNKNOWN || self.revision == 0)) {
        return false;
    }
    struct message *m = message_new(c, K_INTRODUCED, from->index, to->index);
    chassis_buf_append(&m->data, &self, sizeof self);
    post(m);
    rc = admit(from, to);
    return rc == 0 || rc == CHASSIS_TRANSPORT_UNKNOWN;
}

/* Notice broken links, make new ones. */
static void maintain(void *data)
{
    struct cluster *c = data;
    for (unsigned a = 0; a < c->n; a++) {
        for (unsigned b = 0; b < c->n; b++) {
            struct net_link *link = &c->links[a][b];
            if (a == b || c->nodes[a].events == NULL) {
                continue;
            }
            if (link->up && (link->broken || !passes(c, a, b)) &&
                chassis_prng_chance(&c->prng, c->notice)) {
                link->up = false;
                link->broken = true;
                post(message_new(c, K_DOWN, a, b));
            } else if (!link->up && reachable(c, a, b) && c->nodes[b].events != NULL &&
                       chassis_prng_chance(&c->prng, 0.5) && greet(c, &c->nodes[a], &c->nodes[b])) {
                link->session++;
                link->up = true;
                link->broken = false;
                post(message_new(c, K_UP, a, b));
            }
        }
    }
    chassis_sim_at(c->sim, 20 * CHASSIS_NS_PER_MS, maintain, c);
}

void network_start(struct cluster *c)
{
    chassis_list_init(&c->messages);
    maintain(c);
}

void network_break(struct cluster *c, unsigned from, unsigned to)
{
    c->links[from][to].broken = true;
}

void network_node_down(struct cluster *c, struct node *node)
{
    node->events = NULL;
    for (unsigned i = 0; i < c->n; i++) {
        c->links[node->index][i].up = false;
        c->links[node->index][i].broken = true;
        c->links[i][node->index].broken = true;
    }
    chassis_list_foreach_safe (at, &c->messages) {
        struct message *m = chassis_list_entry(at, struct message, link);
        if (m->posted && m->at == node->index) {
            message_free(m);
        }
    }
}

void network_fini(struct cluster *c)
{
    chassis_list_foreach_safe (at, &c->messages) {
        message_free(chassis_list_entry(at, struct message, link));
    }
}
