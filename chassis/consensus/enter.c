#include "consensus/enter.h"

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
