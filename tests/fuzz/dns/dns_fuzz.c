/* Any bytes get no response, or one that fits a datagram and has the query's id. */
#include "base/assert.h"
#include "blueprint/dns/zone.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int many(const char *service, dns_instance_cb cb, void *cb_data, void *data)
{
    static const char *const addresses[] = {"10.0.0.1:1", "[fd00::1]:2", "db.example:3", "a b:4",
                                            ""};
    for (size_t i = 0; i < DNS_INSTANCES_MAX + 20; i++) {
        cb(&(struct dns_instance){chassis_view_str("shop"), chassis_view_str("i"),
                                  chassis_view_str(addresses[i % 5]),
                                  chassis_view_str(addresses[i / 5 % 5]), true},
           cb_data);
    }
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct chassis_prng random;
    struct dns_query query;
    struct dns_response response;
    struct chassis_buf out = {0};
    const struct dns_zone zone = {"draft", 1, "10.0.0.9:2221", &random, many, NULL};
    chassis_prng_init(&random, size);
    if (dns_query_read(chassis_view(data, size), &query)) {
        dns_response_begin(&response, &query, false, 5, &out);
        dns_response_end(&response, query.code != DNS_NOERROR ? query.code
                                                              : dns_zone_answer(&zone, &response));
        CHASSIS_ASSERT(out.len <= (query.udp_bytes != 0 ? query.udp_bytes : 512u));
        CHASSIS_ASSERT(out.data[0] == data[0] && out.data[1] == data[1]);
        CHASSIS_ASSERT(!dns_query_read(chassis_buf_view(&out), &query)); /* no endless exchange */
    }
    chassis_buf_fini(&out);
    return 0;
}
