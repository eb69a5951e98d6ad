/* Ed25519 keys (RFC 8032). */
#include <errno.h>
#include <stdlib.h>

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/pem.h>

#include "auth/internal.h"
#include "base/assert.h"
#include "base/base64.h"
#include "base/prng.h"

enum { KEY_LEN = 32, TEXT_MAX = 512 };

/* In DER a key follows these bytes (RFC 8410). OpenSSL's encoders, decoders and random generator
 * are not used for a node's key, because their tables stay in memory. */
static const uint8_t private_prefix[] = {0x30, 0x2e, 0x02, 0x01, 0x00, 0x30, 0x05, 0x06,
                                         0x03, 0x2b, 0x65, 0x70, 0x04, 0x22, 0x04, 0x20};
static const uint8_t public_prefix[] = {0x30, 0x2a, 0x30, 0x05, 0x06, 0x03,
                                        0x2b, 0x65, 0x70, 0x03, 0x21, 0x00};

struct chassis_auth_key {
    EVP_PKEY *pkey;
    uint8_t public[CHASSIS_AUTH_PUBLIC_KEY_LEN];
};

/* Takes over `pkey`. */
static struct chassis_auth_key *key_new(EVP_PKEY *pkey)
{
    struct chassis_auth_key *key = chassis_base_zalloc(sizeof *key);
    size_t len = sizeof key->public;
    key->pkey = pkey;
    CHASSIS_ASSERT(EVP_PKEY_get_raw_public_key(pkey, key->public, &len) == 1);
    CHASSIS_ASSERT(len == sizeof key->public);
    return key;
}

static EVP_PKEY *from_seed(const uint8_t seed[KEY_LEN])
{
    EVP_PKEY *pkey = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, seed, KEY_LEN);
    CHASSIS_ASSERT(pkey != NULL);
    return pkey;
}

struct chassis_auth_key *chassis_auth_key_from_seed(const uint8_t seed[32])
{
    return key_new(from_seed(seed));
}

static void append_pem(struct chassis_buf *text, const char *label, const uint8_t *prefix,
                       size_t prefix_len, const uint8_t key[KEY_LEN])
{
    uint8_t der[sizeof private_prefix + KEY_LEN];
    memcpy(der, prefix, prefix_len);
    memcpy(der + prefix_len, key, KEY_LEN);
    chassis_buf_printf(text, "-----BEGIN %s-----\n", label);
    base64_encode(chassis_view(der, prefix_len + KEY_LEN), BASE64_PADDED, text); /* one line */
    chassis_buf_printf(text, "\n-----END %s-----\n", label);
    OPENSSL_cleanse(der, sizeof der);
}

/* The content of a new key file: the private key, then the public key. The caller wipes it. */
static struct chassis_buf key_text(EVP_PKEY *pkey)
{
    struct chassis_buf text = {0};
    chassis_buf_reserve(&text, TEXT_MAX); /* growing would leave copies behind */
    uint8_t key[KEY_LEN];
    size_t len = sizeof key;
    CHASSIS_ASSERT(EVP_PKEY_get_raw_private_key(pkey, key, &len) == 1);
    append_pem(&text, "PRIVATE KEY", private_prefix, sizeof private_prefix, key);
    CHASSIS_ASSERT(EVP_PKEY_get_raw_public_key(pkey, key, &len) == 1);
    append_pem(&text, "PUBLIC KEY", public_prefix, sizeof public_prefix, key);
    return text;
}

/* Any bytes of the right length are a private key, so only the public key can reveal damage. A file
 * that ends after the private key was created by another program. */
static bool key_intact(EVP_PKEY *pkey, struct chassis_view text)
{
    static const char end[] = "-----END PRIVATE KEY-----\n";
    const char *last = memmem(text.data, text.len, end, sizeof end - 1);
    size_t head = last != NULL ? (size_t)(last - (const char *)text.data) + sizeof end - 1 : 0;
    struct chassis_buf expected = key_text(pkey);
    bool same =
        last != NULL && (head == text.len || chassis_view_eq(chassis_buf_view(&expected), text));
    chassis_auth_wipe(&expected);
    return same;
}

/* The key in a text that begins as key_text's does, else NULL. */
static EVP_PKEY *parse_own(struct chassis_view text)
{
    static const char begin[] = "-----BEGIN PRIVATE KEY-----\n", end[] = "\n-----END PRIVATE KEY-";
    uint8_t der[sizeof private_prefix + KEY_LEN];
    size_t at = sizeof begin - 1, line = sizeof der / 3 * 4, len = 0;
    const char *p = (const char *)text.data;
    bool own = text.len >= at + line + sizeof end && memcmp(p, begin, at) == 0 &&
               memcmp(p + at + line, end, sizeof end - 1) == 0 &&
               base64_decode_to(chassis_view(p + at, line), BASE64_LENIENT, der, &len) &&
               len == sizeof der && memcmp(der, private_prefix, sizeof private_prefix) == 0;
    EVP_PKEY *pkey = own ? from_seed(der + sizeof private_prefix) : NULL;
    OPENSSL_cleanse(der, sizeof der);
    return pkey;
}

static EVP_PKEY *parse_any(struct chassis_view text)
{
    BIO *bio = BIO_new_mem_buf(text.data, (int)text.len);
    CHASSIS_ASSERT(bio != NULL);
    /* An empty passphrase instead of the default, which would ask at the terminal. */
    EVP_PKEY *pkey = PEM_read_bio_PrivateKey(bio, NULL, NULL, (void *)(uintptr_t) "");
    BIO_free(bio);
    return pkey;
}

static int key_load(const char *path, struct chassis_auth_key **ret_key, struct chassis_error *err)
{
    struct chassis_buf pem = {0};
    int rc = chassis_auth_file_read(path, AUTH_FORBIDDEN_OWN, &pem, err);
    if (rc != 0) {
        return rc;
    }
    EVP_PKEY *pkey = parse_own(chassis_buf_view(&pem));
    pkey = pkey != NULL ? pkey : parse_any(chassis_buf_view(&pem));
    bool ed25519 = pkey != NULL && EVP_PKEY_get_id(pkey) == EVP_PKEY_ED25519;
    bool intact = ed25519 && key_intact(pkey, chassis_buf_view(&pem));
    chassis_auth_wipe(&pem);
    if (pkey == NULL) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is not a private key in PEM form",
                                 path);
    }
    if (!intact) {
        EVP_PKEY_free(pkey);
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 ed25519 ? "the key in '%s' is damaged: its halves do not belong "
                                           "together; remove the file, and a new key is made"
                                         : "the key in '%s' is not an Ed25519 key",
                                 path);
    }
    *ret_key = key_new(pkey);
    return 0;
}

static int key_make(const char *path, struct chassis_error *err)
{
    uint8_t seed[KEY_LEN];
    chassis_base_random_bytes(seed, sizeof seed);
    EVP_PKEY *pkey = from_seed(seed);
    OPENSSL_cleanse(seed, sizeof seed);
    struct chassis_buf text = key_text(pkey);
    int rc = chassis_auth_file_create(path, chassis_buf_view(&text), err);
    chassis_auth_wipe(&text);
    EVP_PKEY_free(pkey);
    return rc;
}

int chassis_auth_key_open(const char *path, struct chassis_auth_key **ret_key,
                          struct chassis_error *err)
{
    int rc = key_load(path, ret_key, err);
    if (rc == -ENOENT) {
        rc = key_make(path, err);
        if (rc == 0 || rc == -EEXIST) { /* -EEXIST: lost a race; use the winner's key */
            chassis_error_clear(err);
            rc = key_load(path, ret_key, err);
        }
    }
    return rc;
}

void chassis_auth_key_close(struct chassis_auth_key *key)
{
    if (key != NULL) {
        EVP_PKEY_free(key->pkey);
        free(key);
    }
}

void chassis_auth_key_public(const struct chassis_auth_key *key,
                             uint8_t ret_public[CHASSIS_AUTH_PUBLIC_KEY_LEN])
{
    memcpy(ret_public, key->public, sizeof key->public);
}

void chassis_auth_sign(const struct chassis_auth_key *key, struct chassis_view message,
                       uint8_t ret_signature[CHASSIS_AUTH_SIGNATURE_LEN])
{
    size_t len = CHASSIS_AUTH_SIGNATURE_LEN;
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    CHASSIS_ASSERT(ctx != NULL);
    CHASSIS_ASSERT(EVP_DigestSignInit(ctx, NULL, NULL, NULL, key->pkey) == 1);
    CHASSIS_ASSERT(EVP_DigestSign(ctx, ret_signature, &len, message.data, message.len) == 1);
    CHASSIS_ASSERT(len == CHASSIS_AUTH_SIGNATURE_LEN);
    EVP_MD_CTX_free(ctx);
}

bool chassis_auth_verify(const uint8_t public_key[CHASSIS_AUTH_PUBLIC_KEY_LEN],
                         struct chassis_view message,
                         const uint8_t signature[CHASSIS_AUTH_SIGNATURE_LEN])
{
    EVP_PKEY *pkey = EVP_PKEY_new_raw_public_key(EVP_PKEY_ED25519, NULL, public_key,
                                                 CHASSIS_AUTH_PUBLIC_KEY_LEN);
    EVP_MD_CTX *ctx = EVP_MD_CTX_new();
    CHASSIS_ASSERT(ctx != NULL);
    bool good = pkey != NULL && EVP_DigestVerifyInit(ctx, NULL, NULL, NULL, pkey) == 1 &&
                EVP_DigestVerify(ctx, signature, CHASSIS_AUTH_SIGNATURE_LEN, message.data,
                                 message.len) == 1;
    EVP_MD_CTX_free(ctx);
    EVP_PKEY_free(pkey);
    return good;
}
