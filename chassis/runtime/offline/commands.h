/* --verify and --restore: commands that work on the data of a stopped node, instead of serving.
 *
 * This part has the flags, the lock, the verdict and the exit code. A storage has the rest.
 * Threads: the main one.
 */
#ifndef CHASSIS_RUNTIME_OFFLINE_COMMANDS_H
#define CHASSIS_RUNTIME_OFFLINE_COMMANDS_H

#include <limits.h>

#include <chassis/chassis.h>

#define OFFLINE_DATA_KEY "service.data_directory"

struct offline_job {
    struct chassis *c;
    const void *data; /* of offline_run */
    const char *data_directory;
    char consensus[PATH_MAX]; /* its folder of consensus, which need not exist */
    const char *file, *id;    /* of --restore and --restore-id; NULL = not given */
    bool repair;
    unsigned faults;
    unsigned unchecked; /* key files */
};

struct offline_storage {
    bool takes_id, takes_repair; /* --restore-id, --repair */
    /* Where the data is. */
    const char *(*directory)(const struct offline_job *job);
    /* That directory exists and is locked. Reports each fault, then prints how to repair. */
    void (*verify)(struct offline_job *job);
    /* The data directory exists. Prints what it has done. CHASSIS_CONFIG is wrong usage. */
    int (*restore)(struct offline_job *job, struct chassis_error *err);
};

/* As chassis_run, unless the command line has one of the commands. Their exit code is 0, 1 for damage
 * or a failure, or 2 for wrong usage. */
int offline_run(struct chassis *c, const struct offline_storage *storage, const void *data);

/* Has --verify read the service's own key files. `verify` writes nothing, and fails with
 * CHASSIS_CORRUPT for a damaged one. Another failure is shown as a warning, by --restore only if it is
 * CHASSIS_NOT_FOUND. At most one. */
typedef int runtime_key_verifier(struct chassis *c, void *data, struct chassis_error *err);
void chassis_runtime_with_key_verifier(struct chassis *c, runtime_key_verifier *verify, void *data);

/* Prints and counts a fault of the struct offline_job. */
void offline_fault(const char *text, void *job);
/* Root runs the commands, and the service's user must be able to start. Returns 0 or -errno. */
int offline_give_to_owner(const struct offline_job *job, const char *directory);

/* `restore` of a replicated store: makes the data directory of a new cluster's node; see
 * consensus/recovery/restore.h. The id is what the first node printed. */
int cluster_restore(struct offline_job *job, struct chassis_error *err);

#endif
