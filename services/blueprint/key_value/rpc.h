/* The RPC service of key_value. */
#ifndef BP_KEY_VALUE_RPC_H
#define BP_KEY_VALUE_RPC_H

#include <chassis/service.h>

#include "controller.h"

struct chassis_service bp_kv_service(struct replica *replica);

#endif
