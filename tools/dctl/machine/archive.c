/* Making, checking and extracting an archive: see archive.h. The program tar packs and unpacks. */
#include "archive.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "auth/digest.h"
#include "base/hex.h"
#include "host/stop.h"
#include "host/untrusted.h"
#include "host/words.h"
#include "machine.h"
#include "os/disk.h"
#include "os/files.h"
#include "os/os.h"
#include "release/files.h"
#include "retention.h"

#define TOP "draft-backup"

enum {
    HASH_SIZE = 2 * CHASSIS_AUTH_MAC_LEN + 1,
    RESERVE_MAX = 1 << 30,
    MANIFEST_MAX = 1 << 30,
    PROGRAM_MS = 4 * 3600 * 1000,
    LOCK_MS = 3600 * 1000,
    TAR_BYTES_PER_ENTRY = 2048, /* a header, a long name and padding */
    FIXED_TIME_S = 1000000000,
};

/* With one time for all files, restic finds the unchanged parts of the tar again. */
static const struct timespec fixed_times[2] = {{.tv_sec = FIXED_TIME_S}, {.tv_sec = FIXED_TIME_S}};

/* --- the working folder --- */

int archive_lock(struct dctl *d, const char *folder, struct chassis_error *err)
{
    if (host_make_folder(d, folder, 0700, err) != 0) {
        return dctl_code_of(err);
    }
    int fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open '%s'", folder);
    }
    uint64_t began_ns = chassis_os_monotonic_ns();
    for (bool first = true; flock(fd, LOCK_EX | LOCK_NB) != 0; first = false) {
        int rc = errno == EWOULDBLOCK ? 0 : -errno;
        if (rc != 0 || !machine_pause(began_ns, LOCK_MS)) {
            close(fd);
            return chassis_error_code(err, rc != 0 ? rc : -EBUSY, "lock '%s'", folder);
        }
        if (first) {
            dctl_printf(d->err, "waiting for another backup or restore in %s\n", folder);
        }
    }
    return fd;
}

int archive_init(struct dctl *d, struct archive *a, const char *work, struct chassis_error *err)
{
    struct statvfs fs;
    int rc = chassis_os_remove_tree(work);
    if (rc != 0 || mkdir(work, 0700) != 0) {
        return chassis_error_code(err, rc != 0 ? rc : -errno, "make '%s'", work);
    }
    a->work = work;
    a->tree = MACHINE_TEXT(d, "%s/" TOP, work);
    if (mkdir(a->tree, 0700) != 0 || statvfs(work, &fs) != 0) {
        return chassis_error_code(err, -errno, "make '%s'", a->tree);
    }
    a->reserve = MIN((uint64_t)fs.f_blocks * fs.f_frsize / 10, RESERVE_MAX);
    return 0;
}

void archive_fini(struct archive *a)
{
    if (a->work != NULL) {
        (void)chassis_os_remove_tree(a->work);
    }
    chassis_buf_fini(&a->members);
    chassis_buf_fini(&a->entries);
}

uint64_t archive_room(const struct archive *a)
{
    struct statvfs fs;
    uint64_t available = statvfs(a->work, &fs) == 0 ? (uint64_t)fs.f_bavail * fs.f_frsize : 0;
    return available > a->reserve ? available - a->reserve : 0;
}

int archive_need_room(struct dctl *d, const struct archive *a, uint64_t bytes,
                      struct chassis_error *err)
{
    uint64_t room = archive_room(a);
    if (bytes <= room || (a->older != NULL && retention_free(d, a->older, bytes - room))) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "the disk of '%s' is too full: free at least %" PRIu64
                             " MiB; its last %.1f MiB are left for the services",
                             a->work, ((bytes - room) >> 20) + 1, (double)a->reserve / (1 << 20));
}

const struct archive_entry *archive_find(const struct archive *a, const char *path)
{
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        if (strcmp(archive_entry(a, i)->path, path) == 0) {
            return archive_entry(a, i);
        }
    }
    return NULL;
}

static const char *in_tree(struct dctl *d, const struct archive *a, const char *path)
{
    return MACHINE_TEXT(d, "%s/%s", a->tree, path);
}

const char *archive_file(struct dctl *d, const struct archive *a, const char *path)
{
    const struct archive_entry *e = archive_find(a, path);
    return e != NULL && !e->folder ? in_tree(d, a, path) : NULL;
}

const char *const *archive_list(struct dctl *d, const struct archive *a, const char *folder)
{
    const char **names =
        chassis_arena_zalloc(&d->arena, (archive_n_entries(a) + 1) * sizeof *names);
    size_t len = strlen(folder), n = 0;
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        const char *path = archive_entry(a, i)->path;
        if (strncmp(path, folder, len) == 0 && strrchr(path, '/') == path + len) {
            names[n++] = path + len + 1;
        }
    }
    return names;
}

const char *archive_contents(struct dctl *d, const struct archive *archives, size_t n)
{
    struct host_words parts = {0};
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        if (archives[0].has[s]) {
            host_words_add(d, &parts, machine_services[s]);
        }
    }
    for (const struct archive *a = archives; a != archives + n; a++) {
        for (const char *const *name = archive_list(d, a, ARCHIVE_DEPLOYED); *name != NULL;
             name++) {
            host_words_add_once(d, &parts, *name);
        }
    }
    host_words_add(d, &parts, "configuration");
    host_words_add(d, &parts, "secrets");
    return host_words_join(d, &parts, ", ");
}

/* --- files and programs --- */

/* Reads `from` to its end or to `bytes_max`, and writes it to `to` unless that is -1. 0 or -errno. */
static int copy(int from, int to, uint64_t bytes_max, uint64_t *ret_bytes, char ret_hash[HASH_SIZE])
{
    uint8_t piece[64 << 10], hash[CHASSIS_AUTH_MAC_LEN];
    struct chassis_digest *digest = chassis_digest_new();
    uint64_t bytes = 0;
    int rc = 0;
    for (ssize_t n;
         rc == 0 && (n = read(from, piece, (size_t)MIN(sizeof piece, bytes_max - bytes))) != 0;) {
        rc = n < 0 ? -errno : dctl_stop_asked() ? -EINTR : 0;
        for (ssize_t done = 0; rc == 0 && to >= 0 && done < n;) {
            ssize_t written = write(to, piece + done, (size_t)(n - done));
            rc = written < 0 ? -errno : 0;
            done += written;
        }
        if (rc == 0) {
            chassis_digest_add(digest, chassis_view(piece, (size_t)n));
            bytes += (uint64_t)n;
        }
    }
    chassis_digest_end(digest, hash);
    chassis_digest_free(digest);
    hex_encode(hash, sizeof hash, ret_hash);
    *ret_bytes = bytes;
    return rc;
}

/* Opens an archive, or a file that was unpacked from one. Returns a descriptor or -errno. A pipe or
 * a device is refused, and does not block. */
static int open_file(const char *name, int flags, struct stat *ret_stat)
{
    int fd = open(name, O_RDONLY | O_NONBLOCK | O_CLOEXEC | flags);
    if (fd < 0) {
        return -errno;
    }
    if (fstat(fd, ret_stat) != 0 || !S_ISREG(ret_stat->st_mode)) {
        close(fd);
        return -EINVAL;
    }
    return fd;
}

int archive_run(struct dctl *d, struct host_run *run, struct chassis_error *err)
{
    size_t n = 0;
    while (environ[n] != NULL) {
        n++;
    }
    char **kept = chassis_arena_zalloc(&d->arena, (n + 1) * sizeof *kept), **next = kept;
    for (size_t i = 0; i < n; i++) {
        if (strncmp(environ[i], "DRAFT_", 6) != 0 && strncmp(environ[i], "TAR_OPTIONS=", 12) != 0) {
            *next++ = environ[i];
        }
    }
    run->environment = kept;
    run->limit_ms = run->limit_ms != 0 ? MIN(run->limit_ms, PROGRAM_MS) : PROGRAM_MS;
    return host_run(d, run, err);
}

/* --- making --- */

/* Numbers differ between machines, so owners are kept by name. Most files have the last one's. */
static void add_entry(struct dctl *d, struct archive *a, struct archive_entry e,
                      const struct stat *st)
{
    if (a->last_user == NULL || a->last_uid != st->st_uid || a->last_gid != st->st_gid) {
        const struct passwd *user = getpwuid(st->st_uid);
        const struct group *group = getgrgid(st->st_gid);
        bool has_user = user != NULL && strchr(user->pw_name, ' ') == NULL;
        bool has_group = group != NULL && strchr(group->gr_name, ' ') == NULL;
        a->last_user = MACHINE_TEXT(d, "%s", has_user ? user->pw_name : "root");
        a->last_group = MACHINE_TEXT(d, "%s", has_group ? group->gr_name : "root");
        a->last_uid = st->st_uid;
        a->last_gid = st->st_gid;
    }
    e.user = a->last_user;
    e.group = a->last_group;
    e.link = S_ISLNK(st->st_mode);
    e.mode = st->st_mode & 0777;
    chassis_buf_append(&a->entries, &e, sizeof e);
}

int archive_add_folder_as(struct dctl *d, struct archive *a, const char *path,
                          const struct stat *st, struct chassis_error *err)
{
    const char *folder = in_tree(d, a, path);
    if (mkdir(folder, 0700) != 0) {
        return chassis_error_code(err, -errno, "make '%s'", folder);
    }
    add_entry(d, a, (struct archive_entry){.path = path, .folder = true}, st);
    return 0;
}

int archive_add_folder(struct dctl *d, struct archive *a, const char *path,
                       struct chassis_error *err)
{
    return archive_add_folder_as(d, a, path, &(struct stat){.st_mode = 0700}, err);
}

int archive_add_open_file(struct dctl *d, struct archive *a, int from, const struct stat *st,
                          const char *path, bool copies, struct chassis_error *err)
{
    char hash[HASH_SIZE];
    struct archive_entry e = {.path = path};
    if (copies && archive_need_room(d, a, (uint64_t)st->st_size, err) != 0) {
        return dctl_code_of(err);
    }
    uint64_t bytes_max = copies ? (uint64_t)st->st_size : UINT64_MAX;
    int to = copies ? open(in_tree(d, a, path), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : -1;
    int rc = copies && to < 0 ? -errno : copy(from, to, bytes_max, &e.bytes, hash);
    if (to >= 0 && close(to) != 0 && rc == 0) {
        rc = -errno;
    }
    if (rc != 0) {
        unlink(in_tree(d, a, path));
        return chassis_error_code(err, rc, "copy '%s'", path);
    }
    (void)utimensat(AT_FDCWD, in_tree(d, a, path), fixed_times, 0);
    e.hash = MACHINE_TEXT(d, "%s", hash);
    add_entry(d, a, e, st);
    return 0;
}

void archive_add_unhashed(struct dctl *d, struct archive *a, const struct stat *st,
                          const char *path)
{
    add_entry(d, a, (struct archive_entry){.path = path}, st);
}

int archive_hash_entry(struct dctl *d, struct archive *a, size_t index, struct chassis_error *err)
{
    char hash[HASH_SIZE];
    struct archive_entry *e = (struct archive_entry *)(void *)a->entries.data + index;
    int fd = open(in_tree(d, a, e->path), O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "open the copy of '%s'", e->path);
    }
    int rc = copy(fd, -1, UINT64_MAX, &e->bytes, hash);
    (void)futimens(fd, fixed_times);
    close(fd);
    if (rc != 0) {
        return chassis_error_code(err, rc, "read the copy of '%s'", e->path);
    }
    e->hash = MACHINE_TEXT(d, "%s", hash);
    return 0;
}

int archive_add_file(struct dctl *d, struct archive *a, const char *source, const char *path,
                     struct chassis_error *err)
{
    struct stat st = {0};
    const char *file = source != NULL ? source : in_tree(d, a, path);
    int fd = host_open_untrusted(AT_FDCWD, file, S_IFREG, &st, err);
    if (fd < 0) {
        return fd;
    }
    int rc = archive_add_open_file(d, a, fd, &st, path, source != NULL, err);
    close(fd);
    return rc;
}

int archive_add_text(struct dctl *d, struct archive *a, const char *text, const struct stat *st,
                     const char *path, struct chassis_error *err)
{
    struct stat sized = *st;
    sized.st_size = (off_t)strlen(text);
    int fd = memfd_create("dctl", MFD_CLOEXEC);
    if (fd < 0) {
        return chassis_error_code(err, -errno, "write '%s'", path);
    }
    int rc = host_write_all(fd, chassis_view_str(text)) == 0
                 ? archive_add_open_file(d, a, fd, &sized, path, true, err)
                 : chassis_error_code(err, -errno, "write '%s'", path);
    close(fd);
    return rc;
}

void archive_truncate(struct dctl *d, struct archive *a, size_t n)
{
    for (size_t i = n; i < archive_n_entries(a); i++) {
        const char *file = in_tree(d, a, archive_entry(a, i)->path);
        (void)(archive_entry(a, i)->folder ? chassis_os_remove_tree(file) : unlink(file));
    }
    a->entries.len = n * sizeof(struct archive_entry);
}

static int seal(const char *file, struct chassis_error *err)
{
    int fd = open(file, O_RDONLY | O_CLOEXEC);
    int rc = fd < 0 || fchmod(fd, 0600) != 0 || fsync(fd) != 0 ? -errno : 0;
    if (fd >= 0) {
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* what is verified is on the disk */
        close(fd);
    }
    return rc == 0 ? 0 : chassis_error_code(err, rc, "sync '%s'", file);
}

int archive_pack(struct dctl *d, struct archive *a, const char *file, struct chassis_error *err)
{
    struct chassis_buf text = {0};
    manifest_print(a, &text);
    uint64_t bytes = text.len;
    int rc = host_write(in_tree(d, a, "manifest"), chassis_buf_view(&text), 0600, false, err);
    chassis_buf_fini(&text);
    CHASSIS_TRY(rc);
    (void)utimensat(AT_FDCWD, in_tree(d, a, "manifest"), fixed_times, 0);
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        bytes += archive_entry(a, i)->bytes + TAR_BYTES_PER_ENTRY;
    }
    const char *create[] = {"tar",
                            "--create",
                            "--force-local",
                            "--sort=name",
                            MACHINE_TEXT(d, "--mtime=@%d", FIXED_TIME_S),
                            "--file",
                            file,
                            "-C",
                            a->work,
                            TOP,
                            NULL};
    const char *compare[] = {"tar", "--compare", "--force-local", "--file",
                             file,  "-C",        a->work,         NULL};
    if (archive_need_room(d, a, bytes, err) != 0 ||
        archive_run(d, &(struct host_run){.argv = create}, err) != 0 || seal(file, err) != 0) {
        return dctl_code_of(err);
    }
    rc = archive_run(d, &(struct host_run){.argv = compare}, err);
    return rc == 0 ? 0 : chassis_error_wrap(err, "compare the new archive with its files");
}

/* --- reading --- */

/* Small files take more room than their archive, and each needs an inode. Btrfs counts no inodes. */
static int explain_failed_unpacking(const struct archive *a, struct chassis_error *err)
{
    struct statvfs fs;
    if (statvfs(a->work, &fs) == 0 && fs.f_files != 0 && fs.f_favail == 0) {
        return chassis_error_set(
            err, CHASSIS_RESOURCE_EXHAUSTED,
            "the disk of '%s' is too full for its files: too few inodes are free", a->work);
    }
    if (archive_room(a) == 0) {
        return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                                 "the disk of '%s' is too full for its files", a->work);
    }
    return chassis_error_wrap(err, "it is damaged, or not from dctl machine backup");
}

static int unpack(struct dctl *d, struct archive *a, const char *file, struct chassis_error *err)
{
    struct stat st = {0};
    struct chassis_buf text = {0};
    int fd = open_file(file, 0, &st);
    if (fd < 0) {
        return fd == -EINVAL ? chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "it is no file")
                             : chassis_error_code(err, fd, "open it");
    }
    char start[4];
    bool of_service =
        read(fd, start, sizeof start) == sizeof start && memcmp(start, "DRFT", 4) == 0;
    close(fd);
    if (of_service) {
        return chassis_error_set(
            err, CHASSIS_INVALID_ARGUMENT,
            "it is from dctl cluster backup, not from dctl machine backup: to check it, run "
            "SERVICE --restore FILE --service.data_directory=EMPTY_FOLDER");
    }
    const char *argv[] = {"tar",
                          "--extract",
                          "--force-local",
                          "--no-same-owner",
                          "--touch",
                          "--no-anchored", /* also "./" TOP, as after `tar -C FOLDER .` */
                          "--file",
                          file,
                          "-C",
                          a->work,
                          TOP,
                          NULL};
    if (archive_need_room(d, a, (uint64_t)st.st_size, err) != 0) {
        return dctl_code_of(err);
    }
    if (archive_run(d, &(struct host_run){.argv = argv}, err) != 0) {
        return explain_failed_unpacking(a, err);
    }
    const char *manifest = in_tree(d, a, "manifest");
    if (lstat(manifest, &st) != 0 || !S_ISREG(st.st_mode)) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "it has no manifest");
    }
    if (chassis_disk_read_file(chassis_disk_posix(), manifest, MANIFEST_MAX, &text, err) != 0) {
        chassis_buf_fini(&text);
        return dctl_code_of(err);
    }
    char *kept = MACHINE_TEXT(d, "%.*s", CHASSIS_VIEW_ARG(text));
    chassis_buf_fini(&text);
    return manifest_parse(d, kept, a, err);
}

/* Compares the file with its entry, and copies it to `to` unless that is -1. */
static int check_entry(const struct archive *a, const struct archive_entry *e, int to,
                       struct chassis_error *err)
{
    char file[PATH_MAX], hash[HASH_SIZE];
    struct stat st;
    uint64_t bytes;
    snprintf(file, sizeof file, "%s/%s", a->tree, e->path);
    int from = open_file(file, O_NOFOLLOW, &st);
    if (from < 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is missing", e->path);
    }
    int rc = copy(from, to, UINT64_MAX, &bytes, hash);
    close(from);
    if (rc != 0) {
        return chassis_error_code(err, rc, "copy '%s'", e->path);
    }
    return bytes == e->bytes && strcmp(hash, e->hash) == 0
               ? 0
               : chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged", e->path);
}

int archive_open(struct dctl *d, struct archive *a, const char *file, struct chassis_error *err)
{
    CHASSIS_TRY(unpack(d, a, file, err));
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        const struct archive_entry *e = archive_entry(a, i);
        if (!e->folder && check_entry(a, e, -1, err) != 0) {
            return dctl_code_of(err);
        }
    }
    return 0;
}

/* An owner who is unknown here becomes root. */
static int set_owner(int fd, const struct archive_entry *e)
{
    const struct passwd *user = getpwnam(e->user);
    uid_t uid = user != NULL ? user->pw_uid : 0;
    const struct group *group = getgrnam(e->group);
    if (fchownat(fd, "", uid, group != NULL ? group->gr_gid : 0, AT_EMPTY_PATH) != 0) {
        return -errno;
    }
    return e->link || fchmod(fd, e->mode) == 0 ? 0 : -errno;
}

static int extract_link(struct dctl *d, const struct archive *a, const struct archive_entry *e,
                        const char *target, struct chassis_error *err)
{
    struct chassis_view text = {0};
    CHASSIS_TRY(release_read_file(d, in_tree(d, a, e->path), &text, err));
    unlink(target);
    int fd = symlink((const char *)text.data, target) == 0
                 ? open(target, O_PATH | O_NOFOLLOW | O_CLOEXEC)
                 : -1;
    if (fd < 0) {
        return chassis_error_code(err, -errno, "make '%s'", target);
    }
    int rc = set_owner(fd, e);
    close(fd);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "change the owner of '%s'", target);
}

static int extract_entry(const struct archive *a, const struct archive_entry *e, const char *target,
                         bool follows, struct chassis_error *err)
{
    bool cleared = e->folder ? mkdir(target, 0700) == 0 || errno == EEXIST
                             : unlink(target) == 0 || errno == ENOENT;
    int flags = e->folder ? O_RDONLY | O_DIRECTORY : O_WRONLY | O_CREAT | O_EXCL;
    int fd = cleared ? open(target, flags | O_CLOEXEC | (follows ? 0 : O_NOFOLLOW), 0600) : -1;
    if (fd < 0) {
        return chassis_error_code(err, -errno, "make '%s'", target);
    }
    int rc = set_owner(fd, e);
    if (rc != 0) {
        chassis_error_code(err, rc, "change the owner of '%s'", target);
    } else if (!e->folder) {
        rc = check_entry(a, e, fd, err);
    }
    close(fd);
    return rc;
}

int archive_extract(struct dctl *d, const struct archive *a, const char *path, const char *target,
                    struct chassis_error *err)
{
    size_t len = strlen(path);
    if (archive_find(a, path) == NULL) {
        return 0;
    }
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        const struct archive_entry *e = archive_entry(a, i);
        bool within =
            strncmp(e->path, path, len) == 0 && (e->path[len] == '\0' || e->path[len] == '/');
        bool follows =
            strcmp(e->path, path) == 0 || strcmp(path, ARCHIVE_ETC) == 0; /* root's links */
        if (within) {
            const char *file = MACHINE_TEXT(d, "%s%s", target, e->path + len);
            CHASSIS_TRY(e->link ? extract_link(d, a, e, file, err)
                                : extract_entry(a, e, file, follows, err));
        }
    }
    return archive_sync_disk(target, err);
}

int archive_sync_disk(const char *target, struct chassis_error *err)
{
    int fd = open(target, O_RDONLY | O_CLOEXEC);
    int rc = fd < 0 || syncfs(fd) != 0 ? -errno : 0;
    if (fd >= 0) {
        close(fd);
    }
    return rc == 0 ? 0 : chassis_error_code(err, rc, "sync '%s'", target);
}
