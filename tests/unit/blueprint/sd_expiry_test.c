/* Which silent processes are due, and what it costs to find them. */
#include "base/prng.h"
#include "sd_fixture.h"

static struct bp_expiry e;
static struct due {
    unsigned n;
    enum bp_sd_removal last;
} due;

static void start_expiry(struct bp_expiry_limits limits)
{
    due = (struct due){0};
    bp_expiry_init(&e, &limits);
}

static int stop_expiry(void **state)
{
    bp_expiry_fini(&e);
    return tear_down(state);
}

/* Processes "p0", "p1" and so on register and report. */
static void start_processes(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const char *pid = test_printf("p%u", i);
        reg(pid, "echo", test_printf("%s%u", NONCE, i));
        report(pid, 2 * i + 1, BP_SD_RUNNING);
    }
}

static void count_due(const struct bp_sd_process *process, enum bp_sd_removal kind,
                      const char *reason, void *data)
{
    due.n++;
    due.last = kind;
}

static unsigned scan(uint64_t now_ns)
{
    unsigned before = due.n;
    struct chassis_txn *txn = begin_read(sd.store);
    assert_int_equal(bp_expiry_scan(&e, txn, now_ns, count_due, NULL, NULL), 0);
    chassis_txn_abort(txn);
    return due.n - before;
}

static void silence_expires_and_a_new_leader_gives_a_full_time_to_live(void **state)
{
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    reg("p", "echo", NONCE);
    report("p", 1, BP_SD_RUNNING);
    uint64_t t = S(50);
    assert_int_equal(scan(t), 0);
    assert_int_equal(bp_expiry_last(&e, V("p")), 0);
    bp_expiry_touch(&e, V("p"), t + S(10), 77);
    assert_int_equal(bp_expiry_last(&e, V("p")), 77);
    assert_int_equal(scan(t + S(24)), 0);
    bp_expiry_reset(&e); /* another node led for a moment */
    assert_int_equal(scan(t + S(25)), 0);
    assert_int_equal(scan(t + S(39)), 0);
    assert_int_equal(scan(t + S(40)), 1);
    assert_int_equal(due.last, BP_SD_EXPIRED);
    assert_int_equal(scan(t + S(41)), 0); /* proposed already */
    assert_ok(removal("p", 1, BP_SD_EXPIRED));
    bp_expiry_settled(&e, V("p"));
    assert_int_equal(scan(t + S(42)), 0);
    assert_int_equal(scan(t + S(643)), 1);
    assert_int_equal(due.last, BP_SD_FORGOTTEN);
}

static void a_report_comes_too_late_while_the_removal_is_proposed(void **state)
{
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    reg("p", "echo", NONCE);
    report("p", 1, BP_SD_RUNNING);
    assert_int_equal(scan(S(50)), 0);
    assert_true(bp_expiry_touch(&e, V("p"), S(50), 1));
    assert_int_equal(scan(S(65)), 1);
    assert_false(bp_expiry_touch(&e, V("p"), S(65), 1));
    bp_expiry_settled(&e, V("p"));
    assert_true(bp_expiry_touch(&e, V("p"), S(66), 1));
}

/* The leader changes every 3 s. "p0" is dead, and "p1" reports every 5 s. */
static void changes_of_the_leader_prolong_no_silence(void **state)
{
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    start_processes(2);
    scan(S(100));
    bp_expiry_touch(&e, V("p0"), S(100), 1);
    uint64_t t = 100;
    while (t < 200 && scan(S(++t)) == 0) {
        if (t % 5 == 0) {
            bp_expiry_touch(&e, V("p1"), S(t), 1);
        }
        if (t % 3 != 2 || t < 107) {
            continue;
        }
        struct record_list list = bp_expiry_silences(&e, S(t), 10, test_arena());
        struct bp_sd_silence all[2];
        for (size_t i = 0; i < list.n; i++) {
            all[i] = ((const struct bp_sd_silence *)list.items)[i];
            all[i].pid = chassis_arena_copy(test_arena(), all[i].pid);
        }
        bp_expiry_reset(&e);
        for (size_t i = 0; i < list.n; i++) {
            bp_expiry_inherit(&e, all[i].pid, S(t), all[i].silent_ns);
        }
        scan(S(t));
    }
    assert_in_range(t, 115, 130);
    assert_int_equal(due.n, 1);
}

static void a_leader_that_stood_still_gives_time_to_find_it_again(void **state)
{
    start_expiry((struct bp_expiry_limits){S(2), S(120), S(600)});
    e.again_ns = S(5);
    reg("dead", "echo", NONCE);
    report("dead", 1, BP_SD_RUNNING);
    reg("alive", "echo", "a nonce of its own");
    report("alive", 3, BP_SD_RUNNING);
    assert_int_equal(scan(S(50)), 0);
    assert_int_equal(scan(S(54)), 0); /* new: longer than the time to live */
    bp_expiry_touch(&e, V("alive"), S(54), 1);
    bp_expiry_touch(&e, V("dead"), S(54), 1);
    bp_expiry_excuse(&e, S(80));
    assert_int_equal(scan(S(80)), 0);
    bp_expiry_touch(&e, V("alive"), S(84), 1);
    assert_int_equal(scan(S(85)), 1);
    assert_int_equal(scan(S(86)), 1); /* it was heard: two seconds */
}

/* The leader sees such a return in the store only: no heartbeat has reached it. */
static void a_process_that_returns_through_a_follower_gets_a_time_to_live(void **state)
{
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    reg("p", "echo", NONCE);
    report("p", 1, BP_SD_RUNNING);
    assert_int_equal(scan(S(50)), 0);
    assert_int_equal(scan(S(65)), 1);
    assert_ok(removal("p", 1, BP_SD_EXPIRED));
    bp_expiry_settled(&e, V("p"));
    assert_ok(report("p", 1, BP_SD_RUNNING)); /* before the next scan */
    assert_int_equal(scan(S(66)), 0);
    assert_int_equal(scan(S(80)), 0);
    assert_int_equal(scan(S(81)), 1);
    assert_ok(removal("p", 1, BP_SD_EXPIRED));
    bp_expiry_settled(&e, V("p"));
    assert_int_equal(scan(S(82)), 0);
    assert_ok(report("p", 1, BP_SD_RUNNING)); /* while it waits to be forgotten */
    assert_int_equal(scan(S(100)), 0);
    assert_int_equal(scan(S(114)), 0);
    assert_int_equal(scan(S(115)), 1);
    assert_int_equal(due.last, BP_SD_EXPIRED);
}

static void a_process_that_never_reported_is_removed_after_two_minutes(void **state)
{
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    reg("p", "echo", NONCE);
    assert_int_equal(scan(1), 0);
    assert_int_equal(scan(S(119)), 0);
    assert_int_equal(scan(S(120) + 1), 1);
    assert_int_equal(due.last, BP_SD_FORGOTTEN);
}

/* A scan looks at what is due, whatever is registered, and at nobody who reports in time but once in
 * a time to live. */
static void a_scan_costs_what_is_due(void **state)
{
    enum { PROCESSES = 5000, SILENT = 7 };
    start_expiry((struct bp_expiry_limits){S(15), S(120), S(600)});
    char pid[32];
    start_processes(PROCESSES);
    assert_int_equal(scan(S(100)), 0);
    assert_true(bp_expiry_more(&e)); /* the store is read in pieces */
    while (bp_expiry_more(&e)) {
        assert_int_equal(scan(S(100)), 0);
    }
    assert_int_equal(e.by_pid.n, PROCESSES);
    for (unsigned at = 101; at < 115; at++) { /* everybody reports each second but seven */
        for (unsigned i = SILENT; i < PROCESSES; i++) {
            snprintf(pid, sizeof pid, "p%u", i);
            bp_expiry_touch(&e, V(pid), S(at), 1);
        }
        assert_int_equal(scan(S(at)), 0);
    }
    assert_int_equal(e.looked, 0);
    do {
        scan(S(115));
    } while (bp_expiry_more(&e));
    assert_int_equal(due.n, SILENT);
    assert_int_equal(due.last, BP_SD_EXPIRED);
    assert_int_equal(e.looked, PROCESSES);
    assert_int_equal(scan(S(128)), 0);
    assert_int_equal(e.looked, PROCESSES);
    reg("late", "echo", "a nonce of its own");
    assert_int_equal(scan(S(128)), 0);
    assert_int_equal(e.by_pid.n, PROCESSES + 1); /* found by its transition */
    assert_ok(removal("late", 0, BP_SD_FINALIZED));
    due.n = 0;
    do {
        scan(S(400));
    } while (bp_expiry_more(&e));
    assert_int_equal(due.n, PROCESSES - SILENT); /* and dropped with its record */
    assert_int_equal(e.by_pid.n, PROCESSES);
}

/* Against a plain list: whoever is due is named, in the order of time, whatever moves meanwhile. */
static void those_due_are_those_who_are_silent(void **state)
{
    enum { PROCESSES = 200, TTL = 50 };
    start_expiry((struct bp_expiry_limits){TTL, 1000000, 1000000});
    struct chassis_prng prng;
    uint64_t seen[PROCESSES] = {0}, now = 1;
    bool gone[PROCESSES] = {false};
    char pid[32];
    chassis_prng_init(&prng, 7);
    start_processes(PROCESSES);
    for (unsigned i = 0; i < PROCESSES; i++) {
        seen[i] = now;
    }
    scan(now);
    for (unsigned step = 0; step < 400; step++) {
        now += chassis_prng_below(&prng, 5);
        for (unsigned k = 0; k < 20; k++) {
            unsigned i = (unsigned)chassis_prng_below(&prng, PROCESSES);
            snprintf(pid, sizeof pid, "p%u", i);
            bp_expiry_touch(&e, V(pid), now, 1);
            seen[i] = gone[i] ? seen[i] : now;
        }
        unsigned expected = 0;
        for (unsigned i = 0; i < PROCESSES; i++) {
            bool over = !gone[i] && now - seen[i] >= TTL;
            gone[i] = gone[i] || over;
            expected += over;
        }
        assert_int_equal(scan(now), expected);
    }
    assert_true(due.n > 10 && due.n < PROCESSES);
}

#define EXPIRY_TEST(f) cmocka_unit_test_setup_teardown(f, set_up, stop_expiry)
int main(void)
{
    const struct CMUnitTest tests[] = {
        EXPIRY_TEST(silence_expires_and_a_new_leader_gives_a_full_time_to_live),
        EXPIRY_TEST(a_report_comes_too_late_while_the_removal_is_proposed),
        EXPIRY_TEST(changes_of_the_leader_prolong_no_silence),
        EXPIRY_TEST(a_leader_that_stood_still_gives_time_to_find_it_again),
        EXPIRY_TEST(a_process_that_returns_through_a_follower_gets_a_time_to_live),
        EXPIRY_TEST(a_process_that_never_reported_is_removed_after_two_minutes),
        EXPIRY_TEST(a_scan_costs_what_is_due),
        EXPIRY_TEST(those_due_are_those_who_are_silent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
