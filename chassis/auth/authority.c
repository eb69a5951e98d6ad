/* Certificates by RFC 5280. */
#include "auth/authority.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <time.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "auth/auth.h"
#include "auth/certificate_id.h"
#include "base/assert.h"
#include "base/hex.h"
#include "base/prng.h"

enum { NONCE_LEN = 12, TAG_LEN = 16, COMMON_NAME_MAX = 64, SECURITY_BITS_MIN = 112 };

/* With good arguments these calls fail only for lack of memory. */
static void must(bool done)
{
    CHASSIS_ASSERT(done);
}

/* --- PEM --- */

static BIO *reader(struct chassis_view pem)
{
    BIO *bio = BIO_new_mem_buf(pem.len != 0 ? (const void *)pem.data : "", (int)pem.len);
    must(bio != NULL);
    return bio;
}

static BIO *writer(void)
{
    BIO *bio = BIO_new(BIO_s_secmem());
    must(bio != NULL);
    return bio;
}

static void take_written(BIO *bio, struct chassis_buf *out)
{
    char *data = NULL;
    long len = BIO_get_mem_data(bio, &data);
    chassis_buf_append(out, data, (size_t)len);
    BIO_free(bio);
}

/* Without a passphrase, OpenSSL would ask for one at the terminal. */
static char no_passphrase[] = "";

static X509 *read_certificate(struct chassis_view pem)
{
    BIO *bio = reader(pem);
    X509 *x509 = PEM_read_bio_X509(bio, NULL, NULL, no_passphrase);
    BIO_free(bio);
    return x509;
}

static EVP_PKEY *read_key(struct chassis_view pem)
{
    BIO *bio = reader(pem);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, NULL, no_passphrase);
    BIO_free(bio);
    return key;
}

static EVP_PKEY *new_key(struct chassis_buf *out)
{
    EVP_PKEY *key = EVP_PKEY_Q_keygen(NULL, NULL, "EC", "P-256");
    BIO *bio = writer();
    must(key != NULL && PEM_write_bio_PrivateKey(bio, key, NULL, NULL, 0, NULL, NULL) == 1);
    take_written(bio, out);
    return key;
}

static int64_t seconds_of(const ASN1_TIME *time)
{
    struct tm tm;
    return ASN1_TIME_to_tm(time, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

/* gRPC reads the same queue of errors on this thread. */
static int refuse(struct chassis_error *err, int code, const char *problem)
{
    ERR_clear_error();
    return problem != NULL ? chassis_error_set(err, code, "%s", problem) : 0;
}

/* --- making --- */

static void set_time(ASN1_TIME *field, int64_t time_s)
{
    time_t epoch = 0; /* days and seconds also work where time_t ends in 2038 */
    must(X509_time_adj_ex(field, (int)(time_s / 86400), (long)(time_s % 86400), &epoch) != NULL);
}

static void set_serial(X509 *x509, const uint8_t *bytes, int len)
{
    BIGNUM *serial = BN_bin2bn(bytes, len, NULL);
    must(serial != NULL && BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(x509)) != NULL);
    BN_free(serial);
}

static X509 *begin_certificate(const char *name, EVP_PKEY *key, int64_t now_s, int64_t ends_s)
{
    uint8_t random[16];
    chassis_base_random_bytes(random, sizeof random);
    random[0] = (random[0] & 0x7f) | 0x40;
    X509 *x509 = X509_new();
    must(x509 != NULL && X509_set_version(x509, X509_VERSION_3) == 1);
    set_serial(x509, random, sizeof random);
    set_time(X509_getm_notBefore(x509), now_s - AUTHORITY_SKEW_S);
    set_time(X509_getm_notAfter(x509), ends_s);
    X509_NAME *subject = X509_NAME_new();
    must(subject != NULL &&
         X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const unsigned char *)name, -1,
                                    -1, 0) == 1);
    must(X509_set_subject_name(x509, subject) == 1);
    X509_NAME_free(subject);
    must(X509_set_pubkey(x509, key) == 1);
    return x509;
}

static void extend(X509 *x509, X509 *issuer, int nid, const char *value)
{
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, x509, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
    must(extension != NULL && X509_add_ext(x509, extension, -1) == 1);
    X509_EXTENSION_free(extension);
}

/* Frees `x509`. False if the key cannot sign. */
static bool end_certificate(X509 *x509, X509 *issuer, EVP_PKEY *key, struct chassis_buf *out)
{
    bool edwards = EVP_PKEY_is_a(key, "ED25519") || EVP_PKEY_is_a(key, "ED448");
    must(X509_set_issuer_name(x509, X509_get_subject_name(issuer)) == 1);
    bool done = X509_sign(x509, key, edwards ? NULL : EVP_sha256()) > 0;
    if (done) {
        BIO *bio = writer();
        must(PEM_write_bio_X509(bio, x509) == 1);
        take_written(bio, out);
    }
    X509_free(x509);
    return done;
}

void authority_make(int64_t now_s, struct chassis_buf *certificate, struct chassis_buf *key)
{
    uint8_t random[4]; /* two authorities in one file need different names */
    char digits[2 * sizeof random + 1], name[COMMON_NAME_MAX];
    chassis_base_random_bytes(random, sizeof random);
    hex_encode(random, sizeof random, digits);
    snprintf(name, sizeof name, "Draft authority %s", digits);
    EVP_PKEY *own = new_key(key);
    /* It begins a year early, so that it survives the correction of a clock that was ahead. */
    X509 *x509 = begin_certificate(name, own, now_s - AUTHORITY_YEAR_S,
                                   now_s + 20 * (int64_t)AUTHORITY_YEAR_S);
    extend(x509, x509, NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
    extend(x509, x509, NID_key_usage, "critical,keyCertSign,cRLSign");
    extend(x509, x509, NID_subject_key_identifier, "hash");
    must(end_certificate(x509, x509, own, certificate));
    EVP_PKEY_free(own);
}

void authority_request(struct chassis_buf *request, struct chassis_buf *key)
{
    EVP_PKEY *own = new_key(key);
    X509_REQ *req = X509_REQ_new();
    BIO *bio = writer();
    must(req != NULL && X509_REQ_set_pubkey(req, own) == 1);
    must(X509_REQ_sign(req, own, EVP_sha256()) > 0 && PEM_write_bio_X509_REQ(bio, req) == 1);
    take_written(bio, request);
    X509_REQ_free(req);
    EVP_PKEY_free(own);
}

/* --- signing --- */

static const char *authority_problem(X509 *x509, EVP_PKEY *key, int64_t now_s)
{
    return x509 == NULL                     ? "the authority has no certificate in PEM"
           : key == NULL                    ? "the authority has no key in PEM without a passphrase"
           : X509_check_ca(x509) == 0       ? "the certificate is not that of an authority"
           : X509_self_signed(x509, 1) != 1 ? "the authority is not self-signed"
           : X509_check_private_key(x509, key) != 1
               ? "the key does not belong to the authority's certificate"
           : seconds_of(X509_get0_notAfter(x509)) <= now_s ? "the authority has expired"
                                                           : NULL;
}

int authority_check(const struct authority *a, int64_t now_s, struct chassis_error *err)
{
    if (a->certificate.len > AUTHORITY_PEM_MAX || a->key.len > AUTHORITY_PEM_MAX) {
        return refuse(err, CHASSIS_INVALID_ARGUMENT, "the authority is larger than 16 KiB");
    }
    X509 *x509 = read_certificate(a->certificate);
    EVP_PKEY *key = read_key(a->key);
    const char *problem = authority_problem(x509, key, now_s);
    EVP_PKEY_free(key);
    X509_free(x509);
    return refuse(err, CHASSIS_INVALID_ARGUMENT, problem);
}

bool authority_name_is_address(const char *name)
{
    struct in6_addr address;
    return inet_pton(AF_INET, name, &address) == 1 || inet_pton(AF_INET6, name, &address) == 1;
}

bool authority_name_valid(const char *name)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_";
    if (authority_name_is_address(name)) {
        return true;
    }
    if (strlen(name) > 253) {
        return false;
    }
    for (const char *label = strncmp(name, "*.", 2) == 0 ? name + 2 : name;; label++) {
        size_t len = strspn(label, letters);
        if (len == 0 || len > 63 || label[0] == '-') {
            return false;
        }
        if (label[len] != '.') { /* "10.0.0.256" is a mistyped address */
            return label[len] == '\0' && (label == name || strspn(label, "0123456789") != len);
        }
        label += len;
    }
}

static int check_names(const struct authority_order *order, struct chassis_error *err)
{
    if (order->n_names == 0 || order->n_names > AUTHORITY_NAMES_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "a certificate has 1 to %d names, not %zu", AUTHORITY_NAMES_MAX,
                                 order->n_names);
    }
    for (size_t i = 0; i < order->n_names; i++) {
        if (!authority_name_valid(order->names[i])) {
            return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                     "'%.80s' is neither a DNS name nor an IP address",
                                     order->names[i]);
        }
    }
    if (authority_name_is_address(order->names[0]) || strlen(order->names[0]) > COMMON_NAME_MAX) {
        return chassis_error_set(err, CHASSIS_INVALID_ARGUMENT,
                                 "'%.80s' cannot name the holder: that is no address, and has at "
                                 "most %d bytes",
                                 order->names[0], COMMON_NAME_MAX);
    }
    return 0;
}

static bool issue(X509 *issuer, EVP_PKEY *key, EVP_PKEY *holder,
                  const struct authority_order *order, struct chassis_buf *out)
{
    uint64_t left_s = (uint64_t)(seconds_of(X509_get0_notAfter(issuer)) - order->now_s);
    int64_t lifetime_s = (int64_t)(order->lifetime_s < left_s ? order->lifetime_s : left_s);
    X509 *x509 =
        begin_certificate(order->names[0], holder, order->now_s, order->now_s + lifetime_s);
    uint8_t serial[CERTIFICATE_SERIAL_LEN];
    certificate_serial_make(order->generation, serial);
    set_serial(x509, serial, sizeof serial);
    struct chassis_buf names = {0}; /* valid names have no comma */
    for (size_t i = 0; i < order->n_names; i++) {
        chassis_buf_printf(&names, "%s%s:%s", i != 0 ? "," : "",
                           authority_name_is_address(order->names[i]) ? "IP" : "DNS",
                           order->names[i]);
    }
    extend(x509, issuer, NID_subject_alt_name, (const char *)names.data);
    chassis_buf_fini(&names);
    extend(x509, issuer, NID_basic_constraints, "critical,CA:FALSE");
    extend(x509, issuer, NID_key_usage, "critical,digitalSignature");
    extend(x509, issuer, NID_ext_key_usage, "serverAuth,clientAuth");
    extend(x509, issuer, NID_subject_key_identifier, "hash");
    extend(x509, issuer, NID_authority_key_identifier, "keyid,issuer");
    return end_certificate(x509, issuer, key, out);
}

static int read_request(struct chassis_view pem, EVP_PKEY **ret_holder, struct chassis_error *err)
{
    if (pem.len > AUTHORITY_PEM_MAX) {
        return refuse(err, CHASSIS_INVALID_ARGUMENT, "the request is larger than 16 KiB");
    }
    BIO *bio = reader(pem);
    X509_REQ *req = PEM_read_bio_X509_REQ(bio, NULL, NULL, no_passphrase);
    EVP_PKEY *holder = req != NULL ? X509_REQ_get_pubkey(req) : NULL;
    const char *problem = holder == NULL                      ? "the request is no PKCS #10 in PEM"
                          : X509_REQ_verify(req, holder) != 1 ? "the request's signature is wrong"
                          : EVP_PKEY_get_security_bits(holder) < SECURITY_BITS_MIN
                              ? "the request's key is weak: RSA needs at least 2048 bits"
                              : NULL;
    X509_REQ_free(req);
    BIO_free(bio);
    *ret_holder = holder;
    return refuse(err, CHASSIS_INVALID_ARGUMENT, problem);
}

int authority_sign(const struct authority *a, const struct authority_order *order,
                   struct chassis_buf *certificate, struct chassis_error *err)
{
    EVP_PKEY *holder = NULL;
    int rc = check_names(order, err);
    rc = rc != 0 ? rc : read_request(order->request, &holder, err);
    if (rc == 0) {
        X509 *issuer = read_certificate(a->certificate);
        EVP_PKEY *key = read_key(a->key);
        const char *problem = authority_problem(issuer, key, order->now_s);
        if (problem == NULL && !issue(issuer, key, holder, order, certificate)) {
            problem = "the authority's key cannot sign";
        }
        rc = refuse(err, CHASSIS_FAILED_PRECONDITION, problem);
        EVP_PKEY_free(key);
        X509_free(issuer);
    }
    EVP_PKEY_free(holder);
    return rc;
}

/* --- reading --- */

static bool name_text(const GENERAL_NAME *name, char out[256])
{
    if (name->type != GEN_DNS && name->type != GEN_IPADD) {
        return false;
    }
    const ASN1_STRING *value = GENERAL_NAME_get0_value(name, NULL);
    const unsigned char *data = ASN1_STRING_get0_data(value);
    int len = ASN1_STRING_length(value);
    if (name->type == GEN_DNS) {
        return snprintf(out, 256, "%.*s", len, (const char *)data) == len && len < 256;
    }
    return (len == 4 || len == 16) &&
           inet_ntop(len == 4 ? AF_INET : AF_INET6, data, out, 256) != NULL;
}

int authority_describe(struct chassis_view certificate, struct authority_facts *ret_facts,
                       struct chassis_error *err)
{
    X509 *x509 = read_certificate(certificate);
    if (x509 == NULL) {
        return refuse(err, CHASSIS_INVALID_ARGUMENT, "there is no certificate in PEM");
    }
    ret_facts->begins_s = seconds_of(X509_get0_notBefore(x509));
    ret_facts->ends_s = seconds_of(X509_get0_notAfter(x509));
    size_t n = 0;
    GENERAL_NAMES *names = X509_get_ext_d2i(x509, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names) && n < AUTHORITY_NAMES_MAX; i++) {
        n += name_text(sk_GENERAL_NAME_value(names, i), ret_facts->names[n]);
    }
    ret_facts->n_names = n;
    GENERAL_NAMES_free(names);
    X509_free(x509);
    return refuse(err, 0, NULL);
}

bool authority_same_key(struct chassis_view certificate, struct chassis_view other)
{
    X509 *a = read_certificate(certificate), *b = read_certificate(other);
    bool same = a != NULL && b != NULL &&
                X509_PUBKEY_eq(X509_get_X509_PUBKEY(a), X509_get_X509_PUBKEY(b)) == 1;
    X509_free(a);
    X509_free(b);
    ERR_clear_error();
    return same;
}

static STACK_OF(X509) * read_certificates(struct chassis_view pem)
{
    STACK_OF(X509) *all = sk_X509_new_null();
    BIO *bio = reader(pem);
    for (X509 *x509; (x509 = PEM_read_bio_X509(bio, NULL, NULL, no_passphrase)) != NULL;) {
        must(sk_X509_push(all, x509) > 0);
    }
    BIO_free(bio);
    return all;
}

/* NULL, or why not. */
static const char *verify(STACK_OF(X509) * trusted, STACK_OF(X509) * chain, int purpose)
{
    X509_STORE_CTX *context = X509_STORE_CTX_new();
    must(context != NULL &&
         X509_STORE_CTX_init(context, NULL, sk_X509_value(chain, 0), chain) == 1);
    X509_STORE_CTX_set0_trusted_stack(context, trusted);
    X509_STORE_CTX_set_flags(context, X509_V_FLAG_NO_CHECK_TIME);
    X509_STORE_CTX_set_purpose(context, purpose);
    const char *problem = X509_verify_cert(context) == 1
                              ? NULL
                              : X509_verify_cert_error_string(X509_STORE_CTX_get_error(context));
    X509_STORE_CTX_free(context);
    return problem;
}

int authority_verify(struct chassis_view trusted, struct chassis_view certificate, const char *host,
                     struct chassis_error *err)
{
    STACK_OF(X509) *roots = read_certificates(trusted), *chain = read_certificates(certificate);
    X509 *x509 = sk_X509_value(chain, 0);
    const char *problem = x509 == NULL ? "there is no certificate in PEM"
                                       : verify(roots, chain, X509_PURPOSE_SSL_CLIENT);
    if (problem == NULL && host != NULL) {
        problem = verify(roots, chain, X509_PURPOSE_SSL_SERVER);
    }
    int rc = refuse(err, CHASSIS_INVALID_ARGUMENT, problem);
    if (rc == 0 && host != NULL &&
        (authority_name_is_address(host) ? X509_check_ip_asc(x509, host, 0)
                                         : X509_check_host(x509, host, 0, 0, NULL)) != 1) {
        rc = chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "it is not made out to '%s'", host);
    }
    sk_X509_pop_free(roots, X509_free);
    sk_X509_pop_free(chain, X509_free);
    return rc;
}

/* --- the key at rest --- */

static EVP_CIPHER_CTX *begin_cipher(struct chassis_view secret, struct chassis_view certificate,
                                    const uint8_t nonce[NONCE_LEN], int encrypt)
{
    uint8_t key[CHASSIS_AUTH_MAC_LEN];
    int len;
    chassis_auth_mac(secret, chassis_view_str("draft authority key 1"), key);
    EVP_CIPHER_CTX *cipher = EVP_CIPHER_CTX_new();
    must(cipher != NULL &&
         EVP_CipherInit_ex(cipher, EVP_aes_256_gcm(), NULL, key, nonce, encrypt) == 1);
    OPENSSL_cleanse(key, sizeof key);
    must(certificate.len == 0 ||
         EVP_CipherUpdate(cipher, NULL, &len, certificate.data, (int)certificate.len) == 1);
    return cipher;
}

/* Writes behind the end of `out`. False if the tag is wrong. */
static bool run_cipher(EVP_CIPHER_CTX *cipher, struct chassis_view in, struct chassis_buf *out)
{
    int len = 0;
    chassis_buf_reserve(out, in.len + TAG_LEN + 1);
    uint8_t *at = out->data + out->len;
    bool good = EVP_CipherUpdate(cipher, at, &len, in.data, (int)in.len) == 1 &&
                EVP_CipherFinal_ex(cipher, at + len, &len) == 1;
    out->len += good ? in.len : 0;
    out->data[out->len] = '\0';
    return good;
}

void authority_encrypt_key(struct chassis_view secret, const struct authority *a,
                           struct chassis_buf *encrypted)
{
    uint8_t nonce[NONCE_LEN], tag[TAG_LEN];
    chassis_base_random_bytes(nonce, sizeof nonce);
    chassis_buf_append(encrypted, nonce, sizeof nonce);
    EVP_CIPHER_CTX *cipher = begin_cipher(secret, a->certificate, nonce, 1);
    must(run_cipher(cipher, a->key, encrypted));
    must(EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_GET_TAG, TAG_LEN, tag) == 1);
    chassis_buf_append(encrypted, tag, sizeof tag);
    EVP_CIPHER_CTX_free(cipher);
}

bool authority_decrypt_key(struct chassis_view secret, struct chassis_view certificate,
                           struct chassis_view encrypted, struct chassis_buf *key)
{
    uint8_t tag[TAG_LEN];
    if (encrypted.len <= NONCE_LEN + TAG_LEN) {
        return false;
    }
    memcpy(tag, encrypted.data + encrypted.len - TAG_LEN, TAG_LEN);
    EVP_CIPHER_CTX *cipher = begin_cipher(secret, certificate, encrypted.data, 0);
    must(EVP_CIPHER_CTX_ctrl(cipher, EVP_CTRL_GCM_SET_TAG, TAG_LEN, tag) == 1);
    bool good = run_cipher(
        cipher, chassis_view(encrypted.data + NONCE_LEN, encrypted.len - NONCE_LEN - TAG_LEN), key);
    EVP_CIPHER_CTX_free(cipher);
    ERR_clear_error();
    return good;
}
