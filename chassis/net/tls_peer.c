/* What an open session of TLS knows of its other side. */
#include "net/tls_session.h"

enum net_protocol net_tls_protocol(const struct net_tls *tls)
{
    const unsigned char *name;
    unsigned len = 0;
    SSL_get0_alpn_selected(tls->ssl, &name, &len);
    if (len == 0) {
        return NET_UNDECIDED;
    }
    return len == strlen("h2") ? NET_HTTP2 : NET_HTTP1;
}

const char *net_tls_psk_identity(const struct net_tls *tls)
{
    return tls->psk_identity;
}

/* As gRPC does it: the common name counts only in a certificate without alternative names. */
bool net_tls_is_with(const struct net_tls *tls, const char *host)
{
    X509 *x509 = SSL_get0_peer_certificate(tls->ssl);
    unsigned flags = X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS;
    if (X509_get_ext_by_NID(x509, NID_subject_alt_name, -1) >= 0) {
        flags |= X509_CHECK_FLAG_NEVER_CHECK_SUBJECT;
    }
    int found = X509_check_ip_asc(x509, host, 0);
    if (found == -2) { /* `host` is no IP address */
        found = X509_check_host(x509, host, 0, flags, NULL);
    }
    bool is = found == 1 && X509_check_purpose(x509, X509_PURPOSE_SSL_SERVER, 0) == 1;
    ERR_clear_error();
    return is;
}

static void offer(struct chassis_auth_caller *caller, bool alternative, const ASN1_STRING *name)
{
    unsigned char *text = NULL;
    int len = ASN1_STRING_to_UTF8(&text, name);
    if (len > 0) {
        chassis_auth_caller_offer(caller, alternative, chassis_view(text, (size_t)len));
    }
    OPENSSL_free(text);
}

enum net_certificate net_tls_client(const struct net_tls *tls, struct chassis_auth_caller *caller)
{
    X509 *x509 = SSL_get0_peer_certificate(tls->ssl);
    if (tls->psk_identity != NULL) {
        chassis_auth_caller_offer(caller, false, chassis_view_str(tls->psk_identity));
    }
    if (x509 == NULL) {
        return NET_NO_CERTIFICATE;
    }
    if (SSL_get_verify_result(tls->ssl) != X509_V_OK) {
        return NET_BAD_CERTIFICATE;
    }
    if (tls->revoked) {
        return NET_REVOKED_CERTIFICATE;
    }
    GENERAL_NAMES *names = X509_get_ext_d2i(x509, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        int type;
        const void *name = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
        if (type == GEN_DNS || type == GEN_URI || type == GEN_EMAIL) {
            offer(caller, true, name);
        }
    }
    GENERAL_NAMES_free(names);
    const X509_NAME *subject = X509_get_subject_name(x509);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at >= 0) {
        offer(caller, false, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    }
    ERR_clear_error();
    return NET_GOOD_CERTIFICATE;
}
