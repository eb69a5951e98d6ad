/* A machine's record of its backups in Blueprint, from which the findings about them come.
 *
 * Threads: the main thread. Ownership: everything lives in dctl->arena.
 */
#ifndef DCTL_MACHINE_BACKUP_RECORD_H
#define DCTL_MACHINE_BACKUP_RECORD_H

#include "archive.h"
#include "draft/machines/v1/machines.chassis.h"

typedef Draft__Machines__V1__Backup backup_record;

/* Replaces the record's warnings by those of the archive. */
void backup_record_set_warnings(struct dctl *d, backup_record *record, const struct archive *a);

/* False also if Blueprint does not say. */
bool backup_never_copied(struct dctl *d);
/* Notes that this machine and the former ones have copied nothing, so that no copy is expected. */
int backup_forget_copies(struct dctl *d, struct chassis_error *err);

/* Notes on the disk that a backup runs. A failure only warns. */
int backup_mark_begin(struct dctl *d);
/* Unless the backup is `settled`, backup_check will report it. */
void backup_mark_end(int mark, bool settled);
/* Notes a failure if a backup has ended without a result, or if the archives are gone. */
int backup_check(struct dctl *d, struct chassis_error *err);

/* --- These call the present client. --- */

/* NULL after an error. `*ret_found`: it was there before. */
backup_record *backup_record_read(struct dctl *d, const char *name, bool *ret_found,
                                  struct chassis_error *err);
/* Notes that this machine makes backups, so that their absence becomes a finding. */
int machine_backup_expect(struct dctl *d, const char *name, struct chassis_error *err);

#endif
