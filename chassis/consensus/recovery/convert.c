/* The rows become a backup, which is then restored. */
#include "consensus/recovery/convert.h"

#include <errno.h>
#include <stdio.h>

#include "base/prng.h"
#include "consensus/apply_run.h"
#include "consensus/recovery/restore.h"

enum { FIRST_INDEX = 2, FIRST_TERM = 1 }; /* libraft never offers a checkpoint of index 1 */

int chassis_consensus_exists(const struct chassis_consensus_options *o, struct chassis_error *err)
{
    char path[544];
    struct chassis_file *file;
    snprintf(path, sizeof path, "%s/identity", o->directory);
    int rc = o->disk->ops->open(o->disk, path, CHASSIS_DISK_READ, &file);
    if (rc == 0) {
        o->disk->ops->close(file);
        return 1;
    }
    return rc == -ENOENT ? 0 : chassis_error_code(err, rc, "open '%s'", path);
}

static int write_backup(const struct chassis_consensus_options *o, const char *directory,
                        struct chassis_store *store, int (*fill)(struct chassis_txn *, void *),
                        void *data, struct chassis_error *err)
{
    struct checkpoint_header header = {
        .index = FIRST_INDEX, .term = FIRST_TERM, .configuration_index = 1};
    struct chassis_txn *txn;
    int rc = chassis_store_begin(store, true, &txn, err);
    if (rc != 0) {
        return rc;
    }
    rc = fill(txn, data);
    rc = rc != 0 ? rc : apply_write_meta(txn, o->machine->n_tables, FIRST_INDEX, FIRST_TERM);
    rc = rc != 0
             ? chassis_error_code(err, rc, "fill the first checkpoint")
             : checkpoint_write(o->disk, directory, &header, txn, o->machine->table_versions, err);
    chassis_txn_abort(txn);
    return rc;
}

static int restore_backup(const struct chassis_consensus_options *o, const char *file,
                          struct chassis_error *err)
{
    struct chassis_consensus_restored restored;
    struct chassis_consensus_restore restore = {
        .file = file,
        .name = o->name,
        .members = o->members,
        .n_members = o->n_members,
        .secret = o->secret,
        .directory = o->directory,
        .disk = o->disk,
        .machine = o->machine,
        .store_bytes_max = o->store_bytes_max,
    };
    if (o->seed == 0) { /* simulations must be deterministic */
        chassis_base_random_bytes(restore.origin, sizeof restore.origin);
    }
    restore.origin[0] |= 1;
    return chassis_consensus_restore(&restore, &restored, err);
}

int chassis_consensus_convert(const struct chassis_consensus_options *o, const char *scratch,
                              int (*fill)(struct chassis_txn *txn, void *data), void *data,
                              struct chassis_error *err)
{
    const char *tables[CHASSIS_STORE_TABLES_MAX];
    char file[512];
    struct chassis_store *store;
    unsigned n_tables = o->machine->n_tables;
    memcpy(tables, o->machine->tables, n_tables * sizeof *tables);
    tables[n_tables++] = CHASSIS_CONSENSUS_TABLE;
    struct chassis_repository_options memory = {
        .path = scratch, .tables = tables, .n_tables = n_tables};
    int rc = chassis_repository_memory.open(&memory, &store, err);
    if (rc != 0) {
        return rc;
    }
    checkpoint_path(scratch, FIRST_INDEX, file);
    rc = write_backup(o, scratch, store, fill, data, err);
    chassis_store_close(store);
    rc = rc != 0 ? rc : restore_backup(o, file, err);
    (void)o->disk->ops->unlink(o->disk, file);
    return rc;
}
