/* Gives the server one end of a socket pair, as a connection of its public listener. */
#ifndef DRAFT_TESTS_LIB_ADOPT_H
#define DRAFT_TESTS_LIB_ADOPT_H

#include <arpa/inet.h>

#include "http/http1/http1.h"
#include "http/http2/http2.h"

struct adoption {
    struct chassis_http *http;
    struct net_arrival arrival;
    enum net_protocol protocol;
};

static inline int adopt_on_acceptor(void *data)
{
    struct adoption *a = data;
    struct net_listener *l = &a->http->listeners[HTTP_PUBLIC_PORT].net;
    if (a->protocol == NET_HTTP2) {
        http2_adopt(l, &a->arrival);
    } else {
        CHASSIS_ASSERT(http1_adopt(l, &a->arrival));
    }
    return 0;
}

/* The client seems to be at `ipv4`, or with NULL on a Unix socket. */
static inline void adopt_socket_as(struct chassis_http *http, int fd, const char *ipv4,
                                   enum net_protocol protocol)
{
    struct adoption a = {.http = http, .protocol = protocol};
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_port = htons(1)};
    if (ipv4 != NULL) {
        inet_pton(AF_INET, ipv4, &from.sin_addr);
    } else {
        from = (struct sockaddr_in){.sin_family = AF_UNIX};
    }
    memcpy(&a.arrival.address, &from, sizeof from);
    net_connection_init(&a.arrival.connection, fd);
    chassis_loop_call(http->acceptor.loop, adopt_on_acceptor, &a);
}

static inline void adopt_socket(struct chassis_http *http, int fd, const char *ipv4)
{
    adopt_socket_as(http, fd, ipv4, NET_HTTP2);
}

#endif
