/* Private RSA keys (RFC 8017). */
#include <errno.h>
#include <stdlib.h>

#include <openssl/err.h>
#include <openssl/pem.h>

#include "auth/internal.h"
#include "auth/jose.h"
#include "base/assert.h"
#include "base/base64.h"
#include "base/json_text.h"

struct chassis_rsa {
    EVP_PKEY *pkey;
};

static bool sign(EVP_PKEY *pkey, const EVP_MD *hash, struct chassis_view message,
                 struct chassis_buf *out)
{
    uint8_t signature[JOSE_RSA_BITS_MAX / 8];
    size_t len = sizeof signature;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool good = ctx != NULL && EVP_DigestSignInit(ctx, NULL, hash, NULL, pkey) == 1 &&
                EVP_DigestSign(ctx, signature, &len, message.data, message.len) == 1;
    EVP_MD_CTX_free(ctx);
    if (good) {
        chassis_buf_append(out, signature, len);
    }
    return good;
}

/* A damaged key may still parse. It shows when its own signature does not verify. */
static bool works(EVP_PKEY *pkey)
{
    struct chassis_view probe = chassis_view_str("probe");
    struct chassis_buf signature = {0};
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    bool good = ctx != NULL && EVP_PKEY_is_a(pkey, "RSA") &&
                EVP_PKEY_get_bits(pkey) >= JOSE_RSA_BITS_MIN &&
                EVP_PKEY_get_bits(pkey) <= JOSE_RSA_BITS_MAX &&
                sign(pkey, EVP_sha256(), probe, &signature) &&
                EVP_DigestVerifyInit(ctx, NULL, EVP_sha256(), NULL, pkey) == 1 &&
                EVP_DigestVerify(ctx, signature.data, signature.len, probe.data, probe.len) == 1;
    EVP_MD_CTX_free(ctx);
    chassis_buf_fini(&signature);
    return good;
}

static int make(const char *path, struct chassis_error *err)
{
    EVP_PKEY *pkey = EVP_PKEY_Q_keygen(NULL, NULL, "RSA", (size_t)JOSE_RSA_BITS_MIN);
    BIO *bio = BIO_new(BIO_s_secmem());
    CHASSIS_ASSERT(pkey != NULL && bio != NULL);
    CHASSIS_ASSERT(PEM_write_bio_PrivateKey(bio, pkey, NULL, NULL, 0, NULL, NULL) == 1);
    EVP_PKEY_free(pkey);
    char *pem = NULL;
    long len = BIO_get_mem_data(bio, &pem);
    int rc = chassis_auth_file_create(path, chassis_view(pem, (size_t)len), err);
    BIO_free(bio);
    return rc == -EEXIST ? 0 : rc; /* somebody was faster, theirs counts */
}

int chassis_rsa_open(const char *path, bool create, struct chassis_rsa **ret_key,
                     struct chassis_error *err)
{
    struct chassis_buf pem = {0};
    int rc = chassis_auth_text_read(path, AUTH_FORBIDDEN_OWN, &pem, err);
    if (rc == -ENOENT && create && (rc = make(path, err)) == 0) {
        chassis_error_clear(err);
        rc = chassis_auth_text_read(path, AUTH_FORBIDDEN_OWN, &pem, err);
    }
    if (rc != 0) {
        return rc;
    }
    BIO *bio = BIO_new_mem_buf(pem.data, (int)pem.len);
    EVP_PKEY *pkey =
        bio != NULL ? PEM_read_bio_PrivateKey(bio, NULL, NULL, (void *)(uintptr_t) "") : NULL;
    BIO_free(bio);
    chassis_auth_wipe(&pem);
    if (pkey == NULL || !works(pkey)) {
        EVP_PKEY_free(pkey);
        ERR_clear_error();
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "'%s' is not a private RSA key of 2,048 to 8,192 bits in PEM form "
                                 "without a passphrase",
                                 path);
    }
    *ret_key = chassis_base_alloc(sizeof **ret_key);
    (*ret_key)->pkey = pkey;
    return 0;
}

void chassis_rsa_close(struct chassis_rsa *key)
{
    if (key != NULL) {
        EVP_PKEY_free(key->pkey);
        free(key);
    }
}

void chassis_rsa_sign(const struct chassis_rsa *key, enum chassis_rsa_hash hash,
                      struct chassis_view message, struct chassis_buf *out)
{
    CHASSIS_ASSERT(
        sign(key->pkey, hash == CHASSIS_RSA_SHA512 ? EVP_sha512() : EVP_sha256(), message, out));
}

static void print_number(const struct chassis_rsa *key, const char *name, struct chassis_buf *out)
{
    uint8_t bytes[JOSE_RSA_BITS_MAX / 8];
    BIGNUM *number = NULL;
    CHASSIS_ASSERT(EVP_PKEY_get_bn_param(key->pkey, name, &number) == 1);
    CHASSIS_ASSERT(BN_num_bits(number) <= JOSE_RSA_BITS_MAX);
    size_t len = (size_t)BN_bn2bin(number, bytes);
    BN_free(number);
    chassis_buf_printf(out, ",\"%s\":\"", name);
    base64_encode(chassis_view(bytes, len), BASE64_URL, out);
    chassis_buf_append_byte(out, '"');
}

/* No "alg": the key signs with more than one hash. */
void chassis_rsa_print_jwk(const struct chassis_rsa *key, const char *key_id,
                           struct chassis_buf *out)
{
    chassis_buf_append_str(out, "{\"kty\":\"RSA\",\"use\":\"sig\",\"kid\":");
    text_print_string(chassis_view_str(key_id), out);
    print_number(key, "n", out);
    print_number(key, "e", out);
    chassis_buf_append_byte(out, '}');
}
