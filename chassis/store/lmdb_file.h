/* Verifies the structure of an LMDB file before LMDB follows any of its pointers.
 *
 * The file is read, not mapped, so a short file or a bad sector is an error and no signal.
 * Both functions return LMDB's codes. Threads: the one that opens the store.
 */
#ifndef CHASSIS_STORE_LMDB_FILE_H
#define CHASSIS_STORE_LMDB_FILE_H

#include <lmdb.h>

/* Before mdb_env_open: the sizes in the two meta pages. A store without a file is sound. */
int chassis_lmdb_check_sizes(const char *directory);
/* Every page of the newest snapshot, for which `txn` is a write transaction without changes. Pages
 * must be sound, keys must ascend and match the counts, and no page may be in two places. */
int chassis_lmdb_check_file(MDB_txn *txn);

#endif
