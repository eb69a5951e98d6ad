#include "secrets.h"

#include <string.h>

bool fuse_secret_open(struct fuse_secret *secret)
{
    if (secret->identity != NULL) {
        return true;
    }
    chassis_error_clear(&secret->failure);
    return chassis_auth_identity_open_own(secret->ca, secret->certificate, secret->key,
                                          &secret->identity, &secret->failure) == 0;
}

const struct chassis_auth_tls *fuse_secret_update(struct fuse_secret *secret)
{
    const struct chassis_auth_tls *former = secret->tls;
    secret->tls = secret->identity != NULL ? chassis_auth_identity_ref(secret->identity) : NULL;
    return former;
}

void fuse_secret_watch(struct fuse_secret *secret, void (*changed)(void *data), void *data)
{
    if (secret->identity != NULL && !secret->watched) {
        secret->watched = true;
        secret->watch = (struct chassis_auth_watch){.changed = changed, .data = data};
        chassis_auth_watch_start(secret->identity, &secret->watch);
    }
}

void fuse_secret_unwatch(struct fuse_secret *secret)
{
    if (secret->watched) {
        secret->watched = false;
        chassis_auth_watch_stop(&secret->watch);
    }
}

const char *fuse_secret_problem(const struct fuse_secret *secret, int64_t now_s)
{
    const struct chassis_auth_tls *tls = secret->tls;
    if (secret->identity == NULL) {
        return chassis_error_text(&secret->failure);
    }
    if (tls == NULL) { /* opened, and about to be taken */
        return "its files are being read";
    }
    if (tls->ends_s <= now_s) {
        return "its certificate has expired";
    }
    if (tls->begins_s > now_s) {
        return "its certificate is not valid yet: check the clock";
    }
    return tls->ca.len != 0 && tls->ca_ends_s <= now_s ? "its authorities have expired" : NULL;
}

bool fuse_secret_same_authority(const struct fuse_secret *a, const struct fuse_secret *b)
{
    return strcmp(a->ca, b->ca) == 0 ||
           (a->tls != NULL && b->tls != NULL &&
            chassis_view_eq(chassis_buf_view(&a->tls->ca), chassis_buf_view(&b->tls->ca)));
}

void fuse_secret_close(struct fuse_secret *secret)
{
    chassis_auth_identity_unref(secret->tls);
    chassis_auth_identity_close(secret->identity);
}
