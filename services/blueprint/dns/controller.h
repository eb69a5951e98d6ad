/* Blueprint's DNS port. It answers from this node's store, so it needs no leader.
 *
 * Threads: start and stop on any. The port has a loop of its own, so that queries cannot delay
 * consensus. Ownership: caller's memory, zeroed. The registry must outlive it.
 */
#ifndef BP_DNS_CONTROLLER_H
#define BP_DNS_CONTROLLER_H

#include "../service_discovery/controller.h"
#include "zone.h"

#define BP_DNS_KEYS(KEY)                                                                           \
    KEY(port, INT, "blueprint.dns.port", "0", "Port of DNS, for UDP and TCP; 0 = off.", .min = 0,  \
        .max = 65535)                                                                              \
    KEY(address, STRING, "blueprint.dns.address", NULL,                                            \
        "IP address that DNS listens on; default: service.network.bind_address.")                  \
    KEY(zone, STRING, "blueprint.dns.zone", "draft", "Domain of the names of services.")           \
    KEY(ttl_ms, DURATION, "blueprint.dns.ttl", "5s",                                               \
        "How long others may keep an answer, rounded down to seconds.", .min = 0, .max = 86400000)

struct bp_dns_options {
    CONFIG_FIELDS(BP_DNS_KEYS)
    struct chassis_server *server; /* whose access rules count; NULL = none */
};
extern const struct chassis_config_key bp_dns_config[]; /* fills the options */

struct bp_dns {
    struct bp_dns_options options;
    struct bp_sd *sd;
    char zone[DNS_NAME_SIZE];
    struct chassis_loop *loop; /* NULL: off */
    struct chassis_port *port;
    struct chassis_prng random;
    struct chassis_counter *responses[DNS_BADVERS + 1]; /* by code */
};

/* CHASSIS_CONFIG for an address or a zone that the start would refuse. */
int bp_dns_validate(const struct bp_dns_options *options, struct chassis_error *err);
/* CHASSIS_CONFIG for a zone that is no domain. Does nothing while the port is 0. */
int bp_dns_start(struct bp_dns *dns, const struct bp_dns_options *options, struct bp_sd *sd,
                 struct chassis_error *err);
void bp_dns_stop(struct bp_dns *dns);

#endif
