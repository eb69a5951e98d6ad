/* Findings about deployments. */
#include "world.h"

static struct survey_placement placements[3];
static struct survey_deployment shop;

/* Deployment 7 runs on all three machines. */
static int deployed(void **state)
{
    well(state);
    add("shop", "p3", "h3:80");
    for (int i = 0; i < 3; i++) {
        placements[i] =
            (struct survey_placement){w.nodes[i].name, test_printf("h%d", i + 1), .switched = true};
        w.p[SHOP1 + i].release = "aaa";
    }
    shop = (struct survey_deployment){.service = "shop",
                                      .environment = "production",
                                      .newest_number = 7,
                                      .actor = "ann@desk",
                                      .number = 7,
                                      .release = "aaa",
                                      .registered_name = "shop",
                                      .machines = placements,
                                      .n_machines = 3,
                                      .all_machines = true};
    w.facts.deployments = &shop;
    w.facts.n_deployments = 1;
    return 0;
}

static void a_deployment_is_unfinished_once_its_deployer_is_gone(void **state)
{
    assert_found("");
    shop.progress = SURVEY_DEPLOYING;
    w.p[SHOP1].release = "bbb";
    w.facts.deployer_at_work = true;
    assert_found("");
    w.facts.deployer_at_work = false;
    assert_found("deployment-unfinished/shop");
    assert_contains(report.findings[0].reason, "ann@desk has died");
    shop.progress = SURVEY_CANARY;
    assert_found("deployment-unfinished/shop");
}

static void assert_differs(const char *reason)
{
    assert_found("deployment-differs/shop");
    assert_string_equal(report.findings[0].reason, reason);
}

static void a_machine_that_differs_is_named(void **state)
{
    w.p[SHOP2].release = "bbb";
    assert_differs("n2 runs the release bbb");
    placements[1].skipped = true;
    assert_differs("n2 was skipped");
    deployed(state);
    w.facts.n_processes--;
    assert_differs("n3 does not run it");
    w.nodes[2].name = "n4";
    assert_differs("n4 has joined since");
    shop.all_machines = false;
    assert_differs("n3 has left the platform");
    shop.n_machines = 2;
    assert_found("");
}

static void a_service_with_files_is_told_to_name_its_machine(void **state)
{
    shop.n_machines = 1;
    assert_found("deployment-differs/shop");
    assert_contains(report.findings[0].advice, "If it keeps files, set machines: [n1]");
    placements[0].has_data = true;
    found();
    assert_contains(report.findings[0].advice, "It has local data, so set machines: [n1]");
}

static void a_probe_that_times_out_elsewhere_names_the_firewall(void **state)
{
    w.p[SHOP1].registration = SURVEY_UNHEALTHY;
    w.p[SHOP1].reason = "probe http:/ by n2: Connection timed out after 2001 milliseconds";
    assert_found("instance-down/shop/p1");
    assert_contains(report.findings[0].advice,
                    "firewall lets n2 and the other machines reach h1:80");
    w.p[SHOP1].reason = "probe http:/ by n2: status 500";
    found();
    assert_string_equal(report.findings[0].advice, "Read its log.");
    w.p[SHOP1].reason = "probe tcp by n1: deadline exceeded";
    found();
    assert_string_equal(report.findings[0].advice, "Read its log.");
    w.facts.n_processes = SHOP2;
    w.facts.n_deployments = 0;
    w.p[SHOP1].reason = "probe tcp by n3: deadline exceeded";
    assert_found("!service-down/shop");
    assert_contains(report.findings[0].advice, "firewall lets n3");
}

static void damage_counts_while_its_machine_is_a_member(void **state)
{
    placements[2].damage = "its checksum is wrong";
    assert_found("deployment-damaged/shop/n3");
    assert_string_equal(report.findings[0].reason, "its checksum is wrong");
    w.nodes[2].name = "n4";
    assert_differs("n4 has joined since");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_deployment_is_unfinished_once_its_deployer_is_gone, deployed),
        cmocka_unit_test_setup(a_machine_that_differs_is_named, deployed),
        cmocka_unit_test_setup(a_service_with_files_is_told_to_name_its_machine, deployed),
        cmocka_unit_test_setup(a_probe_that_times_out_elsewhere_names_the_firewall, deployed),
        cmocka_unit_test_setup(damage_counts_while_its_machine_is_a_member, deployed),
    };
    return cmocka_run_group_tests_name("survey_deployments", tests, NULL, NULL);
}
