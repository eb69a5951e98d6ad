#include "files.h"

#include <errno.h>
#include <fcntl.h>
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
    snprintf(part, sizeof part, "%s.XXXXXX", path);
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

int host_make_folder(struct dctl *d, const char *path, mode_t mode, struct chassis_error *err)
{
    char *copy = chassis_arena_printf(&d->arena, "%s/", path);
    for (char *slash = copy; (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        mode_t wanted = slash[strspn(slash, "/")] == '\0' ? mode : 0755;
        *slash = '\0';
        if (mkdir(copy, wanted) == 0 ? chmod(copy, wanted) != 0 : errno != EEXIST) {
            return chassis_error_code(err, -errno, "make '%s'", copy);
        }
    }
    return 0;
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
