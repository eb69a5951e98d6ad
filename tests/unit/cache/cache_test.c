/* The cache in memory. tests/e2e/sql/cache.py has Redis. */
#include "test.h"

#include <pthread.h>
#include <stdatomic.h>

#include "cache/cache.h"
#include "cache/lru.h"
#include "rpc/context.h"

static struct chassis_cache *cache;
static atomic_uint loads, arrived;
static atomic_bool gate_open;

static int open_cache(void **state)
{
    loads = arrived = 0;
    gate_open = false;
    cache = cache_new("test");
    return cache_open(cache, &(struct cache_options){.url = "memory:", .bytes_max = 4096}, NULL);
}

static int free_cache(void **state)
{
    cache_free(cache);
    return 0;
}

struct reader {
    pthread_t thread;
    const char *loads; /* the value that its load makes */
    int fails;         /* or its status */
    bool waits;        /* for the gate */
    struct chassis_call *call;
    int rc;
    char got[16];
};

static int load(void *data, struct chassis_buf *value, struct chassis_error *err)
{
    const struct reader *r = data;
    loads++;
    while (r->waits && !gate_open) {
        poll(NULL, 0, 1);
    }
    chassis_buf_append_str(value, r->loads);
    return r->fails != 0 ? chassis_error_set(err, r->fails, "no database") : 0;
}

static void *get(void *data)
{
    struct reader *r = data;
    struct chassis_buf value = {0};
    chassis_current_swap(r->call);
    arrived++;
    r->rc = chassis_cache_get(cache, V("k"), 0, load, r, &value, NULL);
    chassis_current_swap(NULL);
    snprintf(r->got, sizeof r->got, "%.*s", CHASSIS_VIEW_ARG(chassis_buf_view(&value)));
    chassis_buf_fini(&value);
    return r;
}

static void start(struct reader *r)
{
    pthread_attr_t small;
    pthread_attr_init(&small);
    pthread_attr_setstacksize(&small, 256 << 10);
    assert_int_equal(pthread_create(&r->thread, &small, get, r), 0);
    pthread_attr_destroy(&small);
}

static void start_loading(struct reader *r)
{
    r->waits = true;
    start(r);
    test_wait_until(loads == 1);
}

static void finish(struct reader *r)
{
    gate_open = true;
    pthread_join(r->thread, NULL);
}

static const char *get_now(const char *otherwise)
{
    struct reader r = {.loads = otherwise};
    get(&r);
    assert_ok(r.rc);
    return test_printf("%s", r.got);
}

static void a_thousand_readers_cause_one_load(void **state)
{
    static struct reader readers[1000];
    for (size_t i = 0; i < TEST_COUNT(readers); i++) {
        readers[i] = (struct reader){.loads = "v", .waits = true};
        start(&readers[i]);
    }
    test_wait_until(arrived == TEST_COUNT(readers));
    for (size_t i = 0; i < TEST_COUNT(readers); i++) {
        finish(&readers[i]);
        assert_string_equal(readers[i].got, "v");
    }
    assert_int_equal(loads, 1);
}

static void a_delete_during_a_load_leaves_no_stale_value(void **state)
{
    struct reader slow = {.loads = "old"};
    start_loading(&slow);
    assert_ok(chassis_cache_delete(cache, V("k"), NULL));
    assert_string_equal(get_now("new"), "new");
    finish(&slow);
    assert_string_equal(slow.got, "old");
    assert_string_equal(get_now("newer"), "new");
}

static void a_set_during_a_load_stays(void **state)
{
    struct reader slow = {.loads = "old"};
    start_loading(&slow);
    assert_ok(chassis_cache_set(cache, V("k"), V("set"), 0, NULL));
    finish(&slow);
    assert_string_equal(get_now("loaded"), "set");
}

static void a_reader_has_its_own_deadline_and_cancellation(void **state)
{
    struct reader slow = {.loads = "", .fails = CHASSIS_DEADLINE_EXCEEDED};
    struct reader patient = {.loads = "own"}, hasty = {0}, cancelled = {0};
    hasty.call = chassis_context_new(&(struct chassis_context_options){"test", .timeout_ms = 20});
    cancelled.call = chassis_context_new(&(struct chassis_context_options){.kind = "test"});
    start_loading(&slow);
    start(&patient);
    start(&cancelled);
    get(&hasty);
    assert_int_equal(hasty.rc, CHASSIS_DEADLINE_EXCEEDED);
    chassis_call_cancel(cancelled.call);
    pthread_join(cancelled.thread, NULL);
    assert_int_equal(cancelled.rc, CHASSIS_CANCELLED);
    finish(&slow);
    finish(&patient);
    assert_string_equal(patient.got, "own"); /* the loader's deadline is not its own */
    chassis_context_end(hasty.call, 0);
    chassis_context_end(cancelled.call, 0);
}

static int load_itself(void *data, struct chassis_buf *value, struct chassis_error *err)
{
    return chassis_cache_get(cache, V("k"), 0, load_itself, NULL, value, err);
}

static void failures_and_large_values_are_not_stored(void **state)
{
    struct chassis_error err;
    struct chassis_buf *value = test_buf();
    struct reader failing = {.loads = "half", .fails = CHASSIS_UNAVAILABLE};
    assert_error(chassis_cache_get(cache, V("k"), 0, load, &failing, value, &err), &err,
                 CHASSIS_UNAVAILABLE, "no database");
    assert_int_equal(value->len, 0);
    assert_error(load_itself(NULL, value, &err), &err, CHASSIS_FAILED_PRECONDITION, "its own key");
    assert_string_equal(get_now("v"), "v");
    assert_error(chassis_cache_set(cache, V("k"), V(test_repeat("x", 4096)), 0, &err), &err,
                 CHASSIS_TOO_LARGE, "does not fit");
    assert_string_equal(get_now("w"), "w");
}

static void the_least_recently_used_and_the_expired_go(void **state)
{
    const struct cache_key a = {V("a"), 1, 0}, b = {V("b"), 1, 0}, c = {V("c"), 1, 0};
    const struct chassis_view value = V(test_repeat("x", 400));
    struct cache_lru lru;
    cache_lru_init(&lru, 1100);
    assert_true(cache_lru_set(&lru, a, value, 100) && cache_lru_set(&lru, b, value, 100));
    assert_int_equal(cache_lru_get(&lru, a, 0, test_buf()), CACHE_HIT);
    assert_true(cache_lru_set(&lru, c, value, 200));
    assert_int_equal(cache_lru_get(&lru, b, 0, test_buf()), CACHE_MISS);
    assert_int_equal(cache_lru_get(&lru, a, 99, test_buf()), CACHE_HIT);
    assert_int_equal(cache_lru_get(&lru, a, 100, test_buf()), CACHE_MISS);
    cache_lru_delete(&lru, c);
    assert_int_equal(lru.bytes, 0);
    cache_lru_fini(&lru);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_cache, free_cache)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_delete_during_a_load_leaves_no_stale_value),
        TEST(a_set_during_a_load_stays),
        TEST(a_reader_has_its_own_deadline_and_cancellation),
        TEST(failures_and_large_values_are_not_stored),
        cmocka_unit_test(the_least_recently_used_and_the_expired_go),
        TEST(a_thousand_readers_cause_one_load),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
