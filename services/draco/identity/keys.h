/* The signing keys of an instance. A key NAME is the files NAME.secret and NAME.pem.
 *
 * Invariants: one key signs, all verify. Signing fails with CHASSIS_UNAVAILABLE while the instances
 * have no key in common.
 * Threads: any. Only `open` and `reload` read files. An RSA signature takes about a millisecond.
 */
#ifndef DRACO_IDENTITY_KEYS_H
#define DRACO_IDENTITY_KEYS_H

#include "auth/jwt.h"

enum {
    DRACO_KEYS_MAX = 16,
    DRACO_KEY_NAME_SIZE = 65, /* letters, digits, '-' and '_' */
    DRACO_MAC_SIZE = 44,
    DRACO_REPORT_KEY_SIZE = DRACO_KEY_NAME_SIZE + DRACO_MAC_SIZE,
};

struct draco_keys;
struct draco_mac {
    char key[DRACO_KEY_NAME_SIZE];
    char text[DRACO_MAC_SIZE]; /* HMAC-SHA-256 in base64url */
};

/* An instance that is `alone` creates a key if there is none, and always signs with its last one. */
int draco_keys_open(const char *directory, bool alone, struct draco_keys **ret_keys,
                    struct chassis_error *err);
void draco_keys_close(struct draco_keys *keys);
/* Follow the directory. A key that cannot be read stays as it was, and is the error. */
int draco_keys_reload(struct draco_keys *keys, struct chassis_error *err);
/* How often the files have been read. */
uint32_t draco_keys_loads(struct draco_keys *keys);
/* It changes when a key comes or goes, or another one signs. Cached signatures are stale then. */
uint32_t draco_keys_generation(struct draco_keys *keys);
/* The names in alphabetical order, each with a fingerprint of both files. Returns their number. */
size_t draco_keys_list(struct draco_keys *keys, struct draco_mac ret_list[DRACO_KEYS_MAX]);
/* Sign with this key from now on. "": with none. NULL: with the last one, as it is alone. */
void draco_keys_choose(struct draco_keys *keys, const char *name);

int draco_keys_mac(struct draco_keys *keys, struct chassis_view text, struct draco_mac *ret_mac,
                   struct chassis_error *err);
bool draco_keys_mac_valid(struct draco_keys *keys, struct chassis_view key,
                          struct chassis_view text, struct chassis_view mac);

int draco_keys_report_key(struct draco_keys *keys, struct chassis_view execution_id,
                          uint32_t attempt, char ret_key[DRACO_REPORT_KEY_SIZE],
                          struct chassis_error *err);
bool draco_keys_report_key_valid(struct draco_keys *keys, struct chassis_view execution_id,
                                 uint32_t attempt, struct chassis_view report_key);

/* Append the RSA signature (SHA-512, padded Base64) of `n` fields joined by '|'. */
int draco_keys_sign(struct draco_keys *keys, const char *const *fields, size_t n,
                    struct chassis_buf *out, struct chassis_error *err);

int draco_keys_sign_token(struct draco_keys *keys, struct chassis_view claims,
                          struct chassis_buf *out, struct chassis_error *err);
int draco_keys_verify_token(struct draco_keys *keys, const struct chassis_jwt *jwt,
                            const struct chassis_jwt_rules *rules, struct chassis_error *err);
/* Append the public keys as a JWKS. */
void draco_keys_print(struct draco_keys *keys, struct chassis_buf *out);

#endif
