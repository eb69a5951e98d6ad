#include "base/network.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "base/view.h"

bool ip_network_parse(const char *text, struct ip_network *ret_network)
{
    struct ip_network network = {0};
    size_t len = strcspn(text, "/");
    if (len >= sizeof network.address) {
        return false;
    }
    memcpy(network.address, text, len);
    int family = strchr(network.address, ':') != NULL ? AF_INET6 : AF_INET;
    uint64_t all = family == AF_INET6 ? 128 : 32, bits = all;
    uint8_t ip[16] = {0};
    if (inet_pton(family, network.address, ip) != 1 ||
        (text[len] == '/' && !chassis_view_decimal(chassis_view_str(text + len + 1), all, &bits))) {
        return false;
    }
    for (uint64_t bit = bits; bit < all; bit++) {
        ip[bit / 8] &= (uint8_t) ~(0x80U >> bit % 8);
    }
    inet_ntop(family, ip, network.address, sizeof network.address);
    network.bits = (unsigned)bits;
    *ret_network = network;
    return true;
}

bool ip_networks_have(const struct ip_network *networks, size_t n, const char *ip)
{
    for (size_t i = 0; i < n; i++) {
        char text[64];
        struct ip_network around;
        snprintf(text, sizeof text, "%.46s/%u", ip, networks[i].bits);
        if (ip_network_parse(text, &around) && strcmp(around.address, networks[i].address) == 0) {
            return true;
        }
    }
    return false;
}
