/* Conditions on the clock: when they change, and which of them warn. */
#include "timers.h"

static void a_comparison_changes_at_its_millisecond(void **state)
{
    static const struct {
        const char *condition;
        int64_t after_ms; /* the rig begins on 2026-01-01 */
    } cases[] = {
        {"datetime(o.at) < datetime.realtime() - duration('PT5S')", 6001},
        {"datetime.realtime() >= datetime(o.at) + duration({seconds: o.n})", 8000},
        {"NOT o.at > duration('PT-9S') + localdatetime.realtime()", 10000},
        {"datetime.realtime().epochSeconds - 10 > datetime(o.at).epochSeconds", 12000},
        {"drasi.trueFor(datetime(o.at) <= datetime.realtime(), duration('PT20S'))", 21000},
        {"datetime.realtime() - datetime(o.at) > duration('PT30S')", 31001},
        {"true WITH datetime.realtime() AS now, o WHERE o.n > 0 WITH o, now - datetime(o.at) AS "
         "age WHERE age > duration('PT40S')",
         41001},
        {"drasi.trueLater(true, replace(o.at, ':01', ':50Z'))", 50000},
        {"datetime(o.at) <= datetime.realtime() - duration({minutes: o.n})", 421000},
        {"datetime(o.at).epochMillis - datetime.realtime().epochMillis <= -500000", 501000},
        {"date.realtime() > date(datetime(o.at))", 86400000},
    };
    const size_t n = sizeof cases / sizeof cases[0];
    const int64_t start_ms = rig.now_ms;
    rig.version = DRS_ENGINE_NEWEST;
    push("a:O {'at': '2026-01-01T00:00:01', 'n': 7}");
    for (size_t i = 0; i < n; i++) {
        query(text_of("q%zu", i), text_of("MATCH (o:O) WHERE %s RETURN o.n", cases[i].condition));
    }
    query("group",
          "MATCH (o:O) WITH max(datetime(o.at)) AS last WHERE last < datetime.realtime() RETURN 1");
    for (size_t i = 0; i < n; i++) {
        pass(start_ms + cases[i].after_ms - 1 - rig.now_ms);
        expect(text_of("q%zu", i), "none");
        pass(1);
        expect(text_of("q%zu", i), "+ (7)");
        assert_null(strstr(first_warning(text_of("q%zu", i)), "trueFor"));
    }
    expect("group", "+ (1)");
    assert_int_equal(rig_agenda(&rig).timers, 0);
}

static void other_conditions_on_the_clock_warn(void **state)
{
    static const char *const texts[] = {
        "WHERE datetime.realtime().hour > o.n RETURN 1",
        "WHERE o.at < datetime.transaction() - duration({minutes: 5}) RETURN 1",
        "WITH o, date.transaction() AS today WHERE o.at < today RETURN 1",
        "WHERE date.realtime() = o.at RETURN 1",
        "WHERE o.at < datetime.realtime() - duration({months: 1}) RETURN 1",
        "WHERE date.realtime().dayOfWeek IN [6, 7] RETURN 1",
        "WITH o, datetime.realtime() AS now UNWIND o.times AS t WHERE t < now RETURN 1",
        "WHERE drasi.trueLater(duration.between(o.at, datetime.realtime()).days > 3, o.t) RETURN 1",
        "RETURN duration.between(o.at, datetime.realtime()).days > 3",
    };
    rig.version = DRS_ENGINE_NEWEST;
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        query(text_of("q%zu", i), text_of("MATCH (o:O) %s", texts[i]));
        assert_non_null(strstr(first_warning(text_of("q%zu", i)), "or use drasi.trueFor"));
    }
    query("value", "MATCH (o:O) RETURN datetime.realtime()");
    query("timed", "MATCH (o:O) WHERE drasi.trueLater(o.at <= datetime.realtime(), o.at) RETURN 1");
    query("both", "MATCH (o:O) WHERE datetime.transaction() < datetime.realtime() RETURN 1");
    assert_string_equal(first_warning("both"), "");
    assert_string_equal(first_warning("value"), "");
    assert_string_equal(first_warning("timed"), "");
}

static void an_older_comparison_warns_until_its_upgrade(void **state)
{
    const char *text =
        "MATCH (o:O) WHERE o.at <= datetime.realtime().epochMillis RETURN elementId(o)";
    rig.version = DRS_ENGINE_WATERMARKS - 1;
    query("q", text);
    push("a:O {'at': %lld}; b:O {'at': %lld}", rig.now_ms + 1000LL, rig.now_ms + 9000LL);
    rig.version = DRS_ENGINE_NEWEST;
    push("x:X");
    pass(2000);
    expect("q", "none");
    assert_non_null(strstr(first_warning("q"), "--upgrade"));
    assert_int_equal(rig_query(&rig, "q", text, NULL, 0), 0);
    pass(0);
    expect("q", "+ (a)");
    assert_string_equal(first_warning("q"), "");
    pass(7000);
    expect("q", "+ (b)");
}

static void an_older_true_later_warns_until_its_upgrade(void **state)
{
    static const char *const texts[] = {
        "MATCH (o:O) WHERE drasi.trueLater(o.at < datetime.realtime().epochMillis, o.at) RETURN 1",
        "MATCH (o:O) WHERE drasi.trueLater(true, datetime.transaction() + duration('PT2S')) RETURN "
        "1",
    };
    rig.version = DRS_ENGINE_WATERMARKS;
    query("q0", texts[0]);
    query("q1", texts[1]);
    query("other", UNPAID);
    push("a:O {'open': true, 'at': %lld}", rig.now_ms + 1000LL);
    rig.version = DRS_ENGINE_NEWEST;
    pass(3000);
    for (size_t i = 0; i < 2; i++) {
        const char *name = text_of("q%zu", i);
        expect(name, "none");
        assert_non_null(strstr(first_warning(name), "--upgrade"));
        assert_int_equal(rig_query(&rig, name, texts[i], NULL, 0), 0);
        pass(0);
        pass(3000);
        expect(name, "+ (1)");
        assert_string_equal(first_warning(name), "");
    }
    assert_int_equal(rig_resource(&rig, DRS_KIND_QUERY, "other").engine, DRS_ENGINE_NEWEST);
    pass(6000);
    expect("other", "+ (a)");
}

static void deadlines_in_texts_get_timers_in_the_upgrade(void **state)
{
    rig.version = DRS_ENGINE_WATERMARKS;
    query("q", "MATCH (o:O) WHERE drasi.trueUntil(true, o.at) RETURN elementId(o)");
    push("a:O {'at': '2026-01-01T00:00:30Z'}");
    rig.version = DRS_ENGINE_NEWEST;
    push("x:X");
    pass(29999);
    expect("q", "none");
    pass(1);
    expect("q", "+ (a)");
    assert_string_equal(first_warning("q"), "");
    push("b:O {'at': 'soon'}");
    assert_non_null(strstr(first_warning("q"), "o.at"));
}

static void a_deadline_in_another_unit_warns(void **state)
{
    static const char *const cases[][2] = {
        {"WHERE drasi.trueLater(true, o.micros)",
         "'micros' has the value 1767225600000000, which is after 9999"},
        {"WHERE drasi.trueUntil(true, o.days)", "'days' has the value 20454, which is before 1971"},
        {"WITH o, o.seconds AS t WHERE drasi.trueNowOrLater(true, t + 60)", "before 1971"},
        {"WHERE drasi.trueLater(true, coalesce(o.millis, o.days))", "before 1971"},
        {"WHERE drasi.trueLater(o.days > 0, o.millis)", ""},
        {"WHERE drasi.trueLater(true, o.seconds * 1000)", ""},
        {"WHERE drasi.trueLater(true, o.millis + o.days)", ""},
        {"WHERE drasi.trueLater(true, 1767225600000 + o.days)", ""},
    };
    rig.version = DRS_ENGINE_NEWEST;
    push("a:O {'micros': 1767225600000000, 'days': 20454, 'seconds': 1767225600, 'millis': "
         "1767225600000}");
    push("b:O {'millis': 0}; c:O {'millis': 9223372036854775807}");
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const char *name = text_of("q%zu", i);
        query(name, text_of("MATCH (o:O) %s RETURN elementId(o)", cases[i][0]));
        const char *warning = first_warning(name);
        if (cases[i][1][0] == '\0' ? warning[0] != '\0' : strstr(warning, cases[i][1]) == NULL) {
            fail_msg("%s: '%s'", cases[i][0], warning);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        SCRIPT_TEST(a_comparison_changes_at_its_millisecond),
        SCRIPT_TEST(other_conditions_on_the_clock_warn),
        SCRIPT_TEST(an_older_comparison_warns_until_its_upgrade),
        SCRIPT_TEST(an_older_true_later_warns_until_its_upgrade),
        SCRIPT_TEST(deadlines_in_texts_get_timers_in_the_upgrade),
        SCRIPT_TEST(a_deadline_in_another_unit_warns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
