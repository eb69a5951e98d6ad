/* Resources, positions, loads, long tasks and limits. */
#include "consensus/version.h"
#include "drasi/indexes/tables.h"
#include "script.h"

#define VALUES "MATCH (n:N) RETURN n.v"
#define TOTAL  "MATCH (n:N) RETURN count(n), sum(n.v)"
#define LATE   "MATCH (n:N) WHERE drasi.trueFor(n.v >= 0, duration({seconds: 10})) RETURN count(n)"

#define expect_refusal(call, code, words)                                                          \
    do {                                                                                           \
        assert_int_equal(call, code);                                                              \
        assert_non_null(strstr((const char *)rig.refusal.data, words));                            \
    } while (0)

static const struct drs_subscription to_s = {.source = {(const uint8_t *)"s", 1}};

static struct drs_spec spec_of(const char *name, const char *text)
{
    return (struct drs_spec){DRS_KIND_QUERY, chassis_view_str(name), .text = chassis_view_str(text),
                             .subscriptions = {&to_s, 1}};
}

static struct drs_resource resource_of(const char *name)
{
    return rig_resource(&rig, DRS_KIND_QUERY, name);
}

static void apply(const char *name, const char *text)
{
    assert_int_equal(rig_query(&rig, name, text, NULL, 0), 0);
}

static void limit(uint64_t outbox_events, uint64_t steps_max)
{
    struct drs_spec spec = {DRS_KIND_CONTAINER, chassis_view_str("default"),
                            .outbox_events = outbox_events, .steps_max = steps_max};
    assert_int_equal(rig_apply(&rig, &spec, false), 0);
}

static int send(const struct drs_write *writes, size_t n, struct drs_position after)
{
    return rig_command(&rig, &drs_changes_layout,
                       &(struct drs_changes){to_s.source, 0, {writes, n}, .after = after});
}
static const struct drs_position anywhere;

static uint64_t records_in(const struct replica_table *table)
{
    return chassis_txn_count(rig_txn(&rig), table->number);
}

static void resources_are_applied_all_or_none(void **state)
{
    struct drs_word needed = {chassis_view_str("b")};
    struct drs_spec specs[] = {{DRS_KIND_REACTION, chassis_view_str("r"), .queries = {&needed, 1}},
                               spec_of("a", VALUES),
                               spec_of("b", VALUES " LIMIT 1")};
    struct drs_apply all = {.specs = {specs, 3}};
    expect_refusal(rig_command(&rig, &drs_apply_layout, &all), CHASSIS_INVALID_ARGUMENT,
                   "'b': 1:24");
    expect_refusal(rig_apply(&rig, specs, false), CHASSIS_FAILED_PRECONDITION, "'b'");
    assert_int_equal(records_in(&drs_table_resources), 1);
    specs[2] = spec_of("b", VALUES);
    assert_int_equal(rig_command(&rig, &drs_apply_layout, &all), 0);
    uint64_t changes = rig_agenda(&rig).resources;
    assert_int_equal(rig_command(&rig, &drs_apply_layout, &all), 0);
    assert_int_equal(rig_agenda(&rig).resources, changes);
    expect_refusal(rig_query(&rig, "a", TOTAL, NULL, 0), CHASSIS_ALREADY_EXISTS, "delete it first");
    expect_refusal(rig_delete(&rig, DRS_KIND_QUERY, "b", false), CHASSIS_FAILED_PRECONDITION,
                   "Reaction 'r'");

    struct drs_delivery read, d = {rig_resource(&rig, DRS_KIND_REACTION, "r").number,
                                   resource_of("b").number, .sequence = 3};
    assert_int_equal(rig_command(&rig, &drs_delivered_layout, &(struct drs_delivered){{&d, 1}}), 0);
    assert_int_equal(drs_read_delivery(rig_txn(&rig), d.reaction, d.query, &rig.arena, &read, NULL),
                     0);
    assert_int_equal(read.sequence, 3);
    assert_int_equal(rig_delete(&rig, DRS_KIND_QUERY, "b", true), 0);
    assert_int_equal(records_in(&drs_table_deliveries), 0);
}

static void a_query_stops_when_its_source_is_deleted_by_force(void **state)
{
    push_nodes(2);
    query("q", VALUES);
    expect_refusal(rig_delete(&rig, DRS_KIND_SOURCE, "s", false), CHASSIS_FAILED_PRECONDITION,
                   "'q'");
    assert_int_equal(rig_delete(&rig, DRS_KIND_SOURCE, "s", true), 0);
    rig_restart(&rig);
    rig_source(&rig, "s");
    push("a:N {'v': 9}");
    apply("q", VALUES);
    rig_settle(&rig);
    expect("q", "stopped | + (9) | - (0), - (1) | running");
}

static void a_change_counts_once_and_none_is_skipped(void **state)
{
    struct drs_write writes[] = {write_of("a:N {'v': 1}"), write_of("-a"),
                                 write_of("b:N {'v': 2}")};
    for (uint64_t i = 0; i < 3; i++) {
        writes[i].position = (struct drs_position){1, 5, i};
        writes[i].joined = false;
    }
    query("q", VALUES);
    assert_int_equal(send(writes + 2, 1, writes[1].position), CHASSIS_ABORTED);
    assert_int_equal(send(writes, 2, anywhere), 0);
    assert_int_equal(send(writes, 3, writes[0].position), CHASSIS_ABORTED);
    assert_int_equal(send(writes, 3, writes[1].position), 0);
    expect("q", "+ (1) | - (1) | + (2)");
}

static void one_bad_change_refuses_the_command(void **state)
{
    struct drs_write writes[] = {write_of("a:N"), write_of("b:N {'v': 'cut'}")};
    writes[1].change.len -= 3;
    expect_refusal(send(writes, 2, anywhere), CHASSIS_INVALID_ARGUMENT, "change 2");
    assert_int_equal(records_in(&drs_table_elements), 0);
}

static void an_element_does_not_grow_past_its_limit(void **state)
{
    struct drs_changed result;
    query("q", VALUES);
    push("a:N {'v': 1, 'x': '%040000d'}; a {'v': 2, 'y': '%040000d'}", 0, 0);
    assert_int_equal(record_decode(&drs_changed_layout, chassis_buf_view(&rig.refusal), &rig.arena,
                                   &result, NULL),
                     0);
    assert_int_equal(result.too_large.n, 1);
    expect("q", "+ (1)");
}

static void a_new_key_takes_over_the_properties(void **state)
{
    struct drs_write moved = write_of("b:N {'w': 3}");
    moved.old_id = chassis_view_str("a");
    push("a:N {'v': 1, 'w': 2}");
    query("q", "MATCH (n:N) RETURN elementId(n), n.v, n.w");
    assert_int_equal(send(&moved, 1, anywhere), 0);
    expect("q", "+ (b, 1, 3), - (a, 1, 2)");
}

static void a_load_reports_only_what_differs(void **state)
{
    struct drs_change rows[] = {change_of("n0:N {'v': 0}"), change_of("n1:N"),
                                change_of("x:N {'v': 7}")};
    push_nodes(3);
    query("q", "MATCH (n:N) RETURN n.v, drasi.changeDateTime(n).second");
    rig.now_ms += 5000;
    rig_load(&rig, "s", rows, 3);
    rig_settle(&rig);
    expect("q", "(1, 0) -> (null, 5), + (7, 5) | - (2, 0)");
}

static void a_new_query_waits_for_the_first_load(void **state)
{
    struct drs_spec source = {DRS_KIND_SOURCE, chassis_view_str("db"), .pushed = true,
                              .loads = true};
    struct drs_change row = change_of("a:N {'v': 1}");
    assert_int_equal(rig_apply(&rig, &source, false), 0);
    apply("q", VALUES);
    assert_false(rig_walk(&rig, 0));
    rig_load(&rig, "db", &row, 1);
    rig_settle(&rig);
    expect("q", "bootstrapStarted | bootstrapCompleted | running");
    expect_rows("q", "(1)");
}

static void a_truncation_spares_what_comes_after_it(void **state)
{
    struct drs_write writes[] = {write_of("early:N {'v': 1}"),
                                 {.truncate = chassis_view_str("N"), .joined = true},
                                 write_of("n2999:N"),
                                 write_of("late:N {'v': 5}")};
    push_nodes(3000);
    query("q", TOTAL);
    assert_int_equal(send(writes, 4, anywhere), 0);
    assert_in_range(records_in(&drs_table_elements), 1000, 2999);
    rig_settle(&rig);
    expect_rows("q", "(2, 5)");
    news_of("q");
    assert_int_equal(send(writes, 4, anywhere), 0); /* a small one is a single change set */
    assert_false(rig_walk(&rig, 0));
    expect("q", "none");
}

static void changes_during_a_bootstrap_count_once(void **state)
{
    push_nodes(10);
    apply("q", TOTAL);
    assert_true(rig_walk(&rig, 4));
    assert_false(rig_rows(&rig, "q").ready);
    push("n1 {'v': 101}; -n2; n8 {'v': 1008}; -n9");
    int added = 0;
    for (; rig_walk(&rig, 1); added++) { /* new nodes do not keep it from ending */
        push("a%d:N; b%d:N", added, added);
        rig_restart(&rig);
    }
    expect_rows("q", text_of("(%d, 1134)", 8 + 2 * added));
}

static void queries_share_a_pipeline_that_is_filled_in_steps(void **state)
{
    const char *text = "MATCH (m:M) RETURN sum(m.v)";
    push_nodes(10);
    rig.pipeline = "[{\"kind\": \"relabel\", \"name\": \"r\", \"labelMappings\": {\"N\": \"M\"}}]";
    apply("a", text);
    assert_true(rig_walk(&rig, 4));
    push("n1 {'v': 101}; -n2; n8 {'v': 1008}; -n9; x:N {'v': 10000}");
    query("b", text);
    expect_rows("a", "(11134)");
    assert_int_equal(records_in(&drs_table_elements), 18);
    assert_int_equal(rig_delete(&rig, DRS_KIND_QUERY, "a", false), 0);
    rig_settle(&rig);
    push("-x");
    expect("b", "(11134) -> (1134)");
}

static void a_costly_query_stops_alone_and_can_be_built_anew(void **state)
{
    const char *costly = "MATCH (n:N) UNWIND range(1, n.v) AS i RETURN elementId(n), count(i)";
    limit(0, 1000);
    push_nodes(4);
    query("costly", costly);
    query("cheap", TOTAL);
    push("n1 {'v': 5000}; -n2");
    expect("cheap", "(4, 6) -> (3, 5003)");
    expect("costly", "stopped");
    assert_int_equal(resource_of("costly").state, DRS_STATE_TERMINAL_ERROR);
    rig_settle(&rig);
    expect_rows("costly", "(n1, 1), (n2, 2), (n3, 3)");
    limit(0, 0);
    apply("costly", costly);
    rig_settle(&rig);
    expect("costly", "(n1, 1) -> (n1, 5000) | - (n2, 2) | running");
}

static void a_query_stops_at_its_memory_limit(void **state)
{
    query("q", "MATCH (n:N) UNWIND range(1, 5000) AS i RETURN n.v");
    push("a:N {'v': '%060000d'}", 0);
    expect("q", "stopped");
    expect_rows("q", "");
    assert_non_null(strstr(text_of("%.*s", CHASSIS_VIEW_ARG(resource_of("q").error)), "64 MiB"));
}

static void a_bootstrap_may_cost_more_than_a_change_set(void **state)
{
    push_nodes(300);
    limit(0, 100);
    query("q", TOTAL);
    expect_rows("q", "(300, 44850)");
}

static void an_upgrade_keeps_history_and_sends_nothing(void **state)
{
    const char *rising = "MATCH (n:N) RETURN drasi.previousValue(sum(n.v)) AS before";
    push_nodes(5);
    query("late", LATE);
    query("rising", rising);
    rig.now_ms += 6000;
    push("n0 {'v': 100}");
    rig.version = 2;
    apply("late", LATE);
    apply("rising", rising);
    assert_true(rig_walk(&rig, 2) && rig_walk(&rig, 2));
    assert_int_equal(resource_of("late").engine, 1);
    push("n4 {'v': 5}");
    while (rig_walk(&rig, 1)) {
        rig_restart(&rig);
    }
    assert_int_equal(resource_of("late").engine, 2);
    assert_int_equal(rig_agenda(&rig).timers, 5);
    rig.now_ms += 4000;
    rig_settle(&rig);
    expect("late", "(0) -> (5)");
    expect("rising", "(null) -> (10) | (10) -> (110)");
}

static void no_change_overtakes_a_timer(void **state)
{
    query("q", LATE);
    push_nodes(1);
    int64_t due_ms = rig.now_ms + 10000;
    assert_int_equal(rig_agenda(&rig).tick_ms, due_ms);
    rig.now_ms += 60000;
    push("-n0");
    expect("q", "(0) -> (1) | (1) -> (0)");
    assert_int_equal(rig_events(&rig, "q", 3).items[0].time_ms, due_ms);
    rig.now_ms -= 30000; /* a leader whose clock is behind */
    push_nodes(1);
    assert_int_equal(rig_agenda(&rig).tick_ms, due_ms + 60000);
}

static void tick(void)
{
    assert_int_equal(rig_command(&rig, &drs_tick_layout, &(struct drs_tick){0}), 0);
}

static void a_jump_in_doubt_runs_no_timer(void **state)
{
    query("q", LATE);
    push_nodes(1);
    int64_t true_ms = rig.now_ms;
    rig.now_ms += 86400000;
    rig.in_doubt = true;
    tick();
    expect_rows("q", "(0)");
    rig.now_ms = true_ms + 10000;
    rig.in_doubt = false;
    tick();
    expect_rows("q", "(1)");
}

static void a_change_under_a_held_clock_has_the_present_time(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    query("door", "MATCH (d:D) WHERE drasi.trueFor(d.open, duration('PT1H')) RETURN elementId(d)");
    query("silent", "MATCH (d:D) WHERE drasi.changeDateTime(d) < datetime.realtime() - "
                    "duration('PT15M') RETURN elementId(d)");
    push("old:D {'open': true}; new:D {'open': false}");
    rig.now_ms += 8 * 86400000LL;
    rig.in_doubt = true;
    push("new {'open': true}");
    tick();
    expect_rows("door", "");
    rig.now_ms += 600000;
    rig.in_doubt = false;
    tick();
    expect_rows("door", "(old)");
    expect_rows("silent", "(old)");
    rig.now_ms += 3000000;
    tick();
    expect_rows("door", "(new), (old)");
}

static void changes_count_from_the_return_of_a_held_clock(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    rig.level = VERSION_LEVEL_TIME;
    query("q", LATE);
    int64_t true_ms = rig.now_ms;
    rig.now_ms += 86400000;
    rig.in_doubt = true;
    push_nodes(1);
    rig.now_ms = true_ms + 1000;
    rig.in_doubt = false;
    assert_true(drs_clock_is_ahead(rig_agenda(&rig).reached_ms, rig.now_ms, false));
    tick();
    rig_settle(&rig);
    expect_rows("q", "(0)");
    rig.now_ms += 10000;
    rig_settle(&rig);
    expect_rows("q", "(1)");
}

static void a_clock_that_was_ahead_returns(void **state)
{
    query("q", LATE);
    push_nodes(1);
    int64_t true_ms = rig.now_ms;
    rig.now_ms += 86400000;
    tick();
    rig.now_ms = true_ms;
    tick();
    assert_int_equal(rig_agenda(&rig).clock_ms, true_ms + 86400000); /* as in earlier builds */
    rig.level = VERSION_LEVEL_TIME;
    tick();
    rig_settle(&rig);
    expect_rows("q", "(0)");
    assert_int_not_equal(rig_resource(&rig, DRS_KIND_QUERY, "q").warnings.len, 0);
    rig.now_ms += 10000;
    rig_settle(&rig);
    expect_rows("q", "(1)");
}

static void a_command_runs_ten_thousand_timers(void **state)
{
    push_nodes(10500);
    query("q", LATE);
    rig.now_ms += 60000;
    assert_int_equal(rig_command(&rig, &drs_tick_layout, &(struct drs_tick){0}), 0);
    assert_int_equal(rig_events(&rig, "q", 3).n, 10);
    expect_rows("q", "(10000)");
    rig_settle(&rig);
    expect_rows("q", "(10500)");
}

static void a_tried_query_goes_unless_it_is_renewed(void **state)
{
    struct drs_spec spec;
    for (int i = DRS_TRIES_MAX; i >= 0; i--) {
        spec = spec_of(text_of("t%d", i), LATE);
        spec.temporary = true;
        assert_int_equal(rig_apply(&rig, &spec, false), i > 0 ? 0 : CHASSIS_RESOURCE_EXHAUSTED);
    }
    rig_settle(&rig);
    rig.now_ms += 20000;
    push_nodes(3); /* their timers are due when the queries expire */
    spec.name = chassis_view_str("t1");
    assert_int_equal(rig_apply(&rig, &spec, false), 0);
    rig.now_ms += 20000;
    rig_settle(&rig);
    assert_int_equal(records_in(&drs_table_resources), 2);
    expect_rows("t1", "(3)");
}

static void the_outbox_keeps_the_newest_events(void **state)
{
    struct drs_events events;
    query("q", VALUES);
    limit(2, 0);
    push_nodes(1);
    assert_int_equal(
        drs_read_events(rig_txn(&rig), resource_of("q").number, 1, 9, &rig.arena, &events, NULL),
        CHASSIS_OUT_OF_RANGE);
    assert_int_equal(rig_events(&rig, "q", 2).n, 2);
    assert_int_equal(records_in(&drs_table_events), 2);
}

/* The sizes are below and above what a batch of events holds. The teardown checks the counted bytes. */
static void one_command_fills_and_trims_several_outboxes(void **state)
{
    enum { SETS = 900 };
    static const uint64_t sizes[] = {1, 7, 500, 1000};
    struct drs_write writes[SETS];
    uint64_t sequence = 3;
    query("p", VALUES);
    query("q", TOTAL);
    for (int i = 0; i < SETS; i++) {
        writes[i] = write_of(text_of("a:N {'v': %d}", i));
        writes[i].joined = false;
    }
    for (const uint64_t *size = sizes; size < sizes + sizeof sizes / sizeof *sizes; size++) {
        limit(*size, 0);
        assert_int_equal(send(writes, SETS, anywhere), 0);
        sequence += SETS;
        assert_int_equal(records_in(&drs_table_events), 2 * *size);
        assert_int_equal(rig_events(&rig, "p", sequence - *size).n, *size);
        assert_int_equal(rig_events(&rig, "q", sequence - *size).n, *size);
    }
}

static void outboxes_and_queries_stay_within_the_store(void **state)
{
    assert_int_equal(rig_command(&rig, &drs_tick_layout, &(struct drs_tick){.store_size = 1 << 20}),
                     0);
    query("large", "MATCH (n:N) RETURN n.v, n.text");
    query("small", VALUES);
    for (int i = 0; i < 100; i++) {
        push("a:N {'v': %d, 'text': '%020000d'}", i, 0);
    }
    assert_int_equal(rig_events(&rig, "small", 3).n, 100);
    assert_in_range(records_in(&drs_table_events), 105, 110);
    assert_int_equal(resource_of("large").state, DRS_STATE_RUNNING);
    for (int i = 0; i < 30; i++) {
        push("n%d:N {'text': '%020000d'}", i, 0);
    }
    assert_true(chassis_view_starts_with(resource_of("large").error,
                                         chassis_view_str("the store is full")));
    assert_int_equal(rig_rows(&rig, "small").n, 31);
}

static void a_node_with_other_events_notices(void **state)
{
    for (int differs = 0; differs < 2; differs++) {
        struct rig nodes[2];
        for (int k = 0; k < 2; k++) {
            rig_init(&nodes[k], NULL);
            rig_source(&nodes[k], "s");
            assert_int_equal(rig_query(&nodes[k], "q", VALUES, NULL, 0), 0);
            rig_settle(&nodes[k]);
            for (int i = 0; i < 1000; i++) {
                struct drs_change c =
                    change_of(text_of("a:N {'v': %d}", i == 5 && k && differs ? -1 : i));
                assert_int_equal(rig_changes(&nodes[k], "s", &c, 1), 0);
            }
        }
        struct drs_agenda agenda = rig_agenda(&nodes[0]);
        assert_true(agenda.tick_ms <= nodes[0].now_ms);
        for (int k = 0; k < 2; k++) {
            assert_int_equal(rig_command(&nodes[k], &drs_tick_layout, &agenda.tick), 0);
            assert_int_equal(nodes[k].diverged, k && differs);
            assert_int_equal(rig_agenda(&nodes[k]).tick_ms, INT64_MAX);
            rig_fini(&nodes[k]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCRIPT_TEST(resources_are_applied_all_or_none),
        SCRIPT_TEST(a_query_stops_when_its_source_is_deleted_by_force),
        SCRIPT_TEST(a_change_counts_once_and_none_is_skipped),
        SCRIPT_TEST(one_bad_change_refuses_the_command),
        SCRIPT_TEST(an_element_does_not_grow_past_its_limit),
        SCRIPT_TEST(a_new_key_takes_over_the_properties),
        SCRIPT_TEST(a_load_reports_only_what_differs),
        SCRIPT_TEST(a_new_query_waits_for_the_first_load),
        SCRIPT_TEST(a_truncation_spares_what_comes_after_it),
        SCRIPT_TEST(changes_during_a_bootstrap_count_once),
        SCRIPT_TEST(queries_share_a_pipeline_that_is_filled_in_steps),
        SCRIPT_TEST(a_costly_query_stops_alone_and_can_be_built_anew),
        SCRIPT_TEST(a_query_stops_at_its_memory_limit),
        SCRIPT_TEST(a_bootstrap_may_cost_more_than_a_change_set),
        SCRIPT_TEST(an_upgrade_keeps_history_and_sends_nothing),
        SCRIPT_TEST(no_change_overtakes_a_timer),
        SCRIPT_TEST(a_jump_in_doubt_runs_no_timer),
        SCRIPT_TEST(a_change_under_a_held_clock_has_the_present_time),
        SCRIPT_TEST(changes_count_from_the_return_of_a_held_clock),
        SCRIPT_TEST(a_clock_that_was_ahead_returns),
        SCRIPT_TEST(a_command_runs_ten_thousand_timers),
        SCRIPT_TEST(a_tried_query_goes_unless_it_is_renewed),
        SCRIPT_TEST(the_outbox_keeps_the_newest_events),
        SCRIPT_TEST(one_command_fills_and_trims_several_outboxes),
        SCRIPT_TEST(outboxes_and_queries_stay_within_the_store),
        SCRIPT_TEST(a_node_with_other_events_notices),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
