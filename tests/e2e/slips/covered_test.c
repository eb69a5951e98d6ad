/* The tests of covered.c. None has a pattern, so only the kit can fail them. */
#include "slips.h"

#include <chassis/test.h>

void setup(struct chassis *c);

static void call_with(struct chassis_test *t, const char *slip)
{
    chassis_test_answer(t, "till", &till_mirror_method, "{}");
    chassis_test_call(t, "Slip", chassis_test_format(t, "{\"slip\":\"%s\"}", slip), 0, NULL);
}

static void dead_text_in_item(struct chassis_test *t)
{
    call_with(t, "item");
}

static void dead_list_in_request(struct chassis_test *t)
{
    call_with(t, "request");
}

static void living_variables(struct chassis_test *t)
{
    call_with(t, "none");
}

CHASSIS_TEST_MAIN(setup, dead_text_in_item, dead_list_in_request, living_variables)
