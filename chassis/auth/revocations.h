/* The certificates that this process refuses, and its open connections that rest on a certificate.
 * The list is draft.certificates.v1.Revocations. Blueprint keeps it, and the runtime follows it.
 *
 * Invariants: a connection is checked and watched in one step, so no change of the list misses it.
 * A change shuts down the sockets of those that it revokes. Calls cost nothing.
 * Threads: any. Ownership: the list is the process's.
 */
#ifndef CHASSIS_AUTH_REVOCATIONS_H
#define CHASSIS_AUTH_REVOCATIONS_H

#include "auth/certificate_id.h"

enum { REVOCATIONS_BYTES_MAX = 512 << 10 };

/* A list as data. Empty bytes are an empty one. NULL if they are malformed. */
struct revocations;
struct revocations *revocations_parse(struct chassis_view encoded);
void revocations_free(struct revocations *list); /* NULL is fine */
bool revocations_cover(const struct revocations *list, const struct certificate_id *id);

/* Replaces the list of the process. CHASSIS_MALFORMED. */
int revocations_use(struct chassis_view encoded, struct chassis_error *err);
/* Of that list; 0 = there is none. */
uint64_t revocations_generation(void);
bool revocations_refuse(const struct certificate_id *id);

/* Appends an authority of a certificate's chain. False for a root, which is left out. */
bool revocation_add_intermediate(struct chassis_buf *intermediates,
                                 const struct certificate_id *id);

/* NULL if the certificate is refused, or the serial number of an intermediate.
 * Stop the watch before the socket is closed. */
struct revocation_watch;
struct revocation_watch *revocation_watch_start(const struct certificate_id *id,
                                                struct chassis_view intermediates, int fd);
void revocation_watch_stop(struct revocation_watch *watch); /* NULL is fine */

#endif
