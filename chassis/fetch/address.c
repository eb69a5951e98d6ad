/* Which addresses are on the public internet, after IANA's registries of special-purpose addresses
 * (RFC 6890). */
#include <netinet/in.h>

#include "fetch/fetch.h"

struct block {
    uint8_t start[12];
    unsigned bits;
};

static const struct block special_v4[] = {
    {{0}, 8},             /* this network */
    {{10}, 8},            /* private */
    {{100, 64}, 10},      /* shared, behind a carrier's NAT */
    {{127}, 8},           /* loopback */
    {{169, 254}, 16},     /* link-local */
    {{172, 16}, 12},      /* private */
    {{192, 0, 0}, 24},    /* protocol assignments */
    {{192, 0, 2}, 24},    /* documentation */
    {{192, 88, 99}, 24},  /* relays of 6to4 */
    {{192, 168}, 16},     /* private */
    {{198, 18}, 15},      /* benchmarks */
    {{198, 51, 100}, 24}, /* documentation */
    {{203, 0, 113}, 24},  /* documentation */
    {{224}, 3},           /* multicast, reserved, broadcast */
};
/* Their last four bytes are the IPv4 address that is reached. */
static const struct block carriers_of_v4[] = {
    {{[10] = 0xff, 0xff}, 96},   /* mapped */
    {{0, 0x64, 0xff, 0x9b}, 96}, /* NAT64 */
};
static const struct block global_v6[] = {{{0x20}, 3}};
static const struct block special_v6[] = {
    {{0x20, 0x01}, 23},             /* protocol assignments, with Teredo */
    {{0x20, 0x01, 0x0d, 0xb8}, 32}, /* documentation */
    {{0x20, 0x02}, 16},             /* 6to4 */
    {{0x3f, 0xff}, 20},             /* documentation */
};

static bool is_in(const uint8_t *address, const struct block *blocks, size_t n)
{
    for (const struct block *b = blocks; b < blocks + n; b++) {
        unsigned whole = b->bits / 8, rest = b->bits % 8;
        if (memcmp(address, b->start, whole) == 0 &&
            (rest == 0 || (address[whole] ^ b->start[whole]) >> (8 - rest) == 0)) {
            return true;
        }
    }
    return false;
}

#define IS_IN(address, blocks) is_in(address, blocks, sizeof(blocks) / sizeof(blocks)[0])

bool chassis_fetch_is_public(const struct sockaddr *address)
{
    const uint8_t *bytes = (const uint8_t *)address;
    if (address->sa_family == AF_INET) {
        return !IS_IN(bytes + offsetof(struct sockaddr_in, sin_addr), special_v4);
    }
    if (address->sa_family != AF_INET6) {
        return false;
    }
    bytes += offsetof(struct sockaddr_in6, sin6_addr);
    return IS_IN(bytes, carriers_of_v4) ? !IS_IN(bytes + 12, special_v4)
                                        : IS_IN(bytes, global_v6) && !IS_IN(bytes, special_v6);
}
