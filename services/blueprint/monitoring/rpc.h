/* GET /prometheus/targets: HTTP service discovery. It runs on a worker. */
#ifndef BP_MONITORING_RPC_H
#define BP_MONITORING_RPC_H

#include "replica/service.h"

void bp_monitoring_setup(struct chassis *c, struct replica *replica);

#endif
