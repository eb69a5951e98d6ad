#include "files.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/text.h"
#include "base/view.h"
#include "os/disk.h"
#include "os/files.h"

enum { FILE_MAX = 1 << 20 };

int host_write_all(int fd, struct chassis_view data)
{
    for (size_t done = 0; done < data.len;) {
        ssize_t n = pwrite(fd, data.data + done, data.len - done, (off_t)done);
        if (n < 0) {
            return -errno;
        }
        done += (size_t)n;
    }
    return 0;
}

const char *host_read(struct dctl *d, const char *path, struct chassis_error *err)
{
    struct chassis_buf text = {0};
    struct chassis_error ignored = {0};
    int rc = chassis_text_load(path, FILE_MAX, &text, err != NULL ? err : &ignored);
    const char *copy =
        rc == 0 ? chassis_arena_printf(&d->arena, "%.*s", CHASSIS_VIEW_ARG(text)) : NULL;
    chassis_buf_fini(&text);
    return copy;
}

static const struct passwd *services_user(struct chassis_error *err)
{
    const struct passwd *user = getpwnam("draft");
    if (user == NULL) {
        chassis_error_set(err, CHASSIS_FAILED_PRECONDITION,
                          "there is no user 'draft': install Draft's packages first");
    }
    return user;
}

int host_sync_folder(const char *path, struct chassis_error *err)
{
    struct chassis_disk *disk = chassis_disk_posix();
    int rc = disk->ops->dir_sync(disk, path);
    return rc == 0 ? 0 : chassis_error_code(err, rc, "sync '%s'", path);
}

int host_write(const char *path, struct chassis_view data, mode_t mode, bool for_services,
               struct chassis_error *err)
{
    char part[4096], parent[4096];
    const struct passwd *user = for_services ? services_user(err) : NULL;
    if (for_services && user == NULL) {
        return CHASSIS_FAILED_PRECONDITION;
    }
    const char *name = basename(path); /* it may be as long as a name can be */
    snprintf(part, sizeof part, "%.*s%.200s.XXXXXX", (int)(name - path), path, name);
    int fd = mkostemp(part, O_CLOEXEC);
    int rc = fd < 0 ? -errno : host_write_all(fd, data);
    if (rc == 0 && ((user != NULL && fchown(fd, (uid_t)-1, user->pw_gid) != 0) ||
                    fchmod(fd, mode) != 0 || fsync(fd) != 0 || rename(part, path) != 0)) {
        rc = -errno;
    }
    if (fd >= 0) {
        close(fd);
        unlink(part);
    }
    chassis_disk_parent(path, parent);
    return rc != 0 ? chassis_error_code(err, rc, "write '%s'", path)
                   : host_sync_folder(parent, err);
}

int host_replace(const char *path, struct chassis_view data, struct chassis_error *err)
{
    char real[PATH_MAX];
    struct stat st;
    if (realpath(path, real) != NULL && stat(real, &st) == 0 && S_ISREG(st.st_mode)) {
        return host_write(real, data, st.st_mode & 0777, false, err);
    }
    mode_t mask = umask(077);
    umask(mask);
    return host_write(path, data, 0666 & ~mask, false, err);
}

/* Up to the last slash. With `exact` the umask is ignored, and only the last folder gets `mode`. */
static int make_folders(const char *path, mode_t mode, bool exact, struct chassis_error *err)
{
    char copy[PATH_MAX] = "";
    if (snprintf(copy, sizeof copy, "%s", path) >= (int)sizeof copy) {
        return chassis_error_code(err, -ENAMETOOLONG, "make '%.80s'", path);
    }
    for (char *slash = copy; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        mode_t wanted = exact && slash[strspn(slash, "/")] != '\0' ? 0755 : mode;
        *slash = '\0';
        bool made = mkdir(copy, wanted) == 0;
        if (made ? exact && chmod(copy, wanted) != 0 : errno != EEXIST) {
            return chassis_error_code(err, -errno, "make '%s'", copy);
        }
    }
    return 0;
}

int host_make_folder(struct dctl *d, const char *path, mode_t mode, struct chassis_error *err)
{
    return make_folders(chassis_arena_printf(&d->arena, "%s/", path), mode, true, err);
}

int host_make_parents(const char *path, mode_t mode, struct chassis_error *err)
{
    return make_folders(path, mode, false, err);
}

int host_give_away(const char *path, struct chassis_error *err)
{
    const struct passwd *user = services_user(err);
    if (user == NULL) {
        return CHASSIS_FAILED_PRECONDITION;
    }
    int rc =
        chown(path, user->pw_uid, user->pw_gid) != 0 ? -errno : chassis_os_give_to_owner(path, ".");
    return rc == 0 ? 0 : chassis_error_code(err, rc, "give '%s' to the user draft", path);
}
