/* Checks the identity, the members, the term and the newest checkpoint of a stopped node.
 * Threads: any; blocking. */
#ifndef CHASSIS_CONSENSUS_VERIFY_H
#define CHASSIS_CONSENSUS_VERIFY_H

#include "os/disk.h"

/* `fault` gets the text of each fault. */
void chassis_consensus_verify(struct chassis_disk *disk, const char *directory, unsigned n_sealed,
                              void (*fault)(const char *text, void *data), void *data);

#endif
