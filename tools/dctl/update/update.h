/* An update: the signed file that names the deployments of one environment.
 * docs/reference/updates.md has the format.
 *
 * Invariants: of a file that is read with keys, only the first and the last line are parsed before
 * the signature is verified.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_UPDATE_UPDATE_H
#define DCTL_UPDATE_UPDATE_H

#include "auth/signature.h"
#include "deployment/deployment.h"
#include "release/release.h"

#define UPDATE_FILE       "update"                  /* its name in a published folder */
#define UPDATE_NUMBER_MAX ((UINT64_C(1) << 53) - 1) /* every reader of JSON can hold it */

enum { UPDATE_BYTES_MAX = 4 << 20, UPDATE_SERVICES_MAX = 64, UPDATE_KEYS_MAX = 4 };

struct update {
    const char *environment;
    uint64_t number;
    deploy_deployment *deployments[UPDATE_SERVICES_MAX]; /* in the order of their trials */
    size_t n_deployments;
    const char *text;   /* of a file that was read: all of it, with Unix line ends */
    const char *digest; /* of its signed part */
};

/* The text of the file. NULL after an error. */
const char *update_sign(struct dctl *d, const struct update *update,
                        const struct chassis_auth_key *key, struct chassis_error *err);
/* CHASSIS_UNAUTHENTICATED unless one of the keys has signed it. CHASSIS_MALFORMED,
 * CHASSIS_BAD_VERSION. */
int update_read(struct dctl *d, struct chassis_view file, const struct signature_key *keys,
                size_t n_keys, struct update *ret_update, struct chassis_error *err);
/* For the publisher's own earlier file, which another key may have signed. */
int update_read_unverified(struct dctl *d, struct chassis_view file, struct update *ret_update,
                           struct chassis_error *err);

/* NULL if the update lacks the service. */
const deploy_deployment *update_find(const struct update *update, const char *service);
/* Whether a deployment needs the blob whose digest `name` begins with. */
bool update_has_blob(const struct update *update, const char *name);

static inline struct release_blob update_blob(const deploy_blob *blob)
{
    return (struct release_blob){blob->digest, blob->size};
}

#endif
