/* What a query means in each version of the engine, and what it is warned of. */
#include "drasi/language/decimal.h"
#include "drasi/machine/omissions.h"
#include "script.h"

/* A node N whose v is a decimal. */
static void put(const char *id, const char *v)
{
    struct chassis_arena arena = {.limit = SIZE_MAX};
    struct drs_change change = change_of(text_of("%s:N", id));
    struct drs_entry entry = {chassis_view_str("v"),
                              drs_decimal_parse(chassis_view_str(v), &arena)};
    change.element.properties = (struct drs_map){&entry, 1};
    assert_int_equal(rig_changes(&rig, "s", &change, 1), 0);
    chassis_arena_fini(&arena);
}

static const char *warnings_of(const char *name)
{
    struct drs_resource q = rig_resource(&rig, DRS_KIND_QUERY, name);
    struct drs_explanation e;
    const char *all = "";
    assert_int_equal(drs_read_explanation(rig_txn(&rig), &q.spec, &rig.arena, &e, NULL), 0);
    for (size_t i = 0; i < e.n_warnings; i++) {
        all = text_of("%s%s%s", all, i != 0 ? " | " : "", e.warnings[i]);
    }
    return all;
}

static void upgrade(const char *name, const char *text)
{
    assert_int_equal(rig_query(&rig, name, text, NULL, 0), 0);
    rig_settle(&rig);
}

static void a_stored_query_keeps_its_meaning_until_it_is_built_anew(void **state)
{
    const char *text = "MATCH (n) RETURN n:A:B AS both, date(n.d) > '2020-01-01' AS late, "
                       "date({date: date(n.d), day: 9}) AS ninth";
    push("a:A:B {'d': '2026-03-04'}");
    query("q", text);
    expect_rows("q", "(null, null, null)");
    rig.version = DRS_ENGINE_EXACT;
    upgrade("q", text);
    expect("q", "(null, null, null) -> (true, true, \"2026-03-09\")");
    push("b:A {'d': '2019-01-01'}");
    query("both", "MATCH (n:B:A) RETURN elementId(n)");
    expect_rows("both", "(a)");
}

/* Only engine 2 converts before it sets the day. The others have no such time. */
static void a_stored_query_keeps_the_last_meaning_that_it_had(void **state)
{
    const char *text = "MATCH (n:N) RETURN datetime({datetime: datetime('2021-02-28T23:00-05:00'), "
                       "timezone: 'Z', day: 31}).month";
    rig.version = DRS_ENGINE_EXACT;
    push_nodes(1);
    query("q", text);
    rig.version = DRS_ENGINE_CYPHER;
    assert_int_equal(rig_query(&rig, "new", text, NULL, 0), CHASSIS_INVALID_ARGUMENT);
    upgrade("q", text);
    rig_restart(&rig);
    expect_rows("q", "(3)");
}

static void a_name_that_with_drops_stays_free_for_exists(void **state)
{
    const char *text = "MATCH (a)-->(b:B) WITH a WHERE EXISTS { (a)-->(b:C) } RETURN a.v";
    push("a:A {'v': 1}; b:B; c:C; r:R a>b; s:R a>c");
    query("q", text);
    rig.version = DRS_ENGINE_CYPHER;
    upgrade("q", text);
    expect_rows("q", "(1)");
    assert_string_equal(warnings_of("q"),
                        "1:32: EXISTS { (a)-->(b:C) }: 'b' is a new variable here, unlike in "
                        "openCypher; pass the old one on with WITH, or take another name");
}

static void what_is_now_refused_is_a_warning_of_a_stored_query(void **state)
{
    const char *text = "MATCH (n:N) RETURN n.v, n.v % 0 AS rest";
    push_nodes(1);
    query("old", text);
    rig.version = DRS_ENGINE_EXACT;
    assert_int_equal(rig_query(&rig, "new", text, NULL, 0), CHASSIS_INVALID_ARGUMENT);
    upgrade("old", text);
    push("n1:N {'v': 1}");
    expect("old", "+ (1, null)");
    assert_string_equal(warnings_of("old"),
                        "1:25: n.v % 0: this is always null for a number and 0");
}

static void a_failure_is_named_until_the_next_build(void **state)
{
    const char *text = "MATCH (n:N)\nRETURN n.v, 10 % n.v AS rest";
    rig.version = DRS_ENGINE_EXACT;
    query("q", text);
    push("a:N {'v': 3}; b:N");
    assert_string_equal(warnings_of("q"), "");
    push("a {'v': 0}");
    push("a {'v': 4}");
    assert_string_equal(warnings_of("q"), "2:13: 10 % n.v: this has failed for a row since the "
                                          "query was built, and counted as null there, because of "
                                          "a division by zero, a wrong type or an overflow");
    upgrade("q", text);
    assert_string_equal(warnings_of("q"), "");
}

static void a_warning_says_what_may_be_wrong(void **state)
{
    rig.version = DRS_ENGINE_NEWEST;
    query("zone", "MATCH (n:N) WHERE datetime({epochSeconds: 0, timezone: n.v}).hour = 1 RETURN 1");
    query("text", "MATCH (n:N) RETURN max(abs(n.v))");
    push("a:N {'v': 'Nope/X'}; b:N {'v': 1}");
    assert_non_null(strstr(warnings_of("zone"), "null there, because of an unknown time zone"));
    assert_non_null(strstr(warnings_of("text"), "because of an argument that has a wrong type"));
    assert_int_not_equal(rig_query(&rig, "q", "MATCH (n) RETURN size((n)-->())", NULL, 0), 0);
    assert_non_null(strstr((const char *)rig.refusal.data, "COUNT { pattern }"));
}

static void nodes_tell_of_misspelt_properties_and_of_types(void **state)
{
    rig.version = DRS_ENGINE_EXACT;
    push_nodes(3);
    query("case", "MATCH (n:N) RETURN n.V, n.later");
    query("type", "MATCH (n:N {v: '1'}) RETURN n.v");
    assert_string_equal(
        warnings_of("case"),
        "1:20: n.V: no such node was found with the property 'V'; case matters, and there is 'v'");
    assert_string_equal(warnings_of("type"), "1:13: v: '1': a number and a text are never equal");
}

static void decimals_stay_exact_through_groups(void **state)
{
    rig.version = DRS_ENGINE_EXACT;
    query("q", "MATCH (n:N) RETURN sum(n.v), sum(DISTINCT n.v) AS once, avg(n.v), max(n.v) - "
               "min(n.v) AS span");
    query("keys",
          "MATCH (n:N) WITH coalesce(n.v, 0.1) AS v, count(*) AS times RETURN v * 3, times");
    put("a", "0.1");
    put("b", "0.10");
    put("c", "0.3");
    push("d:N");
    expect_rows("q", "(0.5, 0.4, 0.16666666666666666667, 0.2)");
    expect_rows("keys", "(0.3, 3), (0.9, 1)");
    put("c", "Infinity");
    expect_rows("q", "(\"Infinity\", \"Infinity\", \"Infinity\", \"Infinity\")");
    rig_restart(&rig);
    push("-c; -a");
    expect_rows("q", "(0.1, 0.1, 0.1, 0)");
}

static void a_float_that_becomes_a_decimal_is_no_event(void **state)
{
    rig.version = DRS_ENGINE_EXACT;
    push("a:N {'v': 1.1}");
    query("same", "MATCH (n:N) RETURN n, max(n.v)");
    query("better", "MATCH (n:N) RETURN n.v * 3");
    put("a", "1.10");
    expect("same", "none");
    expect("better", "(3.3000000000000003) -> (3.3)");
}

/* The load brings a's price as a decimal, and another price for b. */
static void load_decimals(void)
{
    struct drs_entry prices[] = {
        {chassis_view_str("v"), drs_decimal_borrow(chassis_view_str("2.2"))},
        {chassis_view_str("v"), drs_decimal_borrow(chassis_view_str("0.5"))}};
    struct drs_change rows[] = {change_of("a:N"), change_of("b:N")};
    rows[0].element.properties = (struct drs_map){&prices[0], 1};
    rows[1].element.properties = (struct drs_map){&prices[1], 1};
    rig_load(&rig, "s", rows, 2);
    rig_settle(&rig);
}

static void history_outlasts_decimals(bool rebuilt_first)
{
    push("a:N {'v': 1.1}; b:N {'v': 1.1}");
    query("rose", "MATCH (n:N) WITH n.v AS v WHERE v > drasi.previousValue(v) RETURN v");
    query("was", "MATCH (n:N) RETURN drasi.previousDistinctValue(n.v * 3) > 5");
    query("when", "MATCH (n:N) WHERE n.v = 2.2 RETURN drasi.changeDateTime(n)");
    query("lately", "MATCH (n:N) WHERE n.v = 2.2 "
                    "RETURN drasi.slidingWindow(duration({seconds: 9}), count(n))");
    push("a {'v': 2.2}; b {'v': 3.5}");
    rig.now_ms += 10000;
    rig_settle(&rig);
    const char *when = rows_of("when"), *lately = rows_of("lately");
    news_of("rose");
    rig.version = DRS_ENGINE_EXACT;
    if (rebuilt_first) {
        assert_int_equal(rig_command(&rig, &drs_tick_layout, &(struct drs_tick){0}), 0);
        rig_settle(&rig);
    }
    load_decimals();
    assert_int_equal(rig_resource(&rig, DRS_KIND_QUERY, "rose").engine, DRS_ENGINE_EXACT);
    expect("rose", "- (3.5)");
    expect_rows("when", when);
    expect_rows("lately", lately);
    expect_rows("was", "(false), (true)");
}

static void history_outlasts_a_load_with_decimals_before_the_rebuild(void **state)
{
    history_outlasts_decimals(false);
}

static void history_outlasts_a_load_with_decimals_after_the_rebuild(void **state)
{
    history_outlasts_decimals(true);
}

static void a_row_outlasts_a_list_of_long_decimals(void **state)
{
    struct drs_value items[3000];
    for (size_t i = 0; i < sizeof items / sizeof items[0]; i++) {
        items[i] = drs_decimal_borrow(chassis_view_str("0.12345678901234567890123"));
    }
    struct drs_change change = change_of("a:N");
    struct drs_entry entry = {chassis_view_str("v"),
                              drs_list(items, sizeof items / sizeof items[0])};
    struct drs_omission omission;
    change.element.properties = (struct drs_map){&entry, 1};
    assert_int_not_equal(drs_change_validate(&change, NULL), 0);
    assert_true(drs_omit_largest(&change.element, &rig.arena, &omission));
    assert_int_equal(drs_change_validate(&change, NULL), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCRIPT_TEST(a_stored_query_keeps_its_meaning_until_it_is_built_anew),
        SCRIPT_TEST(a_stored_query_keeps_the_last_meaning_that_it_had),
        SCRIPT_TEST(a_name_that_with_drops_stays_free_for_exists),
        SCRIPT_TEST(what_is_now_refused_is_a_warning_of_a_stored_query),
        SCRIPT_TEST(a_failure_is_named_until_the_next_build),
        SCRIPT_TEST(a_warning_says_what_may_be_wrong),
        SCRIPT_TEST(nodes_tell_of_misspelt_properties_and_of_types),
        SCRIPT_TEST(decimals_stay_exact_through_groups),
        SCRIPT_TEST(a_float_that_becomes_a_decimal_is_no_event),
        SCRIPT_TEST(history_outlasts_a_load_with_decimals_before_the_rebuild),
        SCRIPT_TEST(history_outlasts_a_load_with_decimals_after_the_rebuild),
        SCRIPT_TEST(a_row_outlasts_a_list_of_long_decimals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
