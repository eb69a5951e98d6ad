#include "net/connection.h"

#include <errno.h>
#include <linux/sockios.h>
#include <linux/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/assert.h"

enum { KEPT_BYTES = 4 << 10 }; /* a larger `out` is freed when it is empty */
enum {
    KEEPALIVE_IDLE_S = 30,
    KEEPALIVE_INTERVAL_S = 10,
    KEEPALIVE_PROBES = 3,
    UNREACHABLE_MS = (KEEPALIVE_IDLE_S + KEEPALIVE_PROBES * KEEPALIVE_INTERVAL_S) * 1000,
};

#define FROM(state) (1U << (state))

static void move(struct net_connection *c, enum net_state to)
{
    static const unsigned allowed[] = {
        [NET_OPEN] = FROM(NET_CONNECTING) | FROM(NET_HANDSHAKE),
        [NET_HANDSHAKE] = FROM(NET_CONNECTING) | FROM(NET_OPEN),
        [NET_HALF_CLOSED] = FROM(NET_OPEN),
        [NET_CLOSED] = FROM(NET_CLOSED) - 1,
    };
    CHASSIS_ASSERT((allowed[to] & FROM(c->state)) != 0);
    c->state = to;
}

static void set_option(const struct net_connection *c, int option, int value)
{
    (void)setsockopt(c->socket.fd, IPPROTO_TCP, option, &value, sizeof value);
}

static int watch(struct net_connection *c)
{
    static const unsigned of_reading[] = {
        [NET_READING] = CHASSIS_SOCKET_READ,
        [NET_READING_PAUSED] = CHASSIS_SOCKET_ENDED | CHASSIS_SOCKET_FAILED,
        [NET_READING_OVER] = CHASSIS_SOCKET_FAILED,
    };
    bool writes = c->wants_write || net_connection_unsent(c) != 0;
    unsigned events = of_reading[c->reading] | (writes ? CHASSIS_SOCKET_WRITE : 0);
    return c->loop != NULL && events != c->socket.watched
               ? chassis_socket_watch(c->loop, &c->socket, events)
               : 0;
}

/* ---- the beginning ---- */

void net_connection_init(struct net_connection *c, int fd)
{
    *c = (struct net_connection){.socket = {.fd = fd}, .state = NET_OPEN};
    set_option(c, TCP_NODELAY, 1);
}

void net_connection_dial(struct net_connection *c, const union net_address *address)
{
    socklen_t len = address->any.sa_family == AF_INET ? sizeof address->v4 : sizeof address->v6;
    int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    *c = (struct net_connection){
        .socket = {.fd = fd}, .state = NET_CONNECTING, .error = fd < 0 ? -errno : 0};
    if (fd < 0) {
        return;
    }
    set_option(c, TCP_NODELAY, 1);
    set_option(c, TCP_DEFER_ACCEPT, 1);
    if (connect(fd, &address->any, len) != 0 && errno != EINPROGRESS) {
        c->error = -errno;
    }
}

int net_connection_attach(struct net_connection *c, struct chassis_loop *loop,
                          void (*ready)(struct chassis_socket *socket, unsigned events))
{
    CHASSIS_ASSERT(c->loop == NULL && c->state != NET_CLOSED);
    if (c->error == 0) {
        c->loop = loop;
        c->socket.ready = ready;
        c->error = watch(c);
        c->loop = c->error == 0 ? loop : NULL;
    }
    return c->error;
}

void net_connection_detach(struct net_connection *c)
{
    if (c->loop != NULL) {
        (void)chassis_socket_watch(c->loop, &c->socket, 0);
        c->loop = NULL;
    }
}

void net_connection_limit_unacknowledged(struct net_connection *c, unsigned ms)
{
    set_option(c, TCP_USER_TIMEOUT, (int)ms);
}

void net_connection_limit_unsent(struct net_connection *c, unsigned bytes)
{
    set_option(c, TCP_NOTSENT_LOWAT, (int)bytes);
}

/* The idle time is set last: the kernel then counts the silence so far. */
void net_connection_keep_alive(struct net_connection *c)
{
    const int on = 1;
    if (c->keeps_alive) {
        return;
    }
    c->keeps_alive = true;
    (void)setsockopt(c->socket.fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof on);
    set_option(c, TCP_KEEPINTVL, KEEPALIVE_INTERVAL_S);
    set_option(c, TCP_KEEPCNT, KEEPALIVE_PROBES);
    set_option(c, TCP_KEEPIDLE, KEEPALIVE_IDLE_S);
}

/* ---- writing ---- */

/* The socket becomes readable at the latest when the other side has seen the end. */
static void stop_sending(struct net_connection *c, int error)
{
    c->error = error;
    (void)shutdown(c->socket.fd, SHUT_WR);
}

/* Returns how many bytes are done with. A socket that is still connecting takes none, so the first
 * send also reports how that has ended. */
static size_t send_some(struct net_connection *c, const uint8_t *bytes, size_t len)
{
    if (c->error != 0 || len == 0) {
        return len;
    }
    ssize_t n = send(c->socket.fd, bytes, len, MSG_NOSIGNAL | MSG_DONTWAIT);
    if (n < 0 && errno != EAGAIN && errno != EINTR) {
        stop_sending(c, -errno);
        return len;
    }
    if (n <= 0) {
        return 0;
    }
    if (c->state == NET_CONNECTING) {
        move(c, NET_OPEN);
    }
    c->sent += (size_t)n;
    return (size_t)n;
}

void net_connection_flush(struct net_connection *c)
{
    CHASSIS_ASSERT(c->state != NET_CLOSED);
    if (c->out.len != 0) {
        c->out_begin += send_some(c, c->out.data + c->out_begin, net_connection_unsent(c));
    }
    if (c->out_begin == c->out.len) {
        c->out_begin = c->out.len = 0;
        if (c->out.cap > KEPT_BYTES || c->state == NET_HANDSHAKE) {
            chassis_buf_fini(&c->out);
        }
    }
    (void)watch(c); /* changing a watch cannot fail */
}

void net_connection_write(struct net_connection *c, struct chassis_view bytes)
{
    CHASSIS_ASSERT(c->state == NET_OPEN || c->state == NET_CONNECTING);
    if (c->tls == NULL && c->out.len == 0) {
        size_t n = send_some(c, bytes.data, bytes.len);
        if (n < bytes.len) {
            chassis_buf_append(&c->out, bytes.data + n, bytes.len - n);
            (void)watch(c);
        }
        return;
    }
    if (c->tls == NULL) {
        chassis_buf_append_view(&c->out, bytes);
    } else if (!net_tls_send(c->tls, bytes, &c->out)) {
        stop_sending(c, -EPROTO);
    }
    net_connection_flush(c);
}

void net_connection_want_write(struct net_connection *c, bool wants)
{
    c->wants_write = wants;
    (void)watch(c);
}

uint64_t net_connection_acknowledged(const struct net_connection *c)
{
    int queued = 0;
    bool known = ioctl(c->socket.fd, SIOCOUTQ, &queued) == 0 && (uint64_t)queued <= c->sent;
    return known ? c->sent - (uint64_t)queued : 0;
}

struct net_window net_connection_window(const struct net_connection *c)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    uint64_t acknowledged = net_connection_acknowledged(c);
    (void)getsockopt(c->socket.fd, IPPROTO_TCP, TCP_INFO, &info, &len);
    bool has_window = len > offsetof(struct tcp_info, tcpi_snd_wnd); /* from Linux 5.4 on */
    bool waits = info.tcpi_unacked == 0 || (has_window && info.tcpi_snd_wnd == 0);
    uint64_t end = acknowledged + info.tcpi_snd_wnd;
    return (struct net_window){end, c->sent > end && waits && info.tcpi_probes <= 1};
}

/* TCP_USER_TIMEOUT would also end a connection whose reader only pauses. */
bool net_connection_is_unreachable(const struct net_connection *c)
{
    struct tcp_info info = {0};
    socklen_t len = sizeof info;
    (void)getsockopt(c->socket.fd, IPPROTO_TCP, TCP_INFO, &info, &len);
    return info.tcpi_last_ack_recv >= UNREACHABLE_MS &&
           (info.tcpi_retransmits > 1 || info.tcpi_probes > 1) && !net_connection_window(c).shut;
}

/* ---- reading ---- */

void net_connection_want_read(struct net_connection *c, enum net_reading reading)
{
    c->reading = reading;
    (void)watch(c);
}

static int decrypt(struct net_connection *c, struct chassis_view bytes, struct chassis_buf *to,
                   struct chassis_error *err)
{
    size_t before = c->out.len;
    int rc = net_tls_receive(c->tls, bytes, to, &c->out, err);
    if (c->out.len != before) {
        net_connection_flush(c);
    }
    if (c->state == NET_HANDSHAKE && net_tls_is_open(c->tls)) {
        move(c, NET_OPEN);
        int watched = net_tls_watch(c->tls, c->socket.fd, rc == 0 ? err : NULL);
        return rc != 0 ? rc : watched;
    }
    return rc;
}

int net_connection_start_tls(struct net_connection *c, struct net_tls_context *context, bool server,
                             struct chassis_error *err)
{
    CHASSIS_ASSERT(c->tls == NULL);
    if (c->error != 0) { /* bytes may have come although it never left CONNECTING */
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s", chassis_status_text(c->error));
    }
    int rc = net_tls_new(context, server, &c->tls, err);
    if (rc != 0) {
        return rc;
    }
    move(c, NET_HANDSHAKE);
    if (!server) {
        struct chassis_buf none = {0};
        chassis_buf_reserve(&none, NET_TLS_RECORD_MAX);
        rc = decrypt(c, chassis_view(NULL, 0), &none, err);
        chassis_buf_fini(&none);
    }
    return rc;
}

/* Encrypted bytes are read into the spare room of `to`, behind the room for their plaintext. */
int net_connection_read(struct net_connection *c, struct chassis_buf *to, size_t max,
                        struct chassis_error *err)
{
    CHASSIS_ASSERT(c->state != NET_CLOSED);
    size_t gap = c->tls != NULL ? max + NET_TLS_RECORD_MAX : 0;
    chassis_buf_reserve(to, gap + max);
    uint8_t *room = to->data + to->len + gap;
    ssize_t n = recv(c->socket.fd, room, max, MSG_DONTWAIT);
    c->socket.is_drained = n < 0 ? errno == EAGAIN : n > 0 && (size_t)n < max;
    if (n < 0 && (errno == EAGAIN || errno == EINTR)) {
        /* An ICMP error that arrives within connect() only goes to the error queue, and the socket
         * is reported as failed until that is read. The next SYN ends the attempt. */
        if (c->received == 0) {
            (void)recv(c->socket.fd, room, 0, MSG_ERRQUEUE | MSG_DONTWAIT);
        }
        return 0;
    }
    if (n <= 0) {
        int error = c->error != 0 ? c->error : n < 0 ? -errno : 0;
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "%s",
                                 error != 0 ? chassis_status_text(error)
                                            : "the connection was closed");
    }
    c->received += (size_t)n;
    if (c->state == NET_HALF_CLOSED) {
        return 0;
    }
    if (c->tls != NULL) {
        return decrypt(c, chassis_view(room, (size_t)n), to, err);
    }
    to->len += (size_t)n;
    return 0;
}

/* ---- the end ---- */

void net_connection_shutdown(struct net_connection *c)
{
    move(c, NET_HALF_CLOSED);
    if (c->tls != NULL) {
        net_tls_end(c->tls, &c->out);
        net_connection_flush(c);
    }
    chassis_buf_fini(&c->out);
    c->out_begin = 0;
    net_connection_want_write(c, false);
    (void)shutdown(c->socket.fd, SHUT_WR);
}

void net_connection_reset_on_close(struct net_connection *c, bool resets)
{
    const struct linger linger = {.l_onoff = resets};
    (void)setsockopt(c->socket.fd, SOL_SOCKET, SO_LINGER, &linger, sizeof linger);
}

void net_connection_close(struct net_connection *c)
{
    if (c->state == NET_CLOSED) {
        return;
    }
    move(c, NET_CLOSED);
    net_connection_detach(c);
    net_tls_free(c->tls);
    c->tls = NULL;
    if (c->socket.fd >= 0) {
        close(c->socket.fd);
    }
    chassis_buf_fini(&c->out);
    c->out_begin = 0;
}
