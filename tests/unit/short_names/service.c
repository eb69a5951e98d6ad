/* Run, and the event of that name, call the function that the test has chosen. */
#include <edges.chassis.h>

int (*chosen)(struct chassis_call *call, edges_Item *res, struct chassis_error *err);
struct chassis_client *other;

static int run(struct chassis_call *call, const edges_Item *req, edges_Item *res,
               struct chassis_error *err)
{
    return chosen(call, res, err);
}

static int consume(const struct chassis_event *event, void *data, struct chassis_error *err)
{
    return chosen(chassis_current(), edges_Item(), err);
}

void setup(struct chassis *c)
{
    static const struct edges_functions functions = {.run = run};
    static const struct chassis_subscribe_options group = {.group = "runs", .deliveries = 1};
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_consumer(c, "run", &group, consume, NULL);
    other = chassis_target(c, "other");
    chassis_database(c, "main");
    chassis_with_rpc_handler(c, edges_service_from(&functions, c));
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("edges", argc, argv);
    setup(c);
    return chassis_run(c);
}
