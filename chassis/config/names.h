/* The environment variable of a key.
 *
 * Threads: any.
 */
#ifndef CHASSIS_CONFIG_NAMES_H
#define CHASSIS_CONFIG_NAMES_H

#include <stddef.h>

/* "DRAFT_RAFT_NODE_ID" from "raft.node-id". */
void chassis_config_env_name(const char *name, char *out, size_t size);

#endif
