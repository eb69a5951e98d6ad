/* The pure parts of a machine's side of a deployment: state, units and the log. */
#include "apps/internal.h"

#include "deployments.h"

static void old_and_new_take_turns_at_the_ports(void **state)
{
    deploy_state *s = app_state_new(d, "orders");
    for (unsigned n = 1; n <= 4; n++) {
        switch_to(s, deployment(n, 'a'));
        assert_int_equal(s->good->port, n % 2 == 1 ? 8090 : 8092);
    }
    deploy_deployment *alone = deployment(5, 'b');
    alone->overlap = false;
    switch_to(s, alone);
    assert_int_equal(s->good->port, 8090);
    s->good->replicated = true;
    app_state_begin(d, s, instance_of(deployment(6, 'c')));
    assert_true(!s->trial->overlap && s->trial->port == 8090);
}

static void three_releases_are_kept(void **state)
{
    deploy_state *s = app_state_new(d, "orders");
    const char releases[] = "abbcd";
    for (unsigned n = 1; n <= 5; n++) {
        switch_to(s, deployment(n, releases[n - 1]));
    }
    assert_null(app_state_find(s, 1));
    assert_true(s->n_kept == 3 && app_state_find(s, 2) != NULL && s->good->previous == 4);
    for (unsigned n = 6; n <= 30; n++) {
        switch_to(s, deployment(n, 'd'));
    }
    assert_int_equal(s->n_kept, APP_DEPLOYMENTS_KEPT);
    app_state_commit(d, s);
    assert_true(s->good == NULL && app_state_find(s, 30) != NULL);
}

static void a_number_cannot_fall_or_change_its_meaning(void **state)
{
    deploy_state *s = app_state_new(d, "orders");
    switch_to(s, deployment(8, 'a'));
    assert_error(app_state_admit(d, s, deployment(7, 'a'), &err), &err, CHASSIS_ABORTED,
                 "outdated");
    assert_error(app_state_admit(d, s, deployment(8, 'b'), &err), &err, CHASSIS_ABORTED, "another");
    assert_ok(app_state_admit(d, s, deployment(8, 'a'), &err));
    app_state_conclude(d, s, 9, DEPLOY_OUTCOME(INTERRUPTED), "");
    app_state_conclude(d, s, 9, DEPLOY_OUTCOME(INTERRUPTED), "");
    assert_int_equal(app_state_conclude(d, s, 9, DEPLOY_OUTCOME(FAILED), "")->interruptions, 2);
    assert_int_equal(app_state_conclude(d, s, 10, DEPLOY_OUTCOME(FAILED), "")->interruptions, 0);
}

static void a_state_with_any_flipped_bit_is_refused(void **state)
{
    deploy_state *s = app_state_new(d, "orders"), *read;
    switch_to(s, deployment(1, 'a'));
    app_state_conclude(d, s, 1, DEPLOY_OUTCOME(FAILED), "not UTF-8: \xff\n");
    char *text = test_printf("%s", app_state_encode(d, s, 0));
    assert_ok(app_state_decode(d, text, &read, &err));
    assert_string_equal(app_state_encode(d, read, 0), text);
    for (size_t i = 0, len = strlen(text); i < len; i++) {
        text[i] ^= 1;
        assert_int_equal(app_state_decode(d, text, &read, &err), CHASSIS_CORRUPT);
        text[i] ^= 1;
    }
    s->format++;
    assert_int_equal(app_state_decode(d, app_state_encode(d, s, 0), &read, &err),
                     CHASSIS_BAD_VERSION);
}

static void rollbacks_fit_into_the_room_of_a_state(void **state)
{
    deploy_state *s = app_state_new(d, "orders"), *read;
    deploy_deployment *large = deployment(1, 'a');
    large->config = test_printf("# %020000d\n", 0);
    switch_to(s, large);
    switch_to(s, deployment(2, 'b'));
    size_t room = app_state_room(d, s);
    for (uint64_t number = 3; number < 3 + 2 * APP_DEPLOYMENTS_KEPT; number++) {
        deploy_deployment *back = deploy_copy(d, large);
        back->number = number;
        back->restores = 1;
        s->prepared = instance_of(back);
        app_state_begin(d, s, s->prepared);
        assert_int_equal(strlen(app_state_encode(d, s, room)), room);
        app_state_commit(d, s);
    }
    assert_ok(app_state_decode(d, app_state_encode(d, s, room), &read, &err));
    assert_string_equal(app_state_encode(d, read, 0), app_state_encode(d, s, 0));
}

/* A renamed field would be ignored in silence, so the text must come back whole. */
static void a_state_of_the_first_format_opens_whole(void **state)
{
    const char *text = test_text(
        test_read_file(test_printf("%s/tests/unit/dctl/state-1.txt", getenv("DRAFT_SOURCE"))));
    deploy_state *s;
    assert_ok(app_state_decode(d, text, &s, &err));
    assert_string_equal(app_state_encode(d, s, 0), text);
}

static void a_deployment_cannot_put_text_into_a_unit(void **state)
{
    static const char *const changes[][2] = {{"\"orders\"", "\"../orders\""},
                                             {"\"production\"", "\"a\\nUser=root\""},
                                             {"\"0.1.0\"", "\"%h\""},
                                             {"aaaaaaaaaaaa", "aaaaaaaaaaa/"},
                                             {"8092", "8091"},
                                             {"\"overlap\"", "\"secrets\":[\"a:b\"],\"overlap\""},
                                             {"\"overlap\"", "\"newerField\""},
                                             {"\"overlap\"", "\"config\":\"a: [\",\"overlap\""}};
    const char *json = deploy_json(d, deployment(1, 'a'));
    for (size_t i = 0; i < TEST_COUNT(changes); i++) {
        const char *at = strstr(json, changes[i][0]);
        deploy_deployment *p;
        assert_non_null(at);
        const char *changed = test_printf("%.*s%s%s", (int)(at - json), json, changes[i][1],
                                          at + strlen(changes[i][0]));
        assert_int_not_equal(deploy_parse(d, V(changed), &p, &err), 0);
    }
    deploy_deployment *p = deployment(1, 'a');
    p->config = test_printf("service: {network.bind-port: 1}");
    assert_error(deploy_validate(d, p, &err), &err, CHASSIS_INVALID_ARGUMENT, "bind_port");
}

static const char *unit_on(const struct app_machine *m, const char *config)
{
    deploy_deployment *p = deployment(8, 'a');
    p->config = test_printf("%s", config);
    return app_unit_text(d, m, instance_of(p), APP_UNIT_SERVE);
}

static void the_configuration_wins_over_the_machine(void **state)
{
    static const char *const variables[] = {"DRAFT_SERVICE_ENTRYPOINT",
                                            "DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE", NULL};
    const struct app_machine server = {
        .variables = variables, .blueprint = true, .operators = "ops,ann"};
    const char *unit = unit_on(&server, "");
    assert_contains(unit, "DRAFT_SERVICE_ENV=production\n");
    assert_contains(unit, "OPERATORS=ops,ann\n");
    assert_contains(unit, "/orders/tls/service.key");
    assert_contains(unit, "=/var/lib/draft/releases/orders-aaaaaaaaaaaa/usr:/usr\n");
    assert_lacks(unit, "ENTRYPOINT");
    unit = unit_on(&server, "service: {env: test, network: {tls.certificate: /own.pem}}");
    assert_lacks(unit, "DRAFT_SERVICE_ENV");
    assert_lacks(unit, "service.key");
    assert_contains(unit, " DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE\n");

    const struct app_machine board = {
        .variables = variables + 2, .blueprint = true, .small = true, .operators = "a\nUser=root"};
    unit = unit_on(&board, "");
    assert_contains(unit, "ENTRYPOINT=http://127.0.0.1:2221\n");
    assert_contains(unit, "PROFILE=small\n");
    assert_lacks(unit, "root");
}

static void a_program_registers_with_the_certificate_of_its_configuration(void **state)
{
    static const char *const variables[] = {"DRAFT_SERVICE_ENTRYPOINT",
                                            "DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE", NULL};
    const struct app_machine m = {.variables = variables};
    deploy_deployment *p = deployment(8, 'a');
    p->program = DEPLOY_NEW(d, program);
    const char *unit = app_unit_text(d, &m, instance_of(p), APP_UNIT_SERVE);
    assert_contains(unit, "--key=/var/lib/draft/apps/orders/tls/service.key -- ");

    p->config = test_printf("service.network.tls: {certificate: /own.pem, key: /own.key}");
    unit = app_unit_text(d, &m, instance_of(p), APP_UNIT_SERVE);
    assert_contains(unit, " \"--ca=/etc/draft/machine/ca.pem\" \"--cert=/own.pem\""
                          " \"--key=/own.key\" -- ");
    assert_lacks(unit, "service.key");
}

static void a_unit_has_the_sandbox_of_the_platform(void **state)
{
    const char *model = test_text(
        test_read_file(test_printf("%s/debian/service/service.in", getenv("DRAFT_SOURCE"))));
    const char *from = strstr(model, "NoNewPrivileges"), *to = strstr(model, "\n[Install]");
    const struct app_machine m = {.variables = (const char *const[]){NULL}};
    assert_contains(unit_on(&m, ""), test_printf("%.*s", (int)(to - from), from));
}

static void the_words_of_a_command_stay_text(void **state)
{
    deploy_command *command = DEPLOY_NEW(d, command);
    command->words = (char *[]){test_printf("orders"), test_printf("%s", "$A %h\"\nUser=root")};
    command->n_words = 2;
    const struct app_machine m = {.variables = (const char *const[]){NULL}, .command = command};
    assert_contains(app_unit_text(d, &m, instance_of(deployment(8, 'a')), APP_UNIT_EXEC),
                    " \"$$A\\x20%%h\\x22\\x0aUser=root\"\n");
}

static void a_failure_shows_each_error_once(void **state)
{
    const char *error = test_json("{'time':'t','level':'error','module':'sql','msg':'no','n':3}\n");
    const char *info = test_json("{'time':'t','level':'info','module':'m','msg':'ready'}\n");
    char **lines = NULL;
    size_t n = 0;
    app_log_select(d, test_printf("%s%s\x1b[2J\n%s", info, test_repeat(error, 20), info), &lines,
                   &n);
    assert_int_equal(n, 2);
    assert_string_equal(lines[0], "error sql: no n=3");
    assert_string_equal(lines[1], "\\x1b[2J");
    app_log_select(d, info, &lines, &n);
    assert_string_equal(lines[2], "info m: ready");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(old_and_new_take_turns_at_the_ports),
        TEST(three_releases_are_kept),
        TEST(a_number_cannot_fall_or_change_its_meaning),
        TEST(a_state_with_any_flipped_bit_is_refused),
        TEST(rollbacks_fit_into_the_room_of_a_state),
        TEST(a_state_of_the_first_format_opens_whole),
        TEST(a_deployment_cannot_put_text_into_a_unit),
        TEST(the_configuration_wins_over_the_machine),
        TEST(a_program_registers_with_the_certificate_of_its_configuration),
        TEST(a_unit_has_the_sandbox_of_the_platform),
        TEST(the_words_of_a_command_stay_text),
        TEST(a_failure_shows_each_error_once),
    };
    return cmocka_run_group_tests_name("dctl_apps", tests, NULL, NULL);
}
