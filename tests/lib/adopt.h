/* Gives the server of HTTP/2 one end of a socket pair, as a connection of its public listener. */
#ifndef DRAFT_TESTS_LIB_ADOPT_H
#define DRAFT_TESTS_LIB_ADOPT_H

#include <arpa/inet.h>

#include "http/http2/http2.h"

struct adoption {
    struct chassis_http *http;
    struct net_arrival arrival;
};

static inline int adopt_on_acceptor(void *data)
{
    struct adoption *a = data;
    http2_adopt(&a->http->listeners[HTTP_PUBLIC_PORT].net, &a->arrival);
    return 0;
}

/* The client seems to be at `ipv4`. */
static inline void adopt_socket(struct chassis_http *http, int fd, const char *ipv4)
{
    struct adoption a = {.http = http};
    struct sockaddr_in from = {.sin_family = AF_INET, .sin_port = htons(1)};
    inet_pton(AF_INET, ipv4, &from.sin_addr);
    memcpy(&a.arrival.address, &from, sizeof from);
    net_connection_init(&a.arrival.connection, fd);
    chassis_loop_call(http->acceptor.loop, adopt_on_acceptor, &a);
}

#endif
