/* The roles of the platform's own services, which are made when the rules are switched on.
 *
 * Threads: as the transaction.
 */
#ifndef BP_ACCESS_PLATFORM_H
#define BP_ACCESS_PLATFORM_H

#include "model.h"

/* Fills the permissions and bindings of `add`, in `arena`, with what `rules` lack for `add->mode`. A
 * role that exists keeps its permissions. `remove` gets the bindings that would lend such a role to
 * other services. CHASSIS_FAILED_PRECONDITION names a registered process of the platform that could
 * not enforce the rules, or could not register under them. */
int bp_access_platform_roles(struct chassis_txn *txn, const struct access_rules *rules,
                             struct chassis_arena *arena, struct access_rules *add,
                             struct access_rules *remove, struct chassis_error *err);

#endif
