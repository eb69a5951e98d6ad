/* A path is resolved one name at a time, and each check is made on a descriptor. So nothing can be
 * swapped between a check and its use. openat2 would not do: it cannot follow only root's links. */
#include "untrusted.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/param.h>
#include <unistd.h>

enum { LINKS_MAX = 40, TEXT_MAX = 4096 };

struct lookup {
    int fd; /* what has been reached, with O_PATH */
    struct stat st;
    char rest[PATH_MAX];
    unsigned links;
    bool exposed; /* another user can write a folder on the way */
};

static bool is_trusted(uid_t user)
{
    return user == 0 || user == geteuid();
}

/* Puts the link's target before the rest of the path. */
static int expand_link(struct lookup *l, int link, const struct stat *st)
{
    char target[PATH_MAX];
    if ((l->exposed && (!is_trusted(st->st_uid) || st->st_nlink > 1)) || ++l->links > LINKS_MAX) {
        return -ELOOP;
    }
    ssize_t n = readlinkat(link, "", target, sizeof target);
    if (n < 0) {
        return -errno;
    }
    size_t len = (size_t)n, rest_size = strlen(l->rest) + 1;
    if (len + 1 + rest_size > sizeof l->rest) {
        return -ENAMETOOLONG;
    }
    memmove(l->rest + len + 1, l->rest, rest_size);
    memcpy(l->rest, target, len);
    l->rest[len] = '/';
    return 0;
}

/* Takes the first name off the path, and moves there. A slash at the start counts as a name. */
static int resolve_next_name(struct lookup *l)
{
    char name[PATH_MAX];
    struct stat st = {0};
    size_t len = l->rest[0] == '/' ? 1 : strcspn(l->rest, "/");
    snprintf(name, sizeof name, "%.*s", (int)len, l->rest);
    len += strspn(l->rest + len, "/");
    memmove(l->rest, l->rest + len, strlen(l->rest + len) + 1);
    l->exposed = l->exposed || !is_trusted(l->st.st_uid) || (l->st.st_mode & 0022) != 0;

    int fd = openat(l->fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC), rc = 0;
    if (fd < 0) {
        return -errno;
    }
    if (fstat(fd, &st) != 0) {
        rc = -errno;
    } else if (S_ISLNK(st.st_mode)) {
        rc = expand_link(l, fd, &st);
    } else if (!S_ISDIR(st.st_mode) && st.st_nlink > 1 && !is_trusted(l->st.st_uid) &&
               st.st_uid != l->st.st_uid) {
        rc = -EMLINK;
    } else {
        close(l->fd);
        l->fd = fd;
        l->st = st;
        return 0;
    }
    close(fd);
    return rc;
}

static int resolve_and_open(struct lookup *l, mode_t type)
{
    char reached[32];
    if (fstat(l->fd, &l->st) != 0) {
        return -errno;
    }
    while (l->rest[0] != '\0') {
        CHASSIS_TRY(resolve_next_name(l));
    }
    if ((l->st.st_mode & S_IFMT) != type) {
        return -EINVAL;
    }
    /* Without O_NONBLOCK, a lease on the file would make this wait. */
    snprintf(reached, sizeof reached, "/proc/self/fd/%d", l->fd);
    int fd = open(reached, (type == S_IFSOCK ? O_PATH : O_RDONLY | O_NONBLOCK) | O_CLOEXEC);
    return fd >= 0 ? fd : -errno;
}

static int explain_failure(int code, const char *path, struct chassis_error *err)
{
    switch (code) {
    case -ELOOP:
        return chassis_error_set(err, code,
                                 "open '%s': only root's symbolic links are followed; if you made "
                                 "the link, run chown -h root on it",
                                 path);
    case -EMLINK:
        return chassis_error_set(
            err, code, "open '%s': it is a hard link to another user's file; replace it by a copy",
            path);
    case -EINVAL:
        return chassis_error_set(err, code, "open '%s': it is the wrong type of file", path);
    default:
        return chassis_error_code(err, code, "open '%s'", path);
    }
}

int host_open_untrusted(int folder, const char *path, mode_t type, struct stat *ret_stat,
                        struct chassis_error *err)
{
    bool relative = path[0] != '/';
    struct lookup l = {.exposed = relative}; /* the way to `folder` is unknown */
    if (snprintf(l.rest, sizeof l.rest, "%s", path) >= (int)sizeof l.rest) {
        return explain_failure(-ENAMETOOLONG, path, err);
    }
    l.fd = openat(folder, relative ? "." : "/", O_PATH | O_CLOEXEC);
    if (l.fd < 0) {
        return explain_failure(-errno, path, err);
    }
    int fd = resolve_and_open(&l, type);
    close(l.fd);
    if (fd < 0) {
        return explain_failure(fd, path, err);
    }
    if (ret_stat != NULL) {
        *ret_stat = l.st;
    }
    return fd;
}

const char *host_read_untrusted(struct dctl *d, const char *path, uid_t owner,
                                struct chassis_error *err)
{
    char text[TEXT_MAX];
    struct stat st = {0};
    ssize_t n = -1;
    int fd = host_open_untrusted(AT_FDCWD, path, S_IFREG, &st, err);
    if (fd < 0) {
        return NULL;
    }
    if (st.st_uid != owner) {
        chassis_error_set(err, -EPERM, "'%s' belongs to another user", path);
    } else if (st.st_size > TEXT_MAX) {
        chassis_error_set(err, CHASSIS_TOO_LARGE, "'%s' is larger than 4 KiB", path);
    } else if ((n = read(fd, text, sizeof text)) < 0) {
        chassis_error_code(err, -errno, "read '%s'", path);
    }
    close(fd);
    return n >= 0 ? chassis_arena_strndup(&d->arena, text, (size_t)n) : NULL;
}

/* Keeps one descriptor for each file, because callers repeat this in loops. */
const char *host_pin_untrusted(struct dctl *d, const char *path, struct chassis_error *err)
{
    static struct chassis_buf pinned; /* int */
    struct stat st = {0}, other;
    int fd = host_open_untrusted(AT_FDCWD, path, S_IFREG, &st, err);
    if (fd < 0) {
        return NULL;
    }
    for (size_t i = 0; i < pinned.len / sizeof(int); i++) {
        int earlier = ((const int *)(const void *)pinned.data)[i];
        if (fstat(earlier, &other) == 0 && other.st_dev == st.st_dev && other.st_ino == st.st_ino) {
            close(fd);
            return chassis_arena_printf(&d->arena, "/proc/self/fd/%d", earlier);
        }
    }
    chassis_buf_append(&pinned, &fd, sizeof fd);
    return chassis_arena_printf(&d->arena, "/proc/self/fd/%d", fd);
}

/* Watches each folder of the path, from the top down. Returns the highest descriptor, or -errno. */
static int watch_parts(int fd, const char *path)
{
    char part[PATH_MAX];
    int newest = 0;
    for (const char *end = path; (end = strchr(end + 1, '/')) != NULL;) {
        snprintf(part, sizeof part, "%.*s", (int)(end - path), path);
        int added = inotify_add_watch(fd, part, IN_MOVE_SELF | IN_DONT_FOLLOW | IN_ONLYDIR);
        if (added < 0) {
            return -errno;
        }
        newest = MAX(newest, added);
    }
    return newest;
}

struct host_path_watch host_watch_path(const char *path)
{
    struct host_path_watch watch = {path, inotify_init1(IN_NONBLOCK | IN_CLOEXEC), 0};
    if (watch.fd >= 0 && (watch.newest = watch_parts(watch.fd, path)) == -ENOSPC) {
        close(watch.fd);
        watch.fd = -1;
    }
    return watch;
}

/* A move leaves an event, even if it is undone. A deleted folder cannot return, and its successor
 * gets a higher descriptor. */
int host_unwatch_path(struct host_path_watch watch, struct chassis_error *err)
{
    struct inotify_event event;
    if (watch.fd < 0) {
        return 0;
    }
    bool same = watch.newest >= 0 && watch_parts(watch.fd, watch.path) == watch.newest &&
                read(watch.fd, &event, sizeof event) < 0 && errno == EAGAIN;
    close(watch.fd);
    return same ? 0 : chassis_error_set(err, -ESTALE, "its folder was moved or replaced meanwhile");
}
