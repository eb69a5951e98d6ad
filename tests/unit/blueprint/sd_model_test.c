/* Registrations, reports, findings and leases. */
#include "blueprint/key_value/model.h"
#include "sd_fixture.h"

static void a_repeated_initialize_gives_the_same_pid_for_two_minutes(void **state)
{
    assert_ok(reg("pid-1", "echo", NONCE));
    uint64_t incarnation = registered().incarnation;
    sd.time_ns += S(119);
    assert_ok(reg("pid-2", "echo", NONCE));
    assert_view_text(registered().pid, "pid-1");
    assert_int_equal(registered().incarnation, incarnation);
    struct bp_sd_process p;
    assert_int_equal(get("pid-2", &p), CHASSIS_NOT_FOUND);
    /* Another name is another registration. */
    assert_ok(reg("pid-3", "crud", NONCE));
    assert_view_text(registered().pid, "pid-3");
    sd.time_ns += S(2);
    assert_int_equal(reg("pid-4", "echo", NONCE), CHASSIS_ALREADY_EXISTS);
}

static void decide(const char *pid, enum bp_sd_health health, const char *reason)
{
    struct bp_sd_set_health m = {V("operator"), V(pid), V(reason), 0, health};
    assert_ok(apply(&bp_sd_set_health_layout, &m));
}

static void probe(const char *pid, enum bp_sd_probed probed, const char *reason)
{
    struct bp_sd_set_probed m = {V("n2"), V(pid), V(reason), 0, probed};
    assert_ok(apply(&bp_sd_set_probed_layout, &m));
}

static void lose(const char *host)
{
    struct bp_sd_lose_host m = {V("n2"), V(host), V("no answer")};
    assert_ok(apply(&bp_sd_lose_host_layout, &m));
}

/* "healthy", or why it is not. */
static const char *health(const char *pid)
{
    struct bp_sd_process p;
    assert_ok(get(pid, &p));
    return bp_sd_is_healthy(&p) ? "healthy"
                                : test_printf("%.*s", CHASSIS_VIEW_ARG(bp_sd_reason_of(&p)));
}

static void findings_outlast_reports_and_each_other(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    assert_ok(report("p", 0, BP_SD_RUNNING));
    decide("p", BP_SD_UNHEALTHY, "new disk");
    probe("p", BP_SD_FAILING, "status 503");
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_false(changed());
    assert_string_equal(health("p"), "new disk");
    decide("p", BP_SD_HEALTHY, "");
    assert_string_equal(health("p"), "status 503");
    probe("p", BP_SD_FAILING, "status 500");
    assert_false(changed());
    probe("p", BP_SD_PASSING, "");
    assert_string_equal(health("p"), "healthy");
}

static void a_lost_host_fails_its_processes_until_they_report(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    assert_ok(reg("q", "crud", NONCE));
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_ok(report("q", 0, BP_SD_RUNNING));
    probe("q", BP_SD_FAILING, "status 503");
    lose("127.0.0.11");
    assert_false(changed());
    lose("127.0.0.1");
    assert_string_equal(health("p"), "no answer");
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_ok(report("q", 0, BP_SD_RUNNING));
    assert_string_equal(health("p"), "healthy");
    assert_string_equal(health("q"), "status 503");
    struct bp_sd_report web = {.pid = V("p"),
                               .details = {.running = BP_SD_RUNNING,
                                           .health = BP_SD_HEALTHY,
                                           .http_address = V("127.0.0.2:80")}};
    assert_ok(apply(&bp_sd_report_layout, &web));
    lose("127.0.0.2");
    assert_string_equal(health("p"), "no answer");
}

static void beside_older_builds_a_report_replaces_a_decision(void **state)
{
    cluster_version = 1;
    assert_ok(reg("p", "echo", NONCE));
    assert_ok(report("p", 0, BP_SD_RUNNING));
    decide("p", BP_SD_UNHEALTHY, "new disk");
    assert_string_equal(health("p"), "new disk");
    assert_ok(report("p", 0, BP_SD_RUNNING));
    assert_string_equal(health("p"), "healthy");
}

static void the_constant_nonce_registers_again_and_again_when_allowed(void **state)
{
    struct bp_sd_register m = {V("x"), V("p1"), V("echo"), V("constant"), true};
    assert_ok(apply(&bp_sd_register_layout, &m));
    m.pid = V("p2");
    assert_ok(apply(&bp_sd_register_layout, &m));
    assert_view_text(registered().pid, "p2");
}

static void old_nonces_are_forgotten_in_the_end(void **state)
{
    for (int i = 0; i < 20; i++) {
        assert_ok(reg(test_printf("p%d", i), "echo", test_printf("nonce-number-%06d", i)));
    }
    sd.time_ns += S(25 * 3600);
    for (int i = 20; i < 24; i++) {
        assert_ok(reg(test_printf("p%d", i), "echo", test_printf("nonce-number-%06d", i)));
    }
    struct chassis_txn *txn = begin_read(sd.store);
    assert_int_equal(chassis_txn_count(txn, BP_TABLE_NONCES), 2 * 4);
    chassis_txn_abort(txn);
}

static void only_changes_take_a_revision(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    uint64_t incarnation = registered().incarnation;
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    assert_true(changed());
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    assert_false(changed());
    assert_int_equal(report("p", incarnation + 1, BP_SD_RUNNING), CHASSIS_FAILED_PRECONDITION);
    assert_int_equal(report("q", 0, BP_SD_RUNNING), CHASSIS_NOT_FOUND);
    struct bp_sd_process p;
    assert_ok(get("p", &p));
    assert_int_equal(p.details.running, BP_SD_RUNNING);
    assert_int_equal(p.details.services.n, 1);
    struct bp_sd_filter by_service = {BP_SD_FILTER_SERVICE, V("examples.echo.v1.EchoService")};
    assert_true(bp_sd_matches(&by_service, &p));
    by_service.text = V("other");
    assert_false(bp_sd_matches(&by_service, &p));
}

static void leased_records_go_with_an_expired_process_in_one_command(void **state)
{
    assert_ok(reg("p", "echo", NONCE));
    uint64_t incarnation = registered().incarnation;
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    struct bp_kv_write write = {.actor = V("t"), .op = {SET("addr", "x"), .lease = V("p")}};
    assert_ok(apply(&bp_kv_write_layout, &write));
    assert_int_equal(removal("p", incarnation + 7, BP_SD_EXPIRED), CHASSIS_FAILED_PRECONDITION);
    assert_ok(removal("p", incarnation, BP_SD_EXPIRED));
    struct bp_sd_process p;
    assert_ok(get("p", &p));
    assert_int_equal(p.details.running, BP_SD_DISCONNECTED);
    assert_int_equal(p.left_ns, sd.time_ns);
    struct bp_kv_version v;
    struct chassis_txn *txn = begin_read(sd.store);
    assert_int_equal(bp_kv_get(txn, V(KIND), V("addr"), 0, &v, NULL), CHASSIS_NOT_FOUND);
    chassis_txn_abort(txn);
    /* A blip: it reports again and is back, and may lease again. */
    assert_ok(report("p", incarnation, BP_SD_RUNNING));
    assert_ok(get("p", &p));
    assert_int_equal(p.left_ns, 0);
    assert_ok(apply(&bp_kv_write_layout, &write));
    /* Finalize removes it altogether. */
    assert_ok(removal("p", 0, BP_SD_FINALIZED));
    assert_int_equal(get("p", &p), CHASSIS_NOT_FOUND);
    assert_int_equal(removal("p", 0, BP_SD_FINALIZED), CHASSIS_NOT_FOUND);
}

static void every_transition_says_who_and_why(void **state)
{
    reg("p", "echo", NONCE);
    report("p", 1, BP_SD_RUNNING);
    removal("p", 1, BP_SD_EXPIRED);
    removal("p", 1, BP_SD_FORGOTTEN);
    const uint32_t types[] = {BP_SD_EVENT_JOINED, BP_SD_EVENT_CHANGED, BP_SD_EVENT_EXPIRED,
                              BP_SD_EVENT_LEFT};
    struct chassis_cursor *cursor;
    struct chassis_view k, v;
    struct chassis_txn *txn = begin_read(sd.store);
    chassis_cursor_open(txn, BP_TABLE_TRANSITIONS, &cursor);
    int r = chassis_cursor_seek(cursor, chassis_view("\0", 1), &k, &v);
    for (size_t i = 0; i < 4; i++) {
        struct bp_sd_transition t;
        assert_int_equal(r, 0);
        assert_ok(replica_store_decode(&bp_transitions, k, v, &sd.arena, &t, NULL));
        assert_int_equal(t.type, types[i]);
        assert_int_equal(t.process.incarnation, 1);
        assert_true(t.process.reason.len != 0 && t.process.actor.len != 0);
        r = chassis_cursor_next(cursor, &k, &v);
    }
    assert_int_equal(r, CHASSIS_NOT_FOUND);
    chassis_cursor_close(cursor);
    chassis_txn_abort(txn);
}

static void a_key_id_belongs_to_one_key(void **state)
{
    uint8_t a[32] = {1}, b[32] = {2}, out[32];
    struct bp_sd_node_key m = {V("n1"), V("id"), chassis_view(a, 32)};
    assert_ok(apply(&bp_sd_node_key_layout, &m));
    assert_ok(apply(&bp_sd_node_key_layout, &m));
    m.public_key = chassis_view(b, 32);
    assert_int_equal(apply(&bp_sd_node_key_layout, &m), CHASSIS_ALREADY_EXISTS);
    struct chassis_txn *txn = begin_read(sd.store);
    assert_ok(bp_sd_key_get(txn, V("id"), out, NULL));
    assert_memory_equal(out, a, 32);
    assert_int_equal(bp_sd_key_get(txn, V("other"), out, NULL), CHASSIS_NOT_FOUND);
    chassis_txn_abort(txn);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_repeated_initialize_gives_the_same_pid_for_two_minutes),
        TEST(the_constant_nonce_registers_again_and_again_when_allowed),
        TEST(findings_outlast_reports_and_each_other),
        TEST(a_lost_host_fails_its_processes_until_they_report),
        TEST(beside_older_builds_a_report_replaces_a_decision),
        TEST(old_nonces_are_forgotten_in_the_end),
        TEST(only_changes_take_a_revision),
        TEST(leased_records_go_with_an_expired_process_in_one_command),
        TEST(every_transition_says_who_and_why),
        TEST(a_key_id_belongs_to_one_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
