/* One probe of a peer's port by TCP.
 *
 * Threads: the loop. Ownership: `data` must live until `done`, which runs once, in a later task.
 */
#ifndef CHASSIS_CONSENSUS_PROBE_H
#define CHASSIS_CONSENSUS_PROBE_H

#include "consensus/peers/transport.h"
#include "loop/loop.h"

typedef void (*probe_done)(void *data, uint64_t peer, enum chassis_probe_result result);
/* `address` is an IP address and a port. */
void probe_start(struct chassis_loop *loop, uint64_t peer, const char *address, unsigned timeout_ms,
                 probe_done done, void *data);

#endif
