/* Entries that carry records of journal streams (journal/raft_log.h). For the module `streams`.
 *
 * Such an entry is made on the leader's loop. It is never forwarded or submitted again, and has no
 * request id. The state machine gets its operations without the body, as the command.
 *
 * Threads: the loop, unless marked otherwise.
 */
#ifndef CHASSIS_CONSENSUS_RECORDS_H
#define CHASSIS_CONSENSUS_RECORDS_H

#include "consensus/options.h"
#include "consensus/records_options.h"

enum { CHASSIS_RECORDS_PREFIX = 15 }; /* the envelope before the operations */

/* From the open on. */
struct chassis_journal *chassis_consensus_journal(struct chassis_consensus *node);
/* The operations of an entry of the log, with its body if it was read whole. Empty for others. */
struct chassis_view chassis_consensus_operations(const struct chassis_journal_record *entry);
/* Makes `iterate` run at the end of this iteration of the loop. */
void chassis_consensus_wake(struct chassis_consensus *node);

/* Whether the disks have room for more records. CHASSIS_NO_SPACE, or CHASSIS_UNAVAILABLE if this node
 * is about to hand over to one that has. */
int chassis_consensus_admit(struct chassis_consensus *node, bool urgent, struct chassis_error *err);
/* After CHASSIS_NO_SPACE: whether the disks that lack room are making some. */
bool chassis_consensus_reclaims_room(struct chassis_consensus *node);
/* Whether an entry waits for disks that cannot take it and make no room. No trim passes that entry. */
bool chassis_consensus_is_blocked(const struct chassis_consensus *node);
/* Names the disks that lack room. The text is valid until the next call into the node. */
const char *chassis_consensus_explain_refusal(struct chassis_consensus *node);
/* Whether most of the reserve is free, here and on a majority. */
bool chassis_consensus_has_reserve(struct chassis_consensus *node);
/* False while a write is under way: the entry can grow meanwhile. */
bool chassis_consensus_may_append(struct chassis_consensus *node);
/* Inside `iterate`. `entry` has CHASSIS_RECORDS_PREFIX free bytes, then operations and body. It is
 * copied. CHASSIS_NOT_LEADER. */
int chassis_consensus_append(struct chassis_consensus *node, struct chassis_buf *entry,
                             uint64_t *ret_index);

/* Sends a request for missing records, or an answer. False if the member cannot be reached. */
bool chassis_consensus_send_range(struct chassis_consensus *node, uint64_t member, bool answer,
                                  uint64_t sequence, struct chassis_view body);

/* ---- for the other parts; each does nothing unless the options have `records` ---- */

/* Completes the options of the journal. Call it when the store is at the checkpoint. */
void records_journal_options(struct chassis_consensus *n, struct chassis_journal_options *options);
void records_restored(struct chassis_consensus *n);
void records_iterate(struct chassis_consensus *n);
struct frame_message;
void records_receive_range(struct chassis_consensus *n, uint64_t peer,
                           const struct frame_message *message);
/* Whether a transfer of leadership may start. */
bool records_released(struct chassis_consensus *n);
/* Whether a checkpoint would now cover damaged entries, or shorten the log for a new member. */
bool records_need_checkpoint(struct chassis_consensus *n);
/* How many entries to keep behind the checkpoint. */
uint64_t records_trailing(struct chassis_consensus *n, uint64_t checkpoint_index);

#endif
