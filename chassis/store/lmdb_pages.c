#include "store/lmdb_pages.h"

#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "store/lmdb_format.h"

/* A line of LMDB's table of readers: process, thread, and the transaction it sees ("-" = none). */
static int see_reader(const char *line, void *data)
{
    size_t *oldest = data, seen;
    if (sscanf(line, "%*d %*x %zu", &seen) == 1 && seen < *oldest) {
        *oldest = seen;
    }
    return 0;
}

/* Calls `visit` with each list of free pages.
 * LMDB's database 0 lists free pages as {count, pages…}, keyed by the transaction that freed them.
 * Pages freed after the oldest reader's snapshot are still in use. */
static int visit_free_lists(MDB_env *env, MDB_txn *txn,
                            void (*visit)(const uint8_t *pages, size_t n, void *data), void *data)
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
    MDB_val k, v;
    while ((rc = mdb_cursor_get(cursor, &k, &v, MDB_NEXT)) == 0) {
        size_t freed_by, n;
        memcpy(&freed_by, k.mv_data, sizeof freed_by);
        memcpy(&n, v.mv_data, sizeof n);
        if (freed_by <= oldest && n < v.mv_size / sizeof n) {
            visit((const uint8_t *)v.mv_data + sizeof n, n, data);
        }
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

static void count_pages(const uint8_t *pages, size_t n, void *data)
{
    *(uint64_t *)data += n;
}

int chassis_lmdb_count_free_pages(MDB_env *env, MDB_txn *txn, uint64_t *ret_pages)
{
    *ret_pages = 0;
    return visit_free_lists(env, txn, count_pages, ret_pages);
}

/* One bit for each page of the file. */
struct page_set {
    uint8_t *bits;
    size_t n_pages;
};

static void add_pages(const uint8_t *pages, size_t n, void *data)
{
    struct page_set *set = data;
    for (size_t i = 0; i < n; i++) {
        size_t page;
        memcpy(&page, pages + i * sizeof page, sizeof page);
        if (page >= LMDB_META_PAGES && page < set->n_pages) {
            set->bits[page / 8] |= (uint8_t)(1U << page % 8);
        }
    }
}

static bool has_page(const struct page_set *set, size_t page)
{
    return page < set->n_pages && (set->bits[page / 8] >> page % 8 & 1) != 0;
}

/* Skips the runs that are holes already. LMDB never uses the descriptor's offset without setting
 * it. */
static int punch_runs(int fd, const struct page_set *set, off_t page_bytes, unsigned runs_max)
{
    off_t data = 0; /* the first byte from the last search on that is in no hole */
    for (size_t page = 0; page < set->n_pages; page++) {
        off_t from = (off_t)page * page_bytes;
        while (has_page(set, page)) {
            page++;
        }
        off_t to = (off_t)page * page_bytes;
        if (from != to && data < from) {
            data = lseek(fd, from, SEEK_DATA);
        }
        if (data < 0) {
            return errno == ENXIO ? 0 : errno;
        }
        if (from == to || data >= to) {
            continue;
        }
        if (runs_max-- == 0) {
            return EAGAIN;
        }
        if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from, to - from) != 0) {
            return errno;
        }
    }
    return 0;
}

/* LMDB never reads a free page, and writes it whole when it uses it again. */
int chassis_lmdb_punch_free_pages(MDB_env *env, MDB_txn *txn, unsigned runs_max)
{
    MDB_envinfo info;
    MDB_stat stat;
    int fd;
    CHASSIS_ASSERT(mdb_env_info(env, &info) == 0 && mdb_env_stat(env, &stat) == 0 &&
                   mdb_env_get_fd(env, &fd) == 0);
    CHASSIS_ASSERT(info.me_last_txnid == mdb_txn_id(txn));
    struct page_set set = {.n_pages = info.me_last_pgno + 1};
    set.bits = chassis_base_zalloc(set.n_pages / 8 + 1);
    int rc = visit_free_lists(env, txn, add_pages, &set);
    if (rc == 0) {
        rc = punch_runs(fd, &set, (off_t)stat.ms_psize, runs_max);
    }
    free(set.bits);
    return rc;
}
