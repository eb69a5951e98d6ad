#include "rpc.h"

#include <chassis/http_route.h>

#include "model.h"

static int answer(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct bp_targets_options options = {.with_loopback = chassis_call_peer(call)->loopback};
    struct chassis_buf body = {0};
    int r = bp_print_targets(txn, &options, &body, err);
    if (r == 0) {
        chassis_http_answer(call, 200, "application/json", chassis_buf_view(&body));
    }
    chassis_buf_fini(&body);
    return r;
}

/* From this node's own state: monitoring is needed most when there is no majority. */
static void get_targets(struct chassis_call *call, const struct chassis_http_request *request)
{
    if (request->rest[0] != '\0') {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "the path is /prometheus/targets");
        return;
    }
    replica_read(call, true, answer);
}

void bp_monitoring_setup(struct chassis *c, struct replica *replica)
{
    chassis_with_http_route(c, &(struct chassis_http_route){.method = "GET",
                                                            .path = "/prometheus/targets",
                                                            .access = CHASSIS_ACCESS_PUBLIC,
                                                            .handle = get_targets,
                                                            .data = replica});
}
