/* The RPC service of service_discovery. */
#ifndef BP_SERVICE_DISCOVERY_RPC_H
#define BP_SERVICE_DISCOVERY_RPC_H

#include <chassis/service.h>

#include "controller.h"

struct chassis_service bp_sd_service(struct replica *replica);

/* Blueprint adds this key to the metadata of a process that reports with a token of the access rules. */
#define BP_SD_BY_TOKEN_KEY "draft.by_token"

#endif
