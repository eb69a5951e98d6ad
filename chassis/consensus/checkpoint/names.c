#include "consensus/checkpoint/names.h"

#include <stdio.h>
#include <string.h>

void checkpoint_path(const char *directory, uint64_t index, char out[512])
{
    snprintf(out, 512, "%s/checkpoint-%020llu.ckpt", directory, (unsigned long long)index);
}

struct names {
    struct chassis_disk *disk;
    const char *directory;
    uint64_t newest;
    bool remove;
};

static bool name_index(const char *name, uint64_t *ret_index)
{
    unsigned long long index;
    int used = 0;
    if (sscanf(name, "checkpoint-%20llu.ckpt%n", &index, &used) != 1 || used == 0 ||
        name[used] != '\0') {
        return false;
    }
    *ret_index = index;
    return true;
}

static int see_name(const char *name, void *data)
{
    struct names *n = data;
    uint64_t index;
    if (name_index(name, &index) && index > n->newest) {
        n->newest = index;
    }
    return 0;
}

static int remove_name(const char *name, void *data)
{
    struct names *n = data;
    uint64_t index;
    char path[1024];
    bool old = name_index(name, &index) && index < n->newest;
    bool leftover = strncmp(name, "checkpoint-", 11) == 0 && strstr(name, ".tmp") != NULL;
    if (old || leftover) {
        snprintf(path, sizeof path, "%s/%s", n->directory, name);
        (void)n->disk->ops->unlink(n->disk, path); /* tried again next time */
    }
    return 0;
}

int checkpoint_newest(struct chassis_disk *disk, const char *directory, bool remove_older,
                      uint64_t *ret_index, struct chassis_error *err)
{
    struct names n = {.disk = disk, .directory = directory};
    int rc = disk->ops->list(disk, directory, see_name, &n);
    if (rc == 0 && remove_older) {
        rc = disk->ops->list(disk, directory, remove_name, &n);
    }
    if (rc != 0) {
        return chassis_error_code(err, rc, "list '%s'", directory);
    }
    *ret_index = n.newest;
    return 0;
}
