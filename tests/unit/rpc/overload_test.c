/* The rules of overload, over a model of workers in virtual time. Calls arrive at random. */
#include "test.h"

#include <math.h>
#include <sys/param.h>

#include <chassis/executor.h>

#include "base/prng.h"
#include "rpc/overload/jam.h"
#include "rpc/overload/queue.h"
#include "rpc/overload/rate.h"

#define MS CHASSIS_NS_PER_MS
enum { SEEDS = 20, WORKERS_MAX = 64, QUEUE_MAX = 1 << 16, REQUESTS_MAX = 1 << 17 };

struct call {
    uint64_t arrived_ns;
    enum chassis_priority priority;
    unsigned request;
};
struct worker {
    uint64_t free_ns; /* 0 = idle */
    struct call call;
    uint64_t ran_ns, waited_ns;
    unsigned under_way, running;
};
struct counts {
    unsigned ended[RPC_PRIORITIES], good[RPC_PRIORITIES], refused, late;
    uint64_t last_bad_ns;
};

static struct world {
    unsigned workers, connections; /* 0 connections: handlers need none */
    uint64_t work_ns, allowed_ns;
    bool unreported;    /* the wait for a connection */
    bool varies;        /* the work is distributed exponentially */
    double low, high;   /* shares of the requests */
    unsigned calls_max; /* a request has 1 or so many calls; 0 = 1 */
    uint64_t frozen_until_ns;

    struct chassis_prng prng;
    uint64_t now_ns;
    struct overload_queue queue, pool;
    struct overload_method method;
    struct overload_jam jam;
    struct worker at_work[WORKERS_MAX];
    uint64_t connection_free_ns[WORKERS_MAX];
    unsigned head, tail, under_way, n_requests;
    struct counts counts;
} w;
static struct call waiting[QUEUE_MAX];
static struct {
    uint8_t calls, good;
} requests[REQUESTS_MAX];

static void begin(struct world world, uint64_t seed)
{
    w = world;
    w.queue.wait_ns = w.pool.wait_ns = 20 * MS;
    w.now_ns = 1000000 * MS;
    chassis_prng_init(&w.prng, seed);
}

static uint64_t exponential(double mean)
{
    return (uint64_t)(-mean * log(1 - chassis_prng_unit(&w.prng))) + 1;
}

static void refuse(const struct call *call)
{
    w.counts.ended[call->priority]++;
    w.counts.refused++;
    w.counts.last_bad_ns = w.now_ns;
}

static bool may_run(const struct call *call)
{
    uint64_t waited_ns = w.now_ns - call->arrived_ns;
    struct overload_call seen = {w.now_ns,
                                 waited_ns,
                                 waited_ns,
                                 w.allowed_ns,
                                 overload_method_needs_ns(&w.method),
                                 w.tail - w.head,
                                 call->priority,
                                 false};
    if (overload_take(&w.queue, &seen) != OVERLOAD_RUN || waited_ns >= w.allowed_ns) {
        return false;
    }
    seen.behind = w.under_way;
    seen.queue_ns = overload_method_will_wait_ns(&w.method, w.under_way + 1);
    seen.waited_ns += seen.queue_ns;
    return w.connections == 0 || w.unreported || overload_take(&w.pool, &seen) == OVERLOAD_RUN;
}

static void run(struct worker *worker)
{
    uint64_t *first = &w.connection_free_ns[0];
    for (unsigned i = 0; i < w.connections; i++) {
        first = w.connection_free_ns[i] < *first ? &w.connection_free_ns[i] : first;
    }
    worker->waited_ns = w.connections != 0 && *first > w.now_ns ? *first - w.now_ns : 0;
    worker->ran_ns = w.varies ? exponential((double)w.work_ns) : w.work_ns;
    worker->free_ns = *first = w.now_ns + worker->waited_ns + worker->ran_ns;
    worker->under_way = ++w.under_way;
}

static uint64_t left_ns(const struct call *call, uint64_t at_ns)
{
    return w.allowed_ns - (at_ns - call->arrived_ns);
}

static bool passes_jam(struct worker *worker)
{
    worker->running = overload_jam_begin(&w.jam, w.now_ns, left_ns(&worker->call, w.now_ns),
                                         worker->call.priority, true);
    return worker->running != 0;
}

static void take(struct worker *worker)
{
    while (worker->free_ns == 0 && w.head != w.tail && w.now_ns >= w.frozen_until_ns) {
        worker->call = waiting[w.head++ % QUEUE_MAX];
        if (may_run(&worker->call) && passes_jam(worker)) {
            run(worker);
        } else {
            refuse(&worker->call);
        }
    }
}

static void finish(struct worker *worker)
{
    bool good = w.now_ns - worker->call.arrived_ns <= w.allowed_ns;
    w.counts.good[worker->call.priority] += good;
    w.counts.ended[worker->call.priority]++;
    w.counts.late += !good;
    w.counts.last_bad_ns = good ? w.counts.last_bad_ns : w.now_ns;
    requests[worker->call.request].good += good;
    w.under_way--;
    worker->free_ns = 0;
    uint64_t ns = worker->waited_ns + worker->ran_ns;
    overload_jam_end(&w.jam, w.now_ns, worker->running, left_ns(&worker->call, w.now_ns - ns), ns);
    if (w.unreported) {
        worker->ran_ns = ns;
        worker->waited_ns = 0;
    }
    overload_ran(&w.queue, worker->ran_ns);
    overload_ran(&w.pool, worker->ran_ns);
    overload_method_ran(&w.method, worker->ran_ns);
    overload_method_waited(&w.method, worker->waited_ns, worker->under_way);
}

static bool admits(struct overload_queue *q, const struct call *call, uint32_t rank, bool crowded)
{
    return overload_is_calm(q) || overload_admits(q, w.now_ns, call->priority, rank, crowded);
}

static void arrive(void)
{
    uint8_t trace[16];
    chassis_put_le64(trace, chassis_prng_next(&w.prng));
    chassis_put_le64(trace + 8, chassis_prng_next(&w.prng));
    double draw = chassis_prng_unit(&w.prng);
    struct call call = {w.now_ns,
                        draw < w.low            ? CHASSIS_PRIORITY_LOW
                        : draw < w.low + w.high ? CHASSIS_PRIORITY_HIGH
                                                : CHASSIS_PRIORITY_NORMAL,
                        w.n_requests++ % REQUESTS_MAX};
    unsigned n = w.calls_max != 0 && call.request % 2 == 0 ? w.calls_max : 1;
    requests[call.request].calls = (uint8_t)n;
    requests[call.request].good = 0;
    for (unsigned i = 0; i < n; i++) {
        uint32_t rank = rpc_trace_rank(trace);
        if (admits(&w.queue, &call, rank, w.head != w.tail) &&
            admits(&w.pool, &call, rank,
                   overload_is_crowded(&w.pool,
                                       overload_method_will_wait_ns(&w.method, w.under_way)))) {
            assert_true(w.tail - w.head < QUEUE_MAX);
            waiting[w.tail++ % QUEUE_MAX] = call;
        } else {
            refuse(&call);
        }
    }
}

static double capacity_per_ns(void)
{
    return (w.connections != 0 ? w.connections : w.workers) / (double)w.work_ns;
}

/* Requests come at `load` times the capacity for calls. */
static struct counts offer(double load, uint64_t for_ns)
{
    uint64_t until_ns = w.now_ns + for_ns, next_ns = w.now_ns;
    w.counts = (struct counts){0};
    while (w.now_ns < until_ns) {
        struct worker *first = NULL;
        for (struct worker *it = w.at_work; it != w.at_work + w.workers; it++) {
            take(it);
            first = it->free_ns != 0 && (!first || it->free_ns < first->free_ns) ? it : first;
        }
        if (first != NULL && first->free_ns <= next_ns) {
            w.now_ns = first->free_ns;
            finish(first);
        } else {
            w.now_ns = next_ns;
            next_ns += exponential(1 / (load * capacity_per_ns()));
            arrive();
        }
    }
    return w.counts;
}

static double goodput(double load, uint64_t for_ns)
{
    return offer(load, for_ns).good[CHASSIS_PRIORITY_NORMAL] / (capacity_per_ns() * (double)for_ns);
}

static double success(struct counts c, enum chassis_priority priority)
{
    return (double)c.good[priority] / c.ended[priority];
}

#define assert_at_least(value, least)                                                              \
    do {                                                                                           \
        double got = (value);                                                                      \
        if (!(got >= (least))) {                                                                   \
            fail_msg("%s is %g with seed %u", #value, got, seed);                                  \
        }                                                                                          \
    } while (0)

static const struct world two_workers = {.workers = 2, .work_ns = MS, .allowed_ns = 100 * MS};

static void goodput_stays_at_two_five_and_fifty_times_the_capacity(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct world world = two_workers;
        world.varies = seed % 2 == 0;
        begin(world, seed);
        assert_at_least(goodput(2, 3000 * MS), 0.93);
        begin(world, seed);
        assert_at_least(goodput(5, 3000 * MS), 0.93);
        assert_at_least(goodput(50, 300 * MS), 0.85);
        begin((struct world){.workers = 4, .work_ns = 10 * MS, .allowed_ns = 100 * MS}, seed);
        assert_at_least(goodput(seed % 2 == 0 ? 2 : 5, 4000 * MS), 0.9);
        begin((struct world){.workers = 2, .work_ns = 50 * MS, .allowed_ns = 120 * MS}, seed);
        assert_at_least(goodput(3, 20000 * MS), 0.9);
    }
}

static void at_70_percent_next_to_nothing_is_refused(void **state)
{
    static const unsigned work_ms[] = {1, 10, 50};
    for (unsigned seed = 0; seed < 3 * 2; seed++) { /* each a long run */
        uint64_t work_ns = work_ms[seed % 3] * MS;
        begin((struct world){.workers = 2,
                             .work_ns = work_ns,
                             .varies = true,
                             .allowed_ns = seed < 3 ? 100 * work_ns : UINT64_MAX},
              seed);
        assert_at_least(success(offer(0.7, 50000 * work_ns), CHASSIS_PRIORITY_NORMAL), 0.998);
    }
}

static void all_are_served_within_a_second_after_an_overload(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin(two_workers, seed);
        offer(seed % 2 == 0 ? 2 : 5, 5000 * MS);
        offer(0.7, 1000 * MS);
        assert_at_least(success(offer(0.7, 1000 * MS), CHASSIS_PRIORITY_NORMAL), 0.99);
        assert_int_equal(w.counts.refused + w.counts.late, 0);
        assert_int_equal(w.queue.share, 0);
    }
}

static void high_calls_come_first_and_low_ones_last(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct world world = two_workers;
        world.low = 0.3;
        world.high = 0.3; /* at load 3 they alone take 90 % */
        begin(world, seed);
        offer(3, 1000 * MS);
        struct counts c = offer(3, 2000 * MS);
        assert_at_least(success(c, CHASSIS_PRIORITY_HIGH), 0.9);
        assert_at_least(1 - success(c, CHASSIS_PRIORITY_LOW), 0.99);
        offer(1.25, 1000 * MS);
        c = offer(1.25, 2000 * MS);
        assert_at_least(success(c, CHASSIS_PRIORITY_HIGH), 0.99);
        assert_at_least(success(c, CHASSIS_PRIORITY_NORMAL), 0.9);
    }
}

static void three_calls_succeed_about_as_often_as_one(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        struct world world = two_workers;
        double good[4] = {0};
        world.calls_max = 3;
        begin(world, seed);
        offer(1, 1000 * MS); /* two calls a request: twice the capacity */
        unsigned from = w.n_requests;
        offer(1, 3000 * MS);
        for (unsigned i = from; i < w.n_requests; i++) {
            good[requests[i].calls] += requests[i].good == requests[i].calls;
        }
        assert_at_least(good[3] / good[1], 0.85); /* refused at random: 0.25 */
    }
}

static void waiting_for_a_connection_counts(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin((struct world){.workers = 64,
                             .connections = seed % 2 == 0 ? 8 : 1,
                             .work_ns = (seed % 3 + 1) * 5 * MS,
                             .allowed_ns = 100 * MS},
              seed);
        assert_at_least(success(offer(0.3, 2000 * MS), CHASSIS_PRIORITY_NORMAL), 0.95);
        assert_at_least(goodput(2, 10000 * MS), 0.9);
    }
}

static void so_does_a_wait_that_nobody_reports(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin((struct world){.workers = 64,
                             .connections = seed % 2 == 0 ? 4 : 1,
                             .unreported = true,
                             .work_ns = (seed % 3 + 2) * 4 * MS,
                             .allowed_ns = 100 * MS},
              seed);
        offer(2, 3000 * MS);
        assert_at_least(goodput(2, 5000 * MS), 0.9);
        assert_at_least(goodput(5, 5000 * MS), 0.9);
        offer(0.1, 10000 * MS);
        assert_at_least(success(offer(0.1, 5000 * MS), CHASSIS_PRIORITY_NORMAL), 0.999);
    }
}

static void handlers_that_are_slow_by_themselves_are_hardly_limited(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin(
            (struct world){
                .workers = 64, .work_ns = 80 * MS, .varies = true, .allowed_ns = 100 * MS},
            seed);
        /* 71 % are in time without any limit. */
        assert_at_least(success(offer(0.3, 30000 * MS), CHASSIS_PRIORITY_NORMAL), 0.62);
    }
}

static void a_process_that_stood_still_refuses_nothing(void **state)
{
    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        begin((struct world){.workers = 2, .work_ns = MS / 50, .allowed_ns = UINT64_MAX}, seed);
        for (int i = 0; i < 10; i++) {
            w.frozen_until_ns = w.now_ns + 300 * MS;
            assert_int_equal(offer(0.01, 320 * MS).refused, 0);
        }
    }
}

static void nothing_is_refused_while_a_thread_can_be_added(void **state)
{
    begin(two_workers, 1);
    offer(5, 1000 * MS);
    struct overload_call late = {w.now_ns, 30 * MS, 30 * MS, UINT64_MAX, .behind = 100};
    assert_int_equal(overload_take(&w.queue, &late), OVERLOAD_WAITED);
    late.can_grow = true;
    assert_int_equal(overload_take(&w.queue, &late), OVERLOAD_RUN);
}

static void hopeless_work_is_not_begun_while_others_wait(void **state)
{
    struct overload_method m = {0};
    begin(two_workers, 1);
    offer(5, 1000 * MS);
    for (unsigned i = 0; i < 5000; i++) {
        overload_method_ran(&m, (1 + chassis_prng_below(&w.prng, 100)) * MS);
    }
    assert_in_range(overload_method_needs_ns(&m), 6 * MS, 16 * MS);
    struct overload_call call = {w.now_ns, 10 * MS, 10 * MS, 40 * MS, 35 * MS, .behind = 100};
    assert_int_equal(overload_take(&w.queue, &call), OVERLOAD_HOPELESS);
    call.behind = 0;
    assert_int_equal(overload_take(&w.queue, &call), OVERLOAD_RUN);
}

static void one_caller_above_its_rate_does_not_slow_the_others(void **state)
{
    struct overload_rate *rate = overload_rate_new(100);
    unsigned admitted = 0;
    uint64_t now_ns = MS;
    for (unsigned i = 0; i < 100000; i++, now_ns += MS / 10) { /* 10 s */
        char once[16];
        snprintf(once, sizeof once, "caller %u", i); /* far more than the table holds */
        admitted += overload_rate_wait_ns(rate, V("flood"), now_ns) == 0;
        assert_int_equal(overload_rate_wait_ns(rate, V(once), now_ns), 0);
        assert_true(i % 100 != 0 || overload_rate_wait_ns(rate, V("steady"), now_ns) == 0);
    }
    assert_in_range(admitted, 1099, 1100); /* the rate, and a second's calls at once */
    overload_rate_wait_ns(rate, V("flood"), now_ns);
    uint64_t wait_ns = overload_rate_wait_ns(rate, V("flood"), now_ns);
    assert_in_range(wait_ns, 1, 10 * MS);
    assert_int_equal(overload_rate_wait_ns(rate, V("flood"), now_ns + wait_ns - 1), 1);
    assert_int_equal(overload_rate_wait_ns(rate, V("flood"), now_ns + wait_ns), 0);
    overload_rate_free(rate);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(goodput_stays_at_two_five_and_fifty_times_the_capacity),
        cmocka_unit_test(at_70_percent_next_to_nothing_is_refused),
        cmocka_unit_test(all_are_served_within_a_second_after_an_overload),
        cmocka_unit_test(high_calls_come_first_and_low_ones_last),
        cmocka_unit_test(three_calls_succeed_about_as_often_as_one),
        cmocka_unit_test(waiting_for_a_connection_counts),
        cmocka_unit_test(so_does_a_wait_that_nobody_reports),
        cmocka_unit_test(handlers_that_are_slow_by_themselves_are_hardly_limited),
        cmocka_unit_test(a_process_that_stood_still_refuses_nothing),
        cmocka_unit_test(nothing_is_refused_while_a_thread_can_be_added),
        cmocka_unit_test(hopeless_work_is_not_begun_while_others_wait),
        cmocka_unit_test(one_caller_above_its_rate_does_not_slow_the_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
