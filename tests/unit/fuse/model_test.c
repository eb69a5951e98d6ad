/* The model and the snapshot: what is there after changes, and what listeners were told. */
#include "entries.h"
#include "test.h"

#include "fuse/control_plane/model.h"
#include "fuse/control_plane/order.h"
#include "fuse/control_plane/snapshot.h"

#include "fixture.h"

static struct fuse_model *m;
static struct chassis_buf *changes;

static void tell(void *data, const struct fuse_change *change)
{
    if (change->service != NULL) {
        chassis_buf_printf(changes, "%s%s%s ", change->service_appeared ? "+" : "",
                           change->service_vanished ? "-" : "", change->service->name);
        return;
    }
    const struct fuse_route *r = (change->after != NULL ? change->after : change->before)->route;
    chassis_buf_printf(changes, "%s:%d>%d ", r->name,
                       change->before != NULL ? (int)change->before->version : 0,
                       change->after != NULL ? (int)change->after->version : 0);
}

/* What the listener was told since the last look. */
static const char *told(void)
{
    const char *text = (const char *)changes->data;
    changes = test_buf();
    return text;
}

static int set_up(void **state)
{
    m = fuse_model_new();
    changes = test_buf();
    fuse_model_listen(m, &(struct fuse_model_listener){tell, NULL});
    return 0;
}

static int tear_down(void **state)
{
    fuse_model_free(m);
    return 0;
}

static const char *names(const char *host)
{
    const struct fuse_vhost *v = fuse_model_vhost(m, host);
    const char *out = "";
    for (unsigned i = 0; i < v->n_entries; i++) {
        out = test_printf("%s%s ", out, v->entries[i]->route->name);
    }
    return out;
}

static void routes_of_a_host_stand_in_order_of_precedence(void **state)
{
    fixture_put(m, 10, route(.name = "older", .path = "/a"));
    fixture_put(m, 11, route(.name = "a-newer", .path = "/b"));
    fixture_put(m, 12, route(.name = "longer", .path = "/a/long"));
    fixture_put(m, 13, route(.name = "exact", .exact = "/"));
    fixture_put(m, 14, route(.name = "regex", .regex = "/a/very/long/one"));
    fixture_put(m, 15, route(.name = "get", .path = "/a", .method = "GET"));
    fixture_put(m, 16, route(.name = "first", .regex = "/x", .priority = 1));
    fixture_put(m, 17, route(.name = "elsewhere", .host = "h"));
    assert_string_equal(names("*"), "first exact longer get older a-newer regex ");
    fixture_put(m, 18, route(.name = "older", .path = "/a"));
    assert_string_equal(names("*"), "first exact longer get older a-newer regex ");
    assert_int_equal(fuse_model_route(m, "older")->created_version, 10);
    assert_null(fuse_model_vhost(m, "other"));
}

static void revisions_come_from_what_is_there(void **state)
{
    fixture_put(m, 10, route(.name = "a", .host = "h"));
    fixture_put(m, 20, route(.name = "b", .host = "h"));
    assert_int_equal(fuse_model_vhost(m, "h")->revision, 20);
    fuse_model_delete_route(m, "b", 30);
    assert_int_equal(fuse_model_vhost(m, "h")->revision, 10);
    assert_int_equal(fuse_model_revision(m), 30);
    fixture_instance(m, 31, .pid = "1", .service = "s", .rpc_address = "1.1.1.1:1");
    fixture_instance(m, 32, .pid = "2", .service = "s", .rpc_address = "1.1.1.1:2");
    assert_int_equal(fuse_model_service(m, "s")->revision, 32);
    fuse_model_delete_instance(m, "2", 33);
    assert_int_equal(fuse_model_service(m, "s")->revision, 31);
}

static void a_route_is_told_with_its_services(void **state)
{
    fixture_put(m, 1, route(.name = "a", .service = "echo"));
    assert_string_equal(told(), "+echo a:0>1 ");
    fixture_put(m, 2, route(.name = "a", .service = "shop"));
    assert_string_equal(told(), "+shop a:1>2 -echo ");
    fixture_put(m, 2, route(.name = "a", .service = "shop"));
    assert_string_equal(told(), "");
    fixture_put(m, 1, route(.name = "a", .service = "old"));
    assert_string_equal(told(), "");
    fixture_instance(m, 3, .pid = "1", .service = "shop");
    assert_string_equal(told(), "shop ");
    fuse_model_delete_route(m, "a", 1);
    assert_string_equal(told(), "");
    fuse_model_delete_route(m, "a", 4);
    assert_string_equal(told(), "a:2>0 ");
    assert_null(fuse_model_route(m, "a"));
    assert_int_equal(fuse_model_n_routes(m), 0);
    fuse_model_delete_instance(m, "1", 5);
    assert_string_equal(told(), "-shop ");
    fuse_model_delete_route(m, "a", 6);
    fuse_model_delete_instance(m, "1", 6);
    assert_string_equal(told(), "");
}

static void tell_instance(void *data, const struct fuse_change *change)
{
    chassis_buf_printf(changes, "(%s) ", change->instance != NULL ? change->instance->pid : "");
}

static void a_change_names_its_instance_and_a_host_only_its_own(void **state)
{
    const struct fuse_host_address address = {.ip = "10.0.0.1"};
    fuse_model_listen(m, &(struct fuse_model_listener){tell_instance, NULL});
    fixture_instance(m, 1, .pid = "1", .service = "a", .rpc_address = "n1:1",
                     .http_address = "n1:2");
    fixture_instance(m, 2, .pid = "2", .service = "a", .rpc_address = "n10:1");
    fixture_instance(m, 3, .pid = "3", .service = "b", .rpc_address = "n2:1",
                     .http_address = "n1:2");
    assert_string_equal(told(), "+a (1) a (2) +b (3) ");
    fuse_model_put_address(m, "n1", &address);
    assert_string_equal(told(), "a (1) b (3) ");
    fuse_model_delete_instance(m, "1", 4);
    fixture_instance(m, 5, .pid = "3", .service = "b", .rpc_address = "n10:2");
    fuse_model_put_address(m, "n1", NULL);
    fuse_model_put_address(m, "n10", &address);
    assert_string_equal(told(), "a () b (3) a (2) b (3) ");
}

static void instances_change_and_move(void **state)
{
    fixture_instance(m, 1, .pid = "2", .service = "a", .rpc_address = "1.1.1.1:1");
    fixture_instance(m, 2, .pid = "1", .service = "a", .state = FUSE_INSTANCE_UNHEALTHY);
    assert_string_equal(told(), "+a a ");
    const struct fuse_service *a = fuse_model_service(m, "a");
    assert_int_equal(a->n_instances, 2);
    assert_int_equal(a->n_usable, 1);
    assert_string_equal(a->instances[0]->pid, "1");
    assert_string_equal(fuse_instance_reason(a->instances[0]->state), "unhealthy");
    assert_null(fuse_instance_reason(a->instances[1]->state));
    fixture_instance(m, 2, .pid = "1", .service = "a", .state = FUSE_INSTANCE_UNHEALTHY);
    assert_string_equal(told(), "");
    fixture_instance(m, 3, .pid = "1", .service = "a", .state = FUSE_INSTANCE_USABLE);
    assert_string_equal(told(), "a ");
    assert_int_equal(fuse_model_service(m, "a")->n_usable, 2);
    fixture_instance(m, 4, .pid = "1", .service = "b", .http_address = "1.1.1.1:80");
    assert_string_equal(told(), "a +b ");
    fixture_instance(m, 5, .pid = "2", .service = "b");
    assert_string_equal(told(), "-a b ");
    assert_null(fuse_model_service(m, "a"));
    assert_int_equal(fuse_model_service(m, "b")->n_instances, 2);
    const struct fuse_instance *one = fuse_model_instance(m, "1");
    assert_string_equal(fuse_instance_address(one, false), "1.1.1.1:80");
    assert_string_equal(fuse_instance_address(one, true), "");
}

static void what_a_list_lacks_is_deleted(void **state)
{
    fixture_put(m, 1, route(.name = "a", .address = "h", .port = 1));
    fixture_put(m, 2, route(.name = "b", .address = "h", .port = 1));
    fixture_put(m, 3, route(.name = "c", .address = "h", .port = 1));
    fixture_instance(m, 4, .pid = "1", .service = "s");
    fixture_instance(m, 5, .pid = "2", .service = "s");
    told();
    fuse_model_routes_begin(m);
    fixture_put(m, 1, route(.name = "a", .address = "h", .port = 1));
    fuse_model_routes_begin(m); /* the connection broke, a new list */
    fixture_put(m, 3, route(.name = "c", .address = "h", .port = 1));
    fixture_put(m, 7, route(.name = "d", .address = "h", .port = 1));
    assert_string_equal(told(), "d:0>7 ");
    fuse_model_routes_end(m, 8);
    assert_string_equal(told(), "a:1>0 b:2>0 ");
    assert_int_equal(fuse_model_revision(m), 8);
    fuse_model_instances_begin(m);
    fixture_instance(m, 5, .pid = "2", .service = "s");
    fuse_model_instances_end(m, 9);
    assert_string_equal(told(), "s ");
    assert_int_equal(fuse_model_service(m, "s")->n_instances, 1);
    fuse_model_instances_begin(m);
    fuse_model_instances_end(m, 10);
    assert_string_equal(told(), "-s ");
}

static void a_list_of_a_restored_blueprint_is_the_truth(void **state)
{
    fixture_put(m, 100, route(.name = "a", .address = "h", .port = 1));
    told();
    fuse_model_routes_begin(m);
    fixture_put(m, 50, route(.name = "a", .address = "h", .port = 2));
    fuse_model_routes_end(m, 60);
    assert_string_equal(told(), "a:100>50 ");
    assert_int_equal(fuse_model_route(m, "a")->route->targets[0].port, 2);
}

static const char *seen(const struct fuse_snapshot *v, const char *host, const char *listener)
{
    const struct fuse_entry *entries[16];
    unsigned n = entries_of(v, host, listener, entries, 16);
    char *out = test_alloc(256);
    for (unsigned i = 0; i < n; i++) {
        snprintf(out + strlen(out), 256 - strlen(out), "%s@%d ", entries[i]->route->name,
                 (int)entries[i]->version);
    }
    return out;
}

static bool add_host(const char *host, void *data)
{
    strcat(strcat(data, host), " ");
    return true;
}

static const char *hosts(const struct fuse_snapshot *v, const char *listener)
{
    char *out = test_alloc(256);
    fuse_snapshot_each_host(v, listener, add_host, out);
    return out;
}

static void a_group_sees_its_own_routes(void **state)
{
    fixture_put(m, 1, route(.name = "all", .host = "h"));
    fixture_put(m, 2, route(.name = "edge", .host = "h", .group = "edge"));
    fixture_put(m, 3, route(.name = "admin", .host = "i", .listener = "admin"));
    struct fuse_snapshot *edge = fuse_snapshot_new(m, "edge"), *core = fuse_snapshot_new(m, "core");
    assert_string_equal(seen(edge, "h", "default"), "all@1 edge@2 ");
    assert_string_equal(seen(core, "h", "default"), "all@1 ");
    assert_string_equal(seen(core, "i", NULL), "admin@3 ");
    assert_string_equal(hosts(core, NULL), "h i ");
    assert_string_equal(hosts(core, "default"), "h ");
    assert_string_equal(hosts(core, "admin"), "h i ");
    assert_non_null(fuse_snapshot_route(edge, "edge"));
    assert_null(fuse_snapshot_route(core, "edge"));
    assert_int_equal(entries_of(edge, "h", NULL, NULL, 0), 2);
    fuse_snapshot_free(edge);
    fuse_snapshot_free(core);
}

static void a_quarantined_route_is_replaced_in_its_group_only(void **state)
{
    fixture_put(m, 1, route(.name = "a", .host = "old", .path = "/a"));
    fixture_put(m, 2, route(.name = "b", .host = "old", .path = "/b"));
    fixture_put(m, 3, route(.name = "z", .host = "zoo"));
    struct fuse_snapshot *v = fuse_snapshot_new(m, "g"), *other = fuse_snapshot_new(m, "other");
    fuse_snapshot_override(v, "a", fuse_model_route(m, "a"));
    fixture_put(m, 4, route(.name = "a", .host = "new", .path = "/a"));
    assert_string_equal(seen(v, "old", NULL), "a@1 b@2 ");
    assert_string_equal(seen(v, "new", NULL), "");
    assert_string_equal(hosts(v, NULL), "old zoo ");
    assert_string_equal(hosts(other, NULL), "new old zoo ");
    assert_int_equal(fuse_snapshot_route(v, "a")->version, 1);
    assert_int_equal(fuse_snapshot_route(other, "a")->version, 4);
    fuse_model_delete_route(m, "b", 5);
    assert_string_equal(hosts(v, NULL), "old zoo "); /* only the replacement is left there */
    fuse_snapshot_override(v, "a", fuse_snapshot_replacement(v, "a"));
    assert_int_equal(fuse_snapshot_route(v, "a")->version, 1);
    fuse_snapshot_override(v, "z", NULL);
    assert_null(fuse_snapshot_route(v, "z"));
    assert_string_equal(hosts(v, NULL), "old ");
    assert_true(fuse_snapshot_is_overridden(v, "z"));
    fixture_put(m, 6, route(.name = "zz", .host = "zoo"));
    fuse_model_delete_route(m, "z", 7);
    assert_string_equal(hosts(v, NULL), "old zoo ");
    fuse_model_delete_route(m, "zz", 8);
    assert_string_equal(hosts(v, NULL), "old "); /* behind every host of the model */
    fuse_model_delete_route(m, "a", 9);
    assert_string_equal(hosts(v, NULL), "");
    assert_null(fuse_snapshot_route(v, "a"));
    assert_int_equal(fuse_snapshot_replacement(v, "a")->version, 1);
    assert_true(fuse_snapshot_release(v, "z"));
    assert_false(fuse_snapshot_release(v, "z"));
    fixture_put(m, 10, route(.name = "z", .host = "zoo"));
    assert_string_equal(hosts(v, NULL), "zoo ");
    fuse_snapshot_free(v);
    fuse_snapshot_free(other);
}

static void a_star_matches_whole_labels(void **state)
{
    assert_true(fuse_host_matches("*.b.c", "x.b.c"));
    assert_true(fuse_host_matches("*.b.c", "x.y.B.c"));
    assert_false(fuse_host_matches("*.b.c", "b.c"));
    assert_false(fuse_host_matches("*.b.c", ".b.c"));
    assert_false(fuse_host_matches("*.b.c", "xb.c"));
    assert_true(fuse_host_matches("*", ""));
    assert_true(fuse_host_matches("a.b", "A.b"));
    assert_false(fuse_host_matches("a.b", "a.bc"));
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, tear_down)
int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(routes_of_a_host_stand_in_order_of_precedence),
        TEST(revisions_come_from_what_is_there),
        TEST(a_route_is_told_with_its_services),
        TEST(instances_change_and_move),
        TEST(a_change_names_its_instance_and_a_host_only_its_own),
        TEST(what_a_list_lacks_is_deleted),
        TEST(a_list_of_a_restored_blueprint_is_the_truth),
        TEST(a_group_sees_its_own_routes),
        TEST(a_quarantined_route_is_replaced_in_its_group_only),
        TEST(a_star_matches_whole_labels),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
