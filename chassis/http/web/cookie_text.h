/* Cookies as text (RFC 6265 and its revision, 6265bis), and their signatures.
 *
 * Threads: any; no state.
 */
#ifndef CHASSIS_HTTP_WEB_COOKIE_TEXT_H
#define CHASSIS_HTTP_WEB_COOKIE_TEXT_H

#include <chassis/web.h>

#include "auth/auth.h"

/* Constant after the boot. */
struct chassis_cookie_key {
    uint8_t keys[2][CHASSIS_AUTH_MAC_LEN]; /* the first signs, and all verify */
    size_t n_keys;
};
/* Derives a key that serves nothing but cookies. Refuses a secret that is too short. */
int cookie_add_key(struct chassis_cookie_key *key, struct chassis_view secret,
                   struct chassis_error *err);

/* Finds the next cookie with this name in `*header`, which is advanced past it. */
bool cookie_find_next(struct chassis_view *header, const char *name,
                      struct chassis_view *ret_value);
/* Appends a value as it travels. */
void cookie_encode_value(const char *text, struct chassis_buf *out);
/* The reverse. A value with %00 stays as it is, because its text would be cut short. */
const char *cookie_decode_value(struct chassis_view value, struct chassis_arena *arena);

/* Appends expiry and signature to the encoded `value`. */
void cookie_sign(const struct chassis_cookie_key *key, const char *name, uint64_t expiry_s,
                 struct chassis_buf *value);
/* Finds the encoded value in one that is signed. False if it is not valid at `now_s`. */
bool cookie_verify(const struct chassis_cookie_key *key, const char *name, uint64_t now_s,
                   struct chassis_view signed_value, struct chassis_view *ret_value);

/* Appends the value of a Set-Cookie, or says why browsers would ignore it. The encoded `value` takes
 * the place of the cookie's own. NULL removes the cookie. */
int cookie_format(const struct chassis_cookie *cookie, const struct chassis_buf *value,
                  struct chassis_buf *out, struct chassis_error *err);

#endif
