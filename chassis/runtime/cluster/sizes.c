#include "runtime/cluster/sizes.h"

#include "consensus/space.h"
#include "runtime/internal.h"
#include "runtime/size_defaults.h"

enum {
    STORE_SMALL_MEMORY = 12 << 20,
    STORE_32_BITS = 192 << 20, /* gives the largest possible map, 1 GiB */
};

/* The services of a small machine share their disk, and a store's file shrinks only on a low disk. So with that
 * profile the store gets an eighth. Otherwise the free space limits it (consensus/space.h). */
uint64_t cluster_store_size(struct chassis *c, const char *directory)
{
    static const char key[] = "raft.store_size";
    const char *origin = runtime_origin(c->config, key, strlen(key));
    bool profile = origin != NULL && strcmp(origin, "profile small") == 0;
    uint64_t tenth = chassis_runtime_fit(directory).tenth;
    uint64_t most = SIZE_MAX == UINT32_MAX ? STORE_32_BITS : UINT64_MAX;
    if (profile && c->settings.raft_store == SETTINGS_STORE_MEMORY) {
        most = STORE_SMALL_MEMORY;
    }
    if (profile && tenth != UINT64_MAX) {
        uint64_t eighth = ((tenth * 10 / 8 >> 20) + 1) << 20;
        most = eighth < most ? eighth : most;
    }
    if (c->settings.store_bytes_max <= most) {
        return c->settings.store_bytes_max;
    }
    chassis_log_info(chassis_log_module("consensus"), "a limit is lowered for this small machine",
                     chassis_f_str("key", key), chassis_f_u64("bytes", most));
    return most;
}

static bool is_default(const struct chassis *c, const char *key)
{
    return runtime_origin(c->config, key, strlen(key)) == NULL;
}

void cluster_set_sizes(struct chassis *c, struct chassis_consensus_options *o)
{
    const struct chassis_settings *s = &c->settings;
    struct chassis_fit fit = chassis_runtime_fit(o->directory);
    o->segment_bytes =
        chassis_runtime_at_most(c, "raft.segment_size", s->segment_bytes, fit.segment);
    o->checkpoint_bytes =
        chassis_runtime_at_most(c, "raft.checkpoint_size", s->checkpoint_bytes, fit.tenth);
    if (is_default(c, "raft.checkpoint_entries") && is_default(c, "raft.checkpoint_size")) {
        o->checkpoint_entries = 0; /* checkpoints follow the size */
    }
    o->reserve_bytes = s->reserve_bytes;
    o->disk_tenth_bytes = fit.tenth;
    /* A command must fit into one segment, with its envelope. */
    uint64_t fits = o->segment_bytes - (64 << 10);
    o->store_bytes_max = cluster_store_size(c, o->directory);
    uint64_t stored = space_command_most(o->store_bytes_max);
    fits = stored < fits ? stored : fits;
    o->command_bytes_max = fits < 2 << 20 ? (uint32_t)fits : 0;
}
