#include "draco/executions/stopping.h"

#include "draco/executions/schedules.h"
#include "draco/executions/usage.h"

static struct chassis_view lease_key(struct replica_key *key, struct chassis_view execution,
                                     uint32_t attempt)
{
    key->len = 0;
    replica_key_append(key, execution.data, execution.len);
    replica_key_append_be32(key, attempt);
    return replica_key_view(key);
}

static void count(struct draco_edit *x, struct chassis_view key, const struct draco_lease *lease,
                  bool in)
{
    draco_usage_stopping(x, lease->extension_id, lease->tenant, in);
    if (lease->profile.len != 0) {
        draco_edit_add_count(x, lease->profile, in ? 1 : UINT64_MAX);
    }
    draco_schedule_note_active(x, lease->tenant, lease->schedule, key, in);
}

void draco_stopping_begin(struct draco_edit *x)
{
    struct draco_lease lease;
    struct replica_key queued, room;
    if (x->change->version < DRACO_VERSION_6 ||
        !replica_change_get(x->change, &draco_leases, draco_id_key(&x->id), true, &lease)) {
        return;
    }
    lease.tenant = x->id.tenant;
    lease.schedule = x->e.now.schedule;
    if (x->e.policy.max_running != 0) {
        lease.profile = draco_queue_profile(draco_queue_key(&queued, &x->id, &x->e));
    }
    struct chassis_view key = lease_key(&room, draco_id_key(&x->id), lease.attempt);
    replica_change_put(x->change, &draco_leases, key, &lease);
    count(x, key, &lease, true);
}

bool draco_stopping_end(struct draco_edit *x, struct chassis_view execution, uint32_t attempt)
{
    struct draco_lease lease;
    struct replica_key room;
    struct chassis_view key = lease_key(&room, execution, attempt);
    if (!replica_change_get(x->change, &draco_leases, key, true, &lease)) {
        return false;
    }
    replica_change_del(x->change, &draco_leases, key);
    count(x, key, &lease, false);
    x->totals.resumed++;
    return true;
}
