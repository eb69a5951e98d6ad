/* Who waits until nobody is sent to any more, and how proxies are told apart. */
#include "fuse/control_plane/proxies.h"
#include "testing/sim.h"
#include "test.h"

struct fake {
    struct fuse_proxy proxy;
    bool settled;
};

static struct rig {
    struct chassis_sim *sim;
    struct chassis_executor *loop;
    struct fuse_proxies proxies;
    struct fake a, b, c;
    int answers, yes; /* of those who wait */
} rig;

static bool settled(struct fuse_proxy *proxy)
{
    return chassis_container_of(proxy, struct fake, proxy)->settled;
}
static const struct fuse_proxy_ops ops = {.settled = settled};

static void on_done(bool is_settled, void *data)
{
    rig.answers++;
    rig.yes += is_settled;
}

static void init(void *data)
{
    fuse_proxies_init(&rig.proxies, rig.loop);
    rig.a.proxy.ops = rig.b.proxy.ops = rig.c.proxy.ops = &ops;
    fuse_proxies_add(&rig.proxies, &rig.a.proxy, "envoy");
    fuse_proxies_add(&rig.proxies, &rig.b.proxy, "envoy");
}

static int set_up(void **state)
{
    memset(&rig, 0, sizeof rig);
    rig.sim = chassis_sim_new(1);
    rig.loop = chassis_sim_executor(chassis_sim_host_new(rig.sim, "host"), "loop", 0);
    chassis_sim_call(rig.loop, init, NULL);
    return 0;
}

static void fini(void *data)
{
    fuse_proxies_fini(&rig.proxies);
}

static int tear_down(void **state)
{
    chassis_sim_call(rig.loop, fini, NULL);
    chassis_sim_free(rig.sim);
    return 0;
}

static void await(void *data)
{
    fuse_proxies_await(&rig.proxies, 1000, on_done, NULL);
    assert_int_equal(rig.answers, 0);
}
static void moved(void *data)
{
    fuse_proxies_moved(&rig.proxies);
}
static void remove_b(void *data)
{
    fuse_proxies_remove(&rig.proxies, &rig.b.proxy);
}
static void add_c(void *data)
{
    fuse_proxies_add(&rig.proxies, &rig.c.proxy, "late");
}

static void run(uint64_t ms)
{
    chassis_sim_run(rig.sim, ms * CHASSIS_NS_PER_MS, NULL, NULL);
}

static void proxies_of_one_name_are_numbered(void **state)
{
    assert_string_equal(rig.a.proxy.id, "envoy");
    assert_string_equal(rig.b.proxy.id, "envoy#2");
    chassis_sim_call(rig.loop, add_c, NULL);
    assert_ptr_equal(fuse_proxies_find(&rig.proxies, "late"), &rig.c.proxy);
    assert_null(fuse_proxies_find(&rig.proxies, "envoy#3"));
    fuse_proxies_remove(&rig.proxies, &rig.c.proxy);
    fuse_proxies_add(&rig.proxies, &rig.c.proxy, "envoy");
    assert_string_equal(rig.c.proxy.id, "envoy#3");
    fuse_proxies_remove(&rig.proxies, &rig.c.proxy);
    fuse_proxies_add(&rig.proxies, &rig.c.proxy, test_repeat("x", 399));
    assert_true(strlen(rig.c.proxy.id) > 100);
}

static void waiting_ends_when_each_has_settled_once(void **state)
{
    chassis_sim_call(rig.loop, await, NULL);
    run(1);
    rig.a.settled = true;
    chassis_sim_call(rig.loop, moved, NULL);
    run(1);
    assert_int_equal(rig.answers, 0);
    /* The next change is under way to `a` when `b` settles. */
    rig.a.settled = false;
    rig.b.settled = true;
    chassis_sim_call(rig.loop, moved, NULL);
    run(1);
    assert_int_equal(rig.answers, 1);
    assert_int_equal(rig.yes, 1);
}

static void nobody_waits_for_proxies_that_go_or_come_later(void **state)
{
    rig.a.settled = true;
    chassis_sim_call(rig.loop, await, NULL);
    chassis_sim_call(rig.loop, add_c, NULL);
    run(1);
    assert_int_equal(rig.answers, 0);
    chassis_sim_call(rig.loop, remove_b, NULL);
    run(1);
    assert_int_equal(rig.yes, 1);
}

static void waiting_has_an_end(void **state)
{
    chassis_sim_call(rig.loop, await, NULL);
    run(2000);
    assert_int_equal(rig.answers, 1);
    assert_int_equal(rig.yes, 0);
    rig.answers = 0;
    chassis_sim_call(rig.loop, await, NULL);
    chassis_sim_call(rig.loop, fini, NULL);
    assert_int_equal(rig.answers, 1);
    assert_int_equal(rig.yes, 0);
}

static void a_proxy_is_behind_when_it_never_settles_meanwhile(void **state)
{
    assert_int_equal(fuse_proxies_count_behind(&rig.proxies, 3), 0);
    rig.b.settled = true;
    assert_int_equal(fuse_proxies_count_behind(&rig.proxies, 3), 0);
    rig.b.settled = false;
    assert_int_equal(fuse_proxies_count_behind(&rig.proxies, 3), 1);
    rig.a.settled = true;
    assert_int_equal(fuse_proxies_count_behind(&rig.proxies, 3), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(proxies_of_one_name_are_numbered, set_up, tear_down),
        cmocka_unit_test_setup_teardown(waiting_ends_when_each_has_settled_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nobody_waits_for_proxies_that_go_or_come_later, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_proxy_is_behind_when_it_never_settles_meanwhile, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(waiting_has_an_end, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
