#include "rpc/peer.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/host_port.h"

static bool host_is_local(const char *host)
{
    struct in_addr a4;
    struct in6_addr a6;
    if (strcmp(host, "localhost") == 0) {
        return true;
    }
    if (inet_pton(AF_INET, host, &a4) == 1) {
        return ntohl(a4.s_addr) >> 24 == 127;
    }
    if (inet_pton(AF_INET6, host, &a6) == 1) {
        return IN6_IS_ADDR_LOOPBACK(&a6) || (IN6_IS_ADDR_V4MAPPED(&a6) && a6.s6_addr[12] == 127);
    }
    return false;
}

bool rpc_peer_is_local(const char *peer_uri)
{
    if (strncmp(peer_uri, "ipv4:", 5) == 0) { /* a transport has written it, so it is canonical */
        return strncmp(peer_uri + 5, "127.", 4) == 0;
    }
    struct host_port peer;
    return host_port_of_peer(peer_uri, &peer) ? host_is_local(peer.host)
                                              : strncmp(peer_uri, "unix", 4) == 0;
}
