#include "common.h"
#include "drasi/language/review.h"

/* The first finding, with a ! before a fault; "" if there is none. */
static const char *finding(const char *rest)
{
    struct drs_query *query =
        query_of(chassis_arena_printf(&arena, "MATCH (n:N)-[l*1..2]->(m)\n%s", rest), DRS_CYPHER);
    struct drs_findings all = drs_query_review(query, NULL, &arena);
    bool refused = drs_query_refuse(query, NULL) != 0;
    drs_query_free(query);
    return all.count == 0
               ? ""
               : chassis_arena_printf(&arena, "%s%s", refused ? "!" : "", all.items[0].text);
}

static void assert_findings(const char *const (*cases)[2], size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (strncmp(finding(cases[i][0]), cases[i][1], strlen(cases[i][1])) != 0) {
            fail_msg("%s: '%s' is not '%s'", cases[i][0], finding(cases[i][0]), cases[i][1]);
        }
    }
}

static void what_always_fails_is_refused(void **state)
{
    static const char *const cases[][2] = {
        {"RETURN date.truncate('hour', n.x)",
         "!2:8: date.truncate('hour', n.x): this is always null for 'hour' and any value; the "
         "result must have the unit"},
        {"RETURN date.truncate('year', n.x, {days: n.y})", "!2:36: days: a date has no such part"},
        {"RETURN round(n.x, 1, 'EVEN')", "!2:8: round(n.x, 1, 'EVEN'): this is always null for a "
                                         "number and 1 and 'EVEN'; the modes are UP, "},
        {"RETURN [[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]", "!2:8: [[[["},
        {"RETURN n.x / 0", "!2:8: n.x / 0: this is always null"},
        {"RETURN toString(n.x) + 1",
         "!2:8: toString(n.x) + 1: this is always null for a text and a number; toString"},
        {"RETURN date(n.x) + 1",
         "!2:8: date(n.x) + 1: this is always null for a date and a number; duration"},
        {"RETURN toUpper(n)", "!2:8: toUpper(n): this takes a text, not a node"},
        {"RETURN toString(n)", "!2:8: toString(n): this is always null for a node"},
        {"RETURN size(n)", "!2:8: size(n): this is always null"},
        {"RETURN range(0, 20000)", "!2:8: range(0, 20000): "},
        {"RETURN date(n.x).hour", "!2:8: date(n.x).hour: a date has no part 'hour'"},
        {"WITH datetime(n.x) AS t RETURN t.Year", "!2:32: t.Year: a datetime has no part"},
        {"RETURN l.weight", "!2:8: l.weight: a list has no property"},
        {"RETURN duration({day: n.x})", "!2:18: day: a duration has no such part"},
        {"RETURN date({month: n.x})", "!2:13: {month: n.x}: a date needs a year"},
        {"RETURN time({hour: n.x, timezone: 'Europe/Rome'})",
         "!2:35: 'Europe/Rome': only a datetime can be in a named time zone"},
        {"RETURN datetime({year: n.x, timezone: '../Rome'})",
         "!2:39: '../Rome': a time zone is a name"},
        {"WHERE (1)--(m) RETURN 1", "!2:11: -(m): this is always null for a node; write a pattern"},
        {"WHERE size(n.x) RETURN 1", "!2:7: size(n.x): this is a number, but must be a boolean"},
        {"WHERE n.x IN 'ab' RETURN 1", "!2:7: n.x IN 'ab': IN needs a list"},
        {"RETURN sum(duration(n.x))",
         "!2:12: duration(n.x): this is a duration, but must be a number"},
        {"RETURN drasi.trueFor(n.x, size(n.y))",
         "!2:27: size(n.y): this is a number, but must be a duration"},
        {"RETURN drasi.trueLater(n.x, '2030-01-01')", "!2:29: '2030-01-01': this is a text"},
        {"WITH collect(n) AS all MATCH (all)-->(x) RETURN x",
         "!2:30: (: 'all' is a list, but must be a node"},
        {"MATCH (x:“A”) RETURN x", "!2:10: “: “ is a curly quote"},
    };
    assert_findings(cases, COUNT(cases));
}

static void what_is_suspect_is_named(void **state)
{
    static const char *const cases[][2] = {
        {"WHERE n.x = null RETURN 1", "2:7: n.x = null: a comparison with null"},
        {"WHERE size(n.x) = '1' RETURN 1",
         "2:7: size(n.x) = '1': a number and a text are never equal"},
        {"WHERE size(n.x) IN [1, '2'] RETURN 1", "2:7: size(n.x) IN [1, '2']: a number and a text"},
        {"WHERE date(n.x) - date(n.y) > 3 RETURN 1",
         "2:7: date(n.x) - date(n.y) > 3: a duration and a number have no order"},
        {"WHERE date(n.x) > '31.1.2026' RETURN 1",
         "2:7: date(n.x) > '31.1.2026': the text cannot be read"},
        {"WHERE datetime(n.x) > '2026-01-31' RETURN 1",
         "2:7: datetime(n.x) > '2026-01-31': one side has no time zone"},
        {"WHERE date(n.y) < datetime(n.x) RETURN 1",
         "2:7: date(n.y) < datetime(n.x): one side has no time zone"},
        {"RETURN n.x ORDER BY 1 DESC LIMIT 2", "2:21: 1: a constant orders nothing"},
        {"WITH n ORDER BY n.x, 'n.y' RETURN n.x", "2:22: 'n.y': a constant orders nothing"},
        {"RETURN n.x AS x UNION MATCH (k) RETURN k.x AS x ORDER BY x LIMIT 2",
         "2:66: 2: ORDER BY, SKIP and LIMIT apply only to the last part of a UNION"},
        {"RETURN count(n) / 2", "2:8: count(n) / 2: this keeps the fraction"},
        {"RETURN toIntegerOrNull(date(n.x))",
         "2:8: toIntegerOrNull(date(n.x)): this is always null"},
    };
    assert_findings(cases, COUNT(cases));
}

static void what_can_work_passes(void **state)
{
    static const char *const cases[] = {
        "range(n.x, 100000), 9223372036854775807 + n.x, 2 ^ n.x, n.x ^ 0.5, n.x / 2",
        "n.x ^ 0.3, coll.insert(n.l, 5, 1), round(n.x, 2, n.mode), date.truncate(n.unit, "
        "n.x, n.parts)",
        "date.truncate('year', n.x, {ordinalDay: 366}), datetime({year: n.x, timezone: "
        "'Europe/Rome'})",
        "date(n.x) - duration({years: 2010}), n.x + duration('P1D'), (n.x + n.y).year",
        "head(l).weight, l[0].weight, n[n.k], date(n.x)[n.k], {a: n}.a.x, [r IN l | r.w]",
        "coalesce(n.x, 0) + 'a', CASE WHEN n.x THEN 'a' ELSE 1 END * 2, null + n.x",
        "substring(n.x, size(n.x) / 2.0), toInteger(size(n.x) / 2), "
        "toBoolean(toString(n.x))",
        "time(toString(n.x)), duration(toString(n.x)), date(properties(n)), "
        "duration(properties(n))",
        "datetime(n.x) > '2026-01-31T00:00Z', datetime(n.x) < 'infinity', date(n.x) = "
        "'2026-01-31'",
        "datetime({date: date(n.x), hour: 9, timezone: n.z}).offset, `“a”`.x IS NULL",
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        assert_string_equal(
            finding(chassis_arena_printf(&arena, "WITH *, n AS `“a”` RETURN [%s]", cases[i])), "");
    }
    assert_string_equal(finding("RETURN n.x ORDER BY -n.x, n.y + 1 LIMIT 1"), "");
    assert_string_equal(finding("RETURN n.x AS x LIMIT 1 UNION MATCH (k) RETURN k.x AS x LIMIT 1"),
                        "");
}

static struct drs_facts caseless_text(void *data, struct drs_names labels, struct chassis_view name)
{
    return (struct drs_facts){DRS_TYPE(DRS_TEXT), .on_equality = "ignores case"};
}

static bool warns_of_case(const char *rest)
{
    struct drs_query *query =
        query_of(chassis_arena_printf(&arena, "MATCH (n:N) %s", rest), DRS_CYPHER);
    struct drs_findings all =
        drs_query_review(query, &(struct drs_data){.property = caseless_text}, &arena);
    drs_query_free(query);
    return all.count != 0 && !all.items[0].fault &&
           strstr(all.items[0].text, "ignores case") != NULL;
}

static void every_comparison_warns_of_a_collation(void **state)
{
    static const char *const differ[] = {
        "RETURN n.x = 'a'",
        "RETURN n.x STARTS WITH 'a'",
        "RETURN n.x ENDS WITH 'a'",
        "RETURN 'abc' CONTAINS n.x",
        "RETURN nullIf(n.x, 'a')",
        "RETURN 'a' IN [n.x, 'b']",
        "RETURN 'a' IN split(n.x, ',')",
        "RETURN coll.indexOf(['a'], n.x)",
        "RETURN coll.distinct(collect(n.x))",
        "RETURN CASE n.x WHEN 'a' THEN 1 END",
        "RETURN left(trim(n.x), 1) = 'a'",
        "RETURN 'a' + n.x <> 'ab'",
        "RETURN DISTINCT substring(n.x, 1)",
        "UNWIND split(n.x, ',') AS part RETURN part = 'a'",
    };
    static const char *const agree[] = {
        "RETURN toLower(n.x) STARTS WITH 'a'",
        "RETURN left(upper(n.x), 1) = 'A'",
        "RETURN size(n.x) = 1",
        "RETURN trim(n.x), n.x IS NULL",
    };
    for (size_t i = 0; i < COUNT(differ); i++) {
        if (!warns_of_case(differ[i])) {
            fail_msg("%s does not warn", differ[i]);
        }
    }
    for (size_t i = 0; i < COUNT(agree); i++) {
        if (warns_of_case(agree[i])) {
            fail_msg("%s warns", agree[i]);
        }
    }
}

#define WINDOW(aggregate) "drasi.slidingWindow(duration('PT10M'), " aggregate ")"

static size_t count_window_warnings(const char *text)
{
    struct drs_query *query = query_of(text, DRS_CYPHER);
    struct drs_findings all = drs_query_review(query, NULL, &arena);
    size_t n = 0;
    for (size_t i = 0; i < all.count; i++) {
        n += !all.items[i].fault && strstr(all.items[i].text, "drasi.previousValue or") != NULL;
    }
    drs_query_free(query);
    return n;
}

static void a_window_of_one_value_warns(void **state)
{
    static const char *const lone[] = {
        "MATCH (d:D) WITH d, " WINDOW("max(d.v)") " AS top WHERE top - d.v > 20 RETURN d.id",
        "MATCH (d:D) RETURN elementId(d), " WINDOW("sum(d.v)"),
        "MATCH (d:D) RETURN d, " WINDOW("count(*)"),
        "MATCH (d:D) WITH d, " WINDOW("count(d)") " AS n WHERE n > 1 RETURN d.id",
        "MATCH (d:D) WITH d, " WINDOW("count(d)") " AS n WHERE 5 <= n RETURN d.id",
        "MATCH (d:D) WITH elementId(d) AS id, d.v AS v RETURN id, " WINDOW("avg(v)"),
        "MATCH (d:D)-[:IN]->(s:S) RETURN d, s.name, " WINDOW("min(d.v)"),
        "MATCH (d:D) RETURN d, drasi.linearGradient(d.at, d.v)",
        "MATCH (d:D)-[:IN]->(s:S) RETURN d, " WINDOW("drasi.linearGradient(d.at, d.v)"),
    };
    static const char *const right[] = {
        "MATCH (d:D) RETURN " WINDOW("max(d.v)"),
        "MATCH (d:D) RETURN d.site, " WINDOW("max(d.v)") ", drasi.linearGradient(d.at, d.v)",
        "MATCH (d:D)-[:IN]->(s:S) RETURN s, " WINDOW("max(d.v)") ", " WINDOW("count(s)"),
        "MATCH (s:S) OPTIONAL MATCH (s)<-[:IN]-(d:D) RETURN s, " WINDOW("count(*)"),
        "MATCH (s:S) WITH count(s) AS n MATCH (d:D) RETURN n, " WINDOW("max(d.v)"),
        "MATCH (d:D) UNWIND d.samples AS s RETURN d, drasi.linearGradient(s.at, s.v)",
        "MATCH (d:D) WITH d, " WINDOW("count(d)") " AS n WHERE n = 0 RETURN d.id",
        "MATCH (d:D) WITH d, " WINDOW("count(d)") " AS n RETURN d.id, n > 0, n >= 1, 1 > n",
        "MATCH (d:D) RETURN d, max(d.v), stDev(d.v)",
    };
    for (size_t i = 0; i < COUNT(lone); i++) {
        if (count_window_warnings(lone[i]) != 1) {
            fail_msg("%s does not warn once", lone[i]);
        }
    }
    for (size_t i = 0; i < COUNT(right); i++) {
        if (count_window_warnings(right[i]) != 0) {
            fail_msg("%s warns", right[i]);
        }
    }
}

static void typography_is_named_as_the_cause(void **state)
{
    static const char *const cases[][2] = {
        {"MATCH (n) WHERE n.a = ‘x y’ RETURN 1",
         "1:23: ‘ is a curly quote; write a straight one, '"},
        {"MATCH (n {a: “x”}) RETURN 1", "1:14: “ is a curly quote; write a straight one, \""},
        {"MATCH (n) WHERE n.a = 'x’ RETURN 1",
         "1:23: the closing ' is missing: ’ is a curly quote; write a straight one, '"},
        {"MATCH (n)–>(m) RETURN 1", "1:10: – is a dash; write - or --"},
        {"MATCH (n) WHERE n.a ≥ 1 RETURN 1", "1:21: ≥ is no operator; write <>, <=, >= or *"},
        {"MATCH (n) WHERE n.a = 'it’s' RETURN m", "1:37: 'm' is not defined"},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        struct drs_query *query;
        struct chassis_error err = {0};
        assert_int_equal(drs_query_new(chassis_view_str(cases[i][0]), DRS_CYPHER, &query, &err),
                         CHASSIS_INVALID_ARGUMENT);
        assert_string_equal(err.text, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(what_always_fails_is_refused),
        cmocka_unit_test(what_is_suspect_is_named),
        cmocka_unit_test(what_can_work_passes),
        cmocka_unit_test(every_comparison_warns_of_a_collation),
        cmocka_unit_test(a_window_of_one_value_warns),
        cmocka_unit_test(typography_is_named_as_the_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
