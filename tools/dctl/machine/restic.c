#include "restic.h"

#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "apps/apps.h"
#include "cli/value.h"
#include "deployment/history.h"
#include "host/transfer.h"
#include "host/words.h"

#define FILE_NAME "draft.tar"
#define TAG       "draft"

enum { COPY_MS = 10 * 3600 * 1000, LOCK_MS = 5 * 60 * 1000, SET_MS = 3600 * 1000 };
enum { IDLE_MS = 10 * 60 * 1000, WARNINGS_MAX = 4096 };

struct snapshot {
    const char *id, *host, *time;
    const char *tags; /* "a,b" */
    uint64_t epoch, index, saved_ms;
};

/* The file with restic's environment, and its name in messages. */
static const char *settings = RESTIC_SETTINGS, *settings_name = RESTIC_SETTINGS;

/* The caller's variables come last, and so count only where the file has none. A caller with a password
 * means another repository than this machine's. */
static int run_restic(struct dctl *d, struct host_run *run, bool restores,
                      struct chassis_error *err)
{
    bool has_password = getenv("RESTIC_PASSWORD") != NULL ||
                        getenv("RESTIC_PASSWORD_FILE") != NULL ||
                        getenv("RESTIC_PASSWORD_COMMAND") != NULL;
    has_password = has_password && !dctl_flag(d, "settings");
    if (restores && !has_password && access(settings, F_OK) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "this machine has no " RESTIC_SETTINGS
                                 ": name an archive, give --settings, or set RESTIC_PASSWORD");
    }
    run->environment = restores && has_password ? NULL : machine_environment_of(d, settings);
    int rc = host_run_transfer(d, run, dctl_duration_ms(d, "timeout", IDLE_MS), err);
    if (run->exit_code == HOST_TIMED_OUT) {
        return chassis_error_wrap(err, "the repository makes little or no progress");
    }
    return run->exit_code == HOST_NOT_STARTED
               ? chassis_error_wrap(err, "install the package restic")
               : rc;
}

/* The repository of the settings stays off the command line, because its URL may hold a password. */
static const char *const *make_reader_argv(struct dctl *d, const char *repository,
                                           const char *const *words)
{
    struct host_words argv = {0};
    host_words_add(d, &argv, "restic");
    host_words_add(d, &argv, "--no-lock");
    if (repository != NULL) {
        host_words_add(d, &argv, "--no-cache");
    }
    if (repository != NULL && repository[0] != '\0') {
        host_words_add(d, &argv, "--repo");
        host_words_add(d, &argv, repository);
    }
    for (; *words != NULL; words++) {
        host_words_add(d, &argv, *words);
    }
    return argv.items;
}

/* --- listing --- */

static const char *text_of(struct dctl *d, const struct dctl_node *node)
{
    return node != NULL ? MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(node->text)) : "";
}

/* 0 if the text lacks the prefix. */
static uint64_t number_after(const char *text, const char *prefix)
{
    const char *found = strstr(text, prefix);
    return found != NULL ? strtoull(found + strlen(prefix), NULL, 10) : 0;
}

static int newest_first(const void *a, const void *b)
{
    const struct snapshot *x = a, *y = b;
    if (x->epoch != y->epoch) {
        return x->epoch < y->epoch ? 1 : -1;
    }
    if (x->index != y->index) {
        return x->index < y->index ? 1 : -1;
    }
    return (x->saved_ms < y->saved_ms) - (x->saved_ms > y->saved_ms);
}

static void read_warnings(void *warnings, const int fds[3])
{
    off_t size = lseek(fds[2], 0, SEEK_CUR);
    ssize_t n = pread(fds[2], warnings, WARNINGS_MAX, MAX(size - WARNINGS_MAX, 0));
    ((char *)warnings)[MAX(n, 0)] = '\0';
}

/* restic 0.17 and later retry for a quarter of an hour, even where the cause will not pass. */
static int no_answer(const char *warnings, struct chassis_error *err)
{
    const char *retry = strstr(warnings, "returned error, retrying after");
    const char *cause = retry != NULL ? strstr(retry, ": ") : NULL;
    if (cause == NULL) {
        cause = "";
    }
    return chassis_error_set(err, CHASSIS_UNAVAILABLE, "restic's repository does not answer%.*s",
                             (int)strcspn(cause, "\n"), cause);
}

/* Without `repository` it is this machine's. restic leaves out a snapshot that it cannot read, which may
 * be the newest, and still succeeds. */
static int ask_snapshots(struct dctl *d, const char *repository, struct dctl_node **ret_list,
                         struct chassis_error *err)
{
    char warnings[WARNINGS_MAX + 1] = "";
    const char *const *argv = make_reader_argv(
        d, repository, (const char *[]){"snapshots", "--json", "--tag", TAG, NULL});
    struct host_run run = {.argv = argv,
                           .limit_ms = dctl_duration_ms(d, "timeout", 0),
                           .watch = read_warnings,
                           .arg = warnings};
    int rc = run_restic(d, &run, repository != NULL, err);
    if (run.exit_code == HOST_TIMED_OUT) {
        return no_answer(warnings, err);
    }
    CHASSIS_TRY(rc);
    const char *unread = strstr(warnings, "load snapshot");
    if (unread != NULL) {
        return chassis_error_set(
            err, CHASSIS_CORRUPT,
            "the repository is damaged (see restic check; --snapshot restores others): cannot %.*s",
            (int)strcspn(unread, "\n"), unread);
    }
    return dctl_json_parse(&d->arena, chassis_view_str(run.printed), ret_list, err);
}

/* Newest first. The list ends with one that has no id. NULL after an error. */
static const struct snapshot *list_snapshots(struct dctl *d, const char *repository,
                                             struct chassis_error *err)
{
    struct dctl_node *list = NULL;
    size_t n = 0;
    if (ask_snapshots(d, repository, &list, err) != 0 || list == NULL) {
        return NULL;
    }
    for (const struct dctl_node *node = list->first; node != NULL; node = node->next) {
        n++;
    }
    struct snapshot *all = chassis_arena_zalloc(&d->arena, (n + 1) * sizeof *all), *s = all;
    for (const struct dctl_node *node = list->first; node != NULL; node = node->next) {
        const struct dctl_node *tags = dctl_find(node, "tags");
        struct snapshot found = {.id = text_of(d, dctl_find(node, "id")),
                                 .host = text_of(d, dctl_find(node, "hostname")),
                                 .time = text_of(d, dctl_find(node, "time")),
                                 .tags = TAG};
        for (const struct dctl_node *t = tags != NULL ? tags->first : NULL; t != NULL;
             t = t->next) {
            found.tags = MACHINE_TEXT(d, "%s,%s", found.tags, text_of(d, t));
        }
        found.epoch = number_after(found.tags, ",epoch=");
        found.index = number_after(found.tags, ",index=");
        found.saved_ms = number_after(found.tags, ",saved=");
        if (found.saved_ms != 0) {
            *s++ = found;
        }
    }
    qsort(all, (size_t)(s - all), sizeof *all, newest_first);
    return all;
}

/* --- copying --- */

/* Two that make a repository at once may each leave a key, of which only one opens it. So the machines
 * take the deployers' lock for this. restic refuses to make one that exists. */
static int make_repository(struct dctl *d, struct chassis_error *err)
{
    struct host_run init = {.argv = (const char *[]){"restic", "init", NULL}};
    struct deploy_lock *lock;
    CHASSIS_TRY(machine_call_as_self(d, err));
    CHASSIS_TRY(deploy_lock_take(d, "machine backup", LOCK_MS, &lock, err));
    int rc = run_restic(d, &init, false, err);
    deploy_lock_release(lock);
    if (rc == 0) {
        dctl_printf(
            d->err,
            "dctl: restic has made a new repository: keep its password off the machines too\n");
    }
    return rc != 0 && strstr(chassis_error_text(err), "already") == NULL ? rc : 0;
}

/* As list_snapshots. A repository that has vanished, as with its mount, is not replaced by an empty one. */
static const struct snapshot *open_repository(struct dctl *d, bool first, struct chassis_error *err)
{
    const struct snapshot *all = list_snapshots(d, NULL, err);
    if (all != NULL || err->code != CHASSIS_FAILED_PRECONDITION) {
        return all;
    }
    if (!first) {
        chassis_error_wrap(err, "open the repository (a new one needs restic init)");
        return NULL;
    }
    chassis_error_clear(err);
    if (make_repository(d, err) != 0) {
        return NULL;
    }
    chassis_error_clear(err);
    return list_snapshots(d, NULL, err);
}

/* The log begins anew in another cluster, and goes back with a machine that returns to an image of its disk. */
static uint64_t epoch_of(struct dctl *d, const struct snapshot *all, const char *machine,
                         const struct restic_position *at)
{
    bool continues = machine_listed(all->tags, MACHINE_TEXT(d, "cluster=%s", at->cluster));
    for (const struct snapshot *s = all; continues && s->id != NULL && s->epoch == all->epoch;
         s++) {
        continues = s->index <= at->index || strcmp(s->host, machine) != 0;
    }
    return continues ? all->epoch : all->epoch + 1;
}

/* The machines from before a restore may come back. Their old data would then be the newest set. */
static int check_no_successor(struct dctl *d, const struct snapshot *all,
                              const struct restic_position *at, struct chassis_error *err)
{
    const char *own = MACHINE_TEXT(d, "cluster=%s", at->cluster);
    const struct snapshot *s = all;
    while (s->id != NULL && !machine_listed(s->tags, own)) {
        s++;
    }
    if (s == all || s->id == NULL) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                             "%.64s has put a later platform into the repository. If that was a "
                             "trial, restic forget the snapshots with the tag epoch=%" PRIu64
                             ". If it has replaced this one, switch this machine off",
                             all->host, all->epoch);
}

/* A comment would become a part of the password. A URL without its scheme would be a local folder. */
static int check_settings(struct dctl *d, struct chassis_error *err)
{
    static const char commented[] = "*([ \t])[A-Za-z]!(*=*)=*([ \t])@(\"*\"|'*'|[!\"' \t]*)[ \t]#*";
    static const char only_comment[] = "*([ \t])[A-Za-z]!(*=*)=+([ \t])#*";
    static const char for_shell[] = "*([ \t])[A-Za-z]!(*=*)=*([ \t\"])[$`][({A-Za-z_]*";
    struct stat st;
    if (stat(settings, &st) == 0 && (st.st_mode & 0077) != 0) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "others can read the password: run chmod 600 " RESTIC_SETTINGS);
    }
    const char *text = host_read(d, settings, err);
    if (text == NULL) {
        return dctl_code_of(err);
    }
    char *rest = MACHINE_TEXT(d, "%s", text);
    for (unsigned line = 1; rest != NULL; line++) {
        const char *setting = strsep(&rest, "\n");
        if (fnmatch(only_comment, setting, FNM_EXTMATCH) == 0) {
            dctl_printf(d->err,
                        "dctl: warning: %s:%u: the text from # on is the value, and no comment\n",
                        settings_name, line);
        }
        if (fnmatch(for_shell, setting, FNM_EXTMATCH) == 0) {
            dctl_printf(d->err,
                        "dctl: warning: %s:%u: variables and commands are not expanded; if this "
                        "text is the value, put it into single quotes\n",
                        settings_name, line);
        }
        if (fnmatch(commented, setting, FNM_EXTMATCH) == 0) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "%s:%u: put the comment on a line of its own, "
                                     "or the value into quotes",
                                     settings_name, line);
        }
    }
    for (char **pair = machine_environment_of(d, settings); *pair != NULL; pair++) {
        if (fnmatch("RESTIC_REPOSITORY=[!/]*", *pair, 0) == 0 && strchr(*pair, ':') == NULL) {
            return chassis_error_set(err, CHASSIS_CONFIG,
                                     "RESTIC_REPOSITORY must begin with a scheme such as s3: or "
                                     "sftp:, or with / for a folder");
        }
    }
    return 0;
}

static bool has_setting(struct dctl *d, const char *pattern)
{
    char **pair = machine_environment_of(d, settings);
    while (*pair != NULL && fnmatch(pattern, *pair, FNM_EXTMATCH) != 0) {
        pair++;
    }
    return *pair != NULL;
}

int restic_read_settings(struct dctl *d, struct chassis_error *err)
{
    static const char *const own[] = {"RESTIC_REPOSITORY",       "RESTIC_REPOSITORY_FILE",
                                      "RESTIC_PASSWORD",         "RESTIC_PASSWORD_FILE",
                                      "RESTIC_PASSWORD_COMMAND", NULL};
    struct chassis_view text;
    CHASSIS_TRY(dctl_read_text(d, dctl_file_input(d, dctl_string(d, "settings")), &text, err));
    int fd = memfd_create("settings", MFD_CLOEXEC); /* it stays open */
    int rc = fd < 0 || fchmod(fd, 0600) != 0 ? -errno : host_write_all(fd, text);
    if (rc != 0) {
        return chassis_error_code(err, rc, "copy the settings");
    }
    settings = MACHINE_TEXT(d, "/proc/self/fd/%d", fd);
    settings_name = "settings";
    for (const char *const *name = own; *name != NULL; name++) {
        unsetenv(*name); /* the timer will not have the caller's */
    }
    if (!has_setting(d, "RESTIC_REPOSITORY?(_FILE)=?*") ||
        !has_setting(d, "RESTIC_PASSWORD?(_FILE|_COMMAND)=?*")) {
        return chassis_error_set(
            err, CHASSIS_CONFIG,
            "the settings need the lines RESTIC_REPOSITORY=… and RESTIC_PASSWORD=…");
    }
    return check_settings(d, err);
}

/* Warns of a folder on the root file system: the user may mean the workstation's, or an unmounted disk. */
static void warn_of_local_repository(struct dctl *d)
{
    for (char **pair = machine_environment_of(d, settings); *pair != NULL; pair++) {
        struct stat folder, root;
        if (fnmatch("RESTIC_REPOSITORY=?(local:)/*", *pair, FNM_EXTMATCH) != 0) {
            continue;
        }
        const char *path = *pair + strcspn(*pair, "/");
        if (stat(path, &folder) == 0 && stat("/", &root) == 0 && folder.st_dev == root.st_dev) {
            dctl_printf(d->err,
                        "dctl: warning: %s is on this machine's own disk, and would be lost with "
                        "it: use a repository such as s3: or sftp:\n",
                        path);
        }
    }
}

int restic_store_settings(struct dctl *d, struct chassis_error *err)
{
    const char *text = host_read(d, settings, err);
    if (text == NULL || open_repository(d, true, err) == NULL) {
        return chassis_error_wrap(err, "the settings are not stored");
    }
    warn_of_local_repository(d);
    return host_write(RESTIC_SETTINGS, chassis_view_str(text), 0600, false, err);
}

int restic_prepare(struct dctl *d, const struct archive *a, const struct restic_position *at,
                   bool first, const char **ret_tags, struct chassis_error *err)
{
    CHASSIS_TRY(check_settings(d, err));
    const struct snapshot *all = open_repository(d, first, err);
    if (all == NULL) {
        return dctl_code_of(err);
    }
    CHASSIS_TRY(check_no_successor(d, all, at, err));
    const char *tags =
        MACHINE_TEXT(d, TAG ",cluster=%s,epoch=%" PRIu64 ",index=%" PRIu64 ",saved=%" PRIu64,
                     at->cluster, epoch_of(d, all, a->machine, at), at->index, at->saved_ms);
    for (const char *const *name = archive_list(d, a, ARCHIVE_DEPLOYED); *name != NULL; name++) {
        tags = MACHINE_TEXT(d, "%s,has=%s", tags, *name);
        if (!archive_has_damaged_data(a, *name)) {
            tags = MACHINE_TEXT(d, "%s,sound=%s", tags, *name);
        }
    }
    for (const struct archive_note *n = a->notes; n != NULL; n = n->next) {
        if (n->kind == ARCHIVE_ELSEWHERE || n->kind == ARCHIVE_FAILED) {
            tags = MACHINE_TEXT(d, "%s,needs=%s", tags, n->service);
        }
    }
    *ret_tags = tags;
    return 0;
}

int restic_copy(struct dctl *d, const char *machine, const char *file, const char *tags,
                struct chassis_error *err)
{
    const char *argv[] = {"restic",  "backup", "--quiet", "--stdin", "--stdin-filename",
                          FILE_NAME, "--host", machine,   "--tag",   tags,
                          NULL};
    struct host_run copy = {.argv = argv, .input_file = file, .limit_ms = COPY_MS};
    struct host_run unlock = {.argv = (const char *[]){"restic", "unlock", NULL}};
    int rc = run_restic(d, &copy, false, err);
    /* A killed restic prune leaves its lock. restic unlock removes only stale ones. */
    if (rc == 0 || copy.exit_code == HOST_TIMED_OUT ||
        strstr(chassis_error_text(err), "lock") == NULL ||
        run_restic(d, &unlock, false, &(struct chassis_error){0}) != 0) {
        return rc;
    }
    chassis_error_clear(err);
    return run_restic(d, &copy, false, err);
}

/* --- choosing --- */

static const struct snapshot *newest_with(struct dctl *d, const struct snapshot *all,
                                          const char *service)
{
    const char *tag = MACHINE_TEXT(d, "has=%s", service);
    while (all->id != NULL && !machine_listed(all->tags, tag)) {
        all++;
    }
    return all->id != NULL ? all : NULL;
}

/* Each machine of a service has data of its own. So where it runs, the machine's last snapshot is
 * preferred to newer ones. */
static const struct snapshot *newest_for_here(struct dctl *d, const struct snapshot *all,
                                              const char *service)
{
    const char *name = machine_own_name(d);
    const struct snapshot *own = all;
    deploy_state *state;
    while (own->id != NULL && strcmp(own->host, name) != 0) {
        own++;
    }
    bool runs = deploy_is_name(service) &&
                app_state_read(d, service, &state, &(struct chassis_error){0}) == 0 &&
                state->good != NULL && !state->good->replicated;
    return runs && newest_with(d, own, service) == own ? own : newest_with(d, all, service);
}

/* A service must be saved after the platform, or Catalyst would not repeat the events that its data lack.
 * NULL if one is missing. */
static const char *const *set_of(struct dctl *d, const struct snapshot *all,
                                 const struct snapshot *platform, const char **ret_missing)
{
    const char **ids = chassis_arena_zalloc(&d->arena, strlen(platform->tags) * sizeof *ids);
    ids[0] = platform->id;
    for (char *rest = MACHINE_TEXT(d, "%s", platform->tags); rest != NULL;) {
        const char *tag = strsep(&rest, ",");
        if (strncmp(tag, "needs=", strlen("needs=")) != 0) {
            continue;
        }
        const struct snapshot *s = newest_with(d, all, tag + strlen("needs="));
        if (s == NULL || newest_first(platform, s) < 0) {
            *ret_missing = tag + strlen("needs=");
            return NULL;
        }
        size_t i = 0;
        while (ids[i] != NULL && ids[i] != s->id) {
            i++;
        }
        ids[i] = s->id;
    }
    return ids;
}

const char *const *restic_choose(struct dctl *d, const char *repository, const char *service,
                                 struct chassis_error *err)
{
    const struct snapshot *all = list_snapshots(d, repository, err);
    if (all == NULL) {
        return NULL;
    }
    const struct snapshot *newest = service != NULL ? newest_for_here(d, all, service) : all;
    if (newest == NULL || newest->id == NULL) {
        chassis_error_set(err, CHASSIS_NOT_FOUND, "the repository has no backup of %s",
                          service != NULL ? service : "Draft");
        return NULL;
    }
    const char *missing = "";
    if (service != NULL) {
        return set_of(d, all, &(struct snapshot){.id = newest->id, .tags = TAG}, &missing);
    }
    for (const struct snapshot *s = all; s->id != NULL; s++) {
        const char *const *ids = set_of(d, all, s, &missing);
        if (ids != NULL && llabs((long long)(newest->saved_ms - s->saved_ms)) > SET_MS) {
            dctl_printf(d->err,
                        "dctl: the snapshot %.8s of %s is newer (%.19s), but no backup of %s "
                        "followed it: see --snapshot\n",
                        newest->id, newest->host, newest->time, missing);
        }
        if (ids != NULL) {
            return ids;
        }
    }
    chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                      "no set in the repository is complete: %s is missing; to do without it, give "
                      "--snapshot %.8s",
                      missing, newest->id);
    return NULL;
}

/* For the tar and its contents. restic itself would fill the disk, which running services may share. */
static int check_room(struct dctl *d, const struct archive *a, const char *repository,
                      const char *id, struct chassis_error *err)
{
    struct host_run run = {.argv = make_reader_argv(
                               d, repository, (const char *[]){"stats", "--json", "--", id, NULL})};
    if (run_restic(d, &run, true, err) != 0) {
        return chassis_error_wrap(err, "it is damaged, or cannot be fetched");
    }
    return archive_need_room(d, a, 2 * number_after(run.printed, "\"total_size\":"), err);
}

int restic_open(struct dctl *d, struct archive *a, const char *repository, const char *id,
                struct chassis_error *err)
{
    const char *file = MACHINE_TEXT(d, "%s/" FILE_NAME, a->work);
    const char *const *argv = make_reader_argv(
        d, repository, (const char *[]){"restore", "--target", a->work, "--", id, NULL});
    dctl_printf(d->err, "fetching the snapshot %.8s\n", id);
    CHASSIS_TRY(check_room(d, a, repository, id, err));
    if (run_restic(d, &(struct host_run){.argv = argv, .limit_ms = COPY_MS}, true, err) != 0) {
        return chassis_error_wrap(err, "it is damaged, or cannot be fetched");
    }
    int rc = archive_open(d, a, file, err);
    unlink(file);
    return rc;
}
