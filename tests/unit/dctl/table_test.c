/* The command table: parsing, help, the reference page, exit codes. */
#include "run.h"

#include <chassis/client.h>

static void every_command_is_complete_and_named_once(void **state)
{
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        assert_non_null(c->run);
        assert_non_null(c->args);
        assert_true(strlen(c->help) > 10 && c->help[strlen(c->help) - 1] == '.');
        assert_true(c->args_min <= c->args_max);
        for (const struct dctl_command *other = c + 1; other->name != NULL; other++) {
            assert_string_not_equal(c->name, other->name);
        }
        for (const struct dctl_option *o = c->options; o != NULL && o->name != NULL; o++) {
            assert_true((o->value == DCTL_FLAG) == (o->arg == NULL));
            if (strcmp(c->name, "logs") == 0 && strcmp(o->name, "env") == 0) {
                continue; /* it has a meaning of its own there */
            }
            for (const struct dctl_option *g = dctl_global_options; g->name != NULL; g++) {
                assert_string_not_equal(o->name, g->name);
                assert_true(o->letter == 0 || o->letter != g->letter);
            }
        }
    }
}

static void help_of_all_groups_and_commands_comes_from_the_table(void **state)
{
    RUN_OK("help", "--all");
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        assert_contains(ran.out, c->help);
    }
    RUN_OK("kv", "--help");
    assert_contains(ran.out, "kv set KEY VALUE");
    assert_lacks(ran.out, "services list");
    RUN_OK("kv", "list", "-h");
    assert_contains(ran.out, "dctl kv list [PREFIX] [options]");
    assert_contains(ran.out, "-n, --limit COUNT");
    assert_contains(ran.out, "--endpoint");
}

static void the_reference_page_names_every_command_and_option(void **state)
{
    RUN_OK("docs");
    for (const struct dctl_command *c = dctl_commands(); c->name != NULL; c++) {
        assert_contains(ran.out, test_printf("\n## dctl %s\n", c->name));
        for (const struct dctl_option *o = c->options; o != NULL && o->name != NULL; o++) {
            assert_contains(ran.out, o->help);
        }
    }
}

static void wrong_usage_says_what_is_wrong_and_exits_with_2(void **state)
{
    static const struct {
        const char *words[8], *says;
    } cases[] = {
        {{"frobnicate"}, "no command 'frobnicate'"},
        {{"kv", "frobnicate"}, "no command 'kv frobnicate'"},
        {{"frobnicate", "--limit", "3"}, "no command 'frobnicate"},
        {{"kv", "get"}, "kv get needs KEY"},
        {{"kv", "get", "a", "b"}, "kv get takes only KEY"},
        {{"kv", "get", "a", "--frob"}, "no option '--frob' for kv get"},
        {{"kv", "list", "--limit", "many"}, "--limit takes a number, not 'many'"},
        {{"kv", "list", "--limit"}, "--limit needs a value: COUNT"},
        {{"kv", "list", "-o", "xml"}, "--output cannot be 'xml'"},
        {{"kv", "list", "--timeout", "soon"}, "--timeout takes a time"},
        {{"kv", "get", "a", "--stale=yes"}, "--stale takes no value"},
        {{"kv", "cas", "a", "first", "b"}, "REVISION is a number, not 'first'"},
        {{"kv", "txn"}, "nothing to do"},
        {{"kv", "txn", "--if", "a is 3", "--then", "del a"}, "'a is 3' is no condition"},
        {{"kv", "txn", "--then", "drop a"}, "'drop a' is no operation"},
        {{"completion", "tcsh"}, "no completion for 'tcsh'"},
        {{"help", "frobnicate"}, "no command 'frobnicate'"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        run_dctl(cases[i].words);
        assert_exit(DCTL_USAGE, cases[i].says);
        assert_string_equal(ran.out, "");
    }
}

static void a_wrong_command_or_option_is_told_the_nearest(void **state)
{
    static const struct {
        const char *words[3], *says;
    } cases[] = {
        {{"kv", "put", "a"}, "no command 'kv put'; did you mean 'kv set'?"},
        {{"service", "list"}, "no command 'service list'; did you mean 'services list'?"},
        {{"stream", "ls"}, "did you mean 'streams list'?"},
        {{"set", "kv"}, "did you mean 'kv set'?"},
        {{"list", "streams"}, "did you mean 'streams list'?"},
        {{"get", "key"}, "did you mean 'kv get'?"},
        {{"verify"}, "did you mean 'cluster verify'?"},
        {{"backup", "file"}, "did you mean 'machine backup', or 'cluster backup'?"},
        {{"restore"}, "did you mean 'machine restore', or"},
        {{"cluster", "restore"}, "option --restore FILE"},
        {{"rn"}, "did you mean 'run'?"},
        {{"kv", "list", "--endpont=x"}, "did you mean '--endpoint'?"},
        {{"kv", "del", "-x"}, "a value that begins with '-' goes behind --"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        RUN(cases[i].words[0], cases[i].words[1], cases[i].words[2]);
        assert_exit(DCTL_USAGE, cases[i].says);
    }
    RUN("xyzzy");
    assert_lacks(ran.err, "did you mean");
}

static void no_arguments_print_help_as_an_error(void **state)
{
    run_dctl((const char *const[]){NULL});
    assert_exit(DCTL_USAGE, "dctl help --all");
}

static void options_may_stand_anywhere_and_with_equals(void **state)
{
    RUN_OK("-o", "json", "version");
    assert_contains(ran.out, "\"version\": \"");
    const char *first = test_text(V(ran.out));
    RUN("version", "--output=json");
    assert_string_equal(ran.out, first);
    RUN("version", "-ojson");
    assert_string_equal(ran.out, first);
}

static void words_after_two_dashes_are_arguments(void **state)
{
    RUN("completion", "--", "--weird");
    assert_exit(DCTL_USAGE, "no completion for '--weird'");
}

static void times_are_read_with_their_units(void **state)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } good[] = {{"500ms", 500},  {"5s", 5000},      {"7", 7000},    {"2m", 120000},
                {"1h", 3600000}, {"7d", 604800000}, {"1.5s", 1500}, {"1h30m", 5400000}};
    static const char *const bad[] = {"", "ms", "5w", "-1s", "1.5ms", "1h30", "9999999999999s"};
    uint64_t ms;
    for (size_t i = 0; i < TEST_COUNT(good); i++) {
        assert_int_equal(dctl_parse_duration_ms(good[i].text, &ms), 0);
        assert_int_equal(ms, good[i].ms);
    }
    for (size_t i = 0; i < TEST_COUNT(bad); i++) {
        assert_int_not_equal(dctl_parse_duration_ms(bad[i], &ms), 0);
    }
}

static void exit_codes_tell_not_found_from_unavailable(void **state)
{
    assert_int_equal(dctl_exit_of(0), DCTL_OK);
    assert_int_equal(dctl_exit_of(CHASSIS_NOT_FOUND), DCTL_NOT_FOUND);
    assert_int_equal(dctl_exit_of(CHASSIS_UNAVAILABLE), DCTL_UNAVAILABLE);
    assert_int_equal(dctl_exit_of(CHASSIS_NO_QUORUM), DCTL_UNAVAILABLE);
    assert_int_equal(dctl_exit_of(CHASSIS_DEADLINE_EXCEEDED), DCTL_UNAVAILABLE);
    assert_int_equal(dctl_exit_of(CHASSIS_ABORTED), DCTL_FAILED);
    assert_int_equal(dctl_exit_of(CHASSIS_PERMISSION_DENIED), DCTL_FAILED);
}

static void nobody_listening_exits_with_4(void **state)
{
    RUN("kv", "get", "a", "--endpoint", test_dead_address(), "--timeout", "2s");
    assert_exit(DCTL_UNAVAILABLE, "dctl: ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_command_is_complete_and_named_once),
        cmocka_unit_test(help_of_all_groups_and_commands_comes_from_the_table),
        cmocka_unit_test(the_reference_page_names_every_command_and_option),
        cmocka_unit_test(wrong_usage_says_what_is_wrong_and_exits_with_2),
        cmocka_unit_test(a_wrong_command_or_option_is_told_the_nearest),
        cmocka_unit_test(no_arguments_print_help_as_an_error),
        cmocka_unit_test(options_may_stand_anywhere_and_with_equals),
        cmocka_unit_test(words_after_two_dashes_are_arguments),
        cmocka_unit_test(times_are_read_with_their_units),
        cmocka_unit_test(exit_codes_tell_not_found_from_unavailable),
        cmocka_unit_test(nobody_listening_exits_with_4),
    };
    setenv("DRAFT_ENDPOINT", test_dead_address(), 1);
    return cmocka_run_group_tests_name("dctl", tests, NULL, NULL);
}
