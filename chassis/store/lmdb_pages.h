/* Counts the free pages of an LMDB file. It returns LMDB's codes.
 *
 * Threads: the transaction's.
 */
#ifndef CHASSIS_STORE_LMDB_PAGES_H
#define CHASSIS_STORE_LMDB_PAGES_H

#include <lmdb.h>
#include <stdint.h>

int chassis_lmdb_count_free_pages(MDB_env *env, MDB_txn *txn, uint64_t *ret_pages);

#endif
