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
#include "os/files.h"

#define EARLIER "store.earlier" /* in the working folder */

enum { DEPTH_MAX = 64, STORE_PASSES = 2 };

struct walk {
    struct dctl *d;
    struct archive *archive;
    bool (*skips)(const char *name);
    const char *service; /* whose data directory it is; NULL = another folder */
    const char *source;
    unsigned top; /* the depth of the last folder that a link has led to */
    bool raw;     /* databases are copied like other files */
    struct live_writer *writer;
    struct live_store *store; /* the database of several files that is being copied; may be NULL */
    struct chassis_error *err;
};

struct folder {
    int parent;
    const char *name; /* in `parent` */
    const char *path; /* in the archive */
    unsigned depth;
};

static int add_folder(const struct walk *w, int fd, const struct folder *f);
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
            w->d, w->archive, ARCHIVE_WARNING, w->service,
            MACHINE_TEXT(w->d, "the last pages of '%s', which is saved but seems truncated", path));
    }
    struct live_file file = {fd, st, path, kind == DATABASE_OTHER, w->writer, w->store};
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
        return add_folder(&below, fd, &(struct folder){folder, name, path, depth + 1});
    }
    int rc = add_file(w, folder, name, fd, &st, path);
    close(fd);
    return rc;
}

/* --- databases of several files --- */

/* Whether the file belongs to a database of several files that no tool here can copy, such as
 * LevelDB, RocksDB, Pebble, Badger, DuckDB, an encrypted SQLite, PGlite, InnoDB or Lucene. */
static bool marks_multi_file_store(int folder, const char *name)
{
    static const char marks[] = "@(CURRENT|MANIFEST?(-*)|?(*[-.])wal|*-journal|PG_VERSION|ibdata1|"
                                "WiredTiger|segments_+([0-9a-z]))";
    return fnmatch(marks, name, FNM_EXTMATCH) == 0 &&
           database_kind_of(folder, name) != DATABASE_SIDE_FILE;
}

static bool is_store(int folder, const struct host_words *names)
{
    for (size_t i = 0; i < names->n; i++) {
        if (marks_multi_file_store(folder, names->items[i])) {
            return true;
        }
    }
    return false;
}

/* Whether a reader of SQLite or LMDB, such as this backup, may have made or touched the file. */
static bool is_written_by_readers(const char *name, const struct stat *st)
{
    return fnmatch("@(*-shm|*-lock|lock.mdb)", name, FNM_EXTMATCH) == 0 ||
           (fnmatch("*-wal", name, 0) == 0 && st->st_size == 0);
}

/* Hashes the identity, size and time of all files below a folder. Comparing the times with the clock
 * would fail when that is set back. */
static uint64_t hash_times(struct dctl *d, int parent, const char *folder, unsigned depth)
{
    struct host_words names = {0};
    uint64_t hash = 0;
    int fd = host_open_untrusted(parent, folder, S_IFDIR, NULL, NULL);
    if (fd < 0) {
        return 0;
    }
    (void)host_list_folder_at(d, fd, ".", &names, NULL);
    for (size_t i = 0; i < names.n; i++) {
        struct stat st = {0};
        (void)fstatat(fd, names.items[i], &st, AT_SYMLINK_NOFOLLOW);
        const int64_t facts[] = {(int64_t)st.st_ino, st.st_size, st.st_ctime, st.st_ctim.tv_nsec};
        if (S_ISDIR(st.st_mode) && depth < DEPTH_MAX) {
            hash += chassis_fnv1a(facts, sizeof facts[0]) +
                    hash_times(d, fd, names.items[i], depth + 1);
        } else if (!is_written_by_readers(names.items[i], &st)) {
            hash += chassis_fnv1a(facts, sizeof facts);
        }
    }
    close(fd);
    return hash;
}

/* What the archive had before the first pass over a store. */
struct store_start {
    size_t n_entries;
    struct archive_note **end_of_notes;
};

/* Takes back the previous pass, and copies the store again. Only what differs is written. The folder
 * is opened anew, because the service may have replaced it. */
static int pass_over_store(const struct walk *w, const struct folder *f,
                           const struct store_start *start)
{
    const char *copy = MACHINE_TEXT(w->d, "%s/%s", w->archive->tree, f->path);
    (void)chassis_os_remove_tree(w->store->earlier);
    if (rename(copy, w->store->earlier) != 0 && errno != ENOENT) {
        return chassis_error_code(w->err, -errno, "move '%s'", copy);
    }
    archive_truncate(w->d, w->archive, start->n_entries);
    *start->end_of_notes = NULL;
    w->store->changed = false;
    uint64_t before = hash_times(w->d, f->parent, f->name, f->depth);
    int fd = host_open_untrusted(f->parent, f->name, S_IFDIR, NULL, NULL);
    if (fd < 0 && fd != -ENOENT) {
        return chassis_error_code(w->err, fd, "open '%s'", f->path);
    }
    CHASSIS_TRY(fd >= 0 ? add_folder(w, fd, f) : 0);
    w->store->changed |= hash_times(w->d, f->parent, f->name, f->depth) != before;
    return 0;
}

/* Repeats passes until nothing changes during one, which proves that its copy is of one instant. */
static int converge_store(const struct walk *w, const struct folder *f,
                          const struct store_start *start)
{
    for (unsigned pass = 0; pass < STORE_PASSES && w->store->changed; pass++) {
        CHASSIS_TRY(pass_over_store(w, f, start));
    }
    return 0;
}

static void note_torn_store(const struct walk *w, const char *why)
{
    archive_note(w->d, w->archive, ARCHIVE_WARNING, w->service,
                 MACHINE_TEXT(w->d,
                              "a consistent copy of the database in '%s': it kept changing, and %s",
                              w->store->path, why));
}

static int prove_store_or_note(const struct walk *w, const struct folder *f,
                               const struct store_start *start)
{
    struct chassis_error why = {0};
    CHASSIS_TRY(converge_store(w, f, start));
    if (!w->store->changed) {
        return 0;
    }
    if (live_writer_freeze(w->d, w->writer, &why) != 0) {
        note_torn_store(w, MACHINE_TEXT(w->d, "%s cannot be paused: %s", w->service, why.text));
        return 0;
    }
    int rc = converge_store(w, f, start);
    live_writer_thaw(w->d, w->writer);
    if (rc == 0 && w->store->changed) {
        note_torn_store(w, "a pause was not enough");
    }
    return rc;
}

/* Copies a database of several files. Its hashes are taken last, so that they do not prolong a pause. */
static int add_store(const struct walk *outer, const struct folder *f)
{
    struct archive *a = outer->archive;
    struct live_store store = {f->path, MACHINE_TEXT(outer->d, "%s/" EARLIER, a->work), true};
    struct store_start start = {archive_n_entries(a), &a->notes};
    struct walk w = *outer;
    w.store = &store;
    while (*start.end_of_notes != NULL) {
        start.end_of_notes = &(*start.end_of_notes)->next;
    }
    int rc = prove_store_or_note(&w, f, &start);
    (void)chassis_os_remove_tree(store.earlier);
    CHASSIS_TRY(rc);
    for (size_t i = start.n_entries; i < archive_n_entries(a); i++) {
        if (!archive_entry(a, i)->folder && archive_entry(a, i)->hash == NULL) {
            CHASSIS_TRY(archive_hash_entry(w.d, a, i, w.err));
        }
    }
    return 0;
}

/* --- folders --- */

/* Copies the folder `fd`, and closes it. On some file systems a listing misses or repeats a file that
 * is replaced meanwhile. So it is read at once, before anything is copied. */
static int add_folder(const struct walk *w, int fd, const struct folder *f)
{
    struct stat st;
    struct host_words names = {0};
    int rc = fstat(fd, &st) == 0 ? host_list_folder_at(w->d, fd, ".", &names, NULL) : -errno;
    if (rc != 0) {
        close(fd);
        return rc == -ENOENT ? 0 : chassis_error_code(w->err, rc, "list '%s'", f->path);
    }
    if (w->service != NULL && w->store == NULL && is_store(fd, &names)) {
        close(fd);
        return add_store(w, f);
    }
    rc = archive_add_folder_as(w->d, w->archive, f->path, &st, w->err);
    for (size_t i = 0; i < names.n; i++) {
        const char *name = names.items[i];
        bool repeated = i + 1 < names.n && strcmp(name, names.items[i + 1]) == 0;
        if (rc == 0 && !repeated && !(f->depth == 0 && w->skips(name))) {
            rc = add_child(w, fd, name, MACHINE_TEXT(w->d, "%s/%s", f->path, name), f->depth);
        }
    }
    close(fd);
    return rc;
}

static int add_top(const struct walk *w, const char *path)
{
    int fd = host_open_untrusted(AT_FDCWD, w->source, S_IFDIR, NULL, w->err);
    return fd < 0 ? fd : add_folder(w, fd, &(struct folder){AT_FDCWD, w->source, path, 0});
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
