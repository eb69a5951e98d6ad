#include "databases.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <glob.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "apps/apps.h"
#include "os/os.h"

#define SQLITE "sqlite3", "-batch", "-bail", "-init", "/dev/null"
/* A schema can call the functions of sqlite3, of which some run programs, and the file may be somebody's
 * upload. -safe forbids them, except in CHECK constraints and in the defaults of columns. */
#define DISTRUST "-safe", "-cmd", "PRAGMA ignore_check_constraints = ON"
#define COPY     "database.part" /* in the working folder */

enum {
    /* These two are the chassis's: the byte of FILE-lock that holds an outbox, and for how long it keeps
     * sent events without that. */
    OUTBOX_LOCK_AT = 894701498,
    OUTBOX_KEEP_S = 15 * 60,
    OUTBOX_LOCK_MS = 10000,
    CLOCKS_DIFFER_S = 60,
    SQLITE_EXIT_CORRUPT = 11,
};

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
    static const uint32_t lmdb_magic = 0xBEEFC0DE;
    uint8_t head[32] = {0};
    int fd = openat(folder, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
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

/* --- copying --- */

#define AS_OWNER(d, st)                                                                            \
    "env", "-i", "setpriv", MACHINE_TEXT(d, "--reuid=%u", (st)->st_uid),                           \
        MACHINE_TEXT(d, "--regid=%u", (st)->st_gid),                                               \
        (st)->st_uid != 0 ? "--clear-groups" : "--keep-groups"

/* What it prints; NULL after an error. What writes is done as the file's owner. */
static const char *query(struct dctl *d, const char *file, bool writes, const char *sql,
                         struct chassis_error *err)
{
    struct stat st = {0};
    if (writes && lstat(file, &st) != 0) {
        chassis_error_code(err, -errno, "look at '%s'", file);
        return NULL;
    }
    struct host_run run = {
        .argv = (const char *[]){AS_OWNER(d, &st), SQLITE, DISTRUST, file, sql, NULL}};
    return archive_run(d, &run, err) == 0 ? run.printed : NULL;
}

/* Without the open transaction, each write of the service would make the copy begin again. The check
 * cannot run on a database that needs an extension, which is no damage. Root only reads: the owner
 * rolls back the journal that a crash has left, because a journal can name other files to delete. */
static int copy_sqlite(struct dctl *d, const struct archive *a, const char *file,
                       struct chassis_error *err)
{
    static const char backup[] = ".backup " COPY;
    const char *copy[] = {"env",
                          "-C",
                          a->work,
                          SQLITE,
                          "-nofollow",
                          "-readonly",
                          file,
                          ".timeout 60000",
                          "BEGIN; SELECT count(*) FROM sqlite_master",
                          backup,
                          NULL};
    struct host_run check = {.argv = (const char *[]){"env", "-C", a->work, SQLITE, DISTRUST, COPY,
                                                      "PRAGMA quick_check(1)", NULL}};
    if (access(MACHINE_TEXT(d, "%s-journal", file), F_OK) == 0) {
        (void)query(d, file, true, "PRAGMA schema_version", &(struct chassis_error){0});
    }
    CHASSIS_TRY(archive_run(d, &(struct host_run){.argv = copy}, err));
    (void)archive_run(d, &check, &(struct chassis_error){0});
    if (check.exit_code == SQLITE_EXIT_CORRUPT ||
        strstr(check.printed, "*** in database") != NULL) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the database is damaged");
    }
    return 0;
}

/* As the file's owner, because LMDB creates and writes its lock file. */
static int copy_lmdb(struct dctl *d, const struct archive *a, char *file, const struct stat *st,
                     struct chassis_error *err)
{
    bool in_folder = strcmp(strrchr(file, '/'), "/data.mdb") == 0;
    const char *argv[] = {"sh",
                          "-c",
                          "exec \"$@\" >\"$0\"",
                          MACHINE_TEXT(d, "%s/" COPY, a->work),
                          AS_OWNER(d, st),
                          "mdb_copy",
                          in_folder ? file : "-n",
                          in_folder ? NULL : file,
                          NULL};
    if (in_folder) {
        *strrchr(file, '/') = '\0';
    }
    return archive_run(d, &(struct host_run){.argv = argv}, err);
}

int database_save(struct dctl *d, struct archive *a, enum database_kind kind, int fd,
                  const struct stat *st, const char *path, struct chassis_error *err)
{
    char file[PATH_MAX];
    struct stat wal = {0};
    const char *part = MACHINE_TEXT(d, "%s/" COPY, a->work),
               *copy = MACHINE_TEXT(d, "%s/%s", a->tree, path);
    if (realpath(MACHINE_TEXT(d, "/proc/self/fd/%d", fd), file) == NULL) {
        return errno == ENOENT ? 0 : chassis_error_code(err, -errno, "find '%s'", path);
    }
    (void)stat(MACHINE_TEXT(d, "%s-wal", file), &wal);
    CHASSIS_TRY(archive_need_room(d, a, (uint64_t)(st->st_size + wal.st_size), err));
    int rc =
        kind == DATABASE_SQLITE ? copy_sqlite(d, a, file, err) : copy_lmdb(d, a, file, st, err);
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
    for (size_t i = 0; i < found.gl_pathc; i++) {
        struct flock lock = {.l_type = F_RDLCK, .l_start = OUTBOX_LOCK_AT, .l_len = 1};
        int fd = open(found.gl_pathv[i], O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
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
    const char *tables =
        query(d, file, false,
              "SELECT group_concat(name) FROM sqlite_master WHERE name GLOB 'draft_outbox*'", err);
    if (!machine_listed(tables, "draft_outbox")) {
        return tables != NULL ? 0 : dctl_code_of(err);
    }
    /* The time of another archive is that of another clock, so then all that was kept is sent. */
    int64_t since_ms = service_s == catalyst_s ? (catalyst_s - CLOCKS_DIFFER_S) * 1000 : 0;
    /* The first statement prints 1 if an older program has sent the last event, as after a rollback. */
    const char *sql = MACHINE_TEXT(
        d,
        "SELECT seq > (SELECT total(seq) FROM sqlite_sequence WHERE name = 'draft_outbox_sent') "
        "+ (SELECT count(*) FROM draft_outbox) FROM sqlite_sequence WHERE name = 'draft_outbox';"
        "INSERT OR IGNORE INTO draft_outbox (n, service, id, type, event, stored_ms) "
        "SELECT n, service, id, type, event, stored_ms FROM draft_outbox_sent "
        "WHERE sent_ms >= %" PRId64,
        since_ms);
    const char *older =
        machine_listed(tables, "draft_outbox_sent") ? query(d, file, true, sql, err) : "1";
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
