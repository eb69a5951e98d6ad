/* What clients.c offers to callee.c. */
#ifndef CHASSIS_RUNTIME_CLIENTS_H
#define CHASSIS_RUNTIME_CLIENTS_H

#include <chassis/client.h>

/* As chassis_runtime_client_new, with another token than that of this process. */
int runtime_new_client_with_token(struct chassis *c, const char *target,
                                  struct chassis_executor *executor,
                                  void (*token_now)(void *data, struct chassis_buf *out),
                                  void *token_data, struct chassis_client **ret_client,
                                  struct chassis_error *err);

#endif
