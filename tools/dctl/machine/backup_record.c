#include "backup_record.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "apps/restored.h"
#include "backup.h"
#include "core/registry/key_value/v1/key_value.chassis.h"
#include "deployment/history.h"
#include "os/os.h"
#include "host/words.h"

#define BACKUP_TYPE "draft.machines.v1.Backup"
/* Running backups share its lock. It is empty unless a result is still to be noted. Its one byte is a
 * hole, which needs no room on a full disk. */
#define MARK APP_STORE "/.backup"

enum { DAY_S = 24 * 3600 };

backup_record *backup_record_read(struct dctl *d, const char *name, bool *ret_found,
                                  struct chassis_error *err)
{
    struct chassis_view value = {0};
    int rc = machine_record_get(d, BACKUP_TYPE, name, &value, err);
    if (rc != 0 && rc != CHASSIS_NOT_FOUND) {
        return NULL;
    }
    chassis_error_clear(err);
    backup_record *record = NULL;
    *ret_found = rc == 0 && draft__machines__v1__backup__decode(value, &d->arena, &record,
                                                                &(struct chassis_error){0}) == 0;
    if (!*ret_found) {
        record = chassis_arena_alloc(&d->arena, sizeof *record);
        draft__machines__v1__backup__init(record);
        record->period_s = DAY_S;
        record->since_s = (uint64_t)time(NULL);
    }
    return record;
}

/* A dump is the remedy for a warning, and `backup: false` gives the data up. */
static bool depends_on_files(struct dctl *d, const char *service)
{
    const deploy_instance *good = app_good_instance(d, service);
    return good != NULL && good->deployment->dump == NULL && !good->deployment->no_backup;
}

void backup_record_set_warnings(struct dctl *d, backup_record *record, const struct archive *a)
{
    typedef Draft__Machines__V1__Backup__WarningsEntry warning;
    struct host_words services = {0};
    size_t n_max = 1;
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        n_max++;
    }
    record->warnings = (warning **)chassis_arena_alloc(&d->arena, n_max * sizeof(warning *));
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        size_t n_before = services.n;
        if (n->kind == ARCHIVE_WARNING && depends_on_files(d, n->service)) {
            host_words_add_once(d, &services, n->service);
        }
        if (services.n != n_before) {
            warning *w = chassis_arena_alloc(&d->arena, sizeof *w);
            draft__machines__v1__backup__warnings_entry__init(w);
            w->key = MACHINE_TEXT(d, "%s", n->service);
            w->value = MACHINE_TEXT(d, "%s", n->text);
            record->warnings[n_before] = w;
        }
    }
    record->n_warnings = services.n;
}

bool backup_never_copied(struct dctl *d)
{
    struct chassis_error ignored = {0};
    if (machine_call_as_self(d, &ignored) != 0) {
        return false;
    }
    const backup_record *record =
        backup_record_read(d, machine_own_name(d), &(bool){false}, &ignored);
    return record != NULL && record->copied_s == 0;
}

int backup_forget_copies(struct dctl *d, struct chassis_error *err)
{
    Core__Registry__KeyValue__V1__ListRequest req =
        CORE__REGISTRY__KEY_VALUE__V1__LIST_REQUEST__INIT;
    machine_cluster *members;
    void **entries;
    size_t n;
    req.value = deploy_any(d, &draft__machines__v1__backup__descriptor, NULL);
    CHASSIS_TRY(machine_call_as_self(d, err));
    CHASSIS_TRY(machine_status(d, d->target, &members, err));
    CHASSIS_TRY(dctl_read_all(d, &key_value_list_method, &req, "values", &entries, &n, err));
    for (size_t i = 0; i < n; i++) {
        const char *name =
            ((Core__Registry__KeyValue__V1__ListResponse__ValuesEntry *)entries[i])->key;
        if (machine_find(members, name) != NULL && strcmp(name, machine_own_name(d)) != 0) {
            continue;
        }
        backup_record *record = backup_record_read(d, name, &(bool){false}, err);
        if (record == NULL) {
            return dctl_code_of(err);
        }
        record->copied_s = 0;
        CHASSIS_TRY(machine_record_set(d, name, &record->base, err));
    }
    return 0;
}

int machine_backup_expect(struct dctl *d, const char *name, struct chassis_error *err)
{
    bool found;
    backup_record *record = backup_record_read(d, name, &found, err);
    if (record == NULL) {
        return dctl_code_of(err);
    }
    return found ? 0 : machine_record_set(d, name, &record->base, err);
}

/* --- failures that no backup can note itself --- */

int backup_mark_begin(struct dctl *d)
{
    int mark = open(MARK, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    uint64_t began_ns = chassis_os_monotonic_ns();
    while (mark >= 0 && flock(mark, LOCK_SH | LOCK_NB) != 0 &&
           machine_pause(began_ns, MACHINE_PATIENCE_MS)) {
    }
    if (mark < 0 || ftruncate(mark, 1) != 0 || fsync(mark) != 0) {
        dctl_printf(d->err, "dctl: write '" MARK "': %s\n", strerror(errno));
    }
    (void)host_sync_folder(APP_STORE, &(struct chassis_error){0});
    return mark;
}

void backup_mark_end(int mark, bool settled)
{
    if (mark < 0) {
        return;
    }
    if (settled && flock(mark, LOCK_EX | LOCK_NB) == 0 && ftruncate(mark, 0) == 0) {
        (void)fsync(mark);
    }
    close(mark);
}

/* It may have been compressed. */
static bool has_recent_archive(struct dctl *d, const char *folder, const backup_record *record)
{
    struct host_words names = {0};
    (void)host_list_folder(d, folder, &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        struct stat st;
        if (strncmp(names.items[i], "draft-", strlen("draft-")) == 0 &&
            stat(DCTL_TEXT(d, "%s/%s", folder, names.items[i]), &st) == 0 &&
            (uint64_t)st.st_mtime + 2 * record->period_s >= record->made_s) {
            return true;
        }
    }
    return false;
}

/* The last archive may be an extra one that was made to be taken away, so the usual folder counts too. */
static int note_loss(struct dctl *d, bool killed, struct chassis_error *err)
{
    CHASSIS_TRY(machine_call_as_self(d, err));
    const char *name = machine_own_name(d);
    backup_record *record = backup_record_read(d, name, &(bool){false}, err);
    if (record == NULL) {
        return dctl_code_of(err);
    }
    const char *folder = dirname(MACHINE_TEXT(d, "%s", record->file));
    if (killed) {
        record->failure = MACHINE_TEXT(d, "it was killed, lost power, or could not reach "
                                          "Blueprint: see journalctl -u draft-backup");
    } else if (record->failed_s == 0 && record->copied_s != record->made_s &&
               !has_recent_archive(d, folder, record) &&
               !has_recent_archive(d, MACHINE_BACKUPS, record)) {
        record->failure = MACHINE_TEXT(
            d, "the recent archives in %s are gone, and restic has not copied the last", folder);
    } else {
        return 0;
    }
    dctl_printf(d->err, "dctl: the last backup has failed: %s\n", record->failure);
    record->failed_s = (uint64_t)time(NULL);
    return machine_record_set(d, name, &record->base, err);
}

/* Before this machine's first backup, and during a restore, the record may be a former machine's. */
int backup_check(struct dctl *d, struct chassis_error *err)
{
    int mark = open(MARK, O_RDWR | O_NOFOLLOW | O_CLOEXEC);
    if (mark < 0) {
        return errno == ENOENT ? 0 : chassis_error_code(err, -errno, "open '" MARK "'");
    }
    if (access(MACHINE_RESTORING, F_OK) == 0 || flock(mark, LOCK_EX | LOCK_NB) != 0) {
        close(mark);
        return 0;
    }
    bool killed = lseek(mark, 0, SEEK_END) > 0;
    int rc = note_loss(d, killed, err);
    backup_mark_end(mark, killed && rc == 0);
    return rc;
}
