/* Informers against a Blueprint that ends streams, falls behind, compacts and comes
 * back as another one. */
#include "platform/informer.h"

#include "os/future.h"
#include "os/os.h"
#include "lib/fake.h"
#include "platform/blueprint.h"
#include "test.h"

#define WATCH "KeyValueService/Watch"

static struct fake *blueprint;

static struct rig {
    struct chassis_client *client;
    struct chassis_executor *loop;
    struct chassis_task start, stop;
    struct informer informer;
    bool processes;
    const char *told; /* what the handlers heard */
    int stopped;      /* atomic */
} rig;

static void put_at(unsigned revision, const char *key)
{
    fake_blueprint_set_revision(blueprint, revision - 1);
    fake_blueprint_put(blueprint, key, "v");
}

static void fall_behind(void)
{
    fake_blueprint_set_revision(blueprint, 11);
    assert_int_equal(fake_send(blueprint, WATCH, "{'kind':'RESYNC','revision':11}"), 1);
}

/* Of the open watch; 0 without one. */
static int watch_start(void)
{
    return fake_open_calls(blueprint, WATCH) != 0
               ? atoi(fake_last(blueprint, WATCH, "startRevision"))
               : 0;
}

static void tell(const char *text)
{
    FAKE_LOCKED(rig.told = test_printf("%s%s", rig.told, text));
}

static void on_begin(void *data)
{
    tell("begin ");
}
static void on_put(void *data, const char *key, struct chassis_view value,
                   const struct informer_meta *meta)
{
    tell(test_printf("%s=%llu ", key, (unsigned long long)meta->revision));
}
static void on_deleted(void *data, const char *key, uint64_t revision)
{
    tell(test_printf("-%s=%llu ", key, (unsigned long long)revision));
}
static void on_end(void *data, uint64_t revision)
{
    tell(test_printf("end(%llu) ", (unsigned long long)revision));
}

static bool told(const char *expected)
{
    bool equal;
    FAKE_LOCKED(equal = strcmp(rig.told, expected) == 0);
    return equal;
}

static void forget(void)
{
    FAKE_LOCKED(rig.told = "");
}

/* Exactly this since the last time. */
static void hear(const char *expected)
{
    test_wait_until(told(expected));
    forget();
}

static void on_process(void *data, const SD(Process) * p)
{
    tell(test_printf("%s%s ", p->pid,
                     p->running_state == SD_RUNNING(PROCESS_DICONNECTED) ? "(down)" : ""));
}

static void run_start(struct chassis_task *task)
{
    static const struct informer_ops ops = {.begin = on_begin,
                                            .put = on_put,
                                            .deleted = on_deleted,
                                            .end = on_end,
                                            .put_process = on_process};
    struct informer_options options = {.client = rig.client,
                                       .executor = rig.loop,
                                       .log = chassis_log_module("test"),
                                       .kind = rig.processes ? NULL : FAKE_TEXT_KIND,
                                       .ops = &ops,
                                       .silence_ms = 600000, /* the fake sends no progress */
                                       .page_size = 2};
    informer_start(&rig.informer, &options);
}

static void run_stop(struct chassis_task *task)
{
    informer_stop(&rig.informer);
    __atomic_store_n(&rig.stopped, 1, __ATOMIC_RELEASE);
}

#define ALL_ABC "begin a=3 b=5 c=7 d=8 e=9 end(10) "

static int set_up(void **state)
{
    memset(&rig, 0, sizeof rig);
    forget();
    blueprint = fake_blueprint_start();
    put_at(3, "a");
    put_at(5, "b");
    put_at(7, "c");
    put_at(8, "d");
    put_at(9, "e");
    fake_blueprint_set_revision(blueprint, 10);
    assert_ok(chassis_os_thread_start("loop", &rig.loop));
    struct chassis_client_options to = {.target = fake_address(blueprint), .executor = rig.loop};
    assert_ok(chassis_client_new(&to, &rig.client, NULL));
    rig.start.run = run_start;
    rig.stop.run = run_stop;
    return 0;
}

static int tear_down(void **state)
{
    chassis_post(rig.loop, &rig.stop);
    test_wait_until(__atomic_load_n(&rig.stopped, __ATOMIC_ACQUIRE) == 1);
    chassis_client_free(rig.client);
    fake_free(blueprint);
    chassis_os_thread_stop(rig.loop);
    return 0;
}

static void follow(void)
{
    chassis_post(rig.loop, &rig.start);
    hear(ALL_ABC);
    test_wait_until(watch_start() == 11);
}

static void all_pages_then_every_change(void **state)
{
    follow();
    fake_blueprint_put(blueprint, "f", "v");
    fake_blueprint_put(blueprint, "a", NULL);
    hear("f=11 -a=12 ");
}

static void a_page_that_fails_begins_the_list_anew(void **state)
{
    fake_script(blueprint, "List", .code = CHASSIS_UNAVAILABLE, .skip = 1, .times = 1);
    chassis_post(rig.loop, &rig.start);
    /* The client may try the page again by itself. */
    test_wait_until(told(ALL_ABC) || told("begin a=3 b=5 " ALL_ABC));
    forget();
    /* The pages' revision is compacted. */
    fake_script(blueprint, "List", .code = CHASSIS_OUT_OF_RANGE, .skip = 1, .times = 1);
    test_wait_until(watch_start() == 11);
    fall_behind();
    hear("begin a=3 b=5 begin a=3 b=5 c=7 d=8 e=9 end(11) ");
}

static void a_restored_blueprint_that_passed_our_revision_is_believed(void **state)
{
    follow();
    fake_blueprint_put(blueprint, "f", "v");
    hear("f=11 ");
    put_at(2, "z"); /* and all later changes are gone */
    fake_blueprint_set_revision(blueprint, 20);
    fake_end(blueprint, WATCH, CHASSIS_UNAVAILABLE);
    hear("begin z=2 end(20) ");
    test_wait_until(watch_start() == 21);
    fake_blueprint_put(blueprint, "g", "v");
    hear("g=21 ");
}

static void who_fell_behind_lists_again(void **state)
{
    follow();
    fall_behind();
    hear("begin a=3 b=5 c=7 d=8 e=9 end(11) ");
    test_wait_until(watch_start() == 12);
}

static void who_was_away_for_too_long_lists_again(void **state)
{
    follow();
    fake_script(blueprint, WATCH, .code = CHASSIS_OUT_OF_RANGE, .times = 1);
    fake_end(blueprint, WATCH, CHASSIS_UNAVAILABLE);
    hear(ALL_ABC);
    test_wait_until(watch_start() == 11);
}

static void a_blueprint_with_other_data_is_believed(void **state)
{
    follow();
    put_at(2, "z"); /* and all later changes are gone */
    fake_blueprint_set_revision(blueprint, 4);
    fake_end(blueprint, WATCH, CHASSIS_UNAVAILABLE);
    hear("begin z=2 end(4) ");
    test_wait_until(watch_start() == 5);
}

#define PROCESSES        "ServiceDiscoveryService/Watch"
#define EVENT(type, pid) "{'type':'" type "','process':{'pid':'" pid "'},'revision':7}\n"
#define SYNCED           "{'type':'SYNCED','revision':9}"

static void processes_come_as_a_list_and_then_as_changes(void **state)
{
    rig.processes = true;
    fake_script(blueprint, PROCESSES, .reply = EVENT("JOINED", "a") EVENT("JOINED", "b") SYNCED);
    chassis_post(rig.loop, &rig.start);
    hear("begin a b end(9) ");
    fake_send(blueprint, PROCESSES, EVENT("CHANGED", "a") EVENT("EXPIRED", "a") EVENT("LEFT", "b"));
    hear("a a(down) -b=7 ");
    fake_send(blueprint, PROCESSES, "{'type':'RESYNC'}\n" EVENT("JOINED", "c") SYNCED);
    hear("begin c end(9) ");
    fake_end(blueprint, PROCESSES, CHASSIS_UNAVAILABLE);
    hear("begin a b end(9) ");
}

#define CHANGED_AT(time) "{'type':'CHANGED','process':{'pid':'a'},'time':'2001-01-01T" time "Z'}\n"

static void take_lag(void *ret_ms)
{
    *(uint64_t *)ret_ms = informer_take_lag_ms(&rig.informer);
}

static void the_lag_of_processes_needs_no_common_clock(void **state)
{
    uint64_t ms;
    rig.processes = true;
    fake_script(blueprint, PROCESSES, .reply = SYNCED);
    chassis_post(rig.loop, &rig.start);
    hear("begin end(9) ");
    fake_send(blueprint, PROCESSES, CHANGED_AT("12:00:00"));
    hear("a ");
    chassis_os_call(rig.loop, take_lag, &ms);
    assert_int_equal(ms, 0);
    fake_send(blueprint, PROCESSES, CHANGED_AT("11:00:00")); /* it has taken an hour longer */
    hear("a ");
    chassis_os_call(rig.loop, take_lag, &ms);
    assert_in_range(ms, 3600000, 3700000);
    chassis_os_call(rig.loop, take_lag, &ms);
    assert_int_equal(ms, 0);
}

static void a_list_of_processes_that_breaks_off_has_no_end(void **state)
{
    rig.processes = true;
    fake_script(blueprint, PROCESSES, .reply = SYNCED);
    fake_script(blueprint, PROCESSES, .reply = EVENT("JOINED", "a"), .finish = true, .times = 1);
    fake_script(blueprint, PROCESSES, .code = CHASSIS_UNAVAILABLE, .times = 2);
    chassis_post(rig.loop, &rig.start);
    hear("begin a begin end(9) ");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(all_pages_then_every_change),
        CASE(a_page_that_fails_begins_the_list_anew),
        CASE(a_restored_blueprint_that_passed_our_revision_is_believed),
        CASE(who_fell_behind_lists_again),
        CASE(who_was_away_for_too_long_lists_again),
        CASE(a_blueprint_with_other_data_is_believed),
        CASE(processes_come_as_a_list_and_then_as_changes),
        CASE(the_lag_of_processes_needs_no_common_clock),
        CASE(a_list_of_processes_that_breaks_off_has_no_end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
