#include "auth/renewal.h"

#include <time.h>

#include <openssl/err.h>
#include <openssl/pem.h>

#include "base/assert.h"
#include "base/prng.h"

#define OWN_NAME "Draft authority "

enum { DAY_S = 24 * 3600, DUE_DAYS = 2 * 365, LIFETIME_DAYS = 20 * 365 };

/* Without a passphrase, OpenSSL would ask for one at the terminal. */
static char no_passphrase[] = "";

static BIO *reader(struct chassis_view pem)
{
    BIO *bio = BIO_new_mem_buf(pem.len != 0 ? (const void *)pem.data : "", (int)pem.len);
    CHASSIS_ASSERT(bio != NULL);
    return bio;
}

static X509 *first_certificate(struct chassis_view pem)
{
    BIO *bio = reader(pem);
    X509 *x509 = PEM_read_bio_X509(bio, NULL, NULL, no_passphrase);
    BIO_free(bio);
    return x509;
}

static EVP_PKEY *first_key(struct chassis_view pem)
{
    BIO *bio = reader(pem);
    EVP_PKEY *key = PEM_read_bio_PrivateKey(bio, NULL, NULL, no_passphrase);
    BIO_free(bio);
    return key;
}

/* Frees `bio`, and returns `good`. gRPC reads the same queue of errors on this thread. */
static bool finish(bool good, BIO *bio, struct chassis_buf *out)
{
    if (good) {
        char *data = NULL;
        long len = BIO_get_mem_data(bio, &data);
        chassis_buf_append(out, data, (size_t)len);
    }
    BIO_free(bio);
    ERR_clear_error();
    return good;
}

static BIO *writer(void)
{
    BIO *bio = BIO_new(BIO_s_mem());
    CHASSIS_ASSERT(bio != NULL);
    return bio;
}

static bool has_own_name(const X509 *x509)
{
    const X509_NAME *subject = x509 != NULL ? X509_get_subject_name(x509) : NULL;
    int at = subject != NULL ? X509_NAME_get_index_by_NID(subject, NID_commonName, -1) : -1;
    if (at < 0) {
        return false;
    }
    const ASN1_STRING *name = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at));
    return (size_t)ASN1_STRING_length(name) >= strlen(OWN_NAME) &&
           memcmp(ASN1_STRING_get0_data(name), OWN_NAME, strlen(OWN_NAME)) == 0;
}

bool authority_is_extensible(struct chassis_view certificate)
{
    X509 *x509 = first_certificate(certificate);
    bool own = has_own_name(x509);
    X509_free(x509);
    ERR_clear_error();
    return own;
}

/* Days and seconds also work where time_t ends in 2038. */
static ASN1_TIME *days_after(int64_t time_s, int days)
{
    time_t epoch = 0;
    ASN1_TIME *result =
        X509_time_adj_ex(NULL, (int)(time_s / DAY_S) + days, (long)(time_s % DAY_S), &epoch);
    CHASSIS_ASSERT(result != NULL);
    return result;
}

/* Browsers refuse two certificates with one issuer and serial number. What the authority has signed
 * refers to it by its key, not by that number. */
static bool set_new_serial(X509 *x509)
{
    uint8_t random[16];
    chassis_base_random_bytes(random, sizeof random);
    random[0] = (random[0] & 0x7f) | 0x40;
    BIGNUM *number = BN_bin2bn(random, sizeof random, NULL);
    ASN1_INTEGER *serial = number != NULL ? BN_to_ASN1_INTEGER(number, NULL) : NULL;
    bool done = serial != NULL && X509_set_serialNumber(x509, serial) == 1;
    ASN1_INTEGER_free(serial);
    BN_free(number);
    return done;
}

bool authority_extend(const struct authority *a, int64_t now_s, struct chassis_buf *certificate)
{
    X509 *x509 = first_certificate(a->certificate);
    EVP_PKEY *key = first_key(a->key);
    ASN1_TIME *due = days_after(now_s, DUE_DAYS), *end = days_after(now_s, LIFETIME_DAYS);
    BIO *bio = writer();
    bool done = has_own_name(x509) && key != NULL && X509_check_private_key(x509, key) == 1 &&
                ASN1_TIME_compare(X509_get0_notAfter(x509), due) == -1 && set_new_serial(x509) &&
                X509_set1_notAfter(x509, end) == 1 && X509_sign(x509, key, EVP_sha256()) > 0 &&
                PEM_write_bio_X509(bio, x509) == 1;
    ASN1_TIME_free(due);
    ASN1_TIME_free(end);
    EVP_PKEY_free(key);
    X509_free(x509);
    return finish(done, bio, certificate);
}

bool authority_copy_serial(const struct authority *a, struct chassis_view former,
                           struct chassis_view certificate, struct chassis_buf *out)
{
    X509 *from = first_certificate(former), *x509 = first_certificate(certificate);
    EVP_PKEY *key = first_key(a->key);
    BIO *bio = writer();
    bool edwards = key != NULL && (EVP_PKEY_is_a(key, "ED25519") || EVP_PKEY_is_a(key, "ED448"));
    bool done = from != NULL && x509 != NULL && key != NULL &&
                X509_set_serialNumber(x509, X509_get_serialNumber(from)) == 1 &&
                X509_sign(x509, key, edwards ? NULL : EVP_sha256()) > 0 &&
                PEM_write_bio_X509(bio, x509) == 1;
    EVP_PKEY_free(key);
    X509_free(x509);
    X509_free(from);
    return finish(done, bio, out);
}

static bool succeeds(const X509 *newer, const X509 *older)
{
    return X509_subject_name_cmp(newer, older) == 0 &&
           X509_PUBKEY_eq(X509_get_X509_PUBKEY(newer), X509_get_X509_PUBKEY(older)) == 1 &&
           ASN1_TIME_compare(X509_get0_notAfter(newer), X509_get0_notAfter(older)) == 1;
}

bool authority_replace(struct chassis_view trusted, struct chassis_view newer,
                       struct chassis_buf *out)
{
    X509 *successor = first_certificate(newer);
    BIO *in = reader(trusted), *bio = writer();
    bool replaced = false, written = true;
    for (X509 *x509; (x509 = PEM_read_bio_X509(in, NULL, NULL, no_passphrase)) != NULL;) {
        bool older = successor != NULL && succeeds(successor, x509);
        written = written && PEM_write_bio_X509(bio, older ? successor : x509) == 1;
        replaced = replaced || older;
        X509_free(x509);
    }
    BIO_free(in);
    X509_free(successor);
    return finish(replaced && written, bio, out);
}

bool authority_request_for(struct chassis_view key, struct chassis_buf *request)
{
    EVP_PKEY *own = first_key(key);
    X509_REQ *req = X509_REQ_new();
    BIO *bio = writer();
    bool done = own != NULL && req != NULL && X509_REQ_set_pubkey(req, own) == 1 &&
                X509_REQ_sign(req, own, EVP_sha256()) > 0 && PEM_write_bio_X509_REQ(bio, req) == 1;
    X509_REQ_free(req);
    EVP_PKEY_free(own);
    return finish(done, bio, request);
}
