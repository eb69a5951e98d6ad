#include "test.h"

#include "base/prng.h"
#include "fuse/haproxy/live.h"
#include "fuse/haproxy/render.h"
#include "fuse/haproxy/report.h"
#include "os/disk.h"
#include "os/os.h"
#include "unit/fuse/fixture.h"

#include "nasty.h"

static struct fuse_model *model;
static struct fuse_snapshot *snapshot;
static struct fuse_socket_listener listeners[3] = {
    {.name = "default", .address = "127.0.0.1", .port = 18000}};
static struct fuse_secret_files secret;
static struct fuse_statics statics;
static struct fuse_plan *plan; /* the one rendered last */

static int set_up(void **state)
{
    model = fuse_model_new();
    snapshot = fuse_snapshot_new(model, "edge");
    statics = (struct fuse_statics){.listeners = listeners, .n_listeners = 1, .secrets = &secret};
    plan = NULL;
    return 0;
}

static int tear_down(void **state)
{
    fuse_plan_free(plan);
    fuse_snapshot_free(snapshot);
    fuse_model_free(model);
    return 0;
}

/* Returns the text of the new plan. */
static const char *render(void)
{
    struct fuse_plan_options options = {
        .snapshot = snapshot, .statics = &statics, .directory = "/run/fuse/haproxy"};
    fuse_plan_free(plan);
    plan = NULL;
    assert_ok(fuse_plan_new(&options, &plan, NULL));
    return test_text(chassis_buf_view(&plan->config));
}

/* The same, followed by the plan's files. */
static const char *render_all(void)
{
    const char *all = render();
    for (unsigned i = 0; i < plan->n_files; i++) {
        all = test_printf("%s#### %s\n%s", all, plan->files[i].name,
                          (const char *)plan->files[i].content.data);
    }
    return all;
}

static const char *file_of(const char *kind)
{
    for (unsigned i = 0; i < plan->n_files; i++) {
        if (strncmp(plan->files[i].name, kind, strlen(kind)) == 0) {
            return (const char *)plan->files[i].content.data;
        }
    }
    return "";
}

static void some_routes(void)
{
    fixture_put(model, 1, route(.name = "all", .service = "web"));
    fixture_put(model, 2,
                route(.name = "echo", .path = "/echo.v1.Echo/", .service = "echo", .grpc = true,
                      .http2 = true));
    fixture_put(model, 3,
                route(.name = "api", .host = "shop.example.com", .path = "/api/", .service = "web",
                      .rewrite = "/v2/", .method = "GET"));
    fixture_put(model, 4,
                route(.name = "beta", .host = "*.example.com", .regex = "/b(eta)?",
                      .header = "x-user", .header_is = "bob's", .query = "q", .address = "10.0.0.7",
                      .port = 80));
    fixture_instance(model, 5, .pid = "1", .service = "web", .http_address = "127.0.0.1:81");
    fixture_instance(model, 6, .pid = "2", .service = "web", .http_address = "127.0.0.1:82");
    fixture_instance(model, 7, .pid = "3", .service = "echo", .rpc_address = "[::1]:90");
    fixture_instance(model, 8, .pid = "4", .service = "web", .http_address = "127.0.0.1:83",
                     .state = FUSE_INSTANCE_UNHEALTHY);
}

static void a_configuration_is_what_it_always_was(void **state)
{
    const char *path = test_printf("%s/tests/unit/fuse_haproxy/golden.cfg", getenv("DRAFT_SOURCE"));
    some_routes();
    if (getenv("DRAFT_GOLDEN") != NULL) {
        test_write_file(path, V(render_all()));
    }
    struct chassis_buf *golden = test_alloc(sizeof *golden);
    assert_ok(chassis_disk_read_file(chassis_disk_posix(), path, 1 << 20, golden, NULL));
    assert_view_text(chassis_buf_view(golden), render_all());
}

static void the_same_routes_in_another_order_give_the_same_bytes(void **state)
{
    const char *texts[2];
    for (unsigned k = 0; k < 2; k++) {
        for (unsigned i = 0; i < 40; i++) {
            unsigned at = k == 0 ? i : 39 - i;
            fixture_put(model, at + 1,
                        route(.name = test_printf("r%u", at), .path = test_printf("/%u", at % 7),
                              .service = test_printf("s%u", at % 5),
                              .header = at % 3 == 0 ? "x" : NULL,
                              .method = at % 4 == 0 ? "GET" : NULL));
        }
        texts[k] = render_all();
        tear_down(state);
        set_up(state);
    }
    assert_string_equal(texts[0], texts[1]);
}

static void instances_do_not_change_the_structure(void **state)
{
    some_routes();
    const char *before = render();
    uint64_t structure = plan->structure;
    fixture_instance(model, 9, .pid = "5", .service = "web", .http_address = "127.0.0.1:84");
    fuse_model_delete_instance(model, "1", 10);
    const char *after = render();
    assert_true(plan->structure == structure);
    assert_string_not_equal(before, after);
    assert_contains(after, "server 127.0.0.1:84 127.0.0.1:84 weight");
    assert_true(fuse_plan_structure_of(strstr(after, "description")) == structure);
    fixture_put(model, 11, route(.name = "new", .path = "/new", .service = "web"));
    render();
    assert_true(plan->structure != structure);
}

static void an_added_server_gets_the_pool_option_of_the_running_version(void **state)
{
    some_routes();
    render();
    for (unsigned major = 2; major <= 3; major++) {
        struct fuse_runtime_batch batch = {0};
        struct fuse_live_change change = {.major_version = major, .commands = &batch};
        struct fuse_live *live = fuse_live_of_state(plan, "1\n");
        for (unsigned i = 0; i < plan->backends.n; i++) {
            fuse_live_change(live, i, model, &change);
        }
        assert_contains((const char *)batch.commands.data,
                        major == 2 ? " sni var(txn.pool)" : " pool-conn-name var(txn.pool)");
        fuse_runtime_fini(&batch);
        fuse_live_free(live);
    }
}

static void what_instances_say_of_themselves_cannot_get_into_the_text(void **state)
{
    static const char *const bad[] = {"127.0.0.1:80 backup",
                                      "127.0.0.1:80\n    acl x always_true",
                                      "0.0.0.0:80",
                                      "[::]:80",
                                      "127.0.0.1:0",
                                      "127.0.0.1:70000",
                                      "127.0.0.1",
                                      ":80",
                                      "/var/run/docker.sock",
                                      "unix@/tmp/x:80",
                                      "host name:80",
                                      "fd@3:80",
                                      "ipv4@127.0.0.1:80",
                                      "127.0.0.1:80x",
                                      "\"$HOME\":80",
                                      "a'b:80"};
    fixture_put(model, 1, route(.name = "all", .service = "web"));
    for (unsigned i = 0; i < TEST_COUNT(bad); i++) {
        fixture_instance(model, i + 2, .pid = "1", .service = "web", .http_address = bad[i]);
        assert_lacks(strstr(render(), "\nbackend p-"), "    server ");
    }
    fixture_instance(model, 100, .pid = "1", .service = "web", .http_address = "db.local:80");
    assert_lacks(strstr(render(), "\nbackend p-"), "    server ");
    fuse_model_put_address(model, "db.local", &(struct fuse_host_address){.ip = "10.0.0.9"});
    assert_contains(render(), "    server 10.0.0.9:80 10.0.0.9:80 weight 16 id ");
    fuse_model_set_credentials(model, (struct fuse_credentials){.ca = true});
    fixture_instance(model, 101, .pid = "1", .service = "web", .http_address = "db.local:80",
                     .tls_name = "db verify none");
    assert_lacks(strstr(render(), "\nbackend p-"), "    server ");
}

/* The words HAProxy sees: outside of single quotes nothing but the escaped quote may mean anything. */
static void check_line(const char *line, const char *end)
{
    bool quoted = false;
    for (const char *c = line; c < end; c++) {
        assert_true((uint8_t)*c >= 0x20 && *c != 0x7f);
        if (quoted) {
            quoted = *c != '\'';
        } else if (*c == '\\') {
            c++;
            assert_true(*c == '\'' || *c == 'n');
        } else {
            quoted = *c == '\'';
            assert_true(strchr("#$`", *c) == NULL);
        }
    }
    assert_false(quoted);
    assert_int_not_equal(strncmp(line, "backend evil", 12), 0);
}

static void no_text_of_a_route_gets_out_of_its_place(void **state)
{
    for (unsigned i = 0; i < NASTY_TEXTS; i++) {
        nasty_route(model, i);
        unsigned lines = 0;
        for (const char *line = render(); *line != '\0'; lines++) {
            const char *end = strchr(line, '\n');
            if (line[0] != '#') {
                check_line(line, end);
            }
            line = end + 1;
        }
        assert_true(lines > 30);
    }
}

static void a_share_is_the_weight_divided_by_the_instances(void **state)
{
    struct fuse_target targets[] = {{.service = "a", .host = "", .weight = 90},
                                    {.service = "b", .host = "", .weight = 10},
                                    {.service = "", .host = "10.0.0.1", .port = 80, .weight = 0}};
    fixture_put(model, 1, route(.name = "split", .rest = {.targets = targets, .n_targets = 3}));
    fixture_instance(model, 2, .pid = "1", .service = "a", .http_address = "127.0.0.1:81");
    fixture_instance(model, 3, .pid = "2", .service = "a", .http_address = "127.0.0.1:82");
    fixture_instance(model, 4, .pid = "3", .service = "b", .http_address = "127.0.0.1:83");
    const char *text = render();
    assert_contains(text, "server 127.0.0.1:81 127.0.0.1:81 weight 256\n");
    assert_contains(text, "server 127.0.0.1:82 127.0.0.1:82 weight 256\n");
    assert_contains(text, "server 127.0.0.1:83 127.0.0.1:83 weight 57\n");
    assert_lacks(text, "10.0.0.1");
}

static void only_listeners_of_the_group_and_with_their_certificate_are_there(void **state)
{
    static const char *const others[] = {"inner"}, *const secrets[] = {"site"};
    listeners[1] = (struct fuse_socket_listener){
        .name = "tls", .address = "::", .port = 443, .secrets = secrets, .n_secrets = 1};
    listeners[2] = (struct fuse_socket_listener){
        .name = "inner", .address = "127.0.0.1", .port = 1, .groups = others, .n_groups = 1};
    statics.n_listeners = 3;
    fixture_put(model, 1, route(.name = "all", .service = "web"));
    const char *text = render();
    assert_lacks(text, ":443");
    assert_lacks(text, "127.0.0.1:1'");
    secret = (struct fuse_secret_files){
        .name = "site", .certificate = V("CERT"), .key = V("KEY"), .ca = V("CA")};
    statics.n_secrets = 1;
    text = render();
    assert_contains(text, "bind '[::]:443' v4v6 ssl crt-list ");
    assert_contains(text, "alpn h2,http/1.1 ca-file ca-");
    assert_string_equal(file_of("tls-"), "CERT\nKEY");
    assert_string_equal(file_of("ca-"), "CA");
    assert_lacks(text, "KEY");
}

/* Each has a file for its client and one for its server. */
static void connections_are_limited_whatever_the_machine_allows(void **state)
{
    struct fuse_plan_options options = {
        .snapshot = snapshot, .statics = &statics, .directory = "/run", .max_connections = 1000};
    assert_ok(fuse_plan_new(&options, &plan, NULL));
    assert_contains(plan->config.data, "\n    fd-hard-limit 2200\n");
}

static void half_close_does_not_rely_on_a_default(void **state)
{
    struct fuse_plan_options options = {
        .snapshot = snapshot, .statics = &statics, .directory = "/run", .allows_half_close = true};
    assert_ok(fuse_plan_new(&options, &plan, NULL));
    assert_contains(plan->config.data, "\n    no option abortonclose\n");
}

static void ten_thousand_routes_need_no_rule_and_share_their_pools(void **state)
{
    for (unsigned i = 0; i < 10000; i++) {
        char name[16], path[32], host[32], service[16];
        snprintf(name, sizeof name, "r%u", i);
        snprintf(path, sizeof path, "/pkg.Service%u/", i);
        snprintf(host, sizeof host, "h%u.example.com", i % 100);
        snprintf(service, sizeof service, "s%u", i % 50);
        fixture_put(model, i + 1,
                    route(.name = name, .path = path, .host = host, .service = service,
                          .grpc = i % 2 == 0, .http2 = true, .method = i % 3 == 0 ? "POST" : NULL));
    }
    uint64_t began = chassis_os_monotonic_ns();
    const char *text = render();
    print_message("rendered in %.1f ms, %zu bytes\n",
                  (double)(chassis_os_monotonic_ns() - began) / 1e6, plan->config.len);
    assert_int_equal(plan->n_routes, 10000);
    assert_int_equal(plan->backends.n, 50);
    assert_lacks(text, "-m beg !");
}

static size_t lines_of(const char *text)
{
    size_t n = 0;
    for (; *text != '\0'; text++) {
        n += *text == '\n';
    }
    return n;
}

/* Puts the routes of services `from` to `to`, as the chassis declares them. */
static void put_rest_services(unsigned from, unsigned to)
{
    static const char *const tails[] = {"", "/[^/]+", "/[^/]+:cancel", "/[^/]+/lines/[^/]+",
                                        "/[^/]+/files(?:/.*)?"};
    for (unsigned i = from; i < to; i++) {
        for (unsigned k = 0; k < 2 * TEST_COUNT(tails); k++) {
            fixture_put(model, fuse_model_revision(model) + 1,
                        route(.name = test_printf("s%u-%u", i, k), .service = "web",
                              .priority = 200,
                              .regex = test_printf("/v1\\.0/s%u%s", i, tails[k / 2]),
                              .method = k % 2 == 0 ? "GET" : "POST"));
        }
        fixture_put(model, fuse_model_revision(model) + 1,
                    route(.name = test_printf("s%u", i), .service = "web",
                          .path = test_printf("/shop.S%u/", i)));
    }
}

static void the_rules_do_not_grow_with_the_routes_of_rest(void **state)
{
    fixture_put(model, 1,
                route(.name = "canary", .service = "web", .header = "x", .priority = 900));
    put_rest_services(0, 3);
    size_t rules = lines_of(render()), lines = lines_of(file_of("tree-"));
    put_rest_services(3, 300);
    assert_int_equal(lines_of(render()), rules);
    assert_in_range(lines_of(file_of("tree-")), lines, 100 * lines);
}

static void another_expression_is_a_rule_only_below_its_beginning(void **state)
{
    size_t before = 0;
    for (unsigned i = 0; i < 101; i++) {
        fixture_put(model, i + 1,
                    route(.name = test_printf("r%u", i), .service = "web",
                          .regex = test_printf("^/s%u\\.v1/(a|b)/[0-9]+", i)));
        before = i == 0 ? lines_of(render()) : before;
    }
    assert_int_equal(lines_of(render()), before + 100);
}

static void a_request_of_a_split_is_not_tried_against_the_others(void **state)
{
    struct fuse_target targets[] = {{.service = "a", .weight = 1}, {.service = "b", .weight = 3}};
    size_t lines[2] = {0};
    for (unsigned i = 0; i < 100; i++) {
        struct fuse_route *split =
            fuse_route_new(&(struct fuse_route){.name = test_printf("r%u", i),
                                                .path = test_printf("/%u", i),
                                                .targets = targets,
                                                .n_targets = 2,
                                                .strict_weights = true});
        fuse_model_put_route(model, split, i + 1, i + 1, 0, "");
        fuse_route_unref(split);
        for (const char *at = i % 99 == 0 ? render() : ""; *at != '\0'; at++) {
            lines[i != 0] += *at == '\n';
        }
    }
    assert_int_equal(lines[0], lines[1]);
    assert_contains(file_of("splits-"), "s-100 250000/p-a.");
}

static void an_internal_error_of_the_second_pass_is_reported(void **state)
{
    for (int answered = 0; answered <= 1; answered++) {
        const char *line = test_printf("request 0 a 500 3 1000 2 257 0 -- 10.0.0.9 second "
                                       "10.0.0.1:80,1,%s,500; GET 61 2F - - --,40,-,-,-,-",
                                       answered ? "1" : "");
        struct fuse_report report;
        assert_true(fuse_report_parse(V(line), &report));
        assert_view_text(report.ended, answered ? "--" : "IH");
        assert_int_equal(report.failed_inside, !answered);
    }
}

static void a_reset_that_did_not_fit_is_reported(void **state)
{
    struct fuse_report r;
    assert_true(fuse_report_parse(V("request 0 a 1200 3 - SD,40,-,-,-,-,50,-"), &r));
    assert_true(r.status == 200 && !r.may_seem_whole);
    assert_true(fuse_report_parse(V("request 0 a 200 3 - SD,40,-,-,-,-,0,-"), &r));
    assert_true(r.may_seem_whole && !r.is_duplicate);
    assert_true(fuse_report_parse(V("request 0 a 200 3 - SD,40,-,-,-,-,0,second"), &r));
    assert_true(r.may_seem_whole && r.is_duplicate);
    assert_false(fuse_report_parse(V("request 0 a 200 3 - CD,40,-,-,-,-,0,second"), &r));
}

static void a_report_names_the_route_of_its_node(void **state)
{
    static const char *const cases[][2] = {
        {"p-web.0123/api", "api"}, {"api", "api"}, {"-", ""}, {"!3//p-web.0123/api", ""}};
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        struct fuse_report r;
        assert_true(fuse_report_parse(V(test_printf("request 0 %s 200 3", cases[i][0])), &r));
        assert_view_text(r.route, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define T(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
        T(a_configuration_is_what_it_always_was),
        T(a_reset_that_did_not_fit_is_reported),
        T(a_report_names_the_route_of_its_node),
        T(the_same_routes_in_another_order_give_the_same_bytes),
        T(instances_do_not_change_the_structure),
        T(an_added_server_gets_the_pool_option_of_the_running_version),
        T(what_instances_say_of_themselves_cannot_get_into_the_text),
        T(no_text_of_a_route_gets_out_of_its_place),
        T(a_share_is_the_weight_divided_by_the_instances),
        T(only_listeners_of_the_group_and_with_their_certificate_are_there),
        T(connections_are_limited_whatever_the_machine_allows),
        T(half_close_does_not_rely_on_a_default),
        T(a_request_of_a_split_is_not_tried_against_the_others),
        T(ten_thousand_routes_need_no_rule_and_share_their_pools),
        T(the_rules_do_not_grow_with_the_routes_of_rest),
        T(another_expression_is_a_rule_only_below_its_beginning),
        T(an_internal_error_of_the_second_pass_is_reported),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
