#include "store/lmdb_pages.h"

#include <stdio.h>
#include <string.h>

/* A line of LMDB's table of readers: process, thread, and the transaction it sees ("-" = none). */
static int see_reader(const char *line, void *data)
{
    size_t *oldest = data, seen;
    if (sscanf(line, "%*d %*x %zu", &seen) == 1 && seen < *oldest) {
        *oldest = seen;
    }
    return 0;
}

/* LMDB's database 0 lists free pages as {count, pages…}, keyed by the transaction that freed them.
 * Pages freed after the oldest reader's snapshot are still in use. */
int chassis_lmdb_count_free_pages(MDB_env *env, MDB_txn *txn, uint64_t *ret_pages)
{
    size_t oldest = mdb_txn_id(txn);
    int readers = mdb_reader_list(env, see_reader, &oldest);
    if (readers < 0) {
        return readers;
    }
    MDB_cursor *cursor;
    int rc = mdb_cursor_open(txn, 0, &cursor);
    if (rc != 0) {
        return rc;
    }
    uint64_t pages = 0;
    MDB_val k, v;
    while ((rc = mdb_cursor_get(cursor, &k, &v, MDB_NEXT)) == 0) {
        size_t freed_by, n;
        memcpy(&freed_by, k.mv_data, sizeof freed_by);
        memcpy(&n, v.mv_data, sizeof n);
        pages += freed_by <= oldest ? n : 0;
    }
    mdb_cursor_close(cursor);
    *ret_pages = pages;
    return rc == MDB_NOTFOUND ? 0 : rc;
}
