/* The files of a deployed service: what its data directory and its /tmp hold, and the times in its release. */
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "data.h"
#include "host/words.h"
#include "internal.h"

#define NO_DATA "aside-[0-9]*|lost+found|unclean-ends"

#define CACHES ".cache|.npm|.node-gyp|node-compile-cache"

enum { NAMES_MAX = 256, TMP_ENTRIES_MAX = 10000 };

static char *data_folder(struct dctl *d, const char *service)
{
    return DEPLOY_TEXT(d, APP_FOLDERS "/%s/data", service);
}

enum content { CONTENT_NONE, CONTENT_SQLITE, CONTENT_OTHER };

/* The service may have replaced a folder on the way by a link. So the file is opened only once it is
 * known to be regular, and not a device. Negative if it cannot be read. */
static int open_regular_file(const FTSENT *file)
{
    char reached[32];
    struct stat st;
    int found = open(file->fts_path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (found < 0) {
        return -1;
    }
    snprintf(reached, sizeof reached, "/proc/self/fd/%d", found);
    bool is_regular = fstat(found, &st) == 0 && S_ISREG(st.st_mode);
    int fd = is_regular ? open(reached, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    close(found);
    return fd;
}

static enum content read_content_kind(const FTSENT *file)
{
    static const char magic[] = "SQLite format 3";
    char head[sizeof magic] = "";
    int fd = open_regular_file(file);
    if (fd < 0) {
        return CONTENT_NONE;
    }
    ssize_t len = read(fd, head, sizeof head);
    close(fd);
    if (len <= 0) {
        return CONTENT_NONE;
    }
    return memcmp(head, magic, sizeof magic) == 0 ? CONTENT_SQLITE : CONTENT_OTHER;
}

/* Whether it has content that SQLite's locks do not protect. A new database is empty at first. */
static bool is_plain_file(const FTSENT *file)
{
    return fnmatch("*-@(wal|shm|journal)", file->fts_name, FNM_EXTMATCH) != 0 &&
           read_content_kind(file) == CONTENT_OTHER;
}

/* Searches the data directory, without what a restore has set aside. `matches` NULL = any file. */
static bool has_file(struct dctl *d, const char *service, bool (*matches)(const FTSENT *))
{
    char *roots[] = {data_folder(d, service), NULL};
    FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_COMFOLLOW | FTS_NOCHDIR, NULL);
    bool found = false;
    if (tree == NULL) {
        return true; /* the cautious answer */
    }
    for (FTSENT *entry; !found && (entry = fts_read(tree)) != NULL;) {
        if (entry->fts_level == 1 &&
            fnmatch("@(" NO_DATA ")", entry->fts_name, FNM_EXTMATCH) == 0) {
            fts_set(tree, entry, FTS_SKIP);
        } else if (entry->fts_info == FTS_F) {
            found = matches == NULL || matches(entry);
        }
    }
    fts_close(tree);
    return found;
}

static bool holds_data(const FTSENT *file)
{
    return file->fts_statp->st_size != 0 &&
           fnmatch("*.@(pid|lock|tmp)", file->fts_name, FNM_EXTMATCH) != 0;
}

bool app_has_files(struct dctl *d, const char *service, enum app_files kind)
{
    const char *pattern = kind == APP_FILES_SQLITE ? "*.@(db|sqlite|sqlite3)" : "!(" NO_DATA ")";
    struct host_words names = {0};
    if (kind == APP_FILES_OF_DATA) {
        return has_file(d, service, holds_data);
    }
    (void)host_list_folder(d, data_folder(d, service), &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        if (fnmatch(pattern, names.items[i], FNM_EXTMATCH) == 0) {
            return true;
        }
    }
    return false;
}

bool app_needs_single_writer(struct dctl *d, const deploy_deployment *p)
{
    return p->single_writer && has_file(d, p->service, is_plain_file);
}

void app_report_data(struct dctl *d, deploy_report *report)
{
    const char *service = report->state->service;
    deploy_instance *good = report->state->good;
    report->no_data = !has_file(d, service, NULL);
    report->data_missing = app_data_check(d, service, &(struct chassis_error){0}) != 0;
    if (good != NULL && good->deployment->program != NULL) {
        good->repository =
            !report->no_data || report->data_missing; /* only its files show that it keeps data */
        good->plain_files = has_file(d, service, is_plain_file);
        return;
    }
    const char *const *names = app_list_folder(d, data_folder(d, service));
    for (size_t i = 0; i < NAMES_MAX && names[i] != NULL; i++) {
        deploy_add_line(d, &report->data_names, &report->n_data_names, names[i]);
    }
}

/* `path` is the one below the temporary folder. */
static bool seems_meant_to_last(const FTSENT *file, const char *path)
{
    if (!holds_data(file) || fnmatch("*.log", file->fts_name, 0) == 0) {
        return false;
    }
    return fnmatch("*/.*/*", path, 0) == 0 ||
           fnmatch("*.@(db|sqlite|sqlite3|mdb|rdb)", file->fts_name, FNM_EXTMATCH) == 0 ||
           read_content_kind(file) == CONTENT_SQLITE;
}

static const char *find_lasting_file(struct dctl *d, uint64_t pid, const char *folder)
{
    char *roots[] = {DEPLOY_TEXT(d, "/proc/%" PRIu64 "/root%s", pid, folder), NULL};
    struct stat its, ours;
    if (stat(roots[0], &its) != 0 ||
        (stat(folder, &ours) == 0 && its.st_dev == ours.st_dev && its.st_ino == ours.st_ino)) {
        return NULL; /* it has ended, or a drop-in has turned PrivateTmp off */
    }
    FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_XDEV | FTS_NOCHDIR, NULL);
    if (tree == NULL) {
        return NULL;
    }
    const char *found = NULL;
    FTSENT *entry;
    for (unsigned n = 0; found == NULL && n < TMP_ENTRIES_MAX && (entry = fts_read(tree)) != NULL;
         n++) {
        const char *path = entry->fts_path + strlen(roots[0]);
        if (fnmatch("@(" CACHES ")", entry->fts_name, FNM_EXTMATCH) == 0) {
            fts_set(tree, entry, FTS_SKIP);
        } else if (entry->fts_info == FTS_F && seems_meant_to_last(entry, path)) {
            found = DEPLOY_TEXT(d, "%s%s", folder, path);
        }
    }
    fts_close(tree);
    return found;
}

const char *app_find_lasting_file_in_tmp(struct dctl *d, uint64_t pid)
{
    const char *found = find_lasting_file(d, pid, "/tmp");
    return found != NULL ? found : find_lasting_file(d, pid, "/var/tmp");
}

/* Equal files of two releases are hard links, so the inodes show which differ. */
void app_touch_changed_files(struct dctl *d, const deploy_instance *from, const deploy_instance *to)
{
    if (from == NULL || to == NULL || to->deployment->program == NULL) {
        return;
    }
    const char *old_root = app_release_folder(d, from->deployment);
    const char *root = app_release_folder(d, to->deployment);
    struct release_contents contents;
    if (release_contents_load(d, root, to->deployment->service, &contents,
                              &(struct chassis_error){0}) != 0) {
        return; /* a damaged release is unpacked again before it starts */
    }
    for (size_t i = 0; i < contents.n_files; i++) {
        const char *path = DEPLOY_TEXT(d, "%s%s", root, contents.files[i].path);
        struct stat old, new;
        if (lstat(DEPLOY_TEXT(d, "%s%s", old_root, contents.files[i].path), &old) != 0 ||
            (lstat(path, &new) == 0 && new.st_ino != old.st_ino)) {
            (void)utimensat(AT_FDCWD, path, NULL, AT_SYMLINK_NOFOLLOW);
        }
    }
}
