/* A process's certificate, key and trusted CAs. The files are reloaded when they change.
 *
 * Users of the same files share one identity. The thread `certs` exists while any identity does,
 * and polls every CHASSIS_AUTH_LOOK_MS. Changed files are read once two polls agree: one to two
 * intervals after the last write. They must be complete, and key and certificate must match and be
 * valid now. Otherwise the old content stays. The refusal is logged and shown in the metrics, and
 * every poll tries again.
 *
 *     chassis_certificate_not_after_seconds{file}        expiry of the certificate in use
 *     chassis_certificate_refused{file}                  1 while the files are refused
 *     chassis_certificate_reloads_total{file,result}     taken, refused
 *
 * Invariants: an open identity always has content, which is valid but for its dates. Content is
 * immutable. Newer content has a larger generation, across the whole process.
 * Threads: any. A watch is called on `certs`, never after its stop has returned. Do not stop a
 * watch or close an identity inside `changed`, or while holding a lock that `changed` takes.
 * Ownership: open and close are counted, as are ref and unref of a content.
 */
#ifndef CHASSIS_AUTH_IDENTITY_H
#define CHASSIS_AUTH_IDENTITY_H

#include <stdint.h>

#include <chassis/buf.h>
#include <chassis/error.h>

#include "base/list.h"

enum { CHASSIS_AUTH_LOOK_MS = 2000 };

struct chassis_auth_tls {
    struct chassis_buf ca, certificate, key; /* PEM; empty = not given */
    int64_t begins_s, ends_s;                /* of the certificate, since the epoch; 0 without */
    int64_t ca_begins_s, ca_ends_s;          /* the earliest and the latest of the CAs; 0 without */
    int64_t read_s;                          /* when the files were read */
    uint64_t generation;
};

struct chassis_auth_identity;

/* Paths may be NULL (none); certificate and key go together. Fails if the files are invalid, unless
 * the same identity is already open. */
int chassis_auth_identity_open(const char *ca, const char *certificate, const char *key,
                               struct chassis_auth_identity **ret_identity,
                               struct chassis_error *err);
/* The same for a service's own files, whose certificates may be outside their periods of validity:
 * the clock may be wrong, and the service may have work that needs no TLS. */
int chassis_auth_identity_open_own(const char *ca, const char *certificate, const char *key,
                                   struct chassis_auth_identity **ret_identity,
                                   struct chassis_error *err);
void chassis_auth_identity_close(struct chassis_auth_identity *identity); /* NULL is fine */

/* The current content. It stays valid until unref, even if the identity is closed. */
const struct chassis_auth_tls *chassis_auth_identity_ref(struct chassis_auth_identity *identity);
const struct chassis_auth_tls *
chassis_auth_tls_ref(const struct chassis_auth_tls *tls);             /* one more */
void chassis_auth_identity_unref(const struct chassis_auth_tls *tls); /* NULL is fine */

struct chassis_auth_watch {
    void (*changed)(void *data); /* new content; must be short and must not block */
    void *data;
    struct chassis_list link;
};
void chassis_auth_watch_start(struct chassis_auth_identity *identity,
                              struct chassis_auth_watch *watch);
void chassis_auth_watch_stop(struct chassis_auth_watch *watch);

#endif
