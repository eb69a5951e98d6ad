/* Signing without Blueprint. Each machine has a copy of the records in which Blueprint keeps the
 * authority and the revocations. The key is encrypted, and Blueprint's cluster secret opens it.
 *
 * Invariants: what is signed here lasts a week. It is good only for reaching Blueprint, which
 * decides whether the machine gets a lasting certificate. Its generation is at most that of the
 * copy's list, so every later revocation of the machine's name covers it.
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_AUTHORITY_H
#define DCTL_MACHINE_AUTHORITY_H

#include "auth/authority.h"
#include "draft/certificates/v1/certificates.chassis.h"
#include "member.h"

#define MACHINE_AUTHORITY MACHINE_ETC "/authority"

struct machine_authority {
    const char *certificate, *key; /* PEM */
    bool extended;                 /* the certificate lasts longer than Blueprint's */
    const Draft__Certificates__V1__Revocations *revocations; /* NULL = none */
};

/* Asks the present client. Replaces `file` by the record, or removes it if Blueprint signs nothing. */
int machine_authority_copy(struct dctl *d, const char *file, struct chassis_error *err);
/* Opens a copy. An authority that dctl has made is extended in its last two years.
 * CHASSIS_NOT_FOUND without the file. */
int machine_authority_load(struct dctl *d, const char *file, const char *secret_file,
                           struct machine_authority *ret_authority, struct chassis_error *err);
/* The same for the record that the present client reads. It needs no operator. */
int machine_authority_fetch(struct dctl *d, const char *secret_file,
                            struct machine_authority *ret_authority, struct chassis_error *err);

/* A new key and its certificate, with `ca` as the trusted authorities. The certificate has the names
 * and the serial number of the one in `file`, so it is revoked if that one is. It is also valid
 * whenever that one is: this machine's clock may be wrong. */
int machine_authority_prolong(struct dctl *d, const struct machine_authority *a, const char *ca,
                              const char *file, struct machine_tls *ret_tls,
                              struct chassis_error *err);
/* The same with the names of a machine, and a new serial number. */
int machine_authority_certify(struct dctl *d, const struct machine_authority *a, const char *ca,
                              const struct machine *m, struct machine_tls *ret_tls,
                              struct chassis_error *err);
/* The trusted authorities `ca`, with `newer` in place of an earlier certificate of the same key. */
const char *machine_ca_updated(struct dctl *d, const char *ca, const char *newer);

#endif
