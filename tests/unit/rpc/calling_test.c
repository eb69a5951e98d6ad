/* The algorithms of the calling side, in virtual time and with many seeds. */
#include "test.h"

#include <sys/param.h>

#include "rpc/client/balancer.h"
#include "rpc/client/hedge.h"
#include "rpc/client/retry.h"
#include "rpc/client/throttle.h"

#define MS CHASSIS_NS_PER_MS
#define S  CHASSIS_NS_PER_S

enum { SEEDS = 20, INSTANCES_MAX = 6, OPEN_MAX = 512 };

/* An instance with two workers. */
struct instance {
    struct rpc_endpoint endpoint;
    uint64_t work_ns, free_ns[2];
    uint64_t stall_ns; /* at the beginning of every 2 s */
    enum rpc_verdict verdict;
    unsigned calls, openings;
};

static struct world {
    struct instance instances[INSTANCES_MAX];
    struct rpc_endpoint *list[INSTANCES_MAX];
    struct rpc_balancer balancer;
    struct chassis_prng prng;
    enum rpc_way way;
    uint64_t now_ns;
    struct {
        struct rpc_choice choice;
        enum rpc_verdict verdict;
        uint64_t end_ns;
    } open[OPEN_MAX];
    unsigned n_open, calls, slow; /* slow: over 15 ms */
} w;
static struct instance *const at = w.instances;

static void begin(uint64_t seed, size_t n)
{
    w = (struct world){.balancer = {w.list, n}, .way = RPC_BY_COST, .now_ns = 100 * S};
    chassis_prng_init(&w.prng, seed);
    chassis_prng_init(&w.balancer.prng, ~seed);
    for (size_t i = 0; i < n; i++) {
        at[i].work_ns = MS;
        w.list[i] = &at[i].endpoint;
    }
}

static size_t breakers_open(void)
{
    size_t n = 0;
    for (size_t i = 0; i < w.balancer.n; i++) {
        n += at[i].endpoint.ejection.breaker != RPC_BREAKER_CLOSED;
    }
    return n;
}

static void end_what_is_due(void)
{
    for (unsigned i = w.n_open; i-- > 0;) {
        if (w.open[i].end_ns <= w.now_ns) {
            struct instance *in = (struct instance *)w.open[i].choice.endpoint;
            bool closed = in->endpoint.ejection.breaker == RPC_BREAKER_CLOSED;
            rpc_balancer_learn(&w.balancer, &w.open[i].choice, w.open[i].verdict, w.open[i].end_ns);
            in->openings += closed && in->endpoint.ejection.breaker != RPC_BREAKER_CLOSED;
            w.open[i] = w.open[--w.n_open];
        }
    }
    assert_true(breakers_open() * 2 <= w.balancer.n);
}

static void call(void)
{
    struct rpc_choice choice = rpc_balancer_choose(&w.balancer, w.way, NULL, w.now_ns);
    struct instance *in = (struct instance *)choice.endpoint;
    uint64_t *free_ns = &in->free_ns[in->free_ns[1] < in->free_ns[0]];
    uint64_t start_ns = MAX(w.now_ns, *free_ns), phase_ns = start_ns % (2 * S);
    start_ns += phase_ns < in->stall_ns ? in->stall_ns - phase_ns : 0;
    *free_ns =
        start_ns + (uint64_t)((double)in->work_ns * (0.8 + 0.4 * chassis_prng_unit(&w.prng)));
    assert_true(w.n_open < OPEN_MAX);
    w.open[w.n_open].choice = choice;
    w.open[w.n_open].verdict = in->verdict;
    w.open[w.n_open++].end_ns = *free_ns;
    in->calls++;
    w.calls++;
    w.slow += *free_ns - w.now_ns > 15 * MS;
}

/* Calls come at random times, whether answers come or not. Counts begin anew. */
static void run(unsigned per_s, unsigned seconds)
{
    w.calls = w.slow = 0;
    for (size_t i = 0; i < w.balancer.n; i++) {
        at[i].calls = 0;
    }
    for (uint64_t end_ns = w.now_ns + seconds * S; w.now_ns < end_ns;) {
        w.now_ns += chassis_prng_below(&w.prng, 2 * S / per_s);
        end_what_is_due();
        call();
    }
}

#define assert_share(n, least, most) assert_in_range((n)*1000ULL / w.calls, (least)*10, (most)*10)
#define EACH_SEED                    for (uint64_t seed = 1; seed <= SEEDS; seed++)

static void instances_that_are_alike_share_the_calls(void **state)
{
    EACH_SEED
    {
        begin(seed, 3);
        at[0].work_ns = 5 * MS, at[1].work_ns = 6 * MS, at[2].work_ns = 7 * MS;
        run(10, 10);
        for (int i = 0; i < 3; i++) {
            assert_share(at[i].calls, 28, 39);
        }
    }
}

static void a_slow_instance_is_spared_until_it_is_quick_again(void **state)
{
    EACH_SEED
    {
        begin(seed, 3);
        at[seed % 3].work_ns = 10 * MS;
        run(2000, 2);
        assert_share(at[seed % 3].calls, 0, 2);
        assert_share(w.slow, 0, 0.5);
        at[seed % 3].work_ns = MS;
        run(2000, 1);
        assert_share(at[seed % 3].calls, 20, 40);
    }
}

static void a_stall_holds_up_few_calls(void **state)
{
    EACH_SEED
    {
        begin(seed, 3);
        at[0].stall_ns = 200 * MS;
        run(1000, 6);
        assert_share(w.slow, 0, 0.7);
    }
    begin(1, 3);
    at[0].stall_ns = 200 * MS;
    w.way = RPC_IN_TURN; /* for comparison */
    run(1000, 6);
    assert_share(w.slow, 3, 10);
}

static void an_instance_that_fails_at_once_gets_few_calls_until_it_is_repaired(void **state)
{
    EACH_SEED
    {
        size_t n = 2 + seed % 2;
        begin(seed, n);
        at[0].verdict = seed % 4 < 2 ? RPC_FAILED : RPC_UNAVAILABLE;
        at[0].work_ns = MS / 20;
        run(seed % 3 == 0 ? 300 : 50, 60);
        assert_share(at[0].calls, 0, 0.9);
        at[0].verdict = RPC_SERVED;
        at[0].work_ns = MS;
        run(20, 120);
        run(20, 10);
        assert_share(at[0].calls, 90 / n, 110 / n);
    }
}

/* As if the cost had sent them there. */
static void report(size_t i, unsigned times, enum rpc_verdict verdict)
{
    while (times-- > 0) {
        at[i].endpoint.cost.under_way++;
        rpc_balancer_learn(&w.balancer, &(struct rpc_choice){w.list[i], RPC_BY_COST, w.now_ns},
                           verdict, w.now_ns);
    }
}

static void failing_quickly_does_not_look_fast(void **state)
{
    begin(1, 2);
    at[0].verdict = RPC_FAILED;
    run(100, 1);
    assert_int_equal(at[0].openings, 0);
    assert_share(at[0].calls, 0, 10);
}

static void one_trial_decides_and_each_failed_one_doubles_the_time(void **state)
{
    begin(1, 2);
    report(0, 19, RPC_FAILED);
    assert_int_equal(breakers_open(), 0);
    report(0, 1, RPC_LATE);
    assert_int_equal(breakers_open(), 1);
    at[0].verdict = RPC_FAILED;
    run(100, 2); /* trials after 1, 3, 7, 15, 31, 63, 123 and 183 s */
    assert_int_equal(at[0].calls, 1);
    run(100, 188);
    assert_int_equal(at[0].calls, 7);
    at[0].verdict = RPC_CANCELLED; /* tells nothing */
    run(100, 60);
    assert_int_equal(breakers_open(), 1);
    at[0].verdict = RPC_SERVED;
    run(100, 5);
    assert_share(at[0].calls, 45, 55);
}

static void what_is_no_fault_of_an_instance_ejects_nobody(void **state)
{
    begin(1, 2);
    report(0, 100, RPC_EXCUSED);
    report(0, 100, RPC_CANCELLED);
    report(0, 100, RPC_FAILED); /* not more than half */
    assert_int_equal(breakers_open(), 0);
    w.now_ns += 10 * S; /* the good ones are forgotten */
    report(0, 20, RPC_FAILED);
    assert_int_equal(breakers_open(), 1);
}

static void half_of_the_instances_always_stay(void **state)
{
    for (size_t n = 1; n <= INSTANCES_MAX; n++) {
        begin(n, n);
        report(n - 1, 1000, n > 1 ? RPC_SERVED : RPC_FAILED);
        for (size_t i = 0; i + 1 < n; i++) {
            report(i, 20, RPC_FAILED);
        }
        assert_int_equal(breakers_open(), n / 2);
    }
}

/* So it looks when the database behind all of them hangs. */
static void nobody_is_ejected_when_all_fail(void **state)
{
    EACH_SEED
    {
        size_t n = 2 + seed % 4;
        begin(seed, n);
        for (size_t i = 0; i < n; i++) {
            at[i].verdict = RPC_LATE;
        }
        run(200, 5);
        for (size_t i = 0; i < n; i++) {
            assert_int_equal(at[i].openings, 0);
        }
    }
}

static unsigned count_followers(void)
{
    struct rpc_choice choice = rpc_balancer_choose(&w.balancer, RPC_BY_COST, NULL, w.now_ns);
    unsigned n = 0;
    while (n < 31 && rpc_balancer_follow(&choice, n + 1, w.now_ns, &choice)) {
        n++;
    }
    return n;
}

static void only_quick_calls_stay_together(void **state)
{
    static const struct {
        uint64_t work_ns;
        unsigned least, most;
    } cases[] = {{MS / 10, 31, 31}, {3 * MS, 3, 9}, {30 * MS, 0, 0}};
    begin(1, 2);
    assert_int_equal(count_followers(), 0);
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        begin(1, 2);
        at[0].work_ns = at[1].work_ns = cases[i].work_ns;
        run(20, 10);
        assert_in_range(count_followers(), cases[i].least, cases[i].most);
    }
}

static void an_ejected_instance_is_better_than_one_that_is_not_there(void **state)
{
    begin(1, 2);
    report(0, 20, RPC_FAILED);
    report(1, 1, RPC_UNREACHABLE);
    assert_ptr_equal(rpc_balancer_choose(&w.balancer, RPC_BY_COST, NULL, w.now_ns).endpoint, at);
    assert_false(rpc_balancer_has_other(&w.balancer, w.list[0], w.now_ns));
}

/* Each attempt at a service makes one call of the next. All fail, and none is marked as relayed. */
static unsigned attempts_at_the_end(struct rpc_budget *budgets, unsigned hops, uint64_t now_ns)
{
    unsigned n = 0, attempts = 0;
    if (hops == 0) {
        return 1;
    }
    rpc_budget_call(budgets);
    do {
        n += attempts_at_the_end(budgets + 1, hops - 1, now_ns);
    } while (++attempts < 3 && rpc_budget_take(budgets, now_ns));
    return n;
}

static void budgets_hold_along_a_chain(void **state)
{
    struct rpc_budget budgets[3];
    unsigned n = 0;
    for (int i = 0; i < 3; i++) {
        rpc_budget_init(&budgets[i], 10, RPC_RETRIES_PER_S, 0);
    }
    for (uint64_t i = 0; i < 10000; i++) {
        n += attempts_at_the_end(budgets, 3, i * MS);
    }
    assert_in_range(n, 13000, 14000);
    rpc_budget_init(budgets, 0, RPC_RETRIES_PER_S, 0);
    assert_int_equal(attempts_at_the_end(budgets, 1, 60 * S), 1);
}

/* The service accepts one call a millisecond. Returns the calls that were sent. */
static unsigned offer(struct rpc_throttle *t, unsigned per_ms, unsigned ms)
{
    unsigned sent = 0;
    for (; ms-- > 0; w.now_ns += MS) {
        for (unsigned i = 0, taken = 0; i < per_ms; i++) {
            if (rpc_throttle_admits(t, chassis_prng_unit(&w.prng), w.now_ns)) {
                rpc_throttle_count(t, taken++ != 0, w.now_ns);
                sent++;
            }
        }
    }
    return sent;
}

static void an_overloaded_service_gets_twice_what_it_accepts(void **state)
{
    EACH_SEED
    {
        struct rpc_throttle t = {0};
        begin(seed, 1);
        assert_int_equal(offer(&t, 2, 1000), 2000);
        offer(&t, 8, 11000);
        assert_in_range(offer(&t, 8, 1000), 1400, 2200);
        offer(&t, 1, 600); /* the overload is over */
        assert_int_equal(offer(&t, 1, 1000), 1000);
    }
}

static void a_hedge_waits_for_95_percent_of_the_last_calls(void **state)
{
    struct rpc_hedge h = {0};
    for (int i = 0; i < RPC_HEDGE_CALLS_MIN; i++) {
        assert_int_equal(rpc_hedge_delay_ns(&h), UINT64_MAX);
        rpc_hedge_count(&h, MS / 10);
    }
    assert_int_equal(rpc_hedge_delay_ns(&h), 2 * MS);
    EACH_SEED
    {
        begin(seed, 1);
        uint64_t most_ns = 10 * MS + chassis_prng_below(&w.prng, 10 * S);
        for (int i = 0; i < RPC_HEDGE_CALLS; i++) {
            rpc_hedge_count(&h, chassis_prng_below(&w.prng, most_ns));
        }
        assert_in_range(rpc_hedge_delay_ns(&h), most_ns / 100 * 92, most_ns / 100 * 125);
    }
    rpc_hedge_count(&h, UINT64_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(instances_that_are_alike_share_the_calls),
        cmocka_unit_test(a_slow_instance_is_spared_until_it_is_quick_again),
        cmocka_unit_test(a_stall_holds_up_few_calls),
        cmocka_unit_test(an_instance_that_fails_at_once_gets_few_calls_until_it_is_repaired),
        cmocka_unit_test(failing_quickly_does_not_look_fast),
        cmocka_unit_test(one_trial_decides_and_each_failed_one_doubles_the_time),
        cmocka_unit_test(what_is_no_fault_of_an_instance_ejects_nobody),
        cmocka_unit_test(half_of_the_instances_always_stay),
        cmocka_unit_test(nobody_is_ejected_when_all_fail),
        cmocka_unit_test(only_quick_calls_stay_together),
        cmocka_unit_test(an_ejected_instance_is_better_than_one_that_is_not_there),
        cmocka_unit_test(budgets_hold_along_a_chain),
        cmocka_unit_test(an_overloaded_service_gets_twice_what_it_accepts),
        cmocka_unit_test(a_hedge_waits_for_95_percent_of_the_last_calls),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
