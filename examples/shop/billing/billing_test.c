#include <chassis/test.h>
#include <draft/extensions/v1/extensions.chassis.h>

void setup(struct chassis *c);

#define CHARGE "{\"orderId\":\"1\",\"amount\":{\"currency\":\"EUR\",\"cents\":900}}"

static void an_order_is_charged_once(struct chassis_test *t)
{
    chassis_test_caller(t, CHASSIS_ACCESS_SERVICE, NULL);
    chassis_test_call(t, "Charge", CHARGE, 0, "{\"repeatedCharge\":false}");
    chassis_test_call(t, "Charge", CHARGE, 0, "{\"repeatedCharge\":true}");
}

static void a_new_limit_counts_without_a_restart(struct chassis_test *t)
{
    google_Int64Value *limit = google_Int64Value(.value = 500);
    chassis_test_equal(
        t, chassis_record_set(chassis_test_chassis(t), "billing/limit", limit, NULL, NULL, NULL),
        0);
    chassis_test_advance(t, 100);
    chassis_test_caller(t, CHASSIS_ACCESS_SERVICE, NULL);
    chassis_test_call(t, "Charge", CHARGE, CHASSIS_FAILED_PRECONDITION, "the limit is 500");
}

static void an_event_that_comes_twice_gets_one_invoice(struct chassis_test *t)
{
    struct chassis_event placed = {.id = chassis_view_str("1"),
                                   .type = chassis_view_str("order.placed"),
                                   .data = chassis_view_str("{\"id\":\"1\"}")};
    chassis_test_answer(t, "draco", &extensions_extension_service_get_method, "{}");
    chassis_test_answer(t, "draco", &extensions_execution_service_create_method,
                        "{\"executionId\":\"e\",\"status\":\"Succeeded\"}");
    chassis_test_event(t, &placed);
    chassis_test_event(t, &placed);
    chassis_test_advance(t, 2000);
    chassis_test_match(t, chassis_test_published(t, "invoice.ready", 1), "{}");
}

CHASSIS_TEST_MAIN(setup, an_order_is_charged_once, a_new_limit_counts_without_a_restart,
                  an_event_that_comes_twice_gets_one_invoice)
