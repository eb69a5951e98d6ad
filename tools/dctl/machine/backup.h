/* dctl machine backup and restore: the platform and this machine's services in one archive.
 *
 * Invariants: an archive has its name only after it was verified. 
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_BACKUP_H
#define DCTL_MACHINE_BACKUP_H

#include "archive.h"

#define MACHINE_BACKUPS "/var/backups/draft"
/* In the folder of the archives, under its lock. It is deleted, so no user may have it. */
#define MACHINE_BACKUP_WORK ".draft-backup-work"
#define MACHINE_RESTORING   MACHINE_ETC "/restoring" /* exists until a restore has finished */
#define MACHINE_UNITS       "/etc/systemd/system"

/* Adds the file `path` with the state of the replicated service at `targets`. `*ret_index`: of its log. */
int backup_save_state(struct dctl *d, struct archive *a, const char *service, const char *targets,
                      const char *secret_file, const char *path, uint64_t *ret_index,
                      struct chassis_error *err);

/* --- backup_services.c --- */

/* Adds the deployed services and the drop-ins. A service that cannot be saved becomes a note. */
int backup_save_services(struct dctl *d, struct archive *a, struct chassis_error *err);

/* --- restore_services.c --- */

/* The archives of one restore. The first has the platform. A service comes from the first that has it. */
struct restore_set {
    struct archive *archives;
    size_t n;
    const char *only; /* the one service to restore on a running platform; NULL = all */
    bool is_newest;   /* dctl has chosen the archives from a repository */
};

/* Refuses a set in which an archive hides a newer one of its machine or of that machine's successor,
 * as when a pattern matches the backups of a week. With --force it only warns, but only if a service
 * comes from the newer one: going back needs --force anyway. */
int restore_check_newest(struct dctl *d, const struct restore_set *set, struct chassis_error *err);
/* Changes nothing. */
int restore_services_check(struct dctl *d, const struct restore_set *set,
                           struct chassis_error *err);
/* Stops them, and puts their files in place. Not even a boot starts them before the last step. */
int restore_services_replace(struct dctl *d, const struct restore_set *set,
                             struct chassis_error *err);
/* Puts this machine in the place of the lost ones. It needs Blueprint. */
int restore_services_take_over(struct dctl *d, const struct restore_set *set,
                               struct chassis_error *err);
/* Waits until they are ready. One that fails does not keep the others from starting. */
int restore_services_start(struct dctl *d, const struct restore_set *set,
                           struct chassis_error *err);
/* What was restored, and what the set lacks. */
void restore_services_print(struct dctl *d, const struct restore_set *set);
/* Names the services whose archive the set lacks, with the command that brings each back. */
void restore_warn_of_missing(struct dctl *d, const struct restore_set *set);

/* --- restore.c --- */

/* Returns as a command. */
int restore_platform(struct dctl *d, const struct restore_set *set, const struct machine *machine,
                     struct chassis_error *err);

/* --- the commands --- */

int machine_cmd_backup(struct dctl *d, int argc, char **argv, struct chassis_error *err);
int machine_cmd_restore(struct dctl *d, int argc, char **argv, struct chassis_error *err);

extern const struct dctl_command dctl_machine_upkeep_commands[];

#endif
