/* The server itself, for the files of this folder.
 *
 * Threads: the loop.
 */
#ifndef FUSE_XDS_STATE_H
#define FUSE_XDS_STATE_H

#include <chassis/metrics.h>

#include "fuse/xds/session.h"

enum {
    FUSE_PROXIES_MAX = 10000,
    FUSE_TRIAL_MS = 10000,            /* a test proxy that is silent this long is replaced */
    FUSE_ITEMS_BYTES_MAX = 512 << 20, /* of all sessions' subscriptions */
};

struct fuse_xds_metrics {
    struct chassis_counter *builds, *coalesced, *quarantined, *rounds, *stale_nonces;
    struct chassis_counter *pushes[FUSE_N_TYPES], *bytes[FUSE_N_TYPES], *nacks[FUSE_N_TYPES];
    struct chassis_histogram *acks[FUSE_N_TYPES];
    struct chassis_gauge *sessions[2], *quarantines; /* sessions: by enum fuse_xds_protocol */
};
void fuse_xds_metrics_init(struct fuse_xds_metrics *m);

struct fuse_xds {
    struct fuse_xds_options options;
    struct fuse_xds_metrics metrics;
    struct chassis_buf out; /* the response at hand */
    struct fuse_tree groups;
    struct chassis_list touched;  /* groups */
    struct chassis_list sessions; /* all */
    struct chassis_list pushing;  /* sessions */
    struct chassis_list quarantines;
    struct chassis_task flush;
    unsigned n_sessions, n_fetching;
    uint64_t serial;   /* of sessions */
    uint64_t sequence; /* counts changes of model and snapshots */
    size_t bytes;      /* of items */
    bool ready, ready_wanted, flushing, closing;
};

static inline int64_t fuse_xds_wall_ns(const struct fuse_xds *xds)
{
    return xds->options.wall_ns(xds->options.wall_data);
}
static inline uint64_t fuse_xds_now_ns(const struct fuse_xds *xds)
{
    return chassis_now_ns(xds->options.loop);
}
/* Schedules all pending work for the end of the loop iteration. */
void fuse_xds_wake(struct fuse_xds *xds);
/* Call when a quarantine's fetch has ended. The server may become ready. */
void fuse_xds_fetched(struct fuse_xds *xds);

#endif
