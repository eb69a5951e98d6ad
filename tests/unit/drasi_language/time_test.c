/* Truncation, spans and named zones. In 2021, Rome changed its clocks on March 28 and October 31. */
#include "common.h"
#include "drasi/zones/tzdata.h"

#define ROME(clock) "datetime('2021-" clock "[Europe/Rome]')"
#define LATE        "datetime('2023-08-17T14:35:56.123456789-03:00')"

static void times_are_truncated(void **state)
{
    static const char *const cases[][2] = {
        {"[u IN ['millennium', 'decade', 'year', 'weekYear', 'quarter', 'month', 'WEEK', 'day', "
         "'hour'] | date.truncate(u, " LATE ")]",
         "['2000-01-01','2020-01-01','2023-01-01','2023-01-02','2023-07-01','2023-08-01','2023-08-"
         "14','2023-08-17',null]"},
        {"[u IN ['month', 'day', 'hour', 'minute', 'second', 'millisecond', 'microsecond'] | "
         "localtime.truncate(u, " LATE ")]",
         "[null,'00:00:00','14:00:00','14:35:00','14:35:56','14:35:56.123','14:35:56.123456']"},
        {"date.truncate('century', date('1999-05-05'))", "'1900-01-01'"},
        {"date.truncate('weekYear', date('2021-01-02'))", "'2019-12-30'"},
        {"datetime.truncate('month', " LATE ", {day: 15, hour: 9})", "'2023-08-15T09:00:00-03:00'"},
        {"localdatetime.truncate('week', " LATE ", {dayOfWeek: 5})", "'2023-08-18T00:00:00'"},
        {"time.truncate('millisecond', " LATE ", {nanosecond: 7})", "'14:35:56.123000007-03:00'"},
        {"time.truncate('hour', " LATE ", {timezone: '+02:00'})", "'14:00:00+02:00'"},
        {"date.truncate('year', date('infinity'))", "'infinity'"},
        {"[date.truncate('day', time('12:00')), date.truncate('day', " LATE
         ", {day: null}), date.truncate('day', " LATE ", {epochMillis: 1})]",
         "[null,null,null]"},
    };
    assert_values(cases, COUNT(cases));
}

#define SPANS(a, b)                                                                                \
    "[duration.between(" a ", " b "), duration.inMonths(" a ", " b "), duration.inDays(" a ", " b  \
    "), duration.inSeconds(" a ", " b ")]"

static void spans_count_whole_units(void **state)
{
    static const char *const cases[][2] = {
        {SPANS("date('2024-01-15')", "localdatetime('2024-03-16T06:00')"),
         "['P2M1DT6H','P2M','P61D','PT1470H']"},
        {SPANS("localdatetime('2024-03-16T06:00')", "date('2024-01-15')"),
         "['P-2M-1DT-6H','P-2M','P-61D','PT-1470H']"},
        {SPANS("date('2023-01-31')", "date('2023-02-28')"), "['P28D','PT0S','P28D','PT672H']"},
        {SPANS("localdatetime('2023-01-01T00:00:00.5')", "date('2023-02-01')"),
         "['P30DT23H59M59.5S','PT0S','P30D','PT743H59M59.5S']"},
        {SPANS("time('15:00Z')", LATE),
         "['PT2H35M56.123456789S','PT0S','PT0S','PT2H35M56.123456789S']"},
        {SPANS(ROME("03-27T12:00"), "date('2021-03-29')"), "['P1DT12H','PT0S','P1D','PT35H']"},
        {SPANS(ROME("03-27T12:00"), "datetime('2021-03-28T10:00Z')"),
         "['P1D','PT0S','P1D','PT23H']"},
        {SPANS("date('infinity')", LATE), "[null,null,null,null]"},
        {"[duration('P0001-02-03T04:05:06.7'), duration('P00000100')]",
         "['P1Y2M3DT4H5M6.7S','P1M']"},
        {"[duration('PT2S') / 3, duration('PT1S') * 0.3, duration('PT1S') * -0.7]",
         "['PT0.666666666S','PT0.3S','PT-0.7S']"},
        {"[datetime.fromEpoch(86400, 5), datetime.fromEpochMillis(-1), datetime.fromEpoch(0, -1)]",
         "['1970-01-02T00:00:00.000000005Z','1969-12-31T23:59:59.999Z',null]"},
    };
    assert_values(cases, COUNT(cases));
}

static void a_named_zone_changes_its_offset(void **state)
{
    static const char *const cases[][2] = {
        {ROME("03-28T01:59"), "'2021-03-28T01:59:00+01:00[Europe/Rome]'"},
        {ROME("03-28T02:30"), "'2021-03-28T03:30:00+02:00[Europe/Rome]'"},
        {ROME("10-31T02:30"), "'2021-10-31T02:30:00+02:00[Europe/Rome]'"},
        {ROME("10-31T02:30+01:00"), "'2021-10-31T02:30:00+01:00[Europe/Rome]'"},
        {ROME("07-01T00:00Z"), "'2021-07-01T02:00:00+02:00[Europe/Rome]'"},
        {ROME("03-27T12:00") " + duration('P1D')", "'2021-03-28T12:00:00+02:00[Europe/Rome]'"},
        {ROME("03-27T12:00") " + duration('PT24H')", "'2021-03-28T13:00:00+02:00[Europe/Rome]'"},
        {ROME("11-30T02:30") " - duration('P30D')", "'2021-10-31T02:30:00+01:00[Europe/Rome]'"},
        {"datetime.truncate('hour', " ROME("10-31T02:30+01:00") ")",
         "'2021-10-31T02:00:00+01:00[Europe/Rome]'"},
        {"datetime.truncate('day', " ROME("10-31T12:00") ")",
         "'2021-10-31T00:00:00+02:00[Europe/Rome]'"},
        {"datetime({datetime: " ROME("01-05T12:00") ", month: 7, timezone: 'Asia/Tokyo'})",
         "'2021-07-05T19:00:00+09:00[Asia/Tokyo]'"},
        {"datetime({epochSeconds: 0, timezone: 'America/New_York'})",
         "'1969-12-31T19:00:00-05:00[America/New_York]'"},
        {"datetime({year: 2021, timezone: 'Australia/Sydney'})",
         "'2021-01-01T00:00:00+11:00[Australia/Sydney]'"},
        {"datetime('2011-12-30T12:00[Pacific/Apia]')", "'2011-12-31T12:00:00+14:00[Pacific/Apia]'"},
        {"[t IN [" ROME("07-01T12:00") "] | [t.timezone, t.offset, time(t), t = "
                                       "datetime('2021-07-01T10:00Z')]]",
         "[['Europe/Rome','+02:00','12:00:00+02:00',true]]"},
        {"[z IN ['Europe/Atlantis', 'europe/rome', 'Europe', 'Europe/../UTC', '/etc/localtime', "
         "'localtime', 'zone.tab', 'posix/UTC'] WHERE datetime({year: 2021, timezone: z}) IS NOT "
         "NULL]",
         "[]"},
    };
    assert_values(cases, COUNT(cases));
}

static void the_name_is_stored_and_sorts_last(void **state)
{
    struct drs_value all = value_of(
        "[datetime('2021-07-01T12:00+02:00'), datetime('2021-07-01T12:00[Europe/Oslo]'), " ROME(
            "07-01T12:00") ", datetime('2021-07-01T12:01+02:00')]");
    struct chassis_view last_key = {0};
    for (size_t i = 0; i < all.list.count; i++) {
        struct drs_value time = all.list.items[i];
        struct chassis_buf *compact = test_buf(), *key = test_buf();
        drs_value_encode(time, compact);
        drs_key_encode(time, key);
        struct chassis_reader in = chassis_reader(chassis_buf_view(compact));
        assert_string_equal(shown(drs_value_decode(&in, NULL, &arena)), shown(time));
        in = chassis_reader(chassis_buf_view(key));
        assert_string_equal(shown(drs_key_decode(&in, NULL, &arena)), shown(time));
        assert_true(chassis_view_cmp(last_key, chassis_buf_view(key)) < 0);
        assert_true(i == 0 || drs_value_order(all.list.items[i - 1], time) < 0);
        last_key = chassis_buf_view(key);
    }
}

/* The refusal of its zones, or whether it needs a table. */
static const char *zones_of(const char *expression, struct chassis_view table)
{
    struct drs_query *query = query_of(test_printf("MATCH (n) RETURN %s", expression), DRS_CYPHER);
    struct chassis_error err;
    const char *found = drs_query_check_zones(query, table, &err) != 0 ? test_printf("%s", err.text)
                        : query->zones.any                             ? "table"
                                                                       : "none";
    drs_query_free(query);
    return found;
}

static void a_query_tells_which_zones_it_needs(void **state)
{
    static const char *const cases[][2] = {
        {"[date(n.a), datetime({epochMillis: n.a, timezone: 'UTC'}), datetime.truncate('day', "
         "n.a)]",
         "none"},
        {"datetime(n.a)", "table"},
        {"datetime({year: 2021, timezone: n.zone})", "table"},
        {"date.realtime('Europe/Rome')", "table"},
        {"date.realtime('Rome')", "1:32: there is no time zone 'Rome'; write a name"},
        {"datetime('2021-01-01[Rome]')", "1:27: there is no time zone 'Rome'"},
        {"datetime({year: n.a, timezone: 'Rome'})", "1:49: there is no time zone 'Rome'"},
        {"datetime.truncate('day', n.a, {timezone: 'Rome'})", "1:48: there is no time zone 'Rome'"},
    };
    for (size_t i = 0; i < COUNT(cases); i++) {
        const char *found = zones_of(cases[i][0], zone_table);
        if (strstr(found, cases[i][1]) != found) {
            fail_msg("%s: '%s' is not '%s'", cases[i][0], found, cases[i][1]);
        }
    }
    assert_non_null(
        strstr(zones_of(ROME("01-01"), chassis_view("", 0)), "install the package tzdata"));
}

int main(void)
{
    zone_table = drs_tzdata_read(NULL, &arena);
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(times_are_truncated),
        cmocka_unit_test(spans_count_whole_units),
        cmocka_unit_test(a_named_zone_changes_its_offset),
        cmocka_unit_test(the_name_is_stored_and_sorts_last),
        cmocka_unit_test(a_query_tells_which_zones_it_needs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
