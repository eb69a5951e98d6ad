/* What a source leaves out, so that queries can warn of it.
 *
 * Threads: any. Ownership: results lie in the arena, which has no limit.
 */
#ifndef DRASI_MACHINE_OMISSIONS_H
#define DRASI_MACHINE_OMISSIONS_H

#include "drasi/indexes/records.h"

/* What ends the omissions of a source Debezium. */
#define DRS_LACKS_REMEDY                                                                           \
    "let Debezium take a whole snapshot by starting its connector once with snapshot.mode=always"

/* Adds a copy to a list of drs_omission. False if the list says it already. */
bool drs_omissions_add(struct record_list *list, struct drs_omission omission,
                       struct chassis_arena *arena);
/* Replaces the list by one without the omissions of a label. False if it has none. */
bool drs_omissions_remove(struct record_list *list, struct chassis_view label,
                          struct chassis_arena *arena);
/* If the node is too large, makes its largest value null and names it. Else false. */
bool drs_omit_largest(struct drs_element *node, struct chassis_arena *arena,
                      struct drs_omission *ret_omission);

#endif
