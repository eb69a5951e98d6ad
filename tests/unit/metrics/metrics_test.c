#include "tests/test.h"

#include <math.h>
#include <signal.h>
#include <sys/wait.h>
#include <time.h>

#include <chassis/metrics.h>

#include "metrics/series.h"
#include "metrics/trace.h"
#include "lib/metrics_page.h"
#include "lib/system.h"

static void the_same_name_and_labels_are_the_same_metric(void **state)
{
    struct chassis_label get[] = {{"method", "Get"}}, set[] = {{"method", "Set"}};
    struct chassis_counter *a = chassis_counter("calls_total", "Calls.", get, 1);
    struct chassis_counter *b = chassis_counter("calls_total", "Calls.", set, 1);
    assert_ptr_not_equal(a, b);
    assert_ptr_equal(a, chassis_counter("calls_total", "Calls.", get, 1));
    chassis_counter_add(a, 2);
    chassis_counter_add(b, 40);
    assert_int_equal(chassis_counter_value(a), 2);
    assert_true(test_metric("calls_total{method='Get'}") == 2);
    assert_true(test_metric("calls_total{method='Set'}") == 40);

    struct chassis_gauge *gauge = chassis_gauge("queue_length", "Waiting requests.", NULL, 0);
    chassis_gauge_set(gauge, 5);
    chassis_gauge_add(gauge, -7);
    assert_int_equal(chassis_gauge_value(gauge), -2);
    assert_true(test_metric("queue_length") == -2);
}

static void label_values_and_help_are_escaped(void **state)
{
    struct chassis_label labels[] = {{"a", "x\\y\"z\nw"}, {"b", ""}};
    chassis_counter("odd_total", "A \\ and\na new line.", labels, 2);
    assert_contains(test_metrics(), "\nodd_total{a=\"x\\\\y\\\"z\\nw\",b=\"\"} 0\n");
    assert_contains(test_metrics(), "# HELP odd_total A \\\\ and\\na new line.\n");
    struct chassis_label of_a_caller[] = {{"a", "\xc3\xa4 \xe4"}, {"b", NULL}};
    chassis_counter("odd_total", "Odd.", of_a_caller, 2);
    assert_contains(test_metrics(), "\nodd_total{a=\"\xc3\xa4 \xef\xbf\xbd\",b=\"\"} 0\n");
}

static void a_histogram_counts_what_is_at_or_below_each_bound(void **state)
{
    const double bounds[] = {1, 2, 4};
    struct chassis_histogram *h = chassis_histogram("size_bytes", "Sizes.", bounds, 3, NULL, 0);
    assert_true(chassis_histogram_quantile(h, 0.5) == 0);
    const double values[] = {0.5, 1, 1.5, 3, 100, NAN};
    for (int i = 0; i < 6; i++) {
        chassis_histogram_observe(h, values[i]);
    }
    assert_int_equal(chassis_histogram_count(h), 5);
    assert_true(test_metric("size_bytes_bucket{le='1'}") == 2);
    assert_true(test_metric("size_bytes_bucket{le='2'}") == 3);
    assert_true(test_metric("size_bytes_bucket{le='4'}") == 4);
    assert_true(test_metric("size_bytes_bucket{le='+Inf'}") == 5);
    assert_true(test_metric("size_bytes_sum") == 106);
    assert_true(test_metric("size_bytes_count") == 5);
    assert_true(chassis_histogram_quantile(h, 0.2) == 0.5);
    assert_true(chassis_histogram_quantile(h, 0.6) == 2);
    assert_true(chassis_histogram_quantile(h, 0.7) == 3);
    assert_true(chassis_histogram_quantile(h, 1) == 4);
    assert_true(chassis_histogram_quantile(h, 99) == 4);
    assert_true(chassis_histogram_quantile(h, NAN) == 0);
}

static int64_t read_number(void *data)
{
    return *(int *)data;
}

static void a_function_is_asked_when_rendering_until_it_is_taken_away(void **state)
{
    int number = 17;
    chassis_gauge_fn("asked", "Asked when rendering.", NULL, 0, read_number, &number);
    assert_true(test_metric("asked") == 17);
    number = 18;
    assert_true(test_metric("asked") == 18);
    chassis_gauge_fn("asked", "Asked when rendering.", NULL, 0, NULL, NULL);
    assert_lacks(test_metrics(), "\nasked ");
}

static void a_family_does_not_grow_without_bound(void **state)
{
    struct chassis_counter *last = NULL;
    for (int i = 0; i < 3000; i++) {
        struct chassis_label labels[] = {{"l", test_printf("v%d", i)}};
        last = chassis_counter("many_total", "Many.", labels, 1);
        chassis_counter_add(last, 1);
    }
    assert_true(test_metric("many_total{l='v999'}") == 1);
    assert_true(test_metric("many_total{l='other'}") == 2000);
    assert_lacks(test_metrics(), "v1000");
}

static void series_are_replaced_together_and_bounded(void **state)
{
    struct chassis_series sum = {.name = "queue_items", .help = "Items."};
    struct chassis_series greatest = {.name = "queue_age", .help = "Age.", .greatest = true};
    for (int i = 0; i < CHASSIS_SERIES_MAX + 3; i++) {
        struct chassis_label label = {"queue", test_printf("q%d", i)};
        chassis_series_add(&sum, &label, 1, i);
        chassis_series_add(&greatest, &label, 1, i % 1002);
    }
    assert_true(test_metric("queue_items{queue='q7'}") == -1);
    chassis_series_publish(&sum);
    chassis_series_publish(&greatest);
    assert_true(test_metric("queue_items{queue='q7'}") == 7);
    assert_true(test_metric("queue_items{queue='(other)'}") == 3003);
    assert_true(test_metric("queue_age{queue='(other)'}") == 1001);
    chassis_series_add(&sum, &(struct chassis_label){"queue", "new"}, 1, 5);
    chassis_series_publish(&sum);
    assert_true(test_metric("queue_items{queue='new'}") == 5);
    assert_true(test_metric("queue_items{queue='q7'}") == -1);
    assert_true(test_metric("queue_items{queue='(other)'}") == -1);
}

static void the_process_tells_of_itself(void **state)
{
    double rss = test_metric("process_resident_memory_bytes");
    assert_true(rss > 100e3 && rss < 4e9);
    double anonymous = test_metric("chassis_anonymous_memory_bytes");
    memset(test_alloc(40 << 20), 1, 40 << 20);
    assert_true(test_metric("chassis_anonymous_memory_bytes") > anonymous + 20e6);
    double before = test_metric("process_open_fds");
    int fd = dup(0);
    assert_true(test_metric("process_open_fds") == before + 1);
    close(fd);
    double start = test_metric("process_start_time_seconds");
    assert_true(start <= (double)time(NULL) + 2 && start > (double)time(NULL) - 3600);
    assert_true(test_metric("process_cpu_seconds_total") >= 0);
    assert_true(test_metric("process_max_fds") > 0);
    assert_true(test_metric("process_threads") >= 1);
    assert_true(test_metric("process_virtual_memory_bytes") >= rss);
}

/* The judge is Prometheus' own tool; that it is missing is a failure, not a skip. */
static void promtool_finds_nothing_to_complain_about(void **state)
{
    struct chassis_label labels[] = {{"rpc", "a.B/C"}};
    chassis_histogram_observe(
        chassis_histogram("call_duration_seconds", "Duration.", NULL, 0, labels, 1), 0.003);
    const char *page = test_write_file(test_path("page"), V(test_metrics()));
    int status = test_shell("promtool check metrics < '%s'", page);
    if (status == 127) {
        fail_msg("promtool is not installed (package prometheus)");
    }
    assert_int_equal(status, 0);
}

static void families_are_sorted_by_name(void **state)
{
    char previous[256] = "";
    unsigned families = 0;
    for (const char *p = strstr(test_metrics(), "# TYPE "); p != NULL;
         p = strstr(p + 1, "# TYPE ")) {
        char name[256];
        assert_int_equal(sscanf(p, "# TYPE %255s", name), 1);
        assert_true(strcmp(previous, name) < 0);
        strcpy(previous, name);
        families++;
    }
    assert_true(families > 10);
}

static void *hammer(void *data)
{
    struct chassis_counter *counter = chassis_counter("hammer_total", "Hammer.", NULL, 0);
    struct chassis_histogram *h = chassis_histogram("hammer_seconds", "Hammer.", NULL, 0, NULL, 0);
    for (int i = 0; i < 20000; i++) {
        chassis_counter_add(counter, 1);
        chassis_histogram_observe(h, 0.5);
    }
    return NULL;
}

static void no_update_of_many_threads_is_lost(void **state)
{
    struct test_threads threads = test_spawn(4, hammer, NULL, 0);
    test_metrics();
    test_join(threads);
    assert_true(test_metric("hammer_total") == 80000);
    assert_true(test_metric("hammer_seconds_count") == 80000);
    assert_true(test_metric("hammer_seconds_sum") == 40000);
}

static bool ends_in_panic(void (*body)(void))
{
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        signal(SIGABRT, SIG_DFL);
        close(STDERR_FILENO);
        body();
        _exit(0);
    }
    int status;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT;
}
static void counter_without_total(void)
{
    chassis_counter("calls", "Calls.", NULL, 0);
}
static void name_in_upper_case(void)
{
    chassis_gauge("Calls", "Calls.", NULL, 0);
}
static void label_with_dash(void)
{
    struct chassis_label labels[] = {{"a-b", "x"}};
    chassis_gauge("g", "G.", labels, 1);
}
static void two_types_of_one_name(void)
{
    chassis_gauge("g", "G.", NULL, 0);
    chassis_histogram("g", "G.", NULL, 0, NULL, 0);
}
static void good_name(void)
{
    chassis_gauge("_g0", "G.", NULL, 0);
}

static void a_wrong_name_is_a_bug_that_shows_at_once(void **state)
{
    assert_true(ends_in_panic(counter_without_total));
    assert_true(ends_in_panic(name_in_upper_case));
    assert_true(ends_in_panic(label_with_dash));
    assert_true(ends_in_panic(two_types_of_one_name));
    assert_false(ends_in_panic(good_name));
}

#define TRACE "4bf92f3577b34da6a3ce929d0e0e4736"
#define SPAN  "00f067aa0ba902b7"

static void a_traceparent_is_taken_strictly(void **state)
{
    static const struct {
        const char *header;
        bool good;
    } cases[] = {
        {"00-" TRACE "-" SPAN "-01", true},
        {"00-" TRACE "-" SPAN "-00", true},
        {"cc-" TRACE "-" SPAN "-01-what-comes-later", true},
        {"cc-" TRACE "-" SPAN "-01", true},
        {"cc-" TRACE "-" SPAN "-01x", false},
        {"00-" TRACE "-" SPAN "-01-more", false},
        {"ff-" TRACE "-" SPAN "-01", false},
        {"00-" TRACE "-" SPAN "-0", false},
        {"00-" TRACE "-" SPAN "-0g", false},
        {"00-00000000000000000000000000000000-" SPAN "-01", false},
        {"00-" TRACE "-0000000000000000-01", false},
        {"00-4BF92f3577b34da6a3ce929d0e0e4736-" SPAN "-01", false},
        {"00_" TRACE "-" SPAN "-01", false},
        {" 00-" TRACE "-" SPAN "-01", false},
        {"", false},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        struct chassis_trace trace;
        int rc = chassis_trace_parse(V(cases[i].header), &trace);
        if ((rc == 0) != cases[i].good) {
            fail_msg("'%s': %d", cases[i].header, rc);
        }
        if (rc == 0 && cases[i].header[0] == '0') {
            char again[CHASSIS_TRACE_PARENT_LEN + 1];
            chassis_trace_format(&trace, again);
            assert_string_equal(again, cases[i].header);
        }
    }
}

static void *new_trace(void *data)
{
    chassis_trace_new(data);
    return NULL;
}

static void new_ids_differ_and_a_child_stays_in_its_trace(void **state)
{
    struct chassis_trace traces[8];
    test_join(test_spawn(8, new_trace, traces, sizeof *traces));
    for (int i = 0; i < 8; i++) {
        for (int k = 0; k < i; k++) {
            assert_memory_not_equal(traces[i].trace_id, traces[k].trace_id, 16);
            assert_memory_not_equal(traces[i].span_id, traces[k].span_id, 8);
        }
    }
    struct chassis_trace child;
    traces[0].flags = CHASSIS_TRACE_SAMPLED;
    chassis_trace_child(&traces[0], &child);
    assert_memory_equal(child.trace_id, traces[0].trace_id, 16);
    assert_memory_not_equal(child.span_id, traces[0].span_id, 8);
    assert_int_equal(child.flags, CHASSIS_TRACE_SAMPLED);
    char text[33], span[17], header[CHASSIS_TRACE_PARENT_LEN + 1];
    chassis_trace_id_text(&child, text);
    chassis_trace_span_text(&child, span);
    chassis_trace_format(&child, header);
    assert_memory_equal(header + 3, text, 32);
    assert_memory_equal(header + 36, span, 16);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_same_name_and_labels_are_the_same_metric),
        cmocka_unit_test(label_values_and_help_are_escaped),
        cmocka_unit_test(a_histogram_counts_what_is_at_or_below_each_bound),
        cmocka_unit_test(a_function_is_asked_when_rendering_until_it_is_taken_away),
        cmocka_unit_test(a_family_does_not_grow_without_bound),
        cmocka_unit_test(series_are_replaced_together_and_bounded),
        cmocka_unit_test(the_process_tells_of_itself),
        TEST_IN_DIR(promtool_finds_nothing_to_complain_about),
        cmocka_unit_test(families_are_sorted_by_name),
        cmocka_unit_test(no_update_of_many_threads_is_lost),
        cmocka_unit_test(a_wrong_name_is_a_bug_that_shows_at_once),
        cmocka_unit_test(a_traceparent_is_taken_strictly),
        cmocka_unit_test(new_ids_differ_and_a_child_stays_in_its_trace),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
