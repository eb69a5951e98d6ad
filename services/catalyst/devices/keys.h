/* Keys and tokens of devices. They are derived from one secret and never stored.
 *
 *     identity  NAME "/" GENERATION
 *     key       HMAC-SHA-256(secret, "draft-device-v1\n" NAME "\n" GENERATION)
 *     token     identity "." base64url(HMAC-SHA-256(key, "draft-device-token-v1"))
 *
 * Threads: any.
 */
#ifndef CAT_DEVICES_KEYS_H
#define CAT_DEVICES_KEYS_H

#include <chassis/buf.h>

enum { CAT_DEVICE_NAME_MAX = 64, CAT_DEVICE_KEY_LEN = 32 };

struct cat_identity {
    char name[CAT_DEVICE_NAME_MAX + 1];
    uint32_t generation;
};

bool cat_device_name_valid(const char *name);
bool cat_identity_parse(struct chassis_view text, struct cat_identity *ret_identity);
void cat_identity_key(struct chassis_view secret, const struct cat_identity *identity,
                      uint8_t ret_key[CAT_DEVICE_KEY_LEN]);
/* Appends to `out`. */
void cat_identity_token(struct chassis_view secret, const struct cat_identity *identity,
                        struct chassis_buf *out);
/* True if the token was made with this secret. */
bool cat_identity_of_token(struct chassis_view secret, const char *token,
                           struct cat_identity *ret_identity);

#endif
