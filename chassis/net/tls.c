#include "net/tls.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "auth/handshake.h"
#include "auth/revocations.h"
#include "base/assert.h"
#include "net/tls_session.h"

enum { SECURITY_LEVEL = 2 }; /* 112 bits: RSA of 2048, and no SHA-1 */
enum { GROUP_X25519 = 29 };  /* RFC 8446, 4.2.7 */

/* RFC 9113, 9.2.2: TLS 1.2 only with ephemeral keys and authenticated encryption. */
#define CIPHERS_OF_TLS_1_2 "ECDHE+AESGCM:ECDHE+CHACHA20"
/* DHE with CBC comes last: a client that knows nothing newer may fail at a prime of 2,048 bits. */
#define CIPHERS_OF_HTTP_1_1                                                                        \
    CIPHERS_OF_TLS_1_2 ":ECDHE+AES:DHE+AESGCM:DHE+CHACHA20:kRSA+AES:DHE+AES:!DSS:!AESCCM8"
#define CIPHERS_OF_TLS_1_3 "TLS_AES_256_GCM_SHA384:" CIPHERS_OF_PSK ":TLS_AES_128_CCM_SHA256"
#define CIPHERS_OF_DEVICES "kECDHEPSK+CHACHA20:kPSK+AESGCM:kPSK+CHACHA20:kPSK+AESCCM"
/* A pre-shared key is bound to one hash (RFC 8446, 4.2.11). */
#define CIPHERS_OF_PSK "TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256"

/* ---- OpenSSL's view of the caller's buffers ---- */

static int bio_read(BIO *bio, char *room, size_t max, size_t *ret_len)
{
    struct net_tls *tls = BIO_get_data(bio);
    size_t n = MIN(max, tls->received.len);
    BIO_clear_retry_flags(bio);
    *ret_len = n;
    if (n == 0) {
        BIO_set_retry_read(bio);
        return 0;
    }
    memcpy(room, tls->received.data, n);
    tls->received = chassis_view(tls->received.data + n, tls->received.len - n);
    return 1;
}

static int bio_write(BIO *bio, const char *bytes, size_t len, size_t *ret_len)
{
    const struct net_tls *tls = BIO_get_data(bio);
    chassis_buf_append(tls->out, bytes, len);
    *ret_len = len;
    return 1;
}

static long bio_control(BIO *bio, int command, long number, void *pointer)
{
    return command == BIO_CTRL_FLUSH;
}

static BIO_METHOD *bio_method;

static void make_bio_method(void)
{
    bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "chassis");
    CHASSIS_ASSERT(bio_method != NULL);
    BIO_meth_set_read_ex(bio_method, bio_read);
    BIO_meth_set_write_ex(bio_method, bio_write);
    BIO_meth_set_ctrl(bio_method, bio_control);
}

/* ---- contexts ---- */

static struct net_tls *session_of(const SSL *ssl)
{
    return BIO_get_data(SSL_get_rbio(ssl));
}

/* RFC 7301. A client that offers neither version gets no ALPN. */
static int choose_protocol(SSL *ssl, const unsigned char **ret_name, unsigned char *ret_len,
                           const unsigned char *offered, unsigned len, void *data)
{
    const SSL_CIPHER *cipher = SSL_get_pending_cipher(ssl);
    bool weak = cipher != NULL &&
                (!SSL_CIPHER_is_aead(cipher) || SSL_CIPHER_get_kx_nid(cipher) == NID_kx_rsa);
    const char *own = weak || session_of(ssl)->declines_http2 ? "\10http/1.1" : "\2h2\10http/1.1";
    unsigned char *name = NULL;
    if (SSL_select_next_proto(&name, ret_len, (const unsigned char *)own, (unsigned)strlen(own),
                              offered, len) != OPENSSL_NPN_NEGOTIATED) {
        return SSL_TLSEXT_ERR_NOACK;
    }
    *ret_name = name;
    return SSL_TLSEXT_ERR_OK;
}

/* In TLS 1.2, a client that lists a weak cipher first would get it, and so lose HTTP/2. */
static int prefer_own_ciphers(SSL *ssl, void *data)
{
    if (SSL_version(ssl) == TLS1_2_VERSION) {
        SSL_set_options(ssl, SSL_OP_CIPHER_SERVER_PREFERENCE);
    }
    return 1;
}

/* For the old and the small clients of an HTTP port. */
static bool allow_more_ciphers(SSL_CTX *context)
{
    SSL_CTX_set_cert_cb(context, prefer_own_ciphers, NULL);
    SSL_CTX_set_dh_auto(context, 1);
    return SSL_CTX_set_cipher_list(context, CIPHERS_OF_HTTP_1_1) == 1 &&
           SSL_CTX_set_ciphersuites(context, CIPHERS_OF_TLS_1_3) == 1;
}

/* The error stays in the session's result. */
static int accept_any(int verified, X509_STORE_CTX *store)
{
    return 1;
}

/* Clients choose their certificate by the names of the authorities. */
static void name_authorities(SSL_CTX *context)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(context));
    for (int i = 0; i < sk_X509_num(all); i++) {
        SSL_CTX_add_client_CA(context, sk_X509_value(all, i));
    }
    sk_X509_pop_free(all, X509_free);
}

/* A verified chain ends at the first authority of the file. Those above it can be revoked too. */
static void list_issuers(const SSL *ssl, X509 *x509, struct chassis_buf *out)
{
    STACK_OF(X509) *left = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(SSL_get_SSL_CTX(ssl)));
    for (int i = 0; i < sk_X509_num(left); i++) {
        if (X509_check_issued(sk_X509_value(left, i), x509) == X509_V_OK) {
            struct certificate_id id;
            x509 = sk_X509_delete(left, i);
            X509_free(x509); /* the store keeps it */
            certificate_id_of(x509, &id);
            revocation_add_intermediate(out, &id);
            i = -1;
        }
    }
    sk_X509_pop_free(left, X509_free);
}

/* What a ticket says of the client's certificate. */
struct ticket {
    struct validity {
        int64_t verified_s, expires_s;
    } validity;
    struct chassis_view intermediates;
};

static struct ticket read_ticket(SSL_SESSION *session)
{
    struct ticket ticket = {0};
    void *data = NULL;
    size_t len = 0, head = sizeof ticket.validity;
    SSL_SESSION_get0_ticket_appdata(session, &data, &len);
    if (len >= head) {
        memcpy(&ticket.validity, data, head);
        ticket.intermediates = chassis_view((const uint8_t *)data + head, len - head);
    }
    return ticket;
}

/* A resumed session has no chain, so its ticket carries the list. */
static void list_intermediates(SSL *ssl, struct chassis_buf *out)
{
    if (SSL_session_reused(ssl)) {
        chassis_buf_append_view(out, read_ticket(SSL_get_session(ssl)).intermediates);
        return;
    }
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    for (int i = 1; i < sk_X509_num(chain); i++) {
        struct certificate_id id;
        certificate_id_of(sk_X509_value(chain, i), &id);
        revocation_add_intermediate(out, &id);
    }
    if (sk_X509_num(chain) > 0) {
        list_issuers(ssl, sk_X509_value(chain, sk_X509_num(chain) - 1), out);
    }
}

/* Returns when the first certificate of the client's chain expires, or 0 if the chain was refused. */
static int64_t find_expiry_s(const SSL *ssl)
{
    int64_t first_s = SSL_get_verify_result(ssl) == X509_V_OK ? INT64_MAX : 0;
    STACK_OF(X509) *chain = SSL_get0_verified_chain(ssl);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        int days = 0, seconds = 0;
        int64_t now_s = time(NULL);
        ASN1_TIME_diff(&days, &seconds, NULL, X509_get0_notAfter(sk_X509_value(chain, i)));
        first_s = MIN(first_s, now_s + days * INT64_C(86400) + seconds);
    }
    return first_s;
}

/* Asks for a full handshake unless the ticket's chain was accepted and is still valid. A resumed
 * session would keep the verdict of its first handshake, also after the clock was set back. */
static SSL_TICKET_RETURN check_ticket(SSL *ssl, SSL_SESSION *session, const unsigned char *key_name,
                                      size_t key_name_len, SSL_TICKET_STATUS status, void *data)
{
    bool decrypted = status == SSL_TICKET_SUCCESS || status == SSL_TICKET_SUCCESS_RENEW;
    struct validity validity = decrypted ? read_ticket(session).validity : (struct validity){0};
    int64_t now_s = time(NULL);
    if (now_s < validity.verified_s || now_s >= validity.expires_s) {
        return SSL_TICKET_RETURN_IGNORE_RENEW;
    }
    return status == SSL_TICKET_SUCCESS ? SSL_TICKET_RETURN_USE : SSL_TICKET_RETURN_USE_RENEW;
}

static int fill_ticket(SSL *ssl, void *data)
{
    struct chassis_buf list = {0};
    struct validity validity = SSL_session_reused(ssl)
                                   ? read_ticket(SSL_get_session(ssl)).validity
                                   : (struct validity){time(NULL), find_expiry_s(ssl)};
    chassis_buf_append(&list, &validity, sizeof validity);
    list_intermediates(ssl, &list);
    int done = SSL_SESSION_set1_ticket_appdata(SSL_get_session(ssl), list.data, list.len);
    chassis_buf_fini(&list);
    return done;
}

/* The keys of tickets belong to the context, so no session is resumed after a change of the files. */
static bool serve_http(SSL_CTX *context, enum net_tls_policy policy, bool has_authorities)
{
    static const unsigned char id[] = "chassis";
    int required = policy == NET_TLS_REQUIRE_CLIENT ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
    if (has_authorities) {
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER | required,
                           policy == NET_TLS_REPORT_CLIENT ? accept_any : NULL);
        name_authorities(context);
        X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_PARTIAL_CHAIN);
    }
    SSL_CTX_set_alpn_select_cb(context, choose_protocol, NULL);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION); /* RFC 9113, 9.2.1 */
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);   /* most connections are idle */
    SSL_CTX_set_read_ahead(context, 1); /* a record takes one bio_read, not two */
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 1);
    SSL_CTX_set_session_ticket_cb(context, fill_ticket, check_ticket, NULL);
    return SSL_CTX_set_session_id_context(context, id, sizeof id - 1) == 1 &&
           SSL_CTX_set_cipher_list(context, CIPHERS_OF_TLS_1_2) == 1 &&
           (policy != NET_TLS_REPORT_CLIENT || allow_more_ciphers(context)) &&
           SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1;
}

static bool serve_peers(SSL_CTX *context)
{
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, NULL);
    SSL_CTX_set_num_tickets(context, 0); /* each session checks the certificates */
    return SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1;
}

/* The server's name is the owner's to check, by net_tls_is_with. */
static bool call_http2(SSL_CTX *context)
{
    static const unsigned char protocols[] = "\2h2";
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
    SSL_CTX_set_read_ahead(context, 1);
    return SSL_CTX_set_alpn_protos(context, protocols, sizeof protocols - 1) == 0 &&
           SSL_CTX_set_cipher_list(context, CIPHERS_OF_TLS_1_2) == 1 &&
           SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1;
}

static SSL_CTX *prepare(const struct chassis_auth_tls *files, enum net_tls_policy policy)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context == NULL) {
        return NULL;
    }
    SSL_CTX_set_security_level(context, MAX(SSL_CTX_get_security_level(context), SECURITY_LEVEL));
    SSL_CTX_set_mode(context, SSL_MODE_NO_AUTO_CHAIN); /* the chain is that of the file */
    if (!chassis_auth_ssl_trust(context, chassis_buf_view(&files->ca)) ||
        !chassis_auth_ssl_show(context, chassis_buf_view(&files->certificate),
                               chassis_buf_view(&files->key)) ||
        !(policy == NET_TLS_PEERS       ? serve_peers(context)
          : policy == NET_TLS_OF_CALLER ? call_http2(context)
                                        : serve_http(context, policy, files->ca.len != 0))) {
        SSL_CTX_free(context);
        return NULL;
    }
    return context;
}

static unsigned offer_psk(SSL *ssl, const char *hint, char *identity, unsigned identity_size,
                          unsigned char *key, unsigned key_size)
{
    const struct net_psk *psk = session_of(ssl)->psk;
    size_t len = strlen(psk->identity);
    if (len >= identity_size || key_size < NET_PSK_LEN ||
        !psk->key(psk->data, psk->identity, key)) {
        return 0;
    }
    memcpy(identity, psk->identity, len + 1);
    return NET_PSK_LEN;
}

/* OpenSSL stops at the first identity that has a key, and fails unless the client proves that key. */
static unsigned find_psk(SSL *ssl, const char *identity, unsigned char *key, unsigned key_size)
{
    struct net_tls *tls = session_of(ssl);
    if (identity == NULL || strlen(identity) > NET_PSK_IDENTITY_MAX || key_size < NET_PSK_LEN ||
        !tls->psk->key(tls->psk->data, identity, key)) {
        return 0;
    }
    size_t size = strlen(identity) + 1;
    tls->psk_identity = memcpy(chassis_base_realloc(tls->psk_identity, size), identity, size);
    return NET_PSK_LEN;
}

/* Refuses a ClientHello without a share of X25519 (RFC 8446, 4.2.8), which our clients always send.
 * It would get a HelloRetryRequest, and OpenSSL would then allocate as much as a second ClientHello
 * announces. The owner of the socket can limit only the first. */
static int require_share(SSL *ssl, int *ret_alert, void *data)
{
    const unsigned char *shares = NULL;
    size_t len = 0;
    SSL_client_hello_get0_ext(ssl, TLSEXT_TYPE_key_share, &shares, &len);
    for (size_t at = 2; at + 4 <= len; at += 4 + (size_t)(shares[at + 2] << 8 | shares[at + 3])) {
        if ((shares[at] << 8 | shares[at + 1]) == GROUP_X25519) {
            return SSL_CLIENT_HELLO_SUCCESS;
        }
    }
    *ret_alert = SSL_AD_HANDSHAKE_FAILURE;
    return SSL_CLIENT_HELLO_ERROR;
}

/* Records are short also for a device that does not ask for that (RFC 6066, 4). */
static bool serve_devices(SSL_CTX *context)
{
    SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
    return SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1 &&
           SSL_CTX_set_max_proto_version(context, TLS1_2_VERSION) == 1 &&
           SSL_CTX_set_max_send_fragment(context, 512) == 1 &&
           SSL_CTX_set_cipher_list(context, CIPHERS_OF_DEVICES) == 1;
}

static bool require_x25519(SSL_CTX *context)
{
    SSL_CTX_set_client_hello_cb(context, require_share, NULL);
    return SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
           SSL_CTX_set_ciphersuites(context, CIPHERS_OF_PSK) == 1 &&
           SSL_CTX_set1_groups_list(context, "X25519") == 1;
}

/* A client trusts no authority, so a server that shows a certificate instead of the key fails. */
static SSL_CTX *prepare_psk(const struct net_psk *psk, bool server)
{
    SSL_CTX *context = SSL_CTX_new(TLS_method());
    if (context == NULL) {
        return NULL;
    }
    if (server) {
        SSL_CTX_set_psk_server_callback(context, find_psk);
    } else {
        SSL_CTX_set_psk_client_callback(context, offer_psk);
        SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    }
    SSL_CTX_clear_options(context, SSL_OP_ALLOW_NO_DHE_KEX);
    SSL_CTX_set_options(context, SSL_OP_NO_TICKET);
    SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
    SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
    SSL_CTX_set_num_tickets(context, 0);
    if (!(psk->for_devices ? serve_devices : require_x25519)(context)) {
        SSL_CTX_free(context);
        return NULL;
    }
    return context;
}

static void refresh(struct net_tls_context *context, bool server)
{
    if (context->psk != NULL) {
        context->prepared =
            context->prepared != NULL ? context->prepared : prepare_psk(context->psk, server);
        return;
    }
    const struct chassis_auth_tls *files = context->files != NULL
                                               ? chassis_auth_tls_ref(context->files)
                                               : chassis_auth_identity_ref(context->identity);
    if (context->prepared == NULL || context->generation != files->generation) {
        SSL_CTX_free(context->prepared);
        context->prepared = prepare(files, context->policy);
        context->generation = files->generation;
    }
    chassis_auth_identity_unref(files);
}

void net_tls_context_fini(struct net_tls_context *context)
{
    SSL_CTX_free(context->prepared);
    context->prepared = NULL;
}

/* ---- sessions ---- */

int net_tls_new(struct net_tls_context *context, bool server, struct net_tls **ret_tls,
                struct chassis_error *err)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_bio_method);
    refresh(context, server);
    SSL *ssl = context->prepared != NULL ? SSL_new(context->prepared) : NULL;
    ERR_clear_error();
    if (ssl == NULL) {
        return chassis_error_set(err, CHASSIS_CONFIG, "TLS: the %s cannot be used",
                                 context->psk != NULL ? "pre-shared keys" : "certificates");
    }
    struct net_tls *tls = chassis_base_zalloc(sizeof *tls);
    BIO *bio = BIO_new(bio_method);
    CHASSIS_ASSERT(bio != NULL);
    BIO_set_data(bio, tls);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl, bio, bio);
    (server ? SSL_set_accept_state : SSL_set_connect_state)(ssl);
    const char *name = context->psk != NULL ? context->psk->server_name : context->server_name;
    if (name != NULL) {
        SSL_ctrl(ssl, SSL_CTRL_SET_TLSEXT_HOSTNAME, TLSEXT_NAMETYPE_host_name,
                 (void *)(uintptr_t)name);
    }
    tls->ssl = ssl;
    tls->psk = context->psk;
    tls->with_peer = context->psk == NULL &&
                     (context->policy == NET_TLS_PEERS || context->policy == NET_TLS_OF_CALLER);
    *ret_tls = tls;
    return 0;
}

void net_tls_free(struct net_tls *tls)
{
    if (tls != NULL) {
        revocation_watch_stop(tls->watch);
        SSL_free(tls->ssl);
        free(tls->psk_identity);
        free(tls);
    }
}

void net_tls_decline_http2(struct net_tls *tls)
{
    tls->declines_http2 = true;
}

static int failure(const SSL *ssl, struct chassis_error *err)
{
    long verified = SSL_get_verify_result(ssl);
    const char *why = verified != X509_V_OK ? X509_verify_cert_error_string(verified)
                                            : ERR_reason_error_string(ERR_peek_error());
    chassis_error_set(err, CHASSIS_UNAVAILABLE, "TLS: %s", why != NULL ? why : "it was closed");
    ERR_clear_error();
    return CHASSIS_UNAVAILABLE;
}

/* A renegotiation ends the session (RFC 9113, 9.2.1). OpenSSL only answers it with a warning, and
 * those would pile up for a client that does not read. Nothing else makes an open session of TLS 1.2
 * send while it receives. */
int net_tls_receive(struct net_tls *tls, struct chassis_view bytes, struct chassis_buf *plain,
                    struct chassis_buf *out, struct chassis_error *err)
{
    size_t n = 0, end = plain->len + bytes.len + NET_TLS_RECORD_MAX, out_before = out->len;
    int rc;
    CHASSIS_ASSERT(end <= plain->cap);
    tls->received = bytes;
    tls->out = out;
    if (ERR_peek_error() != 0) { /* clearing costs far more, even if there is nothing */
        ERR_clear_error();
    }
    do {
        rc = SSL_read_ex(tls->ssl, plain->data + plain->len, end - plain->len, &n);
        plain->len += rc == 1 ? n : 0;
    } while (rc == 1 && (tls->received.len != 0 || SSL_has_pending(tls->ssl)));
    bool fine = rc == 1 || SSL_get_error(tls->ssl, rc) == SSL_ERROR_WANT_READ;
    tls->received = chassis_view(NULL, 0);
    if (!fine) {
        return failure(tls->ssl, err);
    }
    if (tls->was_open && out->len != out_before && SSL_version(tls->ssl) == TLS1_2_VERSION) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "TLS: renegotiation is not allowed");
    }
    tls->was_open = tls->was_open || net_tls_is_open(tls);
    return 0;
}

int net_tls_watch(struct net_tls *tls, int fd, struct chassis_error *err)
{
    X509 *x509 = SSL_get0_peer_certificate(tls->ssl);
    struct certificate_id id;
    if (x509 == NULL) {
        return 0;
    }
    certificate_id_of(x509, &id);
    struct chassis_buf intermediates = {0};
    list_intermediates(tls->ssl, &intermediates);
    tls->watch = revocation_watch_start(&id, chassis_buf_view(&intermediates), fd);
    chassis_buf_fini(&intermediates);
    tls->revoked = tls->watch == NULL;
    return tls->revoked && tls->with_peer
               ? chassis_error_set(err, CHASSIS_UNAUTHENTICATED, "its certificate is revoked")
               : 0;
}

bool net_tls_is_open(const struct net_tls *tls)
{
    return SSL_is_init_finished(tls->ssl) != 0;
}

bool net_tls_send(struct net_tls *tls, struct chassis_view plain, struct chassis_buf *out)
{
    size_t n = 0;
    tls->out = out;
    if (SSL_write_ex(tls->ssl, plain.data, plain.len, &n) != 1) {
        ERR_clear_error();
        return false;
    }
    return true;
}

void net_tls_end(struct net_tls *tls, struct chassis_buf *out)
{
    tls->out = out;
    (void)SSL_shutdown(tls->ssl);
    ERR_clear_error();
}
