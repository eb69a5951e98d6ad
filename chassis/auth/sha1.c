#include "auth/sha1.h"

#include <openssl/sha.h>

#include "base/assert.h"

void auth_sha1(struct chassis_view data, uint8_t ret_digest[AUTH_SHA1_BYTES])
{
    const uint8_t *digest = SHA1(data.data, data.len, ret_digest);
    CHASSIS_ASSERT(digest != NULL);
}
