/* Opens a file that lies below a directory. Only paths without symbolic links are opened, so a link that
 * is swapped in after a check leads nowhere. openat2 would do that in one call, but systemd's
 * RestrictSUIDSGID= forbids it. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "http/files/files.h"
#include "http/files/names.h"

/* Returns a descriptor or -errno. Follows links only in the first `trusted_len` bytes of the path. */
static int open_without_links(char *path, size_t trusted_len)
{
    enum {
        FOLDER = O_PATH | O_DIRECTORY,
        LEAF = O_RDONLY | O_NONBLOCK | O_NOCTTY, /* a FIFO must not block */
    };
    int folder = AT_FDCWD;
    for (char *slash = strchr(path + trusted_len, '/');; slash = strchr(path, '/')) {
        if (slash != NULL) {
            *slash = '\0';
        }
        int fd = openat(folder, path, (slash != NULL ? FOLDER : LEAF) | O_NOFOLLOW | O_CLOEXEC);
        fd = fd >= 0 ? fd : -errno;
        if (folder != AT_FDCWD) {
            close(folder);
        }
        if (slash != NULL) {
            *slash = '/';
        }
        if (slash == NULL || fd < 0) {
            return fd;
        }
        folder = fd;
        path = slash + 1;
    }
}

/* Whether a link may lead to this name. Kubernetes keeps the files of a volume in a folder "..DATE". */
static bool is_public_target(const char *name)
{
    const char *slash = strchr(name, '/');
    return http_name_is_public(strncmp(name, "..", 2) == 0 && slash != NULL ? slash + 1 : name);
}

/* Resolves the directory only once, as it may be a link that is being switched. */
static int open_through_links(const char *directory, const char *name)
{
    char root[PATH_MAX], path[PATH_MAX], target[PATH_MAX];
    if (realpath(directory, root) == NULL) {
        return -errno;
    }
    if (snprintf(path, sizeof path, "%s/%s", root, name) >= (int)sizeof path) {
        return -ENAMETOOLONG;
    }
    if (realpath(path, target) == NULL) {
        return errno == EACCES ? -ENOENT : -errno; /* it may be that of a folder outside */
    }
    size_t len = strcmp(root, "/") != 0 ? strlen(root) : 0;
    if (strncmp(target, root, len) != 0 || target[len] != '/' ||
        !is_public_target(target + len + 1)) {
        return -ENOENT;
    }
    return open_without_links(target, len + 1);
}

static int check_kind(struct http_open_file *file)
{
    if (fstat(file->fd, &file->st) != 0) {
        return -errno;
    }
    if (S_ISDIR(file->st.st_mode)) {
        return -EISDIR;
    }
    return S_ISREG(file->st.st_mode) ? 0 : -ENOENT;
}

int http_probe_directory(const char *directory)
{
    char path[PATH_MAX];
    struct stat st;
    snprintf(path, sizeof path, "%s/.", directory);
    return stat(path, &st) == 0 ? 0 : -errno;
}

int http_open_beneath(const char *directory, const char *name, const char *suffix,
                      struct http_open_file *ret_file)
{
    char path[PATH_MAX];
    size_t root_len = strlen(directory) + 1;
    if (directory[0] == '\0' || !http_name_is_public(name) ||
        root_len + strlen(name) + strlen(suffix) >= sizeof path) {
        return -ENOENT;
    }
    stpcpy(stpcpy(stpcpy(stpcpy(path, directory), "/"), name), suffix);
    int fd = open_without_links(path, root_len);
    if (fd == -ELOOP || fd == -ENOTDIR) {
        fd = open_through_links(directory, path + root_len);
    }
    if (fd < 0) {
        bool absent = fd == -ELOOP || fd == -ENOTDIR || fd == -ENAMETOOLONG || fd == -ENXIO ||
                      fd == -EINVAL || fd == -EILSEQ; /* FAT and ZFS refuse some names */
        return absent ? -ENOENT : fd;
    }
    struct http_open_file file = {.fd = fd};
    int rc = check_kind(&file);
    if (rc != 0) {
        close(fd);
        return rc;
    }
    *ret_file = file;
    return 0;
}
