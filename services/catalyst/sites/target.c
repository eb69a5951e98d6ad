#include "catalyst/sites/target.h"

#include <arpa/inet.h>

#include "base/array.h"

/* For gRPC, HTTP and the admin pages. */
static bool is_default_port(unsigned port)
{
    static const struct {
        unsigned grpc, step;
    } services[] = {{2200, 100}, {2220, 100}, {2221, 100}, {2230, 100}, {2240, 100}, {18000, 1}};
    for (size_t i = 0; i < ARRAY_LEN(services); i++) {
        unsigned above = port - services[i].grpc;
        if (above == 0 || above == services[i].step ||
            above == services[i].step + CAT_ADMIN_PORT_STEP) {
            return true;
        }
    }
    return false;
}

static bool is_ip_address(const char *host)
{
    struct in6_addr bytes;
    return inet_pton(AF_INET, host, &bytes) == 1 || inet_pton(AF_INET6, host, &bytes) == 1;
}

int cat_site_target_parse(const char *entry, struct cat_site_target *ret_target,
                          struct chassis_error *err)
{
    struct cat_site_target target = {0};
    size_t len = strcspn(entry, "=");
    if (len < sizeof target.name) {
        memcpy(target.name, entry, len);
    }
    if (entry[len] != '=' || cat_site_name_check("target", target.name, NULL) != 0 ||
        !host_port_parse(entry + len + 1, &target.address) || !is_ip_address(target.address.host)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "'%.100s' is not NAME=IP:PORT, as in ssh=127.0.0.1:22", entry);
    }
    if (is_default_port(target.address.port)) {
        return chassis_error_set(err, CHASSIS_CONFIG,
                                 "'%s' is a port of Draft, which trusts local callers", entry);
    }
    *ret_target = target;
    return 0;
}
