/* What a node says about a full disk or store: the facts, how data are deleted, and one page.
 *
 * Threads: the loop. Ownership: a returned text is valid until the next call.
 */
#ifndef CHASSIS_CONSENSUS_SPACE_TEXT_H
#define CHASSIS_CONSENSUS_SPACE_TEXT_H

#include <chassis/consensus.h>

/* Sets the command with which an operator deletes data of this service. It is borrowed. */
void chassis_consensus_set_deletion(struct chassis_consensus *node, const char *command);

/* Appends the facts of a low disk to the text of a health check. Live are the store, or the records
 * of replicated streams. Dead are the log, or the removed records. */
void chassis_consensus_describe_disk(struct chassis_consensus *node, struct chassis_buf *out);
/* If the disks of other voters keep a majority from storing writes, appends that and returns true. */
bool chassis_consensus_describe_majority(struct chassis_consensus *node, struct chassis_buf *out);

/* ---- for the other parts ---- */

/* Why the disks refuse a command. For replicated streams, the service adds the way out. */
const char *space_explain_refusal(struct chassis_consensus *n);
/* Why this node's store, or that of another, refuses a command. */
const char *space_explain_full_store(struct chassis_consensus *n, bool is_own);

#endif
