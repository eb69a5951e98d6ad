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

/* The label of an omission which says that a snapshot of Debezium has removed rows while the property
 * `snapshots` was unset. It is one NUL, which no table's name has. So only a load ends it. */
#define DRS_REMOVAL_LABEL chassis_view("", 1)
#define DRS_REMOVAL_WORDS "a snapshot has removed the rows of "
#define DRS_REMOVAL_ADVICE                                                                         \
    " that it lacks. If it had a filter, set 'snapshots' to partial and load the source; else "    \
    "set it to whole"

static inline bool drs_is_removal(const struct drs_omission *omission)
{
    return chassis_view_eq(omission->label, DRS_REMOVAL_LABEL);
}

/* The label of an omission which says that a table of MySQL has a cascading foreign key. Its property
 * is the table's label, or empty for all tables. Only a load ends it. */
#define DRS_CASCADE_LABEL chassis_view("\0c", 2)
#define DRS_CASCADE_ADVICE                                                                         \
    "MySQL logs the rows that a foreign key changes only from 9.6 on, and not with "               \
    "innodb_native_foreign_keys. If this server logs them, set 'cascadesLogged'; else use the "    \
    "source MySQL"

static inline bool drs_is_cascade(const struct drs_omission *omission)
{
    return chassis_view_eq(omission->label, DRS_CASCADE_LABEL);
}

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
