/* What a change touches, what a wildcard means, the candidates, and versions. */
#include "world.h"

/* ---- types and versions ---- */

static void types_are_known_by_their_url(void **state)
{
    for (enum fuse_type type = 0; type < FUSE_N_TYPES; type++) {
        assert_int_equal(fuse_type_of(fuse_type_urls[type]), type);
    }
    assert_int_equal(fuse_type_of(""), FUSE_N_TYPES);
    assert_int_equal(fuse_type_of("type.googleapis.com/envoy.config.cluster.v3.Clusters"),
                     FUSE_N_TYPES);
}

static void a_version_is_revision_and_checksum(void **state)
{
    char version[FUSE_VERSION_MAX];
    fuse_resource_version(7, chassis_view("123456789", 9), version);
    assert_string_equal(version, "7.e3069283"); /* CRC-32C's check value */
    fuse_resource_version(UINT64_MAX, chassis_view(NULL, 0), version);
    assert_string_equal(version, "18446744073709551615.00000000");
}

/* Two Fuses that heard the same in another order. */
static void equal_models_give_equal_bytes(void **state)
{
    const struct fuse_route first = {.name = "a", PREFIX("/a")};
    const struct fuse_route second = {.name = "b", PREFIX("/b")};
    world_put(5, &first);
    world_put(6, &second);
    world_instance(7, "echo", "p1", "127.0.0.1:9000", "");
    world_instance(8, "echo", "p2", "127.0.0.1:9001", "");
    struct world other = world;
    world_set_up(state);
    world_instance(8, "echo", "p2", "127.0.0.1:9001", "");
    world_instance(7, "echo", "p1", "127.0.0.1:9000", "");
    world_put(6, &second);
    world_put(3, &second);
    world_put(5, &first);
    static const struct {
        enum fuse_type type;
        const char *name;
    } all[] = {{FUSE_ROUTES, "listener/default"}, {FUSE_ENDPOINTS, "echo"}, {FUSE_CLUSTER, "echo"}};
    for (unsigned i = 0; i < TEST_COUNT(all); i++) {
        struct chassis_buf *bytes = test_buf();
        assert_true(
            fuse_resource_build(&other.source, all[i].type, all[i].name, bytes, &other.revision));
        assert_view_equal(chassis_buf_view(bytes), world_bytes(all[i].type, all[i].name));
        assert_int_equal(other.revision, world.revision);
    }
    fuse_snapshot_free(other.snapshot);
    fuse_model_free(other.model);
}

/* ---- names, collected as text ---- */

static const char *const short_types[] = {"C", "E", "L", "R", "S"};

static struct {
    char items[64][200];
    unsigned n;
} names;

static void names_add(enum fuse_type type, const char *name, void *data)
{
    assert_true(names.n < TEST_COUNT(names.items));
    char text[200];
    snprintf(text, sizeof text, "%s:%s", short_types[type], name);
    for (unsigned i = 0; i < names.n; i++) {
        if (strcmp(names.items[i], text) == 0) {
            return;
        }
    }
    strcpy(names.items[names.n++], text);
}

static int by_text(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Sorted, one space between; empties `names`. */
static const char *take_names(void)
{
    const char *text = "";
    qsort(names.items, names.n, sizeof *names.items, by_text);
    for (unsigned i = 0; i < names.n; i++) {
        text = test_printf("%s%s%s", text, i != 0 ? " " : "", names.items[i]);
    }
    names.n = 0;
    return text;
}

static void on_changed(void *data, const struct fuse_change *change)
{
    fuse_resource_touched(&world.source, change, names_add, NULL);
}

static void watch(void)
{
    fuse_model_listen(world.model, &(struct fuse_model_listener){on_changed, NULL});
}

static void instances_touch_endpoints_and_the_first_and_last_the_service(void **state)
{
    watch();
    world_instance(5, "echo", "p1", "127.0.0.1:9000", "");
    assert_string_equal(take_names(),
                        "C:echo C:echo/http C:echo/websocket E:echo E:echo/http L:echo R:echo");
    world_instance(6, "echo", "p2", "127.0.0.1:9001", "");
    assert_string_equal(take_names(), "E:echo E:echo/http");
    fuse_model_delete_instance(world.model, "p1", 7);
    assert_string_equal(take_names(), "E:echo E:echo/http");
    fuse_model_delete_instance(world.model, "p2", 8);
    assert_string_equal(take_names(),
                        "C:echo C:echo/http C:echo/websocket E:echo E:echo/http L:echo R:echo");
}

static void routes_touch_their_host_their_listeners_and_their_clusters(void **state)
{
    watch();
    world_instance(5, "echo", "p1", "127.0.0.1:9000", "");
    world_instance(5, "next", "p2", "127.0.0.1:9001", "");
    names.n = 0;
    world_route(6, .name = "r", .host = "shop");
    assert_string_equal(take_names(),
                        "C:echo C:echo/websocket L:shop R:listener/default R:listener/tls R:shop");
    /* Both the version before and the one after count. */
    world_route(7, .name = "r", TARGETS({.service = "next", .weight = 1}), LISTENERS("tls"),
                .breaker.set = true);
    assert_string_equal(
        take_names(),
        "C:echo C:echo/websocket C:route/r/0 L:shop R:listener/default R:listener/tls R:shop");
    fuse_model_delete_route(world.model, "r", 8);
    assert_string_equal(take_names(), "C:route/r/0 R:listener/tls");
}

static void routes_of_other_groups_touch_nothing(void **state)
{
    world_instance(5, "echo", "p1", "127.0.0.1:9000", "");
    watch();
    world_route(6, .name = "r", GROUPS("core"));
    assert_string_equal(take_names(), "");
}

/* The rule behind the cases above: what changed was touched. */
static void everything_that_changed_was_touched(void **state)
{
    watch();
    static const struct {
        enum fuse_type type;
        const char *name;
    } all[] = {
        {FUSE_CLUSTER, "echo"},
        {FUSE_CLUSTER, "echo/http"},
        {FUSE_CLUSTER, "route/r/0"},
        {FUSE_ENDPOINTS, "echo"},
        {FUSE_ENDPOINTS, "echo/http"},
        {FUSE_LISTENER, "echo"},
        {FUSE_LISTENER, "shop"},
        {FUSE_ROUTES, "echo"},
        {FUSE_ROUTES, "shop"},
        {FUSE_ROUTES, "listener/default"},
        {FUSE_ROUTES, "listener/tls"},
        {FUSE_LISTENER, "listener/default"},
        {FUSE_CLUSTER, "echo/websocket"},
        {FUSE_CLUSTER, "route/r/0/websocket"},
    };
    struct chassis_buf before[TEST_COUNT(all)] = {0};
    uint64_t random = 42;
    for (unsigned round = 0; round <= 2000; round++) {
        random = random * 6364136223846793005u + 1442695040888963407u;
        unsigned dice = (unsigned)(random >> 33);
        struct fuse_route route = {
            .name = "r", .host = dice & 8 ? "shop" : "echo", LISTENERS("tls")};
        route.priority = dice >> 4 & 1;
        route.breaker.set = dice & 32;
        route.n_listeners = dice >> 6 & 1;
        char pid[2] = {(char)('a' + (dice >> 4 & 1)), 0};
        switch (round != 0 ? dice & 3 : 4) {
        case 0:
            world_put(round, &route);
            break;
        case 1:
            fuse_model_delete_route(world.model, "r", round);
            break;
        case 2:
            world_instance(round, "echo", pid, dice & 32 ? "127.0.0.1:1" : "127.0.0.1:2",
                           "127.0.0.1:3");
            break;
        case 3:
            fuse_model_delete_instance(world.model, pid, round);
            break;
        default: /* how it begins */
            break;
        }
        for (unsigned i = 0; i < TEST_COUNT(all); i++) {
            struct chassis_buf now = {0};
            uint64_t revision;
            fuse_resource_build(&world.source, all[i].type, all[i].name, &now, &revision);
            if (round != 0 &&
                !chassis_view_eq(chassis_buf_view(&now), chassis_buf_view(&before[i]))) {
                unsigned n = names.n;
                names_add(all[i].type, all[i].name, NULL);
                if (names.n != n) {
                    fail_msg("round %u: '%s' changed and was not touched", round, all[i].name);
                }
            }
            chassis_buf_fini(&before[i]);
            before[i] = now;
        }
        names.n = 0;
    }
    for (unsigned i = 0; i < TEST_COUNT(all); i++) {
        chassis_buf_fini(&before[i]);
    }
}

/* ---- wildcards ---- */

static void name_add(const char *name, void *data)
{
    unsigned n = names.n;
    names_add(*(enum fuse_type *)data, name, NULL);
    assert_int_equal(names.n, n + 1); /* each once */
}

static void a_wildcard_is_the_sockets_of_the_group_and_the_clusters_of_its_routes(void **state)
{
    static const struct fuse_target targets[] = {
        {.service = "old", .weight = 0},
        {.service = "next", .weight = 1},
        {.host = "db", .port = 80, .weight = 1},
    };
    world_instance(4, "unused", "p1", "127.0.0.1:9000", "");
    world_route(5, .name = "a");
    world_route(6, .name = "b", LISTENERS("tls"));
    world_route(7, .name = "c", .targets = targets, .n_targets = 3);
    world_route(8, .name = "d", GROUPS("core"), .breaker.set = true);
    world_route(9, .name = "e", .breaker.set = true);
    for (enum fuse_type type = 0; type < FUSE_N_TYPES; type++) {
        fuse_resource_each(&world.source, type, name_add, &type);
    }
    assert_string_equal(
        take_names(),
        "C:db:80/http C:echo C:echo/websocket C:next/http C:route/e/0 C:route/e/0/websocket "
        "L:listener/default L:listener/tls");
    /* A quarantined route takes its clusters away, unless another route has them too. */
    fuse_snapshot_override(world.snapshot, "a", NULL);
    fuse_snapshot_override(world.snapshot, "c", NULL);
    fuse_resource_each(&world.source, FUSE_CLUSTER, name_add, &(enum fuse_type){FUSE_CLUSTER});
    assert_string_equal(take_names(), "C:echo C:echo/websocket C:route/e/0 C:route/e/0/websocket");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(types_are_known_by_their_url),
        TEST(a_version_is_revision_and_checksum),
        TEST(equal_models_give_equal_bytes),
        TEST(instances_touch_endpoints_and_the_first_and_last_the_service),
        TEST(routes_touch_their_host_their_listeners_and_their_clusters),
        TEST(routes_of_other_groups_touch_nothing),
        TEST(everything_that_changed_was_touched),
        TEST(a_wildcard_is_the_sockets_of_the_group_and_the_clusters_of_its_routes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
