#include "consensus/peers/link_dial.h"

#include <stdio.h>

#include "consensus/peers/transport_grpc.h"

enum { BUSY_ATTEMPTS = 3 }; /* so many may be refused because both sides dial */

static const char FOREIGN_REASON[] =
    "it is still starting, its address does not name its raft.port, a proxy is in between, or it "
    "is an older build";

static void fall_back(struct link *l, enum link_fallback fallback, const char *reason)
{
    if (l->fallback == FALLBACK_NONE) {
        transport_grpc_dial(l->t->grpc, l->member.id);
    }
    snprintf(l->reason, sizeof l->reason, "%.127s", reason);
    if (l->state == LINK_GRPC && l->fallback == FALLBACK_CHANGED) {
        link_explain_grpc(l);
    }
    l->fallback = fallback;
}

/* --- an attempt -------------------------------------------------------------------------------- */

static void end_attempt(struct link *l)
{
    connection_close(l->attempt);
    l->attempt = NULL;
    link_dial_later(l);
}

static void set_reached(struct link *l)
{
    char address[HOST_PORT_SIZE];
    struct host_port at = host_port_of_socket(&l->addresses.list[l->at].any);
    l->reached = true;
    l->tried = 0;
    transport_grpc_set_reached(l->t->grpc, l->member.id,
                               host_port_join(at.host, at.port, address, sizeof address));
}

static void connect_now(struct link *l);

static void on_ended(struct connection *c, const struct chassis_error *why)
{
    struct link *l = c->data;
    if (c->state != CONNECTION_CONNECTING) {
        bool foreign = c->state == CONNECTION_PREFACE && why->code != CHASSIS_DEADLINE_EXCEEDED;
        set_reached(l);
        if (l->connection == NULL) {
            fall_back(l, foreign ? FALLBACK_FOREIGN : FALLBACK_FAILED,
                      foreign ? FOREIGN_REASON : why->text);
        }
        end_attempt(l);
        return;
    }
    l->at = (l->at + 1) % l->addresses.n;
    if (++l->tried < l->addresses.n) {
        connect_now(l);
    } else {
        l->tried = 0;
        link_warn(l, why);
        end_attempt(l);
    }
}

static void on_answered(struct connection *c)
{
    struct link *l = c->data;
    set_reached(l);
    if (l->connection != NULL) {
        end_attempt(l);
    }
}

/* Half of the nonce is the acceptor's, so that neither the hello nor the welcome can be replayed. */
static void on_opened(struct connection *c)
{
    struct link *l = c->data;
    struct chassis_error err = {0};
    if (l->connection != NULL) {
        end_attempt(l);
    } else if (!connection_is_with(c, l->address.host)) {
        chassis_error_set(&err, CHASSIS_UNAVAILABLE, "its certificate is for another host");
        on_ended(c, &err);
    } else {
        l->hello = (struct hello){0};
        chassis_base_random_bytes(l->hello.nonce, sizeof l->hello.nonce);
        memcpy(l->hello.nonce, c->challenge, sizeof c->challenge);
        link_send_hello(l, c, &l->hello);
    }
}

static int check_welcome(struct link *l, struct chassis_view body, struct hello *ret_welcome,
                         struct chassis_error *err)
{
    struct tcp_transport *t = l->t;
    struct hello expected = l->hello;
    expected.welcome = true;
    expected.to = t->self.id;
    int rc = hello_verify(body, &expected, t->keyring, ret_welcome, err);
    if (rc != 0) {
        return rc;
    }
    if (ret_welcome->removed || ret_welcome->superseded || ret_welcome->from != l->member.id ||
        memcmp(ret_welcome->nonce, l->hello.nonce, sizeof l->hello.nonce) != 0) {
        return chassis_error_set(err, CHASSIS_PERMISSION_DENIED, "the answer is not to our hello");
    }
    rc = t->events->admit(t->data, l->member.id, ret_welcome->boot, ret_welcome->version, err);
    return rc == CHASSIS_TRANSPORT_UNKNOWN ? 0 : rc; /* it has introduced itself before */
}

static void on_record(struct connection *c, uint8_t type, struct chassis_view body)
{
    struct link *l = c->data;
    struct chassis_error err = {0};
    struct hello welcome;
    if (type == RECORD_BUSY) {
        if (l->connection == NULL && l->attempts > BUSY_ATTEMPTS) {
            chassis_error_set(&err, CHASSIS_UNAVAILABLE,
                              "it is still connected to another process with this node's id");
            link_warn(l, &err);
        }
        end_attempt(l);
        return;
    }
    if (check_welcome(l, body, &welcome, &err) != 0) {
        on_ended(c, &err);
        return;
    }
    if (welcome.introduction.revision != 0) {
        l->t->events->introduced(l->t->data, l->member.id, &welcome.introduction);
    }
    if (c->state != CONNECTION_CLOSED) { /* else the peer has moved, and the link is gone */
        l->attempt = NULL;
        link_adopt(l, c, &welcome);
    }
}

static void connect_now(struct link *l)
{
    static const struct connection_events events = {
        .answered = on_answered, .opened = on_opened, .record = on_record, .ended = on_ended};
    connection_close(l->attempt);
    chassis_cancel(l->t->self.loop, &l->timer);
    l->attempt = connection_dial(&l->t->connections, &l->addresses.list[l->at], &events, l);
}

/* --- addresses --------------------------------------------------------------------------------- */

static bool has_address(const struct net_addresses *list, const union net_address *wanted,
                        unsigned *ret_at)
{
    for (unsigned i = 0; i < list->n; i++) {
        if (memcmp(&list->list[i], wanted, sizeof list->list[i].v6) == 0) {
            *ret_at = i;
            return true;
        }
    }
    return false;
}

/* If a lookup fails, the last addresses stay: the resolver may have died with another machine. */
static void on_found(void *data, const struct net_answer *answer)
{
    struct link *l = data;
    struct chassis_error err = {0};
    l->lookup = NULL;
    if (answer->outcome == NET_FOUND) {
        struct net_addresses found = net_answer_first(answer);
        bool same = has_address(&found, &l->addresses.list[l->at], &l->at);
        l->addresses = found;
        if (!same) {
            l->at = l->tried = 0;
        }
        if (!same && (l->attempt != NULL || link_needs_attempt(l))) {
            connect_now(l);
        }
    } else if (l->addresses.n == 0) {
        chassis_error_set(&err, CHASSIS_UNAVAILABLE, "look up '%s': %s", l->address.host,
                          answer->why);
        link_warn(l, &err);
        link_dial_later(l);
    }
}

static void on_timer(struct chassis_timer *timer)
{
    struct link *l = chassis_container_of(timer, struct link, timer);
    if (l->attempt != NULL || !link_needs_attempt(l)) {
        return;
    }
    if (l->lookup == NULL && !net_lookup_numeric(&l->address, &l->addresses)) {
        l->lookup = net_lookup_start(l->t->self.loop, &l->address, on_found, l);
    }
    if (l->addresses.n != 0) {
        connect_now(l);
    }
}

void link_dial_start(struct link *l)
{
    l->timer.run = on_timer;
    if (l->t->grpc_only) {
        fall_back(l, FALLBACK_ALWAYS, "service.network.tls.ca is not set");
    } else if (!host_port_parse(l->member.address, &l->address)) {
        fall_back(l, FALLBACK_ALWAYS, "its address is not a host and a port");
    } else {
        on_timer(&l->timer);
    }
}
