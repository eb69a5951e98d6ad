#include "test.h"

#include <arpa/inet.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "site.h"

/* Which of the servers answer n requests, by number. */
static const unsigned *spread(unsigned n)
{
    unsigned *counts = test_alloc(8 * sizeof *counts);
    for (unsigned i = 0; i < n; i++) {
        struct lab_answer a = site_get("/");
        assert_int_equal(a.status, 200);
        assert_in_range(a.server, 0, 7);
        counts[a.server]++;
    }
    return counts;
}

static void instances_come_and_go_without_a_reload(void **state)
{
    site_start(4, 0, route(.name = "web", .service = "web"));
    assert_int_equal(site_get("/").status, 503);
    struct fuse_master before = site_master();
    site_add_instance("web", 0);
    site_settle();
    assert_int_equal(spread(10)[0], 10);
    site_add_instance("web", 1);
    site_instance("web", 2, FUSE_INSTANCE_STARTING);
    site_settle();
    const unsigned *counts = spread(100);
    assert_in_range(counts[0], 15, 85);
    assert_int_equal(counts[0] + counts[1], 100);
    site_instance("web", 0, FUSE_INSTANCE_UNHEALTHY);
    site_settle();
    assert_int_equal(spread(10)[1], 10);
    site_add_instance("web", 0);
    site_remove_instance("web", 1);
    site_settle();
    assert_int_equal(spread(10)[0], 10);
    assert_int_equal(before.worker, site_master().worker);
}

static void a_request_under_way_ends_well_when_its_instance_leaves(void **state)
{
    struct lab_answer a;
    site_start(2, 1, route(.name = "web", .service = "web"));
    struct lab_client other = {.port = site.client.port, .fd = -1};
    assert_true(lab_send(&other, "GET /hold HTTP/1.1\r\nHost: any\r\n\r\n"));
    test_wait_until(lab_servers_held(site.servers, 0) == 1);
    site_add_instance("web", 1);
    site_remove_instance("web", 0);
    site_settle();
    assert_int_equal(spread(5)[1], 5);
    lab_servers_release(site.servers);
    lab_receive(&other, &a);
    assert_int_equal(a.status, 200);
    assert_int_equal(a.server, 0);
    lab_client_close(&other);
}

static const struct fuse_route *split(unsigned a, unsigned b)
{
    struct fuse_target targets[] = {{.service = "a", .host = "", .weight = a},
                                    {.service = "b", .host = "", .weight = b}};
    return route(.name = "split", .rest = {.targets = targets, .n_targets = 2});
}

static void weights_hold_however_many_instances_a_target_has(void **state)
{
    site_begin(4);
    site_put(split(80, 20));
    site_add_instance("a", 0);
    site_add_instance("b", 1);
    site_open();
    assert_in_range(spread(100)[1], 15, 25);
    struct fuse_master before = site_master();
    site_add_instance("b", 2);
    site_add_instance("b", 3);
    site_settle();
    const unsigned *counts = spread(300);
    assert_in_range(counts[0], 225, 255);
    assert_in_range(counts[3], 12, 28);
    assert_int_equal(before.worker, site_master().worker);
}

static void a_new_route_is_a_new_configuration_and_the_old_connection_goes_on(void **state)
{
    site_start(1, 1, route(.name = "web", .path = "/web", .service = "web"));
    struct fuse_master before = site_master();
    assert_int_equal(site_get("/new").status, 404);
    struct lab_client held = {.port = site.client.port, .fd = -1};
    assert_true(lab_send(&held, "GET /web HTTP/1.1\r\nHost: any\r\n\r\n"));
    struct lab_answer a;
    lab_receive(&held, &a);
    site_put(route(.name = "new", .path = "/new", .service = "web"));
    site_settle();
    assert_int_equal(before.pid, site_master().pid);
    assert_int_not_equal(before.worker, site_master().worker);
    lab_get(&held, "any", "/web", &a); /* of a connection the old worker has */
    assert_int_equal(a.status, 200);
    lab_client_close(&held);
    lab_client_close(&site.client);
    assert_int_equal(site_get("/new").status, 200);
    assert_true(site_see().in_sync);
    assert_int_equal(site_see().refusals, 0);
}

static void the_next_fuse_takes_a_running_haproxy_over(void **state)
{
    site_start(3, 1, route(.name = "web", .service = "web"));
    site_add_instance("web", 1);
    site_settle();
    struct fuse_master before = site_master();
    site_close();
    spread(4); /* goes on alone */
    site_remove_instance("web", 0);
    site_add_instance("web", 2);
    site_open();
    assert_int_equal(before.worker, site_master().worker);
    const unsigned *counts = spread(100);
    assert_int_equal(counts[0], 0);
    assert_in_range(counts[1], 15, 85);
    site_close();
    site_put(route(.name = "new", .path = "/new", .service = "none"));
    site_open();
    assert_int_equal(before.pid, site_master().pid);
    assert_int_not_equal(before.worker, site_master().worker);
    lab_client_close(&site.client);
    assert_int_equal(site_get("/new").status, 503);
}

/* This program as a process of its own with an adapter, until it is killed. */
static void live_alone(const char *dir, uint16_t port, int ready)
{
    site_begin_at(0, dir, port);
    site_open();
    if (write(ready, "x", 1) == 1) {
        pause();
    }
    _exit(1);
}

static void haproxy_outlives_a_fuse_that_is_killed(void **state)
{
    int ready[2];
    char byte, port[16], fd[16];
    site_begin(0);
    assert_int_equal(pipe(ready), 0);
    snprintf(port, sizeof port, "%u", site.listener.port);
    snprintf(fd, sizeof fd, "%d", ready[1]);
    pid_t child = fork();
    if (child == 0) {
        execl("/proc/self/exe", "adapter", site.dir, port, fd, (char *)NULL);
        _exit(127);
    }
    close(ready[1]); /* so that the end of the child is seen */
    assert_int_equal(read(ready[0], &byte, 1), 1);
    struct fuse_master before = site_master();
    kill(child, SIGKILL);
    assert_int_equal(waitpid(child, NULL, 0), child);
    assert_int_equal(site_get("/").status, 404);
    site_open();
    assert_int_equal(before.worker, site_master().worker);
    assert_int_equal(site_get("/").status, 404);
    close(ready[0]);
}

/* Somebody starts another one by hand: it takes the sockets' names before it fails at the port. */
static void a_haproxy_that_cannot_be_reached_any_more_is_replaced(void **state)
{
    struct fuse_master after;
    site_start(2, 1, route(.name = "web", .service = "web"));
    struct fuse_master before = site_master();
    assert_int_not_equal(
        test_shell("PATH=$PATH:/usr/sbin haproxy -W -D -f '%s/haproxy.cfg' -p '%s/other.pid' -S "
                   "'%s/master.sock,mode,600' 2>/dev/null",
                   site.home, site.home, site.home),
        0);
    assert_int_not_equal(fuse_master_look(site.home, &after, NULL), 0);
    site_add_instance("web", 1);
    site_remove_instance("web", 0);
    site_settle();
    after = site_master();
    assert_int_not_equal(before.pid, after.pid);
    lab_client_close(&site.client);
    struct lab_answer a = site_get("/");
    assert_int_equal(a.status, 200);
    assert_int_equal(a.server, 1);
}

static void a_haproxy_that_dies_is_started_again(void **state)
{
    struct fuse_master after;
    site_start(1, 1, route(.name = "web", .service = "web"));
    struct fuse_master before = site_master();
    kill(before.pid, SIGKILL);
    lab_client_close(&site.client);
    test_wait_until(fuse_master_look(site.home, &after, NULL) == 0 && after.pid != before.pid &&
                    after.worker != 0);
    test_wait_until(site_get("/").status == 200);
}

/* A HAProxy that refuses configurations with this word. */
static const char *write_picky(void)
{
    const char *script =
        "#!/bin/sh\n"
        "if [ \"$1\" = -c ] && grep -q poison \"$3\"; then\n"
        "  echo \"[ALERT]    (1) : config : parsing [$3:7] : poison is not to be had.\" >&2\n"
        "  exit 1\n"
        "fi\n"
        "PATH=$PATH:/usr/sbin exec haproxy \"$@\"\n";
    const char *path = test_write_file(test_printf("%s/picky", site.dir), V(script));
    assert_ok(chmod(path, 0700));
    return path;
}

static void a_refused_route_is_found_and_left_out_and_the_rest_goes_on(void **state)
{
    site_begin(1);
    site.program = write_picky();
    site_add_instance("web", 0);
    for (unsigned i = 0; i < 20; i++) {
        site_put(
            route(.name = test_printf("r%u", i), .path = test_printf("/%u", i), .service = "web"));
    }
    site_open();
    site_put(route(.name = "r13", .path = "/13", .service = "poison", .header = "x"));
    site_settle();
    site_put(route(.name = "later", .path = "/later", .service = "web"));
    site_settle();
    lab_client_close(&site.client);
    assert_int_equal(site_get("/later").status, 200);
    assert_int_equal(site_get("/12").status, 200);
    assert_string_equal(site.quarantined, "r13");
    assert_string_equal(site.words, "parsing [trial.cfg:7] : poison is not to be had.");
    assert_int_equal(site.n_quarantined, 1);
    assert_int_equal(site_see().refusals, 1);
    assert_contains(site_see().words, "poison is not to be had");
    assert_int_equal(access(test_printf("%s/refused.cfg", site.home), R_OK), 0);
    assert_int_equal(access(test_printf("%s/refused.txt", site.home), R_OK), 0);
    site_put(route(.name = "r13", .path = "/thirteen", .service = "web"));
    site_settle();
    lab_client_close(&site.client);
    assert_int_equal(site_get("/thirteen").status, 200);
}

static void what_no_route_has_caused_keeps_the_old_configuration(void **state)
{
    site_start(1, 1, route(.name = "web", .service = "web"));
    struct fuse_master before = site_master();
    site.statics.n_listeners = 1;
    site.listener.address = "no address";
    site_put(route(.name = "new", .path = "/new", .service = "web"));
    site_settle();
    assert_int_equal(before.worker, site_master().worker);
    assert_int_equal(site_get("/").status, 200);
    assert_int_equal(site.n_quarantined, 0);
}

/* The check cannot see it: ports are taken at the reload. */
static void a_listener_whose_port_is_taken_leaves_the_old_one_at_work(void **state)
{
    site_start(2, 1, route(.name = "web", .service = "web"));
    struct sockaddr_in taken = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof taken;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    assert_int_equal(bind(fd, (void *)&taken, len), 0);
    assert_int_equal(listen(fd, 1), 0);
    assert_int_equal(getsockname(fd, (void *)&taken, &len), 0);
    site.listener.port = ntohs(taken.sin_port); /* nothing else runs that reads it */
    site_put(route(.name = "new", .path = "/new", .service = "web"));
    test_wait_until(site_see().refusals != 0);
    assert_contains(site_see().words, "taken");
    site_add_instance("web", 1);
    site_remove_instance("web", 0);
    bool moved = false;
    for (int i = 0; i < 3000 && !moved; i++) {
        struct lab_answer a = site_get("/");
        moved = a.status == 200 && a.server == 1;
        poll(NULL, 0, 10);
    }
    assert_true(moved);
    close(fd);
    site_settle();
    lab_client_close(&site.client);
    site.client.port = site.listener.port;
    assert_int_equal(site_get("/new").status, 200);
}

static void whatever_connection_to_haproxy_fails_it_gets_its_servers(void **state)
{
    site_begin(2);
    site_put(route(.name = "web", .service = "web"));
    site_add_instance("web", 1);
    site_open();
    for (unsigned n = 1; n <= 4; n++) {
        chassis_fault_arm("fuse.haproxy.dial", n);
        site_instance("web", n % 2, FUSE_INSTANCE_UNHEALTHY);
        site_add_instance("web", (n + 1) % 2);
        site_settle();
        chassis_fault_disarm();
        struct lab_answer a = site_get("/");
        assert_int_equal(a.status, 200);
        assert_int_equal(a.server, (n + 1) % 2);
    }
}

static double ms_since(uint64_t from_ns)
{
    return (double)(chassis_os_monotonic_ns() - from_ns) / 1e6;
}

static void ten_thousand_routes_are_taken_like_ten(void **state)
{
    enum { ROUTES = 10000, HOSTS = 100, SERVICES = 1000, REQUESTS = 2000 };
    struct lab_answer a;
    char name[32], path[64], host[32], service[32];
    site_begin(1);
    for (unsigned i = 0; i < SERVICES; i++) {
        snprintf(service, sizeof service, "s%u", i);
        site_add_instance(service, 0);
    }
    for (unsigned i = 0; i < ROUTES; i++) {
        snprintf(name, sizeof name, "r%u", i);
        snprintf(path, sizeof path, "/pkg.Service%u/", i);
        snprintf(host, sizeof host, "h%u.example.com", i % HOSTS);
        snprintf(service, sizeof service, "s%u", i % SERVICES);
        site_put(route(.name = name, .path = path, .host = host, .service = service,
                       .method = i % 3 == 0 ? "GET" : NULL));
    }
    uint64_t from = chassis_os_monotonic_ns();
    site_open();
    print_message("%d routes: started in %.0f ms\n", ROUTES, ms_since(from));
    from = chassis_os_monotonic_ns();
    site_put(route(.name = "one", .path = "/one", .service = "s1"));
    site_settle();
    print_message("one more: in use in %.0f ms\n", ms_since(from));
    from = chassis_os_monotonic_ns();
    for (unsigned i = 0; i < REQUESTS; i++) {
        snprintf(path, sizeof path, "/pkg.Service%u/Method", i * 5 % ROUTES);
        snprintf(host, sizeof host, "h%u.example.com", i * 5 % HOSTS);
        lab_get(&site.client, host, path, &a);
        assert_int_equal(a.status, 200);
    }
    print_message("%.1f us per request\n", ms_since(from) * 1000 / REQUESTS);
    lab_get(&site.client, "h1.example.com", "/pkg.Service2/Method", &a);
    assert_int_equal(a.status, 404);
}

int main(int argc, char **argv)
{
    if (argc == 4) {
        live_alone(argv[1], (uint16_t)atoi(argv[2]), atoi(argv[3]));
    }
    const struct CMUnitTest tests[] = {
        SITE_TEST(haproxy_outlives_a_fuse_that_is_killed),
        SITE_TEST(instances_come_and_go_without_a_reload),
        SITE_TEST(a_request_under_way_ends_well_when_its_instance_leaves),
        SITE_TEST(weights_hold_however_many_instances_a_target_has),
        SITE_TEST(a_new_route_is_a_new_configuration_and_the_old_connection_goes_on),
        SITE_TEST(the_next_fuse_takes_a_running_haproxy_over),
        SITE_TEST(a_haproxy_that_dies_is_started_again),
        SITE_TEST(a_haproxy_that_cannot_be_reached_any_more_is_replaced),
        SITE_TEST(a_refused_route_is_found_and_left_out_and_the_rest_goes_on),
        SITE_TEST(what_no_route_has_caused_keeps_the_old_configuration),
        SITE_TEST(a_listener_whose_port_is_taken_leaves_the_old_one_at_work),
        SITE_TEST(whatever_connection_to_haproxy_fails_it_gets_its_servers),
        SITE_TEST(ten_thousand_routes_are_taken_like_ten),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
