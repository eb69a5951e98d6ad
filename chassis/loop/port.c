#include "loop/port.h"

#include <errno.h>
#include <netinet/in.h>
#include <unistd.h>

#include "loop/internal.h"

enum { DATAGRAMS_AT_ONCE = 64, BACKLOG = 128 };

struct chassis_port {
    struct chassis_port_options o;
    int udp;
    uv_poll_t udp_ready;
    uv_tcp_t listener;
    unsigned n_handles;
    struct chassis_list connections; /* the longest idle first */
    unsigned n_connections;
    struct chassis_buf out;
};

struct connection {
    struct chassis_port *port; /* NULL once it closes */
    struct chassis_list link;
    uv_tcp_t tcp;
    uv_timer_t idle;
    uv_write_t write;
    unsigned n_handles;
    struct chassis_buf out;
    size_t len;
    uint8_t in[2 + PORT_MESSAGE_MAX];
};

/* ---- UDP ---- */

/* The answer must leave from the address that was asked, which on a wildcard address the kernel
 * knows only from the request's packet information. libuv's UDP handle does not pass that on. */
static bool answer_datagram(struct chassis_port *p)
{
    uint8_t request[PORT_MESSAGE_MAX];
    struct sockaddr_storage client;
    _Alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
    struct iovec bytes = {request, sizeof request};
    struct msghdr message = {.msg_name = &client,
                             .msg_namelen = sizeof client,
                             .msg_iov = &bytes,
                             .msg_iovlen = 1,
                             .msg_control = control,
                             .msg_controllen = sizeof control};
    ssize_t len = recvmsg(p->udp, &message, 0);
    if (len < 0) {
        return false;
    }
    struct cmsghdr *info = CMSG_FIRSTHDR(&message);
    if (info != NULL && info->cmsg_level == IPPROTO_IP) { /* routing chooses the interface */
        memset(CMSG_DATA(info) + offsetof(struct in_pktinfo, ipi_ifindex), 0, sizeof(int));
    }
    chassis_buf_clear(&p->out);
    p->o.answer(chassis_view(request, (size_t)len), false, &p->out, p->o.data);
    if (p->out.len != 0) {
        bytes = (struct iovec){p->out.data, p->out.len};
        (void)sendmsg(p->udp, &message, 0); /* if it is lost, the client asks again */
    }
    return true;
}

static void on_datagrams(uv_poll_t *ready, int status, int events)
{
    for (unsigned i = 0; i < DATAGRAMS_AT_ONCE && answer_datagram(ready->data); i++) {
    }
}

/* ---- TCP ---- */

static void on_connection_closed(uv_handle_t *handle)
{
    struct connection *c = handle->data;
    if (--c->n_handles == 0) {
        chassis_buf_fini(&c->out);
        free(c);
    }
}

static void close_connection(struct connection *c)
{
    if (c->port != NULL) {
        c->port->n_connections--;
        c->port = NULL;
        chassis_list_remove(&c->link);
        uv_close((uv_handle_t *)&c->tcp, on_connection_closed);
        uv_close((uv_handle_t *)&c->idle, on_connection_closed);
    }
}

static void on_idle(uv_timer_t *timer)
{
    close_connection(timer->data);
}

static void note_activity(struct connection *c)
{
    chassis_list_remove(&c->link);
    chassis_list_append(&c->port->connections, &c->link);
    uv_update_time(c->idle.loop);
    uv_timer_start(&c->idle, on_idle, c->port->o.idle_ms, 0);
}

static void on_room(uv_handle_t *handle, size_t suggested, uv_buf_t *ret_room)
{
    struct connection *c = handle->data;
    *ret_room = uv_buf_init((char *)c->in + c->len, (unsigned)(sizeof c->in - c->len));
}

static void serve(struct connection *c);

static void on_read(uv_stream_t *stream, ssize_t len, const uv_buf_t *room)
{
    struct connection *c = stream->data;
    if (len < 0) {
        close_connection(c);
    } else {
        c->len += (size_t)len;
        serve(c);
    }
}

static void on_written(uv_write_t *write, int status)
{
    struct connection *c = write->data;
    if (status != 0) {
        close_connection(c);
    } else if (c->port != NULL) {
        serve(c);
    }
}

/* Answers the next message, or waits for the rest of it. */
static void serve(struct connection *c)
{
    uv_stream_t *stream = (uv_stream_t *)&c->tcp;
    size_t len = c->len >= 2 ? (size_t)c->in[0] << 8 | c->in[1] : 0;
    if (len > PORT_MESSAGE_MAX) {
        close_connection(c);
        return;
    }
    if (c->len < 2 + len) {
        uv_read_start(stream, on_room, on_read);
        return;
    }
    uv_read_stop(stream);
    note_activity(c);
    chassis_buf_clear(&c->port->out);
    c->port->o.answer(chassis_view(c->in + 2, len), true, &c->port->out, c->port->o.data);
    c->len -= 2 + len;
    memmove(c->in, c->in + 2 + len, c->len);

    struct chassis_view answer = chassis_buf_view(&c->port->out);
    chassis_buf_clear(&c->out);
    chassis_buf_append_byte(&c->out, (uint8_t)(answer.len >> 8));
    chassis_buf_append_byte(&c->out, (uint8_t)answer.len);
    chassis_buf_append_view(&c->out, answer);
    uv_buf_t bytes = uv_buf_init((char *)c->out.data, (unsigned)c->out.len);
    if (answer.len == 0 || uv_write(&c->write, stream, &bytes, 1, on_written) != 0) {
        close_connection(c);
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct chassis_port *p = listener->data;
    if (status != 0) {
        return;
    }
    if (p->n_connections == PORT_CONNECTIONS_MAX) {
        close_connection(chassis_list_entry(p->connections.next, struct connection, link));
    }
    struct connection *c = chassis_base_zalloc(sizeof *c);
    c->port = p;
    c->n_handles = 2;
    p->n_connections++;
    chassis_list_init(&c->link);
    uv_tcp_init(listener->loop, &c->tcp);
    uv_timer_init(listener->loop, &c->idle);
    c->tcp.data = c->idle.data = c->write.data = c;
    note_activity(c);
    if (uv_accept(listener, (uv_stream_t *)&c->tcp) != 0) {
        close_connection(c);
        return;
    }
    uv_tcp_nodelay(&c->tcp, 1);
    serve(c);
}

/* ---- opening and closing ---- */

static void on_port_closed(uv_handle_t *handle)
{
    struct chassis_port *p = handle->data;
    if (--p->n_handles == 0) {
        close(p->udp);
        chassis_buf_fini(&p->out);
        free(p);
    }
}

void chassis_port_close(struct chassis_port *p)
{
    chassis_list_foreach_safe (link, &p->connections) {
        close_connection(chassis_list_entry(link, struct connection, link));
    }
    uv_close((uv_handle_t *)&p->udp_ready, on_port_closed);
    uv_close((uv_handle_t *)&p->listener, on_port_closed);
}

/* A descriptor, or -errno. */
static int open_udp(const struct sockaddr *address)
{
    const bool v6 = address->sa_family == AF_INET6;
    const int on = 1;
    int fd = socket(address->sa_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    if (setsockopt(fd, v6 ? IPPROTO_IPV6 : IPPROTO_IP, v6 ? IPV6_RECVPKTINFO : IP_PKTINFO, &on,
                   sizeof on) != 0 ||
        bind(fd, address, v6 ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in)) != 0) {
        int rc = -errno;
        close(fd);
        return rc;
    }
    return fd;
}

int chassis_port_open(struct chassis_loop *loop, const struct chassis_port_options *o,
                      struct chassis_port **ret_port, struct chassis_error *err)
{
    CHASSIS_ASSERT(chassis_is_current(&loop->executor));
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address;
    const char *host = strcmp(o->host, "localhost") == 0 ? "127.0.0.1" : o->host;
    if (uv_ip4_addr(host, o->port, &address.v4) != 0 &&
        uv_ip6_addr(host, o->port, &address.v6) != 0) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "'%s' is not an IP address", host);
    }
    int udp = open_udp(&address.any);
    if (udp < 0) {
        return chassis_error_code(err, udp, "listen on UDP port %u of %s", o->port, host);
    }
    struct chassis_port *p = chassis_base_zalloc(sizeof *p);
    *p = (struct chassis_port){.o = *o, .udp = udp, .n_handles = 2};
    chassis_list_init(&p->connections);
    uv_poll_init(&loop->uv, &p->udp_ready, udp);
    uv_tcp_init(&loop->uv, &p->listener);
    p->udp_ready.data = p->listener.data = p;
    int rc = uv_tcp_bind(&p->listener, &address.any, 0);
    rc = rc == 0 ? uv_listen((uv_stream_t *)&p->listener, BACKLOG, on_connection) : rc;
    rc = rc == 0 ? uv_poll_start(&p->udp_ready, UV_READABLE, on_datagrams) : rc;
    if (rc != 0) {
        chassis_port_close(p);
        return chassis_error_code(err, rc, "listen on TCP port %u of %s", o->port, host);
    }
    *ret_port = p;
    return 0;
}
