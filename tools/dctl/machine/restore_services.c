/* Restores the deployed services of a set of archives onto this machine: see backup.h. */
#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "apps/data.h"
#include "apps/restored.h"
#include "apps/state.h"
#include "apps/users.h"
#include "backup.h"
#include "databases.h"
#include "dump.h"
#include "host/words.h"
#include "needs.h"
#include "release/release.h"
#include "takeover.h"

enum { CLOCKS_DIFFER_S = 60 };
enum { BLOCK_MAX = 4096 }; /* NFS and ZFS report far more than a small file takes */

struct service {
    const char *name; /* NULL ends a list */
    const struct archive *archive;
};

static const char *part_of(struct dctl *d, const char *folder, const char *service)
{
    return MACHINE_TEXT(d, "%s/%s", folder, service);
}

/* NULL if none has it. */
static const struct archive *archive_with(struct dctl *d, const struct restore_set *set,
                                          const char *service)
{
    for (size_t i = 0; i < set->n; i++) {
        if (archive_find(&set->archives[i], part_of(d, ARCHIVE_DEPLOYED, service)) != NULL) {
            return &set->archives[i];
        }
    }
    return NULL;
}

static const struct service *services_of(struct dctl *d, const struct restore_set *set)
{
    struct chassis_buf list = {0};
    for (const struct archive *a = set->archives; a != set->archives + set->n; a++) {
        for (const char *const *name = archive_list(d, a, ARCHIVE_DEPLOYED); *name != NULL;
             name++) {
            if (archive_with(d, set, *name) == a &&
                (set->only == NULL || strcmp(set->only, *name) == 0)) {
                chassis_buf_append(&list, &(struct service){*name, a}, sizeof(struct service));
            }
        }
    }
    chassis_buf_append(&list, &(struct service){0}, sizeof(struct service));
    const struct service *kept =
        memcpy(chassis_arena_alloc(&d->arena, list.len), list.data, list.len);
    chassis_buf_fini(&list);
    return kept;
}

/* The path of the entry within the service's data directory; NULL if it lies elsewhere. */
static const char *within_data(const struct service *s, const struct archive_entry *e)
{
    char folder[128];
    snprintf(folder, sizeof folder, ARCHIVE_DATA "/%s/", s->name);
    return strncmp(e->path, folder, strlen(folder)) == 0 ? e->path + strlen(folder) : NULL;
}

/* --- checking --- */

/* A data directory may have a disk of its own. `*shared_bytes` adds up those that have not. */
static int check_room(struct dctl *d, const struct service *s, uint64_t *shared_bytes,
                      struct chassis_error *err)
{
    const char *data = app_path(d, s->name, "data");
    struct stat own, store;
    struct statvfs fs;
    bool apart =
        stat(data, &own) == 0 && stat(APP_STORE, &store) == 0 && own.st_dev != store.st_dev;
    const char *folder = apart ? data : APP_STORE;
    uint64_t own_bytes = 0, *bytes = apart ? &own_bytes : shared_bytes;
    if (statvfs(folder, &fs) != 0) {
        return 0;
    }
    for (size_t i = 0; i < archive_n_entries(s->archive); i++) {
        const struct archive_entry *e = archive_entry(s->archive, i);
        *bytes += within_data(s, e) != NULL
                      ? roundup(e->folder ? 1 : e->bytes, MIN(fs.f_frsize, BLOCK_MAX))
                      : 0;
    }
    if (*bytes > (uint64_t)fs.f_bavail * fs.f_frsize) {
        return chassis_error_set(err, CHASSIS_NO_SPACE,
                                 "the data need at least %" PRIu64 " MB in %s",
                                 howmany(*bytes, 1000000), folder);
    }
    return 0;
}

static int check_programs(struct dctl *d, const struct restore_set *set, struct chassis_error *err)
{
    const char *missing = "";
    for (size_t i = 0; set->only == NULL && i < MACHINE_SERVICES; i++) {
        needs_find_missing(d, set->archives, machine_services[i], &missing);
    }
    for (const struct service *s = services_of(d, set); s->name != NULL; s++) {
        needs_find_missing(d, s->archive, s->name, &missing);
    }
    if (missing[0] == '\0') {
        return 0;
    }
    if (dctl_flag(d, "force")) {
        dctl_printf(d->err, "dctl: this machine lacks %s\n", missing);
        return 0;
    }
    return chassis_error_set(
        err, CHASSIS_FAILED_PRECONDITION,
        "this machine lacks %s: install the packages that the old one had, or give --force",
        missing);
}

static bool follows_older_archive(const struct restore_set *set, const struct archive *b)
{
    for (const struct archive *a = set->archives; b->machine != NULL && a != b; a++) {
        if (a->machine != NULL && strcmp(a->machine, b->machine) == 0 && b->time_s > a->time_s) {
            return true;
        }
    }
    return false;
}

static bool has_member(const struct archive *a, const char *machine)
{
    for (size_t i = 0; machine != NULL && i < archive_n_members(a); i++) {
        if (strcmp(archive_member(a, i)->name, machine) == 0) {
            return true;
        }
    }
    return false;
}

/* Says how an earlier archive of the set hides the newer data of `a`; NULL if none does. */
static const char *describe_hiding(struct dctl *d, const struct restore_set *set,
                                   const struct archive *a)
{
    const struct archive *first = set->archives;
    if (follows_older_archive(set, a)) {
        return MACHINE_TEXT(d,
                            "of several archives of %s, a restore takes the first and lacks the "
                            "newer data: name only one archive of each machine",
                            a->machine);
    }
    if (a->machine != NULL && a->has[MACHINE_BLUEPRINT] && a->time_s > first->time_s &&
        has_member(first, first->machine) && !has_member(a, first->machine)) {
        return MACHINE_TEXT(d,
                            "a restore takes the first archive, that of %s, and lacks the newer "
                            "data of another: %s had left the platform when %s saved it; name the "
                            "archive of %s last, or leave it out",
                            first->machine, first->machine, a->machine, first->machine);
    }
    return NULL;
}

static bool supplies_service(struct dctl *d, const struct restore_set *set, const struct archive *a)
{
    const struct service *s = services_of(d, set);
    while (s->name != NULL && s->archive != a) {
        s++;
    }
    return s->name != NULL;
}

int restore_check_newest(struct dctl *d, const struct restore_set *set, struct chassis_error *err)
{
    for (const struct archive *a = set->archives; a != set->archives + set->n; a++) {
        const char *text = set->is_newest ? NULL : describe_hiding(d, set, a);
        if (text == NULL) {
            continue;
        }
        if (!dctl_flag(d, "force") || !supplies_service(d, set, a)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION, "%s", text);
        }
        dctl_printf(d->err, "dctl: warning: %s\n", text);
    }
    return 0;
}

int restore_services_check(struct dctl *d, const struct restore_set *set, struct chassis_error *err)
{
    const struct service *all = services_of(d, set);
    if (set->only != NULL &&
        (all->name == NULL ||
         archive_find(all->archive, part_of(d, ARCHIVE_DATA, all->name)) == NULL)) {
        archive_print_notes(d, set->archives, set->only);
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "the archive has no data of '%s'",
                                 set->only);
    }
    uint64_t bytes = 0;
    deploy_state *state = NULL;
    for (const struct service *s = all; s->name != NULL; s++) {
        const char *text = host_read(
            d, MACHINE_TEXT(d, "%s/" ARCHIVE_DEPLOYED "/%s/state", s->archive->tree, s->name),
            NULL);
        if (text != NULL && app_state_decode(d, text, &state, err) != 0) {
            return chassis_error_wrap(err, "the state of %s", s->name);
        }
        CHASSIS_TRY(check_room(d, s, &bytes, err));
        const deploy_instance *next = set->only != NULL ? app_good_instance(d, s->name) : NULL;
        if (next == NULL && text != NULL) {
            next = state->good;
        }
        if (next != NULL) {
            CHASSIS_TRY(dump_check(d, s->archive, next->deployment, err));
        }
    }
    CHASSIS_TRY(check_programs(d, set, err));
    if (set->only == NULL) {
        return 0;
    }
    bool local_data = state != NULL && state->good != NULL && state->good->deployment->local_data;
    return takeover_check(d, set->only, all->archive->machine, local_data, err);
}

/* --- replacing --- */

static int extract_secrets(struct dctl *d, const struct archive *a, const char *service,
                           struct chassis_error *err)
{
    CHASSIS_TRY(host_make_folder(d, app_path(d, service, ""), 0755, err));
    return archive_extract(d, a, part_of(d, ARCHIVE_APPS, service), app_path(d, service, "secrets"),
                           err);
}

static int extract_drop_ins(struct dctl *d, const struct archive *a, const char *folder,
                            struct chassis_error *err)
{
    return archive_extract(d, a, part_of(d, ARCHIVE_UNITS, folder),
                           part_of(d, MACHINE_UNITS, folder), err);
}

/* The state comes last, because it makes the service count as deployed here. */
static int extract_deployment(struct dctl *d, const struct service *s, struct chassis_error *err)
{
    const struct archive *a = s->archive;
    for (const char *const *digest = archive_list(d, a, ARCHIVE_BLOBS); *digest != NULL; digest++) {
        const struct archive_entry *e = archive_find(a, part_of(d, ARCHIVE_BLOBS, *digest));
        struct release_blob blob = {e->hash, e->bytes};
        if (release_blob_verify(d, APP_STORE, blob, &(struct chassis_error){0}) != 0) {
            CHASSIS_TRY(
                archive_extract(d, a, e->path, release_blob_path(d, APP_STORE, e->hash), err));
        }
    }
    CHASSIS_TRY(extract_secrets(d, a, s->name, err));
    CHASSIS_TRY(extract_drop_ins(d, a, MACHINE_TEXT(d, "draft-app-%s@.service.d", s->name), err));
    return archive_extract(d, a, part_of(d, ARCHIVE_DEPLOYED, s->name), app_path(d, s->name, ""),
                           err);
}

/* Only the raw copy of a database has a journal. Root must not open that, and it may be needed for a repair. */
static bool has_journal(struct dctl *d, const char *file)
{
    return access(MACHINE_TEXT(d, "%s-journal", file), F_OK) == 0 ||
           access(MACHINE_TEXT(d, "%s-wal", file), F_OK) == 0;
}

static int rewind_outboxes(struct dctl *d, const struct service *s, int64_t catalyst_s,
                           struct chassis_error *err)
{
    for (size_t i = 0; i < archive_n_entries(s->archive); i++) {
        const char *path = within_data(s, archive_entry(s->archive, i));
        const char *file =
            path != NULL ? MACHINE_TEXT(d, APP_FOLDERS "/%s/data/%s", s->name, path) : NULL;
        if (file == NULL || archive_entry(s->archive, i)->link ||
            database_kind_of(AT_FDCWD, file) != DATABASE_SQLITE) {
            continue;
        }
        int rc =
            has_journal(d, file)
                ? chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is a raw copy", file)
                : database_rewind_outbox(d, s->name, file, s->archive->time_s, catalyst_s, err);
        if (rc != 0 && archive_check_complete(s->archive, &(struct chassis_error){0}) == 0) {
            return rc;
        }
        if (rc != 0) {
            dctl_printf(d->err, "dctl: events that %s sent during the backup may be missing: %s\n",
                        s->name, chassis_error_text(err));
            chassis_error_clear(err);
        }
    }
    return 0;
}

static int replace_service(struct dctl *d, const struct restore_set *set, const struct service *s,
                           struct chassis_error *err)
{
    const char *data = app_path(d, s->name, "data"), *saved = part_of(d, ARCHIVE_DATA, s->name);
    CHASSIS_TRY(host_make_folder(d, app_path(d, s->name, ""), 0755, err));
    CHASSIS_TRY(
        host_write(app_path(d, s->name, APP_RESTORING), chassis_view_str(""), 0644, false, err));
    CHASSIS_TRY(app_suspend(d, s->name, err));
    if (set->only == NULL || app_good_instance(d, s->name) == NULL) {
        CHASSIS_TRY(extract_deployment(d, s, err));
    }
    CHASSIS_TRY(dump_extract(d, s->archive, s->name, err));
    if (archive_find(s->archive, saved) == NULL) {
        return 0;
    }
    if (strcmp(archive_find(s->archive, saved)->user, app_own_user_name(d, s->name)) == 0) {
        CHASSIS_TRY(app_create_user(d, s->name, err));
    }
    CHASSIS_TRY(machine_data_move_aside(d, data, err));
    CHASSIS_TRY(archive_extract(d, s->archive, saved, data, err));
    CHASSIS_TRY(app_data_accept(d, s->name, err));
    return set->only == NULL ? rewind_outboxes(d, s, set->archives[0].time_s, err) : 0;
}

/* The platform's archive also has the secrets of services that were not deployed yet. */
static int replace_all(struct dctl *d, const struct restore_set *set, struct chassis_error *err)
{
    const struct archive *a = set->archives;
    if (set->only == NULL) {
        for (const char *const *name = archive_list(d, a, ARCHIVE_APPS); *name != NULL; name++) {
            CHASSIS_TRY(extract_secrets(d, a, *name, err));
        }
        for (const char *const *name = archive_list(d, a, ARCHIVE_UNITS); *name != NULL; name++) {
            CHASSIS_TRY(extract_drop_ins(d, a, *name, err));
        }
    }
    for (const struct service *s = services_of(d, set); s->name != NULL; s++) {
        if (replace_service(d, set, s, err) != 0) {
            return chassis_error_wrap(err, "restore %s", s->name);
        }
    }
    return host_systemctl(d, "daemon-reload", NULL, err);
}

int restore_services_replace(struct dctl *d, const struct restore_set *set,
                             struct chassis_error *err)
{
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    int rc = replace_all(d, set, err);
    close(lock);
    return rc;
}

/* --- starting --- */

int restore_services_take_over(struct dctl *d, const struct restore_set *set,
                               struct chassis_error *err)
{
    struct deploy_lock *lock;
    const struct service *all = services_of(d, set);
    int rc = 0;
    if (all->name == NULL) {
        return 0;
    }
    CHASSIS_TRY(machine_call_as_self(d, err));
    CHASSIS_TRY(deploy_lock_take(d, "machine restore", MACHINE_PATIENCE_MS, &lock, err));
    for (const struct service *s = all; rc == 0 && s->name != NULL; s++) {
        rc = takeover_make(d, lock, s->name, set->only != NULL ? s->archive->machine : NULL, err);
    }
    deploy_lock_release(lock);
    return rc;
}

/* All dumps are loaded before any service starts, because services may share a database. All start
 * before any is waited for, because they may need each other. */
int restore_services_start(struct dctl *d, const struct restore_set *set, struct chassis_error *err)
{
    const struct service *all = services_of(d, set);
    int (*const steps[])(struct dctl *, const char *,
                         struct chassis_error *) = {app_start_restored, app_await_restored};
    const char *failed = "";
    if (all->name == NULL) {
        return 0;
    }
    int lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    for (const struct service *s = all; s->name != NULL; s++) {
        if (dump_load(d, s->archive, s->name, err) != 0) {
            close(lock);
            return chassis_error_wrap(err, "%s is not started", s->name);
        }
    }
    for (size_t step = 0; step < 2; step++) {
        for (const struct service *s = all; s->name != NULL; s++) {
            struct chassis_error why = {0};
            if (!machine_listed(failed, s->name) && steps[step](d, s->name, &why) != 0) {
                dctl_printf(d->err, "dctl: %s: %s\n", s->name, chassis_error_text(&why));
                failed = MACHINE_TEXT(d, "%s,%s", failed, s->name);
            }
        }
    }
    close(lock);
    return failed[0] == '\0'
               ? 0
               : chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                   "the data are restored, but these services are not ready: %s; "
                                   "dctl machine resume --wait starts them again",
                                   failed + 1);
}

void restore_warn_of_missing(struct dctl *d, const struct restore_set *set)
{
    struct host_words missing = {0};
    for (const struct archive_note *n = set->archives->notes; n != NULL; n = n->next) {
        if (n->kind == ARCHIVE_ELSEWHERE && archive_with(d, set, n->service) == NULL) {
            host_words_add_once(d, &missing, n->service);
        }
    }
    for (size_t i = 0; i < missing.n; i++) {
        const char *advice = MACHINE_TEXT(
            d, "run 'dctl machine restore ARCHIVE --service %s --force' here", missing.items[i]);
        dctl_printf(
            d->err,
            "dctl: warning: %s is not restored: copy its machine's archive to this one, and %s\n",
            missing.items[i],
            dctl_flag(d, "no-start") ? "restore all archives again with --force" : advice);
    }
}

void restore_services_print(struct dctl *d, const struct restore_set *set)
{
    const struct archive *platform = set->archives;
    for (const struct archive_note *n = platform->notes; set->only == NULL && n != NULL;
         n = n->next) {
        if (archive_with(d, set, n->service) == NULL) {
            dctl_printf(d->err, "dctl: the archive lacks %s\n", n->text);
        }
    }
    if (platform->machine == NULL) {
        dctl_printf(d->err, "dctl: an archive from before 0.7.0 lacks the releases and data of "
                            "your services, and the drop-ins of units\n");
    }
    for (const struct service *s = services_of(d, set); s->name != NULL; s++) {
        char when[32];
        struct tm tm;
        strftime(when, sizeof when, "%Y-%m-%dT%H:%M:%SZ",
                 gmtime_r(&(time_t){s->archive->time_s}, &tm));
        dctl_printf(d->err, "%s is from the archive of %s, as of %s\n", s->name,
                    s->archive->machine, when);
        archive_print_notes(d, s->archive, s->name);
        if (app_good_instance(d, s->name) == NULL) {
            dctl_printf(d->err, "dctl: %s was stopped at that time: dctl deploy starts it\n",
                        s->name);
        }
        if (archive_has_damaged_data(s->archive, s->name)) {
            dctl_printf(d->err,
                        "dctl: for the last sound data, restore with --service %s: name an "
                        "archive that is not incomplete, or give --snapshot the last id of "
                        "'restic snapshots --host %s --tag sound=%s'\n",
                        s->name, s->archive->machine, s->name);
        }
        if (s->archive->time_s + CLOCKS_DIFFER_S < platform->time_s || set->only != NULL) {
            dctl_printf(d->err,
                        "dctl: Catalyst does not repeat the events that %s has handled since\n",
                        s->name);
        }
    }
}
