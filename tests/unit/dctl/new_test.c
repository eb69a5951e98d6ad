/* dctl new among the user's own files, and the stamps of dctl run --watch. */
#include "run.h"

#include <sys/stat.h>
#include <unistd.h>

#include "project/new.h"
#include "project/stamp.h"

#define ENTRY(indent, end)                                                                         \
    indent "- name: b" end indent "  command: build/b" end indent "  ports: auto" end

static const char *text_of(const char *name)
{
    return (const char *)test_read_file(test_path(name)).data;
}

static void a_service_is_entered_however_the_list_is_written(void **state)
{
    static const struct {
        const char *before, *after;
    } cases[] = {
        {"name: x", "name: x\nservices:\n" ENTRY("  ", "\n")},
        {"services: [] # none\n", "services: # none\n" ENTRY("  ", "\n")},
        {"services:\n- {name: a}\n\n# next\nname: x\n",
         "services:\n- {name: a}\n" ENTRY("", "\n") "\n# next\nname: x\n"},
        {"\xef\xbb\xbfservices:\r\n    - name: a",
         "\xef\xbb\xbfservices:\r\n    - name: a\r\n" ENTRY("    ", "\r\n")},
        {"'services':\n # c\n  - command:\n    - x\n#  - name: old\n  - name: a\n...\n",
         "'services':\n # c\n  - command:\n    - x\n#  - name: old\n  - name: a\n" ENTRY(
             "  ", "\n") "...\n"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        const char *after = dctl_yaml_add_service(test_arena(), cases[i].before, "b", false);
        assert_string_equal(after != NULL ? after : "refused", cases[i].after);
    }
    assert_null(dctl_yaml_add_service(test_arena(), "services: [{name: a}]\n", "b", false));
    assert_null(dctl_yaml_add_service(test_arena(), "{name: x}\n", "b", false));
}

static void nothing_is_overwritten(void **state)
{
    assert_ok(chdir(test_dir()));
    test_write_file(test_path(".gitignore"), V("mine\n"));
    RUN_OK("new", ".", "--port", "1", "--entry-port", "2");
    assert_string_equal(text_of(".gitignore"), "mine\n");
    assert_contains(text_of("README.md"), "dctl deploy production");
    RUN("new", ".", "--port", "1", "--entry-port", "2");
    assert_contains(ran.err, "draft.yaml' exists");

    const char *cmake = test_printf("%s# chassis_service(NAME a-b)", text_of("CMakeLists.txt"));
    const char *yaml = text_of("draft.yaml");
    assert_contains(yaml, "\"*.cc\", \"*.cpp\", \"*.cxx\", \"*.hh\", \"*.hpp\"");
    test_write_file(test_path("CMakeLists.txt"), V(cmake));
    assert_ok(mkdir("a-b", 0755));
    test_write_file(test_path("a-b/a_b_test.c"), V("mine"));
    RUN("new", "service", "a-b");
    assert_contains(ran.err, "a_b_test.c' exists; nothing was written");
    assert_string_equal(text_of("draft.yaml"), yaml);
    assert_int_not_equal(access("proto", F_OK), 0);

    assert_ok(unlink("a-b/a_b_test.c"));
    assert_ok(chdir("a-b"));
    RUN_OK("new", "service", "a-b", "--sql");
    assert_contains(text_of("CMakeLists.txt"), test_printf("%s\n\nchassis_proto(", cmake));
    assert_contains(text_of("draft.yaml"), test_printf("%s  - name: a-b\n", yaml));
    assert_contains(text_of("a-b/a_b.c"), "typedef a_b_Item Item;");
    RUN("new", "service", "a_b");
    assert_contains(ran.err, "PREFIX 'a_b' already");
    RUN("new", "service", "../x");
    assert_int_equal(ran.exit, DCTL_USAGE);
    RUN("new", "service", "build");
    assert_int_equal(ran.exit, DCTL_USAGE);
    assert_ok(chdir("/"));
}

static bool is_seen(const char *pattern, const char *file)
{
    const char *const patterns[] = {pattern, NULL};
    uint64_t before = dctl_stamp_patterns(test_dir(), patterns);
    assert_ok(test_shell("cd '%s' && mkdir -p \"$(dirname '%s')\"", test_dir(), file));
    test_write_file(test_path(file), V("x"));
    bool seen = dctl_stamp_patterns(test_dir(), patterns) != before;
    assert_ok(unlink(test_path(file)));
    assert_int_equal(dctl_stamp_patterns(test_dir(), patterns), before);
    return seen;
}

static void patterns_select_sources(void **state)
{
    assert_true(is_seen("*.c", "new folder/deep/a.c"));
    assert_true(is_seen("./src/**/*.c", "src/a.c"));
    assert_true(is_seen("src/", "src/data/a.sql"));
    assert_true(is_seen(".env", ".env"));
    assert_true(is_seen("build", "build/named"));
    assert_true(is_seen(test_path("*.h"), "src/a.h"));
    assert_false(is_seen("src/*.c", "other/a.c"));
    static const char *const ignored[] = {"a.c~",       ".#a.c",     "#a.c#",  ".a.c.swp", "4913",
                                          ".git/index", "build/a.c", "data/x", "out/a.c"};
    assert_ok(mkdir(test_path("out"), 0755));
    test_write_file(test_path("out/CMakeCache.txt"), V(""));
    assert_ok(symlink(".", test_path("circle")));
    for (size_t i = 0; i < TEST_COUNT(ignored); i++) {
        assert_false(is_seen(".", ignored[i]));
    }
    assert_true(is_seen(".", "a.c"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_service_is_entered_however_the_list_is_written),
        TEST_IN_DIR(nothing_is_overwritten),
        TEST_IN_DIR(patterns_select_sources),
    };
    return cmocka_run_group_tests_name("dctl_new", tests, NULL, NULL);
}
