/* The rules of health checks: what a process asks for, what may be probed, who probes it, and when
 * the finding changes.
 *
 * Threads: any. */
#ifndef BP_HEALTH_MODEL_H
#define BP_HEALTH_MODEL_H

#include <chassis/consensus.h>

#include "../service_discovery/records.h"
#include "base/host_port.h"
#include "base/network.h"
#include "probe/check.h"

/* The check of one process, from its metadata. */
struct bp_check {
    struct health_check check;
    uint32_t interval_ms, timeout_ms;
    struct host_port at;      /* "localhost" is 127.0.0.1 here */
    char tls_name[HOST_SIZE]; /* "" = it has no TLS */
};
/* 1 if the process asks for a check, 0 if not. CHASSIS_INVALID_ARGUMENT names the entry. */
int bp_check_of(const struct bp_sd_details *details, struct bp_check *ret_check,
                struct chassis_error *err);

/* How a report came. */
struct bp_check_origin {
    const char *ip; /* of the sender; "" = unknown */
    bool local;     /* from this machine, and by no proxy */
    uint64_t node;  /* that received it */
    const struct ip_network *networks;
    size_t n_networks;
};
/* The value for bp_sd_details.probed_by. 0 = it may not be probed, and `ret_why` says why. */
uint64_t bp_check_admit(const struct bp_check *check, const struct bp_check_origin *origin,
                        const char **ret_why);

/* The nodes that share the probes, as one node sees the cluster. */
struct bp_probers {
    uint64_t ids[CHASSIS_CONSENSUS_NODES_MAX];
    unsigned n;
};
struct bp_probers bp_probers_of(const struct chassis_consensus_status *status);
/* The node that probes this process; 0 = none. */
uint64_t bp_prober_of(const struct bp_probers *probers, struct chassis_view pid,
                      uint64_t probed_by);

/* The results in a row of one node's probes of one process. */
struct bp_streak {
    unsigned successes, failures;
};
enum bp_suspicion { BP_SUSPECT_NOTHING, BP_SUSPECT_FAILING, BP_SUSPECT_PASSING };
/* Counts a result. `failing` is the stored finding. Failures raise a suspicion also while it is bad,
 * because a second node may find that only this one is cut off. */
enum bp_suspicion bp_streak_add(struct bp_streak *streak, bool success, bool failing);

#endif
