#include "auth/mac.h"

#include <pthread.h>
#include <stdlib.h>

#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>

#include "base/assert.h"

struct chassis_mac_key {
    pthread_mutex_t lock;
    EVP_MAC_CTX *context;
    size_t len;
    uint8_t secret[];
};

struct chassis_mac_key *chassis_mac_key_new(struct chassis_view secret)
{
    char digest[] = "SHA256";
    const OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, digest, 0), OSSL_PARAM_END};
    struct chassis_mac_key *key = chassis_base_zalloc(sizeof *key + secret.len);
    key->len = secret.len;
    if (secret.len != 0) {
        memcpy(key->secret, secret.data, secret.len);
    }
    EVP_MAC *hmac = EVP_MAC_fetch(NULL, "HMAC", NULL);
    CHASSIS_ASSERT(hmac != NULL);
    key->context = EVP_MAC_CTX_new(hmac);
    EVP_MAC_free(hmac);
    bool keyed =
        key->context != NULL && EVP_MAC_init(key->context, key->secret, key->len, parameters) == 1;
    CHASSIS_ASSERT(keyed);
    pthread_mutex_init(&key->lock, NULL);
    return key;
}

void chassis_mac_key_free(struct chassis_mac_key *key)
{
    if (key != NULL) {
        EVP_MAC_CTX_free(key->context);
        pthread_mutex_destroy(&key->lock);
        OPENSSL_cleanse(key->secret, key->len);
        free(key);
    }
}

void chassis_mac_key_sign(struct chassis_mac_key *key, struct chassis_view message,
                          uint8_t ret_mac[CHASSIS_AUTH_MAC_LEN])
{
    size_t len = 0;
    /* Without a key, OpenSSL starts again under the one that it has. Before 3.0.3 it did nothing. */
    const uint8_t *secret = OpenSSL_version_num() < 0x30000030 ? key->secret : NULL;
    pthread_mutex_lock(&key->lock);
    bool done = EVP_MAC_init(key->context, secret, secret != NULL ? key->len : 0, NULL) == 1 &&
                EVP_MAC_update(key->context, message.data, message.len) == 1 &&
                EVP_MAC_final(key->context, ret_mac, &len, CHASSIS_AUTH_MAC_LEN) == 1;
    pthread_mutex_unlock(&key->lock);
    CHASSIS_ASSERT(done && len == CHASSIS_AUTH_MAC_LEN);
}
