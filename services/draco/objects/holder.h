/* What a member does on its disk for the questions of one link. Threads: one at a time; it blocks. */
#ifndef DRACO_OBJECTS_HOLDER_H
#define DRACO_OBJECTS_HOLDER_H

#include "draco/objects/link.h"

/* Zeroed at first. */
struct objects_holder {
    struct objects_partial partial;
    char uuid[CHASSIS_UUID_SIZE]; /* of that file */
};
/* Both are encoded. */
void objects_holder_answer(struct objects_holder *holder, struct chassis_view question,
                           struct chassis_buf *ret_answer);
void objects_holder_fini(struct objects_holder *holder);

#endif
