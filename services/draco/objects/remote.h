/* Reads a file that this instance lacks from the members that have it, piece by piece.
 *
 * Threads: any, one at a time. `done` runs on the loop.
 * Ownership: caller's memory. Fill the first part, zero the rest. The caller frees `piece`.
 */
#ifndef DRACO_OBJECTS_REMOTE_H
#define DRACO_OBJECTS_REMOTE_H

#include "draco/objects/link.h"

struct objects_remote {
    struct objects_file file;
    /* CHASSIS_NOT_FOUND: every voter has said that it lacks the file. Else CHASSIS_UNAVAILABLE. */
    void (*done)(int status, const char *text, void *data);
    void *data;
    struct chassis_buf piece; /* the result */
    /* Private. */
    uint64_t offset, end;
    struct objects_asker asker;
    struct chassis_task task;
    uint64_t tried[CHASSIS_CONSENSUS_NODES_MAX];
    unsigned n_tried;
    struct chassis_error failure; /* why a voter has not said */
};
/* The next piece between `offset` and `end`. If a member fails, another one is asked. */
void objects_remote_read(struct objects_remote *remote, uint64_t offset, uint64_t end);
/* The member that gave the last piece has a damaged copy, and is not asked again. */
void objects_remote_distrust(struct objects_remote *remote);

#endif
