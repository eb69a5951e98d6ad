#include "auth/certificate_id.h"

#include <stdio.h>
#include <sys/param.h>
#include <time.h>

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "base/assert.h"
#include "base/hex.h"
#include "base/prng.h"

enum { MARK_LEN = 4, GENERATION_LEN = 5 };
static const uint8_t mark[MARK_LEN] = {'D', 'R', 'F', 'T'};

/* ---- serial numbers ---- */

void certificate_serial_make(uint64_t generation, uint8_t ret_serial[CERTIFICATE_SERIAL_LEN])
{
    chassis_base_random_bytes(ret_serial, CERTIFICATE_SERIAL_LEN);
    memcpy(ret_serial, mark, MARK_LEN);
    for (unsigned i = 0; i < GENERATION_LEN; i++) {
        ret_serial[MARK_LEN + i] = (uint8_t)(generation >> 8 * (GENERATION_LEN - 1 - i));
    }
}

bool certificate_serial_parse(const char *text, char ret_serial[CERTIFICATE_SERIAL_SIZE])
{
    size_t n = 0;
    bool has_digit = false;
    for (const char *p = text; *p != '\0'; p++) {
        int value = hex_value(*p, HEX_ANY_CASE);
        if (*p == ':') {
            continue;
        }
        if (value < 0 || n == CERTIFICATE_SERIAL_SIZE - 1) {
            return false;
        }
        has_digit = true;
        if (value != 0 || n != 0) {
            ret_serial[n++] = "0123456789abcdef"[value];
        }
    }
    snprintf(ret_serial + n, CERTIFICATE_SERIAL_SIZE - n, "%s", n == 0 ? "0" : "");
    return has_digit;
}

static void read_serial(const X509 *x509, struct certificate_id *id)
{
    const ASN1_INTEGER *serial = X509_get0_serialNumber(x509);
    const uint8_t *bytes = ASN1_STRING_get0_data(serial);
    size_t len = (size_t)ASN1_STRING_length(serial);
    char digits[CERTIFICATE_SERIAL_SIZE];
    hex_encode(bytes, MIN(len, sizeof digits / 2), digits);
    (void)certificate_serial_parse(digits, id->serial);
    id->has_generation = len == CERTIFICATE_SERIAL_LEN && memcmp(bytes, mark, MARK_LEN) == 0;
    for (unsigned i = 0; id->has_generation && i < GENERATION_LEN; i++) {
        id->generation = id->generation << 8 | bytes[MARK_LEN + i];
    }
}

/* ---- names ---- */

static void set_machine(struct certificate_id *id, struct chassis_view name)
{
    if (id->machine[0] == '\0' && name.len < sizeof id->machine) {
        snprintf(id->machine, sizeof id->machine, "%.*s", CHASSIS_VIEW_ARG(name));
    }
}

static void offer(struct certificate_id *id, struct chassis_auth_caller *holder, bool alternative,
                  const ASN1_STRING *string)
{
    const size_t suffix = strlen(CERTIFICATE_MACHINE_SUFFIX);
    unsigned char *text = NULL;
    int len = ASN1_STRING_to_UTF8(&text, string);
    struct chassis_view name = chassis_view(text, len > 0 ? (size_t)len : 0);
    if (alternative && strcmp(holder->name, CERTIFICATE_MACHINE_HOLDER) == 0) {
        set_machine(id, name);
    } else if (alternative && name.len > suffix &&
               memcmp(text + name.len - suffix, CERTIFICATE_MACHINE_SUFFIX, suffix) == 0) {
        set_machine(id, chassis_view(text, name.len - suffix));
    }
    if (name.len != 0) {
        chassis_auth_caller_offer(holder, alternative, name);
    }
    OPENSSL_free(text);
}

static void read_names(const X509 *x509, struct certificate_id *id)
{
    struct chassis_auth_caller holder = {0};
    GENERAL_NAMES *names = X509_get_ext_d2i(x509, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++) {
        int type;
        const void *name = GENERAL_NAME_get0_value(sk_GENERAL_NAME_value(names, i), &type);
        if (type == GEN_DNS || type == GEN_URI || type == GEN_EMAIL) {
            offer(id, &holder, true, name);
        }
    }
    GENERAL_NAMES_free(names);
    const X509_NAME *subject = X509_get_subject_name(x509);
    int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1);
    if (at >= 0) {
        offer(id, &holder, false, X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    }
    memcpy(id->holder, holder.name, sizeof id->holder);
}

/* ---- certificates ---- */

static int64_t seconds_of(const ASN1_TIME *time)
{
    struct tm tm;
    return ASN1_TIME_to_tm(time, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

void certificate_id_of(X509 *certificate, struct certificate_id *ret_id)
{
    *ret_id = (struct certificate_id){.begins_s = seconds_of(X509_get0_notBefore(certificate)),
                                      .ends_s = seconds_of(X509_get0_notAfter(certificate))};
    read_serial(certificate, ret_id);
    read_names(certificate, ret_id);
    snprintf(ret_id->issuer, sizeof ret_id->issuer, "%08x",
             (uint32_t)X509_issuer_name_hash(certificate));
    snprintf(ret_id->subject, sizeof ret_id->subject, "%08x",
             (uint32_t)X509_subject_name_hash(certificate));
    ERR_clear_error(); /* gRPC reads the same queue of errors on this thread */
}

static bool take(X509 *x509, struct certificate_id *ret_id)
{
    if (x509 == NULL) {
        ERR_clear_error();
        return false;
    }
    certificate_id_of(x509, ret_id);
    X509_free(x509);
    return true;
}

bool certificate_id_next(struct chassis_view *pem, struct chassis_view *ret_text,
                         struct certificate_id *ret_id)
{
    static char no_passphrase[] = "";
    if (pem->len == 0) {
        return false;
    }
    BIO *bio = BIO_new_mem_buf(pem->data, (int)pem->len);
    CHASSIS_ASSERT(bio != NULL);
    bool found = take(PEM_read_bio_X509(bio, NULL, NULL, no_passphrase), ret_id);
    size_t left = BIO_ctrl_pending(bio);
    BIO_free(bio);
    *ret_text = chassis_view(pem->data, pem->len - left);
    *pem = chassis_view(pem->data + ret_text->len, left);
    return found;
}

bool certificate_id_of_pem(struct chassis_view pem, struct certificate_id *ret_id)
{
    struct chassis_view text;
    return certificate_id_next(&pem, &text, ret_id);
}
