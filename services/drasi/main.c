/* Drasi: continuous queries over changing data. */
#include "drasi/rpc/rpc.h"
#include "drasi/web/web.h"
#include "runtime/runtime.h"

static void setup(struct chassis *c, struct replica *replica)
{
    chassis_runtime_with_platform_service(c, "2240");
    chassis_runtime_with_http_offset(c, 100);
    chassis_with_broker(c, &chassis_broker_catalyst);
    drs_node_setup(drs_node_of(replica), c);
    drs_grpc_setup(c, replica);
    drs_original_setup(c, replica);
    drs_rest_setup(c, replica);
    drs_web_add(c);
    chassis_register(c, "drasi", NULL, 0);
}

int main(int argc, char **argv)
{
    static struct drs_node node;
    drs_node_init(&node);
    int code = replica_main(&node.replica, argc, argv, setup);
    drs_node_fini(&node);
    return code;
}
