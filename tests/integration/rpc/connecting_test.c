/* Connections that take long to make, and names whose addresses change. */
#include "rig.h"

#include <dlfcn.h>
#include <netdb.h>

#include "tunnel.h"

#define NAME "moving.test"

static struct rig rig;
static struct tunnel tunnel;
static char target[128];

static const char *_Atomic address_of_name; /* NULL = it does not resolve */
static atomic_uint lookups;

/* Takes the place of libc's, also for gRPC. */
__attribute__((visibility("default"))) int getaddrinfo(const char *name, const char *service,
                                                       const struct addrinfo *hints,
                                                       struct addrinfo **ret_list)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
    void *found = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &found, sizeof real);
    if (name == NULL || strcmp(name, NAME) != 0) {
        return real(name, service, hints, ret_list);
    }
    const char *address = address_of_name;
    lookups++;
    return address != NULL ? real(address, service, hints, ret_list) : EAI_NONAME;
}

static uint64_t now_ms(void)
{
    return chassis_os_monotonic_ns() / CHASSIS_NS_PER_MS;
}

static int set_up(void **state)
{
    rig_start(&rig, (struct chassis_server_options){0});
    tunnel_start(&tunnel, chassis_http_grpc_port(rig.http));
    tunnel.held = true;
    lookups = 0;
    return 0;
}

static int tear_down(void **state)
{
    tunnel_stop(&tunnel);
    rig_stop(&rig);
    return 0;
}

static int echo(struct chassis_client *client)
{
    struct result r;
    return probe(client, "Echo", "hello", NULL, &r);
}

static void a_call_with_nowhere_else_to_go_waits_for_a_slow_connection(void **state)
{
    struct result r;
    snprintf(target, sizeof target, "127.0.0.1:%u", tunnel.port);
    struct chassis_client *client = RIG_CLIENT(&rig, .target = target, .attempts_max = 1);
    uint64_t began_ms = now_ms();
    probe_start(client, "Echo", "hello", NULL, &r);
    test_wait_until(r.done || now_ms() > began_ms + 3000);
    tunnel.held = false;
    assert_int_equal(result_wait(&r), 0);
    chassis_client_free(client);
}

/* The attempt to connect lasts for 8 s. The calls are not idempotent. */
static void calls_leave_a_slow_connection_for_another_endpoint_and_it_is_still_made(void **state)
{
    snprintf(target, sizeof target, "127.0.0.1:%u,%s", tunnel.port, rig.address);
    struct chassis_client *client = RIG_CLIENT(&rig, .target = target);
    uint64_t began_ms = now_ms();
    unsigned before = probe_calls, calls = 0;
    for (; now_ms() < began_ms + 2500; calls++) {
        assert_int_equal(echo(client), 0);
        poll(NULL, 0, 20);
    }
    assert_in_range(now_ms() - began_ms, 0, 6000);
    assert_int_equal(probe_calls - before, calls);
    tunnel.held = false;
    test_wait_until(echo(client) == 0 && tunnel.sent >= 5);
    assert_in_range(tunnel.connections, 1, 1 + rig_probes_block); /* with a line */
    chassis_client_free(client);
}

static void a_stream_leaves_a_slow_connection_and_has_not_run(void **state)
{
    struct result r;
    snprintf(target, sizeof target, "127.0.0.1:%u,localhost:%u", tunnel.port, tunnel.port);
    struct chassis_client *client = RIG_CLIENT(&rig, .target = target);
    uint64_t began_ms = now_ms();
    probe_open(client, "Chat", NULL, &r);
    assert_int_equal(result_wait(&r), CHASSIS_UNAVAILABLE);
    assert_in_range(now_ms() - began_ms, 1900, 6000);
    assert_true(r.not_run);
    chassis_client_free(client);
}

/* gRPC by itself keeps an address for 30 s. */
static void a_name_is_followed_to_its_new_address(void **state)
{
    snprintf(target, sizeof target, NAME ":%u", chassis_http_grpc_port(rig.http));
    address_of_name = "127.0.0.2";
    struct chassis_client *client = RIG_CLIENT(&rig, .target = target);
    assert_int_equal(echo(client), CHASSIS_UNAVAILABLE);
    address_of_name = "127.0.0.1";
    uint64_t began_ms = now_ms();
    test_wait_until(echo(client) == 0);
    assert_in_range(now_ms() - began_ms, 0, 10000);
    chassis_client_free(client);
}

/* gRPC by itself waits ever longer, and makes its ninth lookup after a minute. */
static void a_name_that_does_not_resolve_is_looked_up_every_second(void **state)
{
    snprintf(target, sizeof target, NAME ":%u", chassis_http_grpc_port(rig.http));
    address_of_name = NULL;
    struct chassis_client *client = RIG_CLIENT(&rig, .target = target);
    uint64_t began_ms = now_ms();
    test_wait_until(echo(client) == CHASSIS_UNAVAILABLE && lookups >= 9);
    assert_in_range(now_ms() - began_ms, 1000, 15000);
    address_of_name = "127.0.0.1";
    test_wait_until(echo(client) == 0);
    chassis_client_free(client);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_call_with_nowhere_else_to_go_waits_for_a_slow_connection),
        TEST(calls_leave_a_slow_connection_for_another_endpoint_and_it_is_still_made),
        TEST(a_stream_leaves_a_slow_connection_and_has_not_run),
        TEST(a_name_is_followed_to_its_new_address),
        TEST(a_name_that_does_not_resolve_is_looked_up_every_second),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
