/* Makes a group fit for the member that a JoinRequest describes: creates it, or widens its filters.
 *
 * Threads: the loop. Ownership: results lie in the call's answer arena.
 */
#ifndef CAT_RPC_ADMIT_H
#define CAT_RPC_ADMIT_H

#include "catalyst/rpc/convert.h"

/* What the member asks for. */
struct broker_filters cat_member_filters(const EV(JoinRequest) * req);
/* What its client asks for with all of its members. */
struct broker_filters cat_client_filters(const EV(JoinRequest) * req);
/* The configuration of the group if it is to be made. Checks the request's filters and the rights. */
int cat_admit_config(struct chassis_call *call, const EV(JoinRequest) * req,
                     struct cat_group_config *ret_config, struct chassis_error *err);
/* Changes `config`, that of an existing group, so that it takes `wanted`. False if it does so. */
bool cat_admit_widen(struct chassis_call *call, struct cat_group_config *config,
                     struct broker_filters wanted);
/* A Pull is a member for a moment only, so it takes whatever its group has. It is refused if it
 * asks for other events than those: neither for more of them, nor for fewer. */
int cat_admit_pull(struct chassis_call *call, const struct cat_group_config *group,
                   const EV(GroupConfig) * create, struct chassis_error *err);

#endif
