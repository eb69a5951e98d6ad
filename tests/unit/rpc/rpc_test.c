#include "test.h"

#include <poll.h>
#include <sched.h>
#include <time.h>

#include "rpc/access/access.h"
#include "rpc/access/nonces.h"
#include "rpc/brevity.h"
#include "rpc/recent.h"
#include "rpc/run_time.h"
#include "rpc/client/retry.h"

static const char secret_text[] = "0123456789abcdef0123456789abcdef";

static struct rpc_access *guard;
static struct chassis_error err;
static char proof[CHASSIS_PROOF_MAX];

static void access_with(const char *secret)
{
    guard = rpc_access_new(&(struct chassis_server_options){.cluster_secret = V(secret)});
}

static int free_access(void **state)
{
    rpc_access_free(guard);
    return 0;
}

static int check_proof(const char *text, const char *path, int64_t now_s)
{
    chassis_error_clear(&err);
    return rpc_access_check_proof(guard, text, path, now_s, &err);
}

static void proof_made_with_the_secret_is_good_once(void **state)
{
    access_with(secret_text);
    chassis_proof_make(V(secret_text), "/s/M", 1000, proof);
    assert_ok(check_proof(proof, "/s/M", 1000));
    assert_error(check_proof(proof, "/s/M", 1000), &err, CHASSIS_UNAUTHENTICATED, "used before");
}

static void proof_for_another_method_time_or_secret_is_refused(void **state)
{
    access_with(secret_text);
    chassis_proof_make(V(secret_text), "/s/M", 1000, proof);
    assert_int_equal(check_proof(proof, "/s/Other", 1000), CHASSIS_UNAUTHENTICATED);
    assert_int_equal(check_proof(proof, "/s/M", 1061), CHASSIS_UNAUTHENTICATED);
    assert_int_equal(check_proof(proof, "/s/M", 939), CHASSIS_UNAUTHENTICATED);
    assert_ok(check_proof(proof, "/s/M", 1060));
    chassis_proof_make(V("another secret"), "/s/M", 1000, proof);
    assert_int_equal(check_proof(proof, "/s/M", 1000), CHASSIS_UNAUTHENTICATED);
}

static void malformed_proofs_are_refused(void **state)
{
    static const char *const bad[] = {"",           "v1.",
                                      "v1.1000",    "v2.1000.aa.bb",
                                      "v1.x.aa.bb", "v1.1000.00000000000000000000000000000000."};
    access_with(secret_text);
    for (size_t i = 0; i < TEST_COUNT(bad); i++) {
        assert_int_equal(check_proof(bad[i], "/s/M", 1000), CHASSIS_UNAUTHENTICATED);
    }
    chassis_proof_make(V(secret_text), "/s/M", 1000, proof);
    for (size_t i = 0; proof[i] != '\0'; i++) { /* one character wrong anywhere */
        char kept = proof[i];
        proof[i] = kept == '0' ? '1' : '0';
        assert_int_equal(check_proof(proof, "/s/M", 1000), CHASSIS_UNAUTHENTICATED);
        proof[i] = kept;
    }
}

static void without_a_secret_nothing_proves(void **state)
{
    access_with("");
    chassis_proof_make(V(""), "/s/M", 1000, proof);
    assert_int_equal(check_proof(proof, "/s/M", 1000), CHASSIS_UNAUTHENTICATED);
}

/* Uses `count` new nonces at that time, or as many as fit. */
static unsigned use_nonces(struct rpc_nonces *nonces, unsigned count, int64_t wall_s,
                           int64_t monotonic_s)
{
    static uint64_t last = 100;
    struct rpc_nonce_times times = {wall_s, wall_s, monotonic_s};
    unsigned n = 0;
    while (n < count && rpc_nonces_use(nonces, last += 0x9e3779b97f4a7c16, times, &err) == 0) {
        n++;
    }
    return n;
}

static void many_proofs_are_remembered_and_bounded(void **state)
{
    struct rpc_nonces nonces = {0};
    assert_int_equal(use_nonces(&nonces, 40000, 1000, 0), 32768);
    assert_int_equal(err.code, CHASSIS_RESOURCE_EXHAUSTED);
    assert_int_equal(use_nonces(&nonces, 1, 1120, 120), 0);
    assert_int_equal(use_nonces(&nonces, 40000, 1121, 121), 32768);
    /* The clock goes back by a day. */
    assert_int_equal(use_nonces(&nonces, 40000, 1242 - 86400, 242), 32768);
    rpc_nonces_fini(&nonces);
}

static void a_jump_of_the_clock_lets_no_proof_count_twice(void **state)
{
    enum { NOW = 1800000000, DAY = 86400 };
    struct rpc_nonces nonces = {0};
    assert_ok(rpc_nonces_use(&nonces, 2, (struct rpc_nonce_times){NOW, NOW, 0}, &err));
    use_nonces(&nonces, 1000, NOW + DAY, 1);
    use_nonces(&nonces, 1000, NOW + 2 * DAY, 2);
    assert_int_equal(rpc_nonces_use(&nonces, 2, (struct rpc_nonce_times){NOW, NOW + 3, 3}, &err),
                     CHASSIS_UNAUTHENTICATED);
    /* It goes back by an hour, and comes to that time again. */
    for (int64_t s = 0; s < 3600; s += 100) {
        assert_int_equal(use_nonces(&nonces, 500, NOW - 3600 + s, 4 + s), 500);
    }
    assert_int_equal(rpc_nonces_use(&nonces, 2, (struct rpc_nonce_times){NOW, NOW, 3604}, &err),
                     CHASSIS_UNAUTHENTICATED);
    rpc_nonces_fini(&nonces);
}

static void retries_end_when_the_budget_is_spent(void **state)
{
    struct rpc_budget budget;
    unsigned n = 0;
    rpc_budget_init(&budget, 10, RPC_RETRIES_PER_S, 0);
    while (rpc_budget_take(&budget, 0)) {
        n++;
    }
    assert_int_equal(n, 10);
    for (int i = 0; i < 10; i++) { /* ten calls pay for one retry */
        assert_false(rpc_budget_take(&budget, 0));
        rpc_budget_call(&budget);
    }
    assert_true(rpc_budget_take(&budget, 0));
    assert_false(rpc_budget_take(&budget, 0));
    assert_true(rpc_budget_take(&budget, 100 * CHASSIS_NS_PER_MS)); /* and time: ten a second */
    assert_false(rpc_budget_take(&budget, 100 * CHASSIS_NS_PER_MS));
}

static void waits_between_attempts_grow_to_a_second(void **state)
{
    assert_int_equal(rpc_retry_delay_ns(2, 0.5), 20 * CHASSIS_NS_PER_MS);
    assert_int_equal(rpc_retry_delay_ns(3, 0.5), 40 * CHASSIS_NS_PER_MS);
    assert_int_equal(rpc_retry_delay_ns(100, 0.5), CHASSIS_NS_PER_S);
}

/* Moves this thread to the next processor that it may use. */
static void move_on(const cpu_set_t *allowed)
{
    static size_t at;
    cpu_set_t one;
    do {
        at = (at + 1) % CPU_SETSIZE;
    } while (!CPU_ISSET(at, allowed));
    CPU_ZERO(&one);
    CPU_SET(at, &one);
    assert_ok(sched_setaffinity(0, sizeof one, &one));
}

static void recent_requests_come_newest_first(void **state)
{
    static struct chassis_recent_entry out[CHASSIS_RECENT_MAX];
    struct chassis_recent *r = chassis_recent_new();
    cpu_set_t allowed;
    assert_ok(sched_getaffinity(0, sizeof allowed, &allowed));
    for (unsigned i = 0; i < CHASSIS_RECENT_MAX + 10; i++) {
        struct chassis_recent_entry e = {.path = "/s/M", .duration_ns = i};
        chassis_recent_add(r, &e, i % 100 == 0);
        if (i % 50 == 0) {
            move_on(&allowed);
        }
    }
    assert_ok(sched_setaffinity(0, sizeof allowed, &allowed));
    assert_int_equal(chassis_recent_list(r, false, out, CHASSIS_RECENT_MAX), CHASSIS_RECENT_MAX);
    assert_int_equal(out[0].duration_ns, CHASSIS_RECENT_MAX + 9);
    assert_int_equal(out[CHASSIS_RECENT_MAX - 1].duration_ns, 10);
    assert_int_equal(chassis_recent_list(r, true, out, CHASSIS_RECENT_MAX), 3);
    assert_int_equal(out[0].duration_ns, 200);
    chassis_recent_free(r);
}

static unsigned short_runs_until_short(struct rpc_brevity *b)
{
    unsigned n = 0;
    for (; !rpc_is_short(b); n++) {
        rpc_brevity_note(b, RPC_SHORT_NS);
    }
    return n;
}

static void a_long_run_is_made_up_for_by_its_square_in_short_ones(void **state)
{
    struct rpc_brevity b = {0};
    rpc_brevity_note(&b, RPC_SHORT_NS);
    assert_int_equal(short_runs_until_short(&b), 0);
    rpc_brevity_note(&b, RPC_SHORT_NS + 1);
    assert_int_equal(short_runs_until_short(&b), 4);
    rpc_brevity_note(&b, 10 * CHASSIS_NS_PER_MS);
    rpc_brevity_note(&b, CHASSIS_NS_PER_MS);
    assert_int_equal(short_runs_until_short(&b), 1600);
    rpc_brevity_note(&b, UINT64_MAX);
    assert_int_equal(short_runs_until_short(&b), RPC_SHORT_RUNS_MAX);
}

static uint64_t run_clock_ns;

static uint64_t run_for(uint64_t ns)
{
    rpc_run_time_begin(run_clock_ns);
    run_clock_ns += ns;
    return rpc_run_time_end(&(struct rpc_brevity){0}, run_clock_ns);
}

/* By the clock the run takes a second, as if other processes had run in between. The result is the
 * least of several runs, because a page fault may block any of them. */
static uint64_t counted_ns(int compute_ms, int block_ms)
{
    uint64_t least_ns = UINT64_MAX;
    for (unsigned i = 0; i < 5; i++) {
        run_for(1);
        poll(NULL, 0, 1); /* the thread waits for work */
        uint64_t now_ns = run_clock_ns += 2 * CHASSIS_NS_PER_S;
        rpc_run_time_begin(now_ns);
        for (clock_t until = clock() + compute_ms * (CLOCKS_PER_SEC / 1000); clock() < until;) {
        }
        sched_yield();
        poll(NULL, 0, block_ms);
        uint64_t ns = rpc_run_time_end(&(struct rpc_brevity){0}, now_ns + CHASSIS_NS_PER_S);
        least_ns = ns < least_ns ? ns : least_ns;
    }
    return least_ns;
}

static void a_run_is_long_if_it_blocks_or_computes_but_not_if_it_is_preempted(void **state)
{
    assert_in_range(counted_ns(3, 0), 2 * CHASSIS_NS_PER_MS, CHASSIS_NS_PER_S / 2);
    assert_in_range(counted_ns(0, 0), 0, RPC_SHORT_NS);
    assert_int_equal(counted_ns(0, 200), CHASSIS_NS_PER_S);
}

static void a_preemption_after_many_short_runs_does_not_count_either(void **state)
{
    uint64_t ns = UINT64_MAX;
    for (unsigned tries = 0; tries < 5 && ns > CHASSIS_NS_PER_S / 10; tries++) {
        run_clock_ns += 2 * CHASSIS_NS_PER_S;
        for (unsigned i = 0; i < 20000; i++) {
            run_for(1);
        }
        ns = run_for(CHASSIS_NS_PER_S);
    }
    assert_in_range(ns, 0, CHASSIS_NS_PER_S / 10);
}

#define TEST(f) cmocka_unit_test_teardown(f, free_access)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(proof_made_with_the_secret_is_good_once),
        TEST(proof_for_another_method_time_or_secret_is_refused),
        TEST(malformed_proofs_are_refused),
        TEST(without_a_secret_nothing_proves),
        cmocka_unit_test(many_proofs_are_remembered_and_bounded),
        cmocka_unit_test(a_jump_of_the_clock_lets_no_proof_count_twice),
        cmocka_unit_test(retries_end_when_the_budget_is_spent),
        cmocka_unit_test(waits_between_attempts_grow_to_a_second),
        cmocka_unit_test(recent_requests_come_newest_first),
        cmocka_unit_test(a_long_run_is_made_up_for_by_its_square_in_short_ones),
        cmocka_unit_test(a_run_is_long_if_it_blocks_or_computes_but_not_if_it_is_preempted),
        cmocka_unit_test(a_preemption_after_many_short_runs_does_not_count_either),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
