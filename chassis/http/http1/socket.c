/* A client's TCP connection: its time limits and its authenticated identity.
 *
 * libmicrohttpd's own timeout begins anew with every byte. Ours does not: a client that sends one
 * byte a second is cut off like one that sends none.
 */
#include <sys/param.h>
#include <sys/socket.h>

#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

#include "auth/revocations.h"
#include "http/http1/internal.h"

enum { RECORD_BYTES_MIN = 512, RECORD_BYTES_MAX = 16384 }; /* of TLS */

static struct http_listener *listener_of(const struct http_socket *s)
{
    return s->daemon->listener;
}

static void on_time_up(struct chassis_timer *timer)
{
    struct http_socket *s = chassis_container_of(timer, struct http_socket, timer);
    chassis_log_debug(listener_of(s)->http->log,
                      "connection cut off: its request did not come in time");
    shutdown(s->fd, SHUT_RDWR); /* libmicrohttpd sees the end and closes */
}

static void arm(struct http_socket *s, uint32_t ms)
{
    chassis_post_after(s->daemon->h1->home.executor, &s->timer, ms * CHASSIS_NS_PER_MS);
}

/* NULL = plaintext. */
static gnutls_session_t session_of(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
    return info != NULL ? info->tls_session : NULL;
}

static struct http_socket *socket_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

static struct http_socket *socket_new(struct http1_daemon *d, struct MHD_Connection *connection)
{
    struct http_listener *l = d->listener;
    struct http_socket *s = chassis_base_zalloc(sizeof *s);
    s->daemon = d;
    s->timer.run = on_time_up;
    s->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    s->tls = l->admin ? NULL : http_tls_attach(d->h1->server, session_of(connection));
    http_peer_locate(
        l->http, &s->peer, s->fd,
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr);
    uint32_t idle_ms = l->http->options.idle_timeout_ms;
    if (net_is_scarce(&l->http->acceptor, s->fd)) {
        CHASSIS_ASSERT(d->h1->loop == l->http->acceptor.loop);
        net_surplus_add(&l->http->acceptor, &s->surplus, s->fd);
        idle_ms = MIN(idle_ms, NET_SCARCE_MS);
    }
    bool admitted = net_listener_admit(&l->net, &s->peer.admitted);
    arm(s, admitted ? idle_ms : MIN(idle_ms, NET_REFUSED_MS));
    return s;
}

static void socket_free(struct http_socket *s)
{
    struct http_listener *l = s->daemon->listener;
    revocation_watch_stop(s->watch);
    net_listener_release(&l->net, s->peer.admitted);
    net_surplus_remove(&l->http->acceptor, &s->surplus);
    chassis_cancel(s->daemon->h1->home.executor, &s->timer);
    http_tls_unref(s->tls); /* GnuTLS no longer uses the credentials */
    chassis_buf_fini(&s->target);
    free(s);
}

void http_socket_event(void *data, struct MHD_Connection *connection, void **socket_state,
                       enum MHD_ConnectionNotificationCode code)
{
    struct http1_daemon *d = data;
    int change = code == MHD_CONNECTION_NOTIFY_STARTED ? 1 : -1;
    chassis_gauge_add(d->listener->http->connections, change);
    http1_count(d, change);
    if (change > 0) {
        *socket_state = socket_new(d, connection);
    } else if (*socket_state != NULL) {
        socket_free(*socket_state);
        *socket_state = NULL;
    }
}

void http_socket_keep_target(struct MHD_Connection *connection, const char *target)
{
    struct http_socket *s = socket_of(connection);
    chassis_buf_clear(&s->target);
    if (listener_of(s)->http->n_rests != 0 || strchr(target, '?') != NULL) {
        chassis_buf_append_str(&s->target, target);
    }
}

const char *http_socket_target(struct MHD_Connection *connection)
{
    const struct http_socket *s = socket_of(connection);
    return s->target.len != 0 ? (const char *)s->target.data : "";
}

void http_socket_head(struct MHD_Connection *connection)
{
    struct http_socket *s = socket_of(connection);
    arm(s, listener_of(s)->http->options.upload_timeout_ms);
}

void http_socket_whole(struct MHD_Connection *connection)
{
    struct http_socket *s = socket_of(connection);
    chassis_cancel(s->daemon->h1->home.executor, &s->timer);
}

void http_socket_idle(struct MHD_Connection *connection)
{
    struct http_socket *s = socket_of(connection);
    if (s != NULL) {
        arm(s, listener_of(s)->http->options.idle_timeout_ms);
    }
}

bool http_socket_write(const struct http_exchange *x, struct chassis_view data)
{
    if (!x->listener->tls) {
        return send(x->fd, data.data, data.len, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)data.len;
    }
    return gnutls_record_send(session_of(x->connection), data.data, data.len) == (ssize_t)data.len;
}

static void read_name(gnutls_x509_crt_t certificate, struct chassis_auth_caller *caller)
{
    char text[CHASSIS_AUTH_CALLER_SIZE];
    size_t size;
    for (unsigned i = 0;; i++) {
        size = sizeof text;
        int type = gnutls_x509_crt_get_subject_alt_name(certificate, i, text, &size, NULL);
        if (type == GNUTLS_E_REQUESTED_DATA_NOT_AVAILABLE) {
            break;
        }
        if (type == GNUTLS_SAN_DNSNAME || type == GNUTLS_SAN_URI || type == GNUTLS_SAN_RFC822NAME) {
            chassis_auth_caller_offer(caller, true, chassis_view(text, size));
        }
    }
    size = sizeof text;
    if (gnutls_x509_crt_get_dn_by_oid(certificate, GNUTLS_OID_X520_COMMON_NAME, 0, 0, text,
                                      &size) == 0) {
        chassis_auth_caller_offer(caller, false, chassis_view(text, size));
    }
}

/* True when the certificate was made for clients by one of the authorities of the configuration. */
static bool verified(gnutls_session_t session)
{
    gnutls_typed_vdata_st purpose = {.type = GNUTLS_DT_KEY_PURPOSE_OID,
                                     .data = (unsigned char *)(uintptr_t)GNUTLS_KP_TLS_WWW_CLIENT};
    unsigned status = 0;
    return gnutls_certificate_verify_peers(session, &purpose, 1, &status) == 0 && status == 0;
}

/* The issuers of `certificate` in the file of authorities, which a client need not send. */
static void add_known_issuers(gnutls_session_t session, gnutls_x509_crt_t certificate,
                              struct chassis_buf *intermediates)
{
    enum { DEPTH_MAX = 16 };
    void *credentials = NULL;
    gnutls_credentials_get(session, GNUTLS_CRD_CERTIFICATE, &credentials);
    bool more = true;
    for (unsigned i = 0; more && i < DEPTH_MAX; i++) {
        struct certificate_id id;
        gnutls_datum_t der = {0};
        more = gnutls_certificate_get_issuer(credentials, certificate, &certificate, 0) == 0 &&
               gnutls_x509_crt_export2(certificate, GNUTLS_X509_FMT_DER, &der) == 0 &&
               certificate_id_of_der(chassis_view(der.data, der.size), &id) &&
               revocation_add_intermediate(intermediates, &id);
        gnutls_free(der.data);
    }
}

static void list_intermediates(gnutls_session_t session, struct chassis_buf *out)
{
    unsigned n = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &n);
    for (unsigned i = 0; i < n; i++) {
        struct certificate_id id;
        gnutls_x509_crt_t certificate;
        if (i != 0 && certificate_id_of_der(chassis_view(chain[i].data, chain[i].size), &id)) {
            revocation_add_intermediate(out, &id);
        }
        int rc = gnutls_x509_crt_init(&certificate);
        CHASSIS_ASSERT(rc == 0);
        if (gnutls_x509_crt_import(certificate, &chain[i], GNUTLS_X509_FMT_DER) == 0) {
            add_known_issuers(session, certificate, out);
        }
        gnutls_x509_crt_deinit(certificate);
    }
}

static void identify(struct http_socket *s, gnutls_session_t session)
{
    struct http_peer *peer = &s->peer;
    struct certificate_id id;
    unsigned n = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &n);
    gnutls_x509_crt_t certificate;
    peer->identified = true;
    if (gnutls_auth_get_type(session) == GNUTLS_CRD_PSK) {
        /* GnuTLS 3.7 agrees to a client's max_fragment_length (RFC 6066), but sends longer records. */
        gnutls_record_set_max_size(session, RECORD_BYTES_MIN);
        gnutls_record_set_max_recv_size(session, RECORD_BYTES_MAX);
        chassis_auth_caller_offer(&peer->caller, false,
                                  chassis_view_str(gnutls_psk_server_get_username(session)));
    }
    if (chain == NULL || n == 0) {
        return;
    }
    peer->certificate = NET_BAD_CERTIFICATE;
    if (!verified(session) ||
        !certificate_id_of_der(chassis_view(chain[0].data, chain[0].size), &id)) {
        return;
    }
    struct chassis_buf intermediates = {0};
    list_intermediates(session, &intermediates);
    s->watch = revocation_watch_start(&id, chassis_buf_view(&intermediates), s->fd);
    chassis_buf_fini(&intermediates);
    if (s->watch == NULL) {
        peer->certificate = NET_REVOKED_CERTIFICATE;
        return;
    }
    if (gnutls_x509_crt_init(&certificate) != 0) {
        return;
    }
    if (gnutls_x509_crt_import(certificate, &chain[0], GNUTLS_X509_FMT_DER) == 0) {
        read_name(certificate, &peer->caller);
        peer->certificate = NET_GOOD_CERTIFICATE;
    }
    gnutls_x509_crt_deinit(certificate);
}

const struct http_peer *http_socket_peer(struct MHD_Connection *connection)
{
    struct http_socket *s = socket_of(connection);
    bool asks =
        (listener_of(s)->http->asks_certificates || listener_of(s)->http->options.psk != NULL) &&
        !listener_of(s)->admin;
    if (!s->peer.identified && asks && session_of(connection) != NULL) {
        identify(s, session_of(connection));
    }
    net_listener_admit(&listener_of(s)->net, &s->peer.admitted);
    return &s->peer;
}
