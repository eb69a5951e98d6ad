/* The SQLite and LMDB databases in a service's data directory. The programs sqlite3 and mdb_copy
 * read them, so that the service may write meanwhile, and need not be one of the chassis.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_DATABASES_H
#define DCTL_MACHINE_DATABASES_H

#include "live_file.h"

enum database_kind {
    DATABASE_NONE,
    DATABASE_SQLITE,
    DATABASE_LMDB,
    DATABASE_OTHER,     /* one file that neither program reads: LMDB's format 2, or bbolt */
    DATABASE_SIDE_FILE, /* a journal or a lock, which a copy of its database does not need */
};

enum database_kind database_kind_of(int folder, const char *name);
/* Whether `name` is SQLite's dot-file lock, the folder FILE.lock. Builds for WebAssembly use it in
 * the place of the POSIX locks that sqlite3 respects. */
bool database_is_dot_lock(int folder, const char *name);
/* Whether a file of LMDB or bbolt ends before the last page that its header counts. */
bool database_lacks_pages(int fd);
/* The size of a file, without the unused end of a sparse one of LMDB or bbolt. With MDB_WRITEMAP such
 * a file is as long as its map. */
off_t database_size_in_use(int fd, const struct stat *st);
/* Adds a copy of one instant. `fd` and `st` are of the database. CHASSIS_CORRUPT if its program
 * cannot make a sound one. A copy that the program cannot check gets a note. */
int database_save(struct dctl *d, struct archive *a, struct live_writer *writer,
                  enum database_kind kind, int fd, const struct stat *st, const char *path,
                  struct chassis_error *err);

/* Makes the outboxes of all deployed services keep what they send. `held` gets descriptors. */
void database_hold_outboxes(struct chassis_buf *held);
void database_release_outboxes(struct chassis_buf *held);
/* For a restored SQLite file: its outbox will send again what Catalyst may lack, or a warning says that it
 * cannot. The times are those at which the archives of the two began. */
int database_rewind_outbox(struct dctl *d, const char *service, const char *file, int64_t service_s,
                           int64_t catalyst_s, struct chassis_error *err);

#endif
