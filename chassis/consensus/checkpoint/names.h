/* The names of checkpoint files. Threads: blocking. */
#ifndef CHASSIS_CONSENSUS_CHECKPOINT_NAMES_H
#define CHASSIS_CONSENSUS_CHECKPOINT_NAMES_H

#include "os/disk.h"

/* directory/checkpoint-<index>.ckpt */
void checkpoint_path(const char *directory, uint64_t index, char out[512]);
/* Index of the newest one by name, 0 if none; `remove_older` deletes the others and leftovers. */
int checkpoint_newest(struct chassis_disk *disk, const char *directory, bool remove_older,
                      uint64_t *ret_index, struct chassis_error *err);

#endif
