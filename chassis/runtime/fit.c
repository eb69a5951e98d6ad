#include "runtime/fit.h"

#include <sys/statvfs.h>

#include "os/disk.h"
#include "runtime/internal.h"

enum { SEGMENT_LEAST = 4 << 20 }; /* holds the largest command and the largest event */

struct chassis_fit chassis_runtime_fit(const char *directory)
{
    char parent[4096];
    struct statvfs vfs;
    chassis_disk_parent(directory, parent);
    if ((statvfs(directory, &vfs) != 0 && statvfs(parent, &vfs) != 0) || vfs.f_blocks == 0) {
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
