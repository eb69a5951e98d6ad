/* What the commands of `dctl cluster` share. */
#ifndef DCTL_CLUSTER_H
#define DCTL_CLUSTER_H

#include "dctl.h"

extern const char *const dctl_replicated_services[];
#define DCTL_CLUSTER_SERVICE_OPTION                                                                \
    {                                                                                              \
        "service", 0, DCTL_CHOICE, "NAME",                                                         \
            "Whose cluster, unless --endpoint names one: blueprint (default), catalyst, draco, "   \
            "drasi.",                                                                              \
            dctl_replicated_services, false                                                        \
    }

/* Connects to one node: the first that knows a leader and is ready, else the one that has applied
 * most. */
int dctl_cluster_choose_node(struct dctl *d, struct chassis_error *err);

int dctl_cluster_verify(struct dctl *d, int argc, char **argv, struct chassis_error *err);

struct dctl_cluster_saved {
    bool allow_gaps; /* set by the caller: lost events do not fail the backup */
    uint64_t bytes, index;
    char *gaps; /* a line for each */
};
/* Receives a backup from the present client into `fd`, and checks it. CHASSIS_TOO_LARGE beyond
 * `bytes_max`; `bytes` is then its size, or 0 if that is unknown.
 * Without --timeout it gives up after `limit_ms`; 0 = never. */
int dctl_cluster_save(struct dctl *d, int fd, uint64_t bytes_max, uint64_t limit_ms,
                      struct dctl_cluster_saved *saved, struct chassis_error *err);

#endif
