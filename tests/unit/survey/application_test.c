/* Findings about the application, and which of them follow from which. */
#include "world.h"

static struct survey_report folded;

/* As found(), with only the causes. */
static const char *causes(void)
{
    const char *text = "";
    found();
    folded = survey_fold(&report, test_arena());
    for (size_t i = 0; i < folded.n_findings; i++) {
        const struct survey_finding *f = &folded.findings[i];
        text = test_printf("%s%s%s%s", text, i != 0 ? " " : "", f->error ? "!" : "", f->id);
    }
    return text;
}

static struct survey_handler *fails(struct survey_process *p, enum survey_handler_kind kind,
                                    const char *name)
{
    struct survey_handler *h = test_alloc(sizeof *h);
    *h = (struct survey_handler){kind, name, "why", "", .failures = 5, .results = 6};
    p->handlers = h;
    p->n_handlers = 1;
    return h;
}

static void a_method_fails_although_nobody_calls_it_any_more(void **state)
{
    fails(&w.p[B1], SURVEY_METHOD, "/kv/Set");
    fails(&w.p[SHOP1], SURVEY_METHOD, "/a.B/Get")->last_age_ns = 5 * HOUR;
    assert_found("method-fails/shop/a.B/Get");
    fails(&w.p[SHOP2], SURVEY_METHOD, "/a.B/Get");
    assert_found("!method-fails/shop/a.B/Get");
    assert_string_equal(report.findings[0].reason, "10 of 12 calls failed: why");
}

static void a_failure_that_is_passed_on_is_an_effect_and_ends_with_its_cause(void **state)
{
    struct survey_process *stock = add("stock", "p3", "h3:80");
    struct survey_handler *first = fails(stock, SURVEY_METHOD, "Take");
    struct survey_handler *second = fails(&w.p[SHOP1], SURVEY_METHOD, "Buy");
    assert_string_equal(causes(), "!method-fails/shop/Buy !method-fails/stock/Take");
    second->callee = "stock";
    assert_string_equal(causes(), "!method-fails/stock/Take");
    first->callee = "shop";
    assert_string_equal(causes(), "!method-fails/stock/Take");
    stock->n_handlers = 0;
    second->last_age_ns = 20 * S;
    assert_found("");
}

static void a_route_fails_until_it_is_changed(void **state)
{
    struct survey_process *fuse = add("fuse", "", "h9:1");
    fails(fuse, SURVEY_ROUTE, "shop")->last_age_ns = 60 * S;
    w.route.service = NULL;
    assert_non_null(strstr(found(), "!route-fails/shop"));
    w.route.changed_ns = NOW - S;
    assert_null(strstr(found(), "route-fails"));
}

static void the_routes_of_a_service_that_is_down_are_its_effects(void **state)
{
    struct survey_route routes[7];
    for (int i = 0; i < 7; i++) {
        routes[i] = w.route;
        routes[i].name = test_printf("r%d", i);
        routes[i].unusable_reason = "no instance";
    }
    w.facts.routes = routes;
    w.facts.n_routes = 7;
    w.facts.n_processes = SHOP1;
    assert_string_equal(causes(), "!route-unusable/r0");
    w.facts.departures = &(struct survey_departure){"shop", .time_ns = NOW};
    w.facts.deployments =
        &(struct survey_deployment){"web", "production", .registered_name = "shop"};
    w.facts.n_departures = w.facts.n_deployments = 1;
    assert_string_equal(causes(), "!service-gone/shop");
    assert_int_equal(folded.findings[0].n_effects, 7);
    assert_string_equal(folded.findings[0].command, "dctl logs --env production web");
    assert_int_equal(report.n_errors, 7);
    report.n_findings--; /* as with --ignore service-gone */
    assert_int_equal(survey_fold(&report, test_arena()).n_errors, 7);
    w.facts.deployments = &(struct survey_deployment){"web", "production", SURVEY_DEPLOYING,
                                                      .actor = "ann", .registered_name = "shop"};
    w.facts.deployer_at_work = true;
    assert_string_equal(causes(), "!service-gone/shop");
    assert_contains(folded.findings[0].advice, "systemctl stop draft-app-web@migrate");
}

static void unclean_ends_count_until_another_release_runs(void **state)
{
    struct survey_end ends[5];
    for (unsigned i = 0; i < 5; i++) {
        ends[i] = (struct survey_end){SURVEY_END_KILL, NOW - i * S, "1",
                                      "SIGSEGV",       "/a.B/Get",  .trace_id = "4bf9"};
    }
    w.p[SHOP1].ends = w.p[SHOP2].ends = ends;
    w.p[SHOP1].n_ends = 4;
    assert_found("");
    w.p[SHOP1].n_ends = w.p[SHOP2].n_ends = 5;
    assert_found("restarts/shop");
    ends[0].kind = ends[1].kind = ends[2].kind = SURVEY_END_CRASH;
    ends[3].kind = SURVEY_END_MEMORY;
    assert_found("!crashes/shop out-of-memory/shop");
    assert_string_equal(report.findings[0].text, "Service shop crashed 3 times, last in Get");
    w.p[SHOP1].version = w.p[SHOP2].version = "2";
    assert_found("");
}

static void the_registry_shows_the_restarts_of_other_programs(void **state)
{
    w.facts.departures = &(struct survey_departure){"shop", NOW, true, .n_expiries = 5};
    w.facts.n_departures = 1;
    assert_found("");
    w.facts.departures->n_expiries++;
    assert_found("restarts/shop");
}

static void lost_data_are_a_warning_for_three_days(void **state)
{
    w.p[B2].data_lost_ns = NOW - 2 * DAY;
    assert_found("node-repaired/blueprint/h2:2221");
    w.p[B2].data_lost_ns = NOW - 3 * DAY;
    assert_found("");
}

static void a_dead_service_has_the_command_that_shows_its_crash(void **state)
{
    w.p[SHOP1].reply = w.p[SHOP2].reply = SURVEY_SILENT;
    w.p[SHOP1].failure = w.p[SHOP2].failure = "refused";
    assert_string_equal(causes(), "!service-down/shop");
    assert_non_null(strstr(folded.findings[0].advice, "journalctl -u '*shop*' | dctl stack"));
    assert_non_null(strstr(folded.findings[0].advice, "its container's log"));
    w.facts.n_processes = SHOP1;
    w.facts.departures = &(struct survey_departure){"shop", .time_ns = NOW, .expired = true};
    w.facts.deployments = &(struct survey_deployment){"web", "field", .registered_name = "shop"};
    w.facts.n_departures = w.facts.n_deployments = 1;
    assert_string_equal(causes(), "!service-gone/shop");
    assert_non_null(strstr(folded.findings[0].advice, "--ignore service-gone/shop."));
    assert_non_null(strstr(folded.findings[0].advice, "dctl logs --env field web | dctl stack"));
}

static void an_unchecked_service_hides_only_its_own_findings(void **state)
{
    assert_found("");
    assert_false(survey_may_miss(&report, "group-behind/s/g"));
    w.facts.gaps = &(struct survey_gap){"catalyst", "groups", .failure = "refused"};
    w.facts.n_gaps = 1;
    found();
    assert_true(survey_may_miss(&report, "group-behind/s/g"));
    assert_true(survey_may_miss(&report, "node-down/catalyst/a"));
    assert_false(survey_may_miss(&report, "service-down/catalyst2"));
    assert_false(survey_may_miss(&report, "route-unusable/shop"));
    assert_false(survey_may_miss(&report, "backup-old"));
    w.facts.registry_read = false;
    found();
    assert_true(survey_may_miss(&report, "service-down/shop"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_method_fails_although_nobody_calls_it_any_more, well),
        cmocka_unit_test_setup(a_failure_that_is_passed_on_is_an_effect_and_ends_with_its_cause,
                               well),
        cmocka_unit_test_setup(a_route_fails_until_it_is_changed, well),
        cmocka_unit_test_setup(the_routes_of_a_service_that_is_down_are_its_effects, well),
        cmocka_unit_test_setup(unclean_ends_count_until_another_release_runs, well),
        cmocka_unit_test_setup(the_registry_shows_the_restarts_of_other_programs, well),
        cmocka_unit_test_setup(lost_data_are_a_warning_for_three_days, well),
        cmocka_unit_test_setup(a_dead_service_has_the_command_that_shows_its_crash, well),
        cmocka_unit_test_setup(an_unchecked_service_hides_only_its_own_findings, well),
    };
    return cmocka_run_group_tests_name("survey_application", tests, NULL, NULL);
}
