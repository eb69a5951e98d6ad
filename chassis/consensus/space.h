/* Admission by free space: on the disk, and in the stores of all members.
 *
 * Every member must apply a committed entry, so space is checked before a command enters the log.
 * The store is measured periodically. An estimate for each later entry is added until a measurement
 * includes it. A command that might not fit waits for that measurement. It is refused only when the
 * store is known to be full.
 *
 * The disk follows its plan (space_plan.h). Garbage refuses no command: commands wait while a
 * checkpoint, the journal or the service's compaction makes room.
 *
 * Threads: the loop.
 */
#ifndef CHASSIS_CONSENSUS_SPACE_H
#define CHASSIS_CONSENSUS_SPACE_H

#include "consensus/space_plan.h"

struct chassis_journal_record;

enum { SPACE_WAIT_MS = 5000 }; /* the longest wait of a write for the room that garbage takes */

/* How much of what it keeps without need the leader's service should drop. */
enum chassis_compaction {
    CHASSIS_COMPACTION_USUAL,  /* as its settings say */
    CHASSIS_COMPACTION_EARLY,  /* all but the newest part: a voter's disk is low, or soon */
    CHASSIS_COMPACTION_URGENT, /* all, step by step: writes wait for it, or soon will */
};
enum chassis_compaction chassis_consensus_compaction(struct chassis_consensus *node);
/* While compaction is urgent, the leader calls `compact` several times a second. The service then
 * compacts with commands that are CHASSIS_FREES_NOW. It returns whether anything is left to drop, so
 * that other commands wait. NULL ends the calls. */
void chassis_consensus_set_compactor(struct chassis_consensus *node, bool (*compact)(void *data),
                                     void *data);

/* The size that the store cannot pass: raft.store_size, or half of the file system, which also
 * holds its checkpoint. It does not change while the node runs. */
uint64_t chassis_consensus_store_most(struct chassis_consensus *node);

/* The free space for lack of which the last checkpoint was not begun, or 0. */
uint64_t chassis_consensus_checkpoint_lacks(struct chassis_consensus *node);

/* ---- for the other parts ---- */

enum space_result {
    SPACE_ADMITTED,
    SPACE_WAITS,          /* for a measurement */
    SPACE_WAITS_FOR_ROOM, /* which garbage is giving back; compaction may pass it */
    SPACE_TIMED_OUT,      /* that wait has reached its limit */
    SPACE_REFUSED,
};
/* The free space above the low mark. */
uint64_t space_room(const struct chassis_consensus *n);
/* The plan for the last measurement and the node's present state. */
struct disk_plan space_plan(struct chassis_consensus *n);
/* On a worker: measures whether a checkpoint would leave `kept_bytes` free. */
int space_check_checkpoint(struct chassis_consensus *n, uint64_t kept_bytes,
                           uint64_t *ret_lacking_bytes, struct chassis_error *err);
/* Whether the disk is low, or the store has shrunk since the last checkpoint. A rebuild from that
 * checkpoint would need the store's former room, which other data may take. */
bool space_wants_checkpoint(const struct chassis_consensus *n);
/* `holds_entries` of that plan, after the entries that were appended since the measurement. */
bool space_holds_entries(struct chassis_consensus *n);
/* Whether garbage is about to give room back to this node, or on the leader to the stores. */
bool space_expects_room(struct chassis_consensus *n);
bool space_is_compaction(const struct chassis_consensus *n, struct chassis_view command);
void space_tick(struct chassis_consensus *n, uint64_t now);
void space_appended(struct chassis_consensus *n, size_t len);
/* On the leader: whether a command may enter the log. Adds its size to `batch_takes`. After
 * a wait, ask again in the next iteration. */
enum space_result space_admit(struct chassis_consensus *n, struct chassis_view command,
                              uint64_t *batch_takes, const char **ret_why);
/* Whether this node's disk has no room for this command. */
bool space_refuses_disk(const struct chassis_consensus *n, struct chassis_view command);
/* Whether these entries may use the journal's reserve. */
bool space_lends_reserve(struct chassis_consensus *n, const struct chassis_journal_record *entries,
                         unsigned count);
/* The free bytes that a compaction can count on at every other node. UINT64_MAX if all have room. */
uint64_t chassis_consensus_room_of_peers(struct chassis_consensus *node);
/* Whether the store must commit right after this entry. A transaction uses no page again that it has
 * freed, so the deletions that a late follower applies together could copy most of its store. */
bool space_stores_alone(const struct chassis_consensus *n,
                        const struct chassis_journal_record *entry);
/* The entries that a majority can store. If too few voters are connected, the disks are not the cause,
 * and it returns ACCEPTS_ALL. */
enum disk_accepts space_find_majority(const struct chassis_consensus *n);
bool space_full_voter_makes_room(const struct chassis_consensus *n);
/* Whether no majority stores any entry, and no room is being made. Proposals would wait in vain. */
bool space_blocks_entries(struct chassis_consensus *n);
/* Whether this node takes a command of its own callers, as far as its disk decides that. With
 * CHASSIS_UNAVAILABLE they should ask another node. */
int space_accept(struct chassis_consensus *n, struct chassis_view command, const char **ret_why);
/* On the leader: it has no room for this command, but is about to hand over to a node that has. */
bool space_defers(const struct chassis_consensus *n, struct chassis_view command);
/* The room that this node reports to its peers; the worst room of all members. */
enum chassis_room space_reported(const struct chassis_consensus *n);
enum chassis_room space_everywhere(const struct chassis_consensus *n);
/* The smallest raft.store_size that the limits allow. */
uint64_t space_store_least(const struct chassis_consensus *n);
/* The reverse: the largest command for a store of whole MiB. */
uint64_t space_command_most(uint64_t store_bytes);

#endif
