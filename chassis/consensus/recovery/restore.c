#include "consensus/recovery/restore.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "auth/auth.h"
#include "base/assert.h"
#include "base/fault.h"
#include "consensus/core.h"
#include "consensus/version.h"
#include "os/files.h"

static int any_file(const char *name, void *data)
{
    snprintf(data, 256, "%s", name);
    return 1;
}

static int refuse_data(const struct chassis_consensus_restore *o, struct chassis_error *err)
{
    char name[256] = "", journal[512];
    int rc = o->disk->ops->list(o->disk, o->directory, any_file, name);
    if (rc >= 0 && name[0] == '\0') {
        snprintf(journal, sizeof journal, "%s/journal", o->directory);
        rc = o->disk->ops->list(o->disk, journal, any_file, name);
    }
    return rc < 0 || name[0] == '\0'
               ? 0
               : chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                   "'%s' holds data already ('%s'): a backup is restored into an "
                                   "empty data directory only; move it away first",
                                   o->directory, name);
}

static int remove_one(const char *name, void *data)
{
    const struct chassis_consensus_restore *o = data;
    char path[1024];
    snprintf(path, sizeof path, "%s.restoring/%s", o->directory, name);
    return o->disk->ops->unlink(o->disk, path);
}

/* The new node must start with less than 85 % in use, or it would refuse every write at once. */
static int check_fits(const struct chassis_consensus_restore *o, uint64_t bytes,
                      struct chassis_error *err)
{
    uint64_t limit = o->store_bytes_max != 0 ? o->store_bytes_max : CHASSIS_STORE_BYTES_DEFAULT;
    uint64_t needed = (bytes / 85 * 100 >> 20) + 1;
    return limit >> 20 >= needed
               ? 0
               : chassis_error_set(
                     err, CHASSIS_CONFIG,
                     "the backup needs raft.store_size=%lluMiB at least, it is %lluMiB",
                     (unsigned long long)needed, (unsigned long long)(limit >> 20));
}

static bool prepares(const struct chassis_consensus_restore *o)
{
    return o->repository != NULL && o->machine->ops->recover != NULL;
}

static int prepare_in(const struct chassis_consensus_restore *o, struct chassis_store *store,
                      const char *directory, const struct checkpoint_header *h,
                      struct chassis_error *err)
{
    const struct chassis_state_machine *m = o->machine;
    struct chassis_recovery recovery = {version_service(h->version), version_level(h->version),
                                        true, o->notes};
    struct chassis_txn *txn;
    char path[512];
    checkpoint_path(directory, h->index, path);
    int rc = checkpoint_load(o->disk, path, store, NULL, err);
    rc = rc != 0 ? rc : chassis_store_begin(store, true, &txn, err);
    if (rc != 0) {
        return rc;
    }
    (void)o->disk->ops->unlink(o->disk, path); /* makes room */
    rc = m->ops->recover(m->data, txn, &recovery, err);
    rc = rc != 0 ? rc : checkpoint_write(o->disk, directory, h, txn, m->table_versions, err);
    chassis_txn_abort(txn);
    return rc;
}

/* Lets the state machine change the records of the checkpoint, in a store that is then dropped. */
static int prepare(const struct chassis_consensus_restore *o, const char *directory,
                   const char *const *tables, const struct checkpoint_header *h,
                   struct chassis_error *err)
{
    char path[544];
    struct chassis_store *store;
    snprintf(path, sizeof path, "%s/store", directory);
    struct chassis_repository_options options = {.path = path,
                                                 .size_max_bytes = 4 * h->store_bytes + (256 << 20),
                                                 .tables = tables,
                                                 .n_tables = o->machine->n_tables + 1};
    (void)chassis_os_remove_tree(path); /* what a crash has left */
    int rc = o->repository->open(&options, &store, err);
    if (rc == 0) {
        rc = prepare_in(o, store, directory, h, err);
        chassis_store_close(store);
    }
    int removed = chassis_os_remove_tree(path);
    return rc != 0 || removed == 0 ? rc : chassis_error_code(err, removed, "remove '%s'", path);
}

/* A digest of the given origin and the file: nodes made from different backups refuse each other. */
static int derive_origin(const struct chassis_consensus_restore *o,
                         uint8_t ret_origin[IDENTITY_ORIGIN_LEN], struct chassis_error *err)
{
    uint8_t piece[8192], mac[CHASSIS_AUTH_MAC_LEN];
    struct chassis_file *file;
    size_t got = sizeof piece;
    memcpy(ret_origin, o->origin, IDENTITY_ORIGIN_LEN);
    int rc = o->disk->ops->open(o->disk, o->file, CHASSIS_DISK_READ, &file);
    if (rc != 0) {
        return chassis_error_code(err, rc, "open '%s'", o->file);
    }
    for (uint64_t at = 0; got == sizeof piece; at += got) {
        rc = o->disk->ops->read(file, at, piece, sizeof piece, &got);
        got = rc == 0 ? got : 0;
        chassis_auth_mac(chassis_view(ret_origin, IDENTITY_ORIGIN_LEN), chassis_view(piece, got),
                         mac);
        memcpy(ret_origin, mac, IDENTITY_ORIGIN_LEN);
    }
    o->disk->ops->close(file);
    if (prepares(o)) { /* earlier builds made other records of the same file */
        chassis_auth_mac(chassis_view(ret_origin, IDENTITY_ORIGIN_LEN),
                         chassis_view_str("prepared"), mac);
        memcpy(ret_origin, mac, IDENTITY_ORIGIN_LEN);
    }
    return rc != 0 ? chassis_error_code(err, rc, "read '%s'", o->file) : 0;
}

static int write_pieces(const struct chassis_consensus_restore *o, const char *directory,
                        struct chassis_consensus_restored *ret, struct chassis_error *err)
{
    const char *tables[CHASSIS_STORE_TABLES_MAX];
    unsigned n_tables = o->machine->n_tables;
    struct checkpoint_header given, copied;
    struct identity *id = chassis_base_zalloc(sizeof *id);
    struct identity_options io = {.name = o->name,
                                  .members = o->members,
                                  .n_members = o->n_members,
                                  .secret = o->secret,
                                  .first_boot = identity_new_boot()};
    memcpy(tables, o->machine->tables, n_tables * sizeof *tables);
    tables[n_tables++] = CHASSIS_CONSENSUS_TABLE;
    memset(&given, 0, sizeof given);
    memset(&copied, 0, sizeof copied);
    uint8_t origin[IDENTITY_ORIGIN_LEN];
    int rc = derive_origin(o, origin, err);
    rc = rc != 0 ? rc : identity_create(o->disk, directory, &io, origin, id, err);
    if (rc == 0) {
        memcpy(given.cluster_id, id->cluster_id, sizeof given.cluster_id);
        core_encode_members(id, &given.configuration);
        rc = checkpoint_copy(o->disk, o->file, directory, tables, n_tables,
                             machine_sealed_tables(o->machine), &given, &copied, err);
    }
    rc = rc != 0 ? rc : version_check(o->name, version_of_build(o->machine), copied.version, err);
    rc = rc != 0 ? rc : check_fits(o, copied.store_bytes, err);
    rc = rc != 0 || !prepares(o) ? rc : prepare(o, directory, tables, &copied, err);
    /* The new cluster goes on in the term of the backup, in which nobody has voted. */
    rc = rc != 0 ? rc : core_create_term(o->disk, directory, copied.term, err);
    if (rc == 0) {
        ret->index = copied.index;
        ret->term = copied.term;
        memcpy(ret->cluster_id, id->cluster_id, sizeof ret->cluster_id);
    }
    checkpoint_header_fini(&given);
    checkpoint_header_fini(&copied);
    free(id);
    return rc;
}

static int give_name(const struct chassis_consensus_restore *o, const char *from,
                     struct chassis_error *err)
{
    char parent[4096];
    chassis_disk_parent(o->directory, parent);
    int rc = o->disk->ops->dir_sync(o->disk, from);
    if (rc == 0) {
        rc = CHASSIS_FAULT("consensus.restore.rename")
                 ? -5
                 : o->disk->ops->rename(o->disk, from, o->directory);
    }
    rc = rc != 0 ? rc : o->disk->ops->dir_sync(o->disk, parent);
    return rc != 0 ? chassis_error_code(err, rc, "rename '%s' to '%s'", from, o->directory) : 0;
}

/* Replaces the error if the file is no checkpoint at all, so that a good backup is not called damaged. */
static void explain_other_kind(const struct chassis_consensus_restore *o, struct chassis_error *err)
{
    char magic[sizeof CHECKPOINT_MAGIC - 1];
    struct chassis_file *file;
    size_t got = 0;
    if (o->disk->ops->open(o->disk, o->file, CHASSIS_DISK_READ, &file) < 0) {
        return;
    }
    int rc = o->disk->ops->read(file, 0, magic, sizeof magic, &got);
    o->disk->ops->close(file);
    if (rc < 0 || memcmp(magic, CHECKPOINT_MAGIC, got) == 0) {
        return;
    }
    chassis_error_set(
        err, CHASSIS_CORRUPT,
        "'%s' does not begin as a backup of this service: if it is compressed, unpack it first; "
        "a backup of Catalyst needs catalyst --restore, and a *.tar needs dctl machine restore",
        o->file);
}

int chassis_consensus_restore(const struct chassis_consensus_restore *o,
                              struct chassis_consensus_restored *ret_restored,
                              struct chassis_error *err)
{
    char directory[512];
    struct chassis_consensus_restored restored = {0};
    CHASSIS_ASSERT(o->machine->n_tables < CHASSIS_STORE_TABLES_MAX);
    snprintf(directory, sizeof directory, "%s.restoring", o->directory);
    int rc = refuse_data(o, err);
    if (rc != 0) {
        return rc;
    }
    rc = o->disk->ops->mkdir(o->disk, directory);
    if (rc != 0) {
        return chassis_error_code(err, rc, "make directory '%s'", directory);
    }
    (void)o->disk->ops->list(o->disk, directory, remove_one, (void *)(uintptr_t)o);
    rc = write_pieces(o, directory, &restored, err);
    rc = rc != 0 ? rc : give_name(o, directory, err);
    if (rc != 0) {
        (void)o->disk->ops->list(o->disk, directory, remove_one, (void *)(uintptr_t)o);
        if (rc == CHASSIS_CORRUPT) {
            explain_other_kind(o, err);
        }
        return rc;
    }
    *ret_restored = restored;
    return 0;
}
