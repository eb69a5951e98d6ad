#include "net/bind.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netdb.h>
#include <string.h>
#include <unistd.h>

#include "base/fault.h"
#include "base/host_port.h"
#include "base/unix_address.h"
#include "net/unix_socket.h"

/* `port` 0 is any free one, and is replaced. */
static int bind_listen(const struct addrinfo *info, uint16_t *port)
{
    int fd = socket(info->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -errno;
    }
    union {
        struct sockaddr any;
        struct sockaddr_in in;
        struct sockaddr_in6 in6;
    } at;
    int one = 1, zero = 0;
    memcpy(&at, info->ai_addr, info->ai_addrlen);
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (info->ai_family == AF_INET6) {
        setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &zero, sizeof zero);
        at.in6.sin6_port = htons(*port);
    } else {
        at.in.sin_port = htons(*port);
    }
    socklen_t len = sizeof at;
    errno = 0;
    if (CHASSIS_FAULT("net.bind") || bind(fd, &at.any, info->ai_addrlen) != 0 ||
        listen(fd, SOMAXCONN) != 0 || getsockname(fd, &at.any, &len) != 0) {
        int rc = errno != 0 ? -errno : -EADDRINUSE;
        close(fd);
        return rc;
    }
    *port = host_port_of_socket(&at.any).port;
    return fd;
}

static bool is_not_here(int rc)
{
    return rc == -EAFNOSUPPORT || rc == -EADDRNOTAVAIL;
}

static bool is_wildcard(const struct addrinfo *info)
{
    const void *at = info->ai_addr;
    return info->ai_family == AF_INET
               ? ((const struct sockaddr_in *)at)->sin_addr.s_addr == INADDR_ANY
               : IN6_IS_ADDR_UNSPECIFIED(&((const struct sockaddr_in6 *)at)->sin6_addr);
}

/* Either wildcard means both families. */
static int bind_address(const struct addrinfo *info, uint16_t *port)
{
    if (info->ai_family != AF_INET || !is_wildcard(info)) {
        return bind_listen(info, port);
    }
    struct sockaddr_in6 any = {.sin6_family = AF_INET6};
    struct addrinfo both = {
        .ai_family = AF_INET6, .ai_addr = (void *)&any, .ai_addrlen = sizeof any};
    int rc = bind_listen(&both, port);
    return is_not_here(rc) ? bind_listen(info, port) : rc;
}

/* /etc/hosts may name an address twice. */
static bool is_covered(const struct addrinfo *first, const struct addrinfo *info)
{
    for (const struct addrinfo *it = first; it != info; it = it->ai_next) {
        if (is_wildcard(it) || (it->ai_addrlen == info->ai_addrlen &&
                                memcmp(it->ai_addr, info->ai_addr, it->ai_addrlen) == 0)) {
            return true;
        }
    }
    return false;
}

/* The number of sockets. An address that this machine does not have is left out. */
static int bind_all(const struct addrinfo *found, uint16_t *port, int ret_fds[NET_SOCKETS_MAX])
{
    int n = 0, rc = -EADDRNOTAVAIL;
    for (const struct addrinfo *it = found; it != NULL && n < NET_SOCKETS_MAX; it = it->ai_next) {
        if (is_covered(found, it)) {
            continue;
        }
        rc = bind_address(it, port);
        if (rc >= 0) {
            ret_fds[n++] = rc;
        } else if (!is_not_here(rc)) {
            while (n > 0) {
                close(ret_fds[--n]);
            }
            break;
        }
    }
    return n != 0 ? n : rc;
}

bool net_is_loopback(const struct sockaddr *address)
{
    if (address->sa_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *)(const void *)address;
        return ntohl(in->sin_addr.s_addr) >> 24 == 127;
    }
    if (address->sa_family != AF_INET6) {
        return address->sa_family == AF_UNIX;
    }
    const struct in6_addr *in6 = &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr;
    return IN6_IS_ADDR_LOOPBACK(in6) || (IN6_IS_ADDR_V4MAPPED(in6) && in6->s6_addr[12] == 127);
}

static int bind_ip(const char *address, bool beyond_loopback, struct net_sockets *sockets,
                   struct chassis_error *err)
{
    enum { ATTEMPTS = 8 }; /* a port that is free at the first address may be taken at another */
    struct host_port parts;
    if (!host_port_split(chassis_view_str(address), &parts) || !parts.has_port) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "listen on '%s': not an address of the form host:port", address);
    }
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE | AI_NUMERICSERV};
    struct addrinfo *found = NULL;
    int rc = getaddrinfo(parts.host[0] != '\0' ? parts.host : NULL, "0", &hints, &found);
    if (rc != 0) {
        return chassis_error_set(err, rc == EAI_NONAME ? CHASSIS_CONFIG : CHASSIS_UNAVAILABLE,
                                 "listen on '%s': %s", address, gai_strerror(rc));
    }
    for (const struct addrinfo *it = found; it != NULL; it = it->ai_next) {
        sockets->local = sockets->local && net_is_loopback(it->ai_addr);
    }
    if (!sockets->local && !beyond_loopback) {
        freeaddrinfo(found);
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "listen on '%s': others could reach it in plaintext; give TLS "
                                 "files, bind to 127.0.0.1, or allow plaintext beyond loopback",
                                 address);
    }
    int attempts = parts.port == 0 && found->ai_next != NULL ? ATTEMPTS : 1;
    do {
        sockets->port = parts.port;
        rc = bind_all(found, &sockets->port, sockets->fds);
    } while (rc == -EADDRINUSE && --attempts > 0);
    freeaddrinfo(found);
    sockets->n = rc > 0 ? (unsigned)rc : 0;
    return rc > 0 ? 0 : chassis_error_code(err, rc, "listen on '%s'", address);
}

int net_bind(const char *address, bool beyond_loopback, struct net_sockets *ret_sockets,
             struct chassis_error *err)
{
    struct net_sockets sockets = {.n = 1, .local = true};
    bool abstract = strncmp(address, "unix-abstract:", 14) == 0;
    const char *name = abstract ? address + 14 : unix_address_path(address);
    if (name != NULL) {
        sockets.fds[0] = net_unix_listen(name, abstract, err);
        if (sockets.fds[0] < 0) {
            chassis_error_wrap(err, "listen on '%s'", address);
            return sockets.fds[0];
        }
    } else {
        int rc = bind_ip(address, beyond_loopback, &sockets, err);
        if (rc != 0) {
            return rc;
        }
    }
    *ret_sockets = sockets;
    return 0;
}
