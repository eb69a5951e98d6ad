#include "tests/test.h"

#include <fcntl.h>
#include <math.h>
#include <signal.h>
#include <sys/wait.h>

#include <jansson.h>

#include <chassis/log.h>
#include <chassis/plugin/log_sink.h>

#include "base/assert.h"
#include "lib/system.h"

static int ends[2]; /* a pipe that catches what the sink under test writes */
static char caught[1 << 17];

static void catch_with(struct chassis_log_sink *(*make)(int fd))
{
    assert_int_equal(pipe(ends), 0);
    fcntl(ends[1], F_SETPIPE_SZ, 1 << 17);
    fcntl(ends[0], F_SETFL, O_NONBLOCK);
    chassis_log_set_sink(make(ends[1]));
}

static struct chassis_log_sink *console(int fd)
{
    return chassis_log_sink_console(fd, false);
}

static struct chassis_log_sink *console_coloured(int fd)
{
    return chassis_log_sink_console(fd, true);
}

static const char *what_came(void)
{
    size_t len = 0;
    for (;;) {
        ssize_t n = read(ends[0], caught + len, sizeof caught - 1 - len);
        if (n <= 0) {
            break;
        }
        len += (size_t)n;
    }
    caught[len] = '\0';
    return caught;
}

/* One line that a foreign parser takes as one JSON object. */
static json_t *one_json_line(void)
{
    const char *line = what_came();
    size_t len = strlen(line);
    assert_true(len > 0 && len <= 16 * 1024);
    assert_ptr_equal(strchr(line, '\n'), line + len - 1);
    json_error_t error;
    static json_t *object; /* lives until the next call */
    json_decref(object);
    object = json_loads(line, JSON_REJECT_DUPLICATES, &error);
    if (object == NULL) {
        fail_msg("not JSON: %s: %s", error.text, line);
    }
    return object;
}

static const char *text_of(json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text != NULL ? text : "(no text)";
}

static int catch_json(void **state)
{
    catch_with(chassis_log_sink_json);
    return 0;
}

static int done(void **state)
{
    chassis_log_set_sink(chassis_log_sink_json(STDERR_FILENO));
    close(ends[0]);
    close(ends[1]);
    return 0;
}

static void a_record_is_one_json_line_with_all_its_fields(void **state)
{
    struct chassis_logger *log = chassis_log_module("test.json");
    const uint8_t bytes[] = {0x00, 0xab, 0xff};
    struct chassis_error err = {.code = CHASSIS_NOT_FOUND, .text = "no \"such\" key"};
    chassis_log_warn(log, "hello\n\"world\"\\", chassis_f_str("s", "tab\there \x1b[31m"),
                     chassis_f_str("none", NULL), chassis_f_view("view", chassis_view("ab", 2)),
                     chassis_f_i64("i", INT64_MIN), chassis_f_u64("u", 7), chassis_f_f64("f", 0.1),
                     chassis_f_f64("nan", NAN), chassis_f_f64("inf", -INFINITY),
                     chassis_f_bool("b", true), chassis_f_hex("h", chassis_view(bytes, 3)),
                     chassis_f_code(CHASSIS_NO_QUORUM), chassis_f_err(&err));
    json_t *o = one_json_line();
    assert_null(strchr(caught, '\x1b'));
    assert_string_equal(text_of(o, "level"), "warn");
    assert_string_equal(text_of(o, "module"), "test.json");
    assert_string_equal(text_of(o, "msg"), "hello\n\"world\"\\");
    assert_string_equal(text_of(o, "s"), "tab\there \x1b[31m");
    assert_true(json_is_null(json_object_get(o, "none")));
    assert_string_equal(text_of(o, "view"), "ab");
    assert_true(json_integer_value(json_object_get(o, "i")) == INT64_MIN);
    assert_true(json_real_value(json_object_get(o, "f")) == 0.1);
    assert_string_equal(text_of(o, "nan"), "NaN");
    assert_string_equal(text_of(o, "inf"), "-Inf");
    assert_true(json_is_true(json_object_get(o, "b")));
    assert_string_equal(text_of(o, "h"), "00abff");
    assert_string_equal(text_of(o, "code"), "NO_QUORUM");
    assert_string_equal(text_of(o, "error"), "no \"such\" key");
    int year, ms, n = 0;
    const char *time = text_of(o, "time");
    assert_int_equal(sscanf(time, "%4d-%*2d-%*2dT%*2d:%*2d:%*2d.%3dZ%n", &year, &ms, &n), 2);
    assert_int_equal(n, 24);
    assert_int_equal(strlen(time), 24);
}

static void bytes_that_are_no_utf8_are_replaced(void **state)
{
    static const struct {
        const char *in, *out;
    } cases[] = {
        {"gr\xc3\xbc\xc3\x9f", "gr\xc3\xbc\xc3\x9f"},
        {"\xf0\x9f\x98\x80", "\xf0\x9f\x98\x80"},
        {"a\xff"
         "b",
         "a\xef\xbf\xbd"
         "b"},
        {"\xc0\xaf", "\xef\xbf\xbd\xef\xbf\xbd"},                 /* overlong */
        {"\xed\xa0\x80", "\xef\xbf\xbd\xef\xbf\xbd\xef\xbf\xbd"}, /* surrogate */
        {"\xe2\x82", "\xef\xbf\xbd\xef\xbf\xbd"},                 /* ends too early */
        {"\xc2\x9b", "\xc2\x9b"}, /* C1 control, escaped on the way */
    };
    struct chassis_logger *log = chassis_log_module("test.utf8");
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        chassis_log_info(log, cases[i].in, chassis_f_str("k", cases[i].in));
        json_t *o = one_json_line();
        assert_lacks(caught, "\xc2\x9b");
        assert_string_equal(text_of(o, "msg"), cases[i].out);
        assert_string_equal(text_of(o, "k"), cases[i].out);
    }
}

static void a_huge_record_is_cut_and_says_so(void **state)
{
    struct chassis_logger *log = chassis_log_module("test.cut");
    for (size_t size = 16200; size < 16500; size++) {
        /* Every place where the cut may fall, a quote (two bytes escaped) among them. */
        const char *huge = test_repeat(size % 2 != 0 ? "\"" : "x", size);
        chassis_log_info(log, "big", chassis_f_str("k", huge), chassis_f_u64("after", 1),
                         chassis_f_hex("hex", chassis_view(huge, size)));
        json_t *o = one_json_line();
        assert_true(json_is_true(json_object_get(o, "cut")));
        assert_string_equal(text_of(o, "msg"), "big");
        assert_true(strlen(text_of(o, "k")) > 8000);
    }
    const char *message = test_repeat("\n", 19999);
    chassis_log_info(log, message, chassis_f_str("kept", "yes"));
    json_t *o = one_json_line();
    assert_string_equal(text_of(o, "kept"), "yes");
}

static void a_child_carries_its_fields_and_those_of_its_parent(void **state)
{
    struct chassis_logger *log = chassis_log_module("test.child");
    char key[] = "value that changes";
    struct chassis_log_field first[] = {chassis_f_str("request", key), chassis_f_u64("n", 1)};
    struct chassis_log_field second[] = {chassis_f_str("peer", "a b")};
    struct chassis_logger *child = chassis_log_child(log, first, 2);
    struct chassis_logger *grandchild = chassis_log_child(child, second, 1);
    memset(key, 'x', sizeof key - 1);
    chassis_log_free(child);
    chassis_log_info(grandchild, "m", chassis_f_bool("own", true));
    json_t *o = one_json_line();
    assert_string_equal(text_of(o, "request"), "value that changes");
    assert_string_equal(text_of(o, "peer"), "a b");
    assert_true(json_is_true(json_object_get(o, "own")));

    const char *huge = test_repeat("y", 5999);
    struct chassis_log_field big[] = {chassis_f_str("big", huge)};
    struct chassis_logger *cut = chassis_log_child(grandchild, big, 1);
    struct chassis_logger *below = chassis_log_child(cut, second, 1);
    chassis_log_info(below, "m");
    o = one_json_line();
    assert_true(json_is_true(json_object_get(o, "fields_cut")));
    chassis_log_free(below);
    chassis_log_free(cut);
    chassis_log_free(grandchild);
    chassis_log_free(NULL);
}

static int evaluated(int *count)
{
    return ++*count;
}

static void a_level_changes_live_for_a_module_and_what_is_below_it(void **state)
{
    struct chassis_logger *rpc = chassis_log_module("lv");
    struct chassis_logger *client = chassis_log_module("lv.client");
    struct chassis_logger *other = chassis_log_module("lvx");
    assert_ptr_equal(rpc, chassis_log_module("lv"));
    int count = 0;
    chassis_log_debug(rpc, "m", chassis_f_i64("n", evaluated(&count)));
    assert_int_equal(count, 0);
    chassis_log_set_level("lv", CHASSIS_LOG_DEBUG);
    assert_true(chassis_log_on(rpc, CHASSIS_LOG_DEBUG));
    assert_true(chassis_log_on(client, CHASSIS_LOG_DEBUG));
    assert_false(chassis_log_on(other, CHASSIS_LOG_DEBUG));
    assert_true(chassis_log_on(chassis_log_module("lv.made.later"), CHASSIS_LOG_DEBUG));
    chassis_log_debug(rpc, "m", chassis_f_i64("n", evaluated(&count)));
    assert_int_equal(count, 1);
    chassis_log_set_level("lv.client", CHASSIS_LOG_ERROR);
    assert_false(chassis_log_on(chassis_log_module("lv.client.inner"), CHASSIS_LOG_WARN));
    assert_true(chassis_log_on(chassis_log_module("lv.server"), CHASSIS_LOG_DEBUG));
    chassis_log_set_level("", CHASSIS_LOG_OFF);
    assert_false(chassis_log_on(client, CHASSIS_LOG_FATAL));
    assert_false(chassis_log_on(chassis_log_module("made.later"), CHASSIS_LOG_FATAL));
    chassis_log_set_level("", CHASSIS_LOG_INFO);
    assert_true(chassis_log_on(chassis_log_module("lv.again"), CHASSIS_LOG_INFO));

    enum chassis_log_level level = CHASSIS_LOG_FATAL;
    assert_int_equal(chassis_log_level_parse("loud", &level), CHASSIS_INVALID_ARGUMENT);
    assert_int_equal(level, CHASSIS_LOG_FATAL);
    assert_ok(chassis_log_level_parse("trace", &level));
    assert_int_equal(level, CHASSIS_LOG_TRACE);
    assert_string_equal(chassis_log_level_name(CHASSIS_LOG_OFF), "off");
}

static void the_console_shows_a_line_for_a_person(void **state)
{
    catch_with(console);
    struct chassis_log_field inherited[] = {chassis_f_str("a", "with space"),
                                            chassis_f_str("b", "q\"uote"), chassis_f_u64("c", 3)};
    struct chassis_logger *log =
        chassis_log_child(chassis_log_module("test.console"), inherited, 3);
    chassis_log_error(log, "store \"x\"\nopened\x1b[2J", chassis_f_str("path", "/var/x"),
                      chassis_f_str("e", ""), chassis_f_bool("ok", false));
    const char *line = what_came();
    assert_true(strlen(line) > 13);
    assert_string_equal(line + 12, " ERROR test.console store \"x\"\\nopened\\u001b[2J "
                                   "a=\"with space\" b=\"q\\\"uote\" c=3 path=/var/x e=\"\" "
                                   "ok=false\n");
    const char *huge = test_repeat("z", 39999);
    chassis_log_error(log, huge, chassis_f_str("k", huge));
    line = what_came();
    assert_true(strlen(line) <= 16 * 1024);
    assert_contains(line, "cut=true\n");
    chassis_log_free(log);
    done(state);
}

static void colours_only_when_asked_and_no_color_is_unset(void **state)
{
    struct chassis_logger *log = chassis_log_module("test.colour");
    unsetenv("NO_COLOR");
    catch_with(console_coloured);
    chassis_log_info(log, "m", chassis_f_str("k", "v"));
    assert_contains(what_came(), "\x1b[32mINFO ");
    done(state);
    setenv("NO_COLOR", "1", 1);
    catch_with(console_coloured);
    chassis_log_info(log, "m", chassis_f_str("k", "v"));
    assert_null(strchr(what_came(), '\x1b'));
    done(state);
    unsetenv("NO_COLOR");
}

static void a_reader_that_stays_away_costs_records_and_is_told_so(void **state)
{
    fcntl(ends[1], F_SETPIPE_SZ, 4096);
    fcntl(ends[1], F_SETFL, O_NONBLOCK);
    struct chassis_logger *log = chassis_log_module("test.full");
    const char *text = test_repeat("t", 2999);
    for (int i = 0; i < 3; i++) {
        chassis_log_info(log, text);
    }
    const char *before = strstr(what_came(), "records\":");
    unsigned lost = before != NULL ? (unsigned)strtoul(before + 9, NULL, 10) : 0;
    chassis_log_info(log, "back again");
    const char *note = what_came();
    assert_contains(note, "back again");
    while ((note = strstr(note, "\"msg\":\"records were lost\",\"records\":")) != NULL) {
        note = strchr(note + 30, ':') + 1;
        lost += (unsigned)strtoul(note, NULL, 10);
    }
    assert_int_equal(lost, 2);
}

static void *shout(void *data)
{
    for (int i = 0; i < 200; i++) {
        chassis_log_info(chassis_log_module("test.threads"), "from a thread",
                         chassis_f_str("who", data), chassis_f_i64("i", i));
        chassis_log_set_level("test.threads.other", i % 2 ? CHASSIS_LOG_WARN : CHASSIS_LOG_INFO);
        chassis_log_trace(chassis_log_module("test.threads.other"), "never");
    }
    return NULL;
}

static void lines_of_many_threads_never_mix(void **state)
{
    fcntl(ends[1], F_SETPIPE_SZ, 1 << 20);
    static char names[4][2] = {"a", "b", "c", "d"};
    test_join(test_spawn(4, shout, names, sizeof *names));
    what_came();
    int lines = 0;
    for (char *line = strtok(caught, "\n"); line != NULL; line = strtok(NULL, "\n")) {
        json_t *o = json_loads(line, 0, NULL);
        assert_non_null(o);
        json_decref(o);
        lines++;
    }
    assert_int_equal(lines, 800);
}

static void a_panic_leaves_a_fatal_record(void **state)
{
    chassis_log_module("test.panic");
    pid_t pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        signal(SIGABRT, SIG_DFL);
        close(STDERR_FILENO);
        CHASSIS_PANIC("the %s is wrong", "invariant");
    }
    int status = 0;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT);
    json_t *o = one_json_line();
    assert_string_equal(text_of(o, "level"), "fatal");
    assert_contains(text_of(o, "msg"), "the invariant is wrong");
}

static void a_null_sink_restores_standard_error(void **state)
{
    int saved = dup(STDERR_FILENO);
    dup2(ends[1], STDERR_FILENO);
    chassis_log_set_sink(NULL);
    chassis_log_error(chassis_log_module("restored"), "for a person");
    dup2(saved, STDERR_FILENO);
    close(saved);
    const char *line = what_came();
    assert_non_null(strstr(line, "for a person"));
    assert_int_not_equal(line[0], '{');
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, catch_json, done)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_record_is_one_json_line_with_all_its_fields),
        TEST(bytes_that_are_no_utf8_are_replaced),
        TEST(a_huge_record_is_cut_and_says_so),
        TEST(a_child_carries_its_fields_and_those_of_its_parent),
        TEST(a_level_changes_live_for_a_module_and_what_is_below_it),
        cmocka_unit_test(the_console_shows_a_line_for_a_person),
        cmocka_unit_test(colours_only_when_asked_and_no_color_is_unset),
        TEST(a_reader_that_stays_away_costs_records_and_is_told_so),
        TEST(lines_of_many_threads_never_mix),
        TEST(a_null_sink_restores_standard_error),
        TEST(a_panic_leaves_a_fatal_record),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
