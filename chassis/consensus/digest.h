/* Proposals whose request id belongs to one request.
 *
 * The command cannot tell a repeated request from another one with the same id, because it may hold
 * a time or a random number. So the proposer passes a digest of the request, which is remembered
 * with the id.
 *
 * Threads: any.
 */
#ifndef CHASSIS_CONSENSUS_DIGEST_H
#define CHASSIS_CONSENSUS_DIGEST_H

#include <chassis/consensus.h>

/* As chassis_consensus_propose. If the request id is remembered with another digest, the command is
 * not applied, and the status is CHASSIS_INVALID_ARGUMENT. The digest 0 matches every other, and is
 * that of all commands below cluster level 4. */
void chassis_consensus_propose_with_digest(struct chassis_consensus *node,
                                           struct chassis_proposal *proposal, uint32_t digest);

#endif
