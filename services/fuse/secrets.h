/* The TLS files of one secret. Files that cannot be used are no error: they are tried again, so that
 * one site does not keep the others from being served. A certificate that is out of date is used,
 * because this machine's clock may be the wrong one.
 *
 * Invariants: valid contents stay until other valid contents replace them (auth/identity.h).
 * Threads: one at a time. Ownership: caller's memory; the paths are borrowed. */
#ifndef FUSE_SECRETS_H
#define FUSE_SECRETS_H

#include "auth/identity.h"

struct fuse_secret {
    const char *certificate, *key, *ca;     /* paths; NULL = none */
    struct chassis_auth_identity *identity; /* NULL until the files could be used */
    const struct chassis_auth_tls *tls;     /* the content in use; NULL = none */
    struct chassis_error failure;           /* why there is no identity */
    struct chassis_auth_watch watch;
    bool watched;
};

/* Reads the files, unless that has succeeded before. False if they cannot be used. */
bool fuse_secret_open(struct fuse_secret *secret);
/* Takes the newest content. Returns the former one, which the caller must unref. */
const struct chassis_auth_tls *fuse_secret_update(struct fuse_secret *secret);
/* Does nothing while there is no identity, or if it is watched already. */
void fuse_secret_watch(struct fuse_secret *secret, void (*changed)(void *data), void *data);
void fuse_secret_unwatch(struct fuse_secret *secret);
/* Why clients cannot use the secret; NULL if they can. */
const char *fuse_secret_problem(const struct fuse_secret *secret, int64_t now_s);
/* Both have a `ca`. False also if that is not known, because files cannot be used. */
bool fuse_secret_same_authority(const struct fuse_secret *a, const struct fuse_secret *b);
void fuse_secret_close(struct fuse_secret *secret);

#endif
