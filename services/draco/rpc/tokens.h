/* The methods of AgentService for agent tokens. Threads: they run on workers. */
#ifndef DRACO_RPC_TOKENS_H
#define DRACO_RPC_TOKENS_H

#include "extension/proto.h"

void draco_tokens_create(struct chassis_call *call, const EXT(AgentToken) *request);
void draco_tokens_list(struct chassis_call *call, const EXT(ListTokensRequest) *request);
void draco_tokens_revoke(struct chassis_call *call, const EXT(AgentToken) *request);

#endif
