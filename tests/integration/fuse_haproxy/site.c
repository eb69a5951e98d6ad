#include "test.h"

#include "site.h"

/* TSan does not see how libuv closes a descriptor, and takes the number for a race when it is ours the
 * next time. */
const char *__tsan_default_suppressions(void);
const char *__tsan_default_suppressions(void)
{
    return "called_from_lib:libuv.so\n";
}

/* Everything about the adapter and its model happens on the loop. */
struct site site;

static void on_model_changed(void *data, const struct fuse_change *change)
{
    if (site.haproxy != NULL) {
        fuse_haproxy_changed(site.haproxy, change);
    }
}

static int64_t wall_ns(void *data)
{
    return chassis_wall_ns(chassis_clock_posix());
}

static void on_quarantine(const struct fuse_entry *entry, const struct fuse_entry *accepted,
                          const char *text, void *data)
{
    site.n_quarantined++;
    snprintf(site.quarantined, sizeof site.quarantined, "%s", entry->route->name);
    snprintf(site.words, sizeof site.words, "%s", text);
}

/* A test that fails must not leave a HAProxy behind. */
static char homes[64][300];
static unsigned n_homes;
static void stop_all(void)
{
    for (unsigned i = 0; i < n_homes; i++) {
        struct fuse_master master;
        if (fuse_master_look(homes[i], &master, NULL) == 0) {
            fuse_master_stop(master.pid);
        }
    }
}

void site_begin(unsigned n_servers)
{
    char dir[] = "/tmp/fuse-haproxy-XXXXXX"; /* sockets have short paths */
    assert_non_null(mkdtemp(dir));
    site_begin_at(n_servers, dir, test_free_port());
}

void site_begin_at(unsigned n_servers, const char *dir, uint16_t port)
{
    site = (struct site){.program = "haproxy", .client.fd = -1};
    snprintf(site.dir, sizeof site.dir, "%s", dir);
    snprintf(site.home, sizeof site.home, "%s/home", site.dir);
    if (n_homes == 0) {
        atexit(stop_all);
    }
    assert_true(n_homes < 64);
    memcpy(homes[n_homes++], site.home, sizeof site.home);
    assert_ok(chassis_loop_start("loop", &site.loop, NULL));
    assert_int_equal(chassis_os_pool_start("worker", 2, &site.pool), 0);
    site.model = fuse_model_new();
    site.snapshot = fuse_snapshot_new(site.model, "");
    struct fuse_model_listener listener = {on_model_changed, NULL};
    fuse_model_listen(site.model, &listener);
    site.listener =
        (struct fuse_socket_listener){.name = "default", .address = "127.0.0.1", .port = port};
    site.statics = (struct fuse_statics){.listeners = &site.listener, .n_listeners = 1};
    site.client.port = site.listener.port;
    fuse_proxies_init(&site.proxies, chassis_loop_executor(site.loop));
    site.servers = n_servers != 0 ? lab_servers_start(n_servers) : NULL;
}

static int do_open(void *data)
{
    struct chassis_error err = {0};
    struct fuse_haproxy_options options = {
        .snapshot = site.snapshot,
        .statics = &site.statics,
        .proxies = &site.proxies,
        .loop = site.loop,
        .workers = chassis_os_pool_executor(site.pool),
        .log = chassis_log_module("fuse.haproxy"),
        .wall_ns = wall_ns,
        .program = site.program,
        .directory = site.home,
        .quarantine = on_quarantine,
    };
    if (fuse_haproxy_open(&options, &site.haproxy, &err) != 0) {
        fail_msg("%s", err.text);
    }
    site.closed = false;
    fuse_haproxy_ready(site.haproxy);
    return 0;
}

void site_open(void)
{
    chassis_loop_call(site.loop, do_open, NULL);
    site_settle();
}

static void on_closed(void *data)
{
    __atomic_store_n(&site.closed, true, __ATOMIC_RELEASE);
}
static int do_close(void *data)
{
    struct fuse_haproxy *haproxy = site.haproxy;
    site.haproxy = NULL;
    fuse_haproxy_close(haproxy, on_closed, NULL);
    return 0;
}

void site_close(void)
{
    chassis_loop_call(site.loop, do_close, NULL);
    test_wait_until(__atomic_load_n(&site.closed, __ATOMIC_ACQUIRE));
}

static int do_fini(void *data)
{
    fuse_proxies_fini(&site.proxies);
    return 0;
}

void site_end(void)
{
    if (site.haproxy != NULL) {
        site_close();
    }
    struct fuse_master master;
    if (fuse_master_look(site.home, &master, NULL) == 0) {
        fuse_master_stop(master.pid);
    }
    lab_client_close(&site.client);
    chassis_loop_call(site.loop, do_fini, NULL);
    chassis_os_pool_stop(site.pool);
    chassis_loop_stop(site.loop);
    fuse_snapshot_free(site.snapshot);
    fuse_model_free(site.model);
    if (site.servers != NULL) {
        lab_servers_stop(site.servers);
    }
    test_rmtree(site.dir);
}

int site_tear_down(void **state)
{
    site_end();
    return 0;
}

void site_start(unsigned n_servers, unsigned n_instances, const struct fuse_route *route)
{
    site_begin(n_servers);
    site_put(route);
    for (unsigned i = 0; i < n_instances; i++) {
        site_add_instance("web", i);
    }
    site_open();
}

static char *pid_of(const char *service, unsigned i)
{
    return test_printf("%s-%u", service, i);
}

static int do_instance(void *data)
{
    fixture_put_instance(site.model, ++site.revision, *(struct fuse_instance *)data);
    return 0;
}

void site_instance(const char *service, unsigned i, enum fuse_instance_state state)
{
    char host[24];
    lab_address(i, host);
    const char *address = test_printf("%s:%u", host, lab_servers_port(site.servers));
    struct fuse_instance instance = {
        .pid = pid_of(service, i), .service = service, .http_address = address, .state = state};
    chassis_loop_call(site.loop, do_instance, &instance);
}

void site_rpc_instance(const char *service, unsigned i, const char *address)
{
    struct fuse_instance instance = {
        .pid = pid_of(service, i), .service = service, .rpc_address = address};
    chassis_loop_call(site.loop, do_instance, &instance);
}

static int do_remove(void *pid)
{
    fuse_model_delete_instance(site.model, pid, ++site.revision);
    return 0;
}

void site_remove_instance(const char *service, unsigned i)
{
    chassis_loop_call(site.loop, do_remove, pid_of(service, i));
}

static int do_put(void *data)
{
    fixture_put(site.model, ++site.revision, data);
    return 0;
}

void site_put(const struct fuse_route *route)
{
    chassis_loop_call(site.loop, do_put, (void *)(uintptr_t)route);
}

static int do_delete(void *data)
{
    fuse_model_delete_route(site.model, data, ++site.revision);
    return 0;
}
void site_delete(const char *name)
{
    chassis_loop_call(site.loop, do_delete, (void *)(uintptr_t)name);
}

struct settle {
    bool done, settled;
};
static void on_settled(bool settled, void *data)
{
    struct settle *settle = data;
    settle->settled = settled;
    __atomic_store_n(&settle->done, true, __ATOMIC_RELEASE);
}
static int do_settle(void *data)
{
    fuse_proxies_await(&site.proxies, 30000, on_settled, data);
    return 0;
}

void site_settle(void)
{
    struct settle settle = {0};
    chassis_loop_call(site.loop, do_settle, &settle);
    test_wait_until(__atomic_load_n(&settle.done, __ATOMIC_ACQUIRE));
    assert_true(settle.settled);
}

struct fuse_master site_master(void)
{
    struct fuse_master master = {0};
    struct chassis_error err = {0};
    if (fuse_master_look(site.home, &master, &err) != 0) {
        fail_msg("%s", err.text);
    }
    return master;
}

static int do_see(void *data)
{
    struct site_seen *seen = data;
    Draft__Routing__V1__Proxy proxy = DRAFT__ROUTING__V1__PROXY__INIT;
    struct fuse_proxy *p = fuse_proxies_find(&site.proxies, "haproxy");
    assert_non_null(p);
    p->ops->describe(p, &proxy, test_arena());
    assert_int_equal(proxy.n_resources, 2);
    seen->in_sync = proxy.in_sync;
    snprintf(seen->words, sizeof seen->words, "%s", proxy.resources[0]->last_nack);
    seen->refusals = proxy.resources[0]->nacks;
    return 0;
}

struct site_seen site_see(void)
{
    struct site_seen seen = {0};
    chassis_loop_call(site.loop, do_see, &seen);
    return seen;
}

struct lab_answer site_get(const char *path)
{
    struct lab_answer answer;
    lab_get(&site.client, "any", path, &answer);
    return answer;
}
