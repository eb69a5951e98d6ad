/* A boot whose stages fail one after the other: what it says, how it ends, what it leaves open. Each
 * try is a process of its own, so that a sanitizer build also sees what was not freed. */
#include "test.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/wait.h>

#include <chassis/chassis.h>
#include <examples/echo/v1/echo.chassis.h>

#include "runtime/internal.h"

static void speak(struct chassis_call *call, const Examples__Echo__V1__SpeakRequest *req)
{
    chassis_call_fail(call, CHASSIS_UNIMPLEMENTED, "never called");
}

/* Runners at the bottom and at the top of the boot: both are stopped if they were started. */
static int runners;
static int start(struct chassis *c, void *data, struct chassis_error *err)
{
    runners++;
    return 0;
}
static void stop(struct chassis *c, void *data)
{
    runners--;
}

static int on_event(const struct chassis_event *event, void *data)
{
    return 0; /* nobody is there to send one */
}

#define FILES   "/proc/self/fd"
#define THREADS "/proc/self/task"

static unsigned count_entries(const char *path)
{
    unsigned n = 0;
    DIR *entries = opendir(path);
    while (readdir(entries) != NULL) {
        n++;
    }
    closedir(entries);
    return n;
}

static int boot(unsigned nth, const char *nobody)
{
    static const struct echo_handlers handlers = {.speak = speak};
    static const struct chassis_runner runner = {.start = start, .stop = stop};
    static const char *const tables[] = {"names"};
    char data[400];
    snprintf(data, sizeof data, "--service.data_directory=%s/data", test_dir());
    char *argv[] = {(char *)"booting",
                    data,
                    (char *)"--service.network.bind_port=0",
                    (char *)"--service.network.http_port=0",
                    (char *)"--service.network.admin_port=0",
                    test_printf("--service.entrypoint=%s", nobody),
                    (char *)"--service.logging.format=json",
                    test_printf("--brokers.catalyst.url=http://%s", nobody),
                    NULL};
    struct chassis *c = chassis_new("booting", 8, argv);
    chassis_with_broker(c, &chassis_broker_catalyst);
    chassis_with_subscription(c, "catalyst", "t", NULL, on_event, NULL);
    chassis_with_repository(c, &chassis_repository_lmdb, tables, 1);
    chassis_with_rpc_handler(c, echo_service(&handlers, NULL));
    chassis_with_runner(c, &runner);
    chassis_register(c, "tests", NULL, 0);
    chassis_fault_arm("runtime.stage", nth);
    int result = chassis_run(c);
    bool fired = chassis_fault_disarm();
    if (runners != 0) {
        return 71;
    }
    return fired ? result : 70;
}

/* gRPC and the first use of libraries keep threads and descriptors of their own: a second boot that
 * fails at the same stage must not leave more. */
static void child(unsigned nth)
{
    int fd = open(test_path("out"), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    if (fd < 0 || chdir(test_dir()) != 0) {
        _exit(99);
    }
    dup2(fd, 2);
    close(fd);
    const char *nobody = test_dead_address();
    int result = boot(nth, nobody);
    unsigned files = count_entries(FILES), tasks = count_entries(THREADS);
    if (result == 1) {
        result = boot(nth, nobody);
        bool same = false; /* gRPC starts and ends threads when it likes, so once is enough */
        for (int i = 0; i < 5000 && !same; i++) {
            poll(NULL, 0, i != 0);
            same = count_entries(FILES) <= files && count_entries(THREADS) <= tasks;
        }
        exit(result != 1 ? result : same ? 1 : 72); /* not _exit: leaks are looked for here */
    }
    exit(result);
}

static void each_stage_that_fails_is_named_and_leaves_nothing(void **state)
{
    static const char *const names[] = {
        "log",     "settings",     "loop",      "crashes", "secrets",       "tls",       "tracing",
        "users",   "repositories", "databases", "workers", "caches",        "consensus", "rpc",
        "access",  "registry",     "rules",     "targets", "brokers",       "outboxes",  "runners",
        "running", "listen",       "ports",     "join",    "subscriptions", "ready",     "register",
        "routes",  "schedules",    "agents"};
    for (unsigned i = 0; i < TEST_COUNT(names); i++) {
        pid_t pid = fork();
        if (pid == 0) {
            child(i + 1);
        }
        int status;
        assert_int_equal(waitpid(pid, &status, 0), pid);
        const char *text = test_text(test_read_file(test_path("out")));
        if (!WIFEXITED(status) || WEXITSTATUS(status) != 1) {
            fail_msg("stage %s: status %x, output:\n%s", names[i], (unsigned)status, text);
        }
        if (strstr(text, test_printf("\"%s: fault injected\"", names[i])) == NULL ||
            strstr(text, "cannot start") == NULL) {
            fail_msg("stage %s is not named in:\n%s", names[i], text);
        }
    }
}

/* Only the route to each entrypoint is looked up. Nothing is sent. */
static void on_all_addresses_others_are_told_one_that_leads_here(void **state)
{
    static const char *const cases[][3] = {
        {"0.0.0.0", "http://127.0.0.1:1", "127.0.0.1"},
        {"::", "127.0.0.1:1", "127.0.0.1"},
        {"[::]", "http://[::1]:1", "::1"},
        {"127.0.0.1", "http://[::1]:1", "127.0.0.1"},
        {"0.0.0.0", "http://:1", NULL},
    };
    for (unsigned i = 0; i < TEST_COUNT(cases); i++) {
        struct chassis *c = calloc(1, sizeof *c);
        struct chassis_error err = {0};
        char host[256];
        const char *entrypoint = cases[i][1];
        c->wants_registration = true;
        c->settings.bind_address = cases[i][0];
        c->settings.entrypoints.items = &entrypoint;
        c->settings.entrypoints.n = 1;
        int rc = reachable_host(c, host, &err);
        if (cases[i][2] != NULL) {
            assert_int_equal(rc, 0);
            assert_string_equal(host, cases[i][2]);
        } else {
            assert_error(rc, &err, CHASSIS_CONFIG, "set service.network.internal.host");
        }
        free(c);
    }
}

static void only_clients_that_were_made_count_towards_the_limit(void **state)
{
    struct chassis *c = chassis_new("clients", 0, NULL);
    struct chassis_client *client;
    struct chassis_error err = {0};
    for (unsigned i = 0; i < RUNTIME_CLIENTS_MAX; i++) {
        assert_int_equal(chassis_client(c, "no-port:", &client, &err), CHASSIS_CONFIG);
        assert_int_equal(chassis_client(c, test_printf("unix:never-%u", i), &client, &err), 0);
    }
    assert_int_equal(chassis_client(c, "unix:never-0", &client, &err), 0);
    assert_int_equal(chassis_client(c, "unix:one-more", &client, &err), CHASSIS_RESOURCE_EXHAUSTED);
    unstage_registry(c);
    runtime_free(c);
}

static bool warns_of_early_client(const char *target, const char *certificate)
{
    struct chassis *c = chassis_new("early", 0, NULL);
    struct chassis_client *client;
    struct chassis_error err = {0};
    assert_int_equal(chassis_client(c, target, &client, &err), 0);
    c->settings.tls_certificate = c->settings.tls_key = certificate;
    int before = dup(2), fd = open(test_path("out"), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    dup2(fd, 2);
    if (stage_tls(c, &err) != 0) {
        assert_contains(err.text, certificate); /* the client is no reason to fail */
    }
    dup2(before, 2);
    close(before);
    close(fd);
    unstage_registry(c);
    runtime_free(c);
    return strstr(test_text(test_read_file(test_path("out"))), "calls without TLS") != NULL;
}

static void an_early_client_without_tls_is_named(void **state)
{
    assert_true(warns_of_early_client("127.0.0.1:1", "absent.pem"));
    assert_true(warns_of_early_client("https://127.0.0.1:1,127.0.0.1:2", "absent.pem"));
    assert_false(warns_of_early_client("https://127.0.0.1:1", "absent.pem"));
    assert_false(warns_of_early_client("127.0.0.1:1", NULL));
}

static void too_many_secret_stores_leave_none_open(void **state)
{
    struct chassis *c = chassis_new("secrets", 0, NULL);
    struct chassis_error err = {0};
    struct chassis_config_pair urls[9];
    for (unsigned i = 0; i < 9; i++) {
        urls[i] = (struct chassis_config_pair){"store", "env:BOOT_TEST_"};
    }
    c->settings.secret_urls = (struct chassis_config_pairs){.items = urls, .n = 9};
    assert_int_equal(stage_secrets(c, &err), CHASSIS_CONFIG);
    assert_string_equal(err.text, "more than 8 secret stores");
    assert_int_equal(c->n_secret_stores, 0);
    runtime_free(c);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_stage_that_fails_is_named_and_leaves_nothing),
        cmocka_unit_test(on_all_addresses_others_are_told_one_that_leads_here),
        cmocka_unit_test(only_clients_that_were_made_count_towards_the_limit),
        cmocka_unit_test(an_early_client_without_tls_is_named),
        cmocka_unit_test(too_many_secret_stores_leave_none_open),
    };
    return cmocka_run_group_tests(tests, test_dir_setup, test_dir_teardown);
}
