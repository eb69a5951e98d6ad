/* RaftService of the original. Stats answers; Join and Remove say why they cannot. */
#ifndef BP_RAFT_H
#define BP_RAFT_H

#include "replica/service.h"

struct chassis_service bp_raft_service(struct replica *replica);

#endif
