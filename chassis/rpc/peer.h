/* What the address of a caller says. Threads: any. */
#ifndef CHASSIS_RPC_PEER_H
#define CHASSIS_RPC_PEER_H

#include <stdbool.h>

/* Whether "ipv4:…", "ipv6:…" or "unix:…" is on this machine. */
bool rpc_peer_is_local(const char *peer_uri);

#endif
