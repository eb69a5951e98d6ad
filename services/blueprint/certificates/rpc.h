/* CertificateService: the platform's authority, kept as one record with its key encrypted.
 *
 * Threads: handlers run on workers.
 */
#ifndef BP_CERTIFICATES_RPC_H
#define BP_CERTIFICATES_RPC_H

#include "replica/service.h"

/* Also makes the record's type known to JSON. */
void bp_certificates_setup(struct chassis *c, struct replica *replica);

#endif
