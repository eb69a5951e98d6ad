/* Room for what is admitted: on the disk, and in the stores of all members.
 *
 * An entry that is committed must be applied by everybody, so room is made sure of before a command
 * gets into the log. The store is measured now and then; what was admitted since is added, entry by
 * entry, until a measurement contains it. A command that may not fit waits for such a measurement: it
 * is refused only when the store is known to be full.
 */
#ifndef CHASSIS_CONSENSUS_SPACE_H
#define CHASSIS_CONSENSUS_SPACE_H

#include <chassis/consensus.h>

enum space_result { SPACE_ADMITTED, SPACE_WAITS, SPACE_REFUSED };
/* Whether the file system is too small for the standard reserve. */
bool space_small_disk(uint64_t tenth_bytes);
void space_tick(struct chassis_consensus *n, uint64_t now);
void space_appended(struct chassis_consensus *n, size_t len);
/* On the leader: whether a command may get into the log; its room is added to that of the batch
 * before it. One that waits is asked for again when more is applied. */
enum space_result space_admit(struct chassis_consensus *n, struct chassis_view command,
                              uint64_t *batch_takes, const char **ret_why);
/* NULL, or why this node does not take this command. */
const char *space_refuses_disk(const struct chassis_consensus *n, struct chassis_view command);
/* What the other members are told of this node's store; the least of all. */
enum chassis_room space_reported(const struct chassis_consensus *n);
enum chassis_room space_everywhere(const struct chassis_consensus *n);
/* Of raft.store_size: the least that the limits need. */
uint64_t space_store_least(const struct chassis_consensus *n);
/* The reverse: the largest command for a store of whole MiB. */
uint64_t space_command_most(uint64_t store_bytes);

#endif
