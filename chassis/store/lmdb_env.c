#include "store/lmdb_env.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/fault.h"
#include "os/files.h"
#include "store/lmdb_file.h"
#include "store/lmdb_writer.h"

enum { READERS_MAX = 510, LOCK_FILE_BYTES = 32768 /* for so many readers */ };
#define SIZE_DEFAULT (16ULL << 30)

/* LMDB maps a sparse lock file, and on a full disk a write to that would be SIGBUS. A file in use has its
 * first page, which is enough for a start. Returns an errno only if there is no room even for that,
 * and leaves other failures to LMDB. */
static int allocate_lock_file(const char *directory)
{
    char path[PATH_MAX];
    snprintf(path, sizeof path, "%s/lock.mdb", directory);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return 0;
    }
    struct stat st;
    bool is_new = fstat(fd, &st) == 0 && st.st_blocks == 0;
    int rc = is_new && posix_fallocate(fd, 0, LOCK_FILE_BYTES) != 0 ? posix_fallocate(fd, 0, 1) : 0;
    close(fd);
    return rc == ENOSPC || rc == EDQUOT ? rc : 0;
}

static int open_file(struct lmdb_env *e, const struct chassis_repository_options *options)
{
    uint64_t size = options->size_max_bytes != 0 ? options->size_max_bytes : SIZE_DEFAULT;
    if (size > SIZE_MAX / 4) {
        size = SIZE_MAX / 4; /* a 32-bit address space */
    }
    int rc = mdb_env_create(&e->env);
    if (rc != 0) {
        e->env = NULL;
        return rc;
    }
    rc = mdb_env_set_mapsize(e->env, (size_t)size);
    if (rc == 0) {
        rc = mdb_env_set_maxdbs(e->env, CHASSIS_STORE_TABLES_MAX);
    }
    if (rc == 0) {
        rc = mdb_env_set_maxreaders(e->env, READERS_MAX);
    }
    if (rc == 0) {
        chassis_os_files_storage_begin();
        rc = CHASSIS_FAULT("store.open") ? EIO : chassis_lmdb_check_sizes(options->path);
        if (rc == 0) {
            rc = allocate_lock_file(options->path);
        }
        if (rc == 0) {
            rc = mdb_env_open(e->env, options->path, MDB_NOTLS | (options->sync ? 0U : MDB_NOSYNC),
                              0600);
        }
        chassis_os_files_storage_end();
    }
    int dead; /* readers of processes that were killed would pin pages for ever */
    return rc != 0 ? rc : mdb_reader_check(e->env, &dead);
}

static int open_tables(struct lmdb_env *e, const struct chassis_repository_options *options)
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(e->env, NULL, 0, &txn);
    if (rc != 0) {
        return rc;
    }
    rc = chassis_lmdb_check_file(txn);
    for (unsigned i = 0; rc == 0 && i < options->n_tables; i++) {
        rc = mdb_dbi_open(txn, options->tables[i], MDB_CREATE, &e->tables[i]);
        if (rc == 0) {
            rc = mdb_set_compare(txn, e->tables[i], chassis_lmdb_compare);
        }
    }
    if (rc != 0) {
        mdb_txn_abort(txn);
        return rc;
    }
    return mdb_txn_commit(txn);
}

static int find_map(struct lmdb_env *e)
{
    MDB_txn *txn;
    int rc = mdb_txn_begin(e->env, NULL, MDB_RDONLY, &txn);
    if (rc == 0) {
        rc = lmdb_map_find(txn, &e->map);
        mdb_txn_abort(txn);
    }
    return rc;
}

int lmdb_env_open(struct lmdb_env *e, const struct chassis_repository_options *options)
{
    int rc = open_file(e, options);
    if (rc == 0) {
        rc = open_tables(e, options);
    }
    return rc != 0 ? rc : find_map(e);
}

void lmdb_env_close(struct lmdb_env *e)
{
    if (e->env != NULL) {
        mdb_env_close(e->env);
    }
}
