/* Dead machines. When the machine of a member does not answer, the leader fails all processes that
 * are registered with that member's host. Each is healthy again with its next report.
 * It does the same when the machine refuses connections to the member and to all those processes.
 *
 * Threads: the loop. Ownership: the caller's memory, until the node is closed. */
#ifndef BP_SERVICE_DISCOVERY_HOSTS_H
#define BP_SERVICE_DISCOVERY_HOSTS_H

#include "consensus/observer.h"
#include "controller.h"
#include "loop/loop.h"

struct bp_hosts {
    struct bp_sd *sd; /* NULL = stopped */
    struct chassis_consensus_observer observer;
    uint64_t term;
    /* The unreachable members whose hosts were proposed in that term. */
    uint64_t told[CHASSIS_CONSENSUS_NODES_MAX];
    unsigned n_told;
    /* The dead members whose hosts were probed in that term. */
    uint64_t probed[CHASSIS_CONSENSUS_NODES_MAX];
    unsigned n_probed;
    struct chassis_loop *loop;
    unsigned inquiries; /* under way */
    bool closing;
    void (*closed)(void *data);
    void *closed_data;
};

void bp_hosts_start(struct bp_hosts *hosts, struct bp_sd *sd, struct chassis_loop *loop);
/* A closer of the runtime: it waits for the probes. */
void bp_hosts_close(void *hosts, void (*closed)(void *closed_data), void *closed_data);
void bp_hosts_stop(struct bp_hosts *hosts);

#endif
