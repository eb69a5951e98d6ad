#include "consensus/recovery/staging.h"

#include <errno.h>
#include <stdio.h>

#include "base/fault.h"

struct folder {
    struct chassis_disk *disk;
    const char *directory;
    char path[STAGING_PATH_SIZE];
    bool moved;
};

static struct folder folder(struct chassis_disk *disk, const char *directory, const char *name)
{
    struct folder f = {.disk = disk, .directory = directory};
    snprintf(f.path, sizeof f.path, "%s/%s", directory, name);
    return f;
}

static int remove_file(const char *name, void *data)
{
    struct folder *f = data;
    char path[1024];
    snprintf(path, sizeof path, "%s/%s", f->path, name);
    return f->disk->ops->unlink(f->disk, path);
}

int staging_begin(struct chassis_disk *disk, const char *directory,
                  char ret_folder[STAGING_PATH_SIZE], struct chassis_error *err)
{
    struct folder f = folder(disk, directory, "recovering");
    int rc = disk->ops->mkdir(disk, f.path);
    rc = rc != 0 ? rc : disk->ops->list(disk, f.path, remove_file, &f);
    memcpy(ret_folder, f.path, sizeof f.path);
    return rc != 0 ? chassis_error_code(err, rc, "make directory '%s'", f.path) : 0;
}

void staging_abort(struct chassis_disk *disk, const char *directory)
{
    struct folder f = folder(disk, directory, "recovering");
    (void)disk->ops->list(disk, f.path, remove_file, &f);
}

/* An empty folder of an earlier recovery is replaced. */
int staging_commit(struct chassis_disk *disk, const char *directory, struct chassis_error *err)
{
    struct folder from = folder(disk, directory, "recovering");
    struct folder to = folder(disk, directory, "recovered");
    int rc = disk->ops->dir_sync(disk, from.path);
    if (rc == 0) {
        rc = CHASSIS_FAULT("consensus.recover.commit")
                 ? -EIO
                 : disk->ops->rename(disk, from.path, to.path);
    }
    rc = rc != 0 ? rc : disk->ops->dir_sync(disk, directory);
    return rc != 0 ? chassis_error_code(err, rc, "rename '%s'", from.path) : 0;
}

/* The numbers in the file "peers" are those of the old cluster. */
static int forget_peers(const struct folder *f)
{
    char path[1024];
    snprintf(path, sizeof path, "%s/peers", f->directory);
    int rc = f->disk->ops->unlink(f->disk, path);
    return rc == 0 ? f->disk->ops->dir_sync(f->disk, f->directory) : rc == -ENOENT ? 0 : rc;
}

static int move_up(const char *name, void *data)
{
    struct folder *f = data;
    char from[1024], to[1024];
    snprintf(from, sizeof from, "%s/%s", f->path, name);
    snprintf(to, sizeof to, "%s/%s", f->directory, name);
    int rc = f->moved ? 0 : forget_peers(f);
    f->moved = true;
    if (rc == 0) {
        rc = CHASSIS_FAULT("consensus.recover.move") ? -EIO
                                                     : f->disk->ops->rename(f->disk, from, to);
    }
    return rc;
}

int staging_finish(struct chassis_disk *disk, const char *directory, struct chassis_error *err)
{
    struct folder f = folder(disk, directory, "recovered");
    int rc = disk->ops->list(disk, f.path, move_up, &f);
    if (!f.moved && (rc == 0 || rc == -ENOENT)) {
        return 0;
    }
    rc = rc != 0 ? rc : disk->ops->dir_sync(disk, directory);
    rc = rc != 0 ? rc : disk->ops->dir_sync(disk, f.path);
    return rc != 0 ? chassis_error_code(err, rc, "move the files of '%s'", f.path) : 0;
}
