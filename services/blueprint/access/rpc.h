/* AccessService. */
#ifndef BP_ACCESS_RPC_H
#define BP_ACCESS_RPC_H

#include "draft/access/v1/access.chassis.h"
#include "replica/service.h"

#define AC(name)      Draft__Access__V1__##name
#define AC_INIT(name) DRAFT__ACCESS__V1__##name##__INIT

void bp_access_setup(struct chassis *c, struct replica *replica);

/* For the files of this folder. The rules are never NULL after a success. */
struct access_rules;
int bp_access_read_rules(struct chassis_txn *txn, struct access_rules **ret_rules,
                         struct chassis_error *err);
/* list.c */
void bp_access_rpc_list_denials(struct chassis_call *call, const AC(ListDenialsRequest) * req);
void bp_access_rpc_check(struct chassis_call *call, const AC(CheckRequest) * req);

#endif
