#include "http/forms/spool.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include <chassis/uuid.h>

#include "base/assert.h"
#include "base/fault.h"

enum { COPY_BYTES = 128 << 10 };

/* ---- temporary files ---- */

/* No folder serves a name that begins with a dot. */
struct hidden_name {
    char text[sizeof ".upload-" + CHASSIS_UUID_SIZE];
};

static struct hidden_name make_hidden_name(void)
{
    struct hidden_name name = {".upload-"};
    chassis_uuid(name.text + strlen(name.text));
    return name;
}

/* These three return a descriptor, or -errno. */
static int open_directory(const char *path)
{
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return fd >= 0 ? fd : -errno;
}

/* Fails on NFS and on most file systems of FUSE. */
static int create_nameless(int directory)
{
    if (CHASSIS_FAULT("forms.spool.nameless")) {
        return -EOPNOTSUPP;
    }
    int fd = openat(directory, ".", O_TMPFILE | O_RDWR | O_CLOEXEC, 0666);
    return fd >= 0 ? fd : -errno;
}

static int create_hidden(int directory, const struct hidden_name *name)
{
    int fd = openat(directory, name->text, O_CREAT | O_EXCL | O_RDWR | O_CLOEXEC, 0666);
    return fd >= 0 ? fd : -errno;
}

static int write_all(int fd, struct chassis_view data)
{
    if (CHASSIS_FAULT("forms.spool.write")) {
        return -ENOSPC;
    }
    for (size_t at = 0; at < data.len;) {
        ssize_t n = write(fd, data.data + at, data.len - at);
        if (n == 0 || (n < 0 && errno != EINTR)) {
            return n == 0 ? -EIO : -errno;
        }
        at += (size_t)MAX(n, 0);
    }
    return 0;
}

/* ---- receiving ---- */

static int add_file(struct spool *s, const char *path)
{
    int directory = open_directory(path);
    if (directory < 0) {
        return directory;
    }
    int fd = create_nameless(directory);
    if (fd < 0) {
        struct hidden_name name = make_hidden_name();
        fd = create_hidden(directory, &name);
        (void)unlinkat(directory, name.text, 0);
    }
    close(directory);
    if (fd < 0) {
        return fd;
    }
    s->files[s->n_files++] = (struct spool_file){.fd = fd};
    return 0;
}

int spool_begin_upload(struct spool *s, const char *directory, struct spool_place *ret_place)
{
    if (s->n_files < SPOOL_FILES_MAX) {
        CHASSIS_TRY(add_file(s, directory));
    }
    *ret_place = (struct spool_place){s->n_files - 1, s->files[s->n_files - 1].bytes};
    return 0;
}

int spool_append(struct spool *s, struct chassis_view piece)
{
    struct spool_file *file = &s->files[s->n_files - 1];
    file->bytes += piece.len;
    return write_all(file->fd, piece);
}

void spool_close(struct spool *s)
{
    while (s->n_files != 0) {
        close(s->files[--s->n_files].fd);
    }
}

/* ---- saving ---- */

static int sync_file(int fd)
{
    return fsync(fd) == 0 || errno == EINVAL ? 0 : -errno; /* EINVAL: it has nothing to sync */
}

/* If that fails, the hidden file is removed. */
static int rename_hidden(int directory, const struct hidden_name *hidden, const char *name)
{
    int rc = renameat(directory, hidden->text, directory, name) == 0 ? 0 : -errno;
    if (rc != 0) {
        (void)unlinkat(directory, hidden->text, 0);
    }
    return rc;
}

/* Names a nameless file. False on another file system, or without /proc. */
static bool link_file(int fd, int directory, const char *name)
{
    char source[40];
    snprintf(source, sizeof source, "/proc/self/fd/%d", fd);
    if (linkat(AT_FDCWD, source, directory, name, AT_SYMLINK_FOLLOW) == 0) {
        return true;
    }
    if (errno != EEXIST) {
        return false;
    }
    struct hidden_name hidden = make_hidden_name(); /* a link cannot replace a file */
    return linkat(AT_FDCWD, source, directory, hidden.text, AT_SYMLINK_FOLLOW) == 0 &&
           rename_hidden(directory, &hidden, name) == 0;
}

static int copy_spooled(const struct spool_content *c, int to)
{
    uint8_t *room = chassis_base_alloc(COPY_BYTES);
    int rc = 0;
    for (uint64_t at = 0; rc == 0 && at < c->bytes;) {
        ssize_t n = pread(c->spool->files[c->place.file].fd, room,
                          (size_t)MIN(c->bytes - at, COPY_BYTES), (off_t)(c->place.offset + at));
        if (n > 0) {
            rc = write_all(to, chassis_view(room, (size_t)n));
            at += (uint64_t)n;
        } else if (n == 0 || errno != EINTR) {
            rc = n == 0 ? -EIO : -errno;
        }
    }
    free(room);
    return rc;
}

static int fill_file(const struct spool_content *c, int fd)
{
    CHASSIS_TRY(c->spool != NULL ? copy_spooled(c, fd)
                                 : write_all(fd, chassis_view(c->memory, (size_t)c->bytes)));
    return sync_file(fd);
}

/* The last resort, because a crash leaves the hidden file behind. */
static int save_by_hidden_copy(const struct spool_content *c, int directory, const char *name)
{
    struct hidden_name hidden = make_hidden_name();
    int fd = create_hidden(directory, &hidden);
    if (fd < 0) {
        return fd;
    }
    int rc = fill_file(c, fd);
    close(fd);
    if (rc != 0) {
        (void)unlinkat(directory, hidden.text, 0);
        return rc;
    }
    return rename_hidden(directory, &hidden, name);
}

static int save_by_copy(const struct spool_content *c, int directory, const char *name)
{
    int fd = create_nameless(directory);
    if (fd < 0) {
        return save_by_hidden_copy(c, directory, name);
    }
    int rc = fill_file(c, fd);
    bool is_done = rc != 0 || link_file(fd, directory, name);
    close(fd);
    return is_done ? rc : save_by_hidden_copy(c, directory, name);
}

static int save_content(const struct spool_content *c, int directory, const char *name)
{
    struct spool_file *file = c->spool != NULL ? &c->spool->files[c->place.file] : NULL;
    if (file == NULL || file->is_linked || file->bytes != c->bytes) {
        return save_by_copy(c, directory, name);
    }
    CHASSIS_TRY(sync_file(file->fd));
    file->is_linked = link_file(file->fd, directory, name);
    return file->is_linked ? 0 : save_by_copy(c, directory, name);
}

int spool_save(const struct spool_content *content, const char *directory, const char *name)
{
    int fd = open_directory(directory);
    if (fd < 0) {
        return fd;
    }
    int rc = save_content(content, fd, name);
    if (rc == 0) {
        rc = sync_file(fd);
    }
    close(fd);
    return rc;
}
