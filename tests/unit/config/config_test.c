#include "tests/test.h"

#include <uchar.h>
#include <unistd.h>

#include <chassis/config.h>

#include "config/warnings.h"
#include "config/redact.h"

struct settings {
    const char *node;
    bool bootstrap;
    int64_t port;
    uint64_t cache, grace;
    int level;
    struct chassis_config_list peers;
    const char *password;
    struct chassis_config_pairs paths;
};
struct other {
    const char *name;
};

static const char *const levels[] = {"debug", "info", "warn", NULL};
static const struct chassis_config_key table[] = {
    {.name = "raft.node-id",
     .type = CHASSIS_CONFIG_STRING,
     .offset = offsetof(struct settings, node),
     .help = "Name of this node."},
    {.name = "raft.bootstrap",
     .type = CHASSIS_CONFIG_BOOL,
     .offset = offsetof(struct settings, bootstrap),
     .help = "Begin a new cluster."},
    {.name = "service.port",
     .type = CHASSIS_CONFIG_INT,
     .offset = offsetof(struct settings, port),
     .initial = "8090",
     .min = 1,
     .max = 65535,
     .help = "Port."},
    {.name = "service.cache",
     .type = CHASSIS_CONFIG_SIZE,
     .offset = offsetof(struct settings, cache),
     .initial = "64KiB",
     .min = 4096,
     .max = 1 << 30,
     .help = "Cache | bytes."},
    {.name = "service.grace",
     .type = CHASSIS_CONFIG_DURATION,
     .offset = offsetof(struct settings, grace),
     .initial = "5s",
     .min = 100,
     .max = 60000,
     .help = "Grace time."},
    {.name = "service.logging.level",
     .type = CHASSIS_CONFIG_ENUM,
     .offset = offsetof(struct settings, level),
     .initial = "info",
     .choices = levels,
     .help = "Level."},
    {.name = "raft.peers",
     .type = CHASSIS_CONFIG_LIST,
     .offset = offsetof(struct settings, peers),
     .help = "Peers."},
    {.name = "service.password",
     .type = CHASSIS_CONFIG_STRING,
     .offset = offsetof(struct settings, password),
     .help = "Password.",
     .flags = CHASSIS_CONFIG_SECRET},
    {.name = "repositories.*.path",
     .type = CHASSIS_CONFIG_STRING,
     .offset = offsetof(struct settings, paths),
     .help = "Where a store is."},
    {.name = NULL},
};
static const struct chassis_config_key other_table[] = {
    {.name = "service.name",
     .type = CHASSIS_CONFIG_STRING,
     .offset = offsetof(struct other, name),
     .help = "Name.",
     .flags = CHASSIS_CONFIG_REQUIRED},
    {.name = NULL},
};
static const struct chassis_config_key *const tables[] = {table, other_table, NULL};

static struct settings settings;
static struct other other;
static struct chassis_config *config;
static struct chassis_buf problems;

#define ARGS(...) ((char *[]){"program", __VA_ARGS__ __VA_OPT__(, ) NULL})
#define ENV(...)  ((char *[]){__VA_ARGS__ __VA_OPT__(, ) NULL})

static const char *file_of(const char *yaml)
{
    return test_write_file(test_path("c.yaml"), V(yaml));
}

static int load(const char *yaml, char **environment, char **argv)
{
    void *structs[] = {&settings, &other};
    struct chassis_config_source source = {
        .tables = tables, .structs = structs, .environment = environment, .argv = argv};
    struct chassis_error err = {0};
    while (argv[source.argc] != NULL) {
        source.argc++;
    }
    source.file = yaml != NULL ? file_of(yaml) : NULL;
    chassis_config_free(config);
    config = NULL;
    chassis_buf_clear(&problems);
    chassis_buf_append_str(&problems, "");
    memset(&settings, 0, sizeof settings);
    int rc = chassis_config_load(&source, &config, &problems, &err);
    assert_true(rc == 0 || rc == CHASSIS_CONFIG);
    assert_int_equal(err.code, rc);
    if (rc != 0) {
        assert_true(err.text[0] != '\0' && problems.len != 0);
        assert_null(config);
        assert_null(settings.node); /* nothing was filled in */
    }
    return rc;
}

static void expect_ok(int rc)
{
    if (rc != 0) {
        fail_msg("%s", (char *)problems.data);
    }
}

#define expect_problem(text) assert_contains(problems.data, text)

static unsigned count_problems(void)
{
    unsigned n = 0;
    for (size_t i = 0; i < problems.len; i++) {
        n += problems.data[i] == '\n';
    }
    return n;
}

static void defaults_then_file_then_environment_then_flags(void **state)
{
    expect_ok(load("", ENV(), ARGS("--service.name=me")));
    assert_null(settings.node);
    assert_int_equal(settings.port, 8090);
    assert_int_equal(settings.cache, 65536);
    assert_int_equal(settings.grace, 5000);
    assert_int_equal(settings.level, 1);
    assert_int_equal(settings.peers.n, 0);
    assert_string_equal(other.name, "me");
    const char *yaml = "raft: {node-id: from-file, peers: [a, 'b c']}\nservice:\n  port: 1\n"
                       "  grace: 1m\nservice.cache: 1MiB\n";
    expect_ok(load(yaml, ENV("DRAFT_RAFT_NODE_ID=from-env", "DRAFT_SERVICE_PORT=2"),
                   ARGS("--service.port=3", "--service.name", "me", "--raft.bootstrap")));
    assert_string_equal(settings.node, "from-env");
    assert_int_equal(settings.port, 3);
    assert_int_equal(settings.grace, 60000);
    assert_int_equal(settings.cache, 1 << 20);
    assert_true(settings.bootstrap);
    assert_int_equal(settings.peers.n, 2);
    assert_string_equal(settings.peers.items[1], "b c");
    expect_ok(load("", ENV("DRAFT_RAFT_PEERS= a , b,c"),
                   ARGS("--raft.bootstrap", "false", "--service.name", "me")));
    assert_false(settings.bootstrap);
    assert_int_equal(settings.peers.n, 3);
    assert_string_equal(settings.peers.items[0], "a");
}

static void every_mistake_is_told_at_once_with_its_place(void **state)
{
    const char *yaml = "raft:\n  nodeid: a\n  bootstrap: maybe\nservice:\n  port: 70000\n"
                       "  cache: 3\n  grace: 5\n  logging: {level: infos}\nraftt: {x: 1}\n";
    assert_int_equal(load(yaml, ENV("DRAFT_RAFT_NOD_ID=x", "DRAFT_SERVICE_PORT=abc"),
                          ARGS("--raft.node=1", "stray", "--service.grace")),
                     CHASSIS_CONFIG);
    expect_problem("c.yaml:2: unknown key 'raft.nodeid'; did you mean 'raft.node-id'?");
    expect_problem("c.yaml:3: raft.bootstrap: 'maybe' is not a boolean");
    expect_problem("c.yaml:5: service.port: '70000' is out of range, allowed: 1 to 65535");
    expect_problem("c.yaml:6: service.cache: '3' is out of range, allowed: 4KiB to 1GiB");
    expect_problem("c.yaml:7: service.grace: '5' is not a duration, write a unit");
    expect_problem("c.yaml:8: service.logging.level: 'infos' is not one of debug, info, warn; did "
                   "you mean 'info'?");
    expect_problem("c.yaml:9: unknown key 'raftt'; did you mean 'raft'?");
    expect_problem("unknown variable 'DRAFT_RAFT_NOD_ID'; the nearest is 'DRAFT_RAFT_NODE_ID'");
    expect_problem("DRAFT_SERVICE_PORT: service.port: 'abc' is not a whole number");
    expect_problem("command line: unknown key 'raft.node'; did you mean 'raft.node-id'?");
    expect_problem("command line: '--service.grace' needs a value");
    expect_problem("'service.name' is required: set it in the file, as DRAFT_SERVICE_NAME or "
                   "--service.name");
    expect_problem("command line: unexpected argument 'stray'");
    assert_int_equal(count_problems(), 13);
}

static void variables_of_other_programs_are_left_alone(void **state)
{
    expect_ok(load("",
                   ENV("DRAFT_FUSE_ADDRESS=x", "DRAFT_TMP=/x", "DRAFT_BIN=b", "OTHER=1",
                       "DRAFT_CONTEXT=c", "DRAFT_SECRET_X=s", "DRAFT_SERVICE_NAME=me"),
                   ARGS()));
    assert_int_equal(load("", ENV("DRAFT_RATF_NODE_ID=x", "DRAFT_SERVICE_NAME=me"), ARGS()),
                     CHASSIS_CONFIG);
    expect_problem("DRAFT_RATF_NODE_ID");
}

static void variables_that_kubernetes_injects_are_left_alone(void **state)
{
    expect_ok(load("",
                   ENV("DRAFT_SERVICE_HOST=10.96.0.7", "DRAFT_SERVICE_PORT=2221",
                       "DRAFT_SERVICE_PORT_GRPC=2221", "DRAFT_PORT=tcp://10.96.0.7:2221",
                       "DRAFT_PORT_2221_TCP=tcp://10.96.0.7:2221", "DRAFT_PORT_2221_TCP_PORT=2221",
                       "DRAFT_RAFT_SERVICE_HOST=10.96.0.8", "DRAFT_RAFT_PORT=udp://10.96.0.8:1",
                       "DRAFT_SERVICE_NAME=me"),
                   ARGS()));
    assert_int_equal(settings.port, 8090);
    assert_int_equal(load("", ENV("DRAFT_SERVICE_HOST=10.96.0.7", "DRAFT_SERVICE_NAME=me"), ARGS()),
                     CHASSIS_CONFIG);
    expect_problem("DRAFT_SERVICE_HOST");
}

static void an_empty_variable_is_not_set(void **state)
{
    expect_ok(load("raft.node-id: file\nservice.name: me\n",
                   ENV("DRAFT_SERVICE_PORT=", "DRAFT_RAFT_NODE_ID=", "DRAFT_SERVICE_GRACE="),
                   ARGS()));
    assert_int_equal(settings.port, 8090);
    assert_string_equal(settings.node, "file");
}

static void the_file_may_be_named_in_three_ways(void **state)
{
    const char *path = file_of("raft.node-id: named\nservice.name: me\n");
    expect_ok(load(NULL, ENV(), ARGS(test_printf("--config=%s", path))));
    assert_string_equal(settings.node, "named");
    expect_ok(load(NULL, ENV(), ARGS("--config", (char *)(uintptr_t)path)));
    assert_string_equal(settings.node, "named");
    expect_ok(load(NULL, ENV(test_printf("DRAFT_CONFIG=%s", path)), ARGS()));
    assert_string_equal(settings.node, "named");
    expect_ok(load(NULL, ENV(), ARGS("--service.name=me"))); /* ./config.yaml need not exist */
    assert_int_equal(load(NULL, ENV(), ARGS("--config", "/nonexistent/x.yaml")), CHASSIS_CONFIG);
    expect_problem("open '/nonexistent/x.yaml': No such file or directory");
}

static void a_star_in_a_key_takes_any_name(void **state)
{
    expect_ok(load("repositories:\n  main: {path: /a}\n  side-2:\n    path: /b\n",
                   ENV("DRAFT_REPOSITORIES_MAIN_PATH=/c", "DRAFT_REPOSITORIES_NEW_PATH=/d"),
                   ARGS("--repositories.flag.path=/e", "--service.name=me")));
    assert_int_equal(settings.paths.n, 4);
    assert_string_equal(settings.paths.items[0].name, "main");
    assert_string_equal(settings.paths.items[0].value, "/c");
    assert_string_equal(settings.paths.items[1].name, "side-2");
    assert_string_equal(settings.paths.items[2].name, "new");
    assert_string_equal(settings.paths.items[3].value, "/e");
    assert_int_equal(
        load("repositories:\n  main: {pat: /a}\n  b: /x\n", ENV(), ARGS("--service.name=me")),
        CHASSIS_CONFIG);
    expect_problem(":2: unknown key 'repositories.main.pat'; did you mean "
                   "'repositories.main.path'?");
    expect_problem(":3: 'repositories.b' is a section");
}

static void a_key_is_set_once_and_in_the_right_form(void **state)
{
    load("raft.node-id: a\nraft: {node-id: b}\nservice: 3\nraft.bootstrap: [1]\n"
         "service.port: {a: 1}\nraft.peers: [{a: 1}]\n",
         ENV(), ARGS("--service.name=me"));
    expect_problem(":2: 'raft.node-id' is set twice, first on line 1");
    expect_problem(":3: 'service' is a section");
    expect_problem(":4: 'raft.bootstrap' must be one value, not a list");
    expect_problem(":5: 'service.port' must be one value, not a map");
    expect_problem(":6: 'raft.peers' has an item that is no text");
    assert_int_equal(count_problems(), 5);
    load("- a\n", ENV(), ARGS("--service.name=me"));
    expect_problem(":1: a configuration is a map");
    load("a: [\n", ENV(), ARGS());
    expect_problem("c.yaml:2: ");
    expect_problem("'service.name' is required");
}

static void amounts_are_read_with_their_units(void **state)
{
    static const struct {
        char *flag;
        bool good;
        uint64_t value;
    } cases[] = {
        {"--service.cache=4096", true, 4096},    {"--service.cache=8KiB", true, 8192},
        {"--service.cache=1GiB", true, 1 << 30}, {"--service.cache=8KB", false, 0},
        {"--service.cache=-8", false, 0},        {"--service.cache=99999999999999TiB", false, 0},
        {"--service.cache=", false, 0},          {"--service.cache=2GiB", false, 0},
        {"--service.grace=1s500ms", true, 1500}, {"--service.grace=1m", true, 60000},
        {"--service.grace=0", false, 0},         {"--service.grace=1.5s", true, 1500},
        {"--service.grace=0.25m", true, 15000},  {"--service.grace=100.5ms", false, 0},
        {"--service.grace=1.s", false, 0},       {"--service.grace=1,5s", false, 0},
        {"--service.grace=1s500", false, 0},     {"--service.cache=1.5MiB", true, 3 << 19},
        {"--service.cache=4096.5", false, 0},    {"--service.grace=s", false, 0},
        {"--service.port=65535", true, 65535},   {"--service.port=0", false, 0},
        {"--service.port=1x", false, 0},         {"--service.port=99999999999999999999", false, 0},
    };
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        int rc = load("", ENV(), ARGS("--service.name=me", cases[i].flag));
        if ((rc == 0) != cases[i].good) {
            fail_msg("%s: %d", cases[i].flag, rc);
        }
        uint64_t value = cases[i].flag[10] == 'c'   ? settings.cache
                         : cases[i].flag[10] == 'g' ? settings.grace
                                                    : (uint64_t)settings.port;
        assert_true(rc != 0 || value == cases[i].value);
    }
}

static void keys_are_spelt_with_a_hyphen_or_an_underscore(void **state)
{
    expect_ok(load("raft: {node_id: a}\nx-common: [1]\n", ENV(), ARGS("--service.name=me")));
    assert_string_equal(settings.node, "a");
    expect_ok(load("", ENV(), ARGS("--service.name=me", "--raft.node_id=b")));
    assert_string_equal(settings.node, "b");
    load("raft.node-id: a\nraft.node_id: b\n", ENV(), ARGS("--service.name=me"));
    expect_problem(":2: 'raft.node-id' is set twice");
}

static void a_variable_stays_text_and_is_warned_of(void **state)
{
    expect_ok(load("service.name: me\nraft.node-id: n-${HOST}\n", ENV("HOST=a"), ARGS()));
    assert_string_equal(settings.node, "n-${HOST}");
    assert_contains(chassis_config_warnings(config), ":2: raft.node-id: ${HOST} is not replaced");
    assert_contains(chassis_config_warnings(config), "DRAFT_RAFT_NODE_ID");
    expect_ok(load("service.name: 5$ ${ {}\n", ENV(), ARGS()));
    assert_string_equal(chassis_config_warnings(config), "");
    load("service: {name: me, port: '${PORT:-80}'}\n", ENV(), ARGS());
    expect_problem("is not replaced");
}

static void see(const char *name, const char *value, const char *origin, const char *help,
                void *data)
{
    chassis_buf_printf(data, "%s=%s (%s)\n", name, value, origin);
}

static void what_is_printed_loads_again_and_keeps_secrets(void **state)
{
    expect_ok(load("service: {password: 'p: 1', name: 'yes'}\nraft.node-id: \"a: b # c\"\n"
                   "raft.peers: ['h:1', x, '[::1]:2']\nrepositories.m.path: /x\n",
                   ENV("DRAFT_SERVICE_GRACE=200ms"), ARGS("--service.port", "77")));
    assert_string_equal(settings.password, "p: 1");
    struct chassis_buf *out = test_buf();
    chassis_config_print(config, out);
    assert_lacks(out->data, "p: 1");
    assert_contains(out->data, "service.password: \"***\"  # ");
    assert_contains(out->data, "service.grace: 200ms  # DRAFT_SERVICE_GRACE\n");
    assert_contains(out->data, "service.port: 77  # --service.port\n");
    assert_contains(out->data, "service.cache: 64KiB  # default\n");
    expect_ok(load((char *)out->data, ENV(), ARGS()));
    assert_string_equal(settings.node, "a: b # c");
    assert_string_equal(other.name, "yes");
    assert_int_equal(settings.port, 77);
    assert_int_equal(settings.peers.n, 3);
    assert_string_equal(settings.peers.items[2], "[::1]:2");
    assert_int_equal(settings.paths.n, 1);
    chassis_buf_clear(out);
    chassis_config_each(config, see, out);
    assert_contains(out->data, "repositories.m.path=/x (");
    assert_contains(out->data, "service.password=*** (");
    assert_int_equal(load("", ENV("DRAFT_SERVICE_PASSWORD=topsecret"), ARGS()), CHASSIS_CONFIG);
    assert_lacks(problems.data, "topsecret");
}

static void passwords_in_urls_are_shown_nowhere(void **state)
{
    static const struct {
        const char *text, *shown;
    } cases[] = {
        {"nats://me:secret@host:4222", "nats://***@host:4222"},
        {"nats://token@host", "nats://***@host"},
        {"me:secret@host:4222", "***@host:4222"},
        {"nats://a:secret@h1:1,nats://b:secret@h2:2", "nats://***@h1:1,nats://***@h2:2"},
        {"http://h:1/~@me?a=b@c", "http://***@c"}, /* "1/~@me?a=b" may be a password */
        {"nats://u:12/secret@h", "nats://***@h"},
        {"nats://u:a@b/secret@h", "nats://***@h"},
        {"nats://u:#secret@h", "nats://***@h"},
        {"nats://h:1,nats://tok/en@h", "nats://h:1,nats://***@h"},
        {"u:12/secret@h", "***@h"},
        {"http://me:a/secret@host/x", "http://***@host/x"},
        {"http://me:a,secret@host/x", "http://***@host/x"},
        {"connect to 'tls://me:sec@ret@host:1': refused", "connect to 'tls://***@host:1': refused"},
        {"connect to 'tls://me:a secret@host:1': refused",
         "connect to 'tls://***@host:1': refused"},
        {"'nats://a:b@h1,nats://c:a secret@h2'", "'nats://***@h1,nats://***@h2'"},
        {"\"tls://me:it's secret@host\"", "\"tls://***@host\""},
        {"'tls://me:it'secret@host'", "'tls://***@host'"},
        {"'http://host' refused me@host", "'http://host' refused me@host"},
        {"http://host refused me@host", "http://host refused me@host"},
        {"a@host:1,b@host:2", "a@host:1,b@host:2"},
        {"http://[::1]:80/", "http://[::1]:80/"},
    };
    struct chassis_buf *out = test_buf();
    for (size_t i = 0; i < TEST_COUNT(cases); i++) {
        chassis_buf_clear(out);
        chassis_config_redact(V(cases[i].text), out);
        assert_string_equal(out->data, cases[i].shown);
    }
    expect_ok(load("raft.peers: ['nats://me:secret@h:1', x]\n"
                   "repositories.m.path: kafka://me:secret@h:2\n",
                   ENV("DRAFT_RAFT_NODE_ID=nats://me:secret@h:3"), ARGS("--service.name=me")));
    assert_string_equal(settings.node, "nats://me:secret@h:3");
    chassis_buf_clear(out);
    chassis_config_print(config, out);
    chassis_config_each(config, see, out);
    assert_lacks(out->data, "secret");
    assert_contains(out->data, "nats://***@h:1");
    assert_contains(out->data, "kafka://***@h:2");
    assert_contains(out->data, "raft.node-id=nats://***@h:3 (");
    struct chassis_error err = {0};
    chassis_error_set(&err, CHASSIS_UNAVAILABLE, "connect to 'nats://me:secret@h:1': refused");
    chassis_config_redact_error(&err);
    assert_string_equal(err.text, "connect to 'nats://***@h:1': refused");
    load("service.port: nats://me:secret@h\n", ENV(), ARGS("nats://me:secret@h"));
    expect_problem("'nats://***@h' is not a whole number");
    assert_lacks(problems.data, "secret");
}

static void a_value_hides_a_password_with_spaces(void **state)
{
    struct chassis_buf *out = test_buf();
    expect_ok(load("raft.peers: [x, 'nats://me:a secret@h:1']\n"
                   "repositories.m.path: 'nats://a:a secret@h:2, nats://b:b secret@h:3'\n",
                   ENV("DRAFT_RAFT_NODE_ID=note: ask me@h"), ARGS("--service.name=me")));
    chassis_config_print(config, out);
    chassis_config_each(config, see, out);
    assert_lacks(out->data, "secret");
    assert_contains(out->data, "nats://***@h:1");
    assert_contains(out->data, "nats://***@h:2, nats://***@h:3");
    assert_contains(out->data, "note: ask me@h");
    static const char *const values[] = {"h:1, nats://me:a secret@h", "me:a secret@h",
                                         "nats://me:1st secret@h", "nats://me:a'\nsecret@h"};
    for (size_t i = 0; i < TEST_COUNT(values); i++) {
        assert_lacks(config_quote_value(values[i]).text, "secret");
    }
    assert_string_equal(config_quote_value(test_printf("nats://me:%0600d@h", 1)).text,
                        "nats://***@h");
    assert_string_equal(config_quote_value("http://h:1/ or me@h").text, "http://h:1/ or me@h");
    load("service.port: nats://me:a secret@h\n", ENV(), ARGS("nats://me:a secret@h"));
    assert_lacks(problems.data, "secret");
}

static void a_list_refuses_only_a_comma_in_a_password(void **state)
{
    load("service.name: me\n", ENV("DRAFT_RAFT_PEERS=nats://me:a,secret@h:1,x"), ARGS());
    expect_problem("%2C");
    assert_lacks(problems.data, "secret");
    struct chassis_buf *out = test_buf();
    expect_ok(
        load("raft.peers: ['spiffe://x/ops', a@x, 'http://h:1', b@x, 'http://[::1]:2', c@x]\n",
             ENV(), ARGS("--service.name=me")));
    chassis_config_print(config, out);
    assert_contains(out->data, "\"spiffe://x/ops\", \"a@x\", \"http://h:1\", \"b@x\", ");
}

static void a_file_is_read_however_it_was_saved(void **state)
{
    static const char16_t utf16[] = u"\ufeffservice.name: caf\u00e9\r\nraft.bootstrap: Yes\r\n";
    char *path = (char *)(uintptr_t)file_of("\xef\xbb\xbfservice:\r  name: caf\xc3\xa9\r"
                                            "raft.bootstrap: Yes\r");
    for (int i = 0; i < 2; i++) {
        expect_ok(load(NULL, ENV(), ARGS("--config", path)));
        assert_string_equal(other.name, "caf\xc3\xa9");
        assert_true(settings.bootstrap);
        test_write_file(path, chassis_view(utf16, sizeof utf16 - 2));
    }
    assert_int_equal(load("raft:\n  node-id: caf\xe9\n", ENV(), ARGS()), CHASSIS_CONFIG);
    expect_problem("c.yaml:2: the byte 0xe9 is not UTF-8: save the text as UTF-8");
}

static void words_may_be_written_in_any_case(void **state)
{
    expect_ok(load("service.logging.level: WARN\nservice.name: me\n", ENV(), ARGS()));
    assert_int_equal(settings.level, 2);
    static const char *const words[] = {"TRUE", "Yes", "on", "1"};
    for (size_t i = 0; i < TEST_COUNT(words); i++) {
        expect_ok(
            load(test_printf("raft.bootstrap: %s\nservice.name: me\n", words[i]), ENV(), ARGS()));
        assert_true(settings.bootstrap);
    }
}

static void a_config_yaml_of_another_service_is_refused(void **state)
{
    char before[4096];
    assert_non_null(getcwd(before, sizeof before));
    assert_int_equal(chdir(test_dir()), 0);
    for (int i = 0; i < 3; i++) {
        const char *const names[] = {"greet", "Blueprint", "eu-blueprint-1"};
        test_write_file("config.yaml", V(test_printf("service: {port: 77, name: %s}\n", names[i])));
        void *structs[] = {&settings, &other};
        char *argv[] = {"blueprint", "--service.name=me", NULL};
        struct chassis_config_source source = {.tables = tables,
                                               .structs = structs,
                                               .environment = ENV(),
                                               .argc = 2,
                                               .argv = argv,
                                               .name = "blueprint"};
        chassis_config_free(config);
        config = NULL;
        assert_int_equal(chassis_config_load(&source, &config, NULL, NULL),
                         i == 0 ? CHASSIS_CONFIG : 0);
        if (i != 0) {
            assert_int_equal(settings.port, 77);
            assert_string_equal(chassis_config_file(config).path, "./config.yaml");
        }
    }
    assert_int_equal(unlink("config.yaml"), 0);
    assert_int_equal(chdir(before), 0);
}

static void help_and_reference_come_from_the_table(void **state)
{
    struct chassis_buf *out = test_buf();
    chassis_config_help(tables, out);
    assert_contains(out->data, "--service.port <number>\n        Port.\n        "
                               "DRAFT_SERVICE_PORT; default 8090; 1 to 65535\n");
    assert_contains(out->data, "--service.logging.level <debug|info|warn>");
    chassis_buf_clear(out);
    chassis_config_markdown(tables, out);
    assert_contains(out->data, "| `service.cache` | `DRAFT_SERVICE_CACHE` | size, 4KiB to 1GiB | "
                               "`64KiB` | Cache \\| bytes. |\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(defaults_then_file_then_environment_then_flags),
        cmocka_unit_test(every_mistake_is_told_at_once_with_its_place),
        cmocka_unit_test(variables_of_other_programs_are_left_alone),
        cmocka_unit_test(variables_that_kubernetes_injects_are_left_alone),
        cmocka_unit_test(an_empty_variable_is_not_set),
        cmocka_unit_test(the_file_may_be_named_in_three_ways),
        cmocka_unit_test(a_star_in_a_key_takes_any_name),
        cmocka_unit_test(a_key_is_set_once_and_in_the_right_form),
        cmocka_unit_test(amounts_are_read_with_their_units),
        cmocka_unit_test(keys_are_spelt_with_a_hyphen_or_an_underscore),
        cmocka_unit_test(a_variable_stays_text_and_is_warned_of),
        cmocka_unit_test(what_is_printed_loads_again_and_keeps_secrets),
        cmocka_unit_test(passwords_in_urls_are_shown_nowhere),
        cmocka_unit_test(a_value_hides_a_password_with_spaces),
        cmocka_unit_test(a_list_refuses_only_a_comma_in_a_password),
        cmocka_unit_test(a_file_is_read_however_it_was_saved),
        cmocka_unit_test(words_may_be_written_in_any_case),
        cmocka_unit_test(a_config_yaml_of_another_service_is_refused),
        cmocka_unit_test(help_and_reference_come_from_the_table),
    };
    return cmocka_run_group_tests(tests, test_dir_setup, test_dir_teardown);
}
