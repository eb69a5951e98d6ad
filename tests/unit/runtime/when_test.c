/* The times of schedules. */
#include "test.h"

#include <time.h>

#include "base/prng.h"
#include "runtime/cron.h"

static const char *next(const char *text, const char *after)
{
    struct when when;
    struct tm tm = {0};
    char *out = test_alloc(32);
    assert_ok(when_parse(text, &when, NULL));
    assert_non_null(strptime(after, "%F %T", &tm));
    time_t s = (time_t)(when_next_ms(&when, (int64_t)timegm(&tm) * 1000) / 1000);
    strftime(out, 32, "%a %F %T", gmtime_r(&s, &tm));
    return out;
}

static void the_next_time_is_that_of_crontab(void **state)
{
    static const char *const cases[][2] = {
        {"every 10m", "Fri 2027-01-01 12:10:00"},
        {"every 1h30m", "Fri 2027-01-01 13:30:00"},
        {"* * * * *", "Fri 2027-01-01 12:01:00"},
        {"0 12 * * *", "Sat 2027-01-02 12:00:00"},
        {" 5,10-20/5\t3  * * * \n", "Sat 2027-01-02 03:05:00"},
        {"7/20 * * * *", "Fri 2027-01-01 12:07:00"},
        {"0 0 * * 7", "Sun 2027-01-03 00:00:00"},
        {"0 0 * Feb sat-sun", "Sat 2027-02-06 00:00:00"},
        {"0 0 13 * mon", "Mon 2027-01-04 00:00:00"},  /* either day */
        {"0 0 */2 * mon", "Mon 2027-01-11 00:00:00"}, /* both, as a star begins one */
        {"0 0 29 2 *", "Tue 2028-02-29 00:00:00"},
        {"*/60 */24 * * *", "Sat 2027-01-02 00:00:00"},
        {"0 0 ? * mon", "Mon 2027-01-04 00:00:00"},
        {"0 0 13 * ?", "Wed 2027-01-13 00:00:00"},
        {"@every 5m", "Fri 2027-01-01 12:05:00"},
        {"@monthly", "Mon 2027-02-01 00:00:00"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        assert_string_equal(next(cases[i][0], "2027-01-01 12:00:00"), cases[i][1]);
    }
}

static void a_mistake_is_named(void **state)
{
    static const char *const cases[][2] = {
        {"", "five fields"},
        {"0 0 3 * * *", "five fields"},
        {"every 10", "with a unit"},
        {"every 0s", "from 10ms"},
        {"60 * * * *", "the minute '60'"},
        {"* 5-2 * * *", "the hour '5-2' has a range that runs backwards"},
        {"* * 0 * *", "the day '0'"},
        {"* * * 1, *", "the month '1,'"},
        {"* * * * monday", "the weekday 'monday'"},
        {"*/0 * * * *", "the minute"},
        {"*/90 * * * *", "a step from 1 to 60"},
        {"? * * * *", "the minute '?'"},
        {"0 0 30 2 *", "no such date"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        struct when when;
        struct chassis_error err;
        assert_error(when_parse(cases[i][0], &when, &err), &err, CHASSIS_CONFIG, cases[i][1]);
    }
}

static void any_text_is_refused_or_has_a_next_time(void **state)
{
    static const char *const parts[] = {"*", "*", "*", "1",  "2",   "7",   "31",  "4294967297",
                                        "/", "-", ",", "ja", "jan", "sun", "\xff"};
    struct chassis_prng prng;
    chassis_prng_init(&prng, 1);
    unsigned good = 0;
    for (int i = 0; i < 20000; i++) {
        struct chassis_buf text = {0};
        struct when when;
        for (int fields = 0; fields < 5;) {
            bool last = chassis_prng_chance(&prng, 0.8);
            chassis_buf_printf(&text, "%s%s", parts[chassis_prng_below(&prng, TEST_COUNT(parts))],
                               last ? " " : "");
            fields += last;
        }
        if (when_parse((const char *)text.data, &when, NULL) == 0) {
            assert_in_range(when_next_ms(&when, 1800000000000), 1800000000001, INT64_MAX - 1);
            good++;
        }
        chassis_buf_fini(&text);
    }
    assert_true(good > 20);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_next_time_is_that_of_crontab),
        cmocka_unit_test(a_mistake_is_named),
        cmocka_unit_test(any_text_is_refused_or_has_a_next_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
