/* dctl machine backup: see backup.h. */
#include "backup.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <libgen.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "apps/data.h"
#include "backup_record.h"
#include "databases.h"
#include "needs.h"
#include "os/files.h"
#include "restic.h"
#include "retention.h"
#include "settings.h"
#include "archive.h"
#include "base/array.h"
#include "cli/value.h"
#include "cluster/cluster.h"
#include "host/stop.h"
#include "machine.h"
#include "os/os.h"
#include "member/authority.h"

#define NOT_COPIED "the archive was not copied off the machine"

enum { DAY_S = 24 * 3600, STATE_MS = 4 * 3600 * 1000, SETTLE_MS = 2000 };

struct saving {
    const char *folder;
    uint64_t keep;                                   /* archives; 0 = all */
    uint64_t period_s;                               /* 0 = as noted before */
    struct machine_config configs[MACHINE_SERVICES]; /* without a program: it does not run here */
    struct machine_survey survey;
    struct archive archive;
    struct restic_position position;
    const char *file, *contents; /* NULL until there is an archive */
    const char *const *deployed;
    uint64_t bytes;
    const char *tags; /* for restic; NULL = no copy is due */
    bool copied;
};

/* --- the record in Blueprint --- */

/* A field of protobuf must be UTF-8, and a path or a text that was cut need not be. */
static char *valid_text(struct dctl *d, const char *text)
{
    struct chassis_buf plain = {0};
    dctl_write_plain(chassis_view_str(text), false, &plain);
    char *kept = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(plain));
    chassis_buf_fini(&plain);
    return kept;
}

static int note_result(struct dctl *d, const struct saving *s, const struct chassis_error *failure,
                       struct chassis_error *err)
{
    bool found;
    if (machine_call_as_self(d, &(struct chassis_error){0}) != 0 &&
        machine_call_as(d, NULL, err) != 0) {
        return dctl_code_of(err);
    }
    const char *name = machine_env_get(d, "DRAFT_RAFT_NODE_ID");
    name = name != NULL ? name : "machine";
    backup_record *record = backup_record_read(d, name, &found, err);
    if (record == NULL) {
        return dctl_code_of(err);
    }
    uint64_t began_s = (uint64_t)s->archive.time_s;
    if (s->tags != NULL && record->made_s > began_s && record->made_s <= (uint64_t)time(NULL)) {
        return 0; /* a later backup has ended during the copy */
    }
    record->period_s = s->period_s != 0 ? s->period_s : record->period_s;
    record->failed_s = failure != NULL ? (uint64_t)time(NULL) : 0;
    record->failure = valid_text(d, failure != NULL ? chassis_error_text(failure) : "");
    if (s->file != NULL) {
        record->made_s = began_s;
        record->file = valid_text(d, s->file);
        record->bytes = s->bytes;
        record->copied_s = s->copied ? record->made_s : record->copied_s;
        record->n_services = 0;
        for (const char *const *service = s->deployed; *service != NULL; service++) {
            deploy_add_line(d, &record->services, &record->n_services, *service);
        }
        backup_record_set_warnings(d, record, &s->archive);
    }
    return machine_record_set(d, name, &record->base, err);
}

/* --- what is saved --- */

static bool is_on_disk(const char *path, dev_t disk)
{
    struct stat st;
    return stat(path, &st) == 0 && st.st_dev == disk;
}

/* dctl status warns below twice a service's reserve. */
static void note_members(struct saving *s, enum machine_service service)
{
    const machine_cluster *c = s->survey.clusters[service];
    const machine_member *own = machine_find(c, s->configs[service].node_id);
    struct stat st;
    for (size_t i = 0; i < c->n_nodes; i++) {
        struct archive_member m = {c->nodes[i]->name, c->nodes[i]->peer_address};
        chassis_buf_append(&s->archive.members, &m, sizeof m);
    }
    if (own != NULL && stat(s->folder, &st) == 0 &&
        is_on_disk(s->configs[service].data, st.st_dev)) {
        s->archive.reserve = MAX(s->archive.reserve, 2 * own->disk_reserve_bytes);
    }
}

/* The registry forgets a service that is down everywhere, so this machine's units say what the
 * platform has. */
static int find_services(struct dctl *d, struct saving *s, struct chassis_error *err)
{
    const char *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    if (machine_call_as_self(d, err) != 0 || machine_configs_read(d, s->configs, err) != 0) {
        return dctl_code_of(err);
    }
    s->survey = (struct machine_survey){.targets[MACHINE_BLUEPRINT] = d->target, .invites = true};
    for (enum machine_service i = 0; i < MACHINE_SERVICES; i++) {
        s->archive.has[i] = s->configs[i].program != NULL;
        if (s->archive.has[i] && i != MACHINE_BLUEPRINT && host != NULL) {
            s->survey.targets[i] = machine_address(d, host, s->configs[i].port);
        }
    }
    uint64_t limit_ms = dctl_duration_ms(d, "timeout", MACHINE_PATIENCE_MS);
    if (machine_survey_led(d, &s->survey, limit_ms, err) != 0) {
        return dctl_code_of(err);
    }
    CHASSIS_TRY(machine_check_member(d, s->survey.clusters[MACHINE_BLUEPRINT], err));
    for (enum machine_service i = 0; i < MACHINE_FUSE; i++) {
        if (s->archive.has[i] != (s->survey.clusters[i] != NULL)) {
            return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                     "the platform has %s, and %s is not enabled here",
                                     machine_services[i], machine_unit(d, i));
        }
        if (s->archive.has[i]) {
            note_members(s, i);
        }
    }
    const char *site_file = s->configs[MACHINE_CATALYST].site_file;
    if (site_file != NULL && strncmp(site_file, MACHINE_ETC "/", strlen(MACHINE_ETC "/")) != 0) {
        archive_note(d, &s->archive, ARCHIVE_LACKS, "catalyst",
                     MACHINE_TEXT(d, "the site file %s", site_file));
    }
    return 0;
}

/* Only a node that has led throughout is sure to have sent all that was acknowledged. */
static int check_still_leads(struct dctl *d, const machine_member *before,
                             struct chassis_error *err)
{
    machine_cluster *cluster;
    if (machine_status(d, before->address, &cluster, err) != 0) {
        return dctl_code_of(err);
    }
    const machine_member *now = machine_find(cluster, cluster->leader);
    return now != NULL && now->id == before->id && now->term == before->term
               ? 0
               : chassis_error_set(err, CHASSIS_UNAVAILABLE, "its leader has changed meanwhile");
}

/* From the leader, because a follower may lack acknowledged writes. */
static int receive_state(struct dctl *d, uint64_t bytes_max, const char *targets, const char *file,
                         struct dctl_cluster_saved *saved, struct chassis_error *err)
{
    machine_cluster *cluster;
    if (machine_status(d, targets, &cluster, err) != 0) {
        return dctl_code_of(err);
    }
    const machine_member *leader = machine_find(cluster, cluster->leader);
    if (leader == NULL || !leader->connected) {
        return chassis_error_set(err, CHASSIS_UNAVAILABLE, "it has no leader");
    }
    if (dctl_client_at(d, leader->address, err) != 0) {
        return dctl_code_of(err);
    }
    int fd = open(file, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "create '%s'", file);
    }
    int rc = dctl_cluster_save(d, fd, bytes_max, STATE_MS, saved, err);
    close(fd);
    return rc != 0 ? rc : check_still_leads(d, leader, err);
}

/* `bytes` is 0 if the service does not announce its size. */
static int need_room_for_state(struct dctl *d, const struct archive *a, uint64_t bytes,
                               unsigned factor, struct chassis_error *err)
{
    uint64_t needed = bytes != 0 ? factor * bytes : archive_room(a) + 1;
    return archive_need_room(d, a, needed, err) == 0
               ? 0
               : chassis_error_wrap(err, "its state needs %u times its size", factor);
}

int backup_save_state(struct dctl *d, struct archive *a, const char *service, const char *targets,
                      const char *secret_file, const char *path, uint64_t *ret_index,
                      struct chassis_error *err)
{
    const char *file = MACHINE_TEXT(d, "%s/%s", a->tree, path);
    struct dctl_cluster_saved saved = {.allow_gaps = true};
    uint64_t failed_ns = 0, limit_ms = dctl_duration_ms(d, "timeout", MACHINE_PATIENCE_MS);
    const char *secret = NULL;
    if (secret_file != NULL && (secret = machine_secret_pin(d, secret_file, err)) == NULL) {
        return dctl_code_of(err);
    }
    machine_call_with(d, MACHINE_TLS, secret);
    unsigned factor = 1 + archive_trial_factor(service);
    while (receive_state(d, archive_room(a) / factor, targets, file, &saved, err) != 0) {
        unlink(file);
        failed_ns = failed_ns != 0 ? failed_ns : chassis_os_monotonic_ns();
        if (err->code == CHASSIS_TOO_LARGE) {
            CHASSIS_TRY(need_room_for_state(d, a, saved.bytes, factor, err));
        } else if (!dctl_worth_another_try(err->code) || !machine_pause(failed_ns, limit_ms)) {
            return dctl_code_of(err);
        }
        chassis_error_clear(err);
    }
    while (saved.gaps != NULL && saved.gaps[0] != '\0') {
        archive_note(d, a, ARCHIVE_GAP, service, strsep(&saved.gaps, "\n"));
    }
    *ret_index = saved.index;
    return archive_add_file(d, a, NULL, path, err);
}

static int save_state(struct dctl *d, struct saving *s, enum machine_service service,
                      uint64_t *ret_index, struct chassis_error *err)
{
    const char *name = machine_services[service],
               *secret = machine_secret_file(&s->configs[service]);
    const char *targets = machine_voters(d, s->survey.clusters[service], true);
    CHASSIS_TRY(archive_add_folder(d, &s->archive, name, err));
    CHASSIS_TRY(backup_save_state(d, &s->archive, name, targets, secret,
                                  MACHINE_TEXT(d, "%s/" ARCHIVE_STATE, name), ret_index, err));
    return archive_add_file(d, &s->archive, secret, MACHINE_TEXT(d, "%s/" ARCHIVE_SECRET, name),
                            err);
}

/* The files come from this machine's disk, so its Draco must have all that the saved state names.
 * A member counts the files that it lacks, and reports that, a moment after it has applied them. */
static int await_draco_files(struct dctl *d, const struct saving *s, uint64_t index,
                             struct chassis_error *err)
{
    uint64_t began_ns = chassis_os_monotonic_ns(), counted_ns = 0;
    uint64_t limit_ms = dctl_duration_ms(d, "timeout", MACHINE_PATIENCE_MS) + SETTLE_MS;
    do {
        machine_cluster *cluster;
        uint64_t asked_ns = chassis_os_monotonic_ns();
        if (machine_status(d, s->survey.targets[MACHINE_DRACO], &cluster, err) != 0) {
            chassis_error_clear(err);
            continue;
        }
        const machine_member *own = machine_find(cluster, s->configs[MACHINE_DRACO].node_id);
        if (own == NULL || !own->connected || own->applied < index) {
            continue;
        }
        if (counted_ns == 0) {
            counted_ns = chassis_os_monotonic_ns() + SETTLE_MS * CHASSIS_NS_PER_MS;
        }
        if (own->missing == 0 && (cluster->n_nodes == 1 || asked_ns >= counted_ns)) {
            return 0;
        }
    } while (machine_pause(began_ns, limit_ms));
    return chassis_error_set(
        err, CHASSIS_UNAVAILABLE,
        "this machine's Draco is down, behind or lacks files: see dctl status");
}

static bool is_partial(const char *name)
{
    return strncmp(name, ".partial-", 9) == 0 || strcmp(name, "lost+found") == 0;
}

static int save_draco_files(struct dctl *d, struct saving *s, uint64_t index,
                            struct chassis_error *err)
{
    const struct machine_config *c = &s->configs[MACHINE_DRACO];
    if (await_draco_files(d, s, index, err) != 0 ||
        archive_add_tree(d, &s->archive, c->draco_keys, ARCHIVE_DRACO_KEYS, is_partial, err) != 0) {
        return dctl_code_of(err);
    }
    return c->draco_objects == NULL ? 0
                                    : archive_add_tree(d, &s->archive, c->draco_objects,
                                                       ARCHIVE_DRACO_OBJECTS, is_partial, err);
}

static int save_service(struct dctl *d, struct saving *s, enum machine_service service,
                        struct chassis_error *err)
{
    const char *devices = s->configs[service].devices_secret;
    uint64_t index = 0;
    if (save_state(d, s, service, &index, err) != 0) {
        return dctl_code_of(err);
    }
    if (service == MACHINE_BLUEPRINT) {
        s->position = (struct restic_position){s->survey.clusters[service]->cluster_id, index,
                                               (uint64_t)chassis_wall_ns(chassis_clock_posix()) /
                                                   CHASSIS_NS_PER_MS};
    }
    if (service == MACHINE_CATALYST && access(devices, F_OK) == 0) {
        return archive_add_file(d, &s->archive, devices, ARCHIVE_DEVICES_SECRET, err);
    }
    return service == MACHINE_DRACO ? save_draco_files(d, s, index, err) : 0;
}

/* These belong to one machine, or to a command that is running. */
static bool is_local(const char *name)
{
    static const char *const patterns[] = {"machine",     "machine.[12]",  "machine.new",
                                           "machine.env", "authority",     "authority.key.pending",
                                           "operator",    "joined",        "restoring",
                                           ".trial.yaml", "*.before-join", "*.before-restore"};
    for (size_t i = 0; i < ARRAY_LEN(patterns); i++) {
        if (fnmatch(patterns[i], name, 0) == 0) {
            return true;
        }
    }
    return false;
}

static int save_configuration(struct dctl *d, struct saving *s, struct chassis_error *err)
{
    struct archive *a = &s->archive;
    const char *authority = MACHINE_TEXT(d, "%s/" ARCHIVE_AUTHORITY, a->tree);
    if (archive_add_tree(d, a, MACHINE_ETC, ARCHIVE_ETC, is_local, err) != 0 ||
        archive_add_file(d, a, MACHINE_ENV, ARCHIVE_ENV, err) != 0 ||
        archive_add_file(d, a, MACHINE_TLS "/ca.pem", ARCHIVE_CA, err) != 0 ||
        machine_call_as_self(d, err) != 0 || machine_authority_copy(d, authority, err) != 0) {
        return dctl_code_of(err);
    }
    return access(authority, F_OK) != 0 ? 0 : archive_add_file(d, a, NULL, ARCHIVE_AUTHORITY, err);
}

/* Replicated services in the registry that are not deployed here. */
static void note_other_clusters(struct dctl *d, struct saving *s)
{
    const char *others = s->survey.others;
    for (char *rest = others != NULL ? MACHINE_TEXT(d, "%s", others) : NULL; rest != NULL;) {
        const char *name = strsep(&rest, ", ");
        if (name[0] != '\0' &&
            archive_find(&s->archive, MACHINE_TEXT(d, ARCHIVE_DEPLOYED "/%s", name)) == NULL) {
            archive_note(
                d, &s->archive, ARCHIVE_LACKS, deploy_is_name(name) ? name : DEPLOY_PLATFORM,
                MACHINE_TEXT(d, "%s: unless it is deployed, save it with dctl cluster backup",
                             name));
        }
    }
}

/* Saves each reader before what it reads, so that after a restore no position lies beyond the end of
 * its source. Drasi reads the other three. Catalyst's streams copy the changes of Draco and
 * Blueprint, and its groups start jobs. Draco's state names its files. The deployed services
 * come last: Catalyst keeps their positions, and so repeats events to them and skips none. */
static int save_all(struct dctl *d, struct saving *s, struct chassis_error *err)
{
    static const enum machine_service order[MACHINE_CLUSTERS] = {MACHINE_DRASI, MACHINE_CATALYST,
                                                                 MACHINE_DRACO, MACHINE_BLUEPRINT};
    for (size_t i = 0; i < MACHINE_CLUSTERS; i++) {
        if (s->archive.has[order[i]] && save_service(d, s, order[i], err) != 0) {
            return chassis_error_wrap(err, "save %s", machine_services[order[i]]);
        }
    }
    if (save_configuration(d, s, err) != 0) {
        return chassis_error_wrap(err, "save the configuration");
    }
    if (archive_try(d, &s->archive, err) != 0) { /* before the services' data take their room */
        return chassis_error_wrap(err, "verify the new archive");
    }
    CHASSIS_TRY(needs_save_platform(d, &s->archive, s->configs, err));
    if (backup_save_services(d, &s->archive, err) != 0) {
        return chassis_error_wrap(err, "save the deployed services");
    }
    note_other_clusters(d, s);
    return 0;
}

/* --- the folder of archives --- */

static void describe(struct dctl *d, struct saving *s)
{
    s->contents = archive_contents(d, &s->archive, 1);
    s->deployed = archive_list(d, &s->archive, ARCHIVE_DEPLOYED);
    archive_print_summary(d, &s->archive);
}

/* The folder may be new, and so may its parents. Some, as those of an automounter, cannot be synced. */
static int sync_with_parents(struct dctl *d, const char *folder, struct chassis_error *err)
{
    CHASSIS_TRY(host_sync_folder(folder, err));
    for (char *path = MACHINE_TEXT(d, "%s", folder); strlen(path) > 1;) {
        path = dirname(path);
        (void)host_sync_folder(path, &(struct chassis_error){0});
    }
    return 0;
}

static int make_archive(struct dctl *d, struct saving *s, struct chassis_error *err)
{
    struct archive *a = &s->archive;
    struct stat st;
    if (archive_init(d, a, MACHINE_TEXT(d, "%s/" MACHINE_BACKUP_WORK, s->folder), err) != 0 ||
        find_services(d, s, err) != 0) {
        return dctl_code_of(err);
    }
    const char *part = MACHINE_TEXT(d, "%s/archive.part", a->work);
    a->time_s = time(NULL);
    a->machine = machine_own_name(d);
    a->older = s->keep != 0 ? s->folder : NULL;
    struct chassis_buf held = {0};
    database_hold_outboxes(&held);
    int rc = save_all(d, s, err);
    database_release_outboxes(&held);
    CHASSIS_TRY(rc);
    CHASSIS_TRY(archive_pack(d, a, part, err));
    bool complete = archive_check_complete(a, &(struct chassis_error){0}) == 0;
    const char *file = retention_name(d, s->folder, a->time_s, complete);
    if (stat(part, &st) != 0 || rename(part, file) != 0) {
        return chassis_error_code(err, -errno, "name the archive '%s'", file);
    }
    CHASSIS_TRY(sync_with_parents(d, s->folder, err));
    s->file = file;
    s->bytes = (uint64_t)st.st_size;
    describe(d, s);
    return 0;
}

static int make_and_prune(struct dctl *d, struct saving *s, struct chassis_error *err)
{
    if (access(MACHINE_RESTORING, F_OK) == 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the restore of this machine is unfinished");
    }
    CHASSIS_TRY(make_archive(d, s, err));
    (void)chassis_os_remove_tree(s->archive.tree);
    retention_warn_of_future(d, s->folder);
    if (s->keep != 0) {
        retention_keep(d, s->folder, s->keep);
    }
    if (access(RESTIC_SETTINGS, F_OK) == 0 &&
        restic_prepare(d, &s->archive, &s->position, backup_never_copied(d), &s->tags, err) != 0) {
        return chassis_error_wrap(err, NOT_COPIED);
    }
    return 0;
}

/* The copy may take hours, so it runs without the lock. */
static int save_in_folder(struct dctl *d, struct saving *s, struct chassis_error *err)
{
    char full[PATH_MAX];
    int lock = archive_lock(d, s->folder, err);
    if (lock < 0) {
        return lock;
    }
    s->folder = realpath(s->folder, full) != NULL ? MACHINE_TEXT(d, "%s", full) : s->folder;
    int rc = make_and_prune(d, s, err);
    archive_fini(&s->archive);
    close(lock);
    CHASSIS_TRY(rc);
    if (s->tags != NULL && restic_copy(d, s->archive.machine, s->file, s->tags, err) != 0) {
        return chassis_error_wrap(err, NOT_COPIED);
    }
    s->copied = s->tags != NULL;
    return archive_check_complete(&s->archive, err);
}

/* A step that a signal has cut short names another cause. */
static int end_catching(int rc, struct chassis_error *err)
{
    return dctl_stop_release() && rc != 0
               ? chassis_error_set(err, CHASSIS_CANCELLED, "it was stopped by a signal")
               : rc;
}

static int back_up(struct dctl *d, struct saving *s, struct chassis_error *err)
{
    struct chassis_error why = {0};
    if (geteuid() != 0 || access(MACHINE_ENV, F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "give --env, or run this command as root on a machine of dctl "
                                 "machine init or add; elsewhere use dctl cluster backup");
    }
    if (dctl_flag(d, "check")) {
        app_data_monitor(d);
        return backup_check(d, err);
    }
    if (dctl_flag(d, "settings") || dctl_flag(d, "stop-copying")) {
        return settings_change_backups(d, err);
    }
    int mark = backup_mark_begin(d);
    dctl_stop_catch();
    int rc = end_catching(save_in_folder(d, s, err), err);
    bool noted = note_result(d, s, rc != 0 ? err : NULL, &why) == 0;
    backup_mark_end(mark, noted || rc == 0);
    if (!noted) {
        dctl_printf(d->err, "dctl: Blueprint has not noted the result: %s\n",
                    chassis_error_text(&why));
    }
    return s->file != NULL ? rc : chassis_error_wrap(err, "no backup was made");
}

/* --- the command --- */

static int print_archive(struct dctl *d, const struct saving *s, const char *verdict)
{
    struct dctl_node *map = dctl_map(&d->arena);
    dctl_add_text(&d->arena, map, "file", s->file);
    dctl_add_u64(&d->arena, map, "bytes", s->bytes);
    dctl_add_time_ns(&d->arena, map, "time", (uint64_t)s->archive.time_s * CHASSIS_NS_PER_S);
    struct dctl_node *services = dctl_add(map, "services", dctl_list(&d->arena));
    for (size_t i = 0; i < MACHINE_SERVICES; i++) {
        if (s->archive.has[i]) {
            dctl_add_text(&d->arena, services, NULL, machine_services[i]);
        }
    }
    struct dctl_node *deployed = dctl_add(map, "deployed", dctl_list(&d->arena));
    for (const char *const *name = s->deployed; *name != NULL; name++) {
        dctl_add_text(&d->arena, deployed, NULL, *name);
    }
    struct dctl_node *lacks = dctl_add(map, "lacks", dctl_list(&d->arena));
    for (const struct archive_note *n = s->archive.notes; n != NULL; n = n->next) {
        dctl_add_text(&d->arena, lacks, NULL, n->text);
    }
    dctl_add_bool(&d->arena, map, "copied", s->copied);
    return dctl_print_or(d, map, "%s%s  %.1f MB: %s%s\n", verdict, s->file, (double)s->bytes / 1e6,
                         s->contents, s->copied ? "; copied by restic" : "");
}

static int verify_in(struct dctl *d, struct saving *s, const char *folder,
                     struct chassis_error *err)
{
    CHASSIS_TRY(archive_init(d, &s->archive, MACHINE_TEXT(d, "%s/work", folder), err));
    CHASSIS_TRY(archive_open(d, &s->archive, s->file, err));
    CHASSIS_TRY(archive_try(d, &s->archive, err));
    describe(d, s);
    return archive_check_complete(&s->archive, err);
}

static int verify(struct dctl *d, const char *file, struct chassis_error *err)
{
    const char *temporary = getenv("TMPDIR");
    temporary = temporary != NULL && temporary[0] == '/' ? temporary : "/var/tmp";
    char *folder = MACHINE_TEXT(d, "%s/dctl-verify-XXXXXX", temporary);
    struct saving s = {.file = file};
    struct stat st;
    if (mkdtemp(folder) == NULL) {
        return chassis_error_code(err, -errno, "make a folder in '%s'", temporary);
    }
    dctl_stop_catch();
    int rc = verify_in(d, &s, folder, err);
    archive_fini(&s.archive);
    rmdir(folder);
    if (end_catching(rc, err) != 0) {
        return chassis_error_wrap(err, "verify '%s'", file);
    }
    s.bytes = stat(file, &st) == 0 ? (uint64_t)st.st_size : 0;
    return print_archive(d, &s, "sound: ");
}

int machine_cmd_backup(struct dctl *d, int argc, char **argv, struct chassis_error *err)
{
    struct saving s = {.folder = dctl_field_or(d, "to", MACHINE_BACKUPS),
                       .keep = dctl_number(d, "keep", 0),
                       .period_s = dctl_duration_ms(d, "period", 0) / 1000};
    bool makes = dctl_flag(d, "to") || dctl_flag(d, "keep") || dctl_flag(d, "period");
    if (makes + dctl_flag(d, "verify") + dctl_flag(d, "check") + dctl_flag(d, "settings") +
            dctl_flag(d, "stop-copying") >
        1) {
        return dctl_usage(d, "--settings, --stop-copying, --verify and --check make no backup, and "
                             "take no other option");
    }
    if (dctl_flag(d, "verify")) {
        return verify(d, dctl_string(d, "verify"), err);
    }
    if (s.folder[0] == '\0' || (dctl_flag(d, "keep") && s.keep == 0) ||
        (dctl_flag(d, "period") && (s.period_s == 0 || s.period_s > 366 * DAY_S))) {
        return dctl_usage(d, "--to is not empty, --keep is at least 1, and --period is 1s to 366d");
    }
    int rc = back_up(d, &s, err);
    int printed = s.file != NULL ? print_archive(d, &s, "") : 0;
    return rc != 0 ? rc : printed;
}
