/* Devices above the real broker and journal on a simulated machine. */
#include "tests/unit/catalyst_groups/rig.h"

#include "catalyst/devices/internal.h"

static struct cat_devices *all;
static uint64_t stored;
static size_t commands;
static bool enforced;

static bool has_rules(void *data)
{
    return enforced;
}

static void no_filter(const char *subject, struct chassis_buf *out)
{
}

static void on_added(void *data, int status, const struct chassis_error *err)
{
    assert_int_equal(status, 0);
}

static void open_and_add(void *data)
{
    struct cat_devices_options options = {w.broker,
                                          w.groups,
                                          w.rig.options.owner,
                                          chassis_log_module("devices"),
                                          no_filter,
                                          has_rules,
                                          NULL,
                                          NULL};
    assert_int_equal(cat_devices_open(&options, &all, NULL), 0);
    if (all->n == 0) {
        cat_device_add(all, "d", "", on_added, NULL);
    }
}

static void free_after_a_crash(void)
{
    chassis_buf_fini(&all->sorted[0]->keys);
    free(all->sorted[0]);
    free(all->sorted);
    free(all);
}

static void on_reply(struct cat_exchange *x, const struct cat_device_reply *reply,
                     const struct chassis_error *err)
{
    stored = reply->stored;
    commands = reply->n_commands;
}

static void send_two(void *data)
{
    static struct cat_device_event events[2];
    static struct cat_exchange x;
    events[0] = (struct cat_device_event){.sequence = 1, .type = V("fast")};
    events[1] = (struct cat_device_event){.sequence = 2, .type = V("slow")};
    x = (struct cat_exchange){
        .identity = {"d", 1}, .n_events = 2, .events = events, .done = on_reply};
    stored = 0;
    cat_exchange_start(all, &x);
}

static bool one_is_stored(void *data)
{
    return stream_info("fast").events == 1;
}

static void call_and_run(void (*fn)(void *data))
{
    chassis_sim_call(w.rig.options.owner, fn, all);
    world_run(500);
}

static void a_checkpoint_between_two_streams_of_one_request_misses_no_event(void **state)
{
    struct cat_selection rule = {.type = V("fast")};
    world_init(1);
    assert_int_equal(make_stream(&(struct cat_stream_config){
                         .name = V("fast"), .durability = CAT_MEMORY, .takes = {&rule, 1}}),
                     0);
    call_and_run(open_and_add);
    chassis_sim_call(w.rig.options.owner, send_two, NULL);
    assert_true(chassis_sim_run(w.rig.sim, CHASSIS_NS_PER_S, one_is_stored, NULL));
    assert_int_equal(stored, 0);
    call_and_run(cat_devices_checkpoint);
    assert_int_equal(stored, 2);

    world_crash(false);
    free_after_a_crash();
    call_and_run(open_and_add);
    assert_int_equal(all->sorted[0]->row.stored, 2);
    call_and_run(send_two);
    assert_int_equal(stored, 2);
    assert_int_equal(stream_info("fast").events, 1);
    world_fini();
    free_after_a_crash();
}

static void ask_for_commands(void *data)
{
    static struct cat_exchange x;
    x = (struct cat_exchange){.identity = {"d", 1}, .commands_max = 4, .done = on_reply};
    cat_exchange_start(all, &x);
}

static void on_closed(void *data)
{
}

static void close_devices(void *data)
{
    cat_devices_close(all, on_closed, NULL);
}

static void under_access_rules_a_device_gets_no_dead_letter_of_a_change(void **state)
{
    world_init_orders(1, 0);
    assert_ok(make_stream(&(struct cat_stream_config){.name = V("commands")}));
    call_and_run(open_and_add);
    with((struct cat_group_config){
        .stream = V("orders"), .name = V("billing"), .dead_letter_stream = V("commands")});
    join_as(&a, ANSWER_TERM);
    assert_ok(publish("order", 1));
    w.type = "draft.blueprint.record.put";
    assert_ok(publish("change", 1));
    world_run(1500);
    call_and_run(ask_for_commands);
    assert_int_equal(commands, 2);
    enforced = true;
    call_and_run(ask_for_commands);
    assert_int_equal(commands, 1);
    call_and_run(close_devices);
    world_fini();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_checkpoint_between_two_streams_of_one_request_misses_no_event),
        cmocka_unit_test(under_access_rules_a_device_gets_no_dead_letter_of_a_change),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
