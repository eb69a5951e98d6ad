/* HistoryService. Every method runs on a worker. */
#ifndef BP_HISTORY_RPC_H
#define BP_HISTORY_RPC_H

#include "replica/service.h"

struct chassis_service bp_history_service(struct replica *replica);

#endif
