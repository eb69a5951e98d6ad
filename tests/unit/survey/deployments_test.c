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
        cmocka_unit_test_setup(damage_counts_while_its_machine_is_a_member, deployed),
    };
    return cmocka_run_group_tests_name("survey_deployments", tests, NULL, NULL);
}
