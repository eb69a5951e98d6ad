/* Copies folders into an archive: see archive.h. */
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "archive.h"
#include "base/hash.h"
#include "databases.h"
#include "host/untrusted.h"
#include "host/words.h"
#include "live_file.h"

enum { DEPTH_MAX = 64 };

struct walk {
    struct dctl *d;
    struct archive *archive;
    bool (*skips)(const char *name);
    const char *service; /* whose data directory it is; NULL = another folder */
    const char *source;
    unsigned top; /* the depth of the last folder that a link has led to */
    bool raw;     /* databases are copied like other files */
    struct live_writer *writer;
    struct chassis_error *err;
};

static int add_contents(const struct walk *w, int fd, const char *path, unsigned depth);
static int add_child(const struct walk *w, int folder, const char *name, const char *path,
                     unsigned depth);

static int leave_out(const struct walk *w, enum archive_note_kind kind, const char *path,
                     const char *why)
{
    archive_note(w->d, w->archive, kind, w->service != NULL ? w->service : "platform",
                 MACHINE_TEXT(w->d, "'%s': %s", path, why));
    return 0;
}

/* Most of it may still be readable, and without the file a restored service would start empty. */
static int add_damaged(const struct walk *w, int folder, const char *name, const char *path)
{
    static const char *const suffixes[] = {"", "-journal", "-wal", "-lock", NULL};
    struct walk raw = *w;
    raw.raw = true;
    archive_note(w->d, w->archive, ARCHIVE_GAP, w->service,
                 MACHINE_TEXT(w->d, "a sound database, and has only its raw files: %s",
                              chassis_error_text(w->err)));
    chassis_error_clear(w->err);
    for (const char *const *suffix = suffixes; *suffix != NULL; suffix++) {
        const char *file = MACHINE_TEXT(w->d, "%s%s", name, *suffix);
        if (suffix == suffixes || database_kind_of(folder, file) == DATABASE_SIDE_FILE) {
            CHASSIS_TRY(
                add_child(&raw, folder, file, MACHINE_TEXT(w->d, "%s%s", path, *suffix), w->top));
        }
    }
    return 0;
}

static int add_file(const struct walk *w, int folder, const char *name, int fd,
                    const struct stat *st, const char *path)
{
    if (w->service == NULL || w->raw) {
        return archive_add_open_file(w->d, w->archive, fd, st, path, true, w->err);
    }
    enum database_kind kind = database_kind_of(folder, name);
    if (kind == DATABASE_SIDE_FILE) {
        return 0;
    }
    if (kind == DATABASE_SQLITE || kind == DATABASE_LMDB) {
        int rc = database_save(w->d, w->archive, w->writer, kind, fd, st, path, w->err);
        return rc == CHASSIS_CORRUPT ? add_damaged(w, folder, name, path) : rc;
    }
    if (kind == DATABASE_OTHER && database_lacks_pages(fd)) {
        archive_note(
            w->d, w->archive, ARCHIVE_LACKS, w->service,
            MACHINE_TEXT(w->d, "the last pages of '%s', which is saved but seems truncated", path));
    }
    struct live_file file = {fd, st, path, kind == DATABASE_OTHER, w->writer};
    int rc = live_file_save(w->d, w->archive, &file, w->err);
    if (rc != -EIO) {
        return rc;
    }
    chassis_error_clear(w->err);
    return leave_out(w, ARCHIVE_GAP, path, strerror(EIO));
}

/* Whether a link's target is saved too. Only its text counts, because it need not exist. */
static bool stays_in_data(const struct walk *w, const char *target, unsigned depth)
{
    size_t len = strlen(w->source);
    if (strncmp(target, w->source, len) == 0 && target[len] == '/') {
        target += len + 1;
        depth = 0;
    }
    if (w->service == NULL || target[0] == '/') {
        return false;
    }
    for (; depth > w->top && strncmp(target, "../", 3) == 0; depth--) {
        target += 3;
    }
    for (char *rest = MACHINE_TEXT(w->d, "%s", target); rest != NULL;) {
        const char *name = strsep(&rest, "/");
        if (strcmp(name, "..") == 0 || (depth == 0 && w->skips(name))) {
            return false;
        }
        depth += name[0] != '\0' && strcmp(name, ".") != 0;
    }
    return true;
}

/* Only root's links are followed: a service must not make root read other files for it. */
static int add_child(const struct walk *w, int folder, const char *name, const char *path,
                     unsigned depth)
{
    struct stat st = {0};
    if (strchr(name, '\n') != NULL || depth == DEPTH_MAX) {
        return leave_out(w, ARCHIVE_GAP, path, "its name has a line break, or it lies too deep");
    }
    if (fstatat(folder, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT ? 0 : chassis_error_code(w->err, -errno, "look at '%s'", path);
    }
    char target[PATH_MAX] = "";
    if (S_ISLNK(st.st_mode) && readlinkat(folder, name, target, sizeof target - 1) > 0 &&
        stays_in_data(w, target, depth)) {
        return archive_add_text(w->d, w->archive, target, &st, path, w->err);
    }
    bool follows = S_ISLNK(st.st_mode) && st.st_uid == 0 && fstatat(folder, name, &st, 0) == 0;
    if (S_ISLNK(st.st_mode) && st.st_uid == 0 && w->service != NULL) { /* a disk may be missing */
        return leave_out(w, ARCHIVE_GAP, path, "the link leads nowhere");
    }
    if (S_ISLNK(st.st_mode)) {
        return leave_out(w, ARCHIVE_LACKS, path,
                         MACHINE_TEXT(w->d, "it is a link to '%s'", target));
    }
    if (!S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode)) {
        return leave_out(w, ARCHIVE_LACKS, path, "it is no file, folder or link");
    }
    if (S_ISDIR(st.st_mode) && database_is_dot_lock(folder, name)) {
        return 0; /* nobody would unlock the restored database */
    }
    struct chassis_error why = {0};
    int fd = host_open_untrusted(folder, name, st.st_mode & S_IFMT, &st, &why);
    if (fd == -ELOOP || fd == -EMLINK || fd == -EINVAL) {
        return leave_out(w, ARCHIVE_GAP, path, chassis_error_text(&why));
    }
    if (fd < 0) {
        return fd == -ENOENT ? 0 : chassis_error_code(w->err, fd, "open '%s'", path);
    }
    if (S_ISDIR(st.st_mode)) {
        struct walk below = *w;
        below.top = follows ? depth + 1 : w->top;
        return add_contents(&below, fd, path, depth + 1);
    }
    int rc = add_file(w, folder, name, fd, &st, path);
    close(fd);
    return rc;
}

/* Whether the file belongs to a database of several files that no tool here can copy, such as
 * LevelDB, RocksDB, Pebble, Badger, DuckDB, an encrypted SQLite, PGlite, InnoDB or Lucene. */
static bool marks_multi_file_store(int folder, const char *name)
{
    static const char marks[] = "@(CURRENT|MANIFEST?(-*)|?(*[-.])wal|*-journal|PG_VERSION|ibdata1|"
                                "WiredTiger|segments_+([0-9a-z]))";
    return fnmatch(marks, name, FNM_EXTMATCH) == 0 &&
           database_kind_of(folder, name) != DATABASE_SIDE_FILE;
}

/* Hashes the time and size of a file, or of all within a folder. Comparing the times with the clock
 * would fail when that is set back. */
static uint64_t hash_times(struct dctl *d, int folder, const char *name, unsigned depth)
{
    struct stat st = {0};
    (void)fstatat(folder, name, &st, AT_SYMLINK_NOFOLLOW);
    const int64_t facts[] = {(int64_t)st.st_ino, st.st_size, st.st_ctime, st.st_ctim.tv_nsec};
    uint64_t hash = chassis_fnv1a(facts, sizeof facts);
    if (!S_ISDIR(st.st_mode) || depth == DEPTH_MAX) {
        return hash;
    }
    int fd = host_open_untrusted(folder, name, S_IFDIR, NULL, NULL);
    if (fd < 0) {
        return hash;
    }
    struct host_words names = {0};
    (void)host_list_folder_at(d, fd, ".", &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        hash += hash_times(d, fd, names.items[i], depth + 1);
    }
    close(fd);
    return hash;
}

/* Returns a hash that changes when a database of several files is written. 0 for another folder. */
static uint64_t hash_store(struct dctl *d, int folder, const struct host_words *names)
{
    bool is_store = false;
    uint64_t hash = 0;
    for (size_t i = 0; i < names->n && !is_store; i++) {
        is_store = marks_multi_file_store(folder, names->items[i]);
    }
    for (size_t i = 0; is_store && i < names->n; i++) {
        hash += hash_times(d, folder, names->items[i], 0);
    }
    return hash;
}

/* Each of its files is of one instant, but not all of the same. */
static void note_changed_store(const struct walk *w, const char *path)
{
    archive_note(w->d, w->archive, ARCHIVE_LACKS, w->service,
                 MACHINE_TEXT(w->d,
                              "a consistent copy of the database in '%s': its files changed "
                              "meanwhile, so let the service write a dump",
                              path));
}

/* Closes `fd`, which is a folder. On some file systems a listing misses or repeats a file that is replaced
 * meanwhile. So it is read at once, before anything is copied. */
static int add_contents(const struct walk *w, int fd, const char *path, unsigned depth)
{
    struct stat st;
    struct host_words names = {0};
    int rc = fstat(fd, &st) == 0 ? host_list_folder_at(w->d, fd, ".", &names, NULL) : -errno;
    if (rc != 0) {
        close(fd);
        return rc == -ENOENT ? 0 : chassis_error_code(w->err, rc, "list '%s'", path);
    }
    uint64_t store = w->service != NULL ? hash_store(w->d, fd, &names) : 0;
    rc = archive_add_folder_as(w->d, w->archive, path, &st, w->err);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.items[i];
        bool repeated = i + 1 < names.n && strcmp(name, names.items[i + 1]) == 0;
        if (rc == 0 && !repeated && !(depth == 0 && w->skips(name))) {
            rc = add_child(w, fd, name, MACHINE_TEXT(w->d, "%s/%s", path, name), depth);
        }
    }
    if (rc == 0 && store != 0 && hash_store(w->d, fd, &names) != store) {
        note_changed_store(w, path);
    }
    close(fd);
    return rc;
}

static int add_top(const struct walk *w, const char *path)
{
    int fd = host_open_untrusted(AT_FDCWD, w->source, S_IFDIR, NULL, w->err);
    return fd < 0 ? fd : add_contents(w, fd, path, 0);
}

int archive_add_tree(struct dctl *d, struct archive *a, const char *source, const char *path,
                     bool (*skips)(const char *name), struct chassis_error *err)
{
    return add_top(&(struct walk){d, a, skips, NULL, source, .err = err}, path);
}

int archive_add_data(struct dctl *d, struct archive *a, const char *source, const char *service,
                     bool (*skips)(const char *name), struct chassis_error *err)
{
    struct live_writer writer = {.service = service};
    return add_top(&(struct walk){d, a, skips, service, source, .writer = &writer, .err = err},
                   MACHINE_TEXT(d, ARCHIVE_DATA "/%s", service));
}
