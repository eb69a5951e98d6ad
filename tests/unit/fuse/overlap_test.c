/* What a route takes from others: nothing is missed, and the usual neighbours do not disturb each other. */
#include "test.h"

#include "fuse/control_plane/checks/overlap.h"
#include "platform/local_route.h"

#include "random.h"

static bool is_foreign(const struct fuse_route *other, void *data)
{
    return strncmp(other->name, "own", 3) != 0;
}

static enum fuse_overlap find_overlap(struct fuse_route *own, const struct fuse_route *other)
{
    struct fuse_model *model = fuse_model_new();
    fixture_put(model, 1, other);
    enum fuse_overlap overlap = fuse_overlap_find(model, own, is_foreign, NULL, &other);
    fuse_route_unref(own);
    fuse_model_free(model);
    return overlap;
}
#define TAKES(what, own, ...)                                                                      \
    assert_int_equal(find_overlap(route(.name = "own", .service = "my-shop", .priority = 1, own),  \
                                  route(.name = "other", __VA_ARGS__)),                            \
                     FUSE_TAKES_##what)

static void paths_are_compared_by_segments(void **state)
{
    TAKES(NOTHING, .regex = "/v1/shop", .regex = "/v1/shopping");
    TAKES(NOTHING, .regex = "/v1/users/[^/]+/orders", .regex = "/v1/users/[^/]+");
    TAKES(NOTHING, .regex = "/v1/a(?:/.*)?", .path = "/v1/ab");
    TAKES(ANY, .regex = "/v1/[^/]+/x", .exact = "/v1/a/x");
    TAKES(ANY, .regex = "/v1/[^/]+/?", .exact = "/v1/a");
    TAKES(ANY, .regex = "/v1/a(?:/.*)?", .path = "/v1/a/b");
    TAKES(ANY, .regex = "(?i)/A", .exact = "/a");
    TAKES(ANY, .regex = "/\\x61", .exact = "/a");
    TAKES(ANY, .regex = "/ab{0}", .exact = "/a");
}

static void the_local_listener_is_apart(void **state)
{
    TAKES(NOTHING, .listener = LOCAL_LISTENER, .path = "/");
    TAKES(ANY, .listener = LOCAL_LISTENER, .listener = LOCAL_LISTENER);
}

static void a_service_may_have_the_paths_that_name_it(void **state)
{
    TAKES(OWN_NAME, .regex = "/v1/my-shop/[^/]+", .path = "/");
    TAKES(OWN_NAME, .path = "/town.my_shop.v1.Shop/", .path = "/");
    TAKES(PART, .path = "/my-shop", .path = "/");
    TAKES(PART, .path = "/amy-shop/", .path = "/");
    TAKES(PART, .path = "/my-shop/x/y", .path = "/my-shop/x/");
    TAKES(ANY, .path = "/api/", .path = "/api");
    TAKES(ANY, .regex = "/my-shop/|/login", .path = "/");
    TAKES(ANY, .regex = "/[^/]+/my-shop", .path = "/");
}

static void the_paths_of_the_platform_are_not_free(void **state)
{
    TAKES(OWN_NAME, .path = "/call/my-shop/", .service = "web");
    TAKES(PART, .path = "/call/my-shop/", .service = "console");
    TAKES(PART, .path = "/call/my-shop/", .service = "draco");
}

/* Whether another's route gets the request of this seed. */
static bool goes_to_another(const struct fuse_model *model, uint64_t seed)
{
    struct chassis_prng prng;
    struct random_request r;
    chassis_prng_init(&prng, seed);
    random_request(&prng, &r);
    struct fuse_snapshot *snapshot = fuse_snapshot_new(model, RANDOM_OF(&prng, random_groups));
    const struct fuse_entry *winner =
        fuse_decide(snapshot, RANDOM_OF(&prng, random_listeners), &r.request);
    fuse_snapshot_free(snapshot);
    return winner != NULL && is_foreign(winner->route, NULL);
}

static void a_route_that_takes_nothing_leaves_others_their_requests(void **state)
{
    enum { SEEDS = 1000, REQUESTS = 100 };
    static const char *const names[] = {"own", "a", "own2", "b", "c"};
    unsigned compared = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct chassis_prng prng;
        struct fuse_model *model = fuse_model_new();
        bool theirs[REQUESTS];
        chassis_prng_init(&prng, seed);
        for (size_t i = seed % 2; i < TEST_COUNT(names); i++) {
            fixture_put(model, i + 1, random_route(&prng, names[i]));
        }
        const struct fuse_route *own = random_route(&prng, "own"), *from;
        bool harmless =
            fuse_overlap_find(model, own, is_foreign, NULL, &from) == FUSE_TAKES_NOTHING;
        for (unsigned i = 0; i < REQUESTS; i++) {
            theirs[i] = harmless && goes_to_another(model, seed * REQUESTS + i);
        }
        fixture_put(model, 9, own);
        for (unsigned i = 0; i < REQUESTS; i++) {
            compared += theirs[i];
            if (theirs[i] && !goes_to_another(model, seed * REQUESTS + i)) {
                fail_msg("seed %u loses request %u", (unsigned)seed, i);
            }
        }
        fuse_model_free(model);
    }
    assert_true(compared > SEEDS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(paths_are_compared_by_segments),
        cmocka_unit_test(the_local_listener_is_apart),
        cmocka_unit_test(a_service_may_have_the_paths_that_name_it),
        cmocka_unit_test(the_paths_of_the_platform_are_not_free),
        cmocka_unit_test(a_route_that_takes_nothing_leaves_others_their_requests),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
