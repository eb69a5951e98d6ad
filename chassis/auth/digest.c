#include "auth/digest.h"

#include <openssl/evp.h>

#include "auth/internal.h"
#include "base/assert.h"

struct chassis_digest *chassis_digest_new(void)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    int done = context != NULL ? EVP_DigestInit_ex(context, EVP_sha256(), NULL) : 0;
    CHASSIS_ASSERT(done == 1);
    return (struct chassis_digest *)context;
}

void chassis_digest_free(struct chassis_digest *digest)
{
    EVP_MD_CTX_free((EVP_MD_CTX *)digest);
}

void chassis_digest_add(struct chassis_digest *digest, struct chassis_view piece)
{
    int done = EVP_DigestUpdate((EVP_MD_CTX *)digest, piece.data, piece.len);
    CHASSIS_ASSERT(done == 1);
}

void chassis_digest_end(struct chassis_digest *digest, uint8_t ret_hash[CHASSIS_AUTH_MAC_LEN])
{
    int done = EVP_DigestFinal_ex((EVP_MD_CTX *)digest, ret_hash, NULL);
    CHASSIS_ASSERT(done == 1);
}

int chassis_auth_digest_file(const char *path, uint8_t ret_hash[CHASSIS_AUTH_MAC_LEN],
                             struct chassis_error *err)
{
    struct chassis_buf bytes = {0};
    int rc = chassis_auth_file_read(path, 0, &bytes, err);
    if (rc == 0) {
        chassis_auth_sha256(chassis_buf_view(&bytes), ret_hash);
        chassis_auth_wipe(&bytes);
    }
    return rc;
}
