/* Changes of groups whose callers are answered early, because full disks hold their commit up. */
#include "rig.h"

#include "streams/streams.h"

static const struct cat_group_config billing = {
    .stream = {(const uint8_t *)"orders", 6},
    .name = {(const uint8_t *)"billing", 7},
    .start = {.kind = CAT_START_EARLIEST},
};
static struct chassis_streams_append *held;
static struct chassis_task report;
static bool holds_next;

/* The journal completes the append in a later iteration. */
__typeof__(chassis_streams_append) __real_chassis_streams_append, __wrap_chassis_streams_append;
int __wrap_chassis_streams_append(struct chassis_streams *streams,
                                  struct chassis_streams_append *append, struct chassis_error *err)
{
    if (holds_next) {
        holds_next = false;
        held = append;
        chassis_defer(w.rig.options.owner, &report);
    }
    return __real_chassis_streams_append(streams, append, err);
}

static void report_twice(struct chassis_task *task)
{
    struct chassis_error err = {0};
    chassis_error_set(&err, CHASSIS_UNAVAILABLE, "not confirmed");
    held->blocked(held, &err);
    held->blocked(held, &err);
}

static int set_up(void **state)
{
    world_init_orders(11, 120000);
    report = (struct chassis_task){.run = report_twice};
    return 0;
}

static void a_new_group_is_made_all_the_same(void **state)
{
    holds_next = true;
    assert_int_equal(make_group(&billing), CHASSIS_UNAVAILABLE);
    world_run(100);
    assert_int_equal(w.rc, CHASSIS_UNAVAILABLE); /* there was no second answer */
    assert_int_equal(join(&a), 0);
    world_restart();
    assert_int_equal(join(&b), 0);
}

static void a_saved_position_stays(void **state)
{
    with(billing);
    publish("e", 5);
    holds_next = true;
    const struct cat_start fourth = {.kind = CAT_START_SEQUENCE, .sequence = 4};
    assert_int_equal(seek_group("orders", "billing", fourth), CHASSIS_UNAVAILABLE);
    world_run(100);
    assert_int_equal(w.rc, CHASSIS_UNAVAILABLE);
    world_crash(true);
    assert_int_equal(group_info("orders", "billing").next_sequence, 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_new_group_is_made_all_the_same, set_up, world_teardown),
        cmocka_unit_test_setup_teardown(a_saved_position_stays, set_up, world_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
