/* Opens an LMDB environment and its tables, after its file has been verified.
 *
 * Threads: the one that opens the store. */
#ifndef CHASSIS_STORE_LMDB_ENV_H
#define CHASSIS_STORE_LMDB_ENV_H

#include <chassis/plugin/repository.h>

#include "store/lmdb_paths.h"

struct lmdb_env {
    MDB_env *env;
    MDB_dbi tables[CHASSIS_STORE_TABLES_MAX];
    struct lmdb_map map;
};

/* Returns LMDB's codes. `e` is zeroed before, and closed after a failure too. */
int lmdb_env_open(struct lmdb_env *e, const struct chassis_repository_options *options);
void lmdb_env_close(struct lmdb_env *e);

#endif
