/* A listener with TLS, against OpenSSL's client. */
#include <arpa/inet.h>
#include <signal.h>
#include <unistd.h>

#include <openssl/ssl.h>

#include "lib/system.h"
#include "net/listener.h"
#include "test.h"

static struct chassis_auth_identity *identity;
static struct chassis_loop *loop;
static struct net_acceptor acceptor;
static struct net_listener listener;
static struct net_arrival arrival;
static atomic_bool arrived;
static SSL *client;
static int fd;

static void adopt(struct net_listener *l, const struct net_arrival *a)
{
    arrival = *a;
    arrived = true;
}

static int start_listener(void *data)
{
    return net_listener_start(&listener);
}

static int close_listener(void *data)
{
    net_listener_close(&listener);
    return 0;
}

static int close_http2(void *data)
{
    listener.http2_closed = true;
    return 0;
}

static int has_pending(void *data)
{
    return !chassis_list_empty(&listener.pending);
}

/* The client is connected, and has sent nothing. */
static int set_up(void **state)
{
    struct net_sockets sockets;
    test_dir_setup(state);
    assert_shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key "
                 "-out pem -days 90 -subj /CN=localhost && chmod 600 key");
    assert_ok(
        chassis_auth_identity_open(NULL, test_path("pem"), test_path("key"), &identity, NULL));
    assert_ok(chassis_loop_start("test", &loop, NULL));
    assert_ok(net_bind("127.0.0.1:0", false, &sockets, NULL));
    net_acceptor_init(&acceptor, loop, chassis_log_module("test"));
    const struct net_listener_options options = {.acceptor = &acceptor,
                                                 .http2 = adopt,
                                                 .encrypted = true,
                                                 .identity = identity,
                                                 .policy = NET_TLS_VERIFY_CLIENT,
                                                 .connections_max = 1,
                                                 .timeout_ms = 600000};
    net_listener_init(&listener, &options, &sockets);
    assert_ok(chassis_loop_call(loop, start_listener, NULL));
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port = htons(sockets.port),
                                   .sin_addr = {htonl(INADDR_LOOPBACK)}};
    fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_ok(connect(fd, (const struct sockaddr *)&to, sizeof to));
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    client = SSL_new(context);
    SSL_CTX_free(context);
    SSL_set_fd(client, fd);
    return 0;
}

static int tear_down(void **state)
{
    chassis_loop_call(loop, close_listener, NULL);
    chassis_loop_stop(loop);
    if (atomic_exchange(&arrived, false)) {
        net_connection_close(&arrival.connection);
        chassis_buf_fini(&arrival.early);
    }
    SSL_free(client);
    close(fd);
    chassis_auth_identity_close(identity);
    return test_dir_teardown(state);
}

/* What the server's next read says to the bytes that the client has sent. */
static int server_reads(struct chassis_error *err)
{
    struct net_connection *c = &arrival.connection;
    struct chassis_buf plain = {0};
    uint64_t before = c->received;
    int rc = 0;
    test_wait_until(c->received != before || (rc = net_connection_read(c, &plain, 4096, err)) != 0);
    chassis_buf_fini(&plain);
    return rc;
}

static void a_renegotiation_ends_the_connection(void **state)
{
    struct chassis_error err = {0};
    SSL_set_max_proto_version(client, TLS1_2_VERSION);
    assert_int_equal(SSL_connect(client), 1);
    test_wait_until(arrived);
    SSL_set0_rbio(client, BIO_new(BIO_s_mem())); /* it does not wait for the answer */
    assert_int_equal(SSL_renegotiate(client), 1);
    (void)SSL_do_handshake(client);
    assert_int_equal(server_reads(&err), CHASSIS_UNAVAILABLE);
    assert_contains(err.text, "renegotiation");
}

static void new_keys_do_not_end_it(void **state)
{
    assert_int_equal(SSL_connect(client), 1);
    test_wait_until(arrived);
    assert_int_equal(SSL_key_update(client, SSL_KEY_UPDATE_REQUESTED), 1);
    assert_int_equal(SSL_do_handshake(client), 1);
    assert_ok(server_reads(NULL));
    char byte = 0;
    net_connection_write(&arrival.connection, V("x"));
    assert_int_equal(SSL_read(client, &byte, 1), 1);
    assert_int_equal(byte, 'x');
}

static void a_handshake_that_ends_after_the_close_is_not_handed_over(void **state)
{
    test_wait_until(chassis_loop_call(loop, has_pending, NULL));
    chassis_loop_call(loop, close_http2, NULL);
    (void)SSL_connect(client);
    test_wait_until(!chassis_loop_call(loop, has_pending, NULL));
    assert_false(arrived);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_renegotiation_ends_the_connection),
        TEST(new_keys_do_not_end_it),
        TEST(a_handshake_that_ends_after_the_close_is_not_handed_over),
    };
    signal(SIGPIPE, SIG_IGN); /* OpenSSL's client writes without MSG_NOSIGNAL */
    return cmocka_run_group_tests(tests, NULL, NULL);
}
