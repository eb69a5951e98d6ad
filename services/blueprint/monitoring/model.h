/* The register as Prometheus sees it: instances by service, and targets to scrape.
 *
 * Threads: as the transaction. */
#ifndef BP_MONITORING_MODEL_H
#define BP_MONITORING_MODEL_H

#include "../service_discovery/model.h"

enum bp_instance_state {
    BP_INSTANCE_HEALTHY,
    BP_INSTANCE_UNHEALTHY,
    BP_INSTANCE_EXPIRED,
    BP_INSTANCE_STATES,
};

/* The revision of the newest change of a process; 0 = none. */
int bp_last_transition(struct chassis_txn *txn, uint64_t *ret_revision, struct chassis_error *err);
/* Calls `each` for the services in order of names, unless it fails. Jobs and processes that have
 * never reported count only in `ret_total`. */
int bp_count_instances(struct chassis_txn *txn,
                       void (*each)(const char *name, const unsigned counts[BP_INSTANCE_STATES],
                                    void *data),
                       void *data, uint64_t *ret_total, struct chassis_error *err);

struct bp_targets_options {
    struct chassis_view prefix; /* of the names of services */
    bool with_loopback;         /* also addresses that only this machine can reach */
};
/* Appends the JSON of Prometheus' HTTP service discovery. It lists the processes of the chassis, and
 * others whose metadata have a `metrics_path`. */
int bp_print_targets(struct chassis_txn *txn, const struct bp_targets_options *options,
                     struct chassis_buf *out, struct chassis_error *err);

#endif
