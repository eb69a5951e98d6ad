/* Checks the identity, the members, the term and the newest checkpoint of a stopped node.
 * Threads: any; blocking. */
#ifndef CHASSIS_CONSENSUS_VERIFY_H
#define CHASSIS_CONSENSUS_VERIFY_H

#include <chassis/error.h>

#include "os/disk.h"

/* `fault` gets the text of each fault. */
void chassis_consensus_verify(struct chassis_disk *disk, const char *directory, unsigned n_sealed,
                              void (*fault)(const char *text, void *data), void *data);
/* Fails with CHASSIS_CORRUPT if the file `secret` is not the secret of the node in `directory`.
 * Succeeds if there is no sound identity to compare it with. */
int chassis_consensus_verify_secret(struct chassis_disk *disk, const char *directory,
                                    const char *secret, struct chassis_error *err);

#endif
