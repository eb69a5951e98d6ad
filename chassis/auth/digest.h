/* SHA-256 of bytes that come in pieces.
 *
 * Threads: one at a time. Ownership: a digest is the caller's to free.
 */
#ifndef CHASSIS_AUTH_DIGEST_H
#define CHASSIS_AUTH_DIGEST_H

#include "auth/auth.h"

struct chassis_digest;

struct chassis_digest *chassis_digest_new(void);
void chassis_digest_free(struct chassis_digest *digest); /* NULL is fine */
void chassis_digest_add(struct chassis_digest *digest, struct chassis_view piece);
/* Nothing can be added afterwards. */
void chassis_digest_end(struct chassis_digest *digest, uint8_t ret_hash[CHASSIS_AUTH_MAC_LEN]);

/* Of a regular file with a key or a secret. Any other kind of file is refused without a wait. */
int chassis_auth_digest_file(const char *path, uint8_t ret_hash[CHASSIS_AUTH_MAC_LEN],
                             struct chassis_error *err);

#endif
