/* What a repair does with the data directory. It deletes nothing of a member's data.
 *
 *   DATA/repair            how far joining has come, whom to ask, and when the last repair was
 *   DATA/consensus/unfit   why a node that ran has given up its data
 *   DATA/data-lost         empty; made when a member found its data gone
 *   DATA/aside-repair-…/   what was moved aside
 *
 * Both files are small files (consensus/small_file.h) of format 1. A damaged one counts as absent.
 *
 *   repair = cluster id (block; empty = not begun) | former member u64 | learner u8 | address (block)
 *            | boot id (block) | monotonic ns u64 | wall ns i64 | count u8 | (name, address: blocks)…
 *   unfit  = cluster id (16) | lasting u8 | text
 *
 * Threads: any; blocking.
 */
#ifndef CHASSIS_RUNTIME_REPAIR_FILES_H
#define CHASSIS_RUNTIME_REPAIR_FILES_H

#include <limits.h>

#include <chassis/consensus.h>

#include "runtime/repair/rules.h"

#define REPAIR_STATE_FILE "repair"
#define REPAIR_LOSS_FILE  "data-lost"
enum { REPAIR_PEERS_MAX = 3 * CHASSIS_CONSENSUS_NODES_MAX };

struct repair_peer {
    char name[64], address[CHASSIS_CONSENSUS_ADDRESS_MAX];
};
struct repair_peers {
    unsigned n;
    struct repair_peer items[REPAIR_PEERS_MAX];
};
/* Does nothing if the pair is there, a text is too long or the address is no host and port, or the
 * list is full. */
void repair_peers_add(struct repair_peers *peers, const char *name, const char *address);

struct repair_state {
    char begun_in[JOIN_ID_SIZE];
    uint64_t former;                             /* 0 = there was none */
    bool learner;                                /* the new member is to stay one */
    char address[CHASSIS_CONSENSUS_ADDRESS_MAX]; /* of the new member */
    struct join_moment repaired;
    struct repair_peers peers;
};
void repair_state_read(const char *data, struct repair_state *ret_state);
int repair_state_write(const char *data, const struct repair_state *state,
                       struct chassis_error *err);

/* A mark that is not `lasting` holds for one start. That suits a cause which the node finds again,
 * and lets data that were put back start as usual. */
int repair_mark_unfit(const char *data, const uint8_t cluster_id[16], bool lasting, const char *why,
                      struct chassis_error *err);
/* True, with the reason, if the data of that cluster are marked. */
bool repair_take_mark(const char *data, const uint8_t cluster_id[16],
                      struct chassis_error *ret_why);

/* The folders with a member's data. `journal` is that of replicated streams, or NULL. */
struct repair_folders {
    const char *data, *journal;
};
/* Whether the folder holds anything that a node has written. */
bool repair_folder_is_used(const char *path);
uint64_t repair_bytes(const struct repair_folders *folders);
/* Whether their file systems have room for so much data, and a tenth more. */
bool repair_has_room(const struct repair_folders *folders, uint64_t bytes);
int repair_move_aside(const struct repair_folders *folders, char ret_path[PATH_MAX],
                      struct chassis_error *err);
/* The number of folders that repairs have moved aside, and one of them. */
unsigned repair_find_aside(const struct repair_folders *folders, char ret_path[PATH_MAX]);

/* True if `fstab` has a mount point above `path` that `mounts` lacks. Both are files as in fstab(5). */
bool repair_find_unmounted(const char *path, const char *fstab, const char *mounts,
                           char ret_mount_point[PATH_MAX]);

#endif
