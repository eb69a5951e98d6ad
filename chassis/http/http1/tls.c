/* Credentials of HTTPS connections. libmicrohttpd cannot change the ones it was started with. So
 * each connection gets ours before its first byte. They are rebuilt when the certificates
 * change. */
#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

#include "http/http1/internal.h"

struct http_tls {
    gnutls_certificate_credentials_t credentials;
    const struct chassis_auth_tls *content;
    atomic_uint refs;
};

static gnutls_datum_t datum(const struct chassis_buf *buf)
{
    return (gnutls_datum_t){.data = buf->data, .size = (unsigned)buf->len};
}

static int fill(gnutls_certificate_credentials_t credentials,
                const struct chassis_auth_tls *content)
{
    gnutls_datum_t certificate = datum(&content->certificate), key = datum(&content->key);
    gnutls_datum_t ca = datum(&content->ca);
    int rc =
        gnutls_certificate_set_x509_key_mem(credentials, &certificate, &key, GNUTLS_X509_FMT_PEM);
    if (rc >= 0 && ca.size != 0) {
        rc = gnutls_certificate_set_x509_trust_mem(credentials, &ca, GNUTLS_X509_FMT_PEM);
    }
    return rc;
}

/* Takes the content if it succeeds. */
static int tls_new(const struct chassis_auth_tls *content, struct http_tls **ret_tls,
                   struct chassis_error *err)
{
    gnutls_certificate_credentials_t credentials;
    int rc = gnutls_certificate_allocate_credentials(&credentials);
    CHASSIS_ASSERT(rc == 0);
    rc = fill(credentials, content);
    if (rc < 0) {
        gnutls_certificate_free_credentials(credentials);
        return chassis_error_set(err, CHASSIS_CONFIG, "TLS of http: %s", gnutls_strerror(rc));
    }
    struct http_tls *tls = chassis_base_zalloc(sizeof *tls);
    tls->credentials = credentials;
    tls->content = content;
    atomic_init(&tls->refs, 1);
    *ret_tls = tls;
    return 0;
}

void http_tls_unref(struct http_tls *tls)
{
    if (tls != NULL && --tls->refs == 0) {
        gnutls_certificate_free_credentials(tls->credentials);
        chassis_auth_identity_unref(tls->content);
        free(tls);
    }
}

int http_tls_open(struct http1_server *server, struct chassis_error *err)
{
    const struct chassis_auth_tls *content =
        chassis_auth_identity_ref(server->http->options.identity);
    int rc = tls_new(content, &server->tls, err);
    if (rc != 0) {
        chassis_auth_identity_unref(content);
    }
    return rc;
}

void http_tls_close(struct http1_server *server)
{
    http_tls_unref(server->tls);
    chassis_auth_identity_unref(server->tls_refused);
}

const struct chassis_auth_tls *http_tls_content(const struct http_tls *tls)
{
    return tls->content;
}

/* OpenSSL has already accepted the new content. If GnuTLS rejects it, log once and do not retry. */
static void renew(struct http1_server *server)
{
    const struct chassis_auth_tls *content =
        chassis_auth_identity_ref(server->http->options.identity);
    if (content == server->tls->content || content == server->tls_refused) {
        chassis_auth_identity_unref(content);
        return;
    }
    struct http_tls *tls = NULL;
    struct chassis_error err = {0};
    if (tls_new(content, &tls, &err) != 0) {
        chassis_auth_identity_unref(server->tls_refused);
        server->tls_refused = content;
        chassis_log_error(server->http->log,
                          "a new certificate cannot be used: HTTPS keeps the one before",
                          chassis_f_err(&err));
        return;
    }
    http_tls_unref(server->tls);
    server->tls = tls;
}

struct http_tls *http_tls_current(struct http1_server *server)
{
    pthread_mutex_lock(&server->mutex);
    if (server->tls != NULL) {
        renew(server);
        server->tls->refs++;
    }
    struct http_tls *tls = server->tls;
    pthread_mutex_unlock(&server->mutex);
    return tls;
}

struct http_tls *http_tls_attach(struct http1_server *server, gnutls_session_t session)
{
    struct http_tls *tls = session != NULL ? http_tls_current(server) : NULL;
    if (tls != NULL &&
        gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, tls->credentials) != 0) {
        http_tls_unref(tls);
        return NULL; /* the daemon's initial credentials apply */
    }
    return tls;
}

/* ---- pre-shared keys ---- */

/* libmicrohttpd frees the key. */
static int find_key(void *data, const struct MHD_Connection *connection, const char *identity,
                    void **ret_key, size_t *ret_len)
{
    const struct chassis_http *http = data;
    uint8_t *key = chassis_base_alloc(CHASSIS_HTTP_PSK_LEN);
    if (!http->options.psk(http->options.psk_data, identity, key)) {
        free(key);
        return -1;
    }
    *ret_key = key;
    *ret_len = CHASSIS_HTTP_PSK_LEN;
    return 0;
}

void http_tls_psk_options(struct chassis_http *http, struct MHD_OptionItem out[HTTP_PSK_OPTIONS])
{
    struct MHD_OptionItem psk[HTTP_PSK_OPTIONS] = {
        {MHD_OPTION_HTTPS_CRED_TYPE, GNUTLS_CRD_PSK, NULL},
        {MHD_OPTION_HTTPS_PRIORITIES, 0,
         "NORMAL:-VERS-ALL:+VERS-TLS1.2:-KX-ALL:+ECDHE-PSK:+PSK:-MAC-ALL:+AEAD"},
        {MHD_OPTION_GNUTLS_PSK_CRED_HANDLER, (intptr_t)find_key, http},
        {MHD_OPTION_END, 0, NULL},
    };
    memcpy(out, psk, sizeof psk);
}
