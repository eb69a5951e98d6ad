/* Who may call a method, and where a server may listen. */
#include "fixture.h"

static struct result r; /* of the latest call */

static void a_stranger_is_no_operator_and_no_peer(void **state)
{
    static const char *const methods[] = {"Operate", "Peer", "Service"};
    RIG_START(&rig, .cluster_secret = V("secret"));
    for (int i = 0; i < 3; i++) {
        assert_int_equal(probe(rig.client, methods[i], "", NULL, &r), CHASSIS_UNAUTHENTICATED);
    }
    assert_int_equal(probe_calls, 0);
    rig_stop(&rig);

    struct chassis_buf secret = {0};
    char *path = test_path("secret");
    assert_ok(chassis_auth_secret_open(path, true, &secret, NULL));
    RIG_START(&rig, .cluster_secret = chassis_buf_view(&secret));
    struct chassis_client *member = RIG_CLIENT(&rig, .cluster_secret_file = path);
    for (int i = 0; i < 3; i++) {
        assert_ok(probe(member, methods[i], "", NULL, &r));
    }
    chassis_client_free(member);
    chassis_buf_fini(&secret);
    rig_stop(&rig);

    RIG_START(&rig, .operator_loopback = true);
    assert_ok(probe(rig.client, "Operate", "", NULL, &r));
    assert_int_equal(probe(rig.client, "Peer", "", NULL, &r), CHASSIS_PERMISSION_DENIED);
    rig_stop(&rig);
}

static void a_caller_through_a_proxy_is_not_one_of_this_machine(void **state)
{
    static const char *const headers[] = {"forwarded", "via", "x-forwarded-for"};
    RIG_START(&rig, .operator_loopback = true);
    for (int i = 0; i < 3; i++) {
        const struct chassis_metadata md = {headers[i], "for=192.0.2.7"};
        const struct chassis_call_options options = {.metadata = &md, .n_metadata = 1};
        assert_int_equal(probe(rig.client, "Operate", "", &options, &r), CHASSIS_UNAUTHENTICATED);
    }
    assert_int_equal(probe_calls, 0);
}

static int verify(void *data, const char *token, struct chassis_auth_claims *ret_claims,
                  struct chassis_error *err)
{
    if (strcmp(token, "good") != 0) {
        return chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "token is not good");
    }
    *ret_claims = (struct chassis_auth_claims){.process = "pid-1", .name = "tester"};
    return 0;
}

static void a_token_opens_the_service_class_only(void **state)
{
    RIG_START(&rig, .verify_token = verify);
    struct chassis_client *good = RIG_CLIENT(&rig, .token = "good");
    struct chassis_client *bad = RIG_CLIENT(&rig, .token = "bad");
    assert_ok(probe(good, "Service", "", NULL, &r));
    assert_int_equal(probe(good, "Operate", "", NULL, &r), CHASSIS_PERMISSION_DENIED);
    assert_int_equal(probe(bad, "Service", "", NULL, &r), CHASSIS_UNAUTHENTICATED);
    assert_contains(r.text, "token is not good");
    chassis_client_free(good);
    chassis_client_free(bad);
}

static void plaintext_beyond_loopback_and_taken_ports_are_refused(void **state)
{
    struct chassis_http *http = NULL;
    struct chassis_error err = {0};
    RIG_START(&rig);
    struct chassis_http_options ports = {.server = rig.server, .grpc_address = "0.0.0.0:0"};
    assert_error(chassis_http_start(&ports, &http, &err), &err, CHASSIS_CONFIG, "0.0.0.0:0");
    ports.grpc_address = test_printf("127.0.0.1:%u", chassis_http_grpc_port(rig.http));
    assert_error(chassis_http_start(&ports, &http, &err), &err, -98, "already in use");
    rig_stop(&rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_IN_DIR(a_stranger_is_no_operator_and_no_peer),
        TEST_OWN_SERVER(a_caller_through_a_proxy_is_not_one_of_this_machine),
        TEST_OWN_SERVER(a_token_opens_the_service_class_only),
        cmocka_unit_test(plaintext_beyond_loopback_and_taken_ports_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
