/* The pure parts of the deployer: environments and plans. */
#include "deploy/environment.h"
#include "deploy/plan.h"

#include "deployments.h"

static struct deploy_environment environment;
static struct deploy_target machines[3];
static struct deploy_targets targets = {machines, 3};
static deploy_record *records[8];
static struct deploy_history history;

static int load(const char *text)
{
    const char *file = test_write_file(test_path("draft.yaml"), V(text));
    return deploy_environment_load(d, file, "production", &environment, &err);
}

static int load_services(const char *services)
{
    return load(test_printf("environments:\n  production:\n    services:\n      %s\n", services));
}

static void an_environment_is_read_with_defaults(void **state)
{
    assert_ok(load("\xef\xbb\xbf"
                   "environments:\r\n  production:\r\n    context: platform\r\n    ssh: admin\r\n"
                   "    hosts: {n1: 'ssh://gate:2201'}\r\n    services:\r\n"
                   "      orders: {ports: [8090, 8092], config: p.yaml, secrets: [db]}\r\n"
                   "      cart: {ports: [8094], overlap: no, machines: [n2], ready-within: 2m,\r\n"
                   "             watch: 0, min_calls: 5, libraries: machine, local_data: true}"));
    const struct deploy_service *orders = &environment.services[0], *cart = orders + 1;
    assert_true(orders->settings->overlap && orders->settings->watch_ms == 30000 &&
                orders->settings->ready_within_ms == 60000 && deploy_service_wants(orders, "n1"));
    assert_contains(orders->config_file, "/p.yaml");
    assert_true(!cart->settings->overlap && cart->settings->ready_within_ms == 120000 &&
                cart->settings->machine_libraries && cart->settings->local_data);
    assert_true(deploy_service_wants(cart, "n2") && !deploy_service_wants(cart, "n1"));
    assert_string_equal(environment.hosts[0].destination, "ssh://gate:2201");
}

static void mistakes_are_named_with_their_line(void **state)
{
    static const char *const cases[][2] = {
        {"a: {}", ":4: a needs ports"},
        {"a: {ports: [8090, 8092], rights: read records x}", ":4: rights must be a list"},
        {"a: {ports: [8090, 8092], rights: [read,write records x]}", "within one pair of quotes"},
        {"a: {ports: [8090, 8092], rights: [~]}", "is no right"},
        {"a: {ports: [8090, 8092], rights: [read streams x]}", "'read streams' is no right"},
        {"a: {ports: [8090, 8092], rights: [write routes /x]}", "routes are named by a host"},
        {"a: {command: x}\n      a.b: {command: x}\n    isolate: true", "would also belong to a"},
        {"a: {ports: [8090]}", "two ports"},
        {"a: {ports: [8090, 8091]}", "collide"},
        {"a: {ports: [80, 82]}", "between 1024"},
        {"a: {ports: [8090, 8092]}\n      b: {ports: [8191, 9000]}", ":5: the ports of a and b"},
        {"a: {ports: [8090, 8092], wach: 1s}", "unknown key 'wach'"},
        {"a: {ports: [8090, 8092], watch: soon}", "a time"},
        {"a: {ports: [8090, 8092], watch: 2h}", "at most 1h"},
        {"a: {ports: [8090, 8092], machines: n1}", "a list"},
        {"a: {ports: [8090, 8092], secrets: [x, x]}", "twice"},
        {"a: {ports: [8090, 8092], secrets: [../x]}", "no name"},
        {"a b: {ports: [8090, 8092]}", "a name has"},
        {"platform: {ports: [8090, 8092]}", "reserved"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        assert_error(load_services(cases[i][0]), &err, CHASSIS_CONFIG, cases[i][1]);
    }
    assert_ok(load_services("a: {ports: [8090, 8092], machines: [n1]}\n"
                            "      b: {ports: [8090, 8092], machines: [n2]}"));
    assert_error(load("environments: {staging: {}}"), &err, CHASSIS_CONFIG, "it has staging");
    assert_error(load("environments: {production: {ssh: -oProxyCommand=x}}"), &err, CHASSIS_CONFIG,
                 "a user");
    assert_error(load(""), &err, CHASSIS_CONFIG, "no environment");
}

static deploy_state *state_of(size_t i)
{
    return machines[i].report->state;
}

static void record(const deploy_deployment *p, deploy_status status)
{
    deploy_record *r = records[0] = DEPLOY_NEW(d, record);
    r->number = p->number;
    r->restores = p->restores;
    r->digest = deploy_digest(d, p);
    r->status = status;
    for (size_t i = 0; i < 3; i++) {
        deploy_record_machine(d, r, machines[i].machine.name, "")->outcome =
            DEPLOY_OUTCOME(SWITCHED);
    }
    history = (struct deploy_history){records, 1};
}

static void switch_first(size_t n, deploy_deployment *p, deploy_status status)
{
    for (size_t i = 0; i < n; i++) {
        switch_to(state_of(i), p);
    }
    record(p, status);
}

/* All run the release "a" as deployment 7. */
static void begin(void)
{
    for (size_t i = 0; i < 3; i++) {
        machines[i] = (struct deploy_target){.machine.name = test_printf("n%zu", i + 1),
                                             .wanted = true,
                                             .report = DEPLOY_NEW(d, report)};
        machines[i].report->state = app_state_new(d, "orders");
        machines[i].report->running = true;
    }
    switch_first(3, deployment(7, 'a'), DEPLOY_STATUS(DONE));
}

/* The number, and a letter for each machine's action. */
static const char *plan_of(const deploy_deployment *p)
{
    struct deploy_plan plan;
    assert_ok(deploy_plan(d, p, &targets, &history, &plan, &err));
    return plan.settled ? "settled"
                        : test_printf("%u %c%c%c", (unsigned)plan.number, "-sr"[machines[0].action],
                                      "-sr"[machines[1].action], "-sr"[machines[2].action]);
}

static void only_what_differs_is_deployed(void **state)
{
    begin();
    deploy_deployment *same = deployment(0, 'a'), *configured = deployment(0, 'a');
    configured->config = test_printf("a: b");
    same->watch_ms = 1;
    assert_string_equal(plan_of(same), "settled");
    assert_string_equal(plan_of(configured), "8 sss");
    machines[2].report->damaged = true;
    assert_string_equal(plan_of(same), "8 --s");
    state_of(0)->secrets_changed = true;
    machines[1].report->running = false;
    machines[2].wanted = false;
    assert_string_equal(plan_of(same), "8 ssr");
}

static void a_new_number_exceeds_those_of_all_machines(void **state)
{
    begin();
    state_of(1)->last_number = 20;
    assert_string_equal(plan_of(deployment(0, 'b')), "21 sss");
    history.n = 0; /* Blueprint was restored from a backup */
    assert_string_equal(plan_of(deployment(0, 'a')), "21 ---");
}

static void an_interrupted_deployment_keeps_its_number(void **state)
{
    begin();
    switch_first(1, deployment(8, 'b'), DEPLOY_STATUS(RUNNING));
    assert_string_equal(plan_of(deployment(0, 'b')), "8 -ss");
    assert_string_equal(plan_of(deployment(0, 'a')), "9 s--");
    assert_string_equal(deploy_describe_machines(d, &targets),
                        "n1 runs deployment 8, n2 runs deployment 7, n3 runs deployment 7");
    records[0]->status = DEPLOY_STATUS(FAILED);
    assert_string_equal(plan_of(deployment(0, 'b')), "9 -ss");
    switch_first(1, deployment(9, 'a'), DEPLOY_STATUS(DONE));
    assert_contains(deploy_describe_machines(d, &targets), "the same release and configuration");
}

static void a_replaced_machine_is_repaired(void **state)
{
    begin();
    machines[2].machine.name = "n4";
    machines[2].report->state = app_state_new(d, "orders");
    assert_string_equal(plan_of(deployment(0, 'a')), "7 --s");
    assert_true(deploy_history_names(&history, "n3") && !deploy_history_names(&history, "n4"));
    targets.n = 2; /* or removed */
    assert_contains(plan_of(deployment(0, 'a')), "7 --");
    targets.n = 3;
}

static void a_canary_admits_only_its_own_release(void **state)
{
    struct deploy_plan plan;
    begin();
    app_state_begin(d, state_of(0), instance_of(deployment(8, 'b')));
    state_of(0)->trial->held = true;
    record(deployment(8, 'b'), DEPLOY_STATUS(CANARY));
    assert_string_equal(plan_of(deployment(0, 'b')), "8 sss");
    assert_error(deploy_plan(d, deployment(0, 'c'), &targets, &history, &plan, &err), &err,
                 CHASSIS_FAILED_PRECONDITION, "runs on n1");
}

static void a_service_belongs_to_its_environment_while_it_runs(void **state)
{
    begin();
    records[0]->environment = test_printf("production");
    assert_string_equal(deploy_history_environment(&history), "production");
    records[0]->status = DEPLOY_STATUS(FAILED);
    assert_null(deploy_history_environment(&history));
    records[0]->status = DEPLOY_STATUS(DONE);
    for (size_t i = 0; i < 3; i++) {
        assert_non_null(deploy_history_environment(&history));
        records[0]->machines[i]->outcome = DEPLOY_OUTCOME(REMOVED);
    }
    assert_null(deploy_history_environment(&history));
}

static void a_restart_changes_nothing_else(void **state)
{
    deploy_deployment *p = NULL;
    begin();
    switch_first(1, deployment(8, 'b'), DEPLOY_STATUS(RUNNING));
    assert_error(deploy_plan_restart(d, &targets, &p, &err), &err, CHASSIS_FAILED_PRECONDITION,
                 "n2 runs another release");
    begin();
    machines[2].wanted = false;
    assert_error(deploy_plan_restart(d, &targets, &p, &err), &err, CHASSIS_FAILED_PRECONDITION,
                 "n3 runs it, and is not");
    machines[2].report = NULL;
    assert_ok(deploy_plan_restart(d, &targets, &p, &err));
    assert_true(deploy_same(d, p, deployment(0, 'a')));
    assert_string_equal(plan_of(p), "8 ss-");
    app_state_begin(d, state_of(1), instance_of(deployment(8, 'b')));
    assert_error(deploy_plan_restart(d, &targets, &p, &err), &err, CHASSIS_FAILED_PRECONDITION,
                 "n2 has a deployment on trial");
    machines[0].report->state = app_state_new(d, "orders");
    assert_error(deploy_plan_restart(d, &targets, &p, &err), &err, CHASSIS_FAILED_PRECONDITION,
                 "n1 does not run it");
}

static deploy_deployment *rollback(uint64_t number, uint64_t to)
{
    deploy_deployment *p = NULL;
    assert_ok(deploy_plan_rollback(d, &targets, &history, to, &p, &err));
    p->number = number;
    return p;
}

static void rollbacks_go_further_back_and_never_to_what_was_left(void **state)
{
    deploy_deployment *p;
    begin();
    switch_first(3, deployment(8, 'b'), DEPLOY_STATUS(DONE));
    switch_first(3, deployment(9, 'c'), DEPLOY_STATUS(DONE));
    switch_first(1, rollback(10, 0), DEPLOY_STATUS(UNFINISHED));
    assert_int_equal(rollback(0, 0)->restores, 8); /* an interrupted one is finished */
    assert_string_equal(plan_of(rollback(0, 0)), "10 -ss");
    p = rollback(10, 0);
    switch_to(state_of(1), p);
    switch_to(state_of(2), p);
    switch_first(3, deployment(11, 'a'), DEPLOY_STATUS(DONE));
    assert_string_equal(rollback(0, 0)->release, "bbbbbbbbbbbb");
    switch_first(3, rollback(12, 0), DEPLOY_STATUS(DONE));
    assert_int_equal(rollback(0, 0)->restores, 7);
    switch_first(3, rollback(13, 0), DEPLOY_STATUS(DONE));
    assert_error(deploy_plan_rollback(d, &targets, &history, 0, &p, &err), &err, CHASSIS_NOT_FOUND,
                 "no earlier");
    assert_string_equal(rollback(0, 9)->release, "cccccccccccc");
}

static void a_rollback_passes_restarts_and_repairs(void **state)
{
    begin();
    switch_first(3, deployment(8, 'b'), DEPLOY_STATUS(DONE));
    switch_first(3, deployment(9, 'b'), DEPLOY_STATUS(DONE)); /* for a new secret */
    assert_int_equal(rollback(0, 0)->restores, 7);
    machines[0].report->state = app_state_new(d, "orders");
    switch_first(1, deployment(10, 'b'), DEPLOY_STATUS(DONE));
    assert_int_equal(rollback(0, 0)->restores, 7);
}

static void many_restarts_displace_no_earlier_deployment(void **state)
{
    begin();
    for (uint64_t number = 8; number < 8 + 2 * APP_DEPLOYMENTS_KEPT; number++) {
        switch_first(3, deployment(number, 'b'), DEPLOY_STATUS(DONE));
    }
    assert_int_equal(state_of(0)->n_kept, APP_DEPLOYMENTS_KEPT);
    assert_int_equal(rollback(0, 0)->restores, 7);
}

/* `past` has a letter for each record, oldest first. The machines run the release "a". A small letter
 * is a deployment of that release, F one of "b" that has failed, and R a rollback to "a". */
static bool is_behind_after(const char *past)
{
    history = (struct deploy_history){records, strlen(past)};
    for (size_t i = 0; i < history.n; i++) {
        const deploy_deployment *p = deployment(i + 1, strchr("aR", past[i]) != NULL ? 'a' : 'b');
        deploy_record *r = records[history.n - 1 - i] = DEPLOY_NEW(d, record);
        r->digest = deploy_digest(d, p);
        r->release = p->release;
        r->restores = past[i] == 'R';
        r->status = past[i] == 'F' ? DEPLOY_STATUS(FAILED) : DEPLOY_STATUS(DONE);
    }
    return deploy_is_behind_its_data(d, deployment(0, 'a'), machines, &history);
}

static void a_restart_behind_a_later_release_does_not_migrate(void **state)
{
    begin();
    assert_true(is_behind_after("abR") && is_behind_after("abRaa"));
    assert_true(is_behind_after("aF") && is_behind_after("aFaa"));
    assert_false(is_behind_after("aa") || is_behind_after("bFa") || is_behind_after("abRba"));
    machines[0].wanted = false; /* the service leaves its data behind */
    assert_false(is_behind_after("abR"));
    machines[0].wanted = true;
    machines[0].report->data_missing = true; /* an empty database needs it */
    assert_false(is_behind_after("abR"));
}

static void a_drain_that_is_set_differs_from_the_default(void **state)
{
    assert_ok(load_services("a: {command: x}\n      b: {command: x, drain: 30s}"));
    assert_int_equal(environment.services[0].settings->program->drain_ms, DEPLOY_DRAIN_DEFAULT_MS);
    assert_true(environment.services[1].settings->program->drain_ms > DEPLOY_DRAIN_DEFAULT_MS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_environment_is_read_with_defaults),
        TEST(mistakes_are_named_with_their_line),
        TEST(only_what_differs_is_deployed),
        TEST(a_new_number_exceeds_those_of_all_machines),
        TEST(an_interrupted_deployment_keeps_its_number),
        TEST(a_replaced_machine_is_repaired),
        TEST(a_canary_admits_only_its_own_release),
        TEST(a_service_belongs_to_its_environment_while_it_runs),
        TEST(a_restart_changes_nothing_else),
        TEST(rollbacks_go_further_back_and_never_to_what_was_left),
        TEST(a_rollback_passes_restarts_and_repairs),
        TEST(many_restarts_displace_no_earlier_deployment),
        TEST(a_restart_behind_a_later_release_does_not_migrate),
        TEST(a_drain_that_is_set_differs_from_the_default),
    };
    return cmocka_run_group_tests_name("dctl_deploy", tests, NULL, NULL);
}
