/* What an Envoy 20 ms away gets, and when. */
#include "envoy.h"

enum { TRIP_MS = 2 * ENVOY_AWAY_MS, SETTLE_MS = 6 * TRIP_MS };

static struct rig rig;
static struct envoy envoy;
static enum fuse_xds_protocol protocol; /* every test runs with both */

static void put(const char *name, const char *service, unsigned max_requests)
{
    fixture_put(
        rig.model, ++rig.revision,
        route(.name = name, .host = "shop", .path = "/", .service = service, .http2 = true,
              .rest = {.breaker = {.set = max_requests != 0, .max_requests = max_requests}}));
}

/* Connected, with a route to "echo" and two instances of it. */
static void begin(void)
{
    put("r", "echo", 0);
    rig_instance(&rig, "echo", "1", "10.0.0.1:1");
    rig_instance(&rig, "echo", "2", "10.0.0.2:1");
    envoy_open(&envoy, &rig, protocol, "envoy-1");
    envoy_pass(&envoy, 2 * SETTLE_MS);
    assert_true(envoy_reaches(&envoy, "echo", "10.0.0.1"));
}

static void end(void)
{
    assert_int_equal(envoy.n_timeouts, 0);
    assert_int_equal(envoy.n_unserved, 0);
    envoy_close(&envoy);
}

static void a_dead_instance_goes_while_a_cluster_warms(void **state)
{
    begin();
    put("s", "late", 0); /* nobody runs it yet */
    envoy_pass(&envoy, ENVOY_AWAY_MS + 1);
    put("t", "later", 0);
    rig_no_instance(&rig, "1");
    envoy_pass(&envoy, TRIP_MS + ENVOY_AWAY_MS + 2); /* the answer before may still be out */
    assert_false(envoy_reaches(&envoy, "echo", "10.0.0.1"));
    assert_true(envoy_reaches(&envoy, "echo", "10.0.0.2"));
    envoy_pass(&envoy, SETTLE_MS);
    end();
}

static void a_breaker_for_a_live_route_costs_no_request(void **state)
{
    begin();
    put("r", "echo", 100);
    for (int i = 0; i < SETTLE_MS; i++) {
        envoy_pass(&envoy, 1);
        assert_true(envoy_reaches(&envoy, "echo", "10.0.0.1") ||
                    envoy_reaches(&envoy, "route/r/0", "10.0.0.1"));
    }
    assert_true(envoy_reaches(&envoy, "route/r/0", "10.0.0.1"));
    assert_false(envoy_is_warming(&envoy));
    put("r", "echo", 200); /* the same cluster, changed */
    envoy_pass(&envoy, SETTLE_MS);
    assert_false(envoy_is_warming(&envoy));
    end();
}

static void a_route_changes_over_when_the_new_cluster_serves(void **state)
{
    begin();
    rig_instance(&rig, "next", "3", "10.0.0.3:1");
    envoy_pass(&envoy, SETTLE_MS);
    put("r", "next", 0);
    for (int i = 0; i < SETTLE_MS; i++) {
        envoy_pass(&envoy, 1);
        assert_true(envoy_reaches(&envoy, "echo", "10.0.0.1") ||
                    envoy_reaches(&envoy, "next", "10.0.0.3"));
    }
    assert_true(envoy_reaches(&envoy, "next", "10.0.0.3"));
    end();
}

/* Each change takes another service, and comes before the one before is there. */
static void routes_come_however_fast_clusters_do(void **state)
{
    begin();
    for (int i = 0; i < 40; i++) {
        rig_instance(&rig, test_printf("svc-%d", i), test_printf("pid-%d", i),
                     test_printf("10.0.1.%d:1", i));
    }
    unsigned before = envoy.n_routes;
    for (int i = 0; i < 40; i++) {
        put("r", test_printf("svc-%d", i), 0);
        envoy_pass(&envoy, ENVOY_AWAY_MS / 2);
    }
    assert_true(envoy.n_routes >= before + 3);
    envoy_pass(&envoy, SETTLE_MS);
    assert_true(envoy_reaches(&envoy, "svc-39", "10.0.1.39"));
    end();
}

static void a_broken_stream_does_not_leave_a_cluster_cold(void **state)
{
    begin();
    for (unsigned ms = 0; ms <= 3 * TRIP_MS; ms += 5) {
        put("r", "echo", 100 + ms);
        envoy_pass(&envoy, ms);
        envoy_reconnect(&envoy);
        envoy_pass(&envoy, SETTLE_MS);
        assert_false(envoy_is_warming(&envoy));
        assert_true(envoy_reaches(&envoy, "route/r/0", "10.0.0.1"));
    }
    /* While it was away. */
    envoy_pass(&envoy, SETTLE_MS);
    put("r", "echo", 1);
    envoy_reconnect(&envoy);
    envoy_pass(&envoy, SETTLE_MS);
    assert_false(envoy_is_warming(&envoy));
    end();
}

static bool has_the_routes_of_now(void)
{
    struct fuse_resource_source source = {fuse_xds_snapshot(rig.xds, ""), &rig.statics};
    struct chassis_buf *routes = test_buf();
    uint64_t revision;
    assert_true(fuse_resource_build(&source, FUSE_ROUTES, "listener/default", routes, &revision));
    return chassis_view_eq(chassis_buf_view(routes), chassis_buf_view(&envoy.routes));
}

static void random_changes(uint64_t seed)
{
    struct chassis_prng prng;
    chassis_prng_init(&prng, seed);
    begin();
    envoy.hates = seed % 2 == 0 ? "/bad" : NULL;
    for (int i = 0; i < 60; i++) {
        char name[8], service[8], address[32];
        unsigned at = (unsigned)chassis_prng_below(&prng, 6);
        snprintf(name, sizeof name, "r%u", (unsigned)chassis_prng_below(&prng, 4));
        snprintf(service, sizeof service, "s%u", at);
        snprintf(address, sizeof address, "10.0.2.%u:1", (unsigned)chassis_prng_below(&prng, 9));
        switch (chassis_prng_below(&prng, 9)) {
        case 0:
            rig_unroute(&rig, name);
            break;
        case 1:
            rig_no_instance(&rig, service);
            break;
        case 2:
            envoy_reconnect(&envoy);
            break;
        case 3:
            rig_route(&rig, name, "shop", service, "bad");
            break;
        case 4:
        case 5:
            rig_instance(&rig, service, service, address);
            break;
        default:
            put(name, service, (unsigned)chassis_prng_below(&prng, 3));
            break;
        }
        envoy_pass(&envoy, (unsigned)chassis_prng_below(&prng, 3 * TRIP_MS));
    }
    envoy_pass(&envoy, 20 * SETTLE_MS);
    if (!has_the_routes_of_now()) {
        fail_msg("seed %llu: it has other routes than it should", (unsigned long long)seed);
    }
    if (envoy.hates != NULL) {
        envoy.n_unserved = 0; /* what replaces a refused route may go to a service that is gone */
    }
    if (envoy_is_warming(&envoy) || envoy.n_timeouts != 0 || envoy.n_unserved != 0) {
        fail_msg("seed %llu: %u clusters got no endpoints in time, %u uses of a cluster too early",
                 (unsigned long long)seed, envoy.n_timeouts + envoy_is_warming(&envoy),
                 envoy.n_unserved);
    }
    end();
}

static void no_change_makes_an_envoy_wait(void **state)
{
    for (uint64_t seed = 1; seed <= 100; seed++) {
        random_changes(seed);
        rig_stop(&rig);
        rig_start(&rig, true);
    }
}

static int set_up(void **state)
{
    rig_start(&rig, true);
    return 0;
}

static int tear_down(void **state)
{
    if (envoy.client.session != NULL) { /* the test failed */
        envoy_close(&envoy);
    }
    rig_stop(&rig);
    return 0;
}

#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        T(a_dead_instance_goes_while_a_cluster_warms),
        T(a_breaker_for_a_live_route_costs_no_request),
        T(a_route_changes_over_when_the_new_cluster_serves),
        T(routes_come_however_fast_clusters_do),
        T(a_broken_stream_does_not_leave_a_cluster_cold),
        T(no_change_makes_an_envoy_wait),
    };
    protocol = FUSE_XDS_SOTW;
    print_message("State of the World\n");
    int failed = cmocka_run_group_tests(tests, NULL, NULL);
    protocol = FUSE_XDS_DELTA;
    print_message("Delta\n");
    return failed + cmocka_run_group_tests(tests, NULL, NULL);
}
