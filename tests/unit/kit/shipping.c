#include "shipping.h"

const struct chassis_subscribe_options shipping_group = {.group = "shipping"};
unsigned placed, cancelled;

int count(const struct chassis_event *event, void *counter)
{
    ++*(unsigned *)counter;
    return 0;
}

void setup(struct chassis *c)
{
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_subscription(c, "catalyst", "order.placed", &shipping_group, count, &placed);
    chassis_with_subscription(c, "catalyst", "order.cancelled", &shipping_group, count, &cancelled);
}

int main(int argc, char **argv)
{
    struct chassis *c = chassis_new("shipping", argc, argv);
    setup(c);
    return chassis_run(c);
}
