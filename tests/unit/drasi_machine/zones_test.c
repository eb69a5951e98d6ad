/* The rules of time zones are a part of the replicated state. */
#include "drasi/indexes/tables.h"
#include "zones/zone.h"
#include "script.h"

static const char by_hour[] = "MATCH (n:N) RETURN datetime.truncate('hour', "
                              "datetime({epochSeconds: n.v, timezone: 'Isle'})) AS hour, count(*)";

/* The tzdata of the node that takes the next call. It has one zone. */
static void install(int32_t hours)
{
    struct chassis_buf transitions = {0}, table = {0};
    static uint8_t room[100];
    chassis_transition_encode((struct chassis_transition){CHASSIS_ZONE_BEGIN_S, hours * 3600},
                              &transitions);
    chassis_zone_table_encode(
        &(struct chassis_zone){"Isle", .transitions = chassis_buf_view(&transitions)}, 1, &table);
    assert_in_range(table.len, 1, sizeof room);
    rig.zones = chassis_view(memcpy(room, table.data, table.len), table.len);
    rig.version = DRS_ENGINE_CYPHER;
    chassis_buf_fini(&transitions);
    chassis_buf_fini(&table);
}

static void upgrade(const char *name)
{
    assert_int_equal(rig_query(&rig, name, by_hour, NULL, 0), 0);
    rig_settle(&rig);
}

static uint64_t parts(void)
{
    return chassis_txn_count(rig_txn(&rig), drs_table_parts.number);
}

static void a_query_keeps_its_rules_until_it_is_upgraded(void **state)
{
    install(1);
    push("a:N {'v': 10}");
    query("old", by_hour);
    install(2);
    query("new", by_hour);
    rig_restart(&rig);
    push("b:N {'v': 20}");
    expect_rows("old", "(\"1970-01-01T01:00:00+01:00[Isle]\", 2)");
    expect_rows("new", "(\"1970-01-01T02:00:00+02:00[Isle]\", 2)");
    upgrade("old");
    expect_rows("old", "(\"1970-01-01T02:00:00+02:00[Isle]\", 2)");
    rig.zones.len = 0;
    upgrade("old");
    push("-a");
    expect_rows("old", "(\"1970-01-01T02:00:00+02:00[Isle]\", 1)");
}

/* Its node made the command while the cluster was still at an older version. */
static void a_query_that_names_a_zone_is_refused_without_rules(void **state)
{
    rig.version = DRS_ENGINE_CYPHER;
    assert_int_equal(rig_query(&rig, "q", by_hour, NULL, 0), CHASSIS_FAILED_PRECONDITION);
    query("plain", "MATCH (n:N) RETURN datetime(n.v)");
}

static void rules_are_stored_once_and_only_while_needed(void **state)
{
    install(1);
    query("plain", "MATCH (n:N) RETURN n.v");
    assert_int_equal(parts(), 1);
    query("one", by_hour);
    query("two", by_hour);
    assert_int_equal(parts(), 4);
    assert_int_equal(rig_delete(&rig, DRS_KIND_QUERY, "one", false), 0);
    rig_settle(&rig);
    push("a:N {'v': 10}");
    expect_rows("two", "(\"1970-01-01T01:00:00+01:00[Isle]\", 1)");
    assert_int_equal(rig_delete(&rig, DRS_KIND_QUERY, "two", false), 0);
    rig_settle(&rig);
    assert_int_equal(parts(), 1);
}

/* The budget is too small for the change set. */
static void a_rebuild_keeps_the_rules(void **state)
{
    install(1);
    struct drs_spec container = {DRS_KIND_CONTAINER, chassis_view_str("default"),
                                 .steps_max = 1000};
    assert_int_equal(rig_apply(&rig, &container, false), 0);
    query("q", "MATCH (n:N) RETURN max(datetime({epochSeconds: reduce(s = 0, i IN range(n.v, n.v + "
               "9) | i), timezone: 'Isle'}))");
    install(2);
    push_nodes(300);
    rig_settle(&rig);
    expect_rows("q", "(\"1970-01-01T01:05:08+01:00[Isle]\")");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCRIPT_TEST(a_query_keeps_its_rules_until_it_is_upgraded),
        SCRIPT_TEST(a_query_that_names_a_zone_is_refused_without_rules),
        SCRIPT_TEST(rules_are_stored_once_and_only_while_needed),
        SCRIPT_TEST(a_rebuild_keeps_the_rules),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
