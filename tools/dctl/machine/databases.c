#include "databases.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/inotify.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <unistd.h>

#include "apps/apps.h"
#include "host/untrusted.h"
#include "os/os.h"

#define SQLITE "sqlite3", "-batch", "-bail", "-init", "/dev/null"
/* A schema can call the functions of sqlite3, of which some run programs, and the file may be somebody's
 * upload. -safe forbids them, except in CHECK constraints and in the defaults of columns. */
#define DISTRUST(file)                                                                             \
    "-safe", file, ".dbconfig defensive off", "PRAGMA ignore_check_constraints = ON"
/* Skips the parts of a schema whose syntax is newer than this sqlite3. The defensive mode forbids it. */
#define LENIENT "PRAGMA writable_schema = ON;"
/* Each call ends with this, because some versions exit with 0 before they have run all arguments. */
#define CONFIRM  "SELECT 'done'"
#define DOT_LOCK ".lock"
#define COPY     "database.part" /* in the working folder */

enum {
    /* These two are the chassis's: the byte of FILE-lock that holds an outbox, and for how long it keeps
     * sent events without that. */
    OUTBOX_LOCK_AT = 894701498,
    OUTBOX_KEEP_S = 15 * 60,
    OUTBOX_LOCK_MS = 10000,
    CLOCKS_DIFFER_S = 60,
    OUTBOXES_MAX = 512, /* half of the usual limit of descriptors */
    SQLITE_WRITER_VERSION_AT = 96,
    PAUSES_MAX = 30, /* for one database; a pause in the middle of a commit is of no use */
    /* A program gets this time for a copy, and more for each byte. */
    COPY_MS = 5 * 60 * 1000,
    COPY_BYTES_PER_MS = 500,
};

static const uint32_t lmdb_magic = 0xBEEFC0DE, bbolt_magic = 0xED0CDAED;

/* --- recognising --- */

/* This tells a database of the chassis whose header is destroyed. A WAL would not do, because an
 * encrypted database has one too. */
static bool has_name_and_lock(int folder, const char *name)
{
    char lock[PATH_MAX];
    snprintf(lock, sizeof lock, "%s-lock", name);
    struct stat st;
    return fnmatch("*.@(db|sqlite|sqlite3)", name, FNM_EXTMATCH) == 0 &&
           fstatat(folder, lock, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_size == 0;
}

static enum database_kind kind_by_content(int folder, const char *name)
{
    static const char sqlite_magic[] = "SQLite format 3";
    uint8_t head[32] = {0};
    int fd = host_open_untrusted(folder, name, S_IFREG, NULL, NULL);
    if (fd < 0) {
        return DATABASE_NONE;
    }
    bool whole = pread(fd, head, sizeof head, 0) == sizeof head;
    close(fd);
    if (whole && memcmp(head, sqlite_magic, sizeof sqlite_magic) == 0) {
        return DATABASE_SQLITE;
    }
    const uint8_t *meta = head + sizeof(size_t) + 8; /* behind the header of a page */
    if (memcmp(meta, &lmdb_magic, sizeof lmdb_magic) == 0) {
        return DATABASE_LMDB;
    }
    /* In format 2, which npm's package writes, that header also has the number of a transaction. */
    if (memcmp(meta + sizeof(size_t), &lmdb_magic, sizeof lmdb_magic) == 0 ||
        memcmp(head + 16, &bbolt_magic, sizeof bbolt_magic) == 0) {
        return DATABASE_OTHER;
    }
    if (!whole && strcmp(name, "data.mdb") == 0) {
        return DATABASE_OTHER;
    }
    return whole && has_name_and_lock(folder, name) ? DATABASE_SQLITE : DATABASE_NONE;
}

/* LMDB's lock file is saved. If it were missing, root would own it after a look at the restored data. */
enum database_kind database_kind_of(int folder, const char *name)
{
    char other[PATH_MAX];
    const char *dash = strrchr(name, '-');
    if (dash != NULL && machine_listed("wal,shm,journal,lock", dash + 1)) {
        snprintf(other, sizeof other, "%.*s", (int)(dash - name), name);
        if (kind_by_content(folder, other) == DATABASE_SQLITE) {
            return DATABASE_SIDE_FILE;
        }
    }
    return kind_by_content(folder, name);
}

bool database_is_dot_lock(int folder, const char *name)
{
    char database[PATH_MAX];
    const char *dot = strrchr(name, '.');
    if (dot == NULL || strcmp(dot, DOT_LOCK) != 0) {
        return false;
    }
    snprintf(database, sizeof database, "%.*s", (int)(dot - name), name);
    return kind_by_content(folder, database) == DATABASE_SQLITE;
}

/* --- the pages in use --- */

/* Each of the first two pages of a database has one of these behind its header. */
struct lmdb_meta {
    uint32_t magic, version;
    size_t address, map_bytes;
    struct {
        uint32_t page_bytes, flags_and_depth;
        size_t counts[4], root;
    } trees[2];
    size_t last_page;
};

struct bbolt_meta {
    uint32_t magic, version, page_bytes, flags;
    uint64_t root[2], free_list, n_pages;
};

struct extent {
    uint64_t n_pages;
    uint32_t page_bytes; /* 0 if the page does not say it */
};

static struct extent read_extent(int fd, off_t page_at)
{
    struct lmdb_meta lmdb;
    struct bbolt_meta bbolt;
    for (off_t format = 1; format <= 2; format++) {
        off_t at = page_at + 8 + format * (off_t)sizeof(size_t);
        if (pread(fd, &lmdb, sizeof lmdb, at) == sizeof lmdb && lmdb.magic == lmdb_magic) {
            return (struct extent){(uint64_t)lmdb.last_page + 1, lmdb.trees[0].page_bytes};
        }
    }
    if (pread(fd, &bbolt, sizeof bbolt, page_at + 16) == sizeof bbolt &&
        bbolt.magic == bbolt_magic) {
        return (struct extent){bbolt.n_pages, bbolt.page_bytes};
    }
    return (struct extent){0};
}

/* The size is read last, because a writer extends the file before it counts the new pages. */
bool database_lacks_pages(int fd)
{
    struct extent first = read_extent(fd, 0), second = read_extent(fd, first.page_bytes);
    struct stat st;
    return first.page_bytes == 0 || fstat(fd, &st) != 0 ||
           (uint64_t)st.st_size / first.page_bytes < MAX(first.n_pages, second.n_pages);
}

off_t database_size_in_use(int fd, const struct stat *st)
{
    struct extent first = read_extent(fd, 0), second = read_extent(fd, first.page_bytes);
    uint64_t n_pages = MAX(first.n_pages, second.n_pages);
    bool is_sparse = st->st_blocks < st->st_size / S_BLKSIZE;
    if (!is_sparse || first.page_bytes == 0 || second.page_bytes != first.page_bytes ||
        n_pages > (uint64_t)st->st_size / first.page_bytes) {
        return st->st_size;
    }
    return (off_t)(n_pages * first.page_bytes);
}

/* --- copying --- */

#define AS_OWNER(d, st)                                                                            \
    "env", "-i", "setpriv", MACHINE_TEXT(d, "--reuid=%u", (st)->st_uid),                           \
        MACHINE_TEXT(d, "--regid=%u", (st)->st_gid),                                               \
        (st)->st_uid != 0 ? "--clear-groups" : "--keep-groups"

struct copying {
    struct dctl *d;
    struct archive *archive;
    struct live_writer *writer;
    const char *file, *part; /* the database and its copy */
    int fd;                  /* this and `st` are of the database */
    const struct stat *st;
    uint64_t limit_ms;
};

/* Runs a sqlite3 that prints one line, the answer and the confirmation. Returns the answer, or NULL.
 * CHASSIS_ABORTED means that it was killed, or ran out of time, memory or disk. */
static const char *run_sqlite(struct dctl *d, const char *const *argv, uint64_t limit_ms,
                              struct chassis_error *err)
{
    struct host_run run = {.argv = argv, .limit_ms = limit_ms};
    struct chassis_error why = {0};
    if (archive_run(d, &run, &why) != 0) {
        bool aborted =
            run.exit_code == HOST_TIMED_OUT || run.exit_code > 128 ||
            fnmatch("*@(disk I/O error|disk is full|out of memory)*", why.text, FNM_EXTMATCH) == 0;
        chassis_error_set(err, aborted ? CHASSIS_ABORTED : why.code, "%s", why.text);
        return NULL;
    }
    const char *first = strchr(run.printed, '\n'), *last = strrchr(run.printed, '\n');
    if (first == NULL || last == NULL || strcmp(last, "\ndone") != 0) {
        chassis_error_set(err, CHASSIS_CORRUPT, "sqlite3 has ended without an answer");
        return NULL;
    }
    return first == last ? "" : MACHINE_TEXT(d, "%.*s", (int)(last - first - 1), first + 1);
}

/* Returns what the statements print, or NULL. Those that write must run as the file's `owner`. */
static const char *query(struct dctl *d, const char *file, const struct stat *owner,
                         const char *sql, uint64_t limit_ms, struct chassis_error *err)
{
    const char *argv[] = {AS_OWNER(d, owner), SQLITE, DISTRUST(file), sql, CONFIRM, NULL};
    return run_sqlite(d, argv, limit_ms, err);
}

static const char *query_copy(const struct copying *c, const char *sql, struct chassis_error *err)
{
    const char *argv[] = {SQLITE, DISTRUST(c->part), sql, CONFIRM, NULL};
    return run_sqlite(c->d, argv, 0, err);
}

/* Refuses a journal or a lock that would make a program wait, or write another file. */
static int check_side_file(const char *file, struct chassis_error *err)
{
    int fd = host_open_untrusted(AT_FDCWD, file, S_IFREG, NULL, err);
    if (fd == -ENOENT) {
        chassis_error_clear(err);
        return 0;
    }
    if (fd < 0) {
        return fd;
    }
    close(fd);
    return 0;
}

/* The header has the version of the last library that wrote the file. For the copy, that is ours. */
static bool has_newer_writer(const struct copying *c)
{
    uint32_t theirs = 0, ours = UINT32_MAX;
    int fd = open(c->part, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    (void)!pread(c->fd, &theirs, sizeof theirs, SQLITE_WRITER_VERSION_AT);
    (void)!pread(fd, &ours, sizeof ours, SQLITE_WRITER_VERSION_AT);
    close(fd);
    return be32toh(theirs) > be32toh(ours);
}

/* Checks the pages beside a schema that sqlite3 cannot parse. Those of a table or an index that it
 * skips seem unused, which it reports only after all other damage. */
static bool has_sound_pages(const struct copying *c)
{
    struct chassis_error why = {0};
    const char *answer = query_copy(c, LENIENT "PRAGMA quick_check(1)", &why);
    if (answer == NULL) {
        return strstr(why.text, "malformed") == NULL && has_newer_writer(c);
    }
    return strcmp(answer, "ok") == 0 ||
           (strstr(answer, "never used") != NULL && has_newer_writer(c));
}

/* Proves the copy sound, fails, or notes why sqlite3 cannot tell. A database may need an extension
 * or a newer SQLite, which is no damage. */
static int check_sqlite(const struct copying *c, struct chassis_error *err)
{
    struct chassis_error why = {0};
    const char *answer = query_copy(c, "PRAGMA quick_check(1)", &why);
    if (why.code == CHASSIS_CORRUPT) {
        return chassis_error_set(err, why.code, "%s", why.text);
    }
    if (why.code == CHASSIS_ABORTED) {
        archive_note(c->d, c->archive, ARCHIVE_GAP, c->writer->service,
                     MACHINE_TEXT(c->d, "a check of '%s', which is saved: %.*s", c->file,
                                  (int)strcspn(why.text, "\n"), why.text));
        return 0;
    }
    const char *said = answer != NULL ? answer : why.text;
    if (strcmp(said, "ok") == 0) {
        return 0;
    }
    if (strstr(said, "*** in database") != NULL || strstr(said, "image is malformed") != NULL ||
        strstr(said, "not a database") != NULL || strstr(said, "unsupported file format") != NULL ||
        (strstr(said, "malformed database schema") != NULL && !has_sound_pages(c))) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the database is damaged");
    }
    archive_note(c->d, c->archive, ARCHIVE_LACKS, c->writer->service,
                 MACHINE_TEXT(c->d,
                              "a full check of '%s', which is saved but may need an extension or a "
                              "newer sqlite3: %.*s",
                              c->file, (int)strcspn(said, "\n"), said));
    return 0;
}

/* Without the open transaction, each write of the service would make the copy begin again. The pragma
 * opens it without parsing the schema. */
static int run_sqlite_backup(const struct copying *c, struct chassis_error *err)
{
    static const char backup[] = ".backup " COPY;
    struct dctl *d = c->d;
    const char *argv[] = {"env",
                          "-C",
                          c->archive->work,
                          SQLITE,
                          "-nofollow",
                          "-readonly",
                          c->file,
                          ".timeout 60000",
                          "BEGIN; PRAGMA schema_version",
                          backup,
                          CONFIRM,
                          NULL};
    CHASSIS_TRY(check_side_file(MACHINE_TEXT(d, "%s-journal", c->file), err));
    CHASSIS_TRY(check_side_file(MACHINE_TEXT(d, "%s-wal", c->file), err));
    CHASSIS_TRY(check_side_file(MACHINE_TEXT(d, "%s-shm", c->file), err));
    unlink(c->part); /* of an earlier attempt */
    struct host_path_watch watch = host_watch_path(c->file);
    bool copied = run_sqlite(d, argv, c->limit_ms, err) != NULL;
    CHASSIS_TRY(host_unwatch_path(watch, err));
    return copied ? 0 : dctl_code_of(err);
}

/* Returns a descriptor for saw_dot_lock, or -1 if inotify is used up. */
static int watch_dot_lock(const struct copying *c)
{
    int len = (int)(strrchr(c->file, '/') - c->file);
    int watch = inotify_init1(IN_NONBLOCK | IN_CLOEXEC);
    (void)inotify_add_watch(watch, MACHINE_TEXT(c->d, "%.*s/", len, c->file),
                            IN_CREATE | IN_DELETE);
    return watch;
}

/* Whether the dot-file lock has existed since the watch began. Closes `watch`. */
static bool saw_dot_lock(const struct copying *c, int watch)
{
    const char *lock = MACHINE_TEXT(c->d, "%s" DOT_LOCK, c->file);
    struct stat st;
    bool seen = lstat(lock, &st) == 0 && S_ISDIR(st.st_mode);
    int bytes = 0;
    if (watch < 0) {
        return seen;
    }
    (void)ioctl(watch, FIONREAD, &bytes);
    char *events = chassis_arena_alloc(&c->d->arena, (size_t)bytes + 1);
    ssize_t n = read(watch, events, (size_t)bytes);
    close(watch);
    for (ssize_t at = 0; at < n && !seen;) {
        const struct inotify_event *e = (const void *)(events + at);
        seen =
            (e->mask & IN_ISDIR) != 0 && e->len > 0 && strcmp(e->name, strrchr(lock, '/') + 1) == 0;
        at += (ssize_t)(sizeof *e + e->len);
    }
    return seen;
}

/* Returns a number that changes with each write to the database or its WAL. */
static uint64_t sum_write_times(const struct copying *c)
{
    struct stat file = {0}, wal = {0};
    (void)fstat(c->fd, &file);
    (void)lstat(MACHINE_TEXT(c->d, "%s-wal", c->file), &wal);
    return ((uint64_t)file.st_mtime + (uint64_t)wal.st_mtime) * CHASSIS_NS_PER_S +
           (uint64_t)file.st_mtim.tv_nsec + (uint64_t)wal.st_mtim.tv_nsec;
}

/* Copies a database whose writer ignores our locks. In the middle of a commit sqlite3 fails,
 * because it would have to roll the journal back. */
static int copy_sqlite_in_pause(const struct copying *c, struct chassis_error *err)
{
    for (unsigned pause = 0; pause < PAUSES_MAX; pause++) {
        chassis_error_clear(err);
        if (live_writer_freeze(c->d, c->writer, err) != 0) {
            return chassis_error_wrap(err, "it is being written, and %s cannot be paused",
                                      c->writer->service);
        }
        uint64_t written = sum_write_times(c);
        bool copied = run_sqlite_backup(c, err) == 0 && sum_write_times(c) == written;
        live_writer_thaw(c->d, c->writer);
        if (copied) {
            return 0;
        }
    }
    return chassis_error_set(err, CHASSIS_CORRUPT,
                             "it was being written or unreadable in each of %d pauses", PAUSES_MAX);
}

/* Root only reads: the owner rolls back the journal that a crash has left, because a journal can
 * name other files to delete. Under a dot-file lock, sqlite3 would also roll back the transaction
 * of a living writer. */
static int copy_sqlite(const struct copying *c, struct chassis_error *err)
{
    int watch = watch_dot_lock(c);
    uint64_t written = sum_write_times(c);
    int rc = run_sqlite_backup(c, err);
    if (saw_dot_lock(c, watch)) {
        return rc == 0 && sum_write_times(c) == written ? 0 : copy_sqlite_in_pause(c, err);
    }
    if (rc == 0 || strstr(chassis_error_text(err), "readonly database") == NULL) {
        return rc;
    }
    chassis_error_clear(err);
    (void)query(c->d, c->file, c->st, "PRAGMA schema_version", c->limit_ms, NULL);
    return run_sqlite_backup(c, err);
}

/* As the file's owner, because LMDB creates and writes its lock file. */
static int run_mdb_copy(const struct copying *c, bool compacts, struct chassis_error *err)
{
    struct dctl *d = c->d;
    const char *name = strrchr(c->file, '/');
    const char *folder = MACHINE_TEXT(d, "%.*s", (int)(name - c->file), c->file);
    bool in_folder = strcmp(name, "/data.mdb") == 0;
    const char *lock =
        in_folder ? MACHINE_TEXT(d, "%s/lock.mdb", folder) : MACHINE_TEXT(d, "%s-lock", c->file);
    const char *script =
        MACHINE_TEXT(d, "ulimit -c 0; from=$1; shift; exec \"$@\" %s %s \"$from\" >\"$0\"",
                     compacts ? "-c" : "", in_folder ? "" : "-n");
    const char *argv[] = {
        "sh",       "-c", script, c->part, in_folder ? folder : c->file, AS_OWNER(d, c->st),
        "mdb_copy", NULL};
    CHASSIS_TRY(check_side_file(lock, err));
    return archive_run(d, &(struct host_run){.argv = argv, .limit_ms = c->limit_ms}, err);
}

/* A plain copy just ends where the file does. A sound file may lack free pages at its end, so a
 * short one is compacted, which reads each page that is in use. */
static int copy_lmdb(const struct copying *c, struct chassis_error *err)
{
    if (!database_lacks_pages(c->fd)) {
        return run_mdb_copy(c, false, err);
    }
    uint32_t page_bytes = read_extent(c->fd, 0).page_bytes;
    if (page_bytes == 0 || c->st->st_size % page_bytes != 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "it is truncated within a page");
    }
    if (run_mdb_copy(c, true, err) != 0) {
        return chassis_error_wrap(err, "it is truncated, and its pages could not all be read");
    }
    return 0;
}

static int copy_and_check(const struct copying *c, enum database_kind kind,
                          struct chassis_error *err)
{
    CHASSIS_TRY(kind == DATABASE_SQLITE ? copy_sqlite(c, err) : copy_lmdb(c, err));
    if (kind_by_content(AT_FDCWD, c->part) != kind) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the copy is no database");
    }
    return kind == DATABASE_SQLITE ? check_sqlite(c, err) : 0;
}

int database_save(struct dctl *d, struct archive *a, struct live_writer *writer,
                  enum database_kind kind, int fd, const struct stat *st, const char *path,
                  struct chassis_error *err)
{
    char file[PATH_MAX] = "";
    struct stat wal = {0}, now;
    const char *part = MACHINE_TEXT(d, "%s/" COPY, a->work),
               *copy = MACHINE_TEXT(d, "%s/%s", a->tree, path);
    /* realpath would follow a link that the service has made since the file was opened. */
    if (readlink(MACHINE_TEXT(d, "/proc/self/fd/%d", fd), file, sizeof file - 1) < 0 ||
        lstat(file, &now) != 0) {
        return errno == ENOENT ? 0 : chassis_error_code(err, -errno, "find '%s'", path);
    }
    (void)lstat(MACHINE_TEXT(d, "%s-wal", file), &wal);
    uint64_t bytes = (uint64_t)database_size_in_use(fd, st) + (uint64_t)wal.st_size;
    CHASSIS_TRY(archive_need_room(d, a, bytes, err));
    struct copying c = {d, a, writer, file, part, fd, st, COPY_MS + bytes / COPY_BYTES_PER_MS};
    int rc = copy_and_check(&c, kind, err);
    if (rc != 0) {
        unlink(part);
        return chassis_error_set(err, CHASSIS_CORRUPT, "copy '%s': %s", file,
                                 MACHINE_TEXT(d, "%s", chassis_error_text(err)));
    }
    int from =
        chmod(part, 0600) == 0 && rename(part, copy) == 0 ? open(copy, O_RDONLY | O_CLOEXEC) : -1;
    if (from < 0) {
        return chassis_error_code(err, -errno, "open '%s'", copy);
    }
    rc = archive_add_open_file(d, a, from, st, path, false, err);
    close(from);
    return rc;
}

/* --- outboxes --- */

/* A service takes the byte for an instant when it purges. */
void database_hold_outboxes(struct chassis_buf *held)
{
    glob_t found = {0};
    uint64_t began_ns = chassis_os_monotonic_ns();
    (void)glob(APP_FOLDERS "/*/data/{,*/}*-lock", GLOB_BRACE, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc && held->len < OUTBOXES_MAX * sizeof(int); i++) {
        struct flock lock = {.l_type = F_RDLCK, .l_start = OUTBOX_LOCK_AT, .l_len = 1};
        int fd = host_open_untrusted(AT_FDCWD, found.gl_pathv[i], S_IFREG, NULL, NULL);
        if (fd < 0) {
            continue;
        }
        while (fcntl(fd, F_OFD_SETLK, &lock) != 0 && machine_pause(began_ns, OUTBOX_LOCK_MS)) {
        }
        chassis_buf_append(held, &fd, sizeof fd);
    }
    globfree(&found);
}

void database_release_outboxes(struct chassis_buf *held)
{
    for (size_t i = 0; i < held->len / sizeof(int); i++) {
        close(((const int *)(const void *)held->data)[i]);
    }
    chassis_buf_fini(held);
}

int database_rewind_outbox(struct dctl *d, const char *service, const char *file, int64_t service_s,
                           int64_t catalyst_s, struct chassis_error *err)
{
    struct stat owner, root = {0};
    if (lstat(file, &owner) != 0) {
        return chassis_error_code(err, -errno, "look at '%s'", file);
    }
    const char *tables = query(
        d, file, &root,
        LENIENT "SELECT group_concat(name) FROM sqlite_master WHERE name GLOB 'draft_outbox*'", 0,
        err);
    if (!machine_listed(tables, "draft_outbox")) {
        return tables != NULL ? 0 : dctl_code_of(err);
    }
    /* The time of another archive is that of another clock, so then all that was kept is sent. */
    int64_t since_ms = service_s == catalyst_s ? (catalyst_s - CLOCKS_DIFFER_S) * 1000 : 0;
    /* The first statement prints 1 if an older program has sent the last event, as after a rollback. */
    const char *sql = MACHINE_TEXT(
        d,
        LENIENT
        "SELECT seq > (SELECT total(seq) FROM sqlite_sequence WHERE name = 'draft_outbox_sent') "
        "+ (SELECT count(*) FROM draft_outbox) FROM sqlite_sequence WHERE name = 'draft_outbox';"
        "INSERT OR IGNORE INTO draft_outbox (n, service, id, type, event, stored_ms) "
        "SELECT n, service, id, type, event, stored_ms FROM draft_outbox_sent "
        "WHERE sent_ms >= %" PRId64,
        since_ms);
    const char *older =
        machine_listed(tables, "draft_outbox_sent") ? query(d, file, &owner, sql, 0, err) : "1";
    if (older == NULL) {
        return dctl_code_of(err);
    }
    if (older[0] == '1' || service_s - catalyst_s > OUTBOX_KEEP_S) {
        dctl_printf(
            d->err, "dctl: events that %s sent during the backup may be missing: %s\n", service,
            older[0] == '1' ? "its program has not kept them; build it with Draft 0.7.0 or later"
                            : "it was saved more than 15 minutes after Catalyst");
    }
    return 0;
}
