#include "rpc.h"

#include <chassis/http_route.h>

#include "model.h"
#include "rpc/access/guard.h"

static struct chassis_view prefix_of(const struct chassis_call *call)
{
    return chassis_view_str(chassis_http_query(call, "prefix"));
}

static int answer(struct chassis_call *call, struct chassis_txn *txn, struct chassis_error *err)
{
    struct bp_targets_options options = {prefix_of(call), chassis_call_peer(call)->loopback};
    struct chassis_buf body = {0};
    int r = bp_print_targets(txn, &options, &body, err);
    if (r == 0) {
        chassis_http_answer(call, 200, "application/json", chassis_buf_view(&body));
    }
    chassis_buf_fini(&body);
    return r;
}

/* From this node's own state: monitoring is needed most when there is no majority.
 * The list is not filtered by rights, because a target that is left out raises no alert. */
static void get_targets(struct chassis_call *call, const struct chassis_http_request *request)
{
    struct access_need need = {ACCESS_FIND_SERVICES, prefix_of(call), .prefix = true};
    struct chassis_error err = {0};
    if (request->rest[0] != '\0') {
        chassis_call_fail(call, CHASSIS_NOT_FOUND, "the path is /prometheus/targets");
    } else if (access_check(call, &need, &err) != 0) {
        chassis_call_fail_error(call, &err);
    } else {
        replica_read(call, true, answer);
    }
}

void bp_monitoring_setup(struct chassis *c, struct replica *replica)
{
    chassis_with_http_route(c, &(struct chassis_http_route){.method = "GET",
                                                            .path = "/prometheus/targets",
                                                            .access = CHASSIS_ACCESS_PUBLIC,
                                                            .handle = get_targets,
                                                            .data = replica});
}
