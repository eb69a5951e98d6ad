#include "net/listener.h"

#include <errno.h>
#include <linux/filter.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/assert.h"
#include "net/first_bytes.h"
#include "os/os.h"

enum {
    ACCEPTS_MAX = 64, /* of one socket in one iteration */
    AGAIN_MS = 20,
    /* A client of gRPC may wait for the server's SETTINGS before it sends anything. Others send
     * first, but a proxy in between connects before it has the bytes. */
    SILENT_MS = 200,
    HANDSHAKE_READ_BYTES = 4 << 10,
    HANDSHAKE_BYTES_MAX = 128 << 10,
};

/*   UNDECIDED ──▶ HANDSHAKE ──▶ SILENT ──▶ QUEUED;   each may be skipped, or be the last   */
enum pending_state {
    PENDING_SILENT, /* it is for HTTP/2 unless other bytes come soon */
    PENDING_UNDECIDED,
    PENDING_HANDSHAKE,
    PENDING_QUEUED, /* for HTTP/1.1, which is full */
};

struct pending {
    struct net_arrival arrival;
    struct chassis_list link;
    struct net_listener *listener;
    enum pending_state state;
    bool admitted;
    struct net_surplus surplus;
    struct chassis_socket peek; /* until the handshake, which attaches the connection */
    struct chassis_timer timer;
    uint64_t until_ns;
};

static struct chassis_loop *loop_of(const struct net_listener *l)
{
    return l->o.acceptor->loop;
}

static void arm(const struct net_listener *l, struct chassis_timer *timer, uint64_t ms)
{
    chassis_post_after(chassis_loop_executor(loop_of(l)), timer, ms * CHASSIS_NS_PER_MS);
}

static void count(const struct net_listener *l, int change)
{
    if (l->o.gauge != NULL) {
        chassis_gauge_add(l->o.gauge, change);
    }
}

bool net_listener_admit(struct net_listener *l, bool *admitted)
{
    unsigned n = atomic_load(&l->n_admitted);
    while (!*admitted && n < l->o.connections_max) {
        *admitted = atomic_compare_exchange_weak(&l->n_admitted, &n, n + 1);
    }
    return *admitted;
}

void net_listener_release(struct net_listener *l, bool admitted)
{
    if (admitted) {
        atomic_fetch_sub(&l->n_admitted, 1);
    }
}

/* ---- handing over ---- */

/* Gives up all that the next owner of the socket will claim again. */
static void let_go(struct pending *p)
{
    struct net_listener *l = p->listener;
    (void)chassis_socket_watch(loop_of(l), &p->peek, 0);
    net_connection_detach(&p->arrival.connection);
    net_listener_release(l, p->admitted);
    p->admitted = false;
    net_surplus_remove(l->o.acceptor, &p->surplus);
}

static void pending_free(struct pending *p)
{
    chassis_cancel(chassis_loop_executor(loop_of(p->listener)), &p->timer);
    chassis_list_remove(&p->link);
    count(p->listener, -1);
    free(p);
}

static void drop(struct pending *p)
{
    let_go(p);
    net_connection_close(&p->arrival.connection);
    chassis_buf_fini(&p->arrival.early);
    pending_free(p);
}

static void to_peers(struct pending *p)
{
    const struct net_peers *peers = &p->listener->o.peers;
    if (peers->take == NULL) {
        drop(p);
        return;
    }
    let_go(p);
    peers->take(peers->data, p->peek.fd);
    pending_free(p);
}

static void to_http1(struct pending *p)
{
    struct net_listener *l = p->listener;
    let_go(p);
    net_connection_limit_unsent(&p->arrival.connection, NET_UNSENT_BYTES);
    if (l->o.http1(l, &p->arrival)) {
        pending_free(p);
    } else if (chassis_os_monotonic_ns() >= p->until_ns ||
               (chassis_socket_poll(p->peek.fd) & CHASSIS_SOCKET_ENDED) != 0) {
        drop(p);
    } else {
        p->state = PENDING_QUEUED;
        net_surplus_add(l->o.acceptor, &p->surplus, p->peek.fd);
        arm(l, &p->timer, AGAIN_MS);
    }
}

static bool lacks_descriptor(const struct pending *p)
{
    const struct net_listener_options *o = &p->listener->o;
    return net_is_scarce(o->acceptor, p->peek.fd) && !o->for_peers_only;
}

/* A connection of HTTP/2 would stay. */
static bool takes_http2(const struct pending *p)
{
    return p->listener->o.http2 != NULL && !p->listener->http2_closed && !lacks_descriptor(p);
}

static void to_http2(struct pending *p)
{
    if (lacks_descriptor(p)) {
        net_acceptor_warn(p->listener->o.acceptor, -EMFILE);
    }
    if (!takes_http2(p)) {
        drop(p);
        return;
    }
    let_go(p);
    net_connection_limit_unsent(&p->arrival.connection, NET_UNSENT_BYTES);
    p->listener->o.http2(p->listener, &p->arrival);
    pending_free(p);
}

static void to_http(struct pending *p, enum net_protocol protocol)
{
    (protocol == NET_HTTP2 || p->listener->o.http1 == NULL ? to_http2 : to_http1)(p);
}

/* ---- TLS ---- */

static void after_handshake(struct pending *p)
{
    enum net_protocol protocol = net_tls_protocol(p->arrival.connection.tls);
    if (protocol == NET_UNDECIDED) {
        protocol = p->listener->o.expects_http2
                       ? net_protocol_of(chassis_buf_view(&p->arrival.early))
                       : NET_HTTP1;
    }
    if (protocol != NET_UNDECIDED) {
        to_http(p, protocol);
    } else if (p->state == PENDING_HANDSHAKE) {
        p->state = PENDING_SILENT;
        arm(p->listener, &p->timer, SILENT_MS);
    }
}

static void on_handshake(struct chassis_socket *socket, unsigned events)
{
    struct pending *p = chassis_container_of(socket, struct pending, arrival.connection.socket);
    struct net_connection *c = &p->arrival.connection;
    struct chassis_error err;
    chassis_error_clear(&err);
    net_connection_flush(c);
    int rc = net_connection_read(c, &p->arrival.early, HANDSHAKE_READ_BYTES, &err);
    if (p->arrival.early.len == 0) {
        chassis_buf_fini(&p->arrival.early);
    }
    if (rc != 0 || c->received > HANDSHAKE_BYTES_MAX) {
        chassis_log_debug(p->listener->o.acceptor->log, "a TLS handshake has failed",
                          chassis_f_err(&err));
        drop(p);
    } else if (c->state == NET_OPEN) {
        after_handshake(p);
    }
}

static void start_handshake(struct pending *p)
{
    struct net_listener *l = p->listener;
    struct net_connection *c = &p->arrival.connection;
    (void)chassis_socket_watch(loop_of(l), &p->peek, 0);
    p->state = PENDING_HANDSHAKE;
    if (net_connection_start_tls(c, &l->tls, true, NULL) != 0 ||
        net_connection_attach(c, loop_of(l), on_handshake) != 0) {
        drop(p);
    } else if (!takes_http2(p) && !l->o.expects_http2) {
        net_tls_decline_http2(c->tls);
    }
}

/* ---- the first bytes ---- */

/* `last`: no more bytes are waited for. */
static void dispatch(struct pending *p, bool last)
{
    struct net_listener *l = p->listener;
    uint8_t first[NET_FIRST_BYTES_MAX] = {0};
    ssize_t n = recv(p->peek.fd, first, sizeof first, MSG_PEEK);
    if (n == 0 || (n < 0 && errno != EAGAIN)) {
        drop(p);
        return;
    }
    enum net_protocol protocol = net_protocol_of(chassis_view(first, n > 0 ? (size_t)n : 0));
    bool is_request =
        protocol == NET_HTTP1 && l->o.http1 != NULL && first[0] >= 'A' && first[0] <= 'Z';
    if (protocol == NET_PEER) {
        to_peers(p);
    } else if (protocol != NET_UNDECIDED && l->o.encrypted && !is_request) {
        start_handshake(p);
    } else if (protocol != NET_UNDECIDED) {
        to_http(p, protocol);
    } else if (last && p->state == PENDING_SILENT) {
        to_http2(p);
    } else if (last || chassis_socket_watch(loop_of(l), &p->peek,
                                            CHASSIS_SOCKET_READ | CHASSIS_SOCKET_ENDED |
                                                CHASSIS_SOCKET_CHANGES) != 0) {
        drop(p);
    }
}

static void on_first_bytes(struct chassis_socket *socket, unsigned events)
{
    bool ended = (events & CHASSIS_SOCKET_ENDED) != 0 &&
                 (chassis_socket_poll(socket->fd) & CHASSIS_SOCKET_ENDED) != 0;
    dispatch(chassis_container_of(socket, struct pending, peek), ended);
}

static void on_timer(struct chassis_timer *timer)
{
    struct pending *p = chassis_container_of(timer, struct pending, timer);
    if (p->state == PENDING_QUEUED) {
        to_http1(p);
    } else if (p->state != PENDING_SILENT) {
        drop(p);
    } else if (p->listener->o.encrypted) {
        to_http2(p);
    } else {
        dispatch(p, true);
    }
}

static void begin(struct pending *p)
{
    struct net_listener *l = p->listener;
    const struct net_listener_options *o = &l->o;
    uint64_t ms = o->timeout_ms;
    p->until_ns = chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS;
    p->arrival.surplus = !net_listener_admit(l, &p->admitted) || lacks_descriptor(p);
    if (o->http2 == NULL && !o->encrypted) {
        to_http1(p);
        return;
    }
    if (p->arrival.surplus) {
        ms = MIN(ms, p->admitted ? NET_SCARCE_MS : NET_REFUSED_MS);
        net_surplus_add(o->acceptor, &p->surplus, p->peek.fd);
    }
    p->state = o->expects_http2 && !o->encrypted ? PENDING_SILENT : PENDING_UNDECIDED;
    arm(l, &p->timer, p->state == PENDING_SILENT ? SILENT_MS : ms);
    dispatch(p, false);
}

/* ---- accepting ---- */

static int accept_one(struct net_listener *l, int listening)
{
    struct net_arrival arrival = {0};
    int fd = net_accept(l->o.acceptor, listening, &arrival.address, &arrival.address_len);
    if (fd < 0) {
        return fd;
    }
    net_connection_init(&arrival.connection, fd);
    struct pending *p = chassis_base_alloc(sizeof *p);
    *p = (struct pending){.arrival = arrival,
                          .listener = l,
                          .state = PENDING_UNDECIDED,
                          .peek = {.fd = fd, .ready = on_first_bytes},
                          .timer = {.run = on_timer}};
    chassis_list_append(&l->pending, &p->link);
    count(l, 1);
    begin(p);
    return 0;
}

static int watch_all(struct net_listener *l, unsigned events)
{
    for (unsigned i = 0; i < l->n_sockets; i++) {
        int rc = chassis_socket_watch(loop_of(l), &l->sockets[i].socket, events);
        if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static void on_resume(struct chassis_timer *timer)
{
    struct net_listener *l = chassis_container_of(timer, struct net_listener, resume);
    if (watch_all(l, CHASSIS_SOCKET_READ) != 0) {
        arm(l, timer, AGAIN_MS);
    }
}

/* A displaced connection is closed before more are accepted. After an error the socket stays
 * readable, so it is not watched for a moment. */
static void on_connections(struct chassis_socket *socket, unsigned events)
{
    struct net_listener *l = chassis_container_of(socket, struct net_listening, socket)->listener;
    l->o.acceptor->displaced = false;
    for (unsigned n = 0; n < ACCEPTS_MAX && !l->o.acceptor->displaced; n++) {
        int rc = accept_one(l, socket->fd);
        if (rc == -EAGAIN) {
            return;
        }
        if (rc != 0 && rc != -ECONNABORTED) {
            (void)watch_all(l, 0);
            arm(l, &l->resume, AGAIN_MS);
            return;
        }
    }
}

void net_listener_init(struct net_listener *l, const struct net_listener_options *options,
                       const struct net_sockets *sockets)
{
    CHASSIS_ASSERT(options->http1 != NULL || options->http2 != NULL);
    *l = (struct net_listener){.o = *options,
                               .tls = {.identity = options->identity, .policy = options->policy},
                               .n_sockets = sockets->n,
                               .resume = {.run = on_resume}};
    l->tls.psk = options->psk.key != NULL ? &l->o.psk : NULL;
    chassis_list_init(&l->pending);
    for (unsigned i = 0; i < sockets->n; i++) {
        l->sockets[i] = (struct net_listening){{.fd = sockets->fds[i], .ready = on_connections}, l};
    }
}

int net_listener_start(struct net_listener *l)
{
    return watch_all(l, CHASSIS_SOCKET_READ);
}

static void close_sockets(struct net_listener *l)
{
    (void)watch_all(l, 0);
    while (l->n_sockets != 0) {
        close(l->sockets[--l->n_sockets].socket.fd);
    }
    chassis_cancel(chassis_loop_executor(loop_of(l)), &l->resume);
}

/* Closing resets the connections in the socket's queue, whose requests may have been sent. So none
 * may join the queue after it was emptied. The client repeats its SYN, and is then refused. */
static void ignore_syn(int fd)
{
    enum { TCP_FLAGS_AT = 13 };
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_B | BPF_ABS, TCP_FLAGS_AT),
        BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, TH_SYN, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, 0),
        BPF_STMT(BPF_RET | BPF_K, UINT32_MAX),
    };
    const struct sock_fprog program = {sizeof code / sizeof code[0], code};
    (void)setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &program, sizeof program);
}

void net_listener_stop_accepting(struct net_listener *l)
{
    for (unsigned i = 0; i < l->n_sockets; i++) {
        ignore_syn(l->sockets[i].socket.fd);
        for (unsigned n = 0; n < SOMAXCONN && accept_one(l, l->sockets[i].socket.fd) == 0; n++) {
        }
    }
    close_sockets(l);
}

void net_listener_close(struct net_listener *l)
{
    close_sockets(l);
    chassis_list_foreach_safe (it, &l->pending) {
        drop(chassis_list_entry(it, struct pending, link));
    }
    net_tls_context_fini(&l->tls);
}
