/* The system's files of time zones, and the table that is made of them. */
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include <chassis/plugin/log_sink.h>

#include "common.h"
#include "drasi/zones/tzdata.h"

enum { DAY_S = 86400 };

/* Until 2100, if time_t has room for that. Each change is found to the second. */
static void assert_as_the_c_library(const struct chassis_zone *zone, const char *tz, int64_t from_s)
{
    int64_t end_s = sizeof(time_t) > 4 ? 4102444800 : INT32_MAX, last_s = from_s;
    setenv("TZ", tz, 1);
    tzset();
    for (int64_t at_s = from_s; at_s < end_s; last_s = at_s, at_s += 20 * DAY_S) {
        int64_t ends_s[] = {last_s, at_s};
        while (ends_s[1] - ends_s[0] > 1 &&
               chassis_zone_offset(zone, ends_s[0]) != chassis_zone_offset(zone, ends_s[1])) {
            int64_t middle_s = (ends_s[0] + ends_s[1]) / 2;
            ends_s[chassis_zone_offset(zone, middle_s) != chassis_zone_offset(zone, ends_s[0])] =
                middle_s;
        }
        for (size_t i = 0; i < 2; i++) {
            struct tm theirs;
            assert_non_null(localtime_r(&(time_t){(time_t)ends_s[i]}, &theirs));
            if (chassis_zone_offset(zone, ends_s[i]) != theirs.tm_gmtoff) {
                fail_msg("%s differs at %lld", tz, (long long)ends_s[i]);
            }
        }
    }
}

static void offsets_are_those_of_the_c_library(void **state)
{
    static const char *const names[] = {
        "Africa/Casablanca", "America/Argentina/Salta", "America/Nuuk",        "America/Santiago",
        "Asia/Jerusalem",    "Asia/Kathmandu",          "Australia/Lord_Howe", "Etc/GMT+5",
        "Europe/Dublin",     "Europe/Vatican"};
    struct chassis_view table = drs_tzdata_read(NULL, &arena);
    for (size_t i = 0; i < COUNT(names); i++) {
        struct chassis_zone zone;
        assert_true(chassis_zone_find(table, chassis_view_str(names[i]), &zone));
        assert_as_the_c_library(&zone, names[i], -2082844800);
    }
}

/* Without transitions, and one hour east of UTC. */
static struct chassis_view file_of(const char *footer)
{
    static const uint8_t block[44 + 6 + 1] = {
        'T', 'Z', 'i', 'f', '2', [39] = 1, [43] = 1, [46] = 0x0e, 0x10};
    struct chassis_buf *file = test_buf();
    chassis_buf_append(file, block, sizeof block);
    chassis_buf_append(file, block, sizeof block);
    chassis_buf_printf(file, "\n%s\n", footer);
    return chassis_buf_view(file);
}

static void a_footer_names_days_in_three_ways(void **state)
{
    static const char *const footers[] = {"AAA-1BBB,J60/-1:30,300/26",
                                          "<+01>-1<+03>-3,M10.5.6/0,M2.5.0"};
    static const char *const wrong[] = {"AAA", "AAA-1BBB", "AAA-1BBB,M13.1.0,M1.1.0", "AAA-99",
                                        "<AAA-1"};
    struct chassis_zone zone;
    for (size_t i = 0; i < COUNT(footers); i++) {
        assert_true(chassis_tzif_parse(file_of(footers[i]), &arena, &zone));
        assert_as_the_c_library(&zone, footers[i], 400 * DAY_S);
    }
    for (size_t i = 0; i < COUNT(wrong); i++) {
        assert_false(chassis_tzif_parse(file_of(wrong[i]), &arena, &zone));
    }
}

static void only_whole_files_of_zones_count(void **state)
{
    struct chassis_view file = file_of("AAA-1BBB,M3.5.0,M10.5.0/3");
    struct chassis_zone zone;
    assert_int_equal(drs_tzdata_read(test_path("absent"), &arena).len, 0);
    test_write_file(test_path("Good"), file);
    test_write_file(test_path("localtime"), file);
    test_write_file(test_path("Text"), chassis_view_str("no zone\n"));
    struct chassis_view table = drs_tzdata_read(test_dir(), &arena);
    assert_int_equal(chassis_get_le32(table.data), 1);
    assert_true(chassis_zone_find(table, chassis_view_str("Good"), &zone));
    assert_int_equal(chassis_zone_offset(&zone, 180 * DAY_S), 7200);
    for (size_t len = 0; len < file.len; len++) {
        assert_false(chassis_tzif_parse(chassis_view(file.data, len), &arena, &zone));
    }
    for (size_t len = 0; len < table.len; len++) {
        assert_false(
            chassis_zone_find(chassis_view(table.data, len), chassis_view_str("Good"), &zone));
    }
}

static void a_damaged_file_is_named_in_the_log(void **state)
{
    struct chassis_view file = file_of("AAA-1");
    char log[1024] = "";
    int fd = open(test_path("read.log"), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    test_write_file(test_path("Text"), chassis_view_str("no zone\n"));
    test_write_file(test_path("Cut"), chassis_view(file.data, file.len / 2));
    chassis_log_set_sink(chassis_log_sink_json(fd));
    assert_int_equal(drs_tzdata_read(test_dir(), &arena).len, 0);
    chassis_log_set_sink(chassis_log_sink_json(STDERR_FILENO));
    assert_true(pread(fd, log, sizeof log - 1, 0) > 0);
    close(fd);
    assert_non_null(strstr(log, "\"files\":1,"));
    assert_non_null(strstr(log, "/Cut': it is damaged"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(offsets_are_those_of_the_c_library),
        cmocka_unit_test(a_footer_names_days_in_three_ways),
        TEST_IN_DIR(only_whole_files_of_zones_count),
        TEST_IN_DIR(a_damaged_file_is_named_in_the_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
