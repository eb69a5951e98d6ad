/* --restore and --verify for streams; see offline/commands.h. */
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "consensus/recovery/verify.h"
#include "runtime/internal.h"
#include "runtime/offline/commands.h"
#include "runtime/streams_tools.h"
#include "streams/backup_file.h"

static struct chassis_journal_options journal_of(const struct offline_job *job)
{
    struct chassis_journal_options journal = runtime_streams_wanted(job->c)->options.journal;
    journal.disk = chassis_disk_posix();
    return journal;
}

static const char *directory_of(const struct offline_job *job)
{
    return journal_of(job).directory;
}

static bool is_member(const struct offline_job *job)
{
    return access(job->consensus, F_OK) == 0;
}

static int restore_journal(struct offline_job *job,
                           struct chassis_streams_backup_summary *ret_summary,
                           struct chassis_error *err)
{
    struct chassis_journal_options journal = journal_of(job);
    if (job->file[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG, "--restore needs the name of a file");
    }
    if (is_member(job)) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                 "'%s' holds a node of a cluster: if it is this service's, move it "
                                 "and '%s' away first; else give another service.data_directory",
                                 job->consensus, journal.directory);
    }
    int rc = chassis_streams_restore(job->file, job->c->name, &journal, ret_summary, err);
    int given = offline_give_to_owner(job, journal.directory);
    return rc < 0 || given == 0 ? rc
                                : chassis_error_code(err, given, "give '%s' to the service's user",
                                                     journal.directory);
}

static int restore(struct offline_job *job, struct chassis_error *err)
{
    struct chassis_streams_backup_summary summary = {0};
    int rc = restore_journal(job, &summary, err);
    if (rc < 0) {
        return rc;
    }
    char when[32] = "", full[PATH_MAX];
    struct tm tm;
    time_t seconds = (time_t)(summary.time_ns / (int64_t)CHASSIS_NS_PER_S);
    if (gmtime_r(&seconds, &tm) != NULL) {
        strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &tm);
    }
    printf("restored: %llu records as of %s in '%s', for a lone node\n",
           (unsigned long long)summary.n_records, when,
           realpath(directory_of(job), full) != NULL ? full : directory_of(job));
    return 0;
}

static void verify(struct offline_job *job)
{
    struct chassis_error err = {0};
    struct chassis_journal_options journal = journal_of(job);
    bool member = is_member(job);
    if (member) {
        chassis_consensus_verify(journal.disk, job->consensus, 0, offline_fault, job);
    }
    if (chassis_journal_verify(journal.disk, journal.directory, offline_fault, job, &err) != 0) {
        offline_fault(chassis_error_text(&err), job);
    }
    if (job->faults == 0) {
        return;
    }
    if (member) {
        printf(
            "repair: start the node: it fetches damaged events from the others. If it refuses to "
            "start, replace it\n");
    } else {
        printf("repair: %s\n", journal.repair != NULL ? journal.repair : "restore a backup");
    }
}

int chassis_runtime_streams_run(struct chassis *c)
{
    static const struct offline_storage storage = {
        .directory = directory_of, .verify = verify, .restore = restore};
    return offline_run(c, &storage, NULL);
}
