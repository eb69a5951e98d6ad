/* --restore and --verify for streams. They run on the main thread, instead of serving. */
#include <errno.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "consensus/recovery/verify.h"
#include "os/files.h"
#include "runtime/arguments.h"
#include "runtime/internal.h"
#include "runtime/streams_tools.h"
#include "streams/backup_file.h"

struct job {
    struct chassis *c;
    const char *file; /* to restore */
    struct chassis_journal_options journal;
    char consensus[PATH_MAX];
    bool member; /* of a cluster */
    unsigned faults;
};

static void job_init(struct job *job, const struct chassis_settings *settings)
{
    job->journal = runtime_streams_wanted(job->c)->options.journal;
    job->journal.disk = chassis_disk_posix();
    snprintf(job->consensus, sizeof job->consensus, "%s/consensus", settings->data_directory);
    job->member = access(job->consensus, F_OK) == 0;
}

/* Root runs the command, and the service's user must be able to start. */
static int give_to_owner(const char *directory, const char *data_directory)
{
    size_t len = strlen(data_directory);
    bool inside = strncmp(directory, data_directory, len) == 0 && directory[len] == '/';
    return inside ? chassis_os_give_to_owner(data_directory, directory + len + 1)
                  : chassis_os_give_to_owner(directory, ".");
}

static int restore_journal(struct job *job, const char *data_directory,
                           struct chassis_streams_backup_summary *ret_summary,
                           struct chassis_error *err)
{
    struct chassis_disk *disk = job->journal.disk;
    if (job->file[0] == '\0') {
        return chassis_error_set(err, CHASSIS_CONFIG, "--restore needs the name of a file");
    }
    if (job->member) {
        return chassis_error_set(err, CHASSIS_ALREADY_EXISTS,
                                 "'%s' holds a node of a cluster: move it and '%s' away first",
                                 job->consensus, job->journal.directory);
    }
    int rc = disk->ops->mkdir(disk, data_directory);
    if (rc < 0) {
        return chassis_error_code(err, rc, "make directory '%s'", data_directory);
    }
    rc = chassis_streams_restore(job->file, job->c->name, &job->journal, ret_summary, err);
    int given = give_to_owner(job->journal.directory, data_directory);
    return rc < 0 || given == 0 ? rc
                                : chassis_error_code(err, given, "give '%s' to the service's user",
                                                     job->journal.directory);
}

static int restore(const struct chassis_settings *settings, void *data)
{
    struct job *job = data;
    struct chassis_error err = {0};
    struct chassis_streams_backup_summary summary = {0};
    job_init(job, settings);
    int rc = restore_journal(job, settings->data_directory, &summary, &err);
    if (rc < 0) {
        fprintf(stderr, "%s: not restored: %s\n", job->c->name, chassis_error_text(&err));
        return rc == CHASSIS_CONFIG ? 2 : 1;
    }
    char when[32] = "";
    struct tm tm;
    time_t seconds = (time_t)(summary.time_ns / (int64_t)CHASSIS_NS_PER_S);
    if (gmtime_r(&seconds, &tm) != NULL) {
        strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ", &tm);
    }
    printf("restored: %llu records as of %s in '%s', for a lone node\n",
           (unsigned long long)summary.n_records, when, job->journal.directory);
    return 0;
}

static void fault(const char *text, void *data)
{
    struct job *job = data;
    job->faults++;
    printf("damaged: %s\n", text);
}

static int verify(const struct chassis_settings *settings, void *data)
{
    struct job *job = data;
    struct chassis_error err = {0};
    struct chassis_file *lock = NULL;
    job_init(job, settings);
    struct chassis_disk *disk = job->journal.disk;
    const char *directory = job->journal.directory;
    if (access(directory, F_OK) != 0 && errno == ENOENT) {
        fprintf(stderr,
                "no data in '%s': name the node's directory with --service.data_directory\n",
                directory);
        return 1;
    }
    int rc = disk->ops->lock(disk, directory, &lock);
    if (rc != 0) {
        fprintf(stderr, "cannot lock '%s': %s%s\n", directory, chassis_status_text(rc),
                rc == -EBUSY ? " (is the node running? stop it first)" : "");
        return 1;
    }
    if (job->member) {
        chassis_consensus_verify(disk, job->consensus, 0, fault, job);
    }
    if (chassis_journal_verify(disk, directory, fault, job, &err) != 0) {
        fault(chassis_error_text(&err), job);
    }
    disk->ops->close(lock);
    (void)give_to_owner(directory, settings->data_directory); /* the lock file */
    if (job->faults == 0) {
        printf("sound: '%s'\n", directory);
    } else if (job->member) {
        printf(
            "repair: start the node: it fetches damaged events from the others. If it refuses to "
            "start, replace it\n");
    } else {
        printf("repair: %s\n",
               job->journal.repair != NULL ? job->journal.repair : "restore a backup");
    }
    return job->faults == 0 ? 0 : 1;
}

int chassis_runtime_streams_run(struct chassis *c)
{
    struct job job = {.c = c, .file = chassis_runtime_take_value(&c->argc, c->argv, "--restore")};
    bool verifies = chassis_runtime_take_flag(&c->argc, c->argv, "--verify");
    return job.file != NULL ? chassis_runtime_offline(c, restore, &job)
           : verifies       ? chassis_runtime_offline(c, verify, &job)
                            : chassis_run(c);
}
