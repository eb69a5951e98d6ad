/* Timers that wait for their sources. */
#include "drasi/machine/delays.h"
#include "drasi/machine/merge.h"
#include "timers.h"

static void send(struct drs_changes command)
{
    command.source = chassis_view_str("db");
    command.number = rig_resource(&rig, DRS_KIND_SOURCE, "db").number;
    assert_int_equal(rig_command(&rig, &drs_changes_layout, &command), 0);
    rig_settle(&rig);
}

static void from_db(const char *change)
{
    struct drs_write write = write_of(change);
    send((struct drs_changes){.writes = {&write, 1}});
}

static void db_catches_up(void)
{
    send((struct drs_changes){.watermark_ms = rig.now_ms});
}

static void add_db(void)
{
    struct drs_spec spec = {DRS_KIND_SOURCE, .name = chassis_view_str("db")};
    assert_int_equal(rig_apply(&rig, &spec, false), 0);
    if (rig.version >= DRS_ENGINE_WATERMARKS) {
        db_catches_up();
    }
}

static const char *delays(void)
{
    struct drs_delays found;
    assert_int_equal(drs_read_delays(rig_txn(&rig), 0, rig.now_ms, &rig.arena, &found, NULL), 0);
    return found.n == 1 ? text_of("%.*s %d", CHASSIS_VIEW_ARG(found.items->source),
                                  (int)found.items->seconds)
                        : text_of("%zu", found.n);
}

static struct drs_query_progress progress_of(const char *name)
{
    struct drs_query_progress progress;
    uint64_t number = rig_resource(&rig, DRS_KIND_QUERY, name).number;
    assert_int_equal(drs_read_query(rig_txn(&rig), number, &progress, NULL), 0);
    return progress;
}

static void a_slow_source_holds_only_the_timers_of_its_queries(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    query("own", UNPAID);
    add_db();
    query("both", UNPAID ", o.n");
    push("a:O {'open': true}; b:O {'open': true}");
    pass(55000);
    expect_rows("own", "(a), (b)");
    assert_string_equal(delays(), "db 40");
    push("a {'n': 1}; b {'open': false}");
    expect("both", "none");
    db_catches_up();
    expect_rows("both", "(a, 1)");
    assert_string_equal(delays(), "0");
    push("c:O {'open': true}");
    pass(20000); /* its parked timer must go with the query */
}

static void a_source_of_another_kind_frees_the_timers(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    query("q", UNPAID);
    push("a:O {'open': true}");
    pass(20000);
    expect("q", "none");
    rig_source(&rig, "db");
    pass(0);
    expect("q", "+ (a)");
}

static void the_longest_wait_ends_without_the_source(void **state)
{
    struct drs_subscription db = {.source = chassis_view_str("db")};
    struct drs_spec spec = {DRS_KIND_QUERY,
                            chassis_view_str("q"),
                            .text = chassis_view_str(UNPAID),
                            .subscriptions = {&db, 1},
                            .limits_wait = true,
                            .wait_max_ms = 60000};
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    assert_int_equal(rig_apply(&rig, &spec, false), 0);
    from_db("a:O {'open': true}");
    pass(74999);
    assert_int_equal(rig_rows(&rig, "q").n, 0);
    pass(1);
    expect_rows("q", "(a)");
}

static void more_timers_than_a_command_takes_wait_and_run(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    query("q", "MATCH (n:N) WHERE drasi.trueFor(true, duration('PT1S')) RETURN count(n)");
    push_nodes(10500);
    pass(1000);
    expect_rows("q", "(0)");
    db_catches_up();
    expect_rows("q", "(10500)");
}

static void a_bootstrap_waits_briefly_and_then_takes_the_time_of_its_data(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    from_db("a:O {'open': true}");
    pass(20000);
    assert_int_equal(rig_query(&rig, "stale", UNPAID, NULL, 0), 0);
    pass(DRS_GRACE_MS - 1);
    assert_false(rig_rows(&rig, "stale").ready);
    pass(1);
    assert_true(rig_rows(&rig, "stale").ready && rig_rows(&rig, "stale").n == 0);
    assert_int_equal(rig_query(&rig, "fresh", UNPAID, NULL, 0), 0);
    db_catches_up();
    expect_rows("stale", "(a)");
    expect_rows("fresh", "(a)");
    pass(DRS_GRACE_MS);
}

static void senders_deliver_first_after_an_outage(void **state)
{
    const struct drs_tick resumed = {.resumed = true};
    rig.version = DRS_ENGINE_NEWEST;
    query("q", UNPAID);
    push("a:O {'open': true}; b:O {'open': true}");
    rig.now_ms += 14000;
    assert_int_equal(rig_command(&rig, &drs_tick_layout, &resumed), 0);
    pass(1000);
    pass(DRS_GRACE_MS - 1001);
    push("a {'open': false}");
    expect("q", "none");
    assert_int_equal(progress_of("q").dropped_timers, 0); /* the grace period has done its work */
    pass(1);
    expect("q", "+ (b)");

    push("c:O {'open': true}");
    rig.now_ms += 60000;
    push("c {'open': false}"); /* before the new leader's tick */
    pass(DRS_GRACE_MS);
    expect("q", "none");
}

/* A change of an ordered log, or without one its watermark. The log has resumed at `resumed_ms`. */
static void from_log(const char *text, int64_t resumed_ms)
{
    struct drs_write write = text != NULL ? write_of(text) : (struct drs_write){0};
    write.logged_ms = rig.now_ms;
    send((struct drs_changes){.writes = {&write, text != NULL},
                              .ordered = true,
                              .watermark_ms = text == NULL ? rig.now_ms : 0,
                              .resumed_ms = resumed_ms,
                              .grace_ms = resumed_ms != 0 ? 60000 : 0});
}

static void only_the_timers_of_an_outage_wait_for_its_grace_period(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    query("q", UNPAID ", o.n");
    query("due", "MATCH (o:O) WHERE o.due < datetime.realtime().epochMillis RETURN elementId(o)");
    from_log("paid:O {'open': true}", 0);
    from_log("unpaid:O {'open': true}", 0);
    pass(20000);
    const int64_t resumed_ms = rig.now_ms;
    from_log("later:O {'open': true}", resumed_ms);
    pass(1000);
    from_log("paid {'n': 1}", resumed_ms); /* these three have waited at their senders */
    from_log(text_of("averted:O {'due': %lld}", resumed_ms - 5000LL), resumed_ms);
    from_log(text_of("missed:O {'due': %lld}", resumed_ms + 500LL), resumed_ms);
    pass(14000);
    from_log(NULL, resumed_ms);
    expect("q", "+ (later, null)");
    assert_int_equal(rig_query(&rig, "q", UNPAID ", o.n", NULL, 0), 0); /* an upgrade */
    assert_int_equal(rig_query(&rig, "new", UNPAID, NULL, 0), 0);
    from_log(NULL, resumed_ms);
    rig_restart(&rig);
    pass(30000);
    from_log("paid {'open': false}", resumed_ms);
    from_log("averted {'due': null}", resumed_ms);
    from_log(NULL, resumed_ms);
    expect("q", "none");
    expect_rows("new", "(later)");
    pass(15000);
    from_log(NULL, resumed_ms);
    expect("q", "+ (unpaid, null)");
    expect("due", "+ (missed)");
    assert_int_equal(progress_of("q").dropped_timers + progress_of("due").dropped_timers, 0);
}

/* Returns how many seconds a new change waits for `db`, which is 10 minutes behind and reads its log at
 * this speed. */
static int wait_for_turn(int speed)
{
    int64_t watermark_ms = rig.now_ms;
    db_catches_up();
    pass(600000);
    const int64_t logged_ms = rig.now_ms;
    struct drs_merge merge = {logged_ms, .n_peers = 1};
    merge.peers[0].source = rig_resource(&rig, DRS_KIND_SOURCE, "db").number;
    merge.peers[0].timeout_ms = DRS_MERGE_TIMEOUT_MS;
    int seconds = 0;
    for (; !drs_merge_allows(&merge, logged_ms); seconds += 5) {
        pass(5000);
        send((struct drs_changes){.watermark_ms = watermark_ms += speed * 5000LL});
        assert_int_equal(drs_merge_poll(&merge, rig_txn(&rig), logged_ms, rig.now_ms, NULL), 0);
    }
    if (speed == 1) { /* the changes that have come meanwhile must not wait again */
        assert_false(drs_merge_needs_round(&merge, logged_ms + 1000, rig.now_ms));
    }
    return seconds;
}

static void a_merge_waits_only_for_a_source_that_catches_up(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    assert_int_equal(wait_for_turn(1), 35); /* as a replica with a steady lag */
    assert_int_equal(wait_for_turn(4), 150);
}

/* Its old log must give the same events when a newer node applies it. */
static void in_an_older_cluster_all_timers_wait_for_a_grace_period(void **state)
{
    rig.version = DRS_ENGINE_ALARMS;
    add_db();
    query("q", UNPAID);
    pass(1000);
    const int64_t resumed_ms = rig.now_ms;
    from_log("later:O {'open': true}", resumed_ms);
    pass(20000);
    from_log(NULL, resumed_ms);
    expect("q", "none");
    assert_int_not_equal(
        rig_query(&rig, "new", "MATCH (o:O) RETURN drasi.trueSince(true, 1)", NULL, 0), 0);
    rig.version = DRS_ENGINE_NEWEST;
    from_log(NULL, resumed_ms);
    expect("q", "+ (later)");
}

static void true_since_keeps_the_first_time_of_a_spell(void **state)
{
    const char *text = "MATCH (d:D) RETURN drasi.trueSince(d.v > 0, d.at)";
    rig.version = DRS_ENGINE_NEWEST;
    query("q", text);
    static const char *const steps[][2] = {
        {"'v': 1", "(null)"},          {"'at': 2", "(2)"},         {"'v': 5, 'at': 3", "(2)"},
        {"'v': 0, 'at': 4", "(null)"}, {"'v': 1, 'at': 5", "(5)"}, {"'at': 6", "(5)"},
    };
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        push("d:D {%s}", steps[i][0]);
        expect_rows("q", steps[i][1]);
    }
    assert_int_equal(rig_query(&rig, "q", text, NULL, 0), 0); /* an upgrade */
    pass(0);
    expect_rows("q", "(5)");
    assert_int_equal(rig_agenda(&rig).timers, 0);
}

static void changes_under_a_held_clock_keep_their_versions(void **state)
{
    rig.version = DRS_ENGINE_READINGS;
    query("q", "MATCH (d:D) RETURN [v IN drasi.getVersionsByTimeRange(d, 0, "
               "drasi.changeDateTime(d)) | v.n]");
    push("d:D {'n': 1}");
    rig.now_ms += 8 * 86400000LL;
    rig.in_doubt = true;
    push("d {'n': 2}");
    push("d {'n': 3}");
    expect_rows("q", "([1,2,3])");
    rig.in_doubt = false;
}

/* As from the queue of an MQTT broker, or from one source while another is behind. */
static void a_row_that_comes_after_its_deadline_waits_too(void **state)
{
    static const char *const texts[] = {
        "WHERE o.open AND o.due < datetime.realtime().epochMillis",
        "WHERE o.open AND NOT o.due > datetime.realtime().epochMillis",
        "WHERE drasi.trueLater(o.open, datetime({epochMillis: o.due}))",
        "WITH o, drasi.trueUntil(o.open, datetime({epochMillis: o.due})) AS late WHERE late",
    };
    const size_t n = sizeof texts / sizeof texts[0];
    const long long due_ms = rig.now_ms + 15000;
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    for (size_t i = 0; i < n; i++) {
        query(text_of("q%zu", i), text_of("MATCH (o:O) %s RETURN elementId(o)", texts[i]));
    }
    query("valid", "MATCH (o:O) WHERE o.due > datetime.realtime().epochMillis RETURN 1");
    pass(60000);
    from_db(text_of("a:O {'open': false, 'due': %lld}", due_ms));
    from_db("a {'open': true}");
    push("b:O {'open': true, 'due': %lld}", due_ms);
    from_db(text_of("a {'due': %lld}", due_ms + 1));
    from_db("a {'open': false}");
    expect_rows("q0", "");
    db_catches_up();
    pass(60000);
    push("b {'due': %lld}", rig.now_ms - 1000LL); /* a row that is there stays */
    for (size_t i = 0; i < n; i++) {
        expect(text_of("q%zu", i), "+ (b)");
    }
    expect("valid", "none");
}

static void a_flag_that_is_returned_or_counted_waits_too(void **state)
{
    const long long due_ms = rig.now_ms + 15000;
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    query("flag", "MATCH (o:O) RETURN o.open AND o.due < datetime.realtime().epochMillis");
    query("sum", "MATCH (o:O) WITH drasi.trueLater(o.open, datetime({epochMillis: o.due})) AS late "
                 "RETURN sum(CASE WHEN late THEN 1 ELSE 0 END)");
    pass(60000);
    from_db(text_of("a:O {'open': true, 'due': %lld}", due_ms));
    from_db(text_of("a {'due': %lld}", due_ms + 1));
    expect_rows("flag", "(false)");
    expect_rows("sum", "(0)");
    db_catches_up();
    pass(60000);
    from_db(text_of("a {'due': %lld}", rig.now_ms - 1000LL)); /* a flag that is set stays */
    expect_rows("flag", "(true)");
    expect_rows("sum", "(1)");
}

static void a_source_clock_that_is_set_back_makes_no_change_old(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    query("q", UNPAID);
    struct drs_change change = change_of("a:O {'open': true}");
    change.time_ms = rig.now_ms - 3600000;
    struct drs_write write = rig_write(&change, &rig.arena);
    write.logged_ms = change.time_ms;
    send((struct drs_changes){.writes = {&write, 1}, .ordered = true, .uncertain_ms = 2});
    pass(14999);
    db_catches_up();
    expect("q", "none");
    pass(1);
    db_catches_up();
    expect("q", "+ (a)");
}

static void timers_of_the_release_before_wait_too(void **state)
{
    rig.version = DRS_ENGINE_WATERMARKS - 1;
    add_db();
    query("q", UNPAID);
    from_db("a:O {'open': true}");
    from_db("b:O {'open': true}");
    rig.version = DRS_ENGINE_NEWEST;
    pass(20000);
    pass(DRS_GRACE_MS);
    assert_int_equal(rig_resource(&rig, DRS_KIND_QUERY, "q").engine, DRS_ENGINE_NEWEST);
    from_db("a {'open': false}");
    db_catches_up();
    expect("q", "+ (b)");
}

/* The database's change is read so long after its commit, and after a push that it precedes. */
static void turn_alternatives(int64_t late_ms)
{
    rig.version = DRS_ENGINE_NEWEST;
    add_db();
    query("q", "MATCH (a:A), (b:B) WHERE drasi.trueFor(a.n > 0 OR b.up, duration('PT15S')) RETURN "
               "elementId(a)");
    from_db("b:B {'up': true}");
    push("gap:A {'n': 0}; steady:A {'n': 1}");
    pass(12000);
    push("gap {'n': 1}; steady {'n': 2}");
    struct drs_write late = write_of("b {'up': false}");
    struct chassis_reader in = chassis_reader(late.change);
    struct drs_change change = drs_change_decode(&in, &rig.arena);
    late.logged_ms = change.time_ms = rig.now_ms - late_ms;
    late.change = rig_write(&change, &rig.arena).change;
    send((struct drs_changes){.writes = {&late, 1}});
}

static void a_slight_disorder_of_alternatives_gives_no_warning(void **state)
{
    turn_alternatives(999);
    assert_int_equal(progress_of("q").reordered_ms, 0);
}

static void alternatives_that_are_read_out_of_order_count_again(void **state)
{
    turn_alternatives(2000);
    assert_int_equal(progress_of("q").reordered_ms, rig.now_ms);
    pass(3000);
    db_catches_up();
    expect("q", "+ (steady)");
    pass(11999);
    db_catches_up();
    expect("q", "none");
    pass(1);
    db_catches_up();
    expect("q", "+ (gap)");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCRIPT_TEST(a_slow_source_holds_only_the_timers_of_its_queries),
        SCRIPT_TEST(a_source_of_another_kind_frees_the_timers),
        SCRIPT_TEST(the_longest_wait_ends_without_the_source),
        SCRIPT_TEST(more_timers_than_a_command_takes_wait_and_run),
        SCRIPT_TEST(a_bootstrap_waits_briefly_and_then_takes_the_time_of_its_data),
        SCRIPT_TEST(senders_deliver_first_after_an_outage),
        SCRIPT_TEST(only_the_timers_of_an_outage_wait_for_its_grace_period),
        SCRIPT_TEST(a_merge_waits_only_for_a_source_that_catches_up),
        SCRIPT_TEST(in_an_older_cluster_all_timers_wait_for_a_grace_period),
        SCRIPT_TEST(true_since_keeps_the_first_time_of_a_spell),
        SCRIPT_TEST(changes_under_a_held_clock_keep_their_versions),
        SCRIPT_TEST(a_row_that_comes_after_its_deadline_waits_too),
        SCRIPT_TEST(a_flag_that_is_returned_or_counted_waits_too),
        SCRIPT_TEST(a_source_clock_that_is_set_back_makes_no_change_old),
        SCRIPT_TEST(timers_of_the_release_before_wait_too),
        SCRIPT_TEST(a_slight_disorder_of_alternatives_gives_no_warning),
        SCRIPT_TEST(alternatives_that_are_read_out_of_order_count_again),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
