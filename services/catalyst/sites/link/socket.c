#include "catalyst/sites/link/socket.h"

#include <stdio.h>

enum {
    READ_BYTES = 32 << 10,
    UNSENT_BYTES = 4 << 10, /* in the kernel, so that a call waits behind little on a slow link */
    UNACKNOWLEDGED_MS = 60000,
    HANDSHAKE_BYTES_MAX = 8 << 10,
};

static bool is_closed(const struct cat_socket *s)
{
    return s->connection.state == NET_CLOSED;
}

static void close_transport(struct cat_transport *transport, const char *why)
{
    struct cat_socket *s = chassis_container_of(transport, struct cat_socket, transport);
    s->link = NULL;
    net_connection_close(&s->connection);
    if (s->closing != NULL) {
        snprintf(s->closing, CAT_LINK_TEXT_SIZE, "%s", why);
    } else {
        s->ops->closed(s, why);
    }
}

void cat_socket_close(struct cat_socket *s, const char *why)
{
    if (s->link != NULL) {
        cat_link_lost(s->link, why);
    } else if (!is_closed(s)) {
        close_transport(&s->transport, why);
    }
}

bool cat_socket_write(struct cat_socket *s, struct chassis_view bytes)
{
    net_connection_write(&s->connection, bytes);
    s->blocked = net_connection_unsent(&s->connection) != 0;
    return !s->blocked;
}

static bool write_transport(struct cat_transport *transport, struct chassis_view bytes)
{
    return cat_socket_write(chassis_container_of(transport, struct cat_socket, transport), bytes);
}

static void receive(struct cat_socket *s)
{
    struct net_connection *c = &s->connection;
    struct chassis_error err = {0};
    uint64_t before = c->received;
    chassis_buf_clear(s->scratch);
    int rc = net_connection_read(c, s->scratch, READ_BYTES, &err);
    if (rc == 0 && !s->opened && c->state == NET_OPEN) {
        s->opened = true;
        s->ops->opened(s);
    }
    if (s->opened && !is_closed(s) && c->received != before) {
        if (s->link != NULL) {
            cat_link_received(s->link, chassis_buf_view(s->scratch));
        } else {
            s->ops->received(s, chassis_buf_view(s->scratch));
        }
    }
    if (rc != 0) {
        cat_socket_close(s, chassis_error_text(&err));
    } else if (!s->opened && c->received > HANDSHAKE_BYTES_MAX) {
        cat_socket_close(s, "the handshake of TLS is too long");
    }
}

/* A peer that provokes answers of TLS and does not read them would fill `out`. */
static void check_unsent(struct cat_socket *s)
{
    if (!is_closed(s) && net_connection_unsent(&s->connection) > 16 * NET_TLS_RECORD_MAX) {
        cat_socket_close(s, "the other end does not read");
    }
}

static void on_ready(struct chassis_socket *socket, unsigned events)
{
    struct cat_socket *s = chassis_container_of(socket, struct cat_socket, connection.socket);
    char why[CAT_LINK_TEXT_SIZE] = "";
    s->closing = why;
    if ((events & CHASSIS_SOCKET_WRITE) != 0) {
        net_connection_flush(&s->connection);
    }
    if ((events & CHASSIS_SOCKET_READ) != 0) {
        receive(s);
        check_unsent(s);
    }
    if (!is_closed(s) && s->blocked && net_connection_unsent(&s->connection) == 0) {
        s->blocked = false;
        if (s->link != NULL) {
            cat_link_writable(s->link);
        } else {
            s->ops->writable(s);
        }
    }
    s->closing = NULL;
    if (is_closed(s)) {
        s->ops->closed(s, why);
    }
}

void cat_socket_pause(struct cat_socket *s, bool paused)
{
    struct net_connection *c = &s->connection;
    if (paused) {
        net_connection_detach(c);
    } else if (c->loop == NULL && net_connection_attach(c, s->loop, on_ready) != 0) {
        cat_socket_close(s, chassis_status_text(c->error));
    }
}

static void pause_transport(struct cat_transport *transport, bool paused)
{
    cat_socket_pause(chassis_container_of(transport, struct cat_socket, transport), paused);
}

void cat_socket_start(struct cat_socket *s, struct chassis_loop *loop, struct net_tls_context *tls,
                      bool server)
{
    static const struct cat_transport_ops ops = {write_transport, close_transport, pause_transport};
    struct net_connection *c = &s->connection;
    struct chassis_error err = {0};
    s->transport.ops = &ops;
    s->loop = loop;
    net_connection_limit_unsent(c, UNSENT_BYTES);
    net_connection_limit_unacknowledged(c, UNACKNOWLEDGED_MS);
    net_connection_attach(c, loop, on_ready); /* the next call reports a failure */
    if (net_connection_start_tls(c, tls, server, &err) != 0) {
        cat_socket_close(s, chassis_error_text(&err));
    }
}
