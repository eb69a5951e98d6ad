/* What the files of a stopped node say about it. It is inline for dctl, which links no runtime.
 *
 * Threads: any; blocking.
 */
#ifndef CHASSIS_RUNTIME_CLUSTER_NODE_DATA_H
#define CHASSIS_RUNTIME_CLUSTER_NODE_DATA_H

#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#include "os/disk.h"

#define NODE_DATA_RESTORING "restoring" /* in the data directory, until --restore has succeeded */

/* False only if it certainly does not exist. */
static inline bool node_data_has_file(const char *folder, const char *name)
{
    char path[2 * PATH_MAX];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    return access(path, F_OK) == 0 || errno != ENOENT;
}

static inline int node_data_note_file(const char *name, void *data)
{
    return 1;
}

/* True for a folder that is empty or missing. */
static inline bool node_data_is_empty(const char *folder)
{
    struct chassis_disk *disk = chassis_disk_posix();
    int listed = disk->ops->list(disk, folder, node_data_note_file, NULL);
    return listed == 0 || listed == -ENOENT;
}

/* Whether the node has state to open. `journal` is the folder of its streams, or NULL. A restore makes
 * this true with its last step. */
static inline bool node_data_exist(const char *data, const char *journal)
{
    return node_data_has_file(data, "consensus/identity") ||
           (journal != NULL && node_data_has_file(journal, "high-water"));
}

#endif
