#include "kafka/handshake.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>

#include "base/assert.h"

static _Thread_local struct kafka_handshakes *attaching;
static int context_index; /* of the handshakes among the data of an SSL_CTX */

static bool use_chain(SSL *ssl, const struct chassis_buf *pem)
{
    BIO *in = BIO_new_mem_buf(pem->data, (int)pem->len);
    X509 *x = in != NULL ? PEM_read_bio_X509(in, NULL, NULL, NULL) : NULL;
    bool ok = x != NULL && SSL_use_certificate(ssl, x) == 1;
    X509_free(x);
    while (ok && (x = PEM_read_bio_X509(in, NULL, NULL, NULL)) != NULL) {
        ok = SSL_add1_chain_cert(ssl, x) == 1;
        X509_free(x);
    }
    BIO_free(in);
    if (ok) {
        ERR_clear_error(); /* the end of the text counts as an error */
    }
    return ok;
}

static bool use_key(SSL *ssl, const struct chassis_buf *pem)
{
    BIO *in = BIO_new_mem_buf(pem->data, (int)pem->len);
    EVP_PKEY *key = in != NULL ? PEM_read_bio_PrivateKey(in, NULL, NULL, NULL) : NULL;
    bool ok = key != NULL && SSL_use_PrivateKey(ssl, key) == 1;
    EVP_PKEY_free(key);
    BIO_free(in);
    return ok;
}

/* Runs on librdkafka's threads when a broker asks for a certificate. 0 fails the handshake. */
static int choose_certificate(SSL *ssl, void *handshakes)
{
    struct kafka_handshakes *h = handshakes;
    bool ok = true;
    pthread_mutex_lock(&h->mutex);
    if (h->certificate.identity != NULL) {
        const struct chassis_auth_tls *tls = h->certificate.ref(h->certificate.identity);
        SSL_certs_clear(ssl);
        ok = use_chain(ssl, &tls->certificate) && use_key(ssl, &tls->key);
        h->certificate.unref(tls);
    }
    pthread_mutex_unlock(&h->mutex);
    return ok;
}

/* Newer versions of librdkafka give the context a callback for certificates, which would replace ours.
 * So each connection gets it. */
static void on_progress(const SSL *ssl, int where, int value)
{
    if (where == SSL_CB_HANDSHAKE_START) {
        SSL_set_cert_cb((SSL *)(uintptr_t)ssl, choose_certificate,
                        SSL_CTX_get_ex_data(SSL_get_SSL_CTX(ssl), context_index));
    }
}

/* Runs for every SSL_CTX of the process, on the thread that makes it. */
static void on_new_context(void *context, void *value, CRYPTO_EX_DATA *data, int index, long number,
                           void *pointer)
{
    if (attaching != NULL && CRYPTO_set_ex_data(data, index, attaching) == 1) {
        SSL_CTX_set_info_callback(context, on_progress);
        attaching = NULL;
    }
}

static void watch_contexts(void)
{
    context_index = SSL_CTX_get_ex_new_index(0, NULL, on_new_context, NULL, NULL);
    CHASSIS_ASSERT(context_index >= 0);
}

void kafka_handshakes_init(struct kafka_handshakes *h, struct kafka_certificate certificate)
{
    pthread_mutex_init(&h->mutex, NULL);
    h->certificate = certificate;
}

void kafka_handshakes_begin_attaching(struct kafka_handshakes *h)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    CHASSIS_ASSERT(attaching == NULL);
    if (h->certificate.identity != NULL) {
        pthread_once(&once, watch_contexts);
        attaching = h;
    }
}

bool kafka_handshakes_end_attaching(void)
{
    bool is_attached = attaching == NULL;
    attaching = NULL;
    return is_attached;
}

void kafka_handshakes_detach(struct kafka_handshakes *h)
{
    pthread_mutex_lock(&h->mutex);
    h->certificate.identity = NULL;
    pthread_mutex_unlock(&h->mutex);
}

void kafka_handshakes_fini(struct kafka_handshakes *h)
{
    pthread_mutex_destroy(&h->mutex);
}
