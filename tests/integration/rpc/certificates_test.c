/* Certificates that change under a running server and its clients: new connections get the new ones,
 * those that stand go on, and what is broken changes nothing. */
#include "rig.h"

#include <chassis/metrics.h>

#include "auth/internal.h"
#include "lib/system.h"

/* Two authorities; of each a server and two nodes: server1, anna1, bert1, server2 … */
static int set_up(void **state)
{
    test_dir_setup(state);
    assert_shell(
        "%s", "for a in 1 2; do "
              "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 60 "
              "-subj /CN=ca$a -keyout ca$a.key -out ca$a.crt || exit 1; "
              "for n in server anna bert; do openssl req -new -newkey ec -pkeyopt "
              "ec_paramgen_curve:P-256 -nodes -keyout $n$a.key -out csr -subj /CN=$n$a && "
              "printf 'subjectAltName=DNS:%s' $(test $n = server && echo localhost || echo $n$a) "
              "> ext && openssl x509 -req -in csr -CA ca$a.crt -CAkey ca$a.key -CAcreateserial "
              "-out $n$a.crt -days 60 -extfile ext && chmod 600 $n$a.key || exit 1; done; done; "
              "cat ca1.crt ca2.crt > both.crt");
    chassis_auth_look_every_ms(3);
    return 0;
}

/* `from`.crt and .key in the place of `to`.crt and .key: the key first, each by rename. */
static void rotate(const char *to, const char *from)
{
    assert_shell("cp -p %s.key part && mv part %s.key && cp -p %s.crt part && mv part %s.crt", from,
                 to, from, to);
}

static void trust(const char *to, const char *from)
{
    assert_shell("cp -p %s.crt part && mv part %s.crt", from, to);
}

/* ---- a server that certificates are put under ---- */

static struct rig rig;
static struct chassis_auth_identity *identity;

static void site_start(bool required)
{
    struct chassis_error err = {0};
    rotate("server", "server1");
    trust("trusted", "ca1");
    identity = NULL;
    if (chassis_auth_identity_open(test_path("trusted.crt"), test_path("server.crt"),
                                   test_path("server.key"), &identity, &err) != 0) {
        fail_msg("%s", err.text);
    }
    rig_start_with(&rig, (struct chassis_server_options){0},
                   (struct chassis_http_options){.grpc_address = "localhost:0",
                                                 .identity = identity,
                                                 .client_certificate_required = required});
}

static int site_stop(void **state)
{
    rig_stop(&rig);
    chassis_auth_identity_close(identity);
    return 0;
}

/* Each with a connection of its own: there are no two of one size. */
static struct chassis_client *client_of(const char *ca, const char *name)
{
    static size_t size = 100000;
    const struct chassis_tls_files files = {
        .ca = test_path(ca),
        .certificate = name != NULL ? test_path(test_printf("%s.crt", name)) : NULL,
        .key = name != NULL ? test_path(test_printf("%s.key", name)) : NULL,
    };
    return RIG_CLIENT(&rig, .tls = &files, .timeout_ms = 20000, .response_bytes_max = size++);
}

static bool can_call(struct chassis_client *client)
{
    struct result r;
    probe(client, "Echo", "x", NULL, &r);
    return r.code == 0;
}

/* A client of that trust and name that connects now. */
static bool can_connect(const char *ca, const char *name)
{
    struct chassis_client *client = client_of(ca, name);
    bool can = can_call(client);
    chassis_client_free(client);
    return can;
}

static uint64_t server_generation(void)
{
    const struct chassis_auth_tls *tls = chassis_auth_identity_ref(identity);
    uint64_t generation = tls->generation;
    chassis_auth_identity_unref(tls);
    return generation;
}

/* ---- a stream that stands all the while ---- */

struct chat {
    struct chassis_client_stream *stream;
    struct result r;
    unsigned sent;
};

static void chat_open(struct chat *c, struct chassis_client *client)
{
    c->sent = 0;
    c->stream = probe_open(client, "Chat", NULL, &c->r);
}

static void chat_goes_on(struct chat *c)
{
    assert_ok(chassis_stream_send_bytes(c->stream, V("ping")));
    result_wait_messages(&c->r, ++c->sent);
}

static void chat_close(struct chat *c)
{
    chassis_stream_half_close(c->stream);
    assert_ok(result_wait(&c->r));
}

/* ---- tests ---- */

static void a_server_serves_its_new_certificate_and_keeps_its_callers(void **state)
{
    static struct chat chat;
    site_start(false);
    struct chassis_client *old = client_of("ca1.crt", NULL);
    chat_open(&chat, old);
    chat_goes_on(&chat);
    test_wait_until(can_connect("ca1.crt", NULL));
    uint64_t before = server_generation();
    rotate("server", "server2");
    test_wait_until(server_generation() > before);
    test_wait_until(can_connect("ca2.crt", NULL));
    assert_false(can_connect("ca1.crt", NULL));
    assert_true(can_call(old)); /* by the connection it has */
    chat_goes_on(&chat);
    chat_close(&chat);
    chassis_client_free(old);
}

static void broken_files_leave_a_server_as_it_was(void **state)
{
    static const char *const broken[] = {
        "cp -p server2.crt part && mv part server.crt", /* without its key */
        "head -c 300 server1.crt > part && mv part server.crt",
        "rm server.key",
        ": > trusted.crt",
    };
    struct chassis_label label = {"file", test_path("server.crt")};
    site_start(false);
    struct chassis_gauge *refused = chassis_gauge("chassis_certificate_refused", "", &label, 1);
    struct chassis_client *old = client_of("ca1.crt", "anna1");
    assert_true(can_call(old));
    for (unsigned i = 0; i < TEST_COUNT(broken); i++) {
        uint64_t before = server_generation();
        assert_shell("%s", broken[i]);
        test_wait_until(chassis_gauge_value(refused) == 1);
        test_wait_until(can_connect("ca1.crt", "anna1"));
        assert_true(can_call(old));
        assert_int_equal(server_generation(), before);
        rotate("server", "server1");
        trust("trusted", "ca1");
        test_wait_until(chassis_gauge_value(refused) == 0);
    }
    chassis_client_free(old);
}

static void an_authority_is_replaced_with_an_overlap(void **state)
{
    static struct chat chat;
    site_start(true);
    struct chassis_client *old = client_of("both.crt", "anna1");
    chat_open(&chat, old);
    chat_goes_on(&chat);
    assert_false(can_connect("both.crt", "anna2"));
    uint64_t before = server_generation();
    trust("trusted", "both");
    test_wait_until(server_generation() > before);
    test_wait_until(can_connect("both.crt", "anna1"));
    test_wait_until(can_connect("both.crt", "anna2"));
    before = server_generation();
    trust("trusted", "ca2");
    test_wait_until(server_generation() > before);
    assert_false(can_connect("both.crt", "anna1"));
    test_wait_until(can_connect("both.crt", "anna2"));
    chat_goes_on(&chat);
    chat_close(&chat);
    chassis_client_free(old);
}

static const char *name_seen(struct chassis_client *client)
{
    static char name[128];
    struct chassis_peer peer;
    struct result r;
    assert_ok(probe(client, "Echo", "x", NULL, &r));
    probe_last_peer(&peer, name);
    return name;
}

static void a_client_shows_its_new_certificate_and_keeps_its_streams(void **state)
{
    static struct chat chat;
    site_start(false);
    rotate("me", "anna1");
    struct chassis_client *client = client_of("ca1.crt", "me");
    chat_open(&chat, client);
    chat_goes_on(&chat);
    assert_string_equal(name_seen(client), "anna1");
    rotate("me", "bert1");
    test_wait_until(strcmp(name_seen(client), "bert1") == 0);
    chat_goes_on(&chat); /* as anna, by the connection of then */
    assert_shell("head -c 300 bert1.crt > part && mv part me.crt");
    struct chassis_label label = {"file", test_path("me.crt")};
    struct chassis_gauge *refused = chassis_gauge("chassis_certificate_refused", "", &label, 1);
    test_wait_until(chassis_gauge_value(refused) == 1);
    assert_string_equal(name_seen(client), "bert1");
    chat_close(&chat);
    chassis_client_free(client);
}

static void a_client_trusts_whom_its_file_names_now(void **state)
{
    site_start(false);
    trust("mine", "ca2");
    struct chassis_client *client = client_of("mine.crt", NULL);
    assert_false(can_call(client));
    trust("mine", "both");
    test_wait_until(can_call(client));
    trust("mine", "ca2");
    test_wait_until(!can_call(client));
    uint64_t before = server_generation();
    rotate("server", "server2");
    test_wait_until(server_generation() > before);
    test_wait_until(can_call(client));
    chassis_client_free(client);
}

/* Calls without a break while both sides change again and again: none fails. */
static void no_call_fails_while_certificates_change(void **state)
{
    enum { CLIENTS = 3, ROUNDS = 12 };
    struct chassis_client *clients[CLIENTS];
    static struct result results[CLIENTS];
    site_start(true);
    trust("trusted", "both");
    trust("mine", "both");
    rotate("me", "anna1");
    for (unsigned i = 0; i < CLIENTS; i++) {
        clients[i] = client_of("mine.crt", "me");
        assert_true(can_call(clients[i]));
    }
    for (unsigned round = 0; round < ROUNDS; round++) {
        uint64_t before = server_generation();
        rotate("me", round % 2 == 0 ? "bert1" : "anna1");
        rotate("server", round % 2 == 0 ? "server2" : "server1");
        while (server_generation() == before) {
            for (unsigned i = 0; i < CLIENTS; i++) {
                probe_start(clients[i], "Echo", "x", NULL, &results[i]);
            }
            for (unsigned i = 0; i < CLIENTS; i++) {
                assert_ok(result_wait(&results[i]));
            }
        }
    }
    for (unsigned i = 0; i < CLIENTS; i++) {
        chassis_client_free(clients[i]);
    }
}

#define TEST(f) cmocka_unit_test_teardown(f, site_stop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_server_serves_its_new_certificate_and_keeps_its_callers),
        TEST(broken_files_leave_a_server_as_it_was),
        TEST(an_authority_is_replaced_with_an_overlap),
        TEST(a_client_shows_its_new_certificate_and_keeps_its_streams),
        TEST(a_client_trusts_whom_its_file_names_now),
        TEST(no_call_fails_while_certificates_change),
    };
    return cmocka_run_group_tests(tests, set_up, test_dir_teardown);
}
