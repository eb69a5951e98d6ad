/* draft.yaml and contexts. */
#include "run.h"

#include <unistd.h>

#include "cli/project.h"

static struct dctl_project p;
static struct chassis_error err;

static int set_up(void **state)
{
    test_dir_setup(state);
    return setenv("XDG_CONFIG_HOME", test_dir(), 1);
}

static int load(const char *text)
{
    const char *file = test_write_file(test_path("draft.yaml"), V(text));
    err = (struct chassis_error){0};
    return dctl_project_load(test_arena(), file, &p, &err);
}

static void a_project_is_read_with_defaults(void **state)
{
    assert_ok(load("name: shop\n"
                   "endpoint: [127.0.0.1:1, 127.0.0.1:2]\n"
                   "events_endpoint: 127.0.0.1:3\n"
                   "cluster_secret: data/secret\n"
                   "services:\n"
                   "  - name: a\n"
                   "    command: prog --x 'two words' \"\"\n"
                   "    environment: {K: v, EMPTY: }\n"
                   "    health: http://127.0.0.1:80/readyz\n"
                   "  - name: b\n"
                   "    command: [prog, \"one word\"]\n"
                   "    health: grpc://127.0.0.1:81\n"
                   "    restart: never\n"
                   "  - {name: c, command: x, after: [a]}\n"));
    assert_string_equal(p.context.name, "shop");
    assert_string_equal(p.context.endpoint, "127.0.0.1:1,127.0.0.1:2");
    assert_string_equal(p.context.events_endpoint, "127.0.0.1:3");
    assert_int_equal(p.context.cluster_secret[0], '/');
    assert_int_equal(p.n_services, 3);
    assert_string_equal(p.services[0].argv[2], "two words");
    assert_string_equal(p.services[0].argv[3], "");
    assert_null(p.services[0].argv[4]);
    assert_string_equal(p.services[0].environment[0], "K=v");
    assert_string_equal(p.services[0].environment[1], "EMPTY=");
    assert_int_equal(p.services[0].health, DCTL_HEALTH_HTTP);
    assert_string_equal(p.services[0].health_address, "127.0.0.1:80");
    assert_string_equal(p.services[0].health_path, "/readyz");
    assert_int_equal(p.services[0].after, 0);
    assert_string_equal(p.services[1].argv[1], "one word");
    assert_int_equal(p.services[1].restart, DCTL_RESTART_NEVER);
    assert_int_equal(p.services[1].after, 1); /* the one before it */
    assert_int_equal(p.services[2].after, 1); /* a, not b */
    assert_int_equal(p.services[2].health, DCTL_HEALTH_NONE);
}

static void mistakes_are_named_with_their_line(void **state)
{
    static const struct {
        const char *text, *says;
    } cases[] = {
        {"nmae: x\n", ":1: unknown key 'nmae'"},
        {"services:\n  - name: a\n    comand: x\n", ":3: unknown key 'comand'"},
        {"services:\n  - name: a\n", "a command is needed for service 'a'"},
        {"services:\n  - command: x\n", "a service needs a name"},
        {"services:\n  - {name: a, command: x}\n  - {name: a, command: y}\n",
         ":3: a second service is called 'a'"},
        {"services:\n  - {name: a, command: x, after: [b]}\n", "no service above is called 'b'"},
        {"services:\n  - {name: a, command: x, after: [a]}\n", "no service above is called 'a'"},
        {"services:\n  - {name: a, command: x, health: 'ftp://h:1'}\n", "'ftp://h:1'"},
        {"services:\n  - {name: a, command: x, restart: maybe}\n", "'maybe'"},
        {"services:\n  - name: a\n    command: \"x 'y\"\n", "a quote is not closed"},
        {"services:\n  - {name: a, command: x, ports: 80}\n", "only be auto, not '80'"},
        {"services:\n  - {name: a, command: x, instances: 0}\n", "1 to 32, not '0'"},
        {"services:\n  - {name: a, command: x, instances: 2, health: 'tcp://h:1'}\n",
         "fits neither"},
        {"services:\n  - {name: a, command: x, once: true, restart: always}\n", "with once has no"},
        {"services:\n  - {name: ../a, command: x, ports: auto}\n", "a data directory cannot"},
        {"build: [make, all]\n", ":1: not a command for the shell"},
        {"watch: src\n", ":1: not a list of files"},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        assert_int_not_equal(load(cases[i].text), 0);
        assert_contains(err.text, cases[i].says);
    }
}

static const char *variables_of(unsigned service)
{
    const char *all = " ";
    for (const char *const *one = p.services[service].environment; *one != NULL; one++) {
        all = test_printf("%s%s ", all, *one);
    }
    return all;
}

static void variables_are_added_only_where_the_file_asks(void **state)
{
    assert_ok(
        load("services:\n  - {name: a, command: x}\n  - {name: b, command: x, ports: auto}\n"));
    assert_string_equal(variables_of(0), " "); /* its data stays where it was */
    assert_contains(variables_of(1), "/data/b ");
    assert_contains(variables_of(1), " DRAFT_SERVICE_NETWORK_BIND_PORT=0 ");

    test_write_file(test_path("b.yaml"), V("service:\n  data-directory: mine\n"));
    assert_ok(load("endpoint: [h:1, h:2]\ntls: {ca: ca.pem}\nenvironment: {A: top, B: top}\n"
                   "services:\n"
                   "  - {name: a, command: x, environment: {B: own}}\n"
                   "  - {name: b, command: x --config b.yaml}\n"));
    assert_contains(variables_of(0), " A=top B=own ");
    assert_lacks(variables_of(0), "B=top");
    assert_contains(variables_of(0), " DRAFT_SERVICE_ENTRYPOINT=https://h:1,https://h:2 ");
    assert_contains(variables_of(0), "/data/a ");
    assert_lacks(variables_of(1), "DATA_DIRECTORY");
}

static void a_command_is_split_as_a_shell_splits_it(void **state)
{
    static const struct {
        const char *yaml, *words[4];
    } cases[] = {
        {">\n      job --wait\n      0.1\n", {"job", "--wait", "0.1"}},
        {"|\n      job\n      --wait\n", {"job", "--wait"}},
        {"'job\ta  b'", {"job", "a", "b"}},
        {"'a\\ b \"c \\\"d\\x\"'", {"a b", "c \"d\\x"}},
        {"|\n      job \\\n        --wait\n", {"job", "--wait"}},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        if (load(test_printf("services:\n  - name: a\n    command: %s\n", cases[i].yaml)) != 0) {
            fail_msg("%s", err.text);
        }
        for (int k = 0; k < 4; k++) {
            const char *word = p.services[0].argv[k], *wanted = cases[i].words[k];
            if (wanted == NULL) {
                assert_null(word);
                break;
            }
            assert_string_equal(word, wanted);
        }
    }
}

static void a_new_project_shows_what_a_service_looks_like(void **state)
{
    const char *shop = test_path("shop");
    RUN_OK("context", "init", shop);
    assert_int_equal(dctl_project_load(test_arena(), test_printf("%s/draft.yaml", shop), &p, &err),
                     0);
    assert_int_equal(p.n_services, 1);
    assert_string_equal(p.services[0].argv[0], "blueprint");
    assert_string_equal(p.services[0].health_address, "127.0.0.1:2221");
}

static void a_lost_context_is_missed_only_where_it_is_needed(void **state)
{
    char before[4096];
    assert_non_null(getcwd(before, sizeof before));
    assert_int_equal(chdir(test_dir()), 0);
    const char *shop = test_path("shop");
    RUN("context", "init", shop);
    test_rmtree(shop);
    RUN("kv", "list"); /* of the default context, which is gone */
    assert_exit(DCTL_CONFIG, "there is no '");
    test_write_file("draft.yaml", V("workspaces: {production: {}}\n")); /* of another tool */
    RUN("kv", "list");
    assert_exit(DCTL_CONFIG, "draft.yaml:1: unknown key 'workspaces'");
    RUN("kv", "list", "--endpoint", test_dead_address()); /* nobody listens there */
    assert_exit(DCTL_UNAVAILABLE, "part of the context was ignored: ");
    test_write_file("draft.yaml",
                    V(test_printf("endpoint: %s\ncluster_secret: gone\nservices: [{wrong: x}]\n",
                                  test_dead_address())));
    RUN("kv", "list"); /* what runs here does not matter */
    assert_int_equal(ran.exit, DCTL_UNAVAILABLE);
    assert_int_equal(chdir(before), 0);
}

static void a_context_is_made_listed_and_chosen(void **state)
{
    const char *shop = test_path("shop");
    RUN_OK("context", "init", shop);
    RUN("context", "init", shop);
    assert_exit(DCTL_FAILED, "exists");
    RUN_OK("context", "init", test_path("other"), "--name", "second");
    RUN("context", "list", "-o", "yaml");
    assert_contains(ran.out, "name: shop\n  default: true\n");
    assert_contains(ran.out, "name: second\n  default: false\n");
    RUN_OK("context", "set", "second");
    RUN("context", "list", "-o", "yaml");
    assert_contains(ran.out, "name: second\n  default: true\n");
    RUN("context", "set", "third");
    assert_int_equal(ran.exit, DCTL_NOT_FOUND);
    RUN("kv", "get", "a", "--context", "third");
    assert_int_equal(ran.exit, DCTL_CONFIG); /* 3 would say that there is no record */
    assert_contains(ran.err, "no context 'third'");
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, set_up, test_dir_teardown)
    const struct CMUnitTest tests[] = {
        TEST(a_project_is_read_with_defaults),
        TEST(mistakes_are_named_with_their_line),
        TEST(variables_are_added_only_where_the_file_asks),
        TEST(a_command_is_split_as_a_shell_splits_it),
        TEST(a_new_project_shows_what_a_service_looks_like),
        TEST(a_lost_context_is_missed_only_where_it_is_needed),
        TEST(a_context_is_made_listed_and_chosen),
    };
    return cmocka_run_group_tests_name("dctl_project", tests, NULL, NULL);
}
