/* TLS, and answers that leave together. */
#include "fixture.h"

#include "auth/identity.h"
#include "http/lines/internal.h"
#include "lib/system.h"

static struct chassis_auth_identity *identity; /* of the server */

static int make_certificates(void **state)
{
    struct chassis_error err = {0};
    test_dir_setup(state);
    assert_shell(
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 90 "
        "-subj /CN=ca && for n in server node1 stranger; do "
        "openssl req -newkey rsa:2048 -nodes -keyout $n.key -out $n.csr -subj /CN=$n && "
        "printf 'subjectAltName=DNS:%%s' $(test $n = server && echo localhost || echo $n) "
        "> $n.ext && openssl x509 -req -in $n.csr -CA ca.pem -CAkey ca.key -CAcreateserial "
        "-out $n.pem -days 90 -extfile $n.ext || exit 1; done && chmod 600 *.key");
    if (chassis_auth_identity_open(test_path("ca.pem"), test_path("server.pem"),
                                   test_path("server.key"), &identity, &err) != 0) {
        fail_msg("%s", err.text);
    }
    return 0;
}

static int remove_certificates(void **state)
{
    chassis_auth_identity_close(identity);
    return test_dir_teardown(state);
}

static void the_client_certificate_is_the_identity(void **state)
{
    static const char *const peers[] = {"node1", NULL};
    struct result r;
    struct chassis_peer peer;
    char name[128];
    rig_start_with(
        &rig, (struct chassis_server_options){.peers = peers},
        (struct chassis_http_options){.grpc_address = "localhost:0", .identity = identity});
    const struct chassis_tls_files node = {.ca = test_path("ca.pem"),
                                           .certificate = test_path("node1.pem"),
                                           .key = test_path("node1.key")};
    const struct chassis_tls_files stranger = {.ca = test_path("ca.pem"),
                                               .certificate = test_path("stranger.pem"),
                                               .key = test_path("stranger.key")};
    const struct chassis_tls_files nobody = {.ca = test_path("ca.pem")};
    struct chassis_client *a = RIG_CLIENT(&rig, .tls = &node);
    struct chassis_client *b = RIG_CLIENT(&rig, .tls = &stranger);
    struct chassis_client *c = RIG_CLIENT(&rig, .tls = &nobody);
    assert_ok(probe(a, "Peer", "", NULL, &r));
    probe_last_peer(&peer, name);
    assert_string_equal(name, "node1");
    assert_true(peer.encrypted);
    assert_int_equal(probe(b, "Peer", "", NULL, &r), CHASSIS_UNAUTHENTICATED);
    assert_ok(probe(b, "Echo", "", NULL, &r));
    assert_ok(probe(c, "Echo", "", NULL, &r));
    probe_last_peer(&peer, name);
    assert_string_equal(name, "");
    struct chassis_client *plain = RIG_CLIENT(&rig);
    assert_int_equal(probe(plain, "Echo", "", NULL, &r), CHASSIS_UNAVAILABLE);
    chassis_client_free(plain);
    chassis_client_free(a);
    chassis_client_free(b);
    chassis_client_free(c);
}

/* Calls of several connections wait; all are answered in one go on the queue's thread. */
static void answer_together(const struct chassis_client_options *options)
{
    enum { CLIENTS = 3, CALLS = 60 };
    static struct result results[CALLS];
    struct chassis_client *clients[CLIENTS];
    for (unsigned i = 0; i < CLIENTS; i++) {
        struct chassis_client_options o = *options;
        o.response_bytes_max = 4096 + i; /* a connection of its own */
        clients[i] = rig_client(&rig, o);
    }
    for (unsigned round = 0; round < 20; round++) {
        for (unsigned i = 0; i < CALLS; i++) {
            probe_start(clients[i % CLIENTS], "Park", "x", NULL, &results[i]);
        }
        test_wait_until(probe_parked() == CALLS);
        probe_release();
        for (unsigned i = 0; i < CALLS; i++) {
            assert_ok(result_wait(&results[i]));
            assert_string_equal(results[i].first, "released");
        }
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        chassis_client_free(clients[i]);
    }
}

static void answers_of_one_turn_reach_every_connection(void **state)
{
    answer_together(&(struct chassis_client_options){0});
}

static void answers_of_one_turn_reach_every_connection_by_tls(void **state)
{
    rig_start_with(
        &rig, (struct chassis_server_options){0},
        (struct chassis_http_options){.grpc_address = "localhost:0", .identity = identity});
    const struct chassis_tls_files nobody = {.ca = test_path("ca.pem")};
    answer_together(&(struct chassis_client_options){.tls = &nobody});
}

static bool has_hello_with(const char *address, const char *server_name, const char *text)
{
    const struct rpc_channel_options channel = {
        .address = address, .server_name = server_name, .tls = chassis_auth_identity_ref(identity)};
    struct rpc_line_pool *pool =
        line_pool_new(&(struct rpc_line_pool_options){.channel = &channel, .user_agent = "test"});
    char hello[4096];
    int fds[2];
    assert_ok(socketpair(AF_UNIX, SOCK_STREAM, 0, fds));
    line_free(line_new(pool, fds[0]));
    ssize_t len = recv(fds[1], hello, sizeof hello, 0);
    assert_true(len > 0);
    close(fds[1]);
    line_pool_free(pool);
    chassis_auth_identity_unref(channel.tls);
    return memmem(hello, (size_t)len, text, strlen(text)) != NULL;
}

/* A proxy that passes TLS through chooses the server by that name (RFC 6066, 3). */
static void a_line_names_its_server_as_the_core_does(void **state)
{
    assert_true(has_hello_with("shop.example:443", NULL, "shop.example"));
    assert_true(has_hello_with("127.0.0.1:443", "shop.example", "shop.example"));
    assert_false(has_hello_with("127.0.0.1:443", NULL, "127.0.0.1"));
    assert_false(has_hello_with("[2001:db8::1]:443", NULL, "2001:db8"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OWN_SERVER(the_client_certificate_is_the_identity),
        cmocka_unit_test(a_line_names_its_server_as_the_core_does),
        TEST(answers_of_one_turn_reach_every_connection),
        TEST_OWN_SERVER(answers_of_one_turn_reach_every_connection_by_tls),
    };
    return cmocka_run_group_tests(tests, make_certificates, remove_certificates);
}
