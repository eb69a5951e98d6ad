/* --verify, --repair and --restore for a replica; see runtime/offline/commands.h. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "consensus/options.h"
#include "consensus/recovery/verify.h"
#include "journal/journal.h"
#include "os/disk.h"
#include "replica/internal.h"
#include "runtime/offline/commands.h"
#include "store/checked.h"

static void report(struct offline_job *job, int rc, const struct chassis_error *err)
{
    if (rc != 0) {
        offline_fault(chassis_error_text(err), job);
    }
}

static void verify_journal(struct offline_job *job)
{
    char path[PATH_MAX + 16];
    struct chassis_error err = {0};
    unsigned before = job->faults;
    snprintf(path, sizeof path, "%s/store.state", job->consensus);
    bool started = access(path, F_OK) == 0;
    snprintf(path, sizeof path, "%s/journal", job->consensus);
    if (!started && access(path, F_OK) != 0 && errno == ENOENT) {
        return; /* restored, and not started yet: the checkpoint is everything */
    }
    int rc = chassis_journal_verify(chassis_disk_posix(), path, offline_fault, job, &err);
    if (rc != 0 && job->faults == before) {
        report(job, rc, &err);
    }
}

static int remove_file(const char *name, void *data)
{
    char path[2 * PATH_MAX];
    struct chassis_disk *disk = chassis_disk_posix();
    snprintf(path, sizeof path, "%s/%s", (const char *)data, name);
    return disk->ops->unlink(disk, path);
}

/* Finds records that are missing or out of date. Takes the store. */
static int verify_summary(struct chassis_store *store, unsigned n_sealed, const char *name,
                          struct chassis_error *err)
{
    struct chassis_checked_options options = {.n_sealed = n_sealed};
    int rc = chassis_checked_open(store, &options, &store, err);
    if (rc != 0) {
        return chassis_error_wrap(err, "%s", name);
    }
    chassis_store_close(store);
    return 0;
}

static void verify_store(struct offline_job *job, const struct replica_schema *schema)
{
    char path[PATH_MAX + 16], data[PATH_MAX + 32];
    struct chassis_error err = {0};
    unsigned before = job->faults;
    snprintf(path, sizeof path, "%s/store", job->consensus);
    snprintf(data, sizeof data, "%s/data.mdb", path);
    FILE *f = fopen(data, "re");
    if (f == NULL) {
        return; /* a cache: it is filled from checkpoint and journal */
    }
    fclose(f);
    const char *tables[REPLICA_TABLES_MAX + 1];
    unsigned n = replica_schema_names(schema, tables);
    tables[n] = CHASSIS_CONSENSUS_TABLE;
    struct chassis_repository_options options = {.path = path, .tables = tables, .n_tables = n + 1};
    struct chassis_store *store;
    int rc = chassis_repository_lmdb.open(&options, &store, &err);
    if (rc == 0) {
        rc = replica_verify(schema, store, data, offline_fault, job, &err);
        if (rc == 0 && job->faults == before) {
            rc = verify_summary(store, n, data, &err);
        } else {
            chassis_store_close(store);
        }
    }
    report(job, rc, &err);
    if (job->faults == before || rc == CHASSIS_NO_SPACE) { /* a new store would not help */
        return;
    }
    struct chassis_disk *disk = chassis_disk_posix();
    if (job->repair && disk->ops->list(disk, path, remove_file, path) == 0) {
        printf("repaired: '%s' is removed; the next start fills it from checkpoint and journal\n",
               path);
    } else {
        printf("repair: run again with --repair to drop '%s'; the next start fills it from "
               "checkpoint and journal\n",
               path);
    }
}

static void verify(struct offline_job *job)
{
    const char *tables[REPLICA_TABLES_MAX];
    chassis_consensus_verify(chassis_disk_posix(), job->consensus,
                             replica_schema_names(job->data, tables), offline_fault, job);
    verify_journal(job);
    if (job->faults != 0) {
        printf("repair: %s\n", CHASSIS_CONSENSUS_REPAIR);
    }
    verify_store(job, job->data);
}

static const char *directory_of(const struct offline_job *job)
{
    return job->consensus;
}

int replica_run(struct chassis *c, const struct replica_schema *schema)
{
    static const struct offline_storage storage = {.takes_id = true,
                                                   .takes_repair = true,
                                                   .directory = directory_of,
                                                   .verify = verify,
                                                   .restore = cluster_restore};
    return offline_run(c, &storage, schema);
}
