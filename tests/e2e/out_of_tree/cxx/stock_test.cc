#include <chassis/test.h>

void setup(chassis *c);

static void values_are_stored(chassis_test *t)
{
    const char *tea =
        R"({"name":"tea","count":"2","tags":["a",""],"fresh":true,"made":"2030-01-01T00:00:00Z"})";
    chassis_test_request(t, "POST", "/items", tea, 200, tea);
    chassis_test_query(t, "main", "SELECT count FROM items WHERE note IS NULL", R"([{"count":2}])");
}

static void an_exception_fails_the_call_and_rolls_back(chassis_test *t)
{
    chassis_event event{};
    event.type = chassis_view_str("item.delivered");
    event.subject = chassis_view_str("tea");
    chassis_test_event(t, &event);
    chassis_test_call(t, "Add", "{}", CHASSIS_INTERNAL, "uncaught exception");
    chassis_test_call(t, "Delete", R"({"name":"tea"})", CHASSIS_INTERNAL, "uncaught exception");
    chassis_test_call(t, "Delete", R"({"name":"tea","count":"1"})", 0, nullptr);
    chassis_test_advance(t, 1000);
    chassis_test_published(t, "item.deleted", 1);
}

// The next two must fail.
static void any_other_handler_terminates(chassis_test *t)
{
    chassis_test_call(t, "Export", "{}", CHASSIS_INTERNAL, nullptr);
}

static void an_absent_member_is_not_null(chassis_test *t)
{
    chassis_test_request(t, "POST", "/items", R"({"count":"2"})", 200, R"({"note":null})");
}

CHASSIS_TEST_MAIN(setup, values_are_stored, an_exception_fails_the_call_and_rolls_back,
                  any_other_handler_terminates, an_absent_member_is_not_null)
