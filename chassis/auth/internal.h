/* What the files of this module share.
 *
 * Threads: none of its own.
 */
#ifndef CHASSIS_AUTH_INTERNAL_H
#define CHASSIS_AUTH_INTERNAL_H

#include <sys/types.h>

#include "auth/auth.h"
#include "auth/identity.h"

enum { CHASSIS_AUTH_FILE_MAX = 1 << 20 /* bytes of a key, certificate or secret file */ };

/* Forbidden bits of a secret's mode. Its group may read it: that is how Kubernetes (fsGroup) and
 * systemd (an ACL) give it to a service's user. Kubernetes also lets the group write every file of a
 * data directory. */
enum { AUTH_FORBIDDEN_GIVEN = 027, AUTH_FORBIDDEN_OWN = 007 /* may be in the data directory */ };

/* Reads a regular file. If its mode has a bit of `forbidden_mode`, fails and names the remedy. */
int chassis_auth_file_read(const char *path, mode_t forbidden_mode, struct chassis_buf *ret_text,
                           struct chassis_error *err);
/* The same for a text file. The result is UTF-8 with Unix line ends and no byte-order mark. */
int chassis_auth_text_read(const char *path, mode_t forbidden_mode, struct chassis_buf *ret_text,
                           struct chassis_error *err);
/* Atomically creates and syncs a file with mode 0600. -EEXIST if the file exists. */
int chassis_auth_file_create(const char *path, struct chassis_view text, struct chassis_error *err);
/* Overwrites the buffer's memory, then frees it. */
void chassis_auth_wipe(struct chassis_buf *buf);

/* Reads the given files (NULL = none) and validates them: they are complete, key and certificate
 * match and are not weak. The error names the file. */
struct chassis_auth_tls_paths {
    const char *ca, *certificate, *key;
};
enum chassis_auth_dates { CHASSIS_AUTH_VALID_NOW, CHASSIS_AUTH_ANY_DATES };
int chassis_auth_tls_load(const struct chassis_auth_tls_paths *paths, enum chassis_auth_dates dates,
                          struct chassis_auth_tls *ret_tls, struct chassis_error *err);
void chassis_auth_tls_fini(struct chassis_auth_tls *tls); /* wipes the key */
/* "2026-11-22 15:04 UTC" */
void chassis_auth_date_text(int64_t time_s, char out[32]);
/* Sets the polling interval of identities. For tests. */
void chassis_auth_look_every_ms(unsigned ms);

/* Ed25519 (RFC 8032). */
void chassis_auth_sign(const struct chassis_auth_key *key, struct chassis_view message,
                       uint8_t ret_signature[CHASSIS_AUTH_SIGNATURE_LEN]);
bool chassis_auth_verify(const uint8_t public_key[CHASSIS_AUTH_PUBLIC_KEY_LEN],
                         struct chassis_view message,
                         const uint8_t signature[CHASSIS_AUTH_SIGNATURE_LEN]);
/* From 32 raw bytes, for test vectors. */
struct chassis_auth_key *chassis_auth_key_from_seed(const uint8_t seed[32]);

#endif
