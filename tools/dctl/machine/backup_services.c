/* Saves the deployed services of this machine, and notes what no archive of it can have. */
#include <fnmatch.h>
#include <glob.h>
#include <inttypes.h>
#include <unistd.h>

#include "apps/data.h"
#include "apps/restored.h"
#include "backup.h"
#include "deployment/history.h"
#include "dump.h"
#include "host/stop.h"
#include "needs.h"
#include "outside.h"
#include "release/release.h"

/* --- what the history says --- */

static bool is_placed(const deploy_record *record, const char *machine)
{
    for (size_t i = 0; i < record->n_machines; i++) {
        const deploy_result *m = record->machines[i];
        if (m->outcome == DEPLOY_OUTCOME(SWITCHED) && strcmp(m->machine, machine) == 0) {
            return true;
        }
    }
    return false;
}

/* The history knows only of the databases of services in C. */
static bool may_keep_files(struct dctl *d, const char *service)
{
    deploy_state *state;
    if (app_state_read(d, service, &state, &(struct chassis_error){0}) != 0 ||
        state->good == NULL || state->good->replicated) {
        return false;
    }
    return state->good->deployment->program != NULL ||
           !machine_data_empty(d, app_path(d, service, "data"));
}

static bool is_member(const struct archive *a, const char *machine)
{
    for (size_t i = 0; i < archive_n_members(a); i++) {
        if (strcmp(archive_member(a, i)->name, machine) == 0) {
            return true;
        }
    }
    return false;
}

static void note_data_on(struct dctl *d, struct archive *a, const char *service,
                         const char *machine)
{
    archive_note(d, a, is_member(a, machine) ? ARCHIVE_DATA_ELSEWHERE : ARCHIVE_LACKS, service,
                 MACHINE_TEXT(d, "any data that %s has on %s", service, machine));
}

/* Whether the history places the service here, and the disk knows nothing of it. */
static bool is_lost_here(struct dctl *d, const deploy_record *record, const char *machine)
{
    deploy_state *state;
    return is_placed(record, machine) &&
           app_state_read(d, record->service, &state, &(struct chassis_error){0}) == 0 &&
           state->good == NULL && state->n_kept == 0;
}

static void note_placement(struct dctl *d, struct archive *a, const deploy_record *record)
{
    const char *service = record->service;
    bool lost = is_lost_here(d, record, a->machine), here = !lost && is_placed(record, a->machine);
    const char *only = deploy_record_only_machine(record);
    if (only != NULL && (lost || !is_member(a, only))) {
        archive_note(d, a, ARCHIVE_FAILED, service,
                     MACHINE_TEXT(d,
                                  "%s, which was lost with %s: see dctl machine restore --service, "
                                  "or deploy it with machines: []",
                                  service, only));
        return;
    }
    for (size_t i = 0; i < record->n_machines; i++) {
        const char *machine = record->machines[i]->machine;
        if (!is_placed(record, machine) || strcmp(machine, a->machine) == 0) {
            continue;
        }
        if (!here) {
            archive_note(d, a, ARCHIVE_ELSEWHERE, service,
                         MACHINE_TEXT(d, "%s with its secrets and data: the archive of %s has them",
                                      service, machine));
        } else if (may_keep_files(d, service)) {
            note_data_on(d, a, service, machine);
        }
    }
    for (size_t i = 0; i < record->n_data_machines; i++) {
        const char *machine = record->data_machines[i];
        if (strcmp(machine, a->machine) != 0 && (here || !is_placed(record, machine))) {
            note_data_on(d, a, service, machine);
        }
    }
}

/* Whether the service runs only on other machines, or has its data only there while it is stopped. */
static bool has_left(const deploy_record *record, const char *machine)
{
    bool runs = false, holds = record->n_data_machines == 0;
    for (size_t i = 0; i < record->n_machines; i++) {
        runs = runs || record->machines[i]->outcome == DEPLOY_OUTCOME(SWITCHED);
    }
    for (size_t i = 0; i < record->n_data_machines; i++) {
        holds = holds || strcmp(record->data_machines[i], machine) == 0;
    }
    return runs ? !is_placed(record, machine) : !holds;
}

/* Lists the services that have left this machine, with commas. */
static int note_other_machines(struct dctl *d, struct archive *a, const char **ret_left,
                               struct chassis_error *err)
{
    deploy_summary **summaries;
    CHASSIS_TRY(machine_call_as_self(d, err));
    CHASSIS_TRY(deploy_summaries_read(d, &summaries, err));
    *ret_left = "";
    for (; *summaries != NULL; summaries++) {
        const deploy_record *record = (*summaries)->current;
        note_placement(d, a, record);
        if (has_left(record, a->machine)) {
            *ret_left = MACHINE_TEXT(d, "%s,%s", *ret_left, record->service);
        }
    }
    return 0;
}

/* --- one service --- */

static bool matches(const char *pattern, const char *text)
{
    return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

static bool is_no_data(const char *name)
{
    return matches("@(aside-[0-9]*-*-??????|aside-repair-*|lost+found|unclean-ends)", name);
}

/* A restored node is another one, of another cluster. */
static bool is_of_node(const char *name)
{
    return is_no_data(name) || machine_listed("consensus,node.key,repair," APP_CHECKPOINT, name);
}

static bool is_no_state(const char *name)
{
    return !matches("@(state|secrets.pending|secrets@[0-9]*)", name);
}

/* Earlier releases serve only for a rollback, so they may be damaged. */
static int save_release(struct dctl *d, struct archive *a, const deploy_deployment *p, bool needed,
                        struct chassis_error *err)
{
    const deploy_image *image = deploy_image_of(p, release_architecture(), NULL);
    for (size_t i = 0; image != NULL && i < image->n_blobs; i++) {
        const deploy_blob *blob = image->blobs[i];
        const char *path = MACHINE_TEXT(d, ARCHIVE_BLOBS "/%s", blob->digest);
        if (archive_find(a, path) != NULL) {
            continue;
        }
        if (app_has_blob(d, blob)) {
            CHASSIS_TRY(
                archive_add_file(d, a, release_blob_path(d, APP_STORE, blob->digest), path, err));
        } else if (needed) {
            archive_note(d, a, ARCHIVE_GAP, p->service,
                         MACHINE_TEXT(d,
                                      ARCHIVE_RELEASE_GAP "%s, which is damaged: deploy it again",
                                      p->service));
        }
    }
    return 0;
}

static int save_checkpoint(struct dctl *d, struct archive *a, const deploy_instance *instance,
                           struct chassis_error *err)
{
    const char *service = instance->deployment->service,
               *host = machine_env_get(d, "DRAFT_RAFT_HOST");
    const char *target = machine_address(d, host != NULL ? host : "localhost",
                                         MACHINE_TEXT(d, "%" PRIu32, instance->port));
    const char *secret = app_path(d, service, "secrets/" ARCHIVE_SECRET);
    if (access(secret, F_OK) != 0) {
        secret = app_path(d, service, "data/" ARCHIVE_SECRET);
    }
    return backup_save_state(d, a, service, target, access(secret, F_OK) == 0 ? secret : NULL,
                             MACHINE_TEXT(d, ARCHIVE_DATA "/%s/" APP_CHECKPOINT, service),
                             &(uint64_t){0}, err);
}

static int save_data(struct dctl *d, struct archive *a, const deploy_instance *instance, bool runs,
                     struct chassis_error *err)
{
    const char *service = instance->deployment->service, *data = app_path(d, service, "data");
    if (instance->deployment->no_backup || (instance->replicated && !runs)) {
        archive_note(d, a, ARCHIVE_LACKS, service,
                     MACHINE_TEXT(d, "the data of %s, which %s", service,
                                  instance->deployment->no_backup
                                      ? "has backup: false"
                                      : "is replicated and was removed"));
        return 0;
    }
    if (!runs &&
        (access(data, F_OK) != 0 || app_data_check(d, service, &(struct chassis_error){0}) != 0)) {
        return 0;
    }
    CHASSIS_TRY(
        archive_add_data(d, a, data, service, instance->replicated ? is_of_node : is_no_data, err));
    return instance->replicated ? save_checkpoint(d, a, instance, err) : 0;
}

/* A service that was removed keeps its data, which may be on their way to another machine. Once it has
 * `left`, they are out of date. */
static int save_service(struct dctl *d, struct archive *a, const char *service, bool left,
                        struct chassis_error *err)
{
    deploy_state *state;
    CHASSIS_TRY(app_check_restored(d, service, err));
    CHASSIS_TRY(app_state_read(d, service, &state, err));
    if (state->good == NULL && (state->n_kept == 0 || left)) {
        return 0;
    }
    CHASSIS_TRY(archive_add_tree(d, a, app_path(d, service, ""),
                                 MACHINE_TEXT(d, ARCHIVE_DEPLOYED "/%s", service), is_no_state,
                                 err));
    if (state->good == NULL) {
        if (state->kept[0]->deployment->dump != NULL) {
            archive_note(d, a, ARCHIVE_LACKS, service,
                         MACHINE_TEXT(d, "the dump of %s, which is stopped", service));
        }
        return save_data(d, a, state->kept[0], false, err);
    }
    CHASSIS_TRY(app_data_check(d, service, err));
    outside_note_databases(d, a, state->good);
    CHASSIS_TRY(needs_save_program(d, a, state->good->deployment, err));
    CHASSIS_TRY(save_release(d, a, state->good->deployment, true, err));
    for (size_t i = 0; i < state->n_kept; i++) {
        CHASSIS_TRY(save_release(d, a, state->kept[i]->deployment, false, err));
    }
    dump_save(d, a, state->good); /* first, because its rows may name files */
    return save_data(d, a, state->good, true, err);
}

/* The lock keeps a deployment from changing the secrets, the release or the schema in between. */
static int save_or_note(struct dctl *d, struct archive *a, const char *service, bool left,
                        struct chassis_error *err)
{
    struct chassis_error why = {0};
    const char *secrets = app_path(d, service, "secrets");
    int rc = 0, lock = app_lock(d, err);
    if (lock < 0) {
        return lock;
    }
    if (access(secrets, F_OK) == 0) {
        rc = archive_add_tree(d, a, secrets, MACHINE_TEXT(d, ARCHIVE_APPS "/%s", service),
                              is_no_data, err);
    }
    size_t before = archive_n_entries(a);
    if (rc == 0 && save_service(d, a, service, left, &why) != 0) {
        archive_truncate(d, a, before);
        archive_note(d, a, ARCHIVE_FAILED, service,
                     MACHINE_TEXT(d, "%s: %s", service, chassis_error_text(&why)));
    }
    close(lock);
    return dctl_stop_asked() ? chassis_error_set(err, CHASSIS_CANCELLED, "told to stop") : rc;
}

/* --- all --- */

static bool is_written_by_dctl(const char *name)
{
    return strcmp(name, "machine.conf") == 0;
}

static int save_drop_ins(struct dctl *d, struct archive *a, struct chassis_error *err)
{
    glob_t found = {0};
    int rc = 0;
    (void)glob(MACHINE_UNITS "/draft-*.d", GLOB_ONLYDIR, NULL, &found);
    for (size_t i = 0; rc == 0 && i < found.gl_pathc; i++) {
        const char *path = MACHINE_TEXT(d, ARCHIVE_UNITS "%s", strrchr(found.gl_pathv[i], '/'));
        rc = archive_add_tree(d, a, found.gl_pathv[i], path, is_written_by_dctl, err);
    }
    globfree(&found);
    return rc;
}

int backup_save_services(struct dctl *d, struct archive *a, struct chassis_error *err)
{
    static const char *const folders[] = {ARCHIVE_APPS,  ARCHIVE_DEPLOYED, ARCHIVE_DATA,
                                          ARCHIVE_BLOBS, ARCHIVE_UNITS,    NULL};
    for (const char *const *folder = folders; *folder != NULL; folder++) {
        CHASSIS_TRY(archive_add_folder(d, a, *folder, err));
    }
    const char *left;
    CHASSIS_TRY(note_other_machines(d, a, &left, err));
    for (const char *const *service = app_services(d); *service != NULL; service++) {
        CHASSIS_TRY(save_or_note(d, a, *service, machine_listed(left, *service), err));
    }
    return save_drop_ins(d, a, err);
}
