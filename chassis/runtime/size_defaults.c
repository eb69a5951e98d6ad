#include "runtime/size_defaults.h"

#include <stdio.h>
#include <sys/statvfs.h>

#include "os/disk.h"
#include "runtime/internal.h"

enum { SEGMENT_LEAST = 4 << 20 }; /* holds the largest command and the largest event */

/* Of the nearest directory that exists. */
static bool file_system_of(const char *directory, struct statvfs *ret_vfs)
{
    char path[4096], parent[4096];
    snprintf(path, sizeof path, "%s", directory);
    while (statvfs(path, ret_vfs) != 0) {
        chassis_disk_parent(path, parent);
        if (strcmp(path, parent) == 0) {
            return false;
        }
        memcpy(path, parent, sizeof path);
    }
    return true;
}

struct chassis_fit chassis_runtime_fit(const char *directory)
{
    struct statvfs vfs;
    if (!file_system_of(directory, &vfs) || vfs.f_blocks == 0) {
        return (struct chassis_fit){UINT64_MAX, UINT64_MAX};
    }
    uint64_t tenth = (uint64_t)vfs.f_blocks * vfs.f_frsize / 10;
    uint64_t segment = tenth / 3 >> 20 << 20;
    return (struct chassis_fit){tenth, segment > SEGMENT_LEAST ? segment : SEGMENT_LEAST};
}

uint64_t chassis_runtime_at_most(struct chassis *c, const char *key, uint64_t value, uint64_t most)
{
    if (value <= most || runtime_origin(c->config, key, strlen(key)) != NULL) {
        return value;
    }
    chassis_log_info(c->log, "a default is lowered for this small file system",
                     chassis_f_str("key", key), chassis_f_u64("bytes", most));
    return most;
}
