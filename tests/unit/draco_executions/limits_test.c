/* Pauses, limits and quotas of extensions and tenants, and the choice of versions and profiles. */
#include "base/prng.h"
#include "draco/executions/limits.h"
#include "rig.h"
#include "test.h"

enum { ALL = 31 };

/* NULL stands for the extension. */
static void set(const char *tenant, uint32_t which, struct draco_limits limits)
{
    struct draco_set_limits command = {tenant != NULL ? DRACO_OF_TENANT : DRACO_OF_EXTENSION,
                                       chassis_view_str(tenant != NULL ? tenant : RIG_EXTENSION),
                                       which, limits};
    assert_int_equal(rig_apply(&draco_set_limits_layout, &command), 0);
}

static uint32_t create(const char *tenant, unsigned n)
{
    uint32_t first = rig_create((struct rig_order){.tenant = tenant});
    while (--n != 0) {
        assert_int_not_equal(rig_create((struct rig_order){.tenant = tenant}), 0);
    }
    return first;
}

static struct draco_usage usage(void)
{
    struct draco_scope scope;
    assert_int_equal(draco_read_scope(rig.txn, DRACO_OF_EXTENSION, V(RIG_EXTENSION), &scope, NULL),
                     0);
    return scope.usage;
}

/* It grows when agents that wait are to look again. */
static uint64_t wakings(void)
{
    struct draco_totals totals;
    draco_read_totals(rig.txn, &totals, NULL);
    return totals.resumed;
}

static void a_pause_keeps_executions_for_as_long_as_it_lasts(void **state)
{
    uint32_t n = create("acme", 2);
    set(NULL, ALL, (struct draco_limits){.paused = true});
    assert_int_equal(rig_take(), 0);
    assert_int_equal(rig_create((struct rig_order){.profile = "direct"}), 0);
    for (unsigned hours = 0; hours < 71; hours++) {
        rig_pass(RIG_HOUR_MS);
    }
    uint64_t before = wakings();
    set(NULL, DRACO_SET_PAUSED, (struct draco_limits){0});
    assert_true(wakings() > before && rig_rows(&draco_scope_limits) == 0);
    rig_pass(24 * RIG_HOUR_MS - 1);
    assert_int_equal(rig_take(), n);
    rig_pass(1);
    assert_int_equal(rig_get(n + 1).now.reason, DRACO_REASON_NOT_TAKEN);
}

static void a_tenant_at_its_limit_is_in_nobodys_way_and_keeps_its_order(void **state)
{
    uint32_t first = create("acme", 1500);
    assert_int_equal(rig_take(), first);
    set("acme", ALL, (struct draco_limits){.max_running = 2});
    rig_pass(60000);
    uint32_t other = create("zeta", 1);
    assert_int_equal(rig_take_many(10, 7).n, 1); /* and it passes over no more than a thousand */
    assert_int_equal(rig_get(other).now.status, DRACO_QUEUED);
    assert_int_equal(rig_take(), other);
    assert_int_equal(rig_take(), 0);
    uint64_t before = wakings();
    rig_report(first, 1, DRACO_SUCCEEDED);
    assert_true(wakings() > before);
    assert_int_equal(rig_take(), first + 2);
    rig_cancel(first + 3);
    set("acme", ALL, (struct draco_limits){0});
    assert_int_equal(rig_take(), first + 4);
}

static void the_limits_of_each_tenant_count_for_each_alone(void **state)
{
    set("*", ALL, (struct draco_limits){.max_running = 2});
    set("large", ALL, (struct draco_limits){.max_running = 4});
    create("acme", 5);
    create("zeta", 5);
    create("large", 5);
    assert_int_equal(rig_take_many(20, 7).n, 2 + 2 + 4);
    set("*", DRACO_SET_MAX_RUNNING, (struct draco_limits){0});
    set(NULL, ALL, (struct draco_limits){.max_running = 11});
    assert_int_equal(rig_take_many(20, 7).n, 3);
}

/* What a leader proposes for an attempt whose lease has expired. */
static void expire(uint32_t number, uint32_t attempt)
{
    struct draco_silent silent = {rig_key(number), attempt, true};
    assert_ok(
        rig_apply(&draco_tick_layout, &(struct draco_tick){rig.epoch, .silent = {&silent, 1}}));
}

static void an_attempt_counts_until_its_agent_has_stopped_it(void **state)
{
    static const char *const scopes[] = {NULL, "acme"};
    for (size_t i = 0; i < TEST_COUNT(scopes); i++) {
        set(scopes[i], ALL, (struct draco_limits){.max_running = 1});
        uint32_t n = create("acme", 1);
        assert_int_equal(rig_take(), n);
        rig_pass(RIG_HOUR_MS);
        rig_pass(2000);
        assert_int_equal(rig_get(n).now.reason, DRACO_REASON_DEADLINE);
        assert_int_equal(rig_report(n, 1, DRACO_PROCESSING), CHASSIS_ABORTED);
        assert_int_equal(rig_take(), 0);
        uint64_t before = wakings();
        rig_report(n, 1, DRACO_QUEUED);
        assert_true(wakings() > before);
        assert_int_equal(rig_take(), n);

        rig_cancel(n);
        assert_ok(rig_apply(&draco_delete_layout, &(struct draco_delete){rig_get(n).now.id}));
        uint32_t next = create("acme", 1);
        assert_int_equal(rig_take(), 0);
        expire(n, 2);
        assert_int_equal(rig_take(), next);
        rig_report(next, 1, DRACO_SUCCEEDED);
        set(scopes[i], ALL, (struct draco_limits){0});
    }
}

static void the_limit_of_a_profile_counts_it_too_but_not_in_an_older_cluster(void **state)
{
    uint32_t first = rig.created + 1;
    for (unsigned i = 0; i < 5; i++) {
        rig_create((struct rig_order){.profile = "limited"});
    }
    rig.version = DRACO_VERSION_5;
    assert_int_equal(rig_take_many(5, 7).n, 3);
    rig_cancel(first);
    assert_int_equal(rig_take(), first + 3);
    rig.version = DRACO_VERSION_6;
    rig_cancel(first + 1);
    assert_int_equal(rig_take(), 0);
    rig_report(first + 1, 1, DRACO_FAILED);
    assert_int_equal(rig_get(first + 1).now.status, DRACO_CANCELED);
    assert_int_equal(rig_take(), first + 4);
}

static void a_rate_allows_so_many_starts_in_each_period(void **state)
{
    rig_pass(60000 - rig.now_ms % 60000);
    set("acme", ALL, (struct draco_limits){.rate = {5, 60}});
    create("acme", 20);
    assert_int_equal(rig_take_many(2, 7).n, 2);
    set("acme", DRACO_SET_RATE, (struct draco_limits){.rate = {2, 60}});
    rig_pass(59999);
    assert_int_equal(rig_take(), 0);
    uint64_t before = wakings();
    rig_pass(1);
    assert_true(wakings() > before);
    assert_int_equal(rig_take_many(20, 7).n, 2);
    set("acme", DRACO_SET_MAX_WAITING, (struct draco_limits){.max_waiting = 100});
    assert_int_equal(rig_take(), 0);
}

static void an_upgrade_ends_the_doubling_around_the_end_of_a_period(void **state)
{
    rig.version = DRACO_VERSION_4;
    set(NULL, ALL, (struct draco_limits){.rate = {5, 60}});
    create("acme", 30);
    rig_pass(119999 - rig.now_ms % 60000);
    assert_int_equal(rig_take_many(20, 7).n, 5);
    rig_pass(1);
    assert_int_equal(rig_take_many(20, 7).n, 5); /* as the instances of that version decide */
    rig.version = DRACO_VERSION_5;
    assert_int_equal(rig_take(), 0);
    rig_pass(119999);
    assert_int_equal(rig_take_many(20, 7).n, 5);
    rig_pass(59999);
    assert_int_equal(rig_take(), 0);
    uint64_t before = wakings();
    rig_pass(1);
    assert_true(wakings() > before);
    assert_int_equal(rig_take_many(20, 7).n, 5);
}

static void no_stretch_of_one_period_has_more_starts_than_the_rate(void **state)
{
    enum { RATE = 50, PERIOD_MS = 10000, STARTS = 500 };
    uint64_t starts_ms[STARTS];
    struct chassis_prng prng;
    chassis_prng_init(&prng, 1);
    set("*", ALL, (struct draco_limits){.rate = {RATE, PERIOD_MS / 1000}});
    create("acme", STARTS);
    for (size_t n = 0; n < STARTS;) {
        rig_pass(chassis_prng_below(&prng, 380));
        if (rig_take() != 0) {
            starts_ms[n++] = rig.now_ms;
        } else { /* and it is not held back for much longer than needed */
            assert_true(n >= RATE && rig.now_ms - starts_ms[n - RATE] < PERIOD_MS * 33 / 32 + 1);
        }
    }
    for (size_t n = RATE; n < STARTS; n++) {
        assert_true(starts_ms[n] - starts_ms[n - RATE] >= PERIOD_MS);
    }
}

static void give_back(uint32_t n, enum draco_setback setback)
{
    struct draco_summary s = rig_get(n).now;
    struct draco_report report = {s.id, s.attempt, DRACO_QUEUED, .setback = setback};
    assert_int_equal(rig_apply(&draco_report_layout, &report), 0);
}

static void an_attempt_that_never_began_uses_no_rate(void **state)
{
    set(NULL, ALL, (struct draco_limits){.rate = {2, 3600}});
    set("acme", ALL, (struct draco_limits){.rate = {2, 60}});
    uint32_t n = create("acme", 5);
    assert_int_equal(rig_take_many(5, 7).n, 2);
    rig.now_ms += 5000;
    give_back(n, DRACO_BUSY);
    assert_int_equal(rig_take(), 0);
    uint64_t before = wakings();
    give_back(n + 1, DRACO_NOT_STARTED);
    assert_true(wakings() > before);
    assert_int_equal(rig_take_many(5, 7).n, 1);
    rig.now_ms += 1000 * 3600; /* by now it counts for nothing, and frees no other start */
    assert_int_equal(rig_take_many(5, 7).n, 2);
    give_back(n + 2, DRACO_NOT_STARTED);
    create("acme", 1);
    assert_int_equal(rig_take(), 0);
}

static void an_execution_that_cannot_begin_lets_the_others_pass(void **state)
{
    uint32_t n = create("acme", 3);
    for (rig.version = DRACO_VERSION_4; rig.version <= DRACO_VERSION_5; rig.version++) {
        assert_int_equal(rig_take(), n);
        give_back(n, DRACO_NOT_STARTED);
        rig_pass(5000);
    }
    rig.version = DRACO_VERSION_5;
    assert_int_equal(rig_take(), n + 1);
    give_back(n + 1, DRACO_INTERRUPTED);
    rig_pass(5000);
    assert_int_equal(rig_take(), n + 1);
}

static void quotas_refuse_new_executions(void **state)
{
    set("acme", ALL, (struct draco_limits){.max_waiting = 2, .quota = {4, 86400}});
    uint32_t n = rig_create((struct rig_order){.idempotency_key = "k"});
    assert_int_not_equal(rig_create((struct rig_order){.delay_s = 5}), 0);
    assert_int_equal(create("acme", 1), 0);
    assert_non_null(strstr((const char *)rig.result.data, "limit of 2 waiting"));
    assert_int_equal(rig_create((struct rig_order){.idempotency_key = "k"}), n);
    assert_int_equal(rig_take(), n);
    rig_report(n, 1, DRACO_FAILED);
    uint32_t third = create("acme", 1);
    assert_int_equal(rig_retry(n), CHASSIS_RESOURCE_EXHAUSTED);
    rig_cancel(third);
    rig_cancel(create("acme", 1));
    assert_int_equal(create("acme", 1), 0);
    assert_non_null(strstr((const char *)rig.result.data, "quota of 4"));
    assert_int_not_equal(create("zeta", 1), 0);
    rig_pass(86400000 - rig.now_ms % 86400000);
    assert_int_not_equal(create("acme", 1), 0);
}

static uint32_t take_only(struct chassis_view version, const char *profile)
{
    const struct draco_text texts[] = {
        {RIG_TEXT(RIG_EXTENSION)}, {version}, {chassis_view_str(profile)}};
    const struct draco_demand demand = {RIG_TEXT("box"), 1};
    struct draco_take take = {.filter = {{texts, 1},
                                         7,
                                         .versions = {&texts[1], version.len != 0},
                                         .profiles = {&texts[2], profile != NULL}},
                              .demands = {&demand, 1}};
    struct draco_taken taken;
    assert_int_equal(rig_apply(&draco_take_layout, &take), 0);
    assert_int_equal(
        record_decode(&draco_taken_layout, chassis_buf_view(&rig.result), &rig.arena, &taken, NULL),
        0);
    return taken.grants.n != 0 ? rig_number(((const struct draco_grant *)taken.grants.items)->key)
                               : 0;
}

static void an_agent_gets_only_its_versions_and_profiles(void **state)
{
    uint32_t plain = create("acme", 1), once = rig_create((struct rig_order){.profile = "once"});
    uint32_t newer = rig_create((struct rig_order){.version = RIG_HOOKS});
    struct draco_summary s = rig_get(newer).now;
    struct chassis_view version = draco_id_of(&s).version;
    set("acme", ALL, (struct draco_limits){.paused = true});
    assert_int_equal(rig_take(), 0); /* so all are held */
    set("acme", ALL, (struct draco_limits){0});
    assert_int_equal(take_only(version, "once"), 0);
    assert_int_equal(take_only(V(""), "onc"), 0);
    assert_int_equal(take_only(version, NULL), newer);
    assert_int_equal(take_only(V(""), "once"), once);
    assert_int_equal(rig_take(), plain);
}

static uint64_t oldest_ms(void)
{
    uint64_t ms;
    assert_int_equal(draco_read_oldest_ms(rig.txn, V(RIG_EXTENSION), rig.now_ms, &ms, NULL), 0);
    return ms;
}

static void the_oldest_job_is_the_one_that_could_be_taken_first(void **state)
{
    rig_create((struct rig_order){.delay_s = 60});
    rig_pass(1000);
    assert_int_equal(oldest_ms(), 0);
    uint32_t low = rig_create((struct rig_order){.priority = "Low"});
    rig_pass(4000);
    rig_create((struct rig_order){.priority = "High"});
    assert_int_equal(oldest_ms(), 4000);
    rig_take();
    rig_pass(55000);
    assert_int_equal(oldest_ms(), 59000);
    rig_cancel(low);
    rig_pass(7);
    assert_int_equal(oldest_ms(), 7);
}

static void an_upgrade_counts_the_executions_that_are_there(void **state)
{
    uint32_t first = create("acme", 1100);
    rig_take_many(3, 7);
    rig_report(first, 1, DRACO_FAILED);
    rig_pass(5000);
    assert_int_equal(
        rig_rows(&draco_scope_usage) + rig_rows(&draco_attempts) + rig_rows(&draco_times), 0);
    rig.version = DRACO_VERSION_4;
    rig_report(first + 1, 1, DRACO_SUCCEEDED);
    rig_cancel(first + 1099);
    rig_pass(0);
    assert_in_range(usage().queued, 1, 1000);
    rig_audit(rig.txn);
    rig_pass(0);
    struct draco_usage u = usage();
    assert_true(u.queued == 1096 && u.running == 1 && u.dead == 1 && u.succeeded == 1);
    assert_int_equal(oldest_ms(), 5000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_pause_keeps_executions_for_as_long_as_it_lasts,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(a_tenant_at_its_limit_is_in_nobodys_way_and_keeps_its_order,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(the_limits_of_each_tenant_count_for_each_alone,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(an_attempt_counts_until_its_agent_has_stopped_it,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(
            the_limit_of_a_profile_counts_it_too_but_not_in_an_older_cluster, rig_open_newest,
            rig_close),
        cmocka_unit_test_setup_teardown(a_rate_allows_so_many_starts_in_each_period,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(an_upgrade_ends_the_doubling_around_the_end_of_a_period,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(no_stretch_of_one_period_has_more_starts_than_the_rate,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(an_attempt_that_never_began_uses_no_rate, rig_open_newest,
                                        rig_close),
        cmocka_unit_test_setup_teardown(an_execution_that_cannot_begin_lets_the_others_pass,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(quotas_refuse_new_executions, rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(an_agent_gets_only_its_versions_and_profiles,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(the_oldest_job_is_the_one_that_could_be_taken_first,
                                        rig_open_newest, rig_close),
        cmocka_unit_test_setup_teardown(an_upgrade_counts_the_executions_that_are_there, rig_open,
                                        rig_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
