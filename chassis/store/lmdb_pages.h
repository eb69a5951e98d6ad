/* Counts the free pages of an LMDB file, and gives their room back to the file system. It returns LMDB's codes.
 *
 * Threads: the transaction's.
 */
#ifndef CHASSIS_STORE_LMDB_PAGES_H
#define CHASSIS_STORE_LMDB_PAGES_H

#include <lmdb.h>
#include <stdint.h>

int chassis_lmdb_count_free_pages(MDB_env *env, MDB_txn *txn, uint64_t *ret_pages);
/* Punches holes where free pages still take room, in at most `runs_max` runs of pages. No write
 * transaction may be open. Returns EAGAIN if runs are left. */
int chassis_lmdb_punch_free_pages(MDB_env *env, MDB_txn *txn, unsigned runs_max);

#endif
