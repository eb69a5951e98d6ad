/* The files of a deployed service: what its data directory and its /tmp hold, and the times in its release. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <fts.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "data.h"
#include "host/words.h"
#include "internal.h"

#define NO_DATA "aside-[0-9]*|lost+found|unclean-ends"

#define CACHES ".cache|.npm|.node-gyp|node-compile-cache"

enum { NAMES_MAX = 256, TMP_ENTRIES_MAX = 10000, RESCUED_BYTES_MAX = 1 << 30 };

static char *data_folder(struct dctl *d, const char *service)
{
    return DEPLOY_TEXT(d, APP_FOLDERS "/%s/data", service);
}

enum content { CONTENT_NONE, CONTENT_SQLITE, CONTENT_OTHER };

/* Opens what the descriptor of O_PATH has found, and closes that. The service may have replaced a folder
 * on the way by a link. So the file is opened only once it is known to be regular, and not a device.
 * Negative if it cannot be read. */
static int open_regular_file(int found)
{
    char reached[32];
    struct stat st;
    if (found < 0) {
        return -1;
    }
    snprintf(reached, sizeof reached, "/proc/self/fd/%d", found);
    bool is_regular = fstat(found, &st) == 0 && S_ISREG(st.st_mode);
    int fd = is_regular ? open(reached, O_RDONLY | O_NONBLOCK | O_CLOEXEC) : -1;
    close(found);
    return fd;
}

int app_open_below(const char *folder, const char *path)
{
    char names[PATH_MAX];
    if (snprintf(names, sizeof names, "%s", path + strspn(path, "/")) >= (int)sizeof names) {
        return -1;
    }
    int found = open(folder, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    for (char *rest = names; found >= 0 && rest != NULL;) {
        int parent = found;
        found = openat(parent, strsep(&rest, "/"), O_PATH | O_NOFOLLOW | O_CLOEXEC);
        close(parent);
    }
    return open_regular_file(found);
}

static enum content read_content_kind(const FTSENT *file)
{
    static const char magic[] = "SQLite format 3";
    char head[sizeof magic] = "";
    int fd = open_regular_file(open(file->fts_path, O_PATH | O_NOFOLLOW | O_CLOEXEC));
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

enum tmp_kind { TMP_OTHER, TMP_DATABASE, TMP_IN_DOT_FOLDER };

/* `path` is the one below the temporary folder. */
static enum tmp_kind classify_tmp_file(const FTSENT *file, const char *path)
{
    if (!holds_data(file) ||
        fnmatch("*@(.log|-wal|-shm|-journal)", file->fts_name, FNM_EXTMATCH) == 0) {
        return TMP_OTHER;
    }
    if (fnmatch("*.@(db|sqlite|sqlite3|mdb|rdb)", file->fts_name, FNM_EXTMATCH) == 0 ||
        read_content_kind(file) == CONTENT_SQLITE) {
        return TMP_DATABASE;
    }
    return fnmatch("*/.*/*", path, 0) == 0 ? TMP_IN_DOT_FOLDER : TMP_OTHER;
}

static void open_tmp_files(struct dctl *d, uint64_t pid, const char *folder, enum tmp_kind kind,
                           struct app_tmp_files *files)
{
    char *roots[] = {DEPLOY_TEXT(d, "/proc/%" PRIu64 "/root%s", pid, folder), NULL};
    struct stat its, ours;
    if (stat(roots[0], &its) != 0 ||
        (stat(folder, &ours) == 0 && its.st_dev == ours.st_dev && its.st_ino == ours.st_ino)) {
        return; /* it has ended, or a drop-in has turned PrivateTmp off */
    }
    FTS *tree = fts_open(roots, FTS_PHYSICAL | FTS_XDEV | FTS_NOCHDIR, NULL);
    if (tree == NULL) {
        return;
    }
    FTSENT *entry;
    for (unsigned n = 0;
         !files->has_more && n < TMP_ENTRIES_MAX && (entry = fts_read(tree)) != NULL; n++) {
        const char *path = entry->fts_path + strlen(roots[0]);
        if (fnmatch("@(" CACHES ")", entry->fts_name, FNM_EXTMATCH) == 0) {
            fts_set(tree, entry, FTS_SKIP);
        }
        if (entry->fts_info != FTS_F || classify_tmp_file(entry, path) != kind) {
            continue;
        }
        files->has_more = files->n == APP_TMP_FILES_MAX;
        int fd = files->has_more ? -1 : app_open_below(roots[0], path);
        if (fd >= 0) {
            files->items[files->n++] =
                (struct app_tmp_file){DEPLOY_TEXT(d, "%s%s", folder, path), fd,
                                      app_open_below(roots[0], DEPLOY_TEXT(d, "%s-wal", path))};
        }
    }
    fts_close(tree);
}

struct app_tmp_files *app_tmp_open(struct dctl *d, uint64_t pid)
{
    struct app_tmp_files *files = chassis_arena_zalloc(&d->arena, sizeof *files);
    open_tmp_files(d, pid, "/tmp", TMP_DATABASE, files);
    open_tmp_files(d, pid, "/var/tmp", TMP_DATABASE, files);
    files->n_databases = files->n;
    open_tmp_files(d, pid, "/tmp", TMP_IN_DOT_FOLDER, files);
    open_tmp_files(d, pid, "/var/tmp", TMP_IN_DOT_FOLDER, files);
    return files;
}

void app_tmp_close(struct app_tmp_files *files)
{
    for (size_t i = 0; i < files->n; i++) {
        close(files->items[i].fd);
        if (files->items[i].log_fd >= 0) {
            close(files->items[i].log_fd);
        }
    }
    files->n = 0;
}

/* How much more the folder of rescued files may take. Earlier copies are never deleted to make room,
 * because the first one usually has the data, and the later ones only what came since. */
static off_t measure_rescue_room(char *folder)
{
    struct statvfs disk;
    off_t room = RESCUED_BYTES_MAX;
    FTS *tree = fts_open((char *[]){folder, NULL}, FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    if (tree == NULL) {
        return 0;
    }
    for (const FTSENT *entry; (entry = fts_read(tree)) != NULL;) {
        if (entry->fts_info == FTS_F || entry->fts_info == FTS_D) {
            room -= entry->fts_statp->st_blocks * S_BLKSIZE;
        }
    }
    fts_close(tree);
    uint64_t spare = statvfs(folder, &disk) == 0 ? (uint64_t)disk.f_bavail * disk.f_frsize / 2 : 0;
    return room > 0 && spare < (uint64_t)room ? (off_t)spare : room;
}

static int copy_open_file(int from, const char *path, off_t *room, struct chassis_error *err)
{
    struct stat st;
    if (fstat(from, &st) != 0 || st.st_size > *room) {
        return chassis_error_set(err, CHASSIS_NO_SPACE,
                                 "the copies may take only 1 GiB, and half of the free disk");
    }
    CHASSIS_TRY(host_make_parents(path, 0700, err));
    int to = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (to < 0) {
        return chassis_error_code(err, -errno, "create its copy");
    }
    ssize_t sent = 1;
    for (off_t done = 0; sent > 0 && done < st.st_size;) {
        sent = sendfile(to, from, &done, (size_t)(st.st_size - done));
    }
    int rc = sent < 0 || fsync(to) != 0 ? -errno : 0;
    close(to);
    if (rc != 0) {
        unlink(path);
        return chassis_error_code(err, rc, "write its copy");
    }
    *room -= st.st_size;
    return 0;
}

/* SQLite may have merged and deleted the log since it was opened. It would then undo later changes. */
static bool has_current_log(const struct app_tmp_file *file)
{
    struct stat database, log;
    if (file->log_fd < 0 || fstat(file->fd, &database) != 0 || fstat(file->log_fd, &log) != 0) {
        return false;
    }
    return log.st_mtim.tv_sec != database.st_mtim.tv_sec
               ? log.st_mtim.tv_sec > database.st_mtim.tv_sec
               : log.st_mtim.tv_nsec >= database.st_mtim.tv_nsec;
}

static int rescue_file(struct dctl *d, const struct app_tmp_file *file, const char *folder,
                       off_t *room, struct chassis_error *err)
{
    const char *copy = DEPLOY_TEXT(d, "%s%s", folder, file->path);
    CHASSIS_TRY(copy_open_file(file->fd, copy, room, err));
    return has_current_log(file)
               ? copy_open_file(file->log_fd, DEPLOY_TEXT(d, "%s-wal", copy), room, err)
               : 0;
}

void app_tmp_rescue(struct dctl *d, const char *service, const struct app_tmp_files *files,
                    struct host_words *notes)
{
    if (files->n == 0) {
        return;
    }
    char *all = DEPLOY_TEXT(d, APP_FOLDERS "/%s/rescued", service), date[32];
    strftime(date, sizeof date, "%Y%m%dT%H%M%SZ", gmtime_r(&(time_t){time(NULL)}, &(struct tm){0}));
    char *folder = DEPLOY_TEXT(d, "%s/%s-XXXXXX", all, date);
    struct chassis_error why = {0};
    const char *saved = NULL, *lost = NULL;
    if ((mkdir(all, 0700) != 0 && errno != EEXIST) || mkdtemp(folder) == NULL) {
        chassis_error_code(&why, -errno, "create '%s'", folder);
        lost = files->items[0].path;
    }
    size_t n = lost == NULL ? files->n : 0;
    off_t room = measure_rescue_room(all);
    for (const struct app_tmp_file *file = files->items; file != files->items + n; file++) {
        if (rescue_file(d, file, folder, &room, lost == NULL ? &why : &(struct chassis_error){0}) ==
            0) {
            saved = saved != NULL ? saved : file->path;
        } else if (lost == NULL) {
            lost = file->path;
        }
    }
    if (saved != NULL) {
        host_words_add(
            d, notes,
            DEPLOY_TEXT(d, "warning: the stop has deleted %.200s: " APP_TMP_ADVICE, saved));
        host_words_add(
            d, notes,
            DEPLOY_TEXT(d, "%s in %s",
                        files->has_more ? "only the first of such files have a copy" : "a copy is",
                        folder));
    } else {
        (void)rmdir(folder);
    }
    if (lost != NULL) {
        host_words_add(
            d, notes,
            DEPLOY_TEXT(d, "warning: the stop has deleted %.200s, and it has no whole copy: %s",
                        lost, why.text));
    }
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
