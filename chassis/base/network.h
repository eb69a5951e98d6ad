/* IP networks: "10.0.0.0/8", "fd00::/8", or a single address.
 *
 * Threads: any. */
#ifndef CHASSIS_BASE_NETWORK_H
#define CHASSIS_BASE_NETWORK_H

#include <stdbool.h>
#include <stddef.h>

struct ip_network {
    char address[46]; /* in its shortest form, without the bits of a host */
    unsigned bits;
};
bool ip_network_parse(const char *text, struct ip_network *ret_network);
/* False too if `ip` is no IP address. */
bool ip_networks_have(const struct ip_network *networks, size_t n, const char *ip);

#endif
