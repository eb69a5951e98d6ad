#include <chassis/test.h>

int kit, fakes_open; /* also names inside the kit */

static void setup(struct chassis *c)
{
    chassis_with_broker(c, &chassis_broker_catalyst);
}

static void it_publishes(struct chassis_test *t)
{
    struct chassis_broker *broker = chassis_broker(chassis_test_chassis(t), "catalyst");
    struct chassis_event event = {.type = chassis_view_str("hello")};
    chassis_test_equal(t, chassis_publish_wait(broker, &event, NULL, 0, NULL), 0);
    chassis_test_published(t, "hello", 1);
}

CHASSIS_TEST_MAIN(setup, it_publishes)
