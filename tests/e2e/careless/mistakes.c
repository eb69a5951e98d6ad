/* Tests that must fail. ../chassis/crashes.py reads what they print. */
#include <chassis/test.h>

void setup_with_events(struct chassis *chassis);

static void null(struct chassis_test *t)
{
    chassis_test_call(t, "Make", "{\"mistake\":\"null\"}", 0, NULL);
}

static void event(struct chassis_test *t)
{
    chassis_test_event(t, &(struct chassis_event){.type = chassis_view_str("order.placed")});
    chassis_test_advance(t, 1000);
}

static void after_the_reply(struct chassis_test *t)
{
    chassis_test_call(t, "Make", "{\"mistake\":\"keep\",\"text\":\"Ann\"}", 0, NULL);
    chassis_test_advance(t, 1000);
    chassis_test_call(t, "Make", "{\"mistake\":\"use\",\"text\":\"Ann\"}", 0, NULL);
}

static void local(struct chassis_test *t)
{
    chassis_test_call(t, "Make", "{\"mistake\":\"local\",\"parts\":[{},{}]}", 0, NULL);
}

CHASSIS_TEST_MAIN(setup_with_events, null, event, after_the_reply, local)
