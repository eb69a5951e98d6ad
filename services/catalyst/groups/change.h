/* A durable change of one consumer group. Operations are made of these steps, here or in a
 * handler.
 *
 *     begin ─▶ change work.group->consumer (model.h) ─▶ commit ─▶ it is durable: `done`
 *        └───▶ end ─▶ `done`
 *
 * Invariants: a group has one change at a time. `done` runs once.
 * Threads: the loop. Ownership: a change is freed after its `done`.
 */
#ifndef CAT_GROUPS_CHANGE_H
#define CAT_GROUPS_CHANGE_H

#include "catalyst/groups/internal.h"

struct cat_group_change {
    struct cat_work work;
    struct cat_commit commit; /* private from here on */
    struct chassis_buf row;
    cat_done_cb done;
    void *data;
};

/* NULL if the group is missing or being changed: `done` has run with the error. */
struct cat_group_change *cat_group_change_begin(struct cat_groups *groups,
                                                struct chassis_view stream,
                                                struct chassis_view name, cat_done_cb done,
                                                void *data);
/* Deliveries follow the changed consumer state at once, and it is saved. The group must be live. */
void cat_group_change_commit(struct cat_group_change *change);
/* Runs `done` now. */
void cat_group_change_end(struct cat_group_change *change, int status,
                          const struct chassis_error *err);

#endif
