/* Making, checking and extracting an archive: see archive.h. The program tar packs and unpacks. */
#include "archive.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <inttypes.h>
#include <limits.h>
#include <pwd.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "auth/digest.h"
#include "base/hex.h"
#include "host/stop.h"
#include "machine.h"
#include "os/disk.h"
#include "os/files.h"
#include "os/os.h"
#include "member/authority.h"

#define TOP "draft-backup"

enum {
    HASH_SIZE = 2 * CHASSIS_AUTH_MAC_LEN + 1,
    RESERVE_MAX = 1 << 30,
    MANIFEST_MAX = 1 << 30,
    DEPTH_MAX = 64,
    PROGRAM_MS = 4 * 3600 * 1000,
    LOCK_MS = 3600 * 1000,
    TAR_BYTES_PER_ENTRY = 2048, /* a header, a long name and padding */
    RESTORE_FACTOR = 3,         /* --restore makes a store and a checkpoint of a service's state */
};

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

int archive_need_room(const struct archive *a, uint64_t bytes, struct chassis_error *err)
{
    uint64_t room = archive_room(a);
    if (bytes <= room) {
        return 0;
    }
    return chassis_error_set(err, CHASSIS_RESOURCE_EXHAUSTED,
                             "the disk of '%s' is too full: free at least %" PRIu64
                             " MiB; its last %.1f MiB are left for the services",
                             a->work, ((bytes - room) >> 20) + 1, (double)a->reserve / (1 << 20));
}

static const struct archive_entry *find(const struct archive *a, const char *path)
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
    const struct archive_entry *e = find(a, path);
    return e != NULL && !e->folder ? in_tree(d, a, path) : NULL;
}

const char *archive_contents(struct dctl *d, const struct archive *a)
{
    const char *text = "";
    for (size_t s = 0; s < MACHINE_CLUSTERS; s++) {
        text = a->has[s] ? MACHINE_TEXT(d, "%s%s, ", text, machine_services[s]) : text;
    }
    return MACHINE_TEXT(d, "%sconfiguration, secrets", text);
}

/* --- files and programs --- */

/* Reads `from` to its end, and writes it to `to` unless that is -1. 0 or -errno. */
static int copy(int from, int to, uint64_t *ret_bytes, char ret_hash[HASH_SIZE])
{
    uint8_t piece[64 << 10], hash[CHASSIS_AUTH_MAC_LEN];
    struct chassis_digest *digest = chassis_digest_new();
    uint64_t bytes = 0;
    int rc = 0;
    for (ssize_t n; rc == 0 && (n = read(from, piece, sizeof piece)) != 0;) {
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

/* A descriptor or -errno. A pipe or a device is refused, and does not block. */
static int open_file(int folder, const char *name, int flags, struct stat *ret_stat)
{
    int fd = openat(folder, name, O_RDONLY | O_NONBLOCK | O_CLOEXEC | flags);
    if (fd < 0) {
        return -errno;
    }
    if (fstat(fd, ret_stat) != 0 || !S_ISREG(ret_stat->st_mode)) {
        close(fd);
        return -EINVAL;
    }
    return fd;
}

/* No setting of the caller or of this machine reaches the program. */
static int run_alone(struct dctl *d, const char *const *argv, struct chassis_error *err)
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
    struct host_run run = {.argv = argv, .environment = kept, .limit_ms = PROGRAM_MS};
    int rc = host_run(d, &run, err);
    if (rc != 0 && run.printed != NULL && run.printed[0] != '\0') {
        dctl_printf(d->err, "%s\n", run.printed); /* --verify lists the damage there */
    }
    return rc;
}

/* The room for unpacking the entries, and for restoring the largest service. */
static uint64_t bytes_to_verify(const struct archive *a, bool unpacked)
{
    uint64_t all = 0, largest = 0;
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        const struct archive_entry *e = archive_entry(a, i);
        const char *name = strchr(e->path, '/');
        all += e->bytes + TAR_BYTES_PER_ENTRY;
        if (name != NULL && strcmp(name + 1, ARCHIVE_STATE) == 0) {
            largest = MAX(largest, e->bytes);
        }
    }
    return (unpacked ? 0 : all) + RESTORE_FACTOR * largest;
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
    e.mode = st->st_mode & 0777;
    chassis_buf_append(&a->entries, &e, sizeof e);
}

static int add_folder(struct dctl *d, struct archive *a, const char *path, const struct stat *st,
                      struct chassis_error *err)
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
    return add_folder(d, a, path, &(struct stat){.st_mode = 0700}, err);
}

/* Closes `from`. With `copies` the file is not in the tree yet. */
static int add_open_file(struct dctl *d, struct archive *a, int from, const struct stat *st,
                         const char *path, bool copies, struct chassis_error *err)
{
    char hash[HASH_SIZE];
    struct archive_entry e = {.path = path};
    if (copies && archive_need_room(a, (uint64_t)st->st_size, err) != 0) {
        close(from);
        return dctl_code_of(err);
    }
    int to = copies ? open(in_tree(d, a, path), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600) : -1;
    int rc = copies && to < 0 ? -errno : copy(from, to, &e.bytes, hash);
    close(from);
    if (to >= 0 && close(to) != 0 && rc == 0) {
        rc = -errno;
    }
    if (rc != 0) {
        return chassis_error_code(err, rc, "copy '%s'", path);
    }
    e.hash = MACHINE_TEXT(d, "%s", hash);
    add_entry(d, a, e, st);
    return 0;
}

int archive_add_file(struct dctl *d, struct archive *a, const char *source, const char *path,
                     struct chassis_error *err)
{
    struct stat st = {0};
    const char *file = source != NULL ? source : in_tree(d, a, path);
    int fd = open_file(AT_FDCWD, file, 0, &st);
    return fd < 0 ? chassis_error_code(err, fd, "open '%s'", file)
                  : add_open_file(d, a, fd, &st, path, source != NULL, err);
}

struct walk {
    struct dctl *d;
    struct archive *archive;
    bool (*skips)(const char *name);
    struct chassis_error *err;
};

static int add_contents(const struct walk *w, int fd, const char *path, unsigned depth);

/* Only root's links are followed: a service must not make root read other files for it. */
static int add_child(const struct walk *w, int folder, const char *name, const char *path,
                     unsigned depth)
{
    struct stat st = {0};
    if (strchr(name, '\n') != NULL || depth == DEPTH_MAX) {
        return chassis_error_set(w->err, CHASSIS_FAILED_PRECONDITION,
                                 "'%s' has a line break in its name, or lies more than %d folders "
                                 "deep",
                                 path, DEPTH_MAX);
    }
    if (fstatat(folder, name, &st, AT_SYMLINK_NOFOLLOW) != 0) {
        return errno == ENOENT ? 0 : chassis_error_code(w->err, -errno, "look at '%s'", path);
    }
    int flags = S_ISLNK(st.st_mode) && st.st_uid == 0 ? 0 : O_NOFOLLOW;
    bool was_file_or_folder = S_ISREG(st.st_mode) || S_ISDIR(st.st_mode);
    int fd = openat(folder, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | flags);
    if (fd >= 0) {
        return add_contents(w, fd, path, depth + 1);
    }
    fd = S_ISDIR(st.st_mode) ? -errno : open_file(folder, name, flags, &st);
    if (fd >= 0) {
        return add_open_file(w->d, w->archive, fd, &st, path, true, w->err);
    }
    if (!was_file_or_folder) {
        dctl_printf(w->d->err, "dctl: '%s' is left out: it is no file, folder or link of root\n",
                    path);
        return 0;
    }
    return fd == -ENOENT ? 0 : chassis_error_code(w->err, fd, "open '%s'", path);
}

/* Closes `fd`, which is a folder. */
static int add_contents(const struct walk *w, int fd, const char *path, unsigned depth)
{
    struct stat st;
    DIR *folder = fstat(fd, &st) == 0 ? fdopendir(fd) : NULL;
    if (folder == NULL) {
        int rc = chassis_error_code(w->err, -errno, "list '%s'", path);
        close(fd);
        return rc;
    }
    int rc = add_folder(w->d, w->archive, path, &st, w->err);
    while (rc == 0) {
        errno = 0;
        const struct dirent *entry = readdir(folder);
        if (entry == NULL) {
            rc = errno == 0 ? 0 : chassis_error_code(w->err, -errno, "list '%s'", path);
            break;
        }
        const char *name = entry->d_name;
        if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && !(depth == 0 && w->skips(name))) {
            rc = add_child(w, fd, name, MACHINE_TEXT(w->d, "%s/%s", path, name), depth);
        }
    }
    closedir(folder);
    return rc;
}

int archive_add_tree(struct dctl *d, struct archive *a, const char *source, const char *path,
                     bool (*skips)(const char *name), struct chassis_error *err)
{
    int fd = open(source, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd < 0 ? chassis_error_code(err, -errno, "open '%s'", source)
                  : add_contents(&(struct walk){d, a, skips, err}, fd, path, 0);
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
    int rc = host_write(in_tree(d, a, "manifest"), chassis_buf_view(&text), 0600, false, err);
    chassis_buf_fini(&text);
    const char *argv[] = {"tar", "--create", "--force-local", "--file", file, "-C", a->work,
                          TOP,   NULL};
    if (rc != 0 || archive_need_room(a, bytes_to_verify(a, false), err) != 0 ||
        run_alone(d, argv, err) != 0 || seal(file, err) != 0) {
        return dctl_code_of(err);
    }
    chassis_buf_clear(&a->entries);
    chassis_buf_clear(&a->members);
    rc = chassis_os_remove_tree(a->tree);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "remove '%s'", a->tree);
}

/* --- reading --- */

static int unpack(struct dctl *d, struct archive *a, const char *file, struct chassis_error *err)
{
    struct stat st = {0};
    struct chassis_buf text = {0};
    int fd = open_file(AT_FDCWD, file, 0, &st);
    if (fd < 0) {
        return fd == -EINVAL ? chassis_error_set(err, CHASSIS_INVALID_ARGUMENT, "it is no file")
                             : chassis_error_code(err, fd, "open it");
    }
    close(fd);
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
    if (archive_need_room(a, (uint64_t)st.st_size, err) != 0) {
        return dctl_code_of(err);
    }
    if (run_alone(d, argv, err) != 0) {
        return chassis_error_wrap(err, "it is damaged, or not from dctl machine backup");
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
    return manifest_parse(kept, a, err);
}

/* Compares the file with its entry, and copies it to `to` unless that is -1. */
static int check_entry(const struct archive *a, const struct archive_entry *e, int to,
                       struct chassis_error *err)
{
    char file[PATH_MAX], hash[HASH_SIZE];
    struct stat st;
    uint64_t bytes;
    snprintf(file, sizeof file, "%s/%s", a->tree, e->path);
    int from = open_file(AT_FDCWD, file, O_NOFOLLOW, &st);
    if (from < 0) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is missing", e->path);
    }
    int rc = copy(from, to, &bytes, hash);
    close(from);
    if (rc != 0) {
        return chassis_error_code(err, rc, "copy '%s'", e->path);
    }
    return bytes == e->bytes && strcmp(hash, e->hash) == 0
               ? 0
               : chassis_error_set(err, CHASSIS_CORRUPT, "'%s' is damaged", e->path);
}

/* Without the platform's configuration, which names directories that are in use. */
static int verify_service(struct dctl *d, const struct archive *a, enum machine_service s,
                          struct chassis_error *err)
{
    const char *name = machine_services[s], *program = machine_program(d, s);
    const char *state = archive_file(d, a, MACHINE_TEXT(d, "%s/" ARCHIVE_STATE, name));
    const char *secret = archive_file(d, a, MACHINE_TEXT(d, "%s/" ARCHIVE_SECRET, name));
    const char *data = MACHINE_TEXT(d, "%s/data", a->work);
    const char *yaml = MACHINE_TEXT(d, "%s/verify.yaml", a->work);
    if (state == NULL || secret == NULL) {
        return chassis_error_set(err, CHASSIS_CORRUPT, "the state or the secret of %s is missing",
                                 name);
    }
    if (program == NULL) {
        return chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                                 "the package draft-%s is not installed here", name);
    }
    const char *argv[] = {program,
                          "--config",
                          yaml,
                          MACHINE_TEXT(d, "--service.data_directory=%s", data),
                          MACHINE_TEXT(d, "--raft.secret_file=%s", secret),
                          "--restore",
                          state,
                          NULL};
    if (host_write(yaml, chassis_view_str("raft: {store_size: 1TiB}\n"), 0600, false, err) != 0 ||
        run_alone(d, argv, err) != 0) {
        return chassis_error_wrap(err, "restore %s", name);
    }
    argv[5] = "--verify";
    argv[6] = NULL;
    if (run_alone(d, argv, err) != 0) {
        return chassis_error_wrap(err, "verify %s", name);
    }
    (void)chassis_os_remove_tree(data);
    return 0;
}

static int verify(struct dctl *d, const struct archive *a, struct chassis_error *err)
{
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        const struct archive_entry *e = archive_entry(a, i);
        if (!e->folder && check_entry(a, e, -1, err) != 0) {
            return dctl_code_of(err);
        }
    }
    if (!a->has[MACHINE_BLUEPRINT] || find(a, ARCHIVE_CA) == NULL) {
        return chassis_error_set(err, CHASSIS_CORRUPT,
                                 "it lacks Blueprint or the trusted authority");
    }
    if (archive_need_room(a, bytes_to_verify(a, true), err) != 0) {
        return dctl_code_of(err);
    }
    for (enum machine_service s = 0; s < MACHINE_FUSE; s++) {
        if (a->has[s] && verify_service(d, a, s, err) != 0) {
            return dctl_code_of(err);
        }
    }
    struct machine_authority authority;
    const char *copy_file = archive_file(d, a, ARCHIVE_AUTHORITY);
    return copy_file == NULL
               ? 0
               : machine_authority_load(d, copy_file, in_tree(d, a, "blueprint/" ARCHIVE_SECRET),
                                        &authority, err);
}

int archive_open(struct dctl *d, struct archive *a, const char *file, struct chassis_error *err)
{
    return unpack(d, a, file, err) != 0 || verify(d, a, err) != 0 ? dctl_code_of(err) : 0;
}

/* An owner who is unknown here becomes root. */
static int set_owner(int fd, const struct archive_entry *e)
{
    const struct passwd *user = getpwnam(e->user);
    uid_t uid = user != NULL ? user->pw_uid : 0;
    const struct group *group = getgrnam(e->group);
    return fchown(fd, uid, group != NULL ? group->gr_gid : 0) != 0 || fchmod(fd, e->mode) != 0
               ? -errno
               : 0;
}

static int extract_entry(const struct archive *a, const struct archive_entry *e, const char *target,
                         struct chassis_error *err)
{
    bool cleared = e->folder ? mkdir(target, 0700) == 0 || errno == EEXIST
                             : unlink(target) == 0 || errno == ENOENT;
    int flags = e->folder ? O_RDONLY | O_DIRECTORY : O_WRONLY | O_CREAT | O_EXCL;
    int fd = cleared ? open(target, flags | O_CLOEXEC, 0600) : -1;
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
    if (find(a, path) == NULL) {
        return 0;
    }
    for (size_t i = 0; i < archive_n_entries(a); i++) {
        const struct archive_entry *e = archive_entry(a, i);
        bool within =
            strncmp(e->path, path, len) == 0 && (e->path[len] == '\0' || e->path[len] == '/');
        if (within &&
            extract_entry(a, e, MACHINE_TEXT(d, "%s%s", target, e->path + len), err) != 0) {
            return dctl_code_of(err);
        }
    }
    int fd = open(target, O_RDONLY | O_CLOEXEC);
    int rc = fd < 0 || syncfs(fd) != 0 ? -errno : 0;
    if (fd >= 0) {
        close(fd);
    }
    return rc == 0 ? 0 : chassis_error_code(err, rc, "sync '%s'", target);
}
