/* Work that has stopped is a finding, and a finding names its cause once. */
#include "world.h"

static void add_catalyst(void)
{
    memcpy(w.other_nodes, w.nodes, sizeof w.nodes);
    for (int i = 0; i < 3; i++) {
        w.other_nodes[i].address = test_printf("h%d:2220", i + 1);
    }
    w.clusters[w.facts.n_clusters++] = (struct survey_cluster){"catalyst", "n1", w.other_nodes, 3};
}

static void degrade(struct survey_process *p, unsigned causes)
{
    p->problems = "a check fails";
    p->causes = causes;
}

static void a_node_that_runs_is_not_told_to_start(void **state)
{
    w.nodes[2].connected = false;
    w.p[B3].not_ready = true;
    w.nodes[2].presence = SURVEY_RUNS;
    assert_found("!node-down/blueprint/n3");
    assert_contains(report.findings[0].advice, "check the network");
    w.nodes[2].presence = SURVEY_EMPTY;
    assert_found("!node-down/blueprint/n3");
    assert_contains(report.findings[0].text, "has lost its data");
    w.nodes[2].other_cluster = "51d5";
    assert_found("!node-down/blueprint/n3");
    assert_contains(report.findings[0].text, "two clusters");
    assert_contains(report.findings[0].reason, "51d5");
    w.nodes[2].presence = SURVEY_WAITS;
    w.nodes[2].problems = "it waits for room";
    assert_found("!node-waits/blueprint/n3");
    assert_string_equal(report.findings[0].reason, "it waits for room");
}

static void fuse_is_missed_on_a_machine(void **state)
{
    add("fuse", "f0", "elsewhere:18000");
    assert_found("");
    add("fuse", "f1", "h1:18000");
    assert_found("service-missing/fuse");
    assert_contains(report.findings[0].text, "n2, n3");
    w.nodes[1].learner = true;
    expire(add("fuse", "f3", "h3:18000"), S);
    assert_found("instance-down/fuse/f3");
}

static void a_full_disk_is_one_finding(void **state)
{
    add_catalyst();
    w.nodes[1].disk_free_bytes = 150 * MIB;
    w.other_nodes[1].disk_free_bytes = MIB;
    w.p[B2].not_ready = true;
    degrade(&w.p[B2], SURVEY_CAUSE_DISK);
    degrade(&w.p[SHOP2], SURVEY_CAUSE_DISK);
    assert_found("!disk-full/blueprint/n2");
    assert_contains(report.findings[0].text, "h2 (blueprint, catalyst)");
    degrade(&w.p[SHOP1], SURVEY_CAUSE_DISK);
    degrade(&w.p[SHOP2], SURVEY_CAUSE_DISK | SURVEY_CAUSE_OWN);
    assert_found("!disk-full/blueprint/n2 instance-degraded/shop/p1 instance-degraded/shop/p2");
}

static void a_wrong_clock_is_told_once_for_each_machine(void **state)
{
    degrade(&w.p[SHOP1], SURVEY_CAUSE_CLOCK);
    degrade(&w.p[SHOP2], SURVEY_CAUSE_CLOCK);
    assert_found("instance-degraded/shop/p1 instance-degraded/shop/p2");
    w.p[SHOP2].address = "h1:81";
    assert_found("instance-degraded/shop/p1");
    w.p[SHOP2].problems = "another check fails";
    assert_found("instance-degraded/shop/p1 instance-degraded/shop/p2");
}

static void a_broken_link_is_one_finding(void **state)
{
    w.nodes[2].unreachable = 1 << 1;
    add_catalyst();
    w.p[SHOP2].ejections = &(struct survey_ejection){"catalyst", "h3:2220", "it is silent"};
    w.p[SHOP2].n_ejections = 1;
    assert_found("link-down/n2/n3");
    assert_contains(report.findings[0].reason, "blueprint, catalyst");
    w.p[SHOP2].address = "h1:81";
    assert_found("ejected/shop/h3:2220 link-down/n2/n3");
}

static void an_outage_is_not_told_again_by_those_who_depend_on_it(void **state)
{
    add_catalyst();
    degrade(&w.p[SHOP1], SURVEY_CAUSE_BLUEPRINT);
    degrade(&w.p[SHOP2], SURVEY_CAUSE_CATALYST);
    assert_found("instance-degraded/shop/p1 instance-degraded/shop/p2");
    w.clusters[0].leader = "";
    assert_found("!no-leader/blueprint instance-degraded/shop/p2");
    w.facts.n_clusters = 1;
    assert_found("!no-leader/blueprint instance-degraded/shop/p2");
    silence(add("catalyst", "c1", "h1:2220"));
    assert_found("!no-leader/blueprint !service-down/catalyst");
}

static void instances_have_their_own_files(void **state)
{
    struct survey_file files[] = {{"main", "a"}, {"main", "a"}};
    w.p[SHOP1].files = &files[0];
    w.p[SHOP2].files = &files[1];
    w.p[SHOP1].n_files = w.p[SHOP2].n_files = 1;
    assert_found("");
    files[1].id = "b";
    assert_found("databases-differ/shop");
    expire(&w.p[SHOP2], S);
    assert_found("instance-down/shop/p2");
}

static void jobs_wait(void **state)
{
    struct survey_queue q = {.extension = "t/pdf", .queued = 1, .oldest_ns = 59 * S};
    w.facts.queues = &q;
    w.facts.n_queues = 1;
    assert_found("");
    q.oldest_ns = 60 * S;
    assert_found("executions-wait/t/pdf");
    assert_contains(report.findings[0].advice, "token");
    const struct survey_queue excused[] = {{.running = 1}, {.limited = true}, {.paused = true}};
    const char *const advice[] = {"more agents", "A limit", "is paused"};
    for (size_t i = 0; i < TEST_COUNT(excused); i++) {
        q = excused[i];
        q.extension = "t/pdf";
        q.queued = 1;
        q.oldest_ns = HOUR - S;
        assert_found("");
        q.oldest_ns = HOUR;
        assert_found("executions-wait/t/pdf");
        assert_contains(report.findings[0].advice, advice[i]);
    }
}

static void a_token_ends(void **state)
{
    struct survey_token token = {"id", "", NOW + 14 * DAY};
    w.facts.tokens = &token;
    w.facts.n_tokens = 1;
    assert_found("");
    token.end_ns -= DAY;
    assert_found("token-ends/id");
    assert_contains(report.findings[0].text, "in 13 days");
}

static void an_access_token_or_an_issued_certificate_ends(void **state)
{
    struct survey_expiry e = {SURVEY_ACCESS_TOKEN, "shop", "blueprint", "", NOW + 14 * DAY};
    w.facts.expiries = &e;
    w.facts.n_expiries = 1;
    assert_found("");
    e.end_ns -= DAY;
    assert_found("access-token-ends/shop");
    assert_contains(report.findings[0].text, "in 13 days");
    e.end_ns = NOW - 7 * DAY;
    assert_found("access-token-ends/shop");
    assert_contains(report.findings[0].text, "has expired");
    e.end_ns -= S;
    assert_found("");
    e = (struct survey_expiry){SURVEY_ISSUED, "app", "blueprint", "h1", NOW + 13 * DAY};
    assert_found("issued-ends/app/h1");
    e.end_ns = NOW;
    assert_found("");
}

static void backups_are_old_or_fail(void **state)
{
    struct survey_backup b[] = {{"n1", "", .since_ns = NOW - 2 * DAY, .period_ns = DAY},
                                {"n2", "no room", .since_ns = NOW, .period_ns = DAY}};
    w.facts.backups = b;
    w.facts.n_backups = 2;
    assert_found("");
    b[0].since_ns -= HOUR;
    assert_found("backup-old");
    b[0].made_ns = NOW - 2 * DAY;
    assert_found("");
    b[0].made_ns -= DAY;
    b[1].made_ns = NOW + 100 * DAY; /* under a wrong clock */
    assert_found("backup-old");
    assert_contains(report.findings[0].text, "3 days old");
    b[0].period_ns = 7 * DAY;
    b[1].failed_ns = NOW - DAY;
    assert_found("backup-failed/n2");
    assert_string_equal(report.findings[0].reason, "no room");
    b[1].failed_ns = NOW - 3 * DAY;
    assert_found("");
}

static void a_service_is_in_no_recent_backup(void **state)
{
    char name[] = "notes", *saved[] = {name};
    struct survey_backup b[] = {
        {"n1", "", .made_ns = NOW - HOUR, .period_ns = DAY},
        {"n2", "", .made_ns = NOW - HOUR, .period_ns = DAY, .services = saved}};
    struct survey_placement m[] = {{"n1", "", .switched = true}, {"n2", "", .switched = true}};
    struct survey_deployment d = {
        .service = name, .registered_name = "", .machines = m, .n_machines = 2, .done_ns = NOW};
    w.facts.backups = b;
    w.facts.n_backups = 2;
    w.facts.deployments = &d;
    w.facts.n_deployments = 1;
    assert_found("");
    d.done_ns = NOW - DAY;
    assert_found("backup-lacks/notes");
    b[1].n_services = 1;
    assert_found("");
    b[1].warnings = &(struct survey_backup_warning){"notes", "a consistent copy"};
    b[1].n_warnings = 1;
    assert_found("backup-lacks/notes");
    assert_string_equal(report.findings[0].reason, "it lacks a consistent copy");
    b[1].n_warnings = 0;
    m[0].has_data = true;
    assert_found("backup-lacks/notes");
    m[0].has_data = false;
    b[0].copied_ns = b[0].made_ns;
    assert_found("backup-lacks/notes");
    b[1].copied_ns = b[1].made_ns;
    assert_found("");
    b[1].made_ns = NOW - 3 * DAY;
    assert_found("backup-lacks/notes");
}

static void the_copies_of_archives_have_stopped(void **state)
{
    struct survey_backup b[] = {{"gone", "", .made_ns = NOW - DAY, .period_ns = DAY},
                                {"n1", "", .made_ns = NOW - HOUR, .period_ns = DAY}};
    w.facts.backups = b;
    w.facts.n_backups = 2;
    assert_found("");
    b[0].copied_ns = b[0].made_ns;
    assert_found("backup-not-copied");
    b[1].failed_ns = NOW;
    assert_found("backup-failed/n1");
    b[1].failed_ns = 0;
    b[1].copied_ns = b[1].made_ns;
    assert_found("");
}

static void a_job_that_has_ended_is_no_instance(void **state)
{
    w.p[SHOP1].job = w.p[SHOP2].job = true;
    expire(&w.p[SHOP1], S);
    w.p[SHOP2].registration = SURVEY_UNHEALTHY;
    assert_found("instance-down/shop/p2");
    assert_int_equal(report.services[1].n_instances, 1);
}

static void sources_fail_or_drop_changes(void **state)
{
    struct survey_connector c = {"source", "bills", true, "no connection", false};
    w.facts.dead_change_ns = NOW - DAY;
    assert_found("");
    w.facts.dead_change_ns = NOW - HOUR;
    w.facts.connectors = &c;
    w.facts.n_connectors = 1;
    degrade(&w.p[SHOP1], SURVEY_CAUSE_CONNECTOR);
    assert_found("dead-changes source-failing/bills");
    c.failing = false;
    assert_found("instance-degraded/shop/p1 source-incident/bills");
    c.is_debezium = true;
    assert_found("instance-degraded/shop/p1 source-incident/bills");
    assert_contains(report.findings[1].advice, "snapshot.mode=always");
    c.reason = "its key is no JSON: set key.converter, and only then take a snapshot";
    assert_found("instance-degraded/shop/p1 source-incident/bills");
    assert_contains(report.findings[1].advice, "First correct what the reason names");
}

static void timers_that_wait_for_a_failing_source_are_one_finding(void **state)
{
    struct survey_connector c = {"source", "bills", true, "no connection", false};
    w.facts.connectors = &c;
    w.facts.n_connectors = 1;
    w.clusters[w.facts.n_clusters++] = (struct survey_cluster){"drasi", "n2", w.nodes, 3};
    struct survey_process *p = add("drasi", "d1", "h1:2224");
    degrade(p, SURVEY_CAUSE_CONNECTOR | SURVEY_CAUSE_TIMERS);
    p->problems = "timers: timers have waited 90 s for the source 'bills': see dctl sources get";
    assert_found("source-failing/bills");
    assert_string_equal(report.findings[0].text,
                        "Source bills is failing on the leader n2, and timers wait for it");
    c.name = "other";
    assert_found("instance-degraded/drasi/d1 source-failing/other");
}

static void an_avoided_address_is_one_finding_once_it_has_lasted(void **state)
{
    w.p[B1].ejections = w.p[SHOP1].ejections = &(struct survey_ejection){"shop", "h2:80", "silent"};
    w.p[B1].n_ejections = w.p[SHOP1].n_ejections = 1;
    assert_found("ejected/blueprint/h2:80 ejected/shop/h2:80");
    assert_int_equal(survey_fold(&report, test_arena()).n_findings, 1);
    w.p[B1].started_ns = NOW - 15 * S;
    assert_found("ejected/shop/h2:80");
    w.p[SHOP2].joined_ns = NOW - 15 * S;
    assert_found("");
}

static void a_stream_has_no_limit(void **state)
{
    struct survey_stream streams[] = {{"blueprint", 0, true}, {"orders", 499 * MIB, false}};
    add_catalyst();
    w.facts.unlimited_streams = streams;
    w.facts.n_unlimited_streams = 2;
    assert_found("stream-unlimited/blueprint");
    streams[1].bytes = 500 * MIB;
    assert_found("stream-unlimited/blueprint stream-unlimited/orders");
}

static void a_webhook_needs_no_consumers(void **state)
{
    w.group.pushes = true;
    w.group.oldest_ns = NOW - HOUR;
    assert_found("group-behind/orders/billing");
    assert_contains(report.findings[0].advice, "webhook");
    w.group.push = SURVEY_PUSH_UNVERIFIED;
    assert_found("webhook/orders/billing");
}

static void a_group_that_waits_for_leases_needs_no_consumers(void **state)
{
    w.group.oldest_ns = NOW - HOUR;
    w.group.leased_keys = 2;
    assert_found("group-behind/orders/billing");
    assert_contains(report.findings[0].reason, "leases hold back 2 keys");
    w.group.missing_members = 1;
    assert_found("group-behind/orders/billing");
    assert_contains(report.findings[0].reason, "waits for 1 former member");
    assert_contains(report.findings[0].advice, "ack wait");
}

static void trust_is_not_yet_taken_back(void **state)
{
    struct survey_removal removals[] = {{w.nodes[0].name, .under_way = true},
                                        {"gone", .under_way = true}};
    w.facts.removals = removals;
    w.facts.n_removals = 2;
    assert_found("machine-removed/gone");
    assert_string_equal(report.findings[0].command, "dctl machine remove gone");
    removals[1] = (struct survey_removal){"gone", .revoked = true};
    w.facts.rotation_ns = NOW - HOUR;
    assert_found("machine-removed/gone rotation-unfinished");
    assert_string_equal(report.findings[0].command, "dctl machine rotate");
}

#define CASE(name) cmocka_unit_test_setup(name, well)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(a_node_that_runs_is_not_told_to_start),
        CASE(fuse_is_missed_on_a_machine),
        CASE(a_full_disk_is_one_finding),
        CASE(a_wrong_clock_is_told_once_for_each_machine),
        CASE(a_broken_link_is_one_finding),
        CASE(an_outage_is_not_told_again_by_those_who_depend_on_it),
        CASE(instances_have_their_own_files),
        CASE(jobs_wait),
        CASE(a_token_ends),
        CASE(an_access_token_or_an_issued_certificate_ends),
        CASE(backups_are_old_or_fail),
        CASE(a_service_is_in_no_recent_backup),
        CASE(the_copies_of_archives_have_stopped),
        CASE(a_job_that_has_ended_is_no_instance),
        CASE(sources_fail_or_drop_changes),
        CASE(timers_that_wait_for_a_failing_source_are_one_finding),
        CASE(an_avoided_address_is_one_finding_once_it_has_lasted),
        CASE(a_stream_has_no_limit),
        CASE(a_webhook_needs_no_consumers),
        CASE(a_group_that_waits_for_leases_needs_no_consumers),
        CASE(trust_is_not_yet_taken_back),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
