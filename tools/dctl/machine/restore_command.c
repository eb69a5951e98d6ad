/* dctl machine restore: opens and verifies all archives, and then restores the platform or one service. */
#include <time.h>
#include <unistd.h>

#include "apps/apps.h"
#include "backup.h"
#include "cli/value.h"
#include "os/files.h"
#include "os/os.h"
#include "restic.h"

#define WORK MACHINE_BACKUPS "/" MACHINE_BACKUP_WORK

enum { ARCHIVES_MAX = 64, AHEAD_MAX_S = 3600 };

/* Without a repository `name` is a file. */
static int add_archive(struct dctl *d, struct restore_set *set, const char *repository,
                       const char *name, struct chassis_error *err)
{
    if (set->n == ARCHIVES_MAX) {
        return chassis_error_set(err, CHASSIS_TOO_LARGE, "a set has at most %d archives",
                                 ARCHIVES_MAX);
    }
    struct archive *a = &set->archives[set->n++];
    CHASSIS_TRY(archive_init(d, a, MACHINE_TEXT(d, WORK "/%zu", set->n), err));
    int rc = repository != NULL ? restic_open(d, a, repository, name, err)
                                : archive_open(d, a, name, err);
    if (rc != 0 || (set->n == 1 && set->only == NULL && archive_try(d, a, err) != 0)) {
        return chassis_error_wrap(err, "'%s' is not restored", name);
    }
    if (a->time_s > time(NULL) + AHEAD_MAX_S) {
        dctl_printf(d->err,
                    "dctl: warning: '%s' is dated in the future: if this machine's clock is right, "
                    "an archive with an earlier date may have newer data\n",
                    name);
    }
    return 0;
}

static int open_source(struct dctl *d, struct restore_set *set, const char *source,
                       struct chassis_error *err)
{
    if (strncmp(source, RESTIC_PREFIX, strlen(RESTIC_PREFIX)) != 0) {
        return add_archive(d, set, NULL, source, err);
    }
    const char *repository = source + strlen(RESTIC_PREFIX);
    for (unsigned i = 0; dctl_repeated(d, "snapshot", i) != NULL; i++) {
        CHASSIS_TRY(add_archive(d, set, repository, dctl_repeated(d, "snapshot", i), err));
    }
    if (dctl_flag(d, "snapshot")) {
        return 0;
    }
    const char *const *id = restic_choose(d, repository, set->only, err);
    if (id == NULL) {
        return dctl_code_of(err);
    }
    set->is_newest = true;
    for (; *id != NULL; id++) {
        CHASSIS_TRY(add_archive(d, set, repository, *id, err));
    }
    return 0;
}

static int restore_one_service(struct dctl *d, const struct restore_set *set,
                               struct chassis_error *err)
{
    bool starts = !dctl_flag(d, "no-start");
    if (access(MACHINE_ENV, F_OK) != 0) {
        return chassis_error_set(
            err, CHASSIS_FAILED_PRECONDITION,
            "--service needs a machine of a platform: run dctl machine add first");
    }
    CHASSIS_TRY(restore_services_check(d, set, err));
    CHASSIS_TRY(restore_services_replace(d, set, err));
    restore_services_print(d, set);
    if (starts) {
        CHASSIS_TRY(restore_services_take_over(d, set, err));
        CHASSIS_TRY(restore_services_start(d, set, err));
        app_report_damage(d, machine_own_name(d));
    }
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "service", set->only);
    dctl_add_time_ns(&d->arena, map, "time", (uint64_t)set->archives[0].time_s * CHASSIS_NS_PER_S);
    return dctl_print_or(d, map, "restored %s%s\n", set->only,
                         starts ? ""
                                : "; it stays stopped until it is restored without --no-start");
}

static int restore(struct dctl *d, char **sources, int n_sources, const struct machine *machine,
                   struct chassis_error *err)
{
    struct archive archives[ARCHIVES_MAX] = {0};
    struct restore_set set = {.archives = archives, .only = dctl_string(d, "service")};
    int lock = archive_lock(d, MACHINE_BACKUPS, err);
    if (lock < 0) {
        return lock;
    }
    (void)chassis_os_remove_tree(WORK);
    int rc = host_make_folder(d, WORK, 0700, err);
    for (int i = 0; rc == 0 && i < n_sources; i++) {
        rc = open_source(d, &set, sources[i], err);
    }
    if (rc == 0) {
        rc = set.only != NULL ? restore_one_service(d, &set, err)
                              : restore_platform(d, &set, machine, err);
    }
    for (size_t i = 0; i < set.n; i++) {
        archive_fini(&archives[i]);
    }
    rmdir(WORK);
    close(lock);
    return rc;
}

int machine_cmd_restore(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct machine machine = {0};
    bool whole = !dctl_flag(d, "service");
    char *own_repository[] = {MACHINE_TEXT(d, RESTIC_PREFIX)};
    if (argc == 0) {
        argc = 1;
        argv = own_repository;
    }
    if (dctl_flag(d, "machine")) {
        return dctl_usage(d, "--machine needs --env");
    }
    if (whole == (argc == 1)) {
        return dctl_usage(d, "give either NAME@HOST, or one source and --service");
    }
    if (dctl_flag(d, "snapshot") && strncmp(argv[0], RESTIC_PREFIX, strlen(RESTIC_PREFIX)) != 0) {
        return dctl_usage(d, "--snapshot needs " RESTIC_PREFIX "REPOSITORY");
    }
    int rc = whole ? machine_parse(d, argv[argc - 1], &machine) : 0;
    if (rc != 0) {
        return rc;
    }
    if (whole) {
        CHASSIS_TRY(machine_check_here(&machine, err));
    }
    if (dctl_flag(d, "settings")) {
        CHASSIS_TRY(restic_read_settings(d, err));
    }
    int lock = machine_lock(err);
    if (lock < 0) {
        return lock;
    }
    rc = restore(d, argv, whole ? argc - 1 : argc, &machine, err);
    close(lock);
    return rc;
}
