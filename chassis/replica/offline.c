/* --verify, --repair and --restore. They run on the main thread, instead of serving. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "consensus/recovery/restore.h"
#include "consensus/recovery/verify.h"
#include "journal/journal.h"
#include "os/disk.h"
#include "runtime/arguments.h"
#include "runtime/runtime.h"
#include "os/files.h"
#include "replica/internal.h"
#include "store/checked.h"

struct job {
    struct chassis_disk *disk;
    char directory[512]; /* of consensus: identity, term, checkpoints, journal/, store/ */
    unsigned faults;
};

static void fault(const char *text, void *data)
{
    struct job *job = data;
    job->faults++;
    printf("damaged: %s\n", text);
}

static void report(struct job *job, int rc, const struct chassis_error *err)
{
    if (rc != 0) {
        fault(chassis_error_text(err), job);
    }
}

static void verify_journal(struct job *job)
{
    char path[600];
    struct chassis_error err = {0};
    unsigned before = job->faults;
    snprintf(path, sizeof path, "%s/store.state", job->directory);
    bool started = access(path, F_OK) == 0;
    snprintf(path, sizeof path, "%s/journal", job->directory);
    if (!started && access(path, F_OK) != 0 && errno == ENOENT) {
        return; /* restored, and not started yet: the checkpoint is everything */
    }
    int rc = chassis_journal_verify(job->disk, path, fault, job, &err);
    if (rc != 0 && job->faults == before) {
        report(job, rc, &err);
    }
}

static int remove_file(const char *name, void *data)
{
    char path[1200];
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

static void verify_store(struct job *job, const struct replica_schema *schema, bool repair)
{
    char path[600], data[700];
    struct chassis_error err = {0};
    unsigned before = job->faults;
    snprintf(path, sizeof path, "%s/store", job->directory);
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
        rc = replica_verify(schema, store, data, fault, job, &err);
        if (rc == 0 && job->faults == before) {
            rc = verify_summary(store, n, data, &err);
        } else {
            chassis_store_close(store);
        }
    }
    report(job, rc, &err);
    if (job->faults == before) {
        return;
    }
    if (repair && job->disk->ops->list(job->disk, path, remove_file, path) == 0) {
        printf("repaired: '%s' is removed; the next start fills it from checkpoint and journal\n",
               path);
    } else {
        printf("repair: run again with --repair to drop '%s'; the next start fills it from "
               "checkpoint and journal\n",
               path);
    }
}

static int verify(const struct chassis_settings *settings, void *data)
{
    const struct replica_offline *asked = data;
    struct job job = {.disk = chassis_disk_posix()};
    struct chassis_file *lock = NULL;
    snprintf(job.directory, sizeof job.directory, "%s/consensus", settings->data_directory);
    if (access(job.directory, F_OK) != 0 && errno == ENOENT) {
        fprintf(stderr,
                "no data in '%s': name the node's directory with --service.data_directory\n",
                settings->data_directory);
        return 1;
    }
    int rc = job.disk->ops->lock(job.disk, job.directory, &lock);
    if (rc != 0) {
        fprintf(stderr, "cannot lock '%s': %s%s\n", job.directory, chassis_status_text(rc),
                rc == -EBUSY ? " (is the node running? stop it first)" : "");
        return 1;
    }
    const char *tables[REPLICA_TABLES_MAX];
    chassis_consensus_verify(job.disk, job.directory, replica_schema_names(asked->schema, tables),
                             fault, &job);
    verify_journal(&job);
    if (job.faults != 0) {
        printf("repair: %s\n", CHASSIS_CONSENSUS_REPAIR);
    }
    verify_store(&job, asked->schema, asked->repair);
    job.disk->ops->close(lock);
    (void)chassis_os_give_to_owner(settings->data_directory, "consensus"); /* lock files */
    if (job.faults == 0) {
        printf("sound: '%s'\n", job.directory);
    }
    return job.faults == 0 ? 0 : 1;
}

void replica_offline_parse(struct replica_offline *asked, int *argc, char **argv)
{
    asked->restore_file = chassis_runtime_take_value(argc, argv, "--restore");
    asked->restore_id = chassis_runtime_take_value(argc, argv, "--restore-id");
    asked->verify = chassis_runtime_take_flag(argc, argv, "--verify");
    asked->repair = asked->verify && chassis_runtime_take_flag(argc, argv, "--repair");
}

int replica_run(struct chassis *c, struct replica_offline *asked)
{
    return asked->restore_file != NULL
               ? chassis_runtime_restore(c, asked->restore_file, asked->restore_id)
           : asked->verify ? chassis_runtime_offline(c, verify, asked)
                           : chassis_run(c);
}
