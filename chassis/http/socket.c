/* A client's TCP connection: its time limits and its authenticated identity.
 *
 * libmicrohttpd's own timeout begins anew with every byte. Ours does not: a client that sends one
 * byte a second is cut off like one that sends none.
 */
#include <netinet/in.h>
#include <sys/socket.h>

#include <gnutls/gnutls.h>
#include <gnutls/x509.h>

#include "http/internal.h"

enum { REFUSED_MS = 1000 }; /* for the request of a connection over the limit */
enum { RECORD_BYTES_MIN = 512, RECORD_BYTES_MAX = 16384 }; /* of TLS */

bool http_is_loopback(const struct sockaddr *addr)
{
    if (addr->sa_family == AF_INET) {
        const struct sockaddr_in *in = (const struct sockaddr_in *)(const void *)addr;
        return ntohl(in->sin_addr.s_addr) >> 24 == 127;
    }
    const struct in6_addr *in6 = &((const struct sockaddr_in6 *)(const void *)addr)->sin6_addr;
    return IN6_IS_ADDR_LOOPBACK(in6) || (IN6_IS_ADDR_V4MAPPED(in6) && in6->s6_addr[12] == 127);
}

static void on_time_up(struct chassis_timer *timer)
{
    struct http_socket *s = chassis_container_of(timer, struct http_socket, timer);
    chassis_log_debug(s->http->log, "connection cut off: its request did not come in time");
    shutdown(s->fd, SHUT_RDWR); /* libmicrohttpd sees the end and closes */
}

static void arm(struct http_socket *s, uint32_t ms)
{
    s->timer.run = on_time_up;
    chassis_timers_arm(&s->http->timers, &s->timer,
                       chassis_os_monotonic_ns() + ms * CHASSIS_NS_PER_MS);
}

static bool admit(struct http_socket *s)
{
    struct http_listener *l = s->listener;
    if (!s->admitted && l->n_admitted < l->http->options.connections_max) {
        s->admitted = true;
        l->n_admitted++;
    }
    return s->admitted;
}

static struct http_socket *socket_of(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
}

void http_socket_event(void *data, struct MHD_Connection *connection, void **socket_state,
                       enum MHD_ConnectionNotificationCode code)
{
    struct http_listener *l = data;
    bool begins = code == MHD_CONNECTION_NOTIFY_STARTED;
    chassis_gauge_add(l->http->connections, begins ? 1 : -1);
    if (begins) {
        struct http_socket *s = chassis_base_zalloc(sizeof *s);
        s->http = l->http;
        s->listener = l;
        s->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        s->tls = l->admin ? NULL : http_tls_attach(l->http, connection);
        uint32_t idle_ms = l->http->options.idle_timeout_ms;
        arm(s, admit(s) || idle_ms < REFUSED_MS ? idle_ms : REFUSED_MS);
        *socket_state = s;
    } else if (*socket_state != NULL) {
        struct http_socket *s = *socket_state;
        l->n_admitted -= s->admitted;
        l->http->closed = true;
        chassis_timers_cancel(&s->http->timers, &s->timer);
        http_tls_unref(s->tls); /* GnuTLS no longer uses the credentials */
        chassis_buf_fini(&s->target);
        free(s);
        *socket_state = NULL;
    }
}

void http_socket_keep_target(struct MHD_Connection *connection, const char *target)
{
    struct http_socket *s = socket_of(connection);
    chassis_buf_clear(&s->target);
    if (s->http->n_rests != 0 || strchr(target, '?') != NULL) {
        chassis_buf_append_str(&s->target, target);
    }
}

const char *http_socket_target(const struct http_exchange *x)
{
    const struct http_socket *s = socket_of(x->connection);
    return s->target.len != 0 ? (const char *)s->target.data : "";
}

bool http_socket_admitted(const struct http_exchange *x)
{
    return admit(socket_of(x->connection));
}

void http_socket_head(struct MHD_Connection *connection)
{
    struct http_socket *s = socket_of(connection);
    arm(s, s->http->options.upload_timeout_ms);
}

void http_socket_whole(struct MHD_Connection *connection)
{
    struct http_socket *s = socket_of(connection);
    chassis_timers_cancel(&s->http->timers, &s->timer);
}

void http_socket_idle(struct MHD_Connection *connection)
{
    struct http_socket *s = socket_of(connection);
    if (s != NULL) {
        arm(s, s->http->options.idle_timeout_ms);
    }
}

bool http_socket_write(const struct http_exchange *x, struct chassis_view data)
{
    if (!x->listener->tls) {
        return send(x->fd, data.data, data.len, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)data.len;
    }
    gnutls_session_t session =
        MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
    return gnutls_record_send(session, data.data, data.len) == (ssize_t)data.len;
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

static void identify(struct http_socket *s, gnutls_session_t session)
{
    unsigned n = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &n);
    gnutls_x509_crt_t certificate;
    s->identity = HTTP_NO_CERTIFICATE;
    if (gnutls_auth_get_type(session) == GNUTLS_CRD_PSK) {
        /* GnuTLS 3.7 agrees to a client's max_fragment_length (RFC 6066), but sends longer records. */
        gnutls_record_set_max_size(session, RECORD_BYTES_MIN);
        gnutls_record_set_max_recv_size(session, RECORD_BYTES_MAX);
        chassis_auth_caller_offer(&s->caller, false,
                                  chassis_view_str(gnutls_psk_server_get_username(session)));
    }
    if (chain == NULL || n == 0) {
        return;
    }
    s->identity = HTTP_BAD_CERTIFICATE;
    if (!verified(session) || gnutls_x509_crt_init(&certificate) != 0) {
        return;
    }
    if (gnutls_x509_crt_import(certificate, &chain[0], GNUTLS_X509_FMT_DER) == 0) {
        read_name(certificate, &s->caller);
        s->identity = HTTP_GOOD_CERTIFICATE;
    }
    gnutls_x509_crt_deinit(certificate);
}

enum http_identity http_socket_identity(const struct http_exchange *x, const char **ret_name)
{
    struct http_socket *s = socket_of(x->connection);
    if (s->identity == HTTP_NOT_ASKED &&
        (x->http->asks_certificates || x->http->options.psk != NULL) && !x->listener->admin) {
        const union MHD_ConnectionInfo *info =
            MHD_get_connection_info(x->connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
        if (info != NULL && info->tls_session != NULL) {
            identify(s, info->tls_session);
        }
    }
    *ret_name = s->caller.name;
    return s->identity;
}
