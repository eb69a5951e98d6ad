#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/fault.h"
#include "os/disk.h"
#include "os/disk_activity.h"
#include "os/files.h"

struct chassis_file {
    int fd;
};

static atomic_uint waiting, ended;

struct chassis_disk_activity chassis_disk_activity(void)
{
    return (struct chassis_disk_activity){atomic_load(&waiting), atomic_load(&ended)};
}

static void activity_begin(void)
{
    atomic_fetch_add(&waiting, 1);
}

static void activity_end(void)
{
    atomic_fetch_add(&ended, 1);
    atomic_fetch_sub(&waiting, 1);
}

static int sync_fd(int (*how)(int fd), int fd)
{
    activity_begin();
    int rc = how(fd) == 0 ? 0 : -errno;
    activity_end();
    return rc;
}

static int open_once(const char *path, int flags, int *ret_fd)
{
    do {
        *ret_fd = open(path, flags | O_CLOEXEC, 0600);
    } while (*ret_fd < 0 && errno == EINTR);
    return *ret_fd < 0 ? -errno : 0;
}

static int open_fd(const char *path, int flags, int *ret_fd)
{
    int rc = open_once(path, flags, ret_fd);
    if (rc == -EMFILE) {
        chassis_os_files_storage_begin();
        rc = open_once(path, flags, ret_fd);
        chassis_os_files_storage_end();
    }
    return rc;
}

/* A new directory survives a power loss only after its parent is synced. If the parent cannot be
 * read or written, nothing was created in it. */
static int sync_parent(const char *path)
{
    char parent[4096];
    int fd;
    chassis_disk_parent(path, parent);
    int rc = open_fd(parent, O_RDONLY | O_DIRECTORY, &fd);
    if (rc == 0) {
        rc = CHASSIS_FAULT("disk.mkdir.sync") ? -EIO : sync_fd(fsync, fd);
        close(fd);
    }
    return rc == -EACCES || rc == -EROFS || rc == -EINVAL ? 0 : rc;
}

static struct chassis_file *file_new(int fd)
{
    struct chassis_file *file = chassis_base_alloc(sizeof *file);
    file->fd = fd;
    return file;
}

static int posix_open(struct chassis_disk *disk, const char *path, unsigned flags,
                      struct chassis_file **ret_file)
{
    if (CHASSIS_FAULT("disk.open")) {
        return -EIO;
    }
    int fd = -1;
    int rc = open_fd(path,
                     ((flags & CHASSIS_DISK_WRITE) != 0 ? O_RDWR : O_RDONLY) |
                         ((flags & CHASSIS_DISK_CREATE) != 0 ? O_CREAT : 0) |
                         ((flags & CHASSIS_DISK_EXCLUSIVE) != 0 ? O_EXCL : 0),
                     &fd);
    if (rc == 0) {
        *ret_file = file_new(fd);
    }
    return rc;
}

static void posix_close(struct chassis_file *file)
{
    if (file != NULL) {
        close(file->fd);
        free(file);
    }
}

static int posix_read(struct chassis_file *file, uint64_t offset, void *out, size_t len,
                      size_t *ret_len)
{
    if (CHASSIS_FAULT("disk.read")) {
        return -EIO;
    }
    size_t got = 0;
    while (got < len) {
        ssize_t n = pread(file->fd, (char *)out + got, len - got, (off_t)(offset + got));
        if (n < 0 && errno != EINTR) {
            return -errno;
        }
        if (n == 0) {
            break;
        }
        got += n > 0 ? (size_t)n : 0;
    }
    *ret_len = got;
    return 0;
}

static int posix_write(struct chassis_file *file, uint64_t offset, const void *data, size_t len)
{
    if (CHASSIS_FAULT("disk.write")) {
        return -EIO;
    }
    size_t done = 0;
    while (done < len) {
        activity_begin();
        ssize_t n = pwrite(file->fd, (const char *)data + done, len - done, (off_t)(offset + done));
        activity_end();
        if (n < 0 && errno != EINTR) {
            return -errno;
        }
        done += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

static int posix_sync(struct chassis_file *file)
{
    if (CHASSIS_FAULT("disk.sync")) {
        return -EIO;
    }
    return sync_fd(fdatasync, file->fd);
}

static int posix_size(struct chassis_file *file, uint64_t *ret_size)
{
    struct stat st;
    if (CHASSIS_FAULT("disk.size")) {
        return -EIO;
    }
    if (fstat(file->fd, &st) < 0) {
        return -errno;
    }
    *ret_size = (uint64_t)st.st_size;
    return 0;
}

static int posix_truncate(struct chassis_file *file, uint64_t size)
{
    if (CHASSIS_FAULT("disk.truncate")) {
        return -EIO;
    }
    struct stat st;
    if (size != 0 && fstat(file->fd, &st) == 0 && (uint64_t)st.st_size < size) {
        int rc;
        do {
            rc = posix_fallocate(file->fd, st.st_size, (off_t)size - st.st_size);
        } while (rc == EINTR);
        return -rc;
    }
    return ftruncate(file->fd, (off_t)size) == 0 ? 0 : -errno;
}

static int posix_rename(struct chassis_disk *disk, const char *from, const char *to)
{
    if (CHASSIS_FAULT("disk.rename")) {
        return -EIO;
    }
    return rename(from, to) == 0 ? 0 : -errno;
}

static int posix_unlink(struct chassis_disk *disk, const char *path)
{
    if (CHASSIS_FAULT("disk.unlink")) {
        return -EIO;
    }
    return unlink(path) == 0 ? 0 : -errno;
}

static int posix_mkdir(struct chassis_disk *disk, const char *path)
{
    if (CHASSIS_FAULT("disk.mkdir")) {
        return -EIO;
    }
    /* Creates parents only for a relative path. Otherwise the data volume may just be missing. */
    char *parent = chassis_base_strdup(path);
    int rc = 0;
    for (char *slash = parent; rc == 0 && path[0] != '/' && (slash = strchr(slash, '/')) != NULL;
         *slash++ = '/') {
        *slash = '\0';
        rc = mkdir(parent, 0700) == 0 ? sync_parent(parent) : 0;
    }
    free(parent);
    return rc != 0 ? rc : mkdir(path, 0700) == 0 || errno == EEXIST ? sync_parent(path) : -errno;
}

static int posix_dir_sync(struct chassis_disk *disk, const char *path)
{
    if (CHASSIS_FAULT("disk.dir_sync")) {
        return -EIO;
    }
    int fd = -1;
    int rc = open_fd(path, O_RDONLY | O_DIRECTORY, &fd);
    if (rc < 0) {
        return rc;
    }
    rc = sync_fd(fsync, fd);
    close(fd);
    return rc;
}

static int is_plain_file(const struct dirent *entry)
{
    return entry->d_type == DT_REG || entry->d_type == DT_UNKNOWN;
}

static int in_byte_order(const struct dirent **a, const struct dirent **b)
{
    return strcmp((*a)->d_name, (*b)->d_name); /* whatever the locale */
}

static int posix_list(struct chassis_disk *disk, const char *path,
                      int (*each)(const char *name, void *data), void *data)
{
    if (CHASSIS_FAULT("disk.list")) {
        return -EIO;
    }
    struct dirent **entries;
    chassis_os_files_storage_begin();
    int n = scandir(path, &entries, is_plain_file, in_byte_order);
    int rc = n < 0 ? -errno : 0;
    chassis_os_files_storage_end();
    if (rc < 0) {
        return rc;
    }
    for (int i = 0; i < n; i++) {
        if (rc == 0 && strcmp(entries[i]->d_name, ".") != 0 &&
            strcmp(entries[i]->d_name, "..") != 0) {
            rc = each(entries[i]->d_name, data);
        }
        free(entries[i]);
    }
    free(entries);
    return rc;
}

static int posix_space(struct chassis_disk *disk, const char *path, uint64_t *ret_free_bytes)
{
    struct statvfs vfs;
    if (CHASSIS_FAULT("disk.space")) {
        return -EIO;
    }
    if (statvfs(path, &vfs) < 0) {
        return -errno;
    }
    *ret_free_bytes = (uint64_t)vfs.f_bavail * vfs.f_frsize;
    return 0;
}

static int posix_lock(struct chassis_disk *disk, const char *path, struct chassis_file **ret_lock)
{
    if (CHASSIS_FAULT("disk.lock")) {
        return -EIO;
    }
    int fd = -1;
    int rc = open_fd(path, O_RDONLY | O_DIRECTORY, &fd);
    if (rc < 0) {
        return rc;
    }
    if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
        rc = errno == EWOULDBLOCK ? -EBUSY : -errno;
        close(fd);
        return rc;
    }
    *ret_lock = file_new(fd);
    return 0;
}

bool chassis_disk_has_moved(const char *path, const struct stat *held)
{
    struct stat now;
    if (stat(path, &now) != 0) {
        return errno == ENOENT || errno == ENOTDIR;
    }
    return held->st_dev != now.st_dev || held->st_ino != now.st_ino;
}

/* The lock holds the directory open, so a new one cannot get its inode. */
static bool posix_has_moved(struct chassis_file *lock, const char *path)
{
    struct stat held;
    return fstat(lock->fd, &held) == 0 && chassis_disk_has_moved(path, &held);
}

static const struct chassis_disk_ops posix_ops = {
    .open = posix_open,
    .close = posix_close,
    .read = posix_read,
    .write = posix_write,
    .sync = posix_sync,
    .size = posix_size,
    .truncate = posix_truncate,
    .rename = posix_rename,
    .unlink = posix_unlink,
    .mkdir = posix_mkdir,
    .dir_sync = posix_dir_sync,
    .list = posix_list,
    .space = posix_space,
    .lock = posix_lock,
    .has_moved = posix_has_moved,
};

struct chassis_disk *chassis_disk_posix(void)
{
    static struct chassis_disk disk = {&posix_ops};
    return &disk;
}
