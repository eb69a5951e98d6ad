/* The rules of findings. Each case changes the facts of a platform that is well. */
#include "world.h"

static void all_is_well(void **state)
{
    w.p[SHOP1].load = (struct survey_load){true, {[SURVEY_CALLS] = 3, [SURVEY_P99] = 0.5}};
    w.p[SHOP2].load = (struct survey_load){true, {[SURVEY_CALLS] = 4, [SURVEY_P99] = 0.25}};
    w.p[B2].reply = SURVEY_OLDER;
    add("web", "p9", "h1:3000")->reply = SURVEY_NOT_ASKED;
    assert_found("");
    assert_false(survey_needs_two_rounds(&w.facts));
    assert_int_equal(report.n_services, 3);
    assert_int_equal(report.services[0].n_healthy, 3);
    assert_int_equal((int)report.services[1].load.figures[SURVEY_CALLS], 7);
    assert_int_equal((int)(100 * report.services[1].load.figures[SURVEY_P99]), 50);
    assert_false(report.services[2].load.known);
}

static void blueprint_does_not_answer(void **state)
{
    for (int i = B1; i <= B3; i++) {
        silence(&w.p[i]);
    }
    w.facts.n_clusters = 0;
    w.facts.registry_read = false;
    w.facts.expected = (const char *[]){"unknown", NULL};
    assert_found("!service-down/blueprint");
}

static void a_node_is_lost_and_then_the_leader(void **state)
{
    w.nodes[2].connected = false;
    silence(&w.p[B3]);
    assert_found("!node-down/blueprint/n3");
    w.nodes[1].connected = false;
    silence(&w.p[B2]);
    w.p[B1].not_ready = true;
    w.clusters[0].leader = "";
    assert_found("!no-leader/blueprint !node-down/blueprint/n2 !node-down/blueprint/n3");
}

static void members_that_come_and_go_are_no_error(void **state)
{
    w.nodes[2] =
        (struct survey_node){.name = "n3", .address = "", .learner = true, .unstarted = true};
    assert_found("node-unstarted/blueprint/n3");
    w.nodes[2] = (struct survey_node){.name = "n3", .address = "", .removing = true};
    assert_found("");
}

static void a_node_stands_still(void **state)
{
    w.nodes[1].applied = w.nodes[2].applied = 90;
    assert_found("");
    assert_true(survey_needs_two_rounds(&w.facts));
    two_seconds_pass();
    w.nodes[0].applied = 200;
    w.nodes[1].applied = 91;
    assert_found("!node-stalled/blueprint/n3");
    w.nodes[2].learner = true;
    assert_found("");
}

static void a_node_that_has_just_got_work_does_not_stand_still(void **state)
{
    two_seconds_pass();
    w.nodes[0].applied++;
    assert_found("");
}

static void stores_and_disks_fill(void **state)
{
    w.nodes[0].store_used_bytes = 80 * MIB;
    w.nodes[1].disk_free_bytes = 200 * MIB;
    assert_found("");
    w.nodes[0].store_used_bytes = 81 * MIB;
    w.nodes[1].disk_free_bytes = 199 * MIB;
    assert_found("disk-full/blueprint/n2 store-full/blueprint/n1");
    w.nodes[0].store_used_bytes = 90 * MIB;
    w.nodes[1].disk_free_bytes = 100 * MIB;
    assert_found("!disk-full/blueprint/n2 !store-full/blueprint/n1");
}

static void a_dead_machine_is_one_finding(void **state)
{
    w.nodes[1].connected = false;
    silence(&w.p[B2]);
    silence(&w.p[SHOP2]);
    assert_found("!node-down/blueprint/n2 instance-down/shop/p2");
    w.p[SHOP2].host_lost = true;
    assert_found("!machine-down/n2");
    assert_contains(report.findings[0].reason, "blueprint, shop");
    silence(add("only", "p3", "H2:81"));
    assert_found("!machine-down/n2 !service-down/only");
    w.p[SHOP2].reply = SURVEY_ANSWERED;
    assert_found("!node-down/blueprint/n2 !service-down/only");
}

static void two_lost_nodes_show_a_dead_machine(void **state)
{
    w.nodes[2].connected = false;
    silence(&w.p[B3]);
    memcpy(w.other_nodes, w.nodes, sizeof w.nodes);
    w.other_nodes[2].address = "h3:2220";
    w.clusters[w.facts.n_clusters++] = (struct survey_cluster){"catalyst", "n1", w.other_nodes, 3};
    assert_found("!machine-down/n3");
    assert_string_equal(report.findings[0].reason, "it ran blueprint, catalyst");
    w.nodes[2].presence = SURVEY_STOPPED;
    assert_found("!machine-down/n3");
    assert_contains(report.findings[0].text, "No service runs");
}

static void the_last_instance_makes_it_an_error(void **state)
{
    w.p[SHOP1].problems = "log: full";
    assert_found("instance-degraded/shop/p1");
    w.p[SHOP1].not_ready = true;
    assert_found("instance-down/shop/p1");
    assert_string_equal(report.findings[0].reason, "log: full");
    w.p[SHOP2].registration = SURVEY_UNHEALTHY;
    assert_found("!service-down/shop");
    silence(&w.p[SHOP1]);
    expire(&w.p[SHOP2], 5 * S);
    assert_found("!service-down/shop");
    w.p[SHOP1].job = w.p[SHOP2].job = true;
    assert_found("");
}

static void an_instance_may_start_for_five_minutes(void **state)
{
    w.p[SHOP1].registration = SURVEY_STARTING;
    w.p[SHOP1].joined_ns = NOW - 299 * S;
    assert_found("");
    w.p[SHOP1].joined_ns = NOW - 301 * S;
    assert_found("instance-down/shop/p1");
}

static void an_answer_is_newer_than_the_first_report(void **state)
{
    w.p[SHOP1].registration = SURVEY_UNHEALTHY;
    w.p[SHOP1].joined_ns = NOW - S;
    assert_found("instance-down/shop/p1"); /* by a probe, or by an operator */
    w.p[SHOP1].self_reported = true;
    assert_found("");
    assert_int_equal(report.services[1].n_healthy, 2);
    w.p[SHOP1].not_ready = true;
    assert_found("");
    assert_int_equal(report.services[1].n_healthy, 1);
    w.p[SHOP1].problems = "log: full";
    assert_found("instance-down/shop/p1");
}

static void a_stop_is_a_finding_only_for_the_last_instance(void **state)
{
    w.p[SHOP1].not_ready = w.p[SHOP1].stopping = true;
    assert_found("");
    w.p[SHOP2].not_ready = w.p[SHOP2].stopping = true;
    assert_found("!service-down/shop");
    assert_contains(report.findings[0].reason, "it is stopping");
}

static void a_service_that_crashes_while_it_starts_is_down(void **state)
{
    struct survey_process *p = add("x", "p4", "h3:80");
    p->registration = SURVEY_STARTING;
    p->joined_ns = NOW - S;
    assert_found("");
    w.facts.expected = (const char *[]){"x", NULL};
    assert_found("!service-down/x");
    w.facts.expected = NULL;
    expire(add("x", "p3", "h3:80"), 5 * S);
    assert_found("!service-down/x");
    assert_contains(report.findings[0].reason, "it is starting");
    p->registration = SURVEY_HEALTHY;
    assert_found("");
}

static void texts_of_others_stay_text(void **state)
{
    struct survey_proxy proxy = {"-a\x15'\xc2\x9b", "cut \xc3", NOW - HOUR, 0};
    w.facts.stale_proxies = &proxy;
    w.facts.n_stale_proxies = 1;
    assert_contains(found(), "!proxy-stale/");
    assert_string_equal(report.findings[0].command,
                        "dctl proxies get -- $'-a\\025\\047\\302\\233'");
    assert_string_equal(report.findings[0].reason, "cut \\xc3");
}

static void each_new_instance_replaces_one_that_died_before(void **state)
{
    expire(&w.p[SHOP1], 60 * S);
    assert_found("instance-down/shop/p1");
    struct survey_process *next = add("shop", "p3", "h1:81");
    next->joined_ns = NOW - 80 * S;
    assert_found("instance-down/shop/p1");
    next->joined_ns = NOW - 70 * S;
    assert_found("");
    assert_int_equal(report.services[1].n_instances, 2);
    expire(&w.p[SHOP2], 59 * S);
    assert_found("instance-down/shop/p2");
    expire(next, 30 * S);
    add("shop", "p4", "h1:82")->joined_ns = NOW - 40 * S;
    assert_found("instance-down/shop/p3");
    add("shop", "p5", "h1:83")->joined_ns = NOW - 10 * S;
    assert_found("");
}

static void a_process_from_a_backup_is_replaced_before_it_expires(void **state)
{
    silence(&w.p[SHOP1]);
    w.p[SHOP1].reported_ns = 0;
    w.p[SHOP1].joined_ns = NOW - 45 * S;
    w.p[0].started_ns = w.p[1].started_ns = w.p[2].started_ns = NOW - 41 * S;
    assert_found("instance-down/shop/p1");
    add("shop", "p3", "h1:81")->joined_ns = NOW - 40 * S;
    assert_found("");
    w.p[SHOP1].reported_ns = NOW - 3 * S; /* it may be cut off only from us */
    assert_found("instance-down/shop/p1");
    w.p[SHOP1].reported_ns = 0;
    w.p[2].started_ns = NOW - DAY; /* only the leader is new */
    assert_found("instance-down/shop/p1");
}

static void instances_that_start_together_do_not_replace_each_other(void **state)
{
    expire(&w.p[SHOP1], 60 * S);
    w.p[SHOP1].joined_ns = w.p[SHOP1].reported_ns;
    w.p[SHOP2].joined_ns = w.p[SHOP1].joined_ns + S;
    assert_found("instance-down/shop/p1");
    w.p[SHOP2].address = w.p[SHOP1].address;
    assert_found("");
}

static void an_instance_that_starts_after_an_early_expiry_is_the_successor(void **state)
{
    struct survey_process *dead = &w.p[SHOP1];
    expire(dead, S);
    dead->joined_ns = dead->reported_ns = NOW - 4 * S;
    w.p[SHOP2].joined_ns = NOW - S / 2;
    assert_found("");
}

static void a_service_that_is_gone_fades(void **state)
{
    static const struct {
        bool expired, platform;
        uint64_t ago_ns;
        const char *ids;
    } rows[] = {
        {true, false, 23 * HOUR, "!service-gone/x"},
        {true, false, 25 * HOUR, "service-gone/x"},
        {true, false, 8 * DAY, ""},
        {false, false, HOUR - S, "service-gone/x"},
        {false, false, HOUR, ""},
        {false, true, 23 * HOUR, "!service-gone/x"},
        {false, true, 25 * HOUR, ""},
    };
    struct survey_departure d[] = {{"shop", NOW - S, true, false, 0, 0, NULL},
                                   {"x", 0, false, false, 0, 0, NULL}};
    w.facts.departures = d;
    w.facts.n_departures = 2;
    for (size_t i = 0; i < TEST_COUNT(rows); i++) {
        d[1] = (struct survey_departure){
            "x", NOW - rows[i].ago_ns, rows[i].expired, rows[i].platform, 0, 0, NULL};
        assert_found(rows[i].ids);
    }
    d[1] = (struct survey_departure){"x", NOW - S, false, false, 0, 0, NULL};
    w.facts.expected = (const char *[]){"shop", "x", NULL};
    assert_found("!service-gone/x");
}

static void calls_fail_or_are_refused(void **state)
{
    w.p[SHOP1].calls = w.p[SHOP1].errors = 2;
    assert_found("");
    w.p[SHOP1].calls = w.p[SHOP1].errors = 5;
    w.p[SHOP2].calls = 95;
    assert_found("");
    w.p[SHOP2].errors = 1;
    w.p[SHOP2].refused = 3;
    assert_found("calls-fail/shop calls-refused/shop");
    assert_contains(report.findings[0].text, "6 %");
}

static void a_client_avoids_an_instance(void **state)
{
    struct survey_process *p = add("front", "p3", "h3:80");
    p->ejections = &(struct survey_ejection){"shop", "h2:80", "it is silent"};
    p->n_ejections = 1;
    assert_found("ejected/front/h2:80");
    silence(&w.p[SHOP2]);
    assert_found("instance-down/shop/p2");
}

static void clients_still_list_a_removed_node(void **state)
{
    struct survey_ejection e = {"https://h1:2221,https://h4:2221", "h4:2221", "it is silent"};
    w.p[B2].ejections = w.p[SHOP1].ejections = &e;
    w.p[B2].n_ejections = w.p[SHOP1].n_ejections = 1;
    assert_found("former-node/blueprint");
    assert_contains(report.findings[0].text, "h4:2221");
    assert_contains(report.findings[0].reason, "blueprint at h2:2221, shop at h1:80");
    w.p[B2].n_ejections = 0;
    e.address = "h1:2221";
    assert_found("ejected/shop/h1:2221");
    e = (struct survey_ejection){"db1:80,db2:80", "db2:80", "it is silent"};
    assert_found("ejected/shop/db2:80");
}

static void certificates_end(void **state)
{
    w.p[SHOP1].certificate_end_ns = NOW + 15 * DAY;
    assert_found("");
    w.p[SHOP2].certificate_end_ns = NOW + 13 * DAY;
    assert_found("certificate-ends/shop");
    assert_contains(report.findings[0].text, "in 13 days");
    w.p[SHOP2].certificate_end_ns = NOW;
    w.p[B2].certificate_refused = true;
    assert_found("!certificate-ends/shop !certificate-refused/blueprint");
}

static void versions_differ_for_an_hour(void **state)
{
    w.p[SHOP2].version = "2";
    w.p[SHOP2].started_ns = NOW - HOUR + S;
    assert_found("");
    w.p[SHOP2].started_ns = NOW - HOUR;
    assert_found("versions-differ/shop");
}

static void clocks_differ_beyond_the_time_of_a_call(void **state)
{
    w.p[SHOP1].ahead_min_ns = -4 * (int64_t)S;
    w.p[SHOP1].ahead_max_ns = 4 * (int64_t)S;
    assert_found("");
    w.p[SHOP1].ahead_max_ns = -2 * (int64_t)S;
    assert_found("clocks-differ");
    assert_contains(report.findings[0].text, "2.0 s");
    for (size_t i = 0; i < w.facts.n_processes; i++) { /* only our own is wrong */
        w.p[i].ahead_min_ns = w.p[i].ahead_max_ns = 60 * (int64_t)S;
    }
    assert_found("");
}

static void a_group_is_behind_until_it_has_caught_up(void **state)
{
    w.group.lag = 10;
    w.group.oldest_ns = NOW - 299 * S;
    assert_found("");
    w.group.oldest_ns = NOW - 840 * S;
    assert_found("group-behind/orders/billing");
    assert_contains(report.findings[0].text, "14 min");
    for (unsigned i = 0; i < 4; i++) { /* its consumers work in bursts */
        two_seconds_pass();
        w.group.oldest_ns += i % 2 * 4 * S;
        w.group.lag = 10 - i % 2;
        assert_found("group-behind/orders/billing");
    }
    two_seconds_pass();
    w.group.oldest_ns = w.facts.time_ns - 241 * S;
    assert_found("group-behind/orders/billing");
    two_seconds_pass();
    w.group.oldest_ns = w.facts.time_ns - 239 * S;
    assert_found("");
    two_seconds_pass();
    assert_found("");
}

static void lost_events_and_dead_letters_count_for_a_day(void **state)
{
    w.group.lost = w.group.dead_letters = 3;
    w.group.lost_ns = w.group.last_dead_ns = NOW - 23 * HOUR;
    assert_found("!group-lost/orders/billing dead-letters/orders/billing");
    assert_string_equal(report.findings[1].command, "dctl dlq peek orders/billing");
    w.group.lost_ns = w.group.last_dead_ns = NOW - 25 * HOUR;
    assert_found("");
}

static void webhooks(void **state)
{
    w.group.push = SURVEY_PUSH_UNVERIFIED;
    assert_found("webhook/orders/billing");
    assert_contains(report.findings[0].text, "permission");
    w.group.push = SURVEY_PUSH_GONE;
    assert_found("webhook/orders/billing");
    assert_contains(report.findings[0].text, "is gone");
}

static void routes_and_proxies(void **state)
{
    struct survey_proxy proxy = {"it's/1", "", NOW - 9 * S, 0};
    w.facts.stale_proxies = &proxy;
    w.facts.n_stale_proxies = 1;
    assert_found("");
    proxy.sent_ns = NOW - 10 * S;
    w.route.unusable_reason = "unhealthy";
    w.route.quarantined = true;
    assert_found("!proxy-stale/it's/1 !route-quarantined/shop !route-unusable/shop");
    assert_string_equal(report.findings[0].command, "dctl proxies get 'it'\\''s/1'");
}

static void executions_and_queries(void **state)
{
    w.facts.n_dead_executions = 1;
    w.facts.failed_queries = &(struct survey_query){"a b/c", "overflow", false};
    w.facts.n_failed_queries = 1;
    assert_found("!query-failed/a b/c dead-executions");
    assert_string_equal(report.findings[0].address, "#/queries/a%20b%2Fc");
}

static void what_cannot_be_checked_is_not_green(void **state)
{
    w.p[SHOP1].reply = w.p[SHOP2].reply = SURVEY_SKIPPED;
    assert_found("!unchecked");
    assert_contains(report.findings[0].text, "2 instances");
    w.p[SHOP2].reply = SURVEY_ANSWERED;
    w.p[SHOP1].reply = SURVEY_OUT_OF_REACH;
    assert_found("unchecked/shop");
    w.p[SHOP1].reply = w.p[SHOP2].reply = SURVEY_DENIED;
    assert_found("no-rights");
    assert_string_equal(report.findings[0].text, "No rights to check shop");
    struct survey_gap gap = {"catalyst", "groups", "refused", true};
    w.facts.gaps = &gap;
    w.facts.n_gaps = 1;
    assert_found("!no-rights");
    gap.denied = false;
    assert_found("!unchecked/catalyst/groups no-rights");
}

static void an_open_platform(void **state)
{
    w.p[B1].open = w.p[B2].open = true;
    assert_found("no-access-rules");
    assert_contains(report.findings[0].advice, "--dry-run");
    w.p[B1].dry_run = true;
    assert_found("no-access-rules");
    assert_contains(report.findings[0].advice, "are in a dry run");
    assert_string_equal(report.findings[0].command, "dctl access denied");
    w.p[B1].requires_certificate = true;
    assert_found("no-access-rules");
    assert_false(report.findings[0].quiet);
    w.p[B2].requires_certificate = true;
    assert_found("no-access-rules");
    assert_contains(report.findings[0].reason, "strangers are refused");
    assert_true(report.findings[0].quiet);
}

static void assert_advises_a_grant(void)
{
    assert_contains(report.findings[0].advice, "the right");
    assert_string_equal(report.findings[0].command, "dctl access denied");
}

static void a_revoked_certificate_is_no_missing_right(void **state)
{
    w.p[SHOP1].denied = true;
    w.p[SHOP1].problems = "access_denied: the client certificate is revoked";
    assert_found(test_printf("certificate-revoked/shop/%s", w.p[SHOP1].address));
}

static void a_process_says_that_it_is_denied(void **state)
{
    w.facts.denials = &(struct survey_denial){"service:shop", "'read' on routes '*'", NULL, NOW};
    w.facts.n_denials = 1;
    w.p[SHOP1].denied = w.p[SHOP2].denied = true;
    w.p[SHOP1].problems = w.p[SHOP2].problems = "access_denied: no right";
    assert_found("denied/shop");
    assert_advises_a_grant();
    w.p[SHOP1].platform = w.p[SHOP2].platform = true;
    assert_found("!denied/shop");
    w.p[SHOP1].not_ready = w.p[SHOP2].not_ready = true;
    assert_found("!service-down/shop");
    assert_advises_a_grant();
}

static void a_service_may_not_register(void **state)
{
    struct survey_denial d = {"anyone", "'register' on services 'shop'", "shop", NOW};
    w.facts.denials = &d;
    w.facts.n_denials = 1;
    assert_found("");
    expire(&w.p[SHOP1], S);
    assert_found("instance-down/shop/p1");
    assert_advises_a_grant();
    expire(&w.p[SHOP2], S);
    assert_found("!service-down/shop");
    assert_advises_a_grant();
    assert_contains(report.findings[0].reason, "'anyone' has no right 'register'");
    w.facts.n_processes = SHOP1;
    d.caller = "token:shop";
    assert_found("denied/shop");
    w.facts.departures = &(struct survey_departure){"shop", NOW - S, true, false, 0, 0, NULL};
    w.facts.n_departures = 1;
    assert_found("!service-gone/shop");
    assert_advises_a_grant();
    w.facts.expected = (const char *[]){"shop", NULL};
    assert_found("!service-gone/shop");
    assert_advises_a_grant();
    w.route.unusable_reason = "no instance is registered";
    w.route.unseen = "service shop";
    assert_found("!route-unusable/shop !service-gone/shop");
    assert_advises_a_grant();
}

static void remembered_denials_of_services_warn(void **state)
{
    struct survey_denial d[] = {{"user:ann", "'write' on records 'a'", NULL, NOW},
                                {"service:former", "'call' on services 'b'", NULL, NOW},
                                {"service:shop", "'call' on services 'b'", NULL, NOW}};
    w.facts.denials = d;
    w.facts.n_denials = 3;
    assert_found("denied/shop");
    assert_advises_a_grant();
}

static void fuse_does_not_see_a_service_that_runs(void **state)
{
    w.route.unusable_reason = "no instance is registered";
    w.route.unseen = "service other";
    assert_found("!route-unusable/shop");
    assert_contains(report.findings[0].advice, "Start its service");
    w.route.unseen = "service shop";
    assert_found("!route-unusable/shop");
    assert_contains(report.findings[0].advice, "the right to find it");
    w.route.unseen = "service blueprint";
    assert_found("!route-unusable/shop");
    assert_contains(report.findings[0].advice, "an address instead");
}

static void actions_of_the_last_hour(void **state)
{
    struct survey_action actions[] = {
        {.time_ns = NOW - 9 * S}, {.time_ns = NOW - 2 * HOUR}, {.time_ns = NOW - S}};
    w.facts.actions = actions;
    w.facts.n_actions = 3;
    assert_found("");
    assert_int_equal(report.n_actions, 2);
    assert_true(report.actions[0].time_ns == NOW - S);
}

#define CASE(name) cmocka_unit_test_setup(name, well)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(all_is_well),
        CASE(blueprint_does_not_answer),
        CASE(a_node_is_lost_and_then_the_leader),
        CASE(members_that_come_and_go_are_no_error),
        CASE(a_node_stands_still),
        CASE(a_node_that_has_just_got_work_does_not_stand_still),
        CASE(stores_and_disks_fill),
        CASE(a_dead_machine_is_one_finding),
        CASE(two_lost_nodes_show_a_dead_machine),
        CASE(the_last_instance_makes_it_an_error),
        CASE(an_instance_may_start_for_five_minutes),
        CASE(an_answer_is_newer_than_the_first_report),
        CASE(a_stop_is_a_finding_only_for_the_last_instance),
        CASE(a_service_that_crashes_while_it_starts_is_down),
        CASE(texts_of_others_stay_text),
        CASE(each_new_instance_replaces_one_that_died_before),
        CASE(a_process_from_a_backup_is_replaced_before_it_expires),
        CASE(instances_that_start_together_do_not_replace_each_other),
        CASE(an_instance_that_starts_after_an_early_expiry_is_the_successor),
        CASE(a_service_that_is_gone_fades),
        CASE(calls_fail_or_are_refused),
        CASE(a_client_avoids_an_instance),
        CASE(clients_still_list_a_removed_node),
        CASE(certificates_end),
        CASE(versions_differ_for_an_hour),
        CASE(clocks_differ_beyond_the_time_of_a_call),
        CASE(a_group_is_behind_until_it_has_caught_up),
        CASE(lost_events_and_dead_letters_count_for_a_day),
        CASE(webhooks),
        CASE(routes_and_proxies),
        CASE(executions_and_queries),
        CASE(what_cannot_be_checked_is_not_green),
        CASE(an_open_platform),
        CASE(a_revoked_certificate_is_no_missing_right),
        CASE(a_process_says_that_it_is_denied),
        CASE(a_service_may_not_register),
        CASE(remembered_denials_of_services_warn),
        CASE(fuse_does_not_see_a_service_that_runs),
        CASE(actions_of_the_last_hour),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
