/* The zone of registered services: which records answer a question.
 *
 * Threads: any, with an own `random`. Ownership: nothing is kept.
 */
#ifndef BP_DNS_ZONE_H
#define BP_DNS_ZONE_H

#include "base/prng.h"
#include "message.h"

enum { DNS_INSTANCES_MAX = 100 /* in one response */ };

struct dns_instance {
    struct chassis_view service, id;
    struct chassis_view grpc_address, http_address; /* host:port, or empty */
    bool healthy;
};
typedef void (*dns_instance_cb)(const struct dns_instance *instance, void *data);

struct dns_zone {
    const char *name; /* valid, and in lower case */
    uint32_t serial;
    const char *own_address; /* host:port of this server; the port is not used */
    struct chassis_prng *random;
    /* Reports the instances of `service`, and of services whose names end in "." and `service`.
     * Case does not matter. The views must outlive dns_zone_answer. Negative: it failed. */
    int (*each)(const char *service, dns_instance_cb cb, void *cb_data, void *data);
    void *data;
};
/* Adds the records for the response's query, and returns its code. */
enum dns_code dns_zone_answer(const struct dns_zone *zone, struct dns_response *response);

#endif
