/* Runs this node's share of the health checks, and writes the findings that change.
 *
 * Every node knows all checked processes, because any may be asked for a second opinion. The thread
 * of the probes starts with the first probe.
 * Threads: the loop; bp_health_admit on any.
 * Ownership: caller's memory, zeroed. Call bp_health_fini when the loop has ended. */
#ifndef BP_HEALTH_CONTROLLER_H
#define BP_HEALTH_CONTROLLER_H

#include <chassis/metrics.h>

#include "../service_discovery/controller.h"
#include "model.h"
#include "probe/probe.h"

#define BP_HEALTH_KEYS(KEY)                                                                        \
    KEY(networks, LIST, "blueprint.health.networks", NULL,                                         \
        "Networks (10.0.0.0/8) whose addresses may be probed for any process. Elsewhere only the " \
        "address that a process reports from is probed.")

struct bp_health_options {
    struct chassis_tls_files tls; /* for gRPC probes of processes that have TLS */
    CONFIG_FIELDS(BP_HEALTH_KEYS)
};
extern const struct chassis_config_key bp_health_config[]; /* fills the options */

/* Processes that hang keep their probes under way for long. So those that fail have a queue of their
 * own, and do not delay the probes of the others. */
struct bp_probe_queue {
    struct chassis_list due; /* waiting for one of the probes under way to end */
    unsigned n_probing;
};

struct bp_health {
    struct bp_sd *sd;
    struct chassis_tls_files tls;
    struct ip_network *networks;
    size_t n_networks;
    struct chassis_logger *log;
    struct health_prober *prober;   /* NULL until the first probe */
    struct chassis_table instances; /* by pid */
    struct bp_probe_queue passing, failing;
    uint64_t warn_ns; /* no warning of late probes before this */
    struct bp_probers probers;
    struct replica_position read; /* the last transition that `instances` has */
    uint64_t round;               /* of reading */
    uint64_t last_question;
    struct chassis_timer timer;
    bool stopping;
    struct chassis_gauge *share;
    struct chassis_counter *successes, *failures, *errors, *unconfirmed, *late;
};

/* Once, before the start. CHASSIS_CONFIG for a network that is none. */
int bp_health_configure(struct bp_health *health, const struct bp_health_options *options,
                        struct chassis_error *err);
/* Sets sd->admit. */
void bp_health_start(struct bp_health *health, const struct bp_health_options *options,
                     struct bp_sd *sd);
void bp_health_stop(struct bp_health *health);
void bp_health_fini(struct bp_health *health);
/* Answers another node's question for a second opinion. */
int bp_health_answer(struct bp_health *health, struct chassis_view question,
                     struct chassis_buf *ret_answer);

#endif
