/* The certificate of a handshake, with a context that is set up as newer versions of librdkafka do it.
 * tests/e2e/kafka has the library that is installed. */
#include "test.h"

#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "kafka/handshake.h"

static struct chassis_auth_tls newest;

static const struct chassis_auth_tls *ref_newest(struct chassis_auth_identity *identity)
{
    return &newest;
}

static void unref_newest(const struct chassis_auth_tls *tls)
{
}

static void take_text(BIO *in, struct chassis_buf *out)
{
    char *text;
    long len = BIO_get_mem_data(in, &text);
    chassis_buf_clear(out);
    chassis_buf_append(out, text, (size_t)len);
    assert_int_equal(BIO_reset(in), 1);
}

/* Makes `newest` a certificate with this serial number. The server gets it too. */
static void renew_certificate(SSL_CTX *server, long serial)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    X509 *x = X509_new();
    BIO *pem = BIO_new(BIO_s_mem());
    assert_true(ASN1_INTEGER_set(X509_get_serialNumber(x), serial) &&
                X509_gmtime_adj(X509_getm_notBefore(x), 0) &&
                X509_gmtime_adj(X509_getm_notAfter(x), 3600) && X509_set_pubkey(x, key) &&
                X509_sign(x, key, EVP_sha256()) && SSL_CTX_use_certificate(server, x) &&
                SSL_CTX_use_PrivateKey(server, key) && PEM_write_bio_X509(pem, x));
    take_text(pem, &newest.certificate);
    assert_true(PEM_write_bio_PrivateKey(pem, key, NULL, NULL, 0, NULL, NULL));
    take_text(pem, &newest.key);
    BIO_free(pem);
    X509_free(x);
    EVP_PKEY_free(key);
}

/* Returns the serial number of the client's certificate, or 0. */
static long shake_hands(SSL_CTX *client_context, SSL_CTX *server_context)
{
    SSL *client = SSL_new(client_context), *server = SSL_new(server_context);
    BIO *a, *b;
    assert_true(BIO_new_bio_pair(&a, 0, &b, 0));
    SSL_set_bio(client, a, a);
    SSL_set_bio(server, b, b);
    int rc = 0;
    for (int round = 0; rc != 1 && round < 4; round++) {
        (void)SSL_connect(client);
        rc = SSL_accept(server);
    }
    assert_int_equal(rc, 1);
    X509 *x = SSL_get0_peer_certificate(server);
    long serial = x != NULL ? ASN1_INTEGER_get(X509_get0_serialNumber(x)) : 0;
    SSL_free(client);
    SSL_free(server);
    return serial;
}

static int accept_peer(int is_valid, X509_STORE_CTX *store)
{
    return 1;
}

static int keep_certificate(SSL *ssl, void *data)
{
    return 1;
}

static void the_newest_certificate_wins_over_the_callback_of_the_library(void **state)
{
    struct kafka_handshakes h;
    kafka_handshakes_init(&h,
                          (struct kafka_certificate){(void *)&newest, ref_newest, unref_newest});
    kafka_handshakes_begin_attaching(&h);
    SSL_CTX *client = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_cert_cb(client, keep_certificate, NULL);
    assert_true(kafka_handshakes_end_attaching());
    SSL_CTX *server = SSL_CTX_new(TLS_server_method()), *other = SSL_CTX_new(TLS_client_method());
    SSL_CTX_set_verify(server, SSL_VERIFY_PEER, accept_peer);
    for (long serial = 1; serial <= 2; serial++) {
        renew_certificate(server, serial);
        assert_int_equal(shake_hands(client, server), serial);
    }
    assert_int_equal(shake_hands(other, server), 0);
    kafka_handshakes_detach(&h);
    assert_int_equal(shake_hands(client, server), 0);
    SSL_CTX_free(client);
    SSL_CTX_free(server);
    SSL_CTX_free(other);
    kafka_handshakes_fini(&h);
    chassis_buf_fini(&newest.certificate);
    chassis_buf_fini(&newest.key);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_newest_certificate_wins_over_the_callback_of_the_library),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
