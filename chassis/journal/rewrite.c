#include "journal/rewrite.h"

#include <errno.h>
#include <string.h>

enum { SECTOR_BYTES = 512 };

static bool differs_only_in_head(struct chassis_disk *disk, const char *path,
                                 struct chassis_view data, size_t head)
{
    struct chassis_buf old = {0};
    bool only = chassis_disk_read_file(disk, path, data.len, &old, NULL) == 0 &&
                old.len == data.len &&
                memcmp(old.data + head, data.data + head, data.len - head) == 0;
    chassis_buf_fini(&old);
    return only;
}

static bool overwrite(struct chassis_disk *disk, const char *path, struct chassis_view data)
{
    size_t head = data.len < SECTOR_BYTES ? data.len : SECTOR_BYTES;
    struct chassis_file *file;
    char parent[4096];
    if (!differs_only_in_head(disk, path, data, head) ||
        disk->ops->open(disk, path, CHASSIS_DISK_WRITE, &file) != 0) {
        return false;
    }
    bool written = disk->ops->write(file, 0, data.data, head) == 0 && disk->ops->sync(file) == 0;
    disk->ops->close(file);
    chassis_disk_parent(path, parent); /* the rename that made this file may not be durable yet */
    return written && disk->ops->dir_sync(disk, parent) == 0;
}

int chassis_rewrite_file(struct chassis_disk *disk, const char *path, struct chassis_view data,
                         struct chassis_error *err)
{
    struct chassis_error why = {0};
    int rc = chassis_disk_replace_file(disk, path, data, &why);
    if (rc == 0 || ((rc == -ENOSPC || rc == -EDQUOT) && overwrite(disk, path, data))) {
        return 0;
    }
    return chassis_error_set(err, rc, "%s", chassis_error_text(&why));
}
