#include "consensus/members/join.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "consensus/identity.h"

int chassis_consensus_enter(const struct chassis_consensus_entry *e, struct chassis_error *err)
{
    struct identity_options options = {.table = e->table,
                                       .secret = e->secret,
                                       .first_boot = e->first_boot != 0 ? e->first_boot
                                                                        : identity_new_boot()};
    if (member_table_find(e->table, e->id) == NULL) {
        return chassis_error_set(err, CHASSIS_NOT_FOUND, "the member table has no member %llu",
                                 (unsigned long long)e->id);
    }
    int rc = e->disk->ops->mkdir(e->disk, e->directory);
    if (rc != 0) {
        return chassis_error_code(err, rc, "make directory '%s'", e->directory);
    }
    rc = member_table_write(e->disk, e->directory, e->table, err);
    return rc != 0 ? rc : identity_enter(e->disk, e->directory, e->id, &options, err);
}

bool chassis_consensus_entered(struct chassis_disk *disk, const char *directory,
                               const uint8_t cluster_id[16], uint64_t id)
{
    struct identity *stored = chassis_base_zalloc(sizeof *stored);
    struct chassis_error err = {0};
    char path[640];
    snprintf(path, sizeof path, "%s/identity", directory);
    bool same = identity_read(disk, path, stored, &err) == 0 && stored->entered &&
                stored->id == id && memcmp(stored->cluster_id, cluster_id, 16) == 0;
    free(stored);
    return same;
}
